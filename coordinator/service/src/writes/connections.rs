//! Statements that end with their client's connection, because the client cannot reattach to them.
//!
//! Before such a write gets its commit grant, the leader asks through the registry whether the connection is open, and
//! the connection's node answers there. A node that has died cannot answer, even before anybody has noticed its death.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use libra_proto::registry::{Cancel, CheckConnection, LockOwner, WriteRequest, command};
use libra_proto::types::{CLIENT_IS_GONE, JobId, LOCK_TIMEOUT};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{Caller, Core, ServiceError, StatementService};

/// How long the leader waits for an answer. Meanwhile it renews no lock of the Spark server that asks for the grant.
const ANSWER_TIME: Duration = Duration::from_secs(LOCK_TIMEOUT.as_secs() / 2);

impl StatementService {
    /// Confirms the connection of a statement whenever the leader asks, and cancels the statement when the connection is
    /// `closed`. Call this for each statement of a [`crate::Client::OnConnection`].
    pub fn end_with_connection(&self, job: JobId, closed: CancellationToken) {
        let core = Arc::clone(&self.core);
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = closed.cancelled() => {}
                () = confirm_until_end(&core, job) => return,
            }
            if open_question(&core, job).is_some() {
                let reason = CLIENT_IS_GONE.to_owned();
                core.commit(command::Kind::Cancel(Cancel { job: job.0, reason }))
                    .await;
            }
        });
    }
}

async fn confirm_until_end(core: &Core, job: JobId) {
    let mut waiter = core.waiters.waiter(job, None);
    while let Some(confirms) = open_question(core, job) {
        if confirms != 0 {
            let answer = CheckConnection {
                job: job.0,
                confirms,
            };
            core.commit(command::Kind::CheckConnection(answer)).await;
        }
        if waiter.changed().await.is_err() {
            return;
        }
    }
}

/// The number of the question that has no answer yet, or 0. `None` if the statement has ended or is being cancelled.
fn open_question(core: &Core, job: JobId) -> Option<u32> {
    core.view(|registry| {
        let statement = registry.statement(job)?;
        let check = statement.connection.filter(|it| it.confirmed != it.asked);
        let goes_on = !statement.state().has_ended() && statement.cancel_requested_at_ms == 0;
        goes_on.then_some(check.map_or(0, |it| it.asked))
    })
}

/// Asks about the connections of the writes that want a commit grant, and waits for the answers. The registry then
/// refuses the grants of those without an answer.
pub(super) async fn check_connections(
    core: &Core,
    caller: &Caller,
    owner: &LockOwner,
    requests: &[WriteRequest],
) -> Result<(), ServiceError> {
    let jobs: Vec<_> = core.view(|registry| {
        let job = |request| registry.needs_connection_check(owner, request);
        requests.iter().filter_map(job).collect()
    });
    let check = |job: JobId| async move {
        let mut waiter = core.waiters.waiter(job, None);
        let question = CheckConnection {
            job: job.0,
            confirms: 0,
        };
        core.propose(caller, command::Kind::CheckConnection(question))
            .await?;
        let answered = async {
            while open_question(core, job).is_some_and(|it| it != 0) {
                waiter.changed().await?;
            }
            Ok(())
        };
        timeout(ANSWER_TIME, answered).await.unwrap_or(Ok(()))
    };
    try_join_all(jobs.into_iter().map(check)).await.map(drop)
}
