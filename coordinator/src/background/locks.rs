//! Answers the requests of Spark servers for the locks and versions of tables, while this node is the leader.
//!
//! Spark cannot call Libra. So the leader keeps one call open to each server. The call brings the answer to the server's
//! last report, and returns with the next one.
//!
//! **Invariant:** a lock under which its owner publishes is freed here only when the owner has certainly ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions};
use libra_proto::registry::LockOwner;
use libra_proto::types::{LOCK_TIMEOUT, LockAnswer};
use libra_service::{BackgroundService, ErrorCode, RaftRegistry};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// Time between two searches for new servers and lost owners, and the pause after a failed call.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time between two calls to a server without a usable plug-in.
const NO_PLUGIN_PAUSE: Duration = Duration::from_secs(3);

/// The name of a server, and its id if Libra has launched it.
type Server = (String, String);
/// When this leader first saw the sequence number of each process. The clock of the registry could jump.
type HeardAt = BTreeMap<(String, u64), Instant>;

/// What this node keeps while it leads.
#[derive(Default)]
struct Leader {
    tasks: BTreeMap<Server, AbortOnDropHandle<()>>,
    heard_at: HeardAt,
}

/// Answers requests, and frees the locks of lost owners. Never returns.
pub(crate) async fn run(
    registry: RaftRegistry,
    service: BackgroundService,
    options: ClientOptions,
) {
    let mut leader = Leader::default();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next_with(&mut leader).await;
        let Leader { tasks, heard_at } = &mut leader;
        let Some(id) = service.view(|it| it.registry_id().map(str::to_owned)) else {
            tasks.clear();
            continue;
        };
        let servers = servers_in_use(&service);
        tasks.retain(|server, _| servers.contains(server));
        for server in servers {
            tasks.entry(server).or_insert_with_key(|server| {
                let task = answer(service.clone(), server.clone(), id.clone(), options);
                spawn_task("lock-requests", task)
            });
        }
        // Without a quorum nobody can renew a lock, so that time does not count.
        *heard_at = free_lost_owners(&service, heard_at)
            .await
            .unwrap_or_default();
    }
}

fn servers_in_use(service: &BackgroundService) -> BTreeSet<Server> {
    let names = service.options().servers.with_exclusive().into_iter();
    service.view(|registry| {
        // A write goes on when its server is removed.
        let owners = registry.locks().map(|(owner, _)| &owner.server);
        let names = names.chain(owners.filter(|it| it.starts_with("sc://")).cloned());
        let with_id = names.map(|name| {
            let launched = registry.server_at(&name).filter(|it| !it.is_fixed());
            let id = launched.map(|it| it.id.clone()).unwrap_or_default();
            (name, id)
        });
        with_id.collect()
    })
}

/// `None` if there is no quorum.
async fn free_lost_owners(service: &BackgroundService, before: &HeardAt) -> Option<HeardAt> {
    let owners: Vec<(LockOwner, bool)> = service.view(|registry| {
        let owners = registry.lock_owners();
        owners
            .map(|it| (it.clone(), registry.is_gone(it)))
            .collect()
    });
    if owners.iter().any(|(owner, _)| !owner.locks.is_empty()) {
        service
            .read_index(&service.caller(Instant::now()))
            .await
            .ok()?;
    }
    let mut heard_at = HeardAt::new();
    for (owner, is_gone) in owners {
        let key = (owner.process.clone(), owner.sequence);
        let since = before.get(&key).copied().unwrap_or_else(Instant::now);
        if is_gone {
            service.free_locks(&owner, None).await.ok()?;
        } else if since.elapsed() > LOCK_TIMEOUT && owner.locks.iter().any(|it| !it.is_publishing) {
            service
                .free_locks(&owner, Some(owner.sequence))
                .await
                .ok()?;
        }
        heard_at.insert(key, since);
    }
    Some(heard_at)
}

/// Answers the reports of one server. Never returns.
async fn answer(
    service: BackgroundService,
    server: Server,
    registry_id: String,
    options: ClientOptions,
) {
    let servers = &service.options().servers;
    loop {
        let address = servers.of_session(&server.0).ok().flatten();
        let address = address.filter(|_| !servers.refuses_connections(&server.0));
        if let Some(client) = address.and_then(|it| Client::new(&it, options).ok()) {
            let Err(error) = answer_until_failure(&service, &client, &server, &registry_id).await;
            tracing::debug!(server = server.0, %error, "cannot ask Spark for its locks");
            if servers
                .defect(&server.0)
                .is_some_and(|it| it.code == ErrorCode::SparkUnusable)
            {
                sleep(NO_PLUGIN_PAUSE).await;
            }
        }
        sleep(INTERVAL).await;
    }
}

async fn answer_until_failure(
    service: &BackgroundService,
    client: &Client,
    (name, server_id): &Server,
    registry_id: &str,
) -> Result<std::convert::Infallible, Box<dyn std::error::Error + Send + Sync>> {
    let mut answer = LockAnswer {
        registry_id: registry_id.to_owned(),
        ..LockAnswer::default()
    };
    loop {
        // Read before the call: only a process that was there earlier can have been replaced by the one that answers.
        let earlier: Vec<LockOwner> = service.view(|registry| {
            let fixed = registry.lock_owners().filter(|it| it.server_id.is_empty());
            fixed.filter(|it| it.server == *name).cloned().collect()
        });
        let Some(report) = client.exchange_locks(&answer).await? else {
            sleep(NO_PLUGIN_PAUSE).await;
            continue;
        };
        for replaced in earlier.iter().filter(|it| it.process != report.process) {
            service.free_locks(replaced, None).await?;
        }
        let owner = LockOwner {
            process: report.process.clone(),
            server: name.clone(),
            server_id: server_id.clone(),
            ..LockOwner::default()
        };
        answer = service.sync_locks(owner, &report).await?;
    }
}
