//! Distinguishes a failure that repeats at every attempt from a connection that is lost for a while.
//!
//! PURE: no runtime, no clock, no network.

/// Attempts that last longer than this (in ms) do not count as repeated failures. For example, a proxy may
/// close idle streams while an operation sends no data.
const QUICK_MS: u64 = 10_000;

/// Consecutive attempts that failed in the same way.
#[derive(Debug, Clone, Default)]
pub(super) struct Repeats {
    /// The last failure: whether Spark had answered with an error, and the number of responses before the
    /// failure.
    last: Option<(bool, u32)>,
    since_ms: u64,
    last_ms: u64,
    /// Number of responses in the current attempt.
    responses: u32,
}

impl Repeats {
    pub(super) fn response(&mut self) {
        self.responses = self.responses.saturating_add(1);
    }

    /// Whether Spark has answered the last failed attempt with an error. Responses since then change nothing, because
    /// Spark repeats those of a failed operation before its error.
    pub(super) fn was_last_answered(&self) -> bool {
        self.last.is_some_and(|(answered, _)| answered)
    }

    /// Records a failure. Returns how long (in ms) the attempts have kept failing in the same way. "The same way"
    /// includes the number of responses before the failure. `answered` is true if Spark has answered with an error. A
    /// failure without an answer, such as a lost connection, counts only if this attempt has received responses.
    pub(super) fn record(&mut self, answered: bool, now_ms: u64) -> u64 {
        let this = (answered, std::mem::take(&mut self.responses));
        let counts = answered || this.1 > 0;
        let is_late = now_ms.saturating_sub(self.last_ms) > QUICK_MS;
        if self.last != Some(this) || !counts || is_late {
            self.since_ms = now_ms;
            self.last = Some(this);
        }
        self.last_ms = now_ms;
        now_ms.saturating_sub(self.since_ms)
    }
}
