//! `…/{jobId}/events`: the events of a statement, as server-sent events.
//!
//! The id of an event contains the state of the statement: `rank:cancel:reset:tasks`. These are the number of the
//! state, whether the statement is being cancelled (0 or 1), the time of the session's last reset, and the number of
//! completed tasks. So any node can resume the stream after this event.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::str::FromStr;

use axum::extract::State;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::{Stream, stream};
use http::{HeaderMap, StatusCode};
use libra_proto::registry::StatementState;
use libra_proto::types::JobId;
use libra_service::{Caller, StatementSnapshot, Waiter};
use tokio::time::{Instant, timeout_at};

use super::{AnyHead, present, unbuffered};
use crate::extract::StatementPath;
use crate::extract::accept::{EVENTS, negotiate};
use crate::extract::headers::LAST_EVENT_ID;
use crate::problem::Problem;
use crate::{Api, OpenStream};

/// One event of the stream. Each field is a line of the event.
#[derive(utoipa::ToSchema)]
#[schema(as = Event)]
#[expect(dead_code, reason = "only the document speaks of it")]
pub(crate) struct EventBody {
    /// How far the statement is, for `Last-Event-ID`.
    #[schema(example = "2:0:0:3")]
    id: String,
    /// What happened.
    #[schema(pattern = "^(state|progress|session-reset|end)$", example = "progress")]
    event: String,
    /// The statement without rows: a `Statement` as JSON.
    data: String,
}

/// Streams the events of a statement: `state`, `progress`, `session-reset`, `end`.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/events",
    operation_id = "followStatement", tag = "statements",
    params(
        ("Last-Event-ID" = Option<String>, Header, description = "Continue after this event"),
    ),
    responses(
        (status = 200, description = "Events; `data` is a Statement without rows",
            body = EventBody, content_type = "text/event-stream"),
        (status = 204, description = "The event `end` was already sent: do not reconnect"),
        (status = 404, description = "No such statement"),
        (status = 429, description = "Too many open streams, in total or for this user"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    negotiate(head.headers(), &[EVENTS])?;
    head.query(&[]).finish()?;
    let seen = last_event_id(head.headers())?;
    let caller = head.caller(&api);
    let (services, session) = (api.services(), path.session.as_ref());
    let snapshot = services
        .statements
        .statement(&caller, path.job, session)
        .await?;
    if seen.is_some_and(|position| position.rank == Position::END) {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let open = api.open_stream(&caller)?;
    let events = EventStream {
        waiter: services.statements.waiter(path.job),
        job: path.job,
        seen: seen.unwrap_or_else(|| Position::before(&snapshot)),
        reconnecting: false,
        queue: VecDeque::new(),
        until: Instant::now() + api.options().stream_lifetime,
        ended: false,
        open,
        api: api.clone(),
        reader: caller,
    };
    let alive = KeepAlive::new()
        .interval(api.options().keep_alive_interval)
        .text("alive");
    let events = Sse::new(follow(events)).keep_alive(alive);
    Ok(unbuffered(events))
}

fn last_event_id(headers: &HeaderMap) -> Result<Option<Position>, Problem> {
    let Some(value) = headers.get(LAST_EVENT_ID) else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or("?");
    let wrong = |()| {
        let allowed = "the id of an event of this stream";
        Problem::invalid("Last-Event-ID", text, allowed)
    };
    text.parse().map(Some).map_err(wrong)
}

/// A position in a statement's stream of events, which is also the id of the event at this position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Position {
    rank: u8,
    cancel: bool,
    reset_ms: u64,
    tasks: u64,
}

impl Position {
    /// Value of `rank` before the first event.
    const NOTHING: u8 = 0;
    const QUEUED: u8 = 1;
    const RUNNING: u8 = 2;
    const ENDED: u8 = 3;
    /// Value of `rank` after the event `end`.
    const END: u8 = 4;

    /// The position before the first event. Earlier session resets are not reported.
    fn before(snapshot: &StatementSnapshot) -> Self {
        Self {
            rank: Self::NOTHING,
            cancel: false,
            reset_ms: snapshot.reset_ms,
            tasks: 0,
        }
    }

    fn of(snapshot: &StatementSnapshot) -> Self {
        let rank = match snapshot.record.state() {
            StatementState::Unspecified | StatementState::Queued => Self::QUEUED,
            StatementState::Running => Self::RUNNING,
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled => {
                Self::ENDED
            }
        };
        Self {
            rank,
            cancel: snapshot.record.cancel_requested_at_ms != 0,
            reset_ms: snapshot.reset_ms,
            tasks: snapshot.live.progress.map_or(0, |p| p.completed_tasks),
        }
    }

    fn id(self) -> String {
        let cancel = u8::from(self.cancel);
        format!("{}:{cancel}:{}:{}", self.rank, self.reset_ms, self.tasks)
    }
}

impl FromStr for Position {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let parts: Vec<&str> = text.split(':').collect();
        let [rank, cancel, reset_ms, tasks] = parts.as_slice() else {
            return Err(());
        };
        let rank = rank.parse().ok().filter(|r| (1..=Self::END).contains(r));
        Ok(Self {
            rank: rank.ok_or(())?,
            cancel: match *cancel {
                "0" => false,
                "1" => true,
                _ => return Err(()),
            },
            reset_ms: reset_ms.parse().map_err(|_| ())?,
            tasks: tasks.parse().map_err(|_| ())?,
        })
    }
}

/// Returns the events between two positions, each with its name and position. If `repeats_state` is true, `state` is
/// sent again, although the position has not changed.
fn events_between(
    seen: Position,
    now: Position,
    repeats_state: bool,
) -> Vec<(&'static str, Position)> {
    let mut events = Vec::new();
    if now.reset_ms > seen.reset_ms {
        let position = Position {
            reset_ms: now.reset_ms,
            ..seen
        };
        events.push(("session-reset", position));
    }
    if now.rank > seen.rank || (now.cancel && !seen.cancel) || repeats_state {
        events.push((
            "state",
            Position {
                tasks: seen.tasks.min(now.tasks),
                ..now
            },
        ));
    }
    if now.tasks > seen.tasks {
        events.push(("progress", now));
    }
    if now.rank == Position::ENDED {
        events.push((
            "end",
            Position {
                rank: Position::END,
                ..now
            },
        ));
    }
    events
}

/// The stream of events for one client.
struct EventStream {
    api: Api,
    waiter: Waiter,
    job: JobId,
    seen: Position,
    reconnecting: bool,
    queue: VecDeque<Event>,
    until: Instant,
    ended: bool,
    open: OpenStream,
    reader: Caller,
}

fn follow(events: EventStream) -> impl Stream<Item = Result<Event, Infallible>> {
    stream::unfold(events, |mut events| async move {
        let event = events.next().await?;
        Some((Ok(event), events))
    })
}

impl EventStream {
    async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Some(event);
            }
            if self.ended {
                return None;
            }
            self.queue_events().await?;
            if self.queue.is_empty() {
                self.wait().await?;
            }
        }
    }

    /// Queues the events that the client has not received yet. `None` if the statement no longer exists.
    async fn queue_events(&mut self) -> Option<()> {
        let _held = &self.open;
        let services = self.api.services();
        let glance = services.statements.local_statement(self.job, None).ok()?;
        if self.events_until(&glance).is_empty() {
            return Some(());
        }
        let caller = services.core.caller(Instant::now()).with_stale_reads(true);
        let mut snapshot = services
            .statements
            .statement(&caller, self.job, None)
            .await
            .ok()?;
        self.reader.hide_causes([&mut snapshot]);
        let events = self.events_until(&snapshot);
        let view = present::statement(&self.reader, &snapshot).ok()?;
        for (name, position) in events {
            let event = Event::default().event(name).id(position.id());
            self.queue.push_back(event.json_data(&view).ok()?);
            self.seen = position;
        }
        self.reconnecting = is_reconnecting(&snapshot);
        self.ended = snapshot.has_ended();
        Some(())
    }

    fn events_until(&self, snapshot: &StatementSnapshot) -> Vec<(&'static str, Position)> {
        let now = Position::of(snapshot);
        let reconnecting = is_reconnecting(snapshot);
        let repeats_state = now.rank == Position::RUNNING && reconnecting != self.reconnecting;
        events_between(self.seen, now, repeats_state)
    }

    /// Waits for a change of the statement. `None` if the stream must end. The client then reconnects.
    async fn wait(&mut self) -> Option<()> {
        let services = self.api.services();
        tokio::select! {
            changed = timeout_at(self.until, self.waiter.changed()) => {
                changed.ok()?.ok()
            }
            () = services.core.drained() => None,
        }
    }
}

fn is_reconnecting(snapshot: &StatementSnapshot) -> bool {
    let reconnects = snapshot.is_reconnecting();
    reconnects && snapshot.record.state() == StatementState::Running
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(rank: u8, tasks: u64) -> Position {
        Position {
            rank,
            cancel: false,
            reset_ms: 0,
            tasks,
        }
    }

    fn names(seen: Position, now: Position) -> Vec<&'static str> {
        events_between(seen, now, false)
            .into_iter()
            .map(|(name, _)| name)
            .collect()
    }

    #[test]
    fn only_well_formed_event_ids_are_parsed() {
        let position = Position {
            rank: 2,
            cancel: true,
            reset_ms: 17,
            tasks: 5,
        };
        assert_eq!(position.id().parse(), Ok(position));
        for bad in [
            "",
            "x",
            "0:0:0:0",
            "5:0:0:0",
            "1:0:0",
            "1:0:0:0:0",
            "1:0:-1:0",
            "1:x:0:0",
            "1::0:0",
        ] {
            assert_eq!(bad.parse::<Position>(), Err(()), "{bad}");
        }
    }

    #[test]
    fn each_change_of_a_statement_emits_its_events_once() {
        assert_eq!(names(position(0, 0), position(1, 0)), ["state"]);
        assert_eq!(names(position(1, 0), position(2, 3)), ["state", "progress"]);
        assert_eq!(names(position(2, 3), position(2, 4)), ["progress"]);
        assert_eq!(names(position(2, 4), position(2, 4)), [""; 0]);
        assert_eq!(
            names(position(2, 4), position(2, 0)),
            [""; 0],
            "another node sees no progress"
        );
        assert_eq!(names(position(2, 4), position(3, 0)), ["state", "end"]);
        assert_eq!(
            names(position(3, 0), position(3, 0)),
            ["end"],
            "cut off between the two"
        );
        let reset = Position {
            reset_ms: 9,
            ..position(3, 0)
        };
        assert_eq!(
            names(position(1, 0), reset),
            ["session-reset", "state", "end"]
        );
        let cancel = Position {
            cancel: true,
            ..position(2, 0)
        };
        assert_eq!(names(position(2, 0), cancel), ["state"]);
        assert_eq!(names(cancel, cancel), [""; 0]);
    }

    #[test]
    fn resuming_after_any_event_returns_all_later_events() {
        let now = Position {
            cancel: true,
            reset_ms: 9,
            ..position(3, 7)
        };
        let all = events_between(position(0, 0), now, false);
        for (at, (_, seen)) in all.iter().enumerate() {
            let rest = &all[at + 1..];
            if seen.rank == Position::END {
                assert!(rest.is_empty());
            } else {
                assert_eq!(events_between(*seen, now, false), rest);
            }
        }
    }
}
