//! Commits the `GRANT` and `REVOKE` statements that run in Spark, and records missing privileges, while this node is the
//! leader.
//!
//! Spark cannot call Libra. So the leader polls for requests on each Spark server that runs statements.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions, GrantAnswer, GrantRequest};
use libra_proto::registry::AuthorizationMode;
use libra_raft::registry::Registry;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::{BackgroundService, ErrorCode, RaftRegistry};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a server is still polled after its last statement, so that most requests are answered at once.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Pause after a failed call, for example if Spark has no plug-in.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The task that polls a server, and the time when the server last ran statements.
struct Server {
    _task: AbortOnDropHandle<()>,
    busy_at: Instant,
}

/// Answers requests and records missing privileges. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut servers: BTreeMap<String, Server> = BTreeMap::new();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next_with(&mut servers).await;
        let now = Instant::now();
        let mut busy: Vec<String> =
            registry.view(|registry| registry.busy_servers().map(str::to_owned).collect());
        // A reassignment changes ownership records, and is no statement.
        if registry.view(|registry| registry.owners().next().is_some()) {
            let shared = &service.options().servers;
            let names = shared.names().into_iter();
            busy.extend(names.filter(|name| shared.is_up(name) == Some(true)));
        }
        for name in busy {
            let server = servers.entry(name).or_insert_with_key(|name| {
                let task = answer_requests(service.clone(), name.clone(), options);
                Server {
                    _task: spawn_task("grant-requests", task),
                    busy_at: now,
                }
            });
            server.busy_at = now;
        }
        servers.retain(|_, server| now.duration_since(server.busy_at) < KEPT_FOR);
        service.record_missing_privileges().await;
    }
}

/// Answers the requests of one server. Never returns.
async fn answer_requests(service: BackgroundService, name: String, options: ClientOptions) {
    loop {
        let address = service.options().servers.of_session(&name).ok().flatten();
        let client = address.and_then(|address| Client::new(&address, options).ok());
        if let Some(client) = client
            && let Err(error) = answer_until_failure(&service, &client).await
        {
            tracing::debug!(server = name, %error, "cannot ask Spark for grants");
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn answer_until_failure(
    service: &BackgroundService,
    client: &Client,
) -> Result<(), libra_actors::spark::SparkError> {
    loop {
        let Some(request) = client.grant_request().await? else {
            continue;
        };
        let answer = service.commit_grant_request(&request).await;
        // The rest of the statement may need the new owner. Later statements bring the state themselves.
        if request.ownership.is_some()
            && let Some(state) = client.state()
            && let Err(error) = client.push(&state).await
        {
            tracing::debug!(%error, "cannot push the new owner to Spark");
        }
        client.answer_grant(&request.id, &answer).await?;
    }
}

impl BackgroundService {
    /// Commits a `GRANT`, a `REVOKE` or a change of a policy or owner, and returns the answer for it. Spark has checked that its
    /// user may do this.
    async fn commit_grant_request(&self, request: &GrantRequest) -> GrantAnswer {
        match self.privileges.commit_statement(request).await {
            Ok(warnings) => GrantAnswer {
                warnings,
                ..GrantAnswer::default()
            },
            Err(error) => GrantAnswer {
                is_refused: error.code.kind().status < 500,
                is_not_revoked: error.code == ErrorCode::NotRevoked,
                error: error.message,
                ..GrantAnswer::default()
            },
        }
    }

    /// Records the privileges that statements have lacked, as far as Spark has reported them.
    async fn record_missing_privileges(&self) {
        if self.view(Registry::authorization_mode) != AuthorizationMode::Off {
            let reported = self.servers.spark_operations.missing_privileges();
            self.privileges.record_missing(&reported).await;
        }
    }
}
