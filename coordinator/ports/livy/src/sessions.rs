//! `/sessions`: each Livy session is a session of its own in the registry.
//!
//! A session's id in the registry has two parts: a UUID that contains the session's number, and the user's name. So any
//! node can find the session by its number alone.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_front::Front;
use libra_proto::admin::SessionState;
use libra_proto::types::SessionId;
use libra_service::{
    ErrorCode, NewClientSession, Service, ServiceError, SessionFilter, SessionSnapshot,
    client_session_id, is_fixed_conf,
};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::body::Body;
use crate::call::Call;
use crate::refusal::Refusal;
use crate::request::{NewSession, Resources};

/// The upper 64 bits of the UUID of each Livy session. They begin with `Livy` in ASCII.
const UUID_PREFIX: u64 = 0x4c69_7679_0000_0000;
/// Number of bits in a session number: few enough for all programs to read it, and enough to avoid random collisions.
const NUMBER_BITS: u32 = 53;

fn uuid_of(number: u64) -> String {
    Uuid::from_u64_pair(UUID_PREFIX, number).to_string()
}

fn new_number() -> u64 {
    let (_, random) = Uuid::new_v4().as_u64_pair();
    (random & ((1 << NUMBER_BITS) - 1)).max(1)
}

/// Whether the registry's id belongs to the session with this number.
pub(crate) fn has_number(id: &str, number: u64) -> bool {
    id.starts_with(&uuid_of(number))
}

fn unknown(number: u64) -> ServiceError {
    let message = format!("Session '{number}' not found.");
    ServiceError::new(ErrorCode::SessionNotFound, message)
}

/// Finds a session by its number. Closed sessions do not exist any more for Livy's clients.
pub(crate) async fn find(
    service: &Service,
    call: &Call,
    number: u64,
) -> Result<SessionSnapshot, ServiceError> {
    // The id is the UUID followed by the user's name. So the session's id is the first id that sorts after the UUID.
    let before: SessionId = uuid_of(number).parse().map_err(|_| unknown(number))?;
    let all = SessionFilter::default();
    let page = service.sessions(&call.caller, &all, Some(&before), 1);
    let found = page.await?.sessions.into_iter().next();
    let is_it = |id: &str| has_number(id, number);
    let found = found.filter(|it| is_it(&it.record.session_id));
    let found = found.filter(|it| it.state != SessionState::Closed);
    found.ok_or_else(|| {
        let next = |id| service.view(|it| it.sessions_after(Some(id)).next().cloned());
        ServiceError {
            // If the session belongs to another user, the audit log shows that somebody has tried to use it.
            is_hidden: next(&before).is_some_and(|it| is_it(&it.session_id)),
            ..unknown(number)
        }
    })
}

pub(crate) async fn create(
    State(front): State<Front>,
    call: Call,
    Body(body): Body<NewSession>,
) -> Result<Response, Refusal> {
    let service = front.service();
    check(&body)?;
    let call = call.on_behalf_of(body.resources.proxy_user.as_deref())?;
    let number = new_number();
    let id = client_session_id(call.caller.user(), &uuid_of(number));
    let id = id.ok_or_else(|| ServiceError::internal("a session has no valid id"))?;
    let (conf, ignored) = conf(service, &body.resources);
    let new = NewClientSession {
        spark_session_id: Uuid::new_v4().to_string(),
        pool: call.pool(service, body.resources.queue.as_deref()),
        conf,
        ..NewClientSession::default()
    };
    match service.open_client_session(&call.caller, &id, new).await {
        Ok(_) => {}
        // The client asks for the state until the session is `idle` or `dead`.
        Err(error)
            if [ErrorCode::SessionStarting, ErrorCode::SessionFailed].contains(&error.code) => {}
        Err(error) => return Err(error.into()),
    }
    let session = find(service, &call, number).await?;
    let mut view = view(number, &session);
    if !ignored.is_empty() {
        let line = format!(
            "Ignored, because all sessions share the Spark servers: {}",
            ignored.join(", ")
        );
        view["log"] = json!([line]);
    }
    let location = [(header::LOCATION, format!("/sessions/{number}"))];
    Ok((StatusCode::CREATED, location, Json(view)).into_response())
}

fn check(body: &NewSession) -> Result<(), ServiceError> {
    let kind = body.kind.as_deref().unwrap_or("sql");
    if !["sql", "shared"].contains(&kind) {
        let message = format!(
            "sessions run SQL only, but the kind is `{kind}`: use the kind `sql`, or a batch for a program"
        );
        return Err(ServiceError::new(ErrorCode::InvalidRequest, message));
    }
    let resources = &body.resources;
    let files = [
        ("jars", &resources.jars),
        ("pyFiles", &resources.py_files),
        ("files", &resources.files),
        ("archives", &resources.archives),
    ];
    let mut given = files
        .iter()
        .filter(|(_, files)| files.iter().flatten().next().is_some());
    match given.next() {
        Some((field, _)) => {
            let message = format!(
                "a SQL session has no `{field}`: run the statement ADD JAR, or use a batch"
            );
            Err(ServiceError::new(ErrorCode::InvalidRequest, message))
        }
        None => Ok(()),
    }
}

/// Returns the settings of a new session, and the names of the settings that cannot have an effect. On a shared Spark
/// server, memory and cores are the same for all sessions.
fn conf(service: &Service, resources: &Resources) -> (BTreeMap<String, String>, Vec<String>) {
    let mut conf = resources.conf();
    let mut ignored = Vec::new();
    if !service.config().launches() {
        conf.retain(|key, _| {
            let is_fixed = is_fixed_conf(key);
            if is_fixed {
                ignored.push(key.clone());
            }
            !is_fixed
        });
    }
    (conf, ignored)
}

pub(crate) async fn show(
    State(front): State<Front>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let session = find(front.service(), &call, number).await?;
    let is_own = session.record.user == call.caller.user().as_str();
    if let Ok(id) = session.record.session_id.parse()
        && is_own
    {
        front.service().touch_client_session(&id).await;
    }
    Ok(Json(view(number, &session)))
}

pub(crate) async fn state(
    State(front): State<Front>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let session = find(front.service(), &call, number).await?;
    Ok(Json(json!({"id": number, "state": label(session.state)})))
}

pub(crate) async fn close(
    State(front): State<Front>,
    call: Call,
    Path(number): Path<u64>,
) -> Result<Json<Value>, Refusal> {
    let session = find(front.service(), &call, number).await?;
    let id = session.record.session_id.parse();
    let id = id.map_err(|_| unknown(number))?;
    let call = call.for_owner(&session.record.user)?;
    front
        .service()
        .close_client_session(&call.caller, &id)
        .await?;
    Ok(Json(json!({"msg": "deleted"})))
}

fn label(state: SessionState) -> &'static str {
    match state {
        SessionState::Unspecified | SessionState::Starting => "starting",
        SessionState::Idle => "idle",
        SessionState::Busy => "busy",
        SessionState::Closing | SessionState::Closed => "shutting_down",
        SessionState::Failed => "dead",
    }
}

fn view(number: u64, session: &SessionSnapshot) -> Value {
    let record = &session.record;
    let incarnation = record.incarnation.clone().unwrap_or_default();
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let error = record.error.as_ref().map(|error| error.message.lines());
    let log: Vec<&str> = error.into_iter().flatten().collect();
    json!({
        "id": number,
        "name": null,
        "owner": record.user,
        "proxyUser": record.user,
        "kind": "sql",
        "state": label(session.state),
        "appId": known(&incarnation.app_id),
        "appInfo": {"driverLogUrl": null, "sparkUiUrl": known(&incarnation.spark_ui_url)},
        "log": log,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_leads_to_one_session() {
        let (number, other) = (new_number(), new_number());
        assert_ne!(number, other);
        assert!((1..1 << NUMBER_BITS).contains(&number));
        let id = client_session_id(&"ann".parse().unwrap(), &uuid_of(number)).unwrap();
        assert!(has_number(id.as_str(), number));
        assert!(!has_number(id.as_str(), other));
        assert!(uuid_of(number).as_str() < id.as_str());
    }

    #[test]
    fn python_sessions_are_refused_with_a_hint() {
        for (body, is_allowed) in [
            (r#"{"kind": "sql", "jars": []}"#, true),
            ("{}", true),
            (r#"{"kind": "pyspark"}"#, false),
            (r#"{"kind": "sql", "jars": ["a.jar"]}"#, false),
        ] {
            let body = serde_json::from_str(body).unwrap();
            assert_eq!(check(&body).is_ok(), is_allowed, "{body:?}");
        }
    }
}
