//! Tracks which running statements may already have been sent to Spark.
//!
//! PURE: no runtime, no clock, no network.
//!
//! **Invariant:** a statement that was running when the actor first read the registry never counts as new,
//! because an earlier owner may have sent it.

use std::collections::BTreeSet;

use libra_proto::types::JobId;

/// The statements of a session that may have reached Spark.
#[derive(Debug, Default)]
pub struct SentStatements {
    is_initialized: bool,
    jobs: BTreeSet<JobId>,
}

impl SentStatements {
    /// Updates the set with the statements that are running now. The first call adds all of them; later calls
    /// only remove statements that no longer run.
    pub fn update(&mut self, mut running: Vec<JobId>) {
        running.sort_unstable();
        if self.is_initialized {
            self.jobs.retain(|job| running.binary_search(job).is_ok());
        } else {
            self.is_initialized = true;
            self.jobs.extend(running);
        }
    }

    /// Whether the statement was certainly not sent to Spark yet.
    pub fn is_fresh(&self, job: JobId) -> bool {
        self.is_initialized && !self.jobs.contains(&job)
    }

    /// Records that the statement gets a runner, which will send it.
    pub fn insert(&mut self, job: JobId) {
        self.jobs.insert(job);
    }

    /// Records that the statement has got a new operation id.
    pub fn remove(&mut self, job: JobId) {
        self.jobs.remove(&job);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs(ids: &[u64]) -> Vec<JobId> {
        ids.iter().copied().map(JobId).collect()
    }

    #[test]
    fn a_statement_counts_as_possibly_sent_if_it_was_running_at_takeover() {
        let mut sent = SentStatements::default();
        assert!(!sent.is_fresh(JobId(1)), "nobody has looked yet");
        sent.update(jobs(&[1, 2]));
        // There was no connection to Spark, so neither statement got a runner.
        for running in [&[1, 2][..], &[1, 2, 3]] {
            sent.update(jobs(running));
            let fresh = [1, 2, 3].map(|job| sent.is_fresh(JobId(job)));
            assert_eq!(fresh, [false, false, true], "{running:?}");
        }
        sent.insert(JobId(3));
        sent.update(jobs(&[3]));
        assert!(!sent.is_fresh(JobId(3)), "it had a runner");
    }

    #[test]
    fn a_statement_counts_as_unsent_if_it_started_after_takeover() {
        let mut sent = SentStatements::default();
        sent.update(jobs(&[]));
        sent.update(jobs(&[7]));
        assert!(sent.is_fresh(JobId(7)));
    }
}
