//! Background tasks of a node. `run::tasks` starts them.
//!
//! - `cleaner`: deletes old result files. `repair`: replaces lost replicas of results.
//! - `batches`: time limits, retention and files of batches.
//! - `cut_off`: moves sessions to nodes that can reach their Spark server.
//! - `session_moves`: continues sessions on other Spark servers when theirs has ended, is drained or is full.
//! - `scaling`: decides which servers each server group has. `released_uploads`: cleans up after suspended sessions.
//! - `locks`: the locks and versions of tables.
//! - `lineage`: sends statements and batches to a receiver of OpenLineage events.
//! - `ranger`: downloads the policies of Apache Ranger.
//! - `probes`: health of the Spark servers and of the disk. `kerberos`: that of keytab, clock and KDC.
//! - `event_log`: log lines and counters for events. `leader_note`: the log entry of a new leader.
//! - `first_token`: the first administrator's token. `read_limits`: stops statements that read too much.
//! - `usage`: records what ended statements have consumed. `privileges`: commits grants, and records missing privileges.
//!
//! **Invariant:** a node never goes on without one of these tasks. If a task panics or returns, the process ends, and
//! its parent process starts it again.

pub(crate) mod batches;
pub(crate) mod cleaner;
pub(crate) mod cut_off;
mod event_log;
mod fencing;
pub(crate) mod first_token;
pub(crate) mod kerberos;
pub(crate) mod leader_note;
pub(crate) mod lineage;
pub(crate) mod locks;
mod probes;
pub(crate) mod ranger;
pub(crate) mod read_limits;
pub(crate) mod released_uploads;
pub(crate) mod repair;
pub(crate) mod privileges;
pub(crate) mod scaling;
pub(crate) mod session_moves;
pub(crate) mod session_state;
pub(crate) mod usage;
pub(crate) mod write_recovery;

use std::time::Duration;

use futures::FutureExt as _;
use libra_actors::panic_exit::exit_on_panic;
use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{RelocateSession, command};
use libra_service::{BackgroundService, RaftRegistry};
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::bootstrap;

pub(crate) use event_log::EventLog;
pub use probes::PortProbe;
pub(crate) use probes::Probes;

/// How often the state of the shared session is checked.
const SHARED_SESSION_INTERVAL: Duration = Duration::from_secs(2);

/// The background tasks of a node. They end when this value is dropped.
#[derive(Default)]
pub(crate) struct BackgroundTasks(JoinSet<&'static str>);

impl BackgroundTasks {
    /// Starts a task that must never return.
    pub(crate) fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.0.spawn(exit_on_panic(name, task.map(move |()| name)));
    }

    /// Waits until a task has returned, and returns its name.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(crate) async fn ended(&mut self) -> &'static str {
        match self.0.join_next().await {
            Some(Ok(name)) => name,
            // A panic has ended the process already, and only the shutdown of the runtime aborts a task.
            Some(Err(_)) | None => std::future::pending().await,
        }
    }
}

/// Reopens the shared session after a failure, and moves it away from a server that is drained.
pub(crate) async fn keep_shared_session(registry: RaftRegistry, service: BackgroundService) {
    let mut clock = libra_actors::every(SHARED_SESSION_INTERVAL);
    loop {
        clock.tick().await;
        if !registry.has_shared_session() {
            continue;
        }
        let leaving = registry.shared_session_to_relocate();
        if leaving.is_none() && registry.shared_session_is_live() {
            continue;
        }
        let Ok(server) = service.next_server() else {
            continue;
        };
        if let Some((session_id, epoch)) = leaving {
            let relocate = RelocateSession {
                session_id,
                epoch,
                server,
                spark_session_id: Uuid::new_v4().to_string(),
            };
            let relocate = command::Kind::RelocateSession(relocate);
            let relocated = registry.propose(relocate).await;
            tracing::debug!(?relocated, "shared session leaves a drained server");
            continue;
        }
        match bootstrap::ensure_shared_session(&registry, &server).await {
            Ok(()) => tracing::debug!("shared session reopened"),
            Err(error) => tracing::warn!(%error, "cannot reopen the shared session"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BackgroundTasks;

    #[tokio::test]
    async fn an_exited_background_task_is_reported_by_name() {
        let mut tasks = BackgroundTasks::default();
        tasks.spawn("works", std::future::pending());
        tasks.spawn("returns", async {});
        assert_eq!(tasks.ended().await, "returns");
    }
}
