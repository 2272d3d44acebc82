//! Streams the events of the cluster to readers. Each reader chooses the position after which its stream starts.
//!
//! **Invariant:** a node buffers no events for a single reader. Each reader takes them, at its own speed, from the
//! events that the node keeps for all. If events are deleted before a reader has received them, the reader's stream
//! ends with an error.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::admin::watch_events_request::Begin;
use libra_proto::admin::{WatchEventsRequest, WatchEventsResponse};
use libra_proto::events::{Event, EventKind, Position};
use libra_proto::secrets;
use libra_raft::{Events, EventsError};
use tokio::time::{Instant, sleep_until};

use crate::{Caller, ClusterService, Core, ErrorCode, Held, Limit, ServiceError};

/// Maximum number of events that a reader takes from the log in one step.
const PAGE_SIZE: usize = 256;
/// Time without an event after which the reader receives a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

impl ClusterService {
    /// Streams the events of the cluster that match the filter.
    ///
    /// # Errors
    /// When the position in the filter is not valid, too many event streams are open on this node, or there is no
    /// leader.
    pub async fn watch_events(
        &self,
        caller: &Caller,
        mut filter: WatchEventsRequest,
    ) -> Result<EventReader, ServiceError> {
        caller.may_observe()?;
        let held = self
            .core
            .holder(caller.identity())
            .hold(Limit::Streams, 1)?;
        self.core.catch_up(caller).await?;
        if let Ok(name) = filter.session_id.parse() {
            let id = self.statements.sessions.resolve_session(caller, &name);
            // Events outlive their session. Once the session is deleted, the filter must have its full id.
            if self.core.view(|registry| registry.session(&id).is_some()) {
                filter.session_id = id.to_string();
            }
        }
        let events = self.core.registry.handle.events();
        let position = match filter.begin {
            Some(Begin::After(position)) => position,
            Some(Begin::Oldest(true)) => events.oldest(),
            _ => events.newest(),
        };
        // Reads one event, so that an invalid position is an error of this call, not of the stream.
        let expired = |error| read_error(error, ErrorCode::EventsExpired);
        events.after(position, 1).map_err(expired)?;
        Ok(EventReader {
            core: self.core.clone(),
            end: filter.stored_only.then(|| events.newest()),
            events,
            position,
            filter,
            unread: VecDeque::new(),
            heartbeat_at: Instant::now() + HEARTBEAT_INTERVAL,
            _held: held,
        })
    }
}

/// A stream of events for one reader.
pub struct EventReader {
    core: Arc<Core>,
    events: Events,
    /// All events up to this position were read from `events`. Some of them may still be in `unread`.
    position: Position,
    /// The stream ends when it has reached this position. `None` = never.
    end: Option<Position>,
    filter: WatchEventsRequest,
    unread: VecDeque<Event>,
    heartbeat_at: Instant,
    _held: Held,
}

impl EventReader {
    /// Waits for the next event, and returns the event and its position. After 15 s without an event, returns only the
    /// position, as a heartbeat. `None` is the end of a stream with `stored_only`. The stream must end after an error.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn next(&mut self) -> Result<Option<WatchEventsResponse>, ServiceError> {
        loop {
            if let Some(event) = self.unread.pop_front() {
                self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
                return Ok(Some(WatchEventsResponse {
                    position: event.position,
                    event: Some(secrets::redact_event(&event).into_owned()),
                }));
            }
            let order = |it: Position| (it.index, it.ordinal);
            if self
                .end
                .is_some_and(|end| order(self.position) >= order(end))
            {
                return Ok(None);
            }
            let page = self.events.after(self.position, PAGE_SIZE);
            let page = page.map_err(|error| read_error(error, ErrorCode::ReaderTooSlow))?;
            if page.reached != self.position {
                self.position = page.reached;
                self.unread = page
                    .events
                    .into_iter()
                    .filter(|it| self.is_wanted(it))
                    .collect();
                continue;
            }
            tokio::select! {
                () = self.events.wait_beyond(self.position) => {}
                () = sleep_until(self.heartbeat_at) => {
                    self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
                    return Ok(Some(WatchEventsResponse { position: Some(self.position), event: None }));
                }
                () = self.core.drained() => {
                    let message =
                        "this node is shutting down: resume on another node from the last position received";
                    return Err(ServiceError::new(ErrorCode::Draining, message));
                }
            }
        }
    }

    fn is_wanted(&self, event: &Event) -> bool {
        let Some(kind) = &event.kind else {
            return false;
        };
        let number = kind.kind();
        let is_frequent = matches!(
            number,
            EventKind::StatementAccepted | EventKind::StatementStarted
        );
        let wanted = &self.filter.kinds;
        let session = self.filter.session_id.as_str();
        (if wanted.is_empty() {
            !is_frequent
        } else {
            wanted.contains(&number.into())
        }) && (session.is_empty() || kind.session_id() == Some(session))
    }
}

/// Converts an error of reading events into the error for the client. `code` is used if the events were deleted.
fn read_error(error: EventsError, code: ErrorCode) -> ServiceError {
    match error {
        EventsError::Expired { oldest } => ServiceError::new(code, error.to_string())
            .with("oldest_index", oldest.index)
            .with("oldest_ordinal", oldest.ordinal),
        EventsError::Ahead { applied } => {
            ServiceError::new(ErrorCode::EventsAhead, error.to_string())
                .with("applied_index", applied)
        }
    }
}
