//! The OpenAPI document, generated from the handlers and the models, and the Swagger page.
//!
//! **Invariant:** facts about many routes, such as the format of ids and the common error responses, are defined once
//! here and not at each handler.

mod examples;
mod parameters;

use std::sync::Arc;

use axum::extract::Path;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::{StatusCode, header};
use libra_service::ServiceError;
use utoipa::OpenApi;
use utoipa::openapi::path::Operation;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{self, PathItem, RefOr};
use utoipa_axum::router::OpenApiRouter;
use utoipa_swagger_ui::{Config, SwaggerFile};

use super::problem::{PROBLEM_JSON, Problem, ProblemBody};
use super::{Api, actuator, issuer, routes};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Libra",
        description = "Runs SQL statements in parallel on Spark Connect, even if a coordinator \
                       fails. A proxy or an administrator can run a request as another user: set the header \
                       `X-Libra-User` or the query parameter `doAs`."
    ),
    components(schemas(ProblemBody))
)]
struct Document;

// Error responses that any route can return.
const COMMON_RESPONSES: [(&str, &str); 11] = [
    ("400", "The request is not valid"),
    ("401", "No valid credential, where authentication is on"),
    ("403", "The caller may not do this"),
    ("404", "Not found"),
    ("406", "No acceptable format"),
    ("414", "The URI is too long"),
    (
        "429",
        "Too many concurrent requests, in total or for this user",
    ),
    ("431", "The headers are too long"),
    ("500", "Internal error"),
    ("503", "No leader, or the node is shutting down"),
    ("504", "The request took too long"),
];

/// Statuses of the responses that have the header `Retry-After`.
const RETRYABLE: [&str; 2] = ["429", "503"];

/// Creates the OpenAPI document of all routes.
fn full_document() -> openapi::OpenApi {
    let routes = OpenApiRouter::<Api>::with_openapi(Document::openapi());
    let routes = routes.merge(routes::routes()).merge(actuator::routes());
    let mut document = routes.merge(issuer::routes()).into_openapi();
    let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    let components = document.components.get_or_insert_default();
    components.add_security_scheme("token", bearer);
    for (schema, field) in routes::message::GRPC_ONLY {
        if let Some(RefOr::T(openapi::Schema::Object(schema))) = components.schemas.get_mut(schema)
        {
            schema.properties.remove(field);
            schema.required.retain(|it| it != field);
        }
    }
    document.security = Some(vec![SecurityRequirement::new("token", [""; 0])]);
    let paths = &mut document.paths.paths;
    for (path, item) in paths.iter_mut() {
        for (method, operation) in operations(item) {
            complete(path, method, operation);
        }
    }
    let short: Vec<_> = paths
        .iter()
        .filter_map(|(path, item)| without_session(path, item))
        .collect();
    paths.extend(short);
    document
}

/// Adds the parts that are not defined at the handler: common responses, formats and examples.
fn complete(path: &str, method: &str, operation: &mut Operation) {
    let responses = &mut operation.responses.responses;
    // Even a route without a body can return 413, because it reads the body to check that it is empty.
    let too_long = (method != "GET").then_some(("413", "Body too long"));
    let not_json = operation
        .request_body
        .as_ref()
        .filter(|_| path.starts_with("/api/"))
        .map(|_| ("415", "The body is not JSON"));
    for (status, description) in COMMON_RESPONSES.into_iter().chain(too_long).chain(not_json) {
        responses
            .entry(status.to_owned())
            .or_insert_with(|| RefOr::T(openapi::Response::new(description)));
    }
    for (status, response) in responses {
        let RefOr::T(response) = response else {
            continue;
        };
        if status.as_str() >= "400" && response.content.is_empty() {
            let schema = openapi::Ref::from_schema_name("Problem");
            let content = openapi::ContentBuilder::new().schema(Some(schema)).build();
            response
                .content
                .insert(PROBLEM_JSON.to_owned(), content.into());
        }
        if RETRYABLE.contains(&status.as_str()) {
            let wait = openapi::HeaderBuilder::new()
                .schema(Some(openapi::Object::with_type(openapi::Type::Integer)))
                .description(Some("Seconds to wait before trying again"))
                .build();
            let headers = &mut response.headers;
            headers.insert("Retry-After".to_owned(), RefOr::T(wait));
        }
    }
    parameters::add_common(path, method, operation);
    parameters::add_conditions(path, method, operation);
    parameters::constrain(path, operation);
    examples::put(path, method, operation);
}

/// If `path` names both a session and a statement, returns the path without the session, and the documentation of that
/// shorter path. `None` for other paths.
fn without_session(path: &str, item: &PathItem) -> Option<(String, PathItem)> {
    let rest = path.strip_prefix("/api/v1/sessions/{sessionId}/statements/{jobId}")?;
    let mut item = item.clone();
    for (_, operation) in operations(&mut item) {
        if let Some(parameters) = &mut operation.parameters {
            parameters.retain(|p| !matches!(p, RefOr::T(p) if p.name == "sessionId"));
        }
        let id = operation.operation_id.take().unwrap_or_default();
        operation.operation_id = Some(format!("{id}ByJob"));
    }
    Some((format!("/api/v1/statements/{{jobId}}{rest}"), item))
}

fn operations(item: &mut PathItem) -> impl Iterator<Item = (&'static str, &mut Operation)> {
    let all = [
        ("GET", &mut item.get),
        ("PUT", &mut item.put),
        ("POST", &mut item.post),
        ("PATCH", &mut item.patch),
        ("DELETE", &mut item.delete),
    ];
    all.into_iter()
        .filter_map(|(method, operation)| Some((method, operation.as_mut()?)))
}

/// The routes of the OpenAPI document and of the Swagger page.
pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/api-docs", get(document))
        .route("/swagger-ui", get(page))
        .route("/swagger-ui/", get(page))
        .route("/swagger-ui/{file}", get(file))
}

async fn document(_: actuator::JsonRequest) -> Json<openapi::OpenApi> {
    Json(full_document())
}

async fn page() -> Result<Response, Problem> {
    let file = embedded("index.html")?;
    let html = String::from_utf8_lossy(&file.bytes);
    // The page uses relative URLs, which would be wrong for `/swagger-ui` without a slash at the end.
    Ok(Html(html.replace("<head>", r#"<head><base href="/swagger-ui/">"#)).into_response())
}

async fn file(Path(name): Path<String>) -> Result<Response, Problem> {
    let file = embedded(&name)?;
    let kind = [(header::CONTENT_TYPE, file.content_type)];
    Ok((kind, file.bytes.into_owned()).into_response())
}

fn embedded(name: &str) -> Result<SwaggerFile<'static>, Problem> {
    let config = Arc::new(Config::from("/api-docs"));
    let found = utoipa_swagger_ui::serve(name, config).map_err(ServiceError::internal)?;
    found.ok_or_else(|| Problem::of_status(StatusCode::NOT_FOUND))
}
