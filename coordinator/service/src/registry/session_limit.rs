//! Explains why the registry has refused a command that needs one more session.

use std::time::Duration;

use libra_proto::registry::{Rejection, SessionRecord};

use crate::{Caller, Core, Limit, ServiceError};

/// Maximum number of session ids in an error message.
const MAX_SHOWN_SESSIONS: usize = 5;
/// The retry delay that is advised to clients if there are too many sessions and none will close automatically.
const SESSION_RETRY_SECONDS: u64 = 10;
/// Idle sessions are closed by a periodic check, at most this long after their timeout.
const MAX_CLOSING_DELAY: Duration = Duration::from_secs(1);

impl Core {
    /// The error for too many sessions, in the cluster or for one user. The message names the sessions in use that the
    /// caller may see, and says when the next idle session will be closed.
    pub(crate) fn too_many_sessions(&self, caller: &Caller, rejection: &Rejection) -> ServiceError {
        let now_ms = self.now_ms();
        let (limit, share) = (rejection.limit, rejection.share);
        let is_counted = |it: &SessionRecord| share == 0 || it.user == caller.user.as_str();
        self.view(|registry| {
            let counted = registry.live_sessions().filter(|it| is_counted(it));
            let (seen, hidden): (Vec<_>, Vec<_>) = counted.partition(|it| caller.sees_session(it));
            let shown = seen.iter().take(MAX_SHOWN_SESSIONS);
            let shown: Vec<&str> = shown.map(|it| it.session_id.as_str()).collect();
            let names = match (shown.join(", "), seen.len() + hidden.len() - shown.len()) {
                (names, _) if names.is_empty() => names,
                (names, 0) => format!(": {names}"),
                (names, rest) => format!(": {names} and {rest} more"),
            };
            let next = registry.next_idle_session(is_counted).map(|(it, at_ms)| {
                let left = Duration::from_millis(at_ms.saturating_sub(now_ms)) + MAX_CLOSING_DELAY;
                let is_seen = caller.sees_session(it);
                let id = if is_seen {
                    it.session_id.as_str()
                } else {
                    "one"
                };
                (id, left.as_secs())
            });
            let next_to_close = match next {
                Some((id, seconds)) => format!("{id} will be closed in {seconds} s if it stays idle"),
                None => "none of them is closed automatically".to_owned(),
            };
            let (which, error) = match share {
                0 => (
                    format!("all {limit} sessions that libra.session.max-sessions allows"),
                    ServiceError::limit_reached(Limit::Sessions, limit),
                ),
                share => (
                    format!(
                        "all {share} sessions of your quota (libra.limits.user-share; libra.session.max-sessions is \
                         {limit})"
                    ),
                    ServiceError::quota_exceeded(Limit::Sessions, limit, share),
                ),
            };
            let message = format!(
                "{which} are in use{names}; {next_to_close}; to close one now: \
                 DELETE /api/v1/sessions/{{sessionId}}"
            );
            ServiceError {
                message,
                retry_after_seconds: Some(next.map_or(SESSION_RETRY_SECONDS, |(_, left)| left)),
                ..error
            }
        })
    }
}
