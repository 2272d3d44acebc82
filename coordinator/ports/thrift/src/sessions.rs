//! Sessions: their handles, settings and end. A handle is a random UUID, and only the session's user, or who may act
//! for that user, can use it.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use libra_api::SubmitRequest;
use libra_middleware::{proxied_user, with_leader_wait};
use libra_proto::registry::{SessionRecord, StatementSource, ThriftSession};
use libra_proto::sql::{KEYWORDS, quoted};
use libra_proto::types::{JobId, SessionId};
use libra_service::{
    Caller, Client, ErrorCode, NewClientSession, ServiceError, StatementSnapshot, Submission,
    body_hash,
};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::Services;
use crate::call::{Call, Failure, Sender};
use crate::codec::{Fields, Value, frame, kind};
use crate::hive::{
    Handle, TGetInfoReq, TGetInfoResp, TGetInfoType, TGetInfoValue, THandleIdentifier,
    TOpenSessionReq, TOpenSessionResp, TProtocolVersion,
};
use crate::settings::{self, FETCH_SIZE, Opening};

/// The first version with rows in columns.
const OLDEST_VERSION: i32 = TProtocolVersion::V6;
const NEWEST_VERSION: i32 = TProtocolVersion::V10;
/// How long a session outlives its binary connection, because some clients reconnect.
const RECONNECT_TIME: Duration = Duration::from_secs(30);
/// Longer than any statement.
const FOR_EVER: Duration = Duration::from_hours(365 * 24);

/// The session of a call.
pub(crate) struct Session {
    pub(crate) handle: Uuid,
    pub(crate) id: SessionId,
    pub(crate) record: SessionRecord,
    pub(crate) thrift: ThriftSession,
    /// The caller, acting for the session's user.
    pub(crate) caller: Caller,
}

impl Session {
    async fn find(
        services: &Services,
        caller: &Caller,
        handle: Uuid,
    ) -> Result<Self, ServiceError> {
        let (record, caller) = services.sessions.thrift_session(caller, handle).await?;
        Ok(Self {
            handle,
            id: record.session_id.parse().map_err(ServiceError::internal)?,
            thrift: record
                .client
                .as_ref()
                .and_then(|it| it.thrift.clone())
                .unwrap_or_default(),
            caller,
            record,
        })
    }

    /// The live session of a call. The handle of a session and that of an operation both have its UUID as their secret.
    pub(crate) async fn of(call: &Call<'_>) -> Result<Self, ServiceError> {
        let handle = call.handle(THandleIdentifier::SECRET)?;
        let session = Self::find(call.services, &call.caller, handle).await?;
        call.continue_as(&session.caller)?;
        if !session.record.state().is_live() {
            let message = format!("session `{}` has ended: connect again", session.id);
            return Err(ServiceError::new(ErrorCode::SessionClosed, message));
        }
        let connection = call.sender.connection();
        if session.thrift.connection != connection {
            call.services
                .sessions
                .record_thrift_connection(&session.caller, &session.record, &connection)
                .await?;
            remember(call.sender, session.handle, &session.caller);
        }
        call.services
            .sessions
            .touch_client_session(&session.id)
            .await;
        Ok(session)
    }

    /// The sequence number that identifies a repeated call; 0 if there is none. Only HTTP clients repeat calls. Some
    /// clients send the same number with every call, so that number is ignored.
    pub(crate) fn call_number(&self, call: &Call<'_>) -> i32 {
        let is_counted =
            call.sender.sessions.is_none() && call.sequence != self.thrift.first_sequence;
        if is_counted { call.sequence } else { 0 }
    }

    /// Submits a statement, once for each [call number](Self::call_number). `overlay` has settings for this statement
    /// only.
    pub(crate) async fn submit(
        &self,
        call: &Call<'_>,
        call_number: i32,
        mut request: SubmitRequest,
        overlay: &[(&str, &str)],
    ) -> Result<StatementSnapshot, ServiceError> {
        let is_binary = call.sender.sessions.is_some();
        if !is_binary {
            // An earlier SET may have gone through another node.
            call.services.core.catch_up(&self.caller).await?;
        }
        let (state, has_pool) = (
            call.services.sessions.session_state(&self.id),
            |name: &str| call.services.pools.has_pool(name),
        );
        settings::apply(
            &mut request,
            &self.record,
            state.as_deref(),
            overlay,
            has_pool,
        )?;
        let (idempotency_key, body_hash) = match call_number {
            0 => Default::default(),
            number => {
                let hash = body_hash(&request.code.as_str().into());
                (
                    format!(
                        "thrift/{}\n{number} {}",
                        self.handle,
                        BASE64_STANDARD.encode(&hash)
                    ),
                    hash,
                )
            }
        };
        let submission = Submission {
            session: self.id.clone(),
            request,
            idempotency_key,
            body_hash,
            source: StatementSource::Thrift,
            client: Some(if is_binary {
                Client::OnConnection
            } else {
                Client::InOpenSession
            }),
            trace_context: None,
        };
        let statements = &call.services.statements;
        let statement = statements.submit(&self.caller, submission).await?.statement;
        if is_binary {
            statements.end_with_connection(statement.job(), call.sender.peer.closed.clone());
        }
        Ok(statement)
    }
}

/// Waits until the rows of a statement can be read.
pub(crate) async fn until_succeeded(
    services: &Services,
    job: JobId,
) -> Result<StatementSnapshot, Failure> {
    let statement = services
        .statements
        .until_readable(job, Instant::now() + FOR_EVER)
        .await?;
    if !statement.is_readable() {
        return Err(ServiceError::new(ErrorCode::Draining, "this node is shutting down").into());
    }
    if statement.has_ended() && !statement.has_result() {
        return Err(Failure::Statement(statement.record));
    }
    Ok(statement)
}

fn remember(sender: &Sender, handle: Uuid, caller: &Caller) {
    if let Some(sessions) = &sender.sessions {
        sessions.lock().insert(handle, caller.clone());
    }
}

/// The protocol version for the response to `OpenSession`. PyHive accepts only the version that it requested.
pub(crate) fn protocol_version(request: &Value<'_>) -> i32 {
    let asked = request
        .field(TOpenSessionReq::CLIENT_PROTOCOL)
        .number()
        .and_then(|it| it.try_into().ok());
    asked.unwrap_or(NEWEST_VERSION).min(NEWEST_VERSION)
}

pub(crate) async fn open(call: &Call<'_>) -> Result<Fields, Failure> {
    let (services, version) = (call.services, protocol_version(call.request));
    if version < OLDEST_VERSION {
        return Err(ServiceError::invalid(
            "client_protocol",
            format!("V{}", version + 1),
            "V6 or later",
        )
        .into());
    }
    let opening = Opening::of(call.request.field(TOpenSessionReq::CONFIGURATION))?;
    let claimed = call
        .sender
        .claimed_user()
        .filter(|_| call.sender.named.is_none());
    let mut caller = call.caller.clone().with_unchecked_name(claimed);
    for (key, name) in &opening.users {
        let user = proxied_user(&caller, key, name)?;
        caller = services.auth.act_for(caller, user).await?;
    }
    call.continue_as(&caller)?;
    let username = call
        .request
        .field(TOpenSessionReq::USERNAME)
        .text()
        .unwrap_or_default();
    services
        .auth
        .check_client_name(&caller, "username", username)?;

    let named = opening.pool();
    let pool = named
        .as_ref()
        .and_then(|(key, name)| settings::pool_named(key, name, |it| services.pools.has_pool(it)));
    let unknown = named.filter(|_| pool.is_none());
    let pool = pool.unwrap_or_else(|| services.pools.default_pool(&caller));
    let (conf, mut notes) = services
        .sessions
        .without_ignored(&caller, &pool, opening.conf.clone());
    notes.extend(unknown.map(|(key, _)| format!("Ignored, because Libra has no such pool: {key}")));
    let new = NewClientSession {
        spark_session_id: Uuid::new_v4().to_string(),
        pool,
        conf,
        thrift: Some(ThriftSession {
            first_sequence: call.sequence,
            connection: call.sender.connection(),
            notes,
        }),
        ..NewClientSession::default()
    };
    let handle = Uuid::new_v4();
    remember(call.sender, handle, &caller);
    services
        .sessions
        .open_thrift_session(&caller, handle, new)
        .await?;

    let caller = with_leader_wait(caller);
    let session = Session::find(services, &caller, handle).await?;
    if let Err(failure) = use_schema(call, &session, &opening).await {
        services
            .sessions
            .close_session(&caller, &session.id)
            .await?;
        return Err(failure);
    }
    let identifier = Fields::new()
        .bytes(THandleIdentifier::GUID, handle)
        .bytes(THandleIdentifier::SECRET, handle);
    let fetch_size = opening.fetch_size.unwrap_or("1000");
    let response = Fields::new()
        .int(TOpenSessionResp::SERVER_PROTOCOL_VERSION, version)
        .nested(
            TOpenSessionResp::SESSION_HANDLE,
            &Fields::new().nested(Handle::ID, &identifier),
        );
    Ok(response.map(
        TOpenSessionResp::CONFIGURATION,
        kind::BINARY,
        &[(FETCH_SIZE, frame(fetch_size.as_bytes()))],
    ))
}

/// Selects the catalog and schema of a JDBC URL. JDBC sends `default` if the URL names none.
async fn use_schema(
    call: &Call<'_>,
    session: &Session,
    opening: &Opening<'_>,
) -> Result<(), Failure> {
    let schema = opening.schema.filter(|it| !["", "default"].contains(it));
    let parts = opening
        .catalog
        .into_iter()
        .chain(schema)
        .flat_map(|it| it.split('.'));
    let name: Vec<_> = parts.map(quoted).collect();
    if !name.is_empty() {
        let request = SubmitRequest::sql(format!("USE {}", name.join(".")));
        until_succeeded(
            call.services,
            session.submit(call, 0, request, &[]).await?.job(),
        )
        .await?;
    }
    Ok(())
}

pub(crate) async fn close(call: &Call<'_>) -> Result<Fields, Failure> {
    let handle = call.handle(THandleIdentifier::SECRET)?;
    let session = Session::find(call.services, &call.caller, handle).await?;
    call.services
        .sessions
        .close_session(&session.caller, &session.id)
        .await?;
    if let Some(sessions) = &call.sender.sessions {
        sessions.lock().remove(&session.handle);
    }
    Ok(Fields::new())
}

/// Answers a call that changes nothing in Libra.
pub(crate) async fn check(call: &Call<'_>) -> Result<Fields, Failure> {
    Session::of(call).await?;
    Ok(Fields::new())
}

/// Name and version are Spark's, because ODBC drivers choose their dialect by them.
pub(crate) async fn info(call: &Call<'_>) -> Result<Fields, Failure> {
    let session = Session::of(call).await?;
    let value = match call
        .request
        .field(TGetInfoReq::INFO_TYPE)
        .number()
        .unwrap_or_default()
    {
        TGetInfoType::SERVER_NAME | TGetInfoType::DBMS_NAME => {
            Fields::new().bytes(TGetInfoValue::STRING_VALUE, "Spark SQL")
        }
        TGetInfoType::DBMS_VER => Fields::new().bytes(
            TGetInfoValue::STRING_VALUE,
            call.services
                .sessions
                .spark_version(&session.caller, &session.id)
                .await?,
        ),
        TGetInfoType::MAX_COLUMN_NAME_LEN
        | TGetInfoType::MAX_SCHEMA_NAME_LEN
        | TGetInfoType::MAX_TABLE_NAME_LEN => Fields::new().long(TGetInfoValue::LEN_VALUE, 128),
        TGetInfoType::ODBC_KEYWORDS => {
            Fields::new().bytes(TGetInfoValue::STRING_VALUE, KEYWORDS.replace(' ', ","))
        }
        other => {
            return Err(ServiceError::invalid(
                "infoType",
                other.to_string(),
                "13, 17, 18, 30, 32, 35 or 10006",
            )
            .into());
        }
    };
    Ok(Fields::new().nested(TGetInfoResp::INFO_VALUE, &value))
}

/// Closes the sessions of a binary connection that has ended, unless the client goes on with them elsewhere. Their
/// statements were cancelled with the connection, but a commit that has begun may end.
pub(crate) fn close_abandoned(services: &Services, sender: &Sender) {
    for (handle, caller) in sender
        .sessions
        .iter()
        .flat_map(|it| std::mem::take(&mut *it.lock()))
    {
        let (services, connection) = (services.clone(), sender.connection());
        tokio::spawn(async move {
            loop {
                sleep(RECONNECT_TIME).await;
                let caller = with_leader_wait(caller.clone());
                match close_unless_busy(&services, &caller, handle, &connection).await {
                    Ok(false) => {}
                    Err(error) if error.code == ErrorCode::NoLeader => {}
                    Ok(true) => return,
                    Err(error) => {
                        return tracing::debug!(%error, "cannot close the session of a disconnected client");
                    }
                }
            }
        });
    }
}

/// Returns false if the caller must try again later.
async fn close_unless_busy(
    services: &Services,
    caller: &Caller,
    handle: Uuid,
    connection: &str,
) -> Result<bool, ServiceError> {
    services.core.catch_up(caller).await?;
    let session = Session::find(services, caller, handle).await?;
    if session.thrift.connection != connection {
        return Ok(true);
    }
    let active = services
        .statements
        .active_statements(caller, &session.id)
        .await?;
    if active.is_empty() {
        services.sessions.close_session(caller, &session.id).await?;
    }
    Ok(active.is_empty())
}
