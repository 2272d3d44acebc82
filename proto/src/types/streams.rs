//! The progress of streaming queries, and the locks of their checkpoints.

use crate::admin::{LockState, TableLock};
use crate::registry::{Lock, StreamProgress};

/// Maximum number of streaming queries in a statement or a batch. The plug-in's `LatestProgress` has the same limit.
const MAX_STREAMS: usize = 100;
const MAX_NAME_CHARS: usize = 200;
/// The plug-in's `CheckpointLock` names a lock with this prefix and the directory. The name has no trailing slash, so
/// it conflicts only with an equal name.
const CHECKPOINT_PREFIX: &str = "checkpoint ";

impl StreamProgress {
    /// Cuts a report to the size that the registry stores, because a user's code can send a report of any size.
    pub fn bounded(reported: &[Self]) -> Vec<Self> {
        let with_short_name = |it: &Self| Self {
            name: it.name.chars().take(MAX_NAME_CHARS).collect(),
            ..*it
        };
        reported
            .iter()
            .take(MAX_STREAMS)
            .map(with_short_name)
            .collect()
    }

    /// By how many ms the next progress report is overdue; 0 if it is not.
    pub fn stalled_ms(&self, now_ms: u64) -> u64 {
        if self.is_stopped || self.interval_ms == 0 {
            return 0;
        }
        now_ms.saturating_sub(self.last_progress_at_ms.saturating_add(self.interval_ms))
    }

    pub fn input_rows_per_second(&self) -> f64 {
        self.input_rows_per_hour as f64 / 3_600.0
    }
}

impl Lock {
    /// Whether this locks the checkpoint of a streaming query. Such a lock ends like a commit's lock, but guards no
    /// table.
    pub fn is_of_checkpoint(&self) -> bool {
        self.name.starts_with(CHECKPOINT_PREFIX)
    }
}

impl TableLock {
    /// Whether this locks a checkpoint for an owner that has stopped answering.
    pub fn is_abandoned_checkpoint(&self) -> bool {
        self.owner_is_silent && self.state() == LockState::Streaming
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_progress_report_is_truncated() {
        let stream = StreamProgress {
            name: "ä".repeat(1_000),
            ..StreamProgress::default()
        };
        let kept = StreamProgress::bounded(&vec![stream; 1_000]);
        assert_eq!((kept.len(), &kept[0].name), (100, &"ä".repeat(200)));
    }

    #[test]
    fn a_stream_that_waits_for_its_trigger_is_not_stalled() {
        for (interval_ms, is_stopped, expected) in [
            (10, false, 40),
            (60, false, 0),
            (u64::MAX, false, 0),
            (0, false, 0),
            (10, true, 0),
        ] {
            let stream = StreamProgress {
                last_progress_at_ms: 100,
                interval_ms,
                is_stopped,
                ..StreamProgress::default()
            };
            assert_eq!(stream.stalled_ms(150), expected, "{stream:?}");
        }
    }
}
