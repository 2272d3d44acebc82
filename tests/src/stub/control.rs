//! The stub's control port (HTTP and JSON), for tests that run the stub as a process.
//!
//! | Request | What it does |
//! |---|---|
//! | `GET /ledger` | every execution |
//! | `GET /ledger/operations/{id}` | the executions of one operation |
//! | `GET /ledger/speakers` | the nodes that called for each session, in order |
//! | `GET /ledger/probes` | every probe |
//! | `GET /pushed` | the state that Libra has pushed to its plug-in |
//! | `GET /pushes-with-grants` | how often Libra has pushed a state that has any grant |
//! | `GET /grant-answer` | takes Libra's answer to the setting `grant_request` |
//! | `PATCH /settings` | changes the settings named in the body |
//! | `POST /restart` | kills the driver |
//! | `PUT /net` | `"open"`, `"refuse"` or `"black_hole"` |

use std::io;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, patch, post, put};
use axum::{Json, Router};
use serde_json::{Map, Value, json};
use tokio::net::TcpListener;

use super::engine::{Execution, Probe};
use super::net::Mode;
use super::server::StubSpark;
use super::shared::Shared;
use super::speakers::Turn;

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
        .route("/ledger/probes", get(probes))
        .route("/pushed", get(pushed))
        .route("/pushes-with-grants", get(pushes_with_grants))
        .route("/grant-answer", get(grant_answer))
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

async fn probes(State(shared): State<Arc<Shared>>) -> Json<Vec<Probe>> {
    Json(shared.with(|engine, now| engine.ledger(now).probes().to_vec()))
}

async fn pushed(State(shared): State<Arc<Shared>>) -> Json<Value> {
    Json(shared.with(|engine, _| engine.pushed_state().clone()))
}

async fn pushes_with_grants(State(shared): State<Arc<Shared>>) -> Json<u64> {
    Json(shared.with(|engine, _| engine.pushes_with_grants()))
}

async fn grant_answer(State(shared): State<Arc<Shared>>) -> Json<Value> {
    Json(shared.with(|engine, _| engine.take_grant_answer()))
}

async fn settings(
    State(shared): State<Arc<Shared>>,
    Json(changes): Json<Map<String, Value>>,
) -> Result<(), (StatusCode, String)> {
    let changed = shared.with(|engine, now| {
        let mut merged = json!(engine.settings());
        for (name, value) in changes {
            merged[name] = value;
        }
        serde_json::from_value(merged).map(|settings| engine.set_settings(now, settings))
    });
    changed.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))
}

async fn restart(State(shared): State<Arc<Shared>>) {
    shared.restart();
}

async fn net(State(shared): State<Arc<Shared>>, Json(mode): Json<Mode>) {
    shared.net.set_mode(mode);
}
