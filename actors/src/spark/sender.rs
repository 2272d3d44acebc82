//! Tells Libra's plug-in for whom a request is made.
//!
//! **Invariant:** all tickets that reach a Spark server come from [`Client::sender_headers`]. A ticket lets its holder act as
//! its user, so it must never go to a server that belongs to somebody else.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};
use libra_proto::registry::{ScanLimit, StatementAccess};
use serde_json::{Value, json};

use super::client::Client;
use super::error::SparkError;
use super::pushed_state::{Sender, TicketScope, json_header};
use super::session::USER_HEADER;

/// The request header with the ticket that the plug-in trades for its user's tokens.
pub(super) const TICKET_HEADER: &str = "libra-ticket";
/// The request header of a statement that must wait for [`Client::allow_long_work`] before it does more than a small query.
pub(super) const SMALL_WORK_HEADER: &str = "libra-small-work-only";

/// The request header with the limits that the plug-in checks when it plans a statement.
pub(super) const SCAN_LIMITS_HEADER: &str = "libra-scan-limits-bin";

pub(super) fn scan_limits_message(limits: &[ScanLimit]) -> Value {
    let limits = limits.iter().map(
        |it| json!({"pool": it.pool, "maxBytes": it.max_bytes, "maxPartitions": it.max_partitions}),
    );
    json!({"limits": limits.collect::<Vec<_>>()})
}

impl Client {
    /// A client whose plug-in calls act as this user in catalogs with `identity: user`, for a few minutes. The server
    /// must be shared, or belong to this user.
    #[must_use]
    pub fn for_user(&self, user: &str, access: &StatementAccess) -> Self {
        let scope = TicketScope::Request;
        let headers = self.sender_headers(Sender {
            user,
            access,
            scope,
        });
        self.with_call_headers(Some(headers).filter(|it| it.contains_key(TICKET_HEADER)))
    }

    /// Like [`Self::for_user`], with the groups that the user had when last seen.
    #[must_use]
    pub fn for_absent_user(&self, user: &str) -> Self {
        match self.state().filter(|it| it.catalog_identity.is_some()) {
            Some(state) => self.for_user(user, &state.access_of(user)),
            None => self.clone(),
        }
    }

    pub(super) fn sender_headers(&self, sender: Sender<'_>) -> HeaderMap {
        let mut headers = HeaderMap::new();
        // Names of users contain only letters, digits and a few signs, so each is a valid header value.
        if let Ok(user) = HeaderValue::from_str(sender.user)
            && !user.is_empty()
        {
            headers.insert(USER_HEADER, user);
        }
        headers.extend(self.state().map(|it| it.caller_header(sender.access)));
        if sender.access.is_limited_to_small_work {
            headers.insert(SMALL_WORK_HEADER, HeaderValue::from_static("1"));
        }
        if !sender.access.scan_limits.is_empty() {
            let limits = scan_limits_message(&sender.access.scan_limits);
            headers.extend([json_header(SCAN_LIMITS_HEADER, &limits)]);
        }
        if let Some(Ok(mut ticket)) = self.address().ticket(sender).map(HeaderValue::try_from) {
            ticket.set_sensitive(true);
            headers.insert(TICKET_HEADER, ticket);
        }
        headers
    }

    /// Tells a server that may have just started which catalogs have `identity: user`, if any. Otherwise the server
    /// could load them with its own identity. `limit` must allow for the slow first call of a new JVM.
    pub(super) async fn push_catalog_identity(&self, limit: Duration) -> Result<(), SparkError> {
        match self.state().filter(|it| it.catalog_identity.is_some()) {
            Some(state) => Box::pin(self.ensure_state(&state, limit)).await.map(drop),
            None => Ok(()),
        }
    }
}
