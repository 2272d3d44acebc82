//! What a browser gets in place of a page while this node knows no leader: the problems, and the state of the nodes.

use axum::extract::Request;
use axum::response::Response;
use http::Method;
use libra_doctor::LOCAL_TOKEN_CHECK;
use libra_service::ErrorCode;
use maud::html;

use super::page::error_page;
use super::problems::is_page;
use super::servers::nodes;
use crate::Api;
use crate::layers::authenticate::RequestCredentials;
use crate::problem::Problem;
use crate::routes::cluster::cluster;

/// Adds a diagnosis to the error `no-leader` of a page, if the node's own copy of the registry accepts the credential.
pub(crate) async fn explain_outage<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    if request.method() != Method::GET || !is_page(&request) {
        return next(request).await;
    }
    let (parts, body) = request.into_parts();
    let credentials = RequestCredentials::of(&parts).for_diagnosis();
    let response = next(Request::from_parts(parts, body)).await;
    let problem = response.extensions().get::<Problem>();
    if problem.is_none_or(|it| it.code() != ErrorCode::NoLeader) {
        return response;
    }
    let Ok(caller) = credentials.access(api).await.caller() else {
        return response;
    };
    let (diagnostics, status) = (
        api.services().cluster.diagnostics(&caller).await,
        api.services().cluster.cluster(),
    );
    let content = html! {
        section.problem role="alert" {
            h1 { "No leader" }
            p { "Node " (status.node_id) " cannot find a leader, so it accepts no work and shows no statements." }
            @if status.checks_tokens_locally { p.muted { "Tokens are " (LOCAL_TOKEN_CHECK) "." } }
            p { a href="" { "Try again" } }
        }
        section { h2 { "Libra's nodes, as this node sees them" } (nodes(&cluster(status).nodes)) }
    };
    error_page(response, "No leader", &diagnostics, &content)
}
