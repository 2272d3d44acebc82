//! Sends a run of OpenLineage for each statement and batch with tables, while this node is the leader.
//!
//! The registry numbers the runs without gaps, and keeps the position of the sender. So a new leader continues there, and
//! notices if its own history lacks a run. Statements never wait for this task.
//!
//! **Invariant:** the position passes a run only after the receiver has accepted its events, or together with a count of
//! its loss.

mod events;
mod outbox;
mod receiver;

use std::time::Duration;

use futures::future::join_all;
use libra_actors::LeaderRounds;
use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_proto::registry::command;
use libra_proto::types::LineageRun;
use libra_storage::history::{History, LINEAGE_PAGE, lineage_runs_of};
use libra_storage::peer::Peers;
use tokio::time::Instant;

use events::Events;
use outbox::{Outbox, Page};
use receiver::Receiver;

use crate::{BackgroundService, RaftRegistry};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long the sender waits for a node that may be the only one with a run. Then the run is dropped.
const SILENT_NODE_WAIT: Duration = Duration::from_secs(600);

struct Sender {
    registry: RaftRegistry,
    history: History,
    peers: Peers,
    events: Events,
    /// The error says why this node cannot send.
    receiver: Result<Receiver, String>,
}

/// What the sender knows only during one term.
#[derive(Default)]
struct Term {
    outbox: Outbox,
    /// Since when runs are missing while a node does not answer.
    silent_since: Option<Instant>,
}

/// Sends runs again and again. Never returns.
pub async fn run(
    registry: RaftRegistry,
    service: BackgroundService,
    history: History,
    peers: Peers,
) {
    let config = &service.options().config;
    let leadership = registry.leadership();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    let sender = Sender {
        registry,
        history,
        peers,
        events: Events::new(config),
        receiver: Receiver::new(config),
    };
    let mut state = Term::default();
    loop {
        let term = rounds.next_with(&mut state).await;
        while sender.step(term, &mut state).await && *leadership.borrow() == Some(term) {}
    }
}

impl Sender {
    /// Sends some runs, and commits the position. Returns whether more can be sent at once.
    async fn step(&self, term: u64, state: &mut Term) -> bool {
        let progress = self
            .registry
            .view(|it| it.has_lineage().then(|| it.lineage().clone()));
        let Some(progress) = progress else {
            return false;
        };
        state.outbox.forget_until(progress.position);
        let (problem, has_sent) = match &self.receiver {
            Ok(receiver) => (
                self.fill(state).await.err(),
                state.outbox.send(|event| receiver.post(event)).await,
            ),
            Err(reason) => (Some(reason.clone()), false),
        };
        let update = state.outbox.progress_update(progress.position, problem);
        if update.position == progress.position && update.problem == progress.problem {
            return has_sent;
        }
        match (progress.problem.as_str(), update.problem.as_str()) {
            ("", "") => {}
            ("", problem) => tracing::warn!(problem, "lineage is not sent"),
            (_, "") => tracing::info!("lineage is sent again"),
            _ => {}
        }
        let has_moved = update.position > progress.position;
        let update = command::Kind::NoteLineage(update);
        match self.registry.propose_as_leader(term, update).await {
            // Without a backlog, the sender waits for the next round. This limits it to about one Raft entry per
            // second.
            Proposed::Applied(_) => (has_moved || has_sent) && self.has_backlog(),
            // The next update starts at the position that the registry has then.
            failed => {
                tracing::debug!(?failed, "cannot record the lineage export position yet");
                false
            }
        }
    }

    fn has_backlog(&self) -> bool {
        self.registry.view(|it| it.lineage().unsent()) >= LINEAGE_PAGE as u64
    }

    /// Adds the next runs to the outbox, if it has room. The error says why runs cannot be read.
    async fn fill(&self, state: &mut Term) -> Result<(), String> {
        let Some(first) = state.outbox.next_wanted() else {
            return Ok(());
        };
        // Runs move from the registry to the history, so the registry is read first.
        let (last, recent) = self.registry.view(|it| {
            let last = it.lineage().last_number;
            (last, it.lineage_runs(first, LINEAGE_PAGE))
        });
        if first > last {
            return Ok(());
        }
        let mut page = Page::new(first, last);
        page.add(recent);
        let mut failure = None;
        if page.has_gap() {
            let own = self.history.lineage_runs(first).await;
            failure = page.try_add(own.map_err(|it| format!("on the leader, {it}")));
        }
        if page.has_gap() {
            for runs in self.ask_other_nodes(first).await {
                failure = page.try_add(runs).or(failure);
            }
        }
        let failure = failure.filter(|_| page.has_gap());
        match failure {
            Some(_) => _ = state.silent_since.get_or_insert_with(Instant::now),
            None if page.has_gap() || page.until == last => state.silent_since = None,
            None => {}
        }
        let is_waiting = |since: Instant| since.elapsed() < SILENT_NODE_WAIT;
        let failure = failure.filter(|_| state.silent_since.is_some_and(is_waiting));
        if failure.is_some() {
            page.end_at_gap();
        }
        state.outbox.take(page, |run| self.events.of(run)).await;
        failure.map_or(Ok(()), Err)
    }

    /// Fetches runs from the other nodes. This node's history lacks those that left the registry while the node was
    /// down. The regular history exchange can take a minute, and does not add tables to statements that it already has.
    async fn ask_other_nodes(&self, first: u64) -> Vec<Result<Vec<LineageRun>, String>> {
        let calls = self.peers.others().into_iter().map(|it| async move {
            let node = it.node_id;
            let runs = lineage_runs_of(&self.peers, node, first).await;
            runs.map_err(|error| {
                tracing::debug!(%node, error, "cannot read the lineage runs of another node");
                format!("node {node} does not answer, and may have lineage that the leader does not have")
            })
        });
        join_all(calls).await
    }
}
