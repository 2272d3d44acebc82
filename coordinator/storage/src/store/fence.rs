//! Refuses writers of older epochs.
//!
//! **Invariant:** after this node has seen an epoch of a job, it accepts no writers of older epochs. Only a limited
//! number of jobs is in memory. For other jobs, and after a restart, a writer is refused if this node has a result
//! file with a newer epoch.
//!
//! Tests can switch this check off ([`Safety::EpochCheck`]): then writers of older epochs are accepted.

use std::collections::BTreeMap;

use libra_proto::safety::{self, Safety};
use libra_proto::types::{Epoch, JobId};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of jobs in memory: more than can run at once.
const MAX_JOBS: usize = 65_536;

/// Remembers the newest epoch of each job, and refuses writers of older epochs.
#[derive(Debug, Default)]
pub struct Fence {
    newest: Mutex<BTreeMap<JobId, Epoch>>,
    raised: Notify,
}

impl Fence {
    /// From now on, refuses writers of epochs older than `epoch`. Returns false if a newer epoch is already known.
    pub(crate) fn accept_only_from(&self, job: JobId, epoch: Epoch) -> bool {
        let mut newest = self.newest.lock();
        let seen = newest.entry(job).or_insert(epoch);
        *seen = epoch.max(*seen);
        let raised = *seen == epoch;
        if newest.len() > MAX_JOBS {
            newest.pop_first();
        }
        drop(newest);
        self.raised.notify_waiters();
        raised || safety::is_off(Safety::EpochCheck)
    }

    /// Whether writers of this epoch are accepted, because no newer epoch is known.
    pub(crate) fn accepts(&self, job: JobId, epoch: Epoch) -> bool {
        let newest = self.newest.lock();
        let is_newest = newest.get(&job).is_none_or(|seen| *seen <= epoch);
        is_newest || safety::is_off(Safety::EpochCheck)
    }

    /// Waits until each of these writers has a successor with a newer epoch.
    pub async fn wait_for_successors(&self, writers: &[(JobId, Epoch)]) {
        loop {
            let raised = self.raised.notified();
            let mut writers = writers.iter();
            if !writers.any(|(job, epoch)| self.accepts(*job, *epoch)) {
                return;
            }
            raised.await;
        }
    }

    pub(crate) fn forget(&self, job: JobId) {
        let mut newest = self.newest.lock();
        newest.remove(&job);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_fence_rejects_an_older_epoch_of_the_same_job() {
        let fence = Fence::default();
        assert!(fence.accepts(JobId(1), Epoch(0)));
        assert!(
            fence.accept_only_from(JobId(1), Epoch(2))
                && fence.accept_only_from(JobId(1), Epoch(2))
        );
        assert!(!fence.accept_only_from(JobId(1), Epoch(1)) && !fence.accepts(JobId(1), Epoch(1)));
        assert!(fence.accepts(JobId(1), Epoch(2)) && fence.accept_only_from(JobId(1), Epoch(3)));
        assert!(
            fence.accept_only_from(JobId(2), Epoch(1)),
            "another statement"
        );
        fence.forget(JobId(1));
        assert!(fence.accept_only_from(JobId(1), Epoch(1)));
    }

    #[test]
    fn an_old_owner_waits_until_each_of_its_jobs_has_a_newer_epoch() {
        let fence = Fence::default();
        let writers = [(JobId(1), Epoch(1)), (JobId(2), Epoch(5))];
        let mut followed = pin!(fence.wait_for_successors(&writers));
        for (job, epoch) in [(1, 1), (2, 6)] {
            fence.accept_only_from(JobId(job), Epoch(epoch));
            assert_eq!(followed.as_mut().now_or_never(), None);
        }
        fence.accept_only_from(JobId(1), Epoch(2));
        assert_eq!(followed.as_mut().now_or_never(), Some(()));
    }
}
