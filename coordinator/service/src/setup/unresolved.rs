//! Binds the policies that were created before their tables, once the tables exist. Runs while this node is the leader.

use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions, PolicyBinding};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{ChangeSetup, Policy, PolicyAction};
use libra_proto::types::session_of_server;

use super::policies::command;
use crate::{BackgroundService, RaftRegistry};

const INTERVAL: Duration = Duration::from_secs(3);
/// Limits the load on the catalog: each attempt queries it, and a table can be missing for months.
const POLICIES_PER_ROUND: usize = 50;

/// Tries the unresolved policies on each Spark server in turn. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    let (mut waiting, mut pass) = (Vec::new(), 0);
    loop {
        rounds.next_with(&mut waiting).await;
        if waiting.is_empty() {
            waiting = registry.view(|it| {
                it.policies()
                    .filter(|it| it.is_unresolved())
                    .cloned()
                    .collect()
            });
            pass += 1;
        }
        let part = waiting.split_off(waiting.len().saturating_sub(POLICIES_PER_ROUND));
        if !part.is_empty()
            && let Some(server) = server_of_pass(&service, pass, options)
        {
            resolve(&registry, &server, part).await;
        }
    }
}

/// A Spark server that binds policies.
struct Server {
    client: Client,
    /// The user whose code can run there. `None` for a shared server.
    owner: Option<String>,
}

fn server_of_pass(
    service: &BackgroundService,
    pass: usize,
    options: ClientOptions,
) -> Option<Server> {
    let servers = &service.options().servers;
    let mut names = servers.with_exclusive();
    names.retain(|it| servers.is_up(it) != Some(false));
    let name = &names[pass.checked_rem(names.len())?];
    let owner = match session_of_server(name) {
        Some(id) => Some(service.view(|it| Some(it.session(&id.parse().ok()?)?.user.clone()))?),
        None => None,
    };
    let client = Client::new(&*servers.of_session(name).ok()??, options).ok()?;
    Some(Server { client, owner })
}

/// After a failure, a later round tries again.
async fn resolve(registry: &RaftRegistry, server: &Server, policies: Vec<Policy>) -> Option<()> {
    let mut ready = Vec::new();
    for policy in policies {
        if answer_of(server, &policy).await? != PolicyBinding::default() {
            ready.push(policy);
        }
    }
    ready.first()?;
    let expected_hash = registry.view(|registry| {
        ready.retain(|policy| registry.policies().any(|it| it == policy));
        registry.setup_hash()
    });
    // The answer depends on grants and groups, and an idle server can have an old state.
    server.client.push(&*server.client.state()?).await.ok()?;
    let mut steps = Vec::new();
    for mut policy in ready {
        policy.bindings = answer_of(server, &policy).await?.bindings;
        if !policy.bindings.is_empty() {
            steps.push(registry.command(command(PolicyAction::Replace, policy)));
        }
    }
    steps.first()?;
    let proposed = registry
        .propose(Kind::ChangeSetup(ChangeSetup {
            steps,
            expected_hash,
        }))
        .await;
    tracing::debug!(?proposed, "policies were resolved");
    Some(())
}

/// `None` if the server does not answer.
async fn answer_of(server: &Server, policy: &Policy) -> Option<PolicyBinding> {
    let client = match &server.owner {
        // The server's owner can run code there, so another user's server must not get the author's ticket.
        Some(owner) if *owner != policy.author => server.client.clone(),
        _ => server.client.for_absent_user(&policy.author),
    };
    client.bind_policy(&policy.clone().into()).await.ok()?
}
