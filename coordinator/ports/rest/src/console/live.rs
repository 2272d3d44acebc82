//! Handles requests from open pages: a stream of change events, and a check whether a node is ready.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures::stream;
use http::{StatusCode, header};
use tokio::time::{Instant, sleep, timeout};

use super::page::Visit;
use crate::Api;
use crate::problem::Problem;
use crate::routes::unbuffered;

/// Minimum time between two events.
const MIN_EVENT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time between two events. Some data changes without a registry event, and a page that gets no events assumes
/// that the node is down.
const MAX_EVENT_INTERVAL: Duration = Duration::from_secs(10);

/// Sends an event `change` when the page should refresh.
pub(super) async fn follow(visit: Visit) -> Result<Response, Problem> {
    let open = visit.api.open_stream(&visit.caller)?;
    let changes = visit.api.services().core.changes(visit.caller);
    let diagnostics = visit.api.services().cluster.diagnostics_changes();
    // The first event is sent at once, to confirm the connection.
    let state = (changes, diagnostics, open, Duration::ZERO);
    let events = stream::unfold(
        state,
        |(mut changes, mut diagnostics, open, pause)| async move {
            if !pause.is_zero() {
                sleep(pause).await;
                tokio::select! {
                    biased;
                    change = timeout(MAX_EVENT_INTERVAL, changes.next()) => if let Ok(None) = change {
                        return None;
                    },
                    () = diagnostics.next() => {}
                }
            }
            let event = Event::default().event("change").data("now");
            Some((
                Ok::<_, Infallible>(event),
                (changes, diagnostics, open, MIN_EVENT_INTERVAL),
            ))
        },
    );
    Ok(unbuffered(Sse::new(events)))
}

/// Returns whether this node accepts requests. Pages of other nodes call this too, hence the CORS header.
pub(super) async fn ready(State(api): State<Api>) -> Response {
    let caller = api.services().core.caller(Instant::now());
    let status = match api.services().cluster.ready(&caller).await {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    (status, [(header::ACCESS_CONTROL_ALLOW_ORIGIN, "*")]).into_response()
}
