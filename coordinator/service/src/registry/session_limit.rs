//! Proposes commands that may need one more session, and explains why the registry has refused one.

use std::time::Duration;

use libra_proto::registry::{Rejection, RejectionCode, SessionRecord, applied, command};
use tokio::time::{Instant, sleep};

use crate::error::rejection::refused;
use crate::{Caller, Core, Limit, ServiceError};

/// Maximum number of session ids in an error message.
const MAX_SHOWN_SESSIONS: usize = 5;
/// The retry delay that is advised to clients if there are too many sessions and none will close automatically.
const SESSION_RETRY_SECONDS: u64 = 10;
/// Idle sessions are closed by a periodic check, at most this long after their timeout.
const MAX_CLOSING_DELAY: Duration = Duration::from_secs(1);
/// Maximum time for which a request waits until the registry can displace an idle session.
const MAX_WAIT_FOR_ROOM: Duration = Duration::from_secs(3);

impl Core {
    /// Like [`Self::propose`]. If the limit of sessions is reached, and one of them has only just become idle, waits
    /// until the registry can displace it.
    pub(crate) async fn propose_when_room(
        &self,
        caller: &Caller,
        kind: impl Fn() -> command::Kind,
    ) -> Result<applied::Result, ServiceError> {
        let until = Instant::now() + MAX_WAIT_FOR_ROOM;
        let mut renewed = None;
        loop {
            let caller = renewed.as_ref().unwrap_or(caller);
            let rejection = match self.try_propose(caller, kind()).await? {
                Ok(result) => return Ok(result),
                Err(rejection) => rejection,
            };
            if rejection.code() != RejectionCode::TooManySessions {
                return Err(refused(&rejection));
            }
            let wait = Duration::from_millis(rejection.retry_after_ms);
            if wait.is_zero() || Instant::now() + wait > until {
                return Err(self.too_many_sessions(caller, &rejection));
            }
            sleep(wait).await;
            renewed = Some(self.with_new_deadline(caller));
        }
    }

    /// The error for too many sessions, in the cluster or for one user. The message names the sessions in use that the
    /// caller may see, and says when the next idle session will be closed.
    fn too_many_sessions(&self, caller: &Caller, rejection: &Rejection) -> ServiceError {
        let now_ms = self.now_ms();
        let (limit, share) = (rejection.limit, rejection.share);
        let is_counted = |it: &SessionRecord| {
            let is_of_thrift = it.client.as_ref().is_some_and(|it| it.thrift.is_some());
            !is_of_thrift && (share == 0 || it.user == caller.user.as_str())
        };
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
                    format!("all {share} sessions of your share (libra.limits.user-share of the cluster's {limit})"),
                    ServiceError::quota_exceeded(Limit::Sessions, limit, share),
                ),
            };
            let message = format!(
                "{which} are in use{names}; {next_to_close}; to close one now: \
                 DELETE /api/v1/sessions/{{sessionId}}"
            );
            let retry_after_seconds = match rejection.retry_after_ms {
                0 => next.map_or(SESSION_RETRY_SECONDS, |(_, left)| left),
                wait_ms => wait_ms.div_ceil(1_000),
            };
            ServiceError {
                message,
                retry_after_seconds: Some(retry_after_seconds),
                ..error
            }
        })
    }
}
