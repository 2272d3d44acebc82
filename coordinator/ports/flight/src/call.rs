//! The caller and the session of a call.

use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use libra_front::tls::Peer;
use libra_front::{
    Access, ForeignUsers, Front, POOL, SESSION, claimed_user, name_and_password, named_user,
    parse_header, statement_tags, wants_reuse,
};
use libra_proto::registry::{SessionRecord, SessionState};
use libra_proto::trace::{self, TraceContext};
use libra_proto::types::SessionId;
use libra_service::{
    Caller, Credentials, NewClientSession, PoolName, ServiceError, client_session_id,
    password_as_token,
};
use tokio::time::Instant;
use tonic::{Request, Status};
use uuid::Uuid;

use crate::Services;

/// The cookie with the connection id. A client that sends it keeps its session when it reconnects.
const COOKIE: &str = "libra-connection";

/// Methods whose calls can be about an existing statement. An expired credential may suffice for such a call. Only the
/// call's message shows the statement, so the expiry is checked after the message was read.
const METHODS_FOR_STATEMENTS: [&str; 3] = ["/DoGet", "/PollFlightInfo", "/DoAction"];

/// The Flight SQL service of this node. A handle, cheap to clone.
#[derive(Clone)]
pub(super) struct Flight {
    pub(super) front: Front,
    pub(super) services: Services,
}

/// A call with an authenticated caller.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) access: Access,
    /// The caller. If the call can be about an existing statement, the caller's credential may have expired. An expired
    /// credential is valid only for statements that were submitted with it.
    pub(super) caller: Caller,
    pub(super) pool: String,
    /// The tags of the statement.
    pub(super) tags: Vec<String>,
    /// The header `x-libra-reuse`.
    pub(super) reuse: Option<bool>,
    /// The client's trace and span.
    pub(super) trace: Option<TraceContext>,
    /// Whether the client reads the schema that comes with a prepared statement.
    pub(super) reads_prepared_schema: bool,
    /// Whether the client reads all endpoints of a result. Some clients read only the first one.
    pub(super) reads_all_endpoints: bool,
    /// Whether the client may be a JDBC driver. This driver can cancel a query only while it reads the result.
    pub(super) cancels_only_reads: bool,
    /// The host and port to which the client has connected.
    pub(super) authority: Option<String>,
    /// Unique id of the client's connection.
    connection: Uuid,
    has_cookie: bool,
    pub(super) peer: Peer,
    /// The id of another session, if the client wants to share the Spark application of that session.
    host: Option<SessionId>,
}

impl Call {
    /// The call that [`Flight::identify`] has stored in the request.
    pub(super) fn of<T>(request: &Request<T>) -> Result<Self, Status> {
        let call = request.extensions().get::<Self>().cloned();
        call.ok_or_else(|| Status::internal("internal error"))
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
    pub(super) fn caller_now(&self, flight: &Flight) -> Caller {
        let wait = flight.services.core.options().leader_wait;
        self.caller
            .clone()
            .with_leader_deadline(Instant::now() + wait)
    }
}

impl Flight {
    /// Authenticates a request.
    pub(super) async fn identify(&self, request: &Parts) -> Result<Call, Status> {
        let peer = request.extensions.get::<Peer>();
        let peer = peer.cloned().unwrap_or_default();
        let authorization = request.headers.get(header::AUTHORIZATION);
        let authorization = authorization.map(HeaderValue::as_bytes);
        let credentials = Credentials {
            authorization,
            certificate: peer.user(),
            resource: None,
        };
        let path = request.uri.path();
        let access = self.front.access(path, &peer, credentials).await;
        let access = access
            .acting_for(named_user(&request.headers, &request.uri))
            .await
            .refusing(&ForeignUsers::of(&request.headers, &request.uri));
        let caller = if METHODS_FOR_STATEMENTS.iter().any(|it| path.ends_with(it)) {
            access.caller_for_statement()
        } else {
            access.caller()
        };
        let call = caller.and_then(|caller| self.call(request, &peer, &access, caller));
        call.map_err(|error| access.driver_status(error.into()))
    }

    fn call(
        &self,
        request: &Parts,
        peer: &Peer,
        access: &Access,
        caller: Caller,
    ) -> Result<Call, ServiceError> {
        let headers = &request.headers;
        let login = headers
            .get(header::AUTHORIZATION)
            .filter(|_| !access.has_named_user());
        let claimed = login.and_then(|it| name_and_password(it.as_bytes()));
        let caller = caller.with_unchecked_name(claimed.map(|(name, _)| claimed_user(&name)));
        let pool = parse_header::<PoolName>(headers, POOL)?;
        let agent = headers.get(header::USER_AGENT);
        let starts_with = |name: &[u8]| agent.is_some_and(|it| it.as_bytes().starts_with(name));
        let is_adbc = starts_with(b"ADBC");
        let cookie = cookie(headers);
        Ok(Call {
            access: access.clone(),
            pool: pool.map_or_else(
                || self.services.pools.default_pool(&caller),
                |it| it.to_string(),
            ),
            caller,
            tags: statement_tags(headers),
            reuse: wants_reuse(headers)?,
            trace: trace::extract(headers),
            reads_prepared_schema: !is_adbc,
            reads_all_endpoints: is_adbc,
            cancels_only_reads: starts_with(b"grpc-java"),
            authority: request.uri.authority().map(ToString::to_string),
            connection: cookie.unwrap_or(peer.connection),
            has_cookie: cookie.is_some(),
            peer: peer.clone(),
            host: parse_header(headers, SESSION)?,
        })
    }

    /// Returns the session of the client's connection. The connection's first statement opens the session.
    pub(super) async fn session(&self, call: &Call) -> Result<SessionId, ServiceError> {
        let id = call.session_id()?;
        let known = self.services.sessions.client_session(&id);
        // While a session is parked or moves, its statements queue.
        let takes_statements = |it: SessionRecord| match it.state() {
            SessionState::Starting => it.is_parked() || it.keeps_state,
            state => state == SessionState::Open,
        };
        if !known.is_some_and(takes_statements) {
            let new = NewClientSession {
                spark_session_id: Uuid::new_v4().to_string(),
                host: call.host.clone(),
                pool: call.pool.clone(),
                is_first_connection: (!call.has_cookie).then(|| call.peer.has_greeted()),
                ..NewClientSession::default()
            };
            let caller = call.caller_now(self);
            self.services
                .sessions
                .open_client_session(&caller, &id, new)
                .await?;
            if !call.has_cookie {
                tokio::spawn(close_with(self.services.clone(), call.clone(), id.clone()));
            }
        }
        Ok(id)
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

/// Closes the session when the client's connection closes. Only used for clients without the cookie, because they
/// cannot reach the session again. If the node shuts down first, the session stays open, so that the client gets an
/// error when it reconnects.
async fn close_with(services: Services, call: Call, session: SessionId) {
    tokio::select! {
        () = call.peer.closed.cancelled() => {}
        () = services.core.drained() => return,
    }
    let caller = call
        .caller
        .with_leader_deadline(Instant::now() + services.core.options().leader_wait);
    if let Err(error) = services.sessions.close_session(&caller, &session).await {
        tracing::debug!(session_id = %session, %error, "the session of a client that left is not closed");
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
    fn a_cookie_is_found_among_others() {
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
