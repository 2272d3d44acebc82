//! The stub's control port (HTTP and JSON), for tests that run the stub as a process.
//!
//! | Request | What it does |
//! |---|---|
//! | `GET /ledger` | every execution |
//! | `GET /ledger/operations/{id}` | the executions of one operation |
//! | `GET /ledger/speakers` | the nodes that called for each session, in order |
//! | `GET /state` | incarnation, open sessions, settings, network mode |
//! | `PATCH /settings` | changes the settings named in the body |
//! | `POST /restart` | kills the driver |
//! | `PUT /net` | `{"mode": "open" \| "refuse" \| "black_hole"}` |

use std::io;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, patch, post, put};
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::engine::Execution;
use super::net::Mode;
use super::server::StubSpark;
use super::shared::Shared;
use super::speakers::Turn;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct NetRequest {
    mode: Mode,
}

/// Serves the control port of a stub until the listener fails.
///
/// # Errors
/// If the listener fails.
///
/// # Cancel safety
/// Dropping the future closes the control port. The stub continues.
pub async fn serve(stub: &StubSpark, listener: TcpListener) -> io::Result<()> {
    let router = Router::new()
        .route("/ledger", get(ledger))
        .route("/ledger/operations/{id}", get(operation))
        .route("/ledger/speakers", get(speakers))
        .route("/state", get(state))
        .route("/settings", patch(settings))
        .route("/restart", post(restart))
        .route("/net", put(net))
        .with_state(stub.shared().clone());
    axum::serve(listener, router).await
}

async fn ledger(State(shared): State<Arc<Shared>>) -> Json<Vec<Execution>> {
    Json(shared.with(|engine, now| engine.ledger(now).executions().to_vec()))
}

async fn operation(
    State(shared): State<Arc<Shared>>,
    Path(id): Path<String>,
) -> Json<Vec<Execution>> {
    Json(shared.with(|engine, now| {
        let ledger = engine.ledger(now);
        ledger.of_operation(&id).into_iter().cloned().collect()
    }))
}

async fn speakers(State(shared): State<Arc<Shared>>) -> Json<Vec<Turn>> {
    Json(shared.speakers.turns())
}

async fn state(State(shared): State<Arc<Shared>>) -> Json<Value> {
    let mode = shared.net.mode();
    Json(shared.with(|engine, _| {
        let sessions: Vec<_> = engine
            .open_sessions()
            .into_iter()
            .map(|(key, server_id)| {
                json!({
                    "user_id": key.user_id,
                    "session_id": key.session_id,
                    "server_side_session_id": server_id,
                })
            })
            .collect();
        json!({
            "incarnation": engine.incarnation(),
            "sessions": sessions,
            "settings": engine.settings(),
            "pushed": engine.pushed_state(),
            "net": mode,
        })
    }))
}

async fn settings(
    State(shared): State<Arc<Shared>>,
    Json(changes): Json<Value>,
) -> Result<Json<Value>, (StatusCode, String)> {
    match shared.change_settings(changes) {
        Ok(settings) => Ok(Json(json!(settings))),
        Err(reason) => Err((StatusCode::BAD_REQUEST, reason)),
    }
}

async fn restart(State(shared): State<Arc<Shared>>) -> StatusCode {
    shared.restart();
    StatusCode::NO_CONTENT
}

async fn net(State(shared): State<Arc<Shared>>, Json(request): Json<NetRequest>) -> StatusCode {
    shared.net.set_mode(request.mode);
    StatusCode::NO_CONTENT
}
