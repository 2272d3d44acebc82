//! Runs statements on a new server before users do, because its first statement takes seconds.

use std::error::Error;
use std::time::Duration;

use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions};
use libra_proto::registry::{ServerRecord, command};
use libra_raft::registry::Registry;
use libra_service::{BackgroundService, RaftRegistry, end_failed_server, put_server};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::Controller;

const RETRY_DELAY: Duration = Duration::from_secs(5);
/// After this many failed warm-ups, the start of an elastic server has failed.
const ATTEMPTS: usize = 3;
/// Number of warm-up rounds. After 14, a server takes over a session in under a second; after 3, it takes twice as
/// long.
const ROUNDS: usize = 14;

/// Whether a server's warm-up should continue. A warm-up slows users' statements, but an elastic server needs the first
/// round to become ready.
pub(super) fn is_wanted(registry: &Registry, id: &str) -> bool {
    registry.server(id).is_some_and(|it| {
        it.is_spare() || it.takes_sessions() && !(it.warm && registry.is_server_in_use(id))
    })
}

impl Controller {
    /// Starts the warm-up, unless it is running. If the server needs no warm-up, returns the command that marks it as
    /// warm.
    pub(super) fn warm_up(&mut self, server: &ServerRecord) -> Option<command::Kind> {
        let id = server.id.as_str();
        let has_executor = server.driver.as_ref().is_some_and(|it| it.executors > 0);
        if has_executor && self.launches.registry.view(|it| it.slots_taken(id) > 0) {
            // Users already work on the server. A warm-up could wait for their cores, and the group would not grow
            // meanwhile.
            return Some(put_server(ServerRecord {
                warm: true,
                ..server.clone()
            }));
        }
        if !self.warming.contains_key(id) && self.launches.registry.view(|it| is_wanted(it, id)) {
            let task = run(
                self.launches.service.clone(),
                self.launches.registry.clone(),
                id.to_owned(),
                self.client,
            );
            self.warming
                .insert(id.to_owned(), AbortOnDropHandle::new(tokio::spawn(task)));
        }
        None
    }
}

/// If this ends before the server is warm, the next check starts it again.
async fn run(
    service: BackgroundService,
    registry: RaftRegistry,
    id: String,
    options: ClientOptions,
) {
    let record = || {
        registry
            .view(|it| it.server(&id).cloned())
            .filter(|it| it.session_id.is_empty())
    };
    // An additional server is ready after one round, because statements may be waiting for it. A replacement runs all
    // rounds first, because it then gets all sessions of the old server.
    let first_rounds = if record().is_some_and(|it| it.is_elastic() && it.replaces.is_empty()) {
        1
    } else {
        ROUNDS
    };
    let mut reason = String::new();
    for _ in 0..ATTEMPTS {
        match (
            run_rounds(&service, &id, options, first_rounds).await,
            record(),
        ) {
            (_, None) => return,
            (Ok(()), Some(record)) => {
                let _ = registry
                    .propose(put_server(ServerRecord {
                        warm: true,
                        ..record
                    }))
                    .await;
                if first_rounds < ROUNDS
                    && registry.view(|it| it.server(&id).is_some_and(|it| it.warm))
                {
                    let _ = run_rounds(&service, &id, options, ROUNDS - first_rounds).await;
                }
                return;
            }
            (Err(error), _) => reason = format!("its first statement has failed: {error}"),
        }
        reason = libra_proto::secrets::redact(&reason).into_owned();
        tracing::warn!(server = id, reason, "a new Spark server is not warm");
        sleep(RETRY_DELAY).await;
    }
    // The first server of a group may already run statements. It must not be ended while they run.
    let is_idle = registry.view(|it| it.running_statements().all(|it| it.server != id));
    if let Some(record) = record().filter(|it| it.is_elastic() && is_idle) {
        let _ = registry.propose(end_failed_server(&record, &reason)).await;
    }
}

async fn run_rounds(
    service: &BackgroundService,
    id: &str,
    options: ClientOptions,
    rounds: usize,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let address = service.options().servers.find(id)?;
    Ok(Client::new(&address, options)?.warm_up(rounds).await?)
}
