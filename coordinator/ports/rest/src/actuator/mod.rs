//! Health and metrics, compatible with Spring Boot's actuator.
//!
//! **Invariant:** responses come from this node without waiting, even if the cluster or Spark does not work. Only the
//! readiness check can wait, up to the request's deadline.

pub(crate) mod health;
pub(crate) mod measurements;

use axum::Json;
use axum::extract::{FromRequestParts, State};
use axum::http::Uri;
use axum::response::Response;
use http::request::Parts;
use http::{HeaderMap, header};
use libra_doctor::LOCAL_TOKEN_CHECK;
use libra_service::ServiceError;
use prometheus::TextEncoder;
use serde_json::json;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::extract::Query;
use super::extract::accept::{JSON, negotiate};
use super::layers::authenticate::RequestCredentials;
use super::layers::stale::mark_stale;
use super::problem::Problem;

/// The media type of Spring Boot's actuator.
const ACTUATOR_JSON: &str = "application/vnd.spring-boot.actuator.v3+json";
const PROMETHEUS_TEXT: &str = "text/plain";

/// The actuator's routes, each with its documentation.
pub(crate) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(index))
        .routes(routes!(health::health))
        .routes(routes!(health::liveness))
        .routes(routes!(health::readiness))
        .routes(routes!(measurements::metric_names))
        .routes(routes!(measurements::metric))
        .routes(routes!(prometheus_text))
}

/// A request that accepts JSON, and has no query parameter but `stale`.
pub(crate) struct JsonRequest;

impl<S: Send + Sync> FromRequestParts<S> for JsonRequest {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        negotiate(&parts.headers, &[JSON, ACTUATOR_JSON])?;
        Query::of_read(&parts.uri, &[]).finish().map(|()| Self)
    }
}

/// The actuator's endpoints.
#[utoipa::path(get, path = "/actuator", operation_id = "actuator", tag = "actuator", security(()), responses(
    (status = 200, description = "Links to the endpoints", body = Object)
))]
pub(crate) async fn index(State(api): State<Api>, _: JsonRequest) -> Response {
    let link = |path: &str| json!({ "href": format!("/actuator{path}"), "templated": false });
    let metric = json!({ "href": "/actuator/metrics/{name}", "templated": true });
    let response = Json(json!({ "_links": {
        "self": link(""),
        "health": link("/health"),
        "health-liveness": link("/health/liveness"),
        "health-readiness": link("/health/readiness"),
        "metrics": link("/metrics"),
        "metrics-name": metric,
        "prometheus": link("/prometheus"),
    }}));
    mark_stale(&api, response)
}

/// Checks that the sender may read metrics: only admins and viewers may, unless the configuration opens metrics to
/// all.
async fn may_measure(api: &Api, credentials: &RequestCredentials) -> Result<(), Problem> {
    if api.services().core.options().config.security.open_metrics {
        return Ok(());
    }
    let access = credentials.for_diagnosis().access(api).await;
    let may_observe = access.caller().and_then(|caller| caller.may_observe());
    Ok(may_observe.inspect_err(|error| access.record_error(error))?)
}

/// All metrics in Prometheus' text form.
#[utoipa::path(get, path = "/actuator/prometheus", operation_id = "getPrometheusText", tag = "actuator", responses(
    (status = 200, description = "All metrics", body = String, content_type = "text/plain")
))]
pub(crate) async fn prometheus_text(
    State(api): State<Api>,
    credentials: RequestCredentials,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    negotiate(&headers, &[PROMETHEUS_TEXT])?;
    may_measure(&api, &credentials).await?;
    Query::of_read(&uri, &[]).finish()?;
    let text = TextEncoder::new().encode_to_string(&measurements::families(&api));
    let mut text = text.map_err(ServiceError::internal)?;
    let services = api.services();
    if services.core.leader().is_none() && services.auth.requires_authentication() {
        text.push_str(&format!("# Tokens are {LOCAL_TOKEN_CHECK}.\n"));
    }
    let kind = "text/plain; version=0.0.4; charset=utf-8";
    let response = ([(header::CONTENT_TYPE, kind)], text);
    Ok(mark_stale(&api, response))
}
