//! `/sessions`.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::{
    ActiveStatement, CreateSessionRequest, Error, Move, Owner, Reset, Session, SessionList,
    StatementCounts, Timestamp,
};
use libra_proto::admin::Server;
use libra_proto::secrets;
use libra_proto::types::{JobId, SessionId, UserName};
use libra_service::{Caller, NewSession, SessionFilter, SessionSnapshot, losses};

use super::message::respond;
use super::{Head, NoQuery};
use crate::Api;
use crate::extract::paths::parse_id;
use crate::extract::{NoBody, OptionalJsonBody, SessionPath};
use crate::problem::Problem;

const PATH: &str = "/api/v1/sessions";

/// Creates a session.
#[utoipa::path(post, path = "/api/v1/sessions", operation_id = "createSession", tag = "sessions",
    params(
        ("Idempotency-Key" = Option<String>, Header, description =
            super::IDEMPOTENCY_KEY_HELP),
        ("X-Libra-User" = Option<String>, Header, description = "The user as whom the request runs"),
    ),
    request_body(content = CreateSessionRequest, description = "All fields are optional"),
    responses(
        (status = 201, description = "Created", body = Session,
            headers(("Location" = String, description = "Its URL"))),
        (status = 409, description = "The session id is already in use, or `session.mode` is SHARED"),
        (status = 422, description = "The Idempotency-Key was used with another body"),
        (status = 429, description = "The session limit is reached, in total or for this user"),
    ))]
pub(crate) async fn create(
    State(api): State<Api>,
    head: Head,
    OptionalJsonBody(body): OptionalJsonBody<CreateSessionRequest>,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let (idempotency_key, body_hash) = body.idempotency(head.headers(), PATH)?;
    let user = user(body.value.user)?;
    let caller = api.services().auth.act_for(head.caller(&api), user).await?;
    let new = NewSession {
        id: body
            .value
            .session_id
            .map(|it| parse_id("sessionId", &it))
            .transpose()?,
        conf: body.value.conf.unwrap_or_default(),
        timeout_minutes: body.value.timeout_minutes,
        body_hash,
        idempotency_key,
    };
    let made = api.services().sessions.create_session(&caller, new).await?;
    let view = view(&caller, &made);
    let location = format!("{PATH}/{}", view.session_id);
    let view = Json(view);
    Ok((StatusCode::CREATED, [(header::LOCATION, location)], view).into_response())
}

/// Lists sessions, by id.
#[utoipa::path(get, path = "/api/v1/sessions", operation_id = "listSessions", tag = "sessions",
    params(
        ("limit" = Option<u64>, Query, minimum = 1, maximum = 1000,
            description = "The most entries to return; 100 by default"),
        ("after" = Option<String>, Query, description = "Only sessions after this id"),
    ),
    responses((status = 200, description = "The sessions", body = SessionList)))]
pub(crate) async fn list(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let mut query = head.query(&["limit", "after"]);
    let limit = query.number("limit", &(1..=1000), 100);
    let after = query.parsed::<SessionId>("after", "a session id");
    query.finish()?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let (caller, all) = (head.caller(&api), SessionFilter::default());
    let listing = api
        .services()
        .sessions
        .sessions(&caller, &all, after.as_ref(), limit);
    let page = listing.await?;
    let view = SessionList {
        sessions: page.sessions.iter().map(|it| view(&caller, it)).collect(),
        total: page.total as u64,
        next: page.next,
    };
    Ok(Json(view).into_response())
}

/// Shows the Spark server on which a session runs.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/server", operation_id = "getServerOfSession", tag = "sessions",
    responses(
        (status = 200, description = "The server", body = Server),
        (status = 404, description = "No such session, or it is not on a Spark server now"),
    ))]
pub(crate) async fn server(
    State(api): State<Api>,
    SessionPath(id): SessionPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let server = api
        .services()
        .sessions
        .server_of_session(&caller, &id)
        .await?;
    Ok(respond(server))
}

/// Shows a session.
///
/// In SHARED mode, `default` always exists. Unless the sharing level is `shared`, it is the caller's own session.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}", operation_id = "getSession", tag = "sessions",
    responses(
        (status = 200, description = "The session", body = Session),
        (status = 404, description = "No such session"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    SessionPath(id): SessionPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let session = api
        .services()
        .sessions
        .session_or_new_default(&caller, &id)
        .await?;
    let view = Json(view(&caller, &session));
    Ok(view.into_response())
}

/// Closes a session; its running statements are cancelled.
#[utoipa::path(delete, path = "/api/v1/sessions/{sessionId}", operation_id = "closeSession", tag = "sessions",
    responses(
        (status = 204, description = "Closed, or was closed before"),
        (status = 404, description = "No such session"),
        (status = 409, description = "The shared session cannot be closed"),
    ))]
pub(crate) async fn close(
    State(api): State<Api>,
    SessionPath(id): SessionPath,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    api.services().sessions.close_session(&caller, &id).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Converts a session to the API's model, for the caller.
pub(crate) fn view(caller: &Caller, snapshot: &SessionSnapshot) -> Session {
    let record = &snapshot.record;
    let incarnation = record.incarnation.clone().unwrap_or_default();
    let known = |text: String| (!text.is_empty()).then_some(text);
    let active = snapshot.active.iter().map(|statement| ActiveStatement {
        job_id: JobId(statement.job).to_string(),
        pool: statement.pool.clone(),
        state: statement.state().into(),
    });
    let resets = record.resets.iter().filter(|reset| !reset.kept_state);
    let resets = resets.map(|reset| Reset {
        at: Timestamp::at(reset.at_ms),
        reason: reset.reason.clone(),
        old_spark_session_id: reset.old_spark_session_id.clone(),
    });
    let moves = record.resets.iter().filter(|reset| reset.kept_state);
    let moves = moves.map(|reset| Move {
        at: Timestamp::at(reset.at_ms),
        from: reset.from.clone(),
        to: reset.to.clone(),
        reason: reset.reason.clone(),
    });
    Session {
        session_id: caller.name_of_session(&record.session_id).to_owned(),
        state: snapshot.state,
        mode: record.mode().label().into(),
        user: record.user.clone(),
        owner: Owner {
            node_id: record.owner_node,
            http: snapshot.owner_http.clone(),
        },
        epoch: record.epoch,
        server_group: record.group().to_owned(),
        suspended: record.is_suspended(),
        server: snapshot
            .server
            .as_ref()
            .map_or(&record.server, |it| &it.id)
            .clone(),
        spark_session_id: record.spark_session_id.clone(),
        app_id: known(incarnation.app_id),
        spark_version: known(incarnation.spark_version),
        spark_ui_url: known(incarnation.spark_ui_url),
        conf: secrets::redact_conf(&record.conf),
        created_at: Timestamp::at(record.created_at_ms),
        last_activity: Timestamp::at(record.last_activity_ms),
        statements: StatementCounts {
            queued: snapshot.counts.queued,
            running: snapshot.counts.running,
            total: snapshot.counts.total,
        },
        active_statements: active.collect(),
        resets: resets.collect(),
        moves: moves.collect(),
        move_blockers: losses(record, snapshot.spark_state.as_deref(), &snapshot.active),
        error: record.error.as_ref().map(Error::of),
    }
}

/// The field `user` of a body.
pub(super) fn user(in_body: Option<String>) -> Result<Option<UserName>, Problem> {
    in_body.map(|it| parse_id("user", &it)).transpose()
}

#[cfg(test)]
mod tests {
    use libra_proto::admin::SessionState;
    use tokio::time::Instant;

    use libra_proto::registry::{Incarnation, SessionRecord, StatementError};

    use super::*;

    /// Clients rely on these names.
    #[test]
    fn session_json_has_the_field_names_of_the_api_contract() {
        let record = SessionRecord {
            incarnation: Some(Incarnation {
                app_id: "a".to_owned(),
                spark_version: "4.3.0".to_owned(),
                spark_ui_url: "u".to_owned(),
                ..Incarnation::default()
            }),
            error: Some(StatementError::default()),
            ..SessionRecord::default()
        };
        let snapshot = SessionSnapshot {
            client: "REST",
            record,
            state: SessionState::Idle,
            owner_http: String::new(),
            counts: Default::default(),
            active: Vec::new(),
            spark_state: None,
            server: None,
        };
        let caller = Caller::anonymous(Instant::now());
        let json = serde_json::to_value(view(&caller, &snapshot)).unwrap();
        assert_eq!(json["state"], "idle");
        let names: Vec<_> = json.as_object().unwrap().keys().cloned().collect();
        assert_eq!(
            names.join(" "),
            "activeStatements appId conf createdAt epoch error lastActivity mode moveBlockers moves owner resets server \
             serverGroup sessionId sparkSessionId sparkUiUrl sparkVersion state statements suspended user"
        );
    }
}
