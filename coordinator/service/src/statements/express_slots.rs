//! Finds the small statements on express slots that turn out to be long, while this node is the leader. The registry
//! decides whether such a statement goes on at once, and this task tells the plug-in when it may. It also starts the first
//! statements whose sessions have not moved to a server with a free slot.
//!
//! **Invariant:** each call repeats all permissions that the registry has given. So a lost call, a late operation and a
//! new leader need no special case.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions, OperationName};
use libra_proto::registry::{ExpressSlot, NoteGiveUp, StartStatements, StatementRecord, command};
use libra_raft::registry::Registry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::{BackgroundService, RaftRegistry};

/// Time between two rounds. Spark is asked about a statement from its second round on, so most need no call.
const INTERVAL: Duration = Duration::from_millis(100);
/// Time between two calls that only repeat permissions.
const REPEAT_AFTER: Duration = Duration::from_secs(1);
/// A small statement that runs for this long is treated as long, even if it only waits for a catalog, a listing or its
/// client. If it is small after all, that does not delay it. The plug-in's own limit for the small path is 5 s.
const OVERDUE_AFTER: Duration = Duration::from_secs(6);
/// Time between two searches for overdue first statements.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);
/// How long the connection to a server is kept after its last small statement.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// The statements of one server that have started as small ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Started {
    /// Those that still count as small, by job.
    small: BTreeMap<u64, OperationName>,
    /// Those that have left the small path and may continue, on an express or an ordinary slot.
    allowed: Vec<OperationName>,
}

struct Server {
    _task: AbortOnDropHandle<()>,
    started: watch::Sender<Started>,
    used_at: Instant,
}

/// What this node keeps while it leads.
#[derive(Default)]
struct Leader {
    servers: BTreeMap<String, Server>,
    /// When this leader first saw each small statement. The clock of the registry could jump.
    seen_at: BTreeMap<u64, Instant>,
    /// When this leader last searched for overdue first statements.
    searched_at: Option<Instant>,
}

/// Records which statements leave the small path, and tells the plug-in when they may continue. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut leader = Leader::default();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next_with(&mut leader).await;
        let now = Instant::now();
        let mut by_server = registry.view(started_as_small);
        let seen_before = std::mem::take(&mut leader.seen_at);
        let mut overdue = Vec::new();
        for started in by_server.values_mut() {
            started.small.retain(|job, name| {
                let seen_at = seen_before.get(job).copied();
                leader.seen_at.insert(*job, seen_at.unwrap_or(now));
                if seen_at.is_some_and(|it| now.duration_since(it) >= OVERDUE_AFTER) {
                    overdue.push((*job, name.clone()));
                }
                seen_at.is_some()
            });
        }
        for name in by_server.keys() {
            let server = leader.servers.entry(name.clone()).or_insert_with(|| {
                let (started, receiver) = watch::channel(Started::default());
                let (registry, service) = (registry.clone(), service.clone());
                let task = ask_server(registry, service, name.clone(), options, receiver);
                Server {
                    _task: spawn_task("give-ups", task),
                    started,
                    used_at: now,
                }
            });
            server.used_at = now;
        }
        leader.servers.retain(|name, server| {
            let started = by_server.remove(name).unwrap_or_default();
            server.started.send_replace(started);
            now.duration_since(server.used_at) < KEPT_FOR
        });
        for (job, name) in overdue {
            record_give_up(&registry, job, name).await;
        }
        if leader
            .searched_at
            .is_none_or(|it| it.elapsed() >= SEARCH_INTERVAL)
        {
            leader.searched_at = Some(now);
            start_overdue_first_statements(&registry, service.now_ms()).await;
        }
    }
}

async fn start_overdue_first_statements(registry: &RaftRegistry, now_ms: u64) {
    let jobs = registry.view(|it| it.overdue_first_statements(now_ms));
    if !jobs.is_empty() {
        let start = StartStatements {
            jobs: Vec::new(),
            express_jobs: jobs.iter().map(|job| job.0).collect(),
        };
        // The next search repeats a command that was not committed.
        let _ = registry
            .propose(command::Kind::StartStatements(start))
            .await;
    }
}

fn started_as_small(registry: &Registry) -> BTreeMap<String, Started> {
    let mut by_server: BTreeMap<String, Started> = BTreeMap::new();
    for statement in registry.statements_started_as_small() {
        let started = by_server.entry(statement.server.clone()).or_default();
        if statement.express_slot() == ExpressSlot::Small {
            started.small.insert(statement.job, name_of(statement));
        } else if !statement.is_limited_to_small_work() {
            started.allowed.push(name_of(statement));
        }
    }
    by_server
}

fn name_of(statement: &StatementRecord) -> OperationName {
    OperationName {
        session: statement.spark_session_id.clone(),
        operation: statement.operation_id.clone(),
    }
}

/// Calls the plug-in of one server in each round that needs a call. A server that hangs delays no other.
async fn ask_server(
    registry: RaftRegistry,
    service: BackgroundService,
    name: String,
    options: ClientOptions,
    mut rounds: watch::Receiver<Started>,
) {
    let mut client = None;
    let (mut delivered, mut delivered_at) = (Vec::new(), Instant::now());
    while rounds.changed().await.is_ok() {
        let Started { small, allowed } = rounds.borrow_and_update().clone();
        let is_delivered = allowed == delivered && delivered_at.elapsed() < REPEAT_AFTER;
        if small.is_empty() && (allowed.is_empty() || is_delivered) {
            continue;
        }
        client = client.or_else(|| {
            let address = service.options().servers.of_session(&name).ok().flatten()?;
            Client::new(&address, options).ok()
        });
        let Some(connected) = &client else { continue };
        match connected.allow_long_work(&allowed).await {
            Ok(waiting) => {
                (delivered, delivered_at) = (allowed, Instant::now());
                for (job, name) in small.into_iter().filter(|it| waiting.contains(&it.1)) {
                    record_give_up(&registry, job, name).await;
                }
            }
            Err(error) => {
                tracing::debug!(server = name, %error, "cannot ask Spark which statements give up");
                // An exclusive server gets another address when it is launched again.
                client = None;
                sleep(INTERVAL).await;
            }
        }
    }
    // The sender is dropped together with the handle that aborts this task.
    std::future::pending().await
}

/// The next round repeats a command that was not committed.
async fn record_give_up(registry: &RaftRegistry, job: u64, name: OperationName) {
    let give_up = NoteGiveUp {
        job,
        operation_id: name.operation,
    };
    let _ = registry.propose(command::Kind::NoteGiveUp(give_up)).await;
}
