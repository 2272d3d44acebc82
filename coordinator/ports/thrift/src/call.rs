//! The sender of a call, and its errors.

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_middleware::tls::Peer;
use libra_middleware::{Access, ForeignUsers, Middleware, login_name};
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::{JobId, UserName};
use libra_service::{Caller, Credentials, ErrorCode, Held, Limit, ServiceError};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::Services;
use crate::codec::Value;
use crate::hive::{Handle, Request};
use crate::pages::Readers;

const LOGIN: &str = "login";

/// The Thrift service of this node. A handle, cheap to clone.
#[derive(Clone)]
pub(crate) struct Thrift {
    pub(crate) middleware: Middleware,
    pub(crate) services: Services,
    pub(crate) readers: Arc<Readers>,
    /// Hashes of the lines of each statement's log that this node has sent.
    pub(crate) sent_logs: Arc<Mutex<BTreeMap<JobId, Vec<u64>>>>,
}

/// Who sends calls, and over which transport.
#[derive(Clone, Default)]
pub(crate) struct Sender {
    pub(crate) peer: Peer,
    /// The credential, in the format of the HTTP header `Authorization`.
    pub(crate) authorization: Option<Vec<u8>>,
    /// The user for whom the sender wants to act, as named in the transport. An error fails each call instead of the
    /// login, because JDBC does not show the text of an HTTP error.
    pub(crate) named: Option<Result<UserName, ServiceError>>,
    pub(crate) foreign_users: ForeignUsers,
    /// The handles of the sessions that a binary connection has used. `None` for HTTP.
    pub(crate) sessions: Option<Arc<Mutex<BTreeMap<Uuid, Caller>>>>,
}

impl Sender {
    /// The id of a binary connection; empty for HTTP.
    pub(crate) fn connection(&self) -> String {
        self.sessions
            .as_ref()
            .map(|_| self.peer.connection.to_string())
            .unwrap_or_default()
    }

    /// The user's name, if nobody checks it.
    pub(crate) fn claimed_user(&self) -> Option<UserName> {
        login_name(self.authorization.as_ref()?)
    }
}

impl Thrift {
    /// Checks the sender's credential.
    pub(crate) async fn authenticate(&self, method: &str, sender: &Sender) -> Access {
        let certificate = sender.peer.user();
        // Without a login, JDBC sends the name `anonymous`. It must not hide the client's certificate.
        let has_only_certificate =
            certificate.is_some() && sender.claimed_user() == Some(UserName::anonymous());
        let authorization = sender
            .authorization
            .as_deref()
            .filter(|_| !has_only_certificate);
        let credentials = Credentials {
            authorization,
            certificate,
            resource: None,
        };
        let is_new_client = method == LOGIN && sender.sessions.is_some();
        let named = sender.named.clone().filter(|_| method != LOGIN).transpose();
        let operation = format!("Thrift/{method}");
        self.middleware
            .access_with_retries(&operation, &sender.peer, credentials, named, !is_new_client)
            .await
    }

    /// Checks that the sender may make any call at all. Transports do this before they read a large request.
    pub(crate) async fn log_in(&self, sender: &Sender) -> Result<Access, ServiceError> {
        let access = self.authenticate(LOGIN, sender).await;
        access
            .caller_for_statement()
            .inspect_err(|error| access.record_error(error))?;
        Ok(access)
    }
}

/// A call with an authenticated caller.
pub(crate) struct Call<'a> {
    pub(crate) thrift: &'a Thrift,
    pub(crate) services: &'a Services,
    pub(crate) sender: &'a Sender,
    pub(crate) caller: Caller,
    pub(crate) sequence: i32,
    /// Cancelled when the client no longer waits for the answer.
    pub(crate) abandoned: CancellationToken,
    pub(crate) request: &'a Value<'a>,
    /// The call's part of the node's limit of requests.
    pub(crate) held: Mutex<Held>,
}

impl Call<'_> {
    /// Reads a field of the `THandleIdentifier` of the call's session or operation.
    pub(crate) fn handle(&self, field: i16) -> Result<Uuid, ServiceError> {
        let identifier = self.request.field(Request::HANDLE).field(Handle::ID);
        let bytes = identifier.field(field).bytes().unwrap_or_default();
        Uuid::from_slice(bytes).map_err(|_| invalid_request("it has no handle"))
    }

    /// Goes on as `caller`, who acts for the user of a session.
    pub(crate) fn continue_as(&self, caller: &Caller) -> Result<(), ServiceError> {
        self.sender.foreign_users.check(caller)?;
        if caller.user() != self.caller.user() {
            *self.held.lock() = self
                .services
                .core
                .holder(caller.identity())
                .hold(Limit::Requests, 1)?;
        }
        Ok(())
    }
}

/// Why a call has failed.
pub(crate) enum Failure {
    Refused(Box<ServiceError>),
    /// The statement has failed, or was cancelled.
    Statement(Arc<StatementRecord>),
}

impl From<ServiceError> for Failure {
    fn from(error: ServiceError) -> Self {
        Self::Refused(error.into())
    }
}

impl Failure {
    /// The SQLSTATE and the message. Those of Spark stay as they are, because tools look for words in them.
    pub(crate) fn describe(&self) -> (String, String) {
        match self {
            Self::Statement(record) if record.state() == StatementState::Cancelled => (
                "HY008".to_owned(),
                record.written().appended_to(&format!(
                    "{} {}",
                    JobId(record.job),
                    record.cancellation()
                )),
            ),
            Self::Statement(record) => {
                let error = record.error.clone().unwrap_or_default();
                let message = error.with_causes(&error.full_message());
                let message = record.written().appended_to(&message);
                (error.sql_state, message)
            }
            Self::Refused(error) => {
                let state = match error.code {
                    ErrorCode::Unauthenticated => "28000",
                    ErrorCode::Forbidden => "42501",
                    // Connection pools replace a connection after an error of SQLSTATE class 08.
                    ErrorCode::SessionNotFound
                    | ErrorCode::SessionClosed
                    | ErrorCode::SessionFailed => "08003",
                    _ if error.outcome_unknown => "08007",
                    _ => "HY000",
                };
                (
                    state.to_owned(),
                    format!("{} ({})", error.message, error.code.kind().name),
                )
            }
        }
    }
}

pub(crate) fn invalid_request(reason: &str) -> ServiceError {
    ServiceError::new(
        ErrorCode::InvalidRequest,
        format!("the request is not valid: {reason}"),
    )
}
