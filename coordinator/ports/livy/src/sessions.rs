//! `/sessions`: each Livy session is a session of its own in the registry.

use axum::Json;
use axum::extract::{Path, Query};
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_middleware::gateway_keys::meaning_at_open;
use libra_proto::admin::SessionState;
use libra_proto::registry::{LivySession, SessionRecord};
use libra_proto::secrets;
use libra_service::{
    ErrorCode, NewClientSession, ServiceError, SessionFilter, SessionSnapshot, client_session_id,
};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::body::Body;
use crate::call::Call;
use crate::lines::range;
use crate::numbers::{new_number, number_of, prefix_of, uuid_of};
use crate::refusal::Refusal;
use crate::request::{IdOrName, NewSession, Window, invalid_request};

const MAX_NAME_BYTES: usize = 256;

fn unknown(named: &IdOrName) -> ServiceError {
    ServiceError::new(ErrorCode::SessionNotFound, named.not_found())
}

fn livy_of(record: &SessionRecord) -> Option<&LivySession> {
    record.client.as_ref()?.livy.as_ref()
}

/// Whether the session is the caller's, or the caller has created it for a `proxyUser`.
fn is_own(call: &Call, record: &SessionRecord) -> bool {
    let user = call.caller.user().as_str();
    record.user == user || livy_of(record).is_some_and(|it| it.creator == user)
}

/// The Livy sessions that the caller may see, the oldest first. Closed sessions do not exist any more for Livy's clients.
async fn visible(call: &Call) -> Result<Vec<SessionSnapshot>, ServiceError> {
    let all = SessionFilter::default();
    let page = call
        .services
        .sessions
        .sessions(&call.caller, &all, None, usize::MAX);
    let mut sessions = page.await?.sessions;
    sessions.retain(|it| {
        number_of(&it.record.session_id).is_some() && it.state != SessionState::Closed
    });
    sessions.sort_by_key(|it| it.record.created_at_ms);
    Ok(sessions)
}

/// Finds a session. A name means the caller's newest session with this name, or else another user's session that the
/// caller may see.
pub(crate) async fn find(call: &Call, named: &IdOrName) -> Result<SessionSnapshot, ServiceError> {
    match named {
        IdOrName::Id(number) => with_number(call, *number).await,
        IdOrName::Name(name) => {
            let sessions = visible(call).await?.into_iter();
            let found =
                sessions.filter(|it| livy_of(&it.record).is_some_and(|it| it.name == *name));
            // In a tie, `max_by_key` takes the last session, which is the newest.
            let found = found.max_by_key(|it| is_own(call, &it.record));
            found.ok_or_else(|| unknown(named))
        }
    }
}

/// The number of a session that [`find`] has returned.
pub(crate) fn number(session: &SessionSnapshot) -> u64 {
    number_of(&session.record.session_id).unwrap_or_default()
}

/// Whether a session of any user has this number.
fn is_taken(call: &Call, number: u64) -> bool {
    let is_it = |id: &str| number_of(id) == Some(number);
    prefix_of(number).is_some_and(|it| call.services.sessions.next_session_matches(&it, is_it))
}

async fn with_number(call: &Call, number: u64) -> Result<SessionSnapshot, ServiceError> {
    let unknown = || unknown(&IdOrName::Id(number));
    // The id is the UUID followed by the user's name. So the session's id is the first id that sorts after the UUID.
    let before = prefix_of(number).ok_or_else(unknown)?;
    let all = SessionFilter::default();
    let page = call
        .services
        .sessions
        .sessions(&call.caller, &all, Some(&before), 1);
    let found = page.await?.sessions.into_iter().next();
    let found = found.filter(|it| number_of(&it.record.session_id) == Some(number));
    let found = found.filter(|it| it.state != SessionState::Closed);
    found.ok_or_else(|| {
        ServiceError {
            // If the session belongs to another user, the audit log shows that somebody has tried to use it.
            is_hidden: is_taken(call, number),
            ..unknown()
        }
    })
}

pub(crate) async fn create(call: Call, Body(body): Body<NewSession>) -> Result<Response, Refusal> {
    check(&body)?;
    let creator = call
        .caller
        .sender()
        .unwrap_or(call.caller.user())
        .to_string();
    let call = call
        .for_proxy_user(body.resources.proxy_user.as_deref())
        .await?;
    let conf = body
        .resources
        .conf(call.caller.user().as_str(), meaning_at_open)?;
    let number = new_number(|it| is_taken(&call, it));
    let id = client_session_id(call.caller.user(), &uuid_of(number));
    let id = id.ok_or_else(|| ServiceError::internal("a session has no valid id"))?;
    let pool = call.pool(body.resources.queue.as_deref());
    call.services.pools.check_pool(&call.caller, &pool)?;
    let (conf, notes) = call
        .services
        .sessions
        .without_ignored(&call.caller, &pool, conf);
    let new = NewClientSession {
        spark_session_id: Uuid::new_v4().to_string(),
        pool,
        conf,
        livy: Some(LivySession {
            name: body.resources.name.unwrap_or_default(),
            creator,
            log: notes,
        }),
        ..NewClientSession::default()
    };
    match call
        .services
        .sessions
        .open_client_session(&call.caller, &id, new)
        .await
    {
        Ok(_) => {}
        // The client asks for the state until the session is `idle` or `dead`.
        Err(error)
            if [ErrorCode::SessionStarting, ErrorCode::SessionFailed].contains(&error.code) => {}
        Err(error) => return Err(error.into()),
    }
    let session = with_number(&call, number).await?;
    let view = view(&session);
    let location = [(header::LOCATION, format!("/sessions/{number}"))];
    Ok((StatusCode::CREATED, location, Json(view)).into_response())
}

fn check(body: &NewSession) -> Result<(), ServiceError> {
    // These fields are harmless: they only set how long an unused session lives.
    body.other
        .check(&["heartbeatTimeoutInSecond", "ttl", "idleTimeout"])?;
    let kind = body.kind.as_deref().unwrap_or("sql");
    if !["sql", "shared"].contains(&kind) {
        let message = format!(
            "sessions run SQL only, but the kind is `{kind}`: use the kind `sql`, or submit the program as a batch"
        );
        return Err(invalid_request(message));
    }
    let resources = &body.resources;
    if let Some(name) = resources
        .name
        .as_ref()
        .filter(|it| it.len() > MAX_NAME_BYTES)
    {
        let message = format!(
            "`name` has {} bytes, at most {MAX_NAME_BYTES} are allowed",
            name.len()
        );
        return Err(invalid_request(message));
    }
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
                "a SQL session does not support `{field}`: run the statement ADD JAR, or use a batch"
            );
            Err(invalid_request(message))
        }
        None => Ok(()),
    }
}

/// Lists only the caller's own sessions, also for an administrator: sparkmagic's `%%cleanup` deletes all that it gets.
pub(crate) async fn list(call: Call, Query(window): Query<Window>) -> Result<Json<Value>, Refusal> {
    let mut sessions = visible(&call).await?;
    sessions.retain(|it| is_own(&call, &it.record));
    Ok(Json(window.list(sessions, view)))
}

pub(crate) async fn log(
    call: Call,
    Path(named): Path<IdOrName>,
    Query(window): Query<Window>,
) -> Result<Json<Value>, Refusal> {
    let session = find(&call, &named).await?;
    let lines = log_of(&session.record);
    let total = lines.len() as u64;
    let (from, end) = range(total, window.start(), window.size());
    let wanted = (0..).zip(lines).filter(|(at, _)| (from..end).contains(at));
    let lines: Vec<String> = wanted.map(|(_, line)| line).collect();
    let body = json!({"id": number(&session), "from": from, "total": total, "log": lines});
    Ok(Json(body))
}

pub(crate) async fn show(call: Call, Path(named): Path<IdOrName>) -> Result<Json<Value>, Refusal> {
    let session = find(&call, &named).await?;
    if let Ok(id) = session.record.session_id.parse()
        && is_own(&call, &session.record)
    {
        call.services.sessions.touch_client_session(&id).await;
    }
    Ok(Json(view(&session)))
}

pub(crate) async fn state(call: Call, Path(named): Path<IdOrName>) -> Result<Json<Value>, Refusal> {
    let session = find(&call, &named).await?;
    Ok(Json(
        json!({"id": number(&session), "state": label(session.state)}),
    ))
}

pub(crate) async fn close(call: Call, Path(named): Path<IdOrName>) -> Result<Json<Value>, Refusal> {
    let session = find(&call, &named).await?;
    let id = session.record.session_id.parse();
    let id = id.map_err(|_| unknown(&named))?;
    // An administrator can close a session even if nobody may act for its user any more.
    let call = match call
        .clone()
        .for_proxy_user(Some(&session.record.user))
        .await
    {
        Err(_) if call.caller.may_administer().is_ok() => call,
        for_owner => for_owner?,
    };
    call.services
        .sessions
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

/// The ignored settings of a session, and why it has failed.
fn log_of(record: &SessionRecord) -> Vec<String> {
    let notes = livy_of(record).into_iter().flat_map(|it| it.log.clone());
    let error = record.error.iter().flat_map(|error| error.message.lines());
    notes.chain(error.map(str::to_owned)).collect()
}

fn view(session: &SessionSnapshot) -> Value {
    let record = &session.record;
    let incarnation = record.incarnation.clone().unwrap_or_default();
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    json!({
        "id": number(session),
        "name": livy_of(record).and_then(|it| known(&it.name)),
        "owner": record.user,
        "proxyUser": record.user,
        "kind": "sql",
        "state": label(session.state),
        "appId": known(&incarnation.app_id),
        "appInfo": {"driverLogUrl": null, "sparkUiUrl": known(&incarnation.spark_ui_url)},
        "conf": secrets::redact_conf(&record.conf),
        "queue": record.client.as_ref().and_then(|it| known(&it.pool)),
        "log": log_of(record),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_rejected_if_it_requests_pyspark_or_jars() {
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
