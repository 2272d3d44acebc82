//! The limit of sessions that applies to a cluster.

use crate::admin::Totals;

impl Totals {
    /// Name of the setting that limits the sessions in the cluster's mode.
    pub fn session_setting(&self) -> &'static str {
        if self.shared {
            "limits.client-sessions"
        } else {
            "session.max-sessions"
        }
    }

    /// Number of sessions that count towards [`Self::session_setting`], and the value of this setting.
    pub fn limited_sessions(&self) -> (u64, u64) {
        let limited = |all: u64| all.saturating_sub(self.unlimited_sessions);
        (limited(self.live_sessions), limited(self.max_sessions))
    }
}
