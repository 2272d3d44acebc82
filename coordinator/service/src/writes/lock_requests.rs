//! Answers the requests of Spark servers for the locks and versions of tables, while this node is the leader.
//!
//! Spark cannot call Libra. So the leader keeps one call open to each server. The call brings the answer to the server's
//! last report, and returns with the next one.
//!
//! **Invariant:** a lock with a commit grant is freed here only when the owner has certainly ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions};
use libra_proto::registry::LockOwner;
use libra_proto::types::{LOCK_TIMEOUT, LockAnswer};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::fencing::{FENCE_AFTER, fence};
use crate::{BackgroundService, ErrorCode, RaftRegistry};

/// Time between two searches for new servers and lost owners, and the pause after a failed call.
const INTERVAL: Duration = Duration::from_millis(250);
/// Time between two questions to a server whether its predecessor has ended.
const TERMINATION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two calls to a server without a usable plug-in.
const NO_PLUGIN_PAUSE: Duration = Duration::from_secs(3);

/// The name of a server, and its id if Libra has launched it.
type Server = (String, String);
/// When this leader first saw the sequence number of each process, or its termination. The clock of the registry could jump.
type HeardAt = BTreeMap<(String, u64, bool), Instant>;

/// The process that has answered last at the address of a server, and when.
type LastAnswer = Option<(String, Instant)>;

/// What this node keeps while it leads.
#[derive(Default)]
struct Leader {
    tasks: BTreeMap<Server, (AbortOnDropHandle<()>, watch::Receiver<LastAnswer>)>,
    heard_at: HeardAt,
    /// The runs of `spark.fence-command`, by process.
    fences: BTreeMap<String, AbortOnDropHandle<()>>,
}

impl Leader {
    fn fence_silent_owners(&mut self, service: &BackgroundService) {
        let Some(command) = &service.options().config.spark.fence_command else {
            return;
        };
        let is_silent = |owner: &LockOwner| {
            let heard_at = self
                .heard_at
                .get(&(owner.process.clone(), owner.sequence, false));
            let task = self
                .tasks
                .get(&(owner.server.clone(), owner.server_id.clone()));
            let last = task.and_then(|(_, last)| last.borrow().clone());
            // If another process has answered, the address may now belong to another machine.
            heard_at.is_some_and(|it| it.elapsed() > FENCE_AFTER)
                && last.is_none_or(|(process, at)| {
                    process == owner.process && at.elapsed() > FENCE_AFTER
                })
        };
        let silent: Vec<LockOwner> = service.view(|registry| {
            let servers = registry.lock_owners().filter(|it| !it.host.is_empty());
            servers
                .filter(|it| is_silent(it) && registry.needs_confirmed_termination(it))
                .cloned()
                .collect()
        });
        self.fences.retain(|_, it| !it.is_finished());
        for owner in silent {
            let run = self.fences.entry(owner.process.clone());
            run.or_insert_with(|| {
                spawn_task("fence", fence(service.clone(), command.clone(), owner))
            });
        }
    }
}

/// Answers requests, and frees the locks of lost owners. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut leader = Leader::default();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next_with(&mut leader).await;
        let Leader {
            tasks, heard_at, ..
        } = &mut leader;
        let Some(id) = service.view(|it| it.registry_id().map(str::to_owned)) else {
            tasks.clear();
            continue;
        };
        let servers = servers_in_use(&service);
        tasks.retain(|server, _| servers.contains(server));
        for server in servers {
            tasks.entry(server).or_insert_with_key(|server| {
                let (sender, last) = watch::channel(None);
                let task = answer(service.clone(), server.clone(), id.clone(), options, sender);
                (spawn_task("lock-requests", task), last)
            });
        }
        // Without a quorum nobody can renew a lock, so the timers of silence start again.
        *heard_at = free_lost_owners(&service, heard_at)
            .await
            .unwrap_or_default();
        leader.fence_silent_owners(&service);
    }
}

fn servers_in_use(service: &BackgroundService) -> BTreeSet<Server> {
    let names = service.options().servers.with_exclusive().into_iter();
    service.view(|registry| {
        // Servers that hold locks are included, because a write continues after its server is removed.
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
    if service.view(|registry| registry.lock_owners().any(|it| registry.is_needed(it))) {
        service
            .read_index(&service.caller(Instant::now()))
            .await
            .ok()?;
    }
    let mut heard_at = HeardAt::new();
    for (owner, is_gone) in owners {
        let is_dead = owner.termination.is_some();
        let key = (owner.process.clone(), owner.sequence, is_dead);
        let since = before.get(&key).copied().unwrap_or_else(Instant::now);
        let timeout = if is_dead {
            let waits = owner
                .locks
                .iter()
                .map(|it| Duration::from_millis(it.late_request_ms));
            waits.fold(LOCK_TIMEOUT, Duration::max)
        } else {
            LOCK_TIMEOUT
        };
        if is_gone && !owner.locks.is_empty() {
            service
                .record_termination(&owner, "the program of its batch has ended")
                .await
                .ok()?;
        } else if is_gone {
            service.free_locks(&owner, None).await.ok()?;
        } else if since.elapsed() > timeout && owner.locks.iter().any(|it| is_dead || !it.has_grant)
        {
            service
                .free_locks(&owner, Some(owner.sequence))
                .await
                .ok()?;
            continue;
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
    last: watch::Sender<LastAnswer>,
) {
    let servers = &service.options().servers;
    loop {
        let address = servers.of_session(&server.0).ok().flatten();
        let address = address.filter(|_| !servers.refuses_connections(&server.0));
        if let Some(client) = address.and_then(|it| Client::new(&it, options).ok()) {
            let Err(error) =
                answer_until_failure(&service, &client, &server, &registry_id, &last).await;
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
    last: &watch::Sender<LastAnswer>,
) -> Result<std::convert::Infallible, Box<dyn std::error::Error + Send + Sync>> {
    let mut answer = LockAnswer {
        registry_id: registry_id.to_owned(),
        ..LockAnswer::default()
    };
    let mut checked_at: Option<Instant> = None;
    loop {
        // The owners are read before the call, because the answering process can only have replaced one that existed
        // earlier.
        let earlier: Vec<LockOwner> = service.view(|registry| {
            let fixed = registry.lock_owners().filter(|it| it.server_id.is_empty());
            fixed
                .filter(|it| it.server == *name && it.termination.is_none())
                .cloned()
                .collect()
        });
        let Some(report) = client.exchange_locks(&answer).await? else {
            sleep(NO_PLUGIN_PAUSE).await;
            continue;
        };
        last.send_replace(Some((report.process.clone(), Instant::now())));
        if checked_at.is_none_or(|it| it.elapsed() > TERMINATION_CHECK_INTERVAL) {
            checked_at = Some(Instant::now());
            for replaced in earlier.iter().filter(|it| it.process != report.process) {
                if !service.view(|it| it.is_needed(replaced)) {
                    service.free_locks(replaced, None).await?;
                } else if client.has_ended(&replaced.process).await? {
                    let evidence = "a new process at the same address confirmed that the old process has exited";
                    service.record_termination(replaced, evidence).await?;
                }
            }
        }
        let owner = LockOwner {
            process: report.process.clone(),
            server: name.clone(),
            server_id: server_id.clone(),
            host: client.address().host().to_owned(),
            ..LockOwner::default()
        };
        answer = service.sync_locks(owner, &report).await?;
    }
}
