//! Remembers the previous leader, and concludes for how long that leader has had no quorum.
//!
//! After a message from a leader, voters refuse all other candidates for the length of the leader's lease (openraft's
//! `leader_lease`, [`crate::Options::election_max`]). A quorum that elects a new leader shares a voter with each
//! quorum that answered the previous leader. So when the new leader is elected, the last answer of a quorum to the
//! previous leader is older than a lease. There are three exceptions:
//! - A restarted voter has forgotten when it last heard from the leader. So it gives no votes for the length of a
//!   lease ([`Succession::may_vote`]), and a node that has just started draws no conclusion about the previous leader.
//! - An election *out of turn* does not wait for the end of the old leader's lease, because this leader transfers leadership
//!   or has crashed (`replace`). A voter that took part in such an election says so with each vote, until it hears from a
//!   leader of that election's term or of a later term. A leader that was elected with such a vote draws no conclusion
//!   about the previous leader.
//! - Clocks can run at different rates. Callers must add a margin to the concluded time.
//!
//! PURE: no runtime and no clock. `up` is the time since the start of this process.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use libra_proto::types::NodeId;

/// For this many lease durations after its start, a node does not conclude for how long a previous leader had no
/// quorum.
const LEASES_AFTER_START: u32 = 3;

/// The previous leader, and for how long it had no quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Predecessor {
    pub node_id: NodeId,
    /// Minimum time for which no quorum has answered the previous leader.
    pub silent_for: Duration,
}

/// What this node remembers about leaders.
#[derive(Debug)]
pub(crate) struct Succession {
    /// Whether the node had a log at its start. Such a node may have followed a leader before.
    had_log: bool,
    lease: Duration,
    /// Id of the last leader that was not this node; 0 = none.
    last_leader: AtomicU64,
    /// The term of `last_leader`.
    led: AtomicU64,
    /// The last term in which this node, or a node that voted for it, has taken part in an election out of turn.
    out_of_turn: AtomicU64,
}

impl Succession {
    pub(crate) fn new(had_log: bool, lease: Duration) -> Self {
        Self {
            had_log,
            lease,
            last_leader: AtomicU64::new(0),
            led: AtomicU64::new(0),
            out_of_turn: AtomicU64::new(0),
        }
    }

    /// Records that another node is the leader of this term.
    pub(crate) fn record_leader(&self, node: NodeId, term: u64) {
        self.last_leader.store(node.0, Ordering::Relaxed);
        self.led.store(term, Ordering::Relaxed);
    }

    /// Records that this term has an election *out of turn*: nodes vote although the previous leader's lease lasts.
    pub(crate) fn record_out_of_turn(&self, term: u64) {
        self.out_of_turn.fetch_max(term, Ordering::Relaxed);
    }

    /// Whether this node has taken part in an election out of turn, and has not heard from a leader since. Then its
    /// vote does not show that the previous leader is silent.
    pub(crate) fn is_out_of_turn(&self) -> bool {
        self.out_of_turn.load(Ordering::Relaxed) > self.led.load(Ordering::Relaxed)
    }

    /// Whether this node may vote. After a restart, the node waits for the length of a lease, because it may have
    /// forgotten a leader.
    pub(crate) fn may_vote(&self, up: Duration) -> bool {
        !self.had_log || up >= self.lease
    }

    /// The previous leader, from the view of a new leader. `None` if this node cannot conclude for how long that
    /// leader had no quorum.
    pub(crate) fn predecessor(&self, up: Duration) -> Option<Predecessor> {
        let node_id = NodeId(self.last_leader.load(Ordering::Relaxed));
        let is_young = up < self.lease * LEASES_AFTER_START;
        (node_id.0 != 0 && !is_young && !self.is_out_of_turn()).then_some(Predecessor {
            node_id,
            silent_for: self.lease,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_millis(600);

    #[test]
    fn a_restarted_node_does_not_vote_for_one_lease_period() {
        assert!(Succession::new(false, LEASE).may_vote(Duration::ZERO));
        let restarted = Succession::new(true, LEASE);
        assert!(!restarted.may_vote(Duration::ZERO));
        assert!(!restarted.may_vote(LEASE - Duration::from_millis(1)));
        assert!(restarted.may_vote(LEASE));
    }

    #[test]
    fn the_previous_leader_is_not_reported_just_after_startup() {
        let succession = Succession::new(true, LEASE);
        succession.record_leader(NodeId(2), 4);
        assert_eq!(succession.predecessor(LEASE), None, "only just started");
        let up = LEASE * LEASES_AFTER_START;
        let before = Predecessor {
            node_id: NodeId(2),
            silent_for: LEASE,
        };
        assert_eq!(succession.predecessor(up), Some(before));
    }

    #[test]
    fn the_previous_leader_is_unknown_after_a_forced_election() {
        let succession = Succession::new(true, LEASE);
        let up = LEASE * LEASES_AFTER_START;
        succession.record_leader(NodeId(2), 4);
        succession.record_out_of_turn(5);
        assert!(succession.is_out_of_turn());
        assert_eq!(succession.predecessor(up), None);
        succession.record_leader(NodeId(2), 4);
        assert_eq!(succession.predecessor(up), None, "still the leader before");
        succession.record_leader(NodeId(3), 5);
        assert!(!succession.is_out_of_turn());
        let known = succession.predecessor(up).map(|before| before.node_id);
        assert_eq!(known, Some(NodeId(3)));
    }

    #[test]
    fn a_node_that_never_saw_a_leader_reports_no_predecessor() {
        let succession = Succession::new(false, LEASE);
        assert_eq!(succession.predecessor(LEASE * 10), None);
    }
}
