//! Health, liveness and readiness.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use axum::{Extension, Json};
use http::StatusCode;
use libra_service::ComponentHealth;
use serde::Serialize;
use serde_json::Value;

use super::JsonRequest;
use crate::Api;
use crate::layers::authenticate::RequestCredentials;
use crate::layers::observe::Arrival;
use crate::layers::problems::KeepBody;
use crate::layers::stale::mark_stale;

/// The health of this node.
#[derive(Debug, Serialize, utoipa::ToSchema)]
#[schema(as = Health)]
pub(crate) struct HealthView {
    /// `UP`, `DOWN` or `OUT_OF_SERVICE`.
    #[schema(example = "UP")]
    status: &'static str,
    /// Its components.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    components: BTreeMap<&'static str, ComponentView>,
}

impl HealthView {
    const UP: Self = Self {
        status: "UP",
        components: BTreeMap::new(),
    };
}

/// The health of a component.
#[derive(Debug, Serialize, utoipa::ToSchema)]
#[schema(as = Component)]
pub(crate) struct ComponentView {
    /// `UP`, `DOWN` or `OUT_OF_SERVICE`.
    #[schema(example = "UP")]
    status: &'static str,
    /// More details.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = Object)]
    details: BTreeMap<String, Value>,
}

impl From<ComponentHealth> for ComponentView {
    fn from(health: ComponentHealth) -> Self {
        Self {
            status: up_or_down(health.up),
            details: health.details,
        }
    }
}

fn up_or_down(up: bool) -> &'static str {
    if up { "UP" } else { "DOWN" }
}

fn answer(api: &Api, view: HealthView) -> Response {
    let status = if view.status == "UP" {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    mark_stale(api, (status, Extension(KeepBody), Json(view)))
}

/// Shows the health of this node and its components.
#[utoipa::path(get, path = "/actuator/health", operation_id = "getHealth", tag = "actuator", security(()), responses(
    (status = 200, description = "All components work", body = HealthView),
    (status = 503, description = "A component does not work", body = HealthView)
))]
pub(crate) async fn health(
    State(api): State<Api>,
    credentials: RequestCredentials,
    _: JsonRequest,
) -> Response {
    let health = api.services().cluster.health();
    // The status is public. The components need a valid credential.
    let is_known = credentials
        .for_diagnosis()
        .access(&api)
        .await
        .caller()
        .is_ok();
    let components = health.components.iter().filter(|_| is_known);
    let components = components.map(|(name, health)| (*name, health.clone().into()));
    let view = HealthView {
        status: up_or_down(health.up()),
        components: components.collect(),
    };
    answer(&api, view)
}

/// Shows whether the process works.
#[utoipa::path(get, path = "/actuator/health/liveness", operation_id = "getLiveness", tag = "actuator", security(()), responses(
    (status = 200, description = "The process works", body = HealthView)
))]
pub(crate) async fn liveness(State(api): State<Api>, _: JsonRequest) -> Response {
    answer(&api, HealthView::UP)
}

/// Shows whether this node accepts requests.
#[utoipa::path(get, path = "/actuator/health/readiness", operation_id = "getReadiness", tag = "actuator", security(()), responses(
    (status = 200, description = "The node accepts requests", body = HealthView),
    (status = 503, description = "The node does not accept requests", body = HealthView)
))]
pub(crate) async fn readiness(
    State(api): State<Api>,
    Extension(Arrival(arrival)): Extension<Arrival>,
    _: JsonRequest,
) -> Response {
    let caller = api.services().core.caller(arrival);
    let view = match api.services().cluster.ready(&caller).await {
        Ok(()) => HealthView::UP,
        Err(reason) => {
            let details = BTreeMap::from([("reason".to_owned(), Value::from(reason))]);
            let component = ComponentView {
                status: "OUT_OF_SERVICE",
                details,
            };
            HealthView {
                status: "OUT_OF_SERVICE",
                components: BTreeMap::from([("readinessState", component)]),
            }
        }
    };
    answer(&api, view)
}
