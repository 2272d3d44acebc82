//! All routes, with the layers around them.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::{get, post};
use http::StatusCode;
use libra_middleware::Middleware;
use tower_http::compression::CompressionLayer;

use super::layers::{authenticate, compress, cors, limits, observe, pages, problems, stale, trace};
use super::metrics::Metrics;
use super::problem::Problem;
use super::routes::{self, events, log, profile, result, statements};
use super::{Api, HttpOptions, actuator, drivers, issuer, mcp, openapi};
use crate::{Services, console};

/// Creates the routes of a node, with their own metrics.
pub fn router(services: Services, options: HttpOptions) -> Router {
    let metrics = Metrics::default();
    let middleware = Middleware::new(
        services.core.clone(),
        services.auth.clone(),
        metrics.registry(),
    );
    router_with(Api::new(middleware, services, options, metrics))
}

/// Creates the routes of a node, with metrics that other parts of the node share.
pub(super) fn router_with(api: Api) -> Router {
    let routes = Router::new()
        .merge(api_routes(&api))
        .merge(Router::from(actuator::routes()))
        .merge(openapi::routes())
        .merge(drivers::routes())
        .merge(Router::from(issuer::routes()))
        .merge(mcp::routes())
        .merge(console::open_routes())
        .fallback(not_found)
        .layer(from_fn_with_state(api.clone(), around_routes))
        .with_state(api.clone());
    // The routes are a fallback service, so that the layers also get requests that match no route.
    Router::new()
        .fallback_service(routes)
        .layer(from_fn_with_state(api, around_all))
        .layer(CompressionLayer::new().compress_when(compress::is_worth_it))
}

/// The API and the console, with a limit for concurrent requests.
fn api_routes(api: &Api) -> Router<Api> {
    Router::from(routes::routes())
        // Statements also have paths without their session.
        .route("/api/v1/statements/{jobId}", get(statements::get))
        .route("/api/v1/statements/{jobId}/result", get(result::get))
        .route("/api/v1/statements/{jobId}/events", get(events::get))
        .route("/api/v1/statements/{jobId}/profile", get(profile::get))
        .route("/api/v1/statements/{jobId}/log", get(log::get))
        .route(
            "/api/v1/statements/{jobId}/cancel",
            post(statements::cancel),
        )
        .merge(console::routes())
        .layer(from_fn_with_state(api.clone(), around_api))
}

// Each function below combines several middlewares into one axum layer, because each axum layer copies all layers
// inside it. The last line of a function is the outermost middleware, which sees a request first.

async fn around_api(State(api): State<Api>, request: Request, next: Next) -> Response {
    let next = |request| next.run(request);
    let next = |request| stale::stale_reads(&api, request, next);
    let next = |request| limits::concurrency(&api, request, next);
    authenticate::authenticate(&api, request, next).await
}

async fn around_routes(State(api): State<Api>, request: Request, next: Next) -> Response {
    let next = |request| next.run(request);
    let next = |request| console::explain_outage(&api, request, next);
    let next = |request| console::pages_to_login(request, next);
    let next = |request| trace::traced(request, next);
    let next = |request| observe::remember_route(request, next);
    let next = |request| limits::catch_panic(request, next);
    let next = |request| limits::deadline(&api, request, next);
    let next = |request| pages::foreign_pages(&api, request, next);
    limits::head(&api, request, next).await
}

async fn around_all(State(api): State<Api>, request: Request, next: Next) -> Response {
    let next = |request| next.run(request);
    let next = |request| console::as_pages(request, next);
    let next = |request| problems::problems(request, next);
    let next = |request| authenticate::negotiate(&api, request, next);
    let next = |request| cors::cors(&api, request, next);
    observe::observe(&api, request, next).await
}

async fn not_found(_: Request) -> Problem {
    Problem::of_status(StatusCode::NOT_FOUND)
}
