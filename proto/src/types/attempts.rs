//! The attempts of a batch: its restarts, and what adds up over them.

use crate::registry::{BatchLog, BatchRecord, BatchState, Usage};

impl BatchRecord {
    /// Whether another attempt follows if the present one fails.
    pub fn may_restart(&self) -> bool {
        let policy = self.restart_policy.as_ref().filter(|_| !self.must_stop());
        policy.is_some_and(|it| it.max_restarts.is_none_or(|max| self.restart_count() < max))
    }

    /// Number of restarts, including one that still waits.
    pub fn restart_count(&self) -> u32 {
        self.restarts.as_ref().map_or(0, |it| it.count)
    }

    /// End of the pause before a restart, in milliseconds since the Unix epoch; `None` if the batch does not pause.
    pub fn restart_at_ms(&self) -> Option<u64> {
        let due_at_ms = self.restarts.as_ref()?.due_at_ms;
        (due_at_ms != 0 && self.state() == BatchState::Queued).then_some(due_at_ms)
    }

    /// The logs of all attempts, the oldest first.
    pub fn logs(&self) -> impl DoubleEndedIterator<Item = &BatchLog> {
        self.earlier_logs.iter().chain(&self.log)
    }

    /// Whether this attempt runs, so that its log still grows.
    pub fn runs_attempt(&self, attempt: u32) -> bool {
        self.state() == BatchState::Running && self.attempts == attempt
    }

    /// Adds the usage of the earlier attempts to that of the present one.
    pub fn with_earlier_usage(&self, mut usage: Usage) -> Usage {
        let earlier = self
            .restarts
            .as_ref()
            .and_then(|it| it.usage)
            .unwrap_or_default();
        for (sum, more) in [
            (&mut usage.core_ms, earlier.core_ms),
            (&mut usage.read_bytes, earlier.read_bytes),
            (&mut usage.written_bytes, earlier.written_bytes),
            (&mut usage.written_files, earlier.written_files),
            (&mut usage.shuffle_bytes, earlier.shuffle_bytes),
            (&mut usage.spill_bytes, earlier.spill_bytes),
            (&mut usage.tasks, earlier.tasks),
            (&mut usage.failed_tasks, earlier.failed_tasks),
            (&mut usage.core_wait_ms, earlier.core_wait_ms),
            (&mut usage.preempted_tasks, earlier.preempted_tasks),
            (&mut usage.preempted_core_ms, earlier.preempted_core_ms),
        ] {
            *sum = sum.saturating_add(more);
        }
        usage
    }
}

impl BatchLog {
    /// The offset in the combined log of all attempts at which the next attempt begins.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.length)
    }
}
