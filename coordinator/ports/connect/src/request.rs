//! Reads the ids of a Spark Connect request, and replaces its user without copying the request.
//!
//! PURE: no runtime, no clock, no network. The field numbers are those of Spark 4.3.
//!
//! **Invariant:** after [`replace_user`], a request names only the verified user, whatever the client sent.

use bytes::Bytes;

use super::wire::{Field, Fields, Malformed, Value, put_bytes};

const SERVICE: &str = "/spark.connect.SparkConnectService/";

const SESSION_ID: u32 = 1;
const USER_CONTEXT: u32 = 2;

// Field numbers in the protobuf message `UserContext`.
const USER_ID: u32 = 1;
const USER_NAME: u32 = 2;
const EXTENSIONS: u32 = 999;

/// Maximum number of parts of a request. Each user context splits the request, and clients send only one.
const MAX_PARTS: usize = 100;

/// The path of [`Method::ExecutePlan`].
pub(crate) const EXECUTE_PLAN: &str = "/spark.connect.SparkConnectService/ExecutePlan";

/// The methods of Spark Connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    ExecutePlan,
    AnalyzePlan,
    Config,
    AddArtifacts,
    ArtifactStatus,
    Interrupt,
    ReattachExecute,
    ReleaseExecute,
    ReleaseSession,
    FetchErrorDetails,
    CloneSession,
    GetStatus,
}

impl Method {
    /// The method for the path of an HTTP request. `None` if Spark 4.3 has no such method.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        Some(match path.strip_prefix(SERVICE)? {
            "ExecutePlan" => Self::ExecutePlan,
            "AnalyzePlan" => Self::AnalyzePlan,
            "Config" => Self::Config,
            "AddArtifacts" => Self::AddArtifacts,
            "ArtifactStatus" => Self::ArtifactStatus,
            "Interrupt" => Self::Interrupt,
            "ReattachExecute" => Self::ReattachExecute,
            "ReleaseExecute" => Self::ReleaseExecute,
            "ReleaseSession" => Self::ReleaseSession,
            "FetchErrorDetails" => Self::FetchErrorDetails,
            "CloneSession" => Self::CloneSession,
            "GetStatus" => Self::GetStatus,
            _ => return None,
        })
    }

    /// Whether the first call of a session can have this method.
    pub(crate) fn opens_sessions(self) -> bool {
        matches!(
            self,
            Self::ExecutePlan
                | Self::AnalyzePlan
                | Self::Config
                | Self::AddArtifacts
                | Self::ArtifactStatus
                | Self::CloneSession
        )
    }

    /// The field number of `client_observed_server_side_session_id`.
    fn server_session_field(self) -> Option<u32> {
        match self {
            Self::ExecutePlan | Self::Config => Some(8),
            Self::AnalyzePlan => Some(17),
            Self::AddArtifacts | Self::Interrupt | Self::ReleaseExecute => Some(7),
            Self::ReattachExecute => Some(6),
            Self::ArtifactStatus | Self::FetchErrorDetails | Self::CloneSession => Some(5),
            Self::GetStatus => Some(4),
            Self::ReleaseSession => None,
        }
    }

    /// The field number of `operation_id`.
    fn operation_field(self) -> Option<u32> {
        match self {
            Self::ExecutePlan | Self::Interrupt => Some(6),
            Self::ReattachExecute | Self::ReleaseExecute => Some(3),
            _ => None,
        }
    }
}

/// The ids in a request. Empty ids count as missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RequestIds {
    pub session_id: String,
    /// The user that the client claims to be.
    pub user_id: String,
    /// Spark's internal id of the session, as the client last saw it.
    pub(crate) server_session_id: Option<String>,
    pub(crate) operation_id: Option<String>,
}

impl RequestIds {
    pub(crate) fn read(method: Method, message: &[u8]) -> Result<Self, Malformed> {
        let mut ids = Self::default();
        for field in Fields::of(message) {
            let field = field?;
            let Value::Bytes(bytes) = field.value else {
                continue;
            };
            let number = Some(field.number);
            if field.number == SESSION_ID {
                ids.session_id = text(bytes)?;
            } else if field.number == USER_CONTEXT {
                ids.read_user(bytes)?;
            } else if number == method.server_session_field() {
                ids.server_session_id = Some(text(bytes)?).filter(|id| !id.is_empty());
            } else if number == method.operation_field() {
                ids.operation_id = Some(text(bytes)?).filter(|id| !id.is_empty());
            }
        }
        Ok(ids)
    }

    fn read_user(&mut self, context: &[u8]) -> Result<(), Malformed> {
        for field in Fields::of(context) {
            if let Field {
                number: USER_ID,
                value: Value::Bytes(bytes),
                ..
            } = field?
            {
                self.user_id = text(bytes)?;
            }
        }
        Ok(())
    }
}

fn text(bytes: &[u8]) -> Result<String, Malformed> {
    let text = str::from_utf8(bytes).map_err(|_| Malformed)?;
    Ok(text.to_owned())
}

/// The user in whose name Spark gets a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SparkUser<'a> {
    pub user_id: &'a str,
    pub user_name: &'a str,
}

/// The ids of the Spark session to which a client's session has moved. The client does not know them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MovedTo<'a> {
    pub session_id: &'a str,
    /// Spark's internal id of the first Spark session. The client knows this id. If the client sends a different id,
    /// that id is forwarded unchanged, and Spark refuses the request.
    pub known_server_session_id: &'a str,
}

/// Values for ids that the client left out.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Defaults<'a> {
    pub(crate) moved_to: Option<MovedTo<'a>>,
    /// Spark's internal id of the session.
    pub(crate) server_session_id: Option<&'a str>,
    /// Added only to requests of [`Method::ExecutePlan`]. An interrupt without an operation id stops all operations, so
    /// adding an id would make the interrupt stop only one operation.
    pub(crate) operation_id: Option<&'a str>,
}

/// Replaces the user of a request, and adds missing ids. Returns the new request in parts, which are slices of
/// `message` and not copies. Extensions in the client's user context are kept.
pub(crate) fn replace_user(
    method: Method,
    message: &Bytes,
    user: &SparkUser<'_>,
    defaults: &Defaults<'_>,
) -> Result<Vec<Bytes>, Malformed> {
    let mut ids = RequestIds::read(method, message)?;
    let mut replaced = vec![USER_CONTEXT];
    if let Some(moved) = defaults.moved_to {
        replaced.push(SESSION_ID);
        let known = moved.known_server_session_id;
        if ids.server_session_id.as_deref() == Some(known) {
            ids.server_session_id = None;
            replaced.extend(method.server_session_field());
        }
    }
    let mut context = Vec::new();
    put_bytes(&mut context, USER_ID, user.user_id.as_bytes());
    put_bytes(&mut context, USER_NAME, user.user_name.as_bytes());
    let mut parts = without(message, &replaced, &mut context)?;
    let mut end = Vec::new();
    if let Some(moved) = defaults.moved_to {
        put_bytes(&mut end, SESSION_ID, moved.session_id.as_bytes());
    }
    put_bytes(&mut end, USER_CONTEXT, &context);
    add_defaults(method, &ids, defaults, &mut end);
    parts.push(end.into());
    Ok(parts)
}

/// Returns the parts of `message` before, between and after the fields with these numbers. If such a field is a user
/// context, appends the field's extensions to `context`.
fn without(
    message: &Bytes,
    numbers: &[u32],
    context: &mut Vec<u8>,
) -> Result<Vec<Bytes>, Malformed> {
    let mut parts = Vec::new();
    let mut start = 0;
    for field in Fields::of(message) {
        let field = field?;
        if numbers.contains(&field.number) {
            parts.push(message.slice(start..field.range.start));
            start = field.range.end;
        }
        if field.number == USER_CONTEXT {
            add_extensions(field.value, context)?;
        }
        if parts.len() > MAX_PARTS {
            return Err(Malformed);
        }
    }
    parts.push(message.slice(start..));
    parts.retain(|part| !part.is_empty());
    Ok(parts)
}

fn add_extensions(old: Value<'_>, context: &mut Vec<u8>) -> Result<(), Malformed> {
    let Value::Bytes(old) = old else {
        return Ok(());
    };
    for field in Fields::of(old) {
        let field = field?;
        if field.number == EXTENSIONS {
            context.extend_from_slice(&old[field.range]);
        }
    }
    Ok(())
}

fn add_defaults(method: Method, ids: &RequestIds, defaults: &Defaults<'_>, end: &mut Vec<u8>) {
    if let (None, Some(number), Some(id)) = (
        &ids.server_session_id,
        method.server_session_field(),
        defaults.server_session_id,
    ) {
        put_bytes(end, number, id.as_bytes());
    }
    let is_new = method == Method::ExecutePlan && ids.operation_id.is_none();
    if let (true, Some(number), Some(id)) =
        (is_new, method.operation_field(), defaults.operation_id)
    {
        put_bytes(end, number, id.as_bytes());
    }
}

#[cfg(test)]
#[path = "request_tests.rs"]
mod tests;
