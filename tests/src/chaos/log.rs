//! Follows the registry's log through the admin event stream of any node.
//!
//! **Invariant:** events are in order and not duplicated. Events that no node has kept (after a
//! restart of all nodes) are missing. That can hide a violation but never produce a false one.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use libra_proto::admin::WatchEventsRequest;
use libra_proto::admin::watch_events_request::Begin;
use libra_proto::events::{Event, EventKind, Position, event};
use tokio::time::timeout;

use crate::evidence::{Logged, LoggedWhat};
use crate::harness::Cluster;

const READ_WITHIN: Duration = Duration::from_secs(20);

const KINDS: [EventKind; 3] = [
    EventKind::SessionCreated,
    EventKind::SessionMoved,
    EventKind::StatementEnded,
];

/// Reads the log incrementally.
#[derive(Debug, Default)]
pub(super) struct LogReader {
    read: Option<Position>,
    events: Vec<Logged>,
}

impl LogReader {
    /// The events read so far.
    pub(super) fn events(self) -> Vec<Logged> {
        self.events
    }

    /// Reads new events, up to the index that the node has applied at the time of the call.
    ///
    /// # Errors
    /// If no node can be read.
    ///
    /// # Cancel safety
    /// Safe to drop: the next call reads the same events again.
    pub(super) async fn read_new(&mut self, cluster: &Cluster) -> Result<()> {
        let mut failed = anyhow!("no node runs");
        // First try to continue after the last event on any node, then from the oldest event that a
        // node still has.
        for after in [self.read, None] {
            for id in cluster.running() {
                match self.read_on(cluster, id, after).await {
                    Ok(()) => return Ok(()),
                    Err(error) => failed = error,
                }
            }
        }
        Err(failed.context("reading the log by its events"))
    }

    async fn read_on(&mut self, cluster: &Cluster, id: u64, after: Option<Position>) -> Result<()> {
        let read = timeout(READ_WITHIN, read(cluster, id, after)).await;
        let (events, reached) =
            read.with_context(|| format!("node {id}: not within {READ_WITHIN:?}"))??;
        let new = |logged: &Logged| {
            let at = (logged.index, logged.ordinal);
            self.read.is_none_or(|read| at > (read.index, read.ordinal))
        };
        self.events.extend(events.into_iter().filter(new));
        self.read = reached.or(self.read);
        Ok(())
    }
}

async fn read(
    cluster: &Cluster,
    id: u64,
    after: Option<Position>,
) -> Result<(Vec<Logged>, Option<Position>)> {
    let asked = WatchEventsRequest {
        begin: Some(after.map_or(Begin::Oldest(true), Begin::After)),
        kinds: KINDS.map(Into::into).to_vec(),
        session_id: String::new(),
        stored_only: true,
    };
    let mut stream = cluster
        .admin(id)
        .await?
        .watch_events(asked)
        .await?
        .into_inner();
    let (mut events, mut reached) = (Vec::new(), None);
    while let Some(next) = stream.message().await? {
        reached = next.position;
        events.extend(next.event.and_then(logged));
    }
    Ok((events, reached))
}

fn logged(event: Event) -> Option<Logged> {
    let (session, epoch, what) = match event.kind? {
        event::Kind::SessionCreated(it) => (it.session_id, it.epoch, LoggedWhat::Owned),
        event::Kind::SessionMoved(it) => (it.session_id, it.epoch, LoggedWhat::Owned),
        event::Kind::StatementEnded(it) => (it.session_id, it.epoch, LoggedWhat::Ended(it.job_id)),
        _ => return None,
    };
    let at = event.position?;
    Some(Logged {
        index: at.index,
        ordinal: at.ordinal,
        session,
        epoch,
        what,
    })
}
