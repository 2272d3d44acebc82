//! The caller and the session of a call.

use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use libra_middleware::tls::Peer;
use libra_middleware::{
    Access, SESSION, authorization, boolean_header, login_name, named_pool, parse_header,
    statement_tags, wants_cache,
};
use libra_proto::registry::{SessionRecord, SessionState};
use libra_proto::trace::{self, TraceContext};
use libra_proto::types::SessionId;
use libra_service::{
    Caller, NewClientSession, ServiceError, client_session_id, name_and_password, password_as_token,
};
use uuid::Uuid;

use crate::Services;
use crate::vocabulary::Vocabulary;

/// The cookie with the connection id. A client that sends it keeps its session when it reconnects.
const COOKIE: &str = "libra-connection";

/// The header that says whether a prepared statement comes with the columns of its result.
const PREPARED_SCHEMA: &str = "x-libra-prepared-schema";

/// Methods whose calls can be about an existing statement. An expired credential may suffice for such a call. Only the
/// call's message shows the statement, so the expiry is checked after the message was read.
const METHODS_FOR_STATEMENTS: [&str; 3] = ["/DoGet", "/PollFlightInfo", "/DoAction"];

/// A call with an authenticated caller.
#[derive(Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the traits of drivers are independent"
)]
pub(super) struct Call {
    pub(super) services: Services,
    pub(super) vocabulary: Vocabulary,
    pub(super) access: Access,
    /// The caller. If the call can be about an existing statement, the caller's credential may have expired. An expired
    /// credential is valid only for statements that were submitted with it.
    pub(super) caller: Caller,
    pub(super) pool: String,
    /// The tags of the statement.
    pub(super) tags: Vec<String>,
    /// The header `x-libra-cache`.
    pub(super) cache: Option<bool>,
    /// The client's trace and span.
    pub(super) trace: Option<TraceContext>,
    /// Whether the client reads the result schema of a prepared statement, which takes an extra statement to find. ADBC
    /// prepares every query and rarely reads the schema, so it must ask for it with [`PREPARED_SCHEMA`].
    pub(super) reads_prepared_schema: bool,
    /// Whether the client accepts -1 as the number of changed rows of a prepared statement.
    pub(super) accepts_unknown_count: bool,
    /// Whether the client may be an ODBC driver, which gets no column lengths. ODBC applications truncate values to
    /// that length, but a `STRING` has no useful limit, and a `UNION` can exceed the length of a `VARCHAR`.
    pub(super) allocates_by_length: bool,
    /// Whether the client reads all endpoints of a result. Some clients read only the first one.
    pub(super) reads_all_endpoints: bool,
    /// Whether the client may be a JDBC driver. This driver can cancel a query only while it reads the result. It
    /// expects rows only from a prepared statement that has columns.
    pub(super) may_be_jdbc: bool,
    /// The host and port to which the client has connected.
    pub(super) authority: Option<String>,
    /// Unique id of the client's connection.
    connection: Uuid,
    has_cookie: bool,
    pub(super) peer: Peer,
    /// The id of another session, if the client wants to share the Spark server of that session.
    host: Option<SessionId>,
}

impl Call {
    pub(super) fn new(
        services: Services,
        vocabulary: Vocabulary,
        access: &Access,
        request: &Parts,
    ) -> Result<Self, ServiceError> {
        let (peer, headers, path) = (Peer::of(request), &request.headers, request.uri.path());
        let caller = if METHODS_FOR_STATEMENTS.iter().any(|it| path.ends_with(it)) {
            access.caller_for_statement()?
        } else {
            access.caller()?
        };
        let login = authorization(headers).filter(|_| !access.has_named_user());
        let caller = caller.with_unchecked_name(login.and_then(login_name));
        let agent = headers.get(header::USER_AGENT);
        let starts_with = |name: &[u8]| agent.is_some_and(|it| it.as_bytes().starts_with(name));
        let is_adbc = starts_with(b"ADBC");
        let cookie = cookie(headers);
        Ok(Self {
            access: access.clone(),
            pool: named_pool(headers)?.unwrap_or_else(|| services.pools.default_pool(&caller)),
            services,
            vocabulary,
            caller,
            tags: statement_tags(headers),
            cache: wants_cache(headers)?,
            trace: trace::extract(headers),
            reads_prepared_schema: boolean_header(headers, PREPARED_SCHEMA)?.unwrap_or(!is_adbc),
            accepts_unknown_count: is_adbc,
            allocates_by_length: starts_with(b"grpc-c++"),
            reads_all_endpoints: is_adbc,
            may_be_jdbc: starts_with(b"grpc-java"),
            authority: request.uri.authority().map(ToString::to_string),
            connection: cookie.unwrap_or(peer.connection),
            has_cookie: cookie.is_some(),
            peer,
            host: parse_header(headers, SESSION)?,
        })
    }

    /// The cookie to set in the response. `None` if the client has already sent this cookie.
    pub(super) fn new_cookie(&self) -> Option<HeaderValue> {
        let cookie = format!("{COOKIE}={}", self.connection);
        (!self.has_cookie)
            .then(|| HeaderValue::from_str(&cookie).ok())
            .flatten()
    }

    /// The id of the connection's session.
    pub(super) fn session_id(&self) -> Result<SessionId, ServiceError> {
        client_session_id(self.caller.user(), &self.connection.to_string())
            .ok_or_else(|| ServiceError::internal("a session has no valid id"))
    }

    /// Refuses the call if its credential has expired. Must run for every call, except calls about a statement that
    /// was submitted with the same credential.
    ///
    /// # Errors
    /// When the credential has expired.
    pub(super) fn refuse_expired(&self) -> Result<(), ServiceError> {
        self.access.caller().map(drop)
    }

    /// The caller, with a new deadline for waiting for the registry's leader.
    pub(super) fn caller_now(&self) -> Caller {
        self.services.core.with_new_deadline(&self.caller)
    }

    /// Returns the session of the client's connection. The connection's first statement opens the session.
    pub(super) async fn session(&self) -> Result<SessionId, ServiceError> {
        let id = self.session_id()?;
        let known = self.services.sessions.client_session(&id);
        // While a session is suspended or moves, its statements queue.
        let takes_statements = |it: SessionRecord| match it.state() {
            SessionState::Starting => it.is_suspended() || it.keeps_state,
            state => state == SessionState::Open,
        };
        if !known.is_some_and(takes_statements) {
            let new = NewClientSession {
                spark_session_id: Uuid::new_v4().to_string(),
                host: self.host.clone(),
                pool: self.pool.clone(),
                is_first_connection: (!self.has_cookie).then(|| self.peer.has_greeted()),
                ..NewClientSession::default()
            };
            let caller = self.caller_now();
            self.services
                .sessions
                .open_client_session(&caller, &id, new)
                .await?;
            if !self.has_cookie {
                tokio::spawn(self.clone().close_with_connection(id.clone()));
            }
        }
        Ok(id)
    }

    /// Closes the session when the client's connection closes. Only used for clients without the cookie, because they
    /// cannot reach the session again. If the node shuts down first, the session stays open, so that the client gets an
    /// error when it reconnects.
    async fn close_with_connection(self, session: SessionId) {
        tokio::select! {
            () = self.peer.closed.cancelled() => {}
            () = self.services.core.drained() => return,
        }
        if let Err(error) = self
            .services
            .sessions
            .close_session(&self.caller_now(), &session)
            .await
        {
            tracing::debug!(session_id = %session, %error, "cannot close the session of a disconnected client");
        }
    }

    /// Returns the value for the header `Authorization`, which the client sends with all calls after its login.
    pub(super) fn credential(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let authorization = headers.get(header::AUTHORIZATION)?;
        let token = if self.services.auth.requires_authentication() {
            name_and_password(authorization.as_bytes()).map(|(name, password)| {
                if self.services.auth.accepts_passwords() {
                    password_as_token(&name, &password)
                } else {
                    password
                }
            })
        } else {
            // JDBC drivers store only bearer tokens. So they get back their encoded user name and password as a bearer
            // token.
            authorization
                .to_str()
                .ok()?
                .split_once(' ')
                .map(|(_, it)| it.to_owned())
        };
        let credential = token.map(|token| format!("Bearer {token}"));
        credential.map_or(Some(authorization.clone()), |it| it.parse().ok())
    }
}

/// The connection id in the client's cookie.
fn cookie(headers: &HeaderMap) -> Option<Uuid> {
    let all = headers.get_all(header::COOKIE).into_iter();
    let mut all = all
        .filter_map(|it| it.to_str().ok())
        .flat_map(|it| it.split(';'));
    all.find_map(|cookie| {
        let (name, value) = cookie.trim().split_once('=')?;
        (name == COOKIE).then(|| Uuid::parse_str(value.trim_matches('"')).ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_session_cookie_is_found_among_other_cookies() {
        let uuid = "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11";
        let found = |value: &str| {
            let value = value.parse().unwrap();
            cookie(&HeaderMap::from_iter([(header::COOKIE, value)]))
        };
        assert_eq!(
            found(&format!("a=b; {COOKIE}={uuid}")).unwrap().to_string(),
            uuid
        );
        assert_eq!(found(&format!("x{COOKIE}={uuid}")), None);
        assert_eq!(found(&format!("{COOKIE}=1")), None);
    }
}
