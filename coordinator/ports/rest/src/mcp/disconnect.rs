//! Cancels the statement of a call whose client has disconnected. From revision 2026-07-28 on, that is how a client stops
//! a call.

use futures::FutureExt as _;
use libra_proto::types::{CLIENT_IS_GONE, JobId};
use libra_service::Caller;

use super::tools::Call;
use crate::Services;

/// Cancels a statement if it is dropped before [`Self::disarm`]. The HTTP server drops a call whose connection closes.
pub(super) struct CancelOnDisconnect(Option<(Services, Caller, JobId)>);

impl CancelOnDisconnect {
    /// Does nothing if there is no `job`.
    pub(super) fn new(call: &Call, job: Option<JobId>) -> Self {
        Self(job.map(|job| (call.services.clone(), call.caller.clone(), job)))
    }

    pub(super) fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for CancelOnDisconnect {
    fn drop(&mut self) {
        let Some((services, caller, job)) = self.0.take() else {
            return;
        };
        // A node that stops closes the connection itself, and the client goes on with another node.
        if services.core.drained().now_or_never().is_some() {
            return;
        }
        tokio::spawn(async move {
            // The call's own deadline for a leader may have passed.
            let caller =
                caller.with_leader_deadline(tokio::time::Instant::now() + super::tools::WAIT);
            let cancel = services
                .statements
                .cancel_with_reason(&caller, job, None, CLIENT_IS_GONE);
            if let Err(error) = cancel.await {
                tracing::warn!(%job, %error, "cannot cancel the statement of an agent that has disconnected");
            }
        });
    }
}
