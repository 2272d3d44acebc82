//! Records the nodes that call for each session. Libra sends node and epoch in the `client_type` of
//! its calls.
//!
//! **Invariant:** turns are in order of arrival. Consecutive calls of one node and epoch are one
//! turn, so the list grows only when sessions move.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use super::engine::Millis;

/// Consecutive calls by one node for a session, under one epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Client-side id of the Spark session.
    pub session_id: String,
    pub node: u64,
    pub epoch: u64,
    /// Name of the first call.
    pub call: String,
    /// Arrival of the first call, in ms.
    pub from_ms: Millis,
    /// Arrival of the last call, in ms.
    pub until_ms: Millis,
}

/// The turns of all sessions.
#[derive(Debug, Default)]
pub(super) struct Speakers(Mutex<BTreeMap<String, Vec<Turn>>>);

impl Speakers {
    /// Records a call. Ignored if `client_type` names no node.
    pub(super) fn record_call(
        &self,
        now: Millis,
        session_id: &str,
        call: &str,
        client_type: Option<&str>,
    ) {
        let Some((node, epoch)) = client_type.and_then(speaker) else {
            return;
        };
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let turns = sessions.entry(session_id.to_owned()).or_default();
        match turns.last_mut() {
            Some(turn) if (turn.node, turn.epoch) == (node, epoch) => turn.until_ms = now,
            Some(_) | None => turns.push(Turn {
                session_id: session_id.to_owned(),
                node,
                epoch,
                call: call.to_owned(),
                from_ms: now,
                until_ms: now,
            }),
        }
    }

    /// All turns, grouped by session, in order.
    pub(super) fn turns(&self) -> Vec<Turn> {
        let sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.values().flatten().cloned().collect()
    }
}

/// Node and epoch in a `client_type`.
fn speaker(client_type: &str) -> Option<(u64, u64)> {
    let named = |name: &str| {
        let mut words = client_type.split(' ');
        words.find_map(|word| word.strip_prefix(name)?.parse().ok())
    };
    Some((named("node/")?, named("epoch/")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_calls_of_one_node_and_epoch_are_merged() {
        let speakers = Speakers::default();
        let says = |now, who| speakers.record_call(now, "s", "Interrupt", Some(who));
        says(1, "libra/1 node/1 epoch/7");
        says(2, "libra/1 node/1 epoch/7");
        says(3, "libra/1 node/2 epoch/8");
        says(4, "libra/1 node/1 epoch/7");
        says(5, "libra/1");
        speakers.record_call(6, "s", "Interrupt", None);
        let turns = speakers.turns();
        let seen: Vec<_> = turns
            .iter()
            .map(|t| (t.node, t.epoch, t.from_ms, t.until_ms))
            .collect();
        assert_eq!(seen, [(1, 7, 1, 2), (2, 8, 3, 3), (1, 7, 4, 4)]);
    }
}
