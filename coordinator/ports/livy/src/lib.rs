//! The port for clients of Apache Livy: Airflow, dbt and the Python package `livy`. They only change the address.
//!
//! A Livy batch is a batch of Libra. A Livy session is a Spark session of its own, and runs SQL only. Its statements are
//! normal statements of Libra, but run in order.
//!
//! - `call`: authentication, limits and audit of a request. `refusal`: error responses.
//! - `request`: the bodies, paths and queries of requests. `body`: reads the bodies. `paths`: a batch's files.
//! - `batches`, `sessions`, `statements`: the routes. `schema`, `rows`: results in Livy's form. `logs`, `lines`: pages of
//!   a batch's log.
//!
//! **Invariant:** no answer depends on an earlier request, so any node can answer the next one. Clients give up at the
//! first 503, so a request waits for a new leader instead.

mod batches;
mod body;
mod call;
mod lines;
mod logs;
mod numbers;
mod paths;
mod refusal;
mod request;
mod rows;
mod schema;
mod sessions;
mod statements;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::FromRef;
use axum::middleware::from_fn_with_state;
use axum::routing::{get, post};
use axum::{Json, Router};
use libra_middleware::tls::Connections;
use libra_middleware::{HttpServerOptions, Middleware, PortServer, serve_http};
use libra_service::{
    AuthService, BatchService, Core, ErrorCode, PoolService, ResultService, ServiceError,
    SessionService, StatementService,
};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tower_http::normalize_path::NormalizePath;

use logs::Logs;
use refusal::Refusal;

/// Time for open requests to finish when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// Extra time for the server to stop, after the grace period of its requests.
const END_MARGIN: Duration = Duration::from_secs(1);
/// The Livy version that Libra reports. The Python package `livy` thinks that 0.10 is older than 0.5, and would then
/// refuse SQL sessions.
const LIVY_VERSION: &str = "0.9.0-incubating";

/// The services that this port uses.
#[derive(Clone)]
pub struct Services {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub pools: Arc<PoolService>,
    pub sessions: Arc<SessionService>,
    pub statements: Arc<StatementService>,
    pub results: Arc<ResultService>,
    pub batches: Arc<BatchService>,
}

/// Serves clients until `closing` is cancelled.
pub fn start(
    connections: Connections,
    middleware: Middleware,
    services: Services,
    closing: CancellationToken,
) -> PortServer {
    let limits = &services.core.options().config.limits;
    let options = HttpServerOptions {
        header_bytes: limits.header_bytes,
        stalled_reader: limits.stalled_reader,
        shutdown_grace: SHUTDOWN_GRACE,
    };
    let served = serve_http(
        connections,
        router(middleware, services),
        options,
        closing.clone(),
    );
    PortServer::start(closing, SHUTDOWN_GRACE + END_MARGIN, served)
}

/// What the routes share.
#[derive(Clone, FromRef)]
struct Livy {
    middleware: Middleware,
    services: Services,
    logs: Logs,
}

fn router(middleware: Middleware, services: Services) -> Router {
    let livy = Livy {
        middleware,
        services,
        logs: Logs::default(),
    };
    let routes = Router::new()
        .route("/version", get(version))
        .route("/batches", get(batches::list).post(batches::create))
        .route(
            "/batches/{batch}",
            get(batches::show).delete(batches::delete),
        )
        .route("/batches/{batch}/state", get(batches::state))
        .route("/batches/{batch}/log", get(batches::log))
        .route("/sessions", get(sessions::list).post(sessions::create))
        .route(
            "/sessions/{session}",
            get(sessions::show).delete(sessions::close),
        )
        .route("/sessions/{session}/state", get(sessions::state))
        .route("/sessions/{session}/log", get(sessions::log))
        .route(
            "/sessions/{session}/statements",
            get(statements::list).post(statements::run),
        )
        .route(
            "/sessions/{session}/statements/{statement}",
            get(statements::show),
        )
        .route(
            "/sessions/{session}/statements/{statement}/cancel",
            post(statements::cancel),
        )
        .method_not_allowed_fallback(unknown)
        .fallback(unknown)
        .layer(from_fn_with_state(livy.clone(), call::around))
        .with_state(livy);
    // Livy accepts a final slash. A layer of `routes` would run only after the routing.
    Router::new().fallback_service(NormalizePath::trim_trailing_slash(routes))
}

async fn version() -> Json<Value> {
    Json(json!({"version": LIVY_VERSION, "url": "https://livy.apache.org"}))
}

async fn unknown() -> Refusal {
    let message = "Libra does not support this part of Livy's API. Use a session for SQL, and a batch for everything \
        else";
    ServiceError::new(ErrorCode::NotFound, message).into()
}
