//! Who has cancelled a statement, and why.

use crate::registry::StatementRecord;

use super::UserName;

/// Maximum length of the reason that a user gives.
pub const MAX_CANCEL_REASON_BYTES: usize = 1_000;

/// Libra gives this reason when it cancels a statement whose client has disconnected.
pub const CLIENT_IS_GONE: &str = "its client has disconnected";

impl StatementRecord {
    /// The user who has requested the cancellation, or the proxy that has acted for that user. `None` if nobody has, or
    /// Libra itself.
    pub fn canceller(&self) -> Option<&str> {
        let requester = self.cancelled_by.as_ref()?;
        // A node makes its own requests without a name and without an address.
        let is_node =
            requester.client.is_empty() && requester.user == UserName::anonymous().as_str();
        let proxy = Some(&requester.proxy).filter(|it| !it.is_empty());
        (!is_node).then(|| proxy.unwrap_or(&requester.user).as_str())
    }

    /// Whether the statement's user has cancelled it without a reason, and so has nothing to learn.
    pub fn is_cancelled_by_its_user(&self) -> bool {
        let by = self.cancelled_by.as_ref();
        self.cancel_reason.is_empty() && by.is_none_or(|it| it.user == self.user)
    }

    /// Says who has cancelled the statement, and why: see [`cancellation`].
    pub fn cancellation(&self) -> String {
        let reason = Some(self.cancel_reason.as_str()).filter(|it| !it.is_empty());
        cancellation(self.canceller(), reason)
    }
}

/// Returns a text such as `was cancelled by ann: it blocks the nightly load`.
pub fn cancellation(user: Option<&str>, reason: Option<&str>) -> String {
    match (user, reason) {
        (None, None) => "was cancelled".to_owned(),
        (Some(user), None) => format!("was cancelled by {user}"),
        (user, Some(reason)) => format!("was cancelled by {}: {reason}", user.unwrap_or("Libra")),
    }
}
