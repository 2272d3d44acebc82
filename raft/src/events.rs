//! Keeps the newest events for operators. The events are derived from the applied log, so every node has the same
//! events at the same positions.
//!
//! **Invariant:** memory is bounded, and publishing never waits for a reader. A reader gets all events after its
//! position, or an error if some of them were dropped.

use std::collections::VecDeque;
use std::sync::Arc;

use libra_proto::events::{Event, Position};
use parking_lot::Mutex;
use prost::Message;
use thiserror::Error;
use tokio::sync::watch;

/// Maximum number and maximum total size of the events that are kept.
const MAX_EVENTS: usize = 50_000;
const MAX_EVENT_BYTES: usize = 16 << 20;

/// Greater than the ordinal of any event. An ordinal is the number of an event within its log entry. So a position
/// with `LAST_ORDINAL` comes after all events of its log entry.
const LAST_ORDINAL: u32 = u32::MAX;

/// Why events cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum EventsError {
    /// Events after the requested position were dropped, or this node never had them.
    #[error("the events after {}/{} are no longer stored", oldest.index, oldest.ordinal)]
    Expired {
        /// The oldest position from which events can be read.
        oldest: Position,
    },
    /// The requested position is ahead of what this node has applied of the log.
    #[error("this node has applied the log only up to index {applied}")]
    Ahead {
        /// Index of the last log entry that this node has applied.
        applied: u64,
    },
}

/// A page of events.
#[derive(Debug, Clone)]
pub struct EventPage {
    /// The events, in the order of the log.
    pub events: Vec<Event>,
    /// The position from which to read the next page.
    pub reached: Position,
}

/// The newest events of this node.
#[derive(Debug)]
pub(crate) struct EventLog {
    buffer: Mutex<EventBuffer>,
    /// Index of the last log entry that this node has applied.
    reached: watch::Sender<u64>,
    max_events: usize,
}

#[derive(Debug)]
struct EventBuffer {
    events: VecDeque<EncodedEvent>,
    bytes: usize,
    /// `events` contains all events after this position.
    oldest: Position,
    /// Index of the last log entry that this node has applied. Readers that hold the lock use this index instead of
    /// `EventLog::reached`, because this index is consistent with `events`.
    applied: u64,
}

/// The buffer stores events as Protobuf bytes, because [`MAX_EVENT_BYTES`] limits their encoded size. Decoded events
/// are larger.
#[derive(Debug, Clone)]
struct EncodedEvent {
    position: Position,
    bytes: Arc<[u8]>,
}

impl EventLog {
    /// Creates an empty event log. `applied` is the index of the last applied log entry.
    pub(crate) fn new(applied: u64) -> Self {
        Self::keeping(applied, MAX_EVENTS)
    }

    fn keeping(applied: u64, max_events: usize) -> Self {
        Self {
            buffer: Mutex::new(EventBuffer::empty(applied)),
            reached: watch::Sender::new(applied),
            max_events,
        }
    }

    /// Adds the events of newly applied log entries. `applied` is the index of the last one.
    pub(crate) fn publish(&self, events: Vec<Event>, applied: u64) {
        {
            let mut buffer = self.buffer.lock();
            for event in events {
                let (position, bytes) = (position(&event), event.encode_to_vec().into());
                let encoded = EncodedEvent { position, bytes };
                buffer.bytes += encoded.bytes.len();
                buffer.events.push_back(encoded);
            }
            buffer.applied = applied;
            buffer.drop_oldest(self.max_events);
        }
        self.reached.send_replace(applied);
    }

    /// Drops all events, because a snapshot has replaced the registry. `applied` is the snapshot's log index.
    pub(crate) fn replaced(&self, applied: u64) {
        *self.buffer.lock() = EventBuffer::empty(applied);
        self.reached.send_replace(applied);
    }
}

impl EventBuffer {
    fn empty(applied: u64) -> Self {
        Self {
            events: VecDeque::new(),
            bytes: 0,
            oldest: end_of_entry(applied),
            applied,
        }
    }

    fn drop_oldest(&mut self, max_events: usize) {
        while self.events.len() > max_events || self.bytes > MAX_EVENT_BYTES {
            let Some(oldest) = self.events.pop_front() else {
                return;
            };
            self.bytes = self.bytes.saturating_sub(oldest.bytes.len());
            self.oldest = oldest.position;
        }
    }
}

/// Reads the events of this node. All clones read from the same event log.
#[derive(Debug, Clone)]
pub struct Events(pub(crate) Arc<EventLog>);

impl Events {
    /// Returns up to `max_events` events that follow the position `after`.
    pub fn after(&self, after: Position, max_events: usize) -> Result<EventPage, EventsError> {
        let buffer = self.0.buffer.lock();
        if order(after) < order(buffer.oldest) {
            let oldest = buffer.oldest;
            return Err(EventsError::Expired { oldest });
        }
        if after.index > buffer.applied {
            let applied = buffer.applied;
            return Err(EventsError::Ahead { applied });
        }
        let kept = &buffer.events;
        let from = kept.partition_point(|event| order(event.position) <= order(after));
        let left = kept.len().saturating_sub(from);
        let page: Vec<_> = kept.range(from..).take(max_events).cloned().collect();
        let reached = match page.last() {
            Some(last) if page.len() < left => last.position,
            Some(_) | None => end_of_entry(buffer.applied),
        };
        // Decoding must not delay `publish`. It cannot fail, because `publish` has encoded these bytes.
        drop(buffer);
        let decode = |event: &EncodedEvent| Event::decode(&*event.bytes);
        let events = page.iter().flat_map(decode).collect();
        Ok(EventPage { events, reached })
    }

    /// The oldest position from which events can be read.
    pub fn oldest(&self) -> Position {
        self.0.buffer.lock().oldest
    }

    /// The position after all events so far.
    pub fn newest(&self) -> Position {
        end_of_entry(self.0.buffer.lock().applied)
    }

    /// Waits until this node has applied a log entry that comes after `position`.
    pub async fn wait_beyond(&self, position: Position) {
        let mut reached = self.0.reached.subscribe();
        // There is no error, because the sender lives as long as `self`.
        let _ = reached.wait_for(|index| *index > position.index).await;
    }
}

fn position(event: &Event) -> Position {
    event.position.unwrap_or_default()
}

fn order(position: Position) -> (u64, u32) {
    (position.index, position.ordinal)
}

fn end_of_entry(index: u64) -> Position {
    Position {
        index,
        ordinal: LAST_ORDINAL,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use libra_proto::events::PoolRemoved;
    use libra_proto::events::event::Kind;
    use tokio::time::timeout;

    use super::*;

    fn event(index: u64, ordinal: u32) -> Event {
        Event {
            position: Some(Position { index, ordinal }),
            ..Event::default()
        }
    }

    fn at(index: u64, ordinal: u32) -> Position {
        Position { index, ordinal }
    }

    fn log(max_events: usize) -> (Arc<EventLog>, Events) {
        let log = Arc::new(EventLog::keeping(10, max_events));
        (Arc::clone(&log), Events(log))
    }

    fn read(events: &Events, after: Position, max_events: usize) -> (Vec<(u64, u32)>, Position) {
        let page = events.after(after, max_events).unwrap();
        let read = page.events.iter().map(|event| order(position(event)));
        (read.collect(), page.reached)
    }

    #[test]
    fn events_are_paged_in_order_from_a_given_position() {
        let (log, events) = log(9);
        assert_eq!(
            read(&events, at(10, LAST_ORDINAL), 5),
            (vec![], at(10, LAST_ORDINAL))
        );
        log.publish(vec![event(11, 0), event(11, 1), event(13, 0)], 15);
        let all = vec![(11, 0), (11, 1), (13, 0)];
        assert_eq!(
            read(&events, at(10, LAST_ORDINAL), 5),
            (all, at(15, LAST_ORDINAL))
        );
        assert_eq!(
            read(&events, at(10, LAST_ORDINAL), 2),
            (vec![(11, 0), (11, 1)], at(11, 1))
        );
        assert_eq!(
            read(&events, at(11, 0), 1),
            (vec![(11, 1)], at(11, 1)),
            "within an entry"
        );
        assert_eq!(read(&events, at(13, 0), 5), (vec![], at(15, LAST_ORDINAL)));
        assert_eq!(
            read(&events, at(12, 7), 5),
            (vec![(13, 0)], at(15, LAST_ORDINAL))
        );
    }

    #[test]
    fn reading_an_expired_position_reports_the_oldest_available_one() {
        let (log, events) = log(2);
        let before = events.after(at(9, LAST_ORDINAL), 5).unwrap_err();
        let oldest = at(10, LAST_ORDINAL);
        assert_eq!(before, EventsError::Expired { oldest });
        log.publish(vec![event(11, 0), event(11, 1), event(12, 0)], 12);
        let expired = events.after(at(10, LAST_ORDINAL), 5).unwrap_err();
        let oldest = at(11, 0);
        assert_eq!(expired, EventsError::Expired { oldest });
        assert_eq!(events.oldest(), oldest);
        assert_eq!(read(&events, oldest, 5).0, [(11, 1), (12, 0)]);
        log.replaced(40);
        assert_eq!(events.oldest(), at(40, LAST_ORDINAL));
        assert_eq!(
            events.after(at(12, 0), 5).unwrap_err(),
            EventsError::Expired {
                oldest: at(40, LAST_ORDINAL)
            }
        );
        let ahead = events.after(at(41, 0), 5).unwrap_err();
        assert_eq!(ahead, EventsError::Ahead { applied: 40 });
    }

    #[test]
    fn an_event_is_unchanged_when_read_back() {
        let (log, events) = log(9);
        let published = vec![Event {
            at_ms: 7,
            user: "alice".to_owned(),
            kind: Some(Kind::PoolRemoved(PoolRemoved { name: "bi".into() })),
            ..event(11, 0)
        }];
        log.publish(published.clone(), 11);
        assert_eq!(events.after(events.oldest(), 9).unwrap().events, published);
    }

    #[test]
    fn the_oldest_events_are_evicted_at_the_byte_limit() {
        let (log, events) = log(usize::MAX);
        let large = |index| Event {
            kind: Some(Kind::PoolRemoved(PoolRemoved {
                name: "p".repeat(MAX_EVENT_BYTES / 3),
            })),
            ..event(index, 0)
        };
        for index in 11..16 {
            log.publish(vec![large(index)], index);
        }
        assert_eq!(events.oldest(), at(13, 0));
        assert_eq!(read(&events, at(13, 0), 9).0, [(14, 0), (15, 0)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_blocks_until_the_log_advances() {
        let (log, events) = log(9);
        let second = Duration::from_secs(1);
        let waited = timeout(second, events.wait_beyond(at(10, LAST_ORDINAL))).await;
        assert!(waited.is_err(), "nothing more yet");
        let waiting = tokio::spawn({
            let events = events.clone();
            async move { events.wait_beyond(at(10, LAST_ORDINAL)).await }
        });
        log.publish(Vec::new(), 11);
        timeout(second, waiting).await.unwrap().unwrap();
    }
}
