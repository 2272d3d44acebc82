//! Sends the live status of this node's statements to another node.
//!
//! **Invariant:** nothing is buffered for a slow receiver. Each message has the current status of the statements that
//! have changed. A receiver that has missed too many changes gets the status of all statements again.

use std::collections::BTreeSet;

use futures::{Stream, stream};
use libra_proto::peer::{LiveSigns as Wire, LiveUpdate};
use libra_proto::types::JobId;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tonic::Status;

use crate::live::{LiveStatus, LiveStatuses, Progress};

/// Maximum number of changed statements in one message.
const MAX_STATEMENTS_PER_MESSAGE: usize = 512;

struct Updates {
    live: LiveStatuses,
    changes: Receiver<JobId>,
    begun: bool,
}

/// Returns a stream with the live status of this node's statements: first the status of all, then each change.
pub(crate) fn updates(live: LiveStatuses) -> impl Stream<Item = Result<LiveUpdate, Status>> + Send {
    let changes = live.subscribe_own();
    let state = Updates {
        live,
        changes,
        begun: false,
    };
    stream::unfold(state, |mut state| async {
        let update = state.next().await?;
        Some((Ok(update), state))
    })
}

impl Updates {
    async fn next(&mut self) -> Option<LiveUpdate> {
        if !std::mem::replace(&mut self.begun, true) {
            return Some(self.whole());
        }
        let mut jobs = BTreeSet::new();
        match self.changes.recv().await {
            Ok(job) => jobs.insert(job),
            Err(RecvError::Lagged(_)) => return Some(self.whole()),
            Err(RecvError::Closed) => return None,
        };
        while jobs.len() < MAX_STATEMENTS_PER_MESSAGE {
            match self.changes.try_recv() {
                Ok(job) => jobs.insert(job),
                Err(TryRecvError::Lagged(_)) => return Some(self.whole()),
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            };
        }
        let signs = jobs.into_iter();
        let signs = signs.map(|job| to_wire(job, self.live.own_status(job)));
        Some(LiveUpdate {
            whole: false,
            signs: signs.collect(),
        })
    }

    fn whole(&mut self) -> LiveUpdate {
        // Ignores earlier changes, because this message includes them. Later changes are sent after it.
        self.changes = self.changes.resubscribe();
        let own = self.live.own().into_iter();
        LiveUpdate {
            whole: true,
            signs: own.map(|(job, signs)| to_wire(job, Some(signs))).collect(),
        }
    }
}

fn to_wire(job: JobId, signs: Option<LiveStatus>) -> Wire {
    let cleared = signs.is_none();
    let signs = signs.unwrap_or_default();
    let progress = signs.progress;
    Wire {
        job: job.0,
        has_progress: progress.is_some(),
        completed_tasks: progress.map_or(0, |progress| progress.completed_tasks),
        total_tasks: progress.map_or(0, |progress| progress.total_tasks),
        reconnecting: signs.reconnecting,
        waits_for_reader: signs.waits_for_reader,
        cleared,
    }
}

/// Reads the status of a statement from another node's message. `None` = the statement has no status any more.
pub(super) fn from_wire(wire: &Wire) -> (JobId, Option<LiveStatus>) {
    let progress = wire.has_progress.then_some(Progress {
        completed_tasks: wire.completed_tasks,
        total_tasks: wire.total_tasks,
    });
    let signs = LiveStatus {
        progress,
        reconnecting: wire.reconnecting,
        waits_for_reader: wire.waits_for_reader,
    };
    (JobId(wire.job), (!wire.cleared).then_some(signs))
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};
    use libra_actors::ports::ProgressReporter;

    use super::*;

    #[tokio::test]
    async fn a_subscriber_gets_a_new_snapshot_if_it_lags() {
        let live = LiveStatuses::default();
        live.progress(JobId(1), 1, 2);
        let mut updates = Box::pin(updates(live.clone()));
        let mut next = async || updates.next().await.unwrap().unwrap();
        let first = next().await;
        assert_eq!((first.whole, first.signs.len()), (true, 1));

        live.progress(JobId(1), 2, 2);
        live.reconnecting(JobId(1), true);
        live.progress(JobId(2), 0, 4);
        live.clear(JobId(2));
        let second = next().await;
        assert!(!second.whole);
        let told: Vec<_> = second.signs.iter().map(from_wire).collect();
        assert_eq!(told[0].1, Some(live.status(JobId(1))));
        assert_eq!(told[1], (JobId(2), None));
        assert_eq!(next().now_or_never(), None, "nothing more to tell");

        for tasks in 0..5_000 {
            live.progress(JobId(3), tasks, 5_000);
        }
        let whole = next().await;
        assert_eq!((whole.whole, whole.signs.len()), (true, 2));
    }
}
