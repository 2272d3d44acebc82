//! Routes for the driver processes of Spark servers and batches that Libra has launched. Requests need no user
//! credential: a driver sends the secret of its server or batch, and anybody may download Libra's Spark plug-in.

use axum::body::Body;
use axum::extract::{Path, Query, Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Extension, Json, Router};
use bytes::BytesMut;
use futures::TryStreamExt as _;
use http::{HeaderMap, StatusCode, header};
use libra_api::{
    BatchDriverReport, BatchDriverResponse, HadoopTokens, LogLength, ServerDriverReport,
    ServerDriverResponse, TokensRequest,
};
use libra_proto::types::{LockAnswer, LockReport};
use libra_service::plugin::{self, GROUP_JAR_PATH, JAR_PATH};
use serde::Deserialize;
use tokio::time::Instant;

use super::Api;
use super::extract::BatchPath;
use super::layers::problems::KeepBody;
use super::problem::Problem;

/// The header with the secret of a driver.
const SECRET: &str = "libra-secret";
/// A long piece of log output is written in chunks of at least this size, because each write is synced to disk.
const MIN_STORED_BYTES: usize = 1 << 20;

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/spark/batches/{id}", post(report_of_batch))
        .route("/spark/batches/{id}/locks", post(locks_of_batch))
        .route("/spark/batches/{id}/log", put(log_of_batch))
        .route("/spark/batches/{id}/files/{name}", get(file_of_batch))
        .route("/spark/batches/{id}/tokens", post(tokens_for_batch))
        .route("/spark/servers/{id}", post(report_of_server))
        .route("/spark/servers/{id}/tokens", post(tokens_for_server))
        .route(JAR_PATH, get(plugin))
        .route(GROUP_JAR_PATH, get(plugin_of_group))
}

async fn report_of_server(
    State(api): State<Api>,
    Path(id): Path<String>,
    headers: HeaderMap,
    Json(report): Json<ServerDriverReport>,
) -> Result<Json<ServerDriverResponse>, Problem> {
    let caller = api.services().core.caller(Instant::now());
    let response = api
        .services()
        .servers
        .on_server_report(&caller, &id, secret(&headers), report)
        .await?;
    Ok(Json(response))
}

async fn tokens_for_server(
    State(api): State<Api>,
    Path(id): Path<String>,
    Json(request): Json<TokensRequest>,
) -> Result<Json<HadoopTokens>, Problem> {
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let issuing = services
        .servers
        .tokens_for_server(&caller, &id, &request.driver);
    found(issuing.await?)
}

async fn tokens_for_batch(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    headers: HeaderMap,
) -> Result<Json<HadoopTokens>, Problem> {
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let issuing = services
        .batches
        .tokens_for_batch(&caller, id, secret(&headers));
    found(issuing.await?)
}

/// A driver that gets no tokens asks the next coordinator.
fn found(tokens: Option<HadoopTokens>) -> Result<Json<HadoopTokens>, Problem> {
    let missing = || Problem::of_status(StatusCode::NOT_FOUND);
    tokens.map(Json).ok_or_else(missing)
}

/// The secret in a request; empty if there is none. No driver has an empty secret.
fn secret(headers: &HeaderMap) -> &str {
    let secret = headers.get(SECRET).and_then(|value| value.to_str().ok());
    secret.unwrap_or_default()
}

async fn report_of_batch(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    headers: HeaderMap,
    Json(report): Json<BatchDriverReport>,
) -> Result<Json<BatchDriverResponse>, Problem> {
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let handling = services
        .batches
        .on_batch_report(&caller, id, secret(&headers), report);
    Ok(Json(handling.await?))
}

async fn locks_of_batch(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    headers: HeaderMap,
    Json(report): Json<LockReport>,
) -> Result<Json<LockAnswer>, Problem> {
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let handling = services
        .batches
        .on_batch_locks(&caller, id, secret(&headers), &report);
    Ok(Json(handling.await?))
}

#[derive(Deserialize)]
struct LogOffset {
    offset: u64,
}

/// Stores a part of a batch's output. If this node lacks earlier bytes, it responds with 409 and the log's length. The
/// driver must continue from that position.
async fn log_of_batch(
    State(api): State<Api>,
    BatchPath(id): BatchPath,
    Query(LogOffset { mut offset }): Query<LogOffset>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let services = api.services();
    let mut body = request.into_body().into_data_stream();
    let mut data = BytesMut::new();
    loop {
        let part = body.try_next().await;
        let part = part.map_err(|_| Problem::cut_off_body())?;
        let is_last = part.is_none();
        data.extend_from_slice(&part.unwrap_or_default());
        if !is_last && data.len() < MIN_STORED_BYTES {
            continue;
        }
        let data = data.split().freeze();
        let end = offset + data.len() as u64;
        let caller = services.core.caller(Instant::now());
        let storing = services
            .batches
            .store_batch_log(&caller, id, secret(&headers), offset, data);
        let length = storing.await?;
        if length < offset {
            let body = Json(LogLength { length });
            return Ok((StatusCode::CONFLICT, Extension(KeepBody), body).into_response());
        }
        // A log that has reached its maximum length takes nothing more.
        if is_last || length < end {
            return Ok(Json(LogLength { length }).into_response());
        }
        offset = end;
    }
}

async fn file_of_batch(
    State(api): State<Api>,
    Path((id, name)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let id = id.parse();
    let id = id.map_err(|_| Problem::of_status(StatusCode::NOT_FOUND))?;
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let opening = services
        .batches
        .batch_file(&caller, id, secret(&headers), &name);
    let (length, content) = opening.await?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_LENGTH, length.to_string()),
    ];
    Ok((headers, Body::from_stream(content)).into_response())
}

async fn plugin(State(api): State<Api>) -> Response {
    let config = api.services().core.config();
    jar_in(&plugin::directory(&config)).await
}

async fn plugin_of_group(State(api): State<Api>, Path(name): Path<String>) -> Response {
    match plugin::group_directory(&api.services().core.config(), &name) {
        Some(directory) => jar_in(&directory).await,
        None => Problem::of_status(StatusCode::NOT_FOUND).into_response(),
    }
}

async fn jar_in(directory: &std::path::Path) -> Response {
    match tokio::fs::read(plugin::offered_jar(directory)).await {
        Ok(jar) => ([(header::CONTENT_TYPE, "application/java-archive")], jar).into_response(),
        Err(_) => Problem::of_status(StatusCode::NOT_FOUND).into_response(),
    }
}
