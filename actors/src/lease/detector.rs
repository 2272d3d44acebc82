//! The failure detector runs while this node leads. It receives the lease renewals of all nodes. When a node's
//! lease has expired, the detector declares the node down in the registry.
//!
//! **Invariant:** the detector proposes only in its own term, and discards its clocks at the end of the term.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{NodeDown, NodeRecord, NodeState, Unreachable, command};
use libra_proto::safety;
use libra_proto::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::leader::LeaderHandle;
use crate::ports::{Proposed, RegistryPort};

use super::clocks::{Clocks, DownNode, Member, NodeLiveness, Refusal, Renewal};
use super::options::Options;

/// Pause before the detector proposes again to declare the same node down.
const DECLARATION_PAUSE: Duration = Duration::from_millis(200);

/// Handle to this node's failure detector, which runs only while this node leads. Cheap to clone.
#[derive(Clone)]
pub struct DetectorHandle(Arc<Inner>);

struct Inner {
    registry: Arc<dyn RegistryPort>,
    began: Instant,
    term_clocks: Mutex<Option<TermClocks>>,
    /// For each node, the boot id of its last process that has certainly ended. Kept when a term ends.
    ended: Mutex<BTreeMap<NodeId, String>>,
    /// Wakes the detector, so that it checks the leases immediately.
    wake: Notify,
}

/// The lease clocks of one term.
struct TermClocks {
    term: u64,
    clocks: Clocks,
    /// Whether renewals are accepted now. True only while a failure detector runs.
    counts: bool,
}

impl fmt::Debug for DetectorHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DetectorHandle").finish_non_exhaustive()
    }
}

impl DetectorHandle {
    pub(crate) fn new(registry: Arc<dyn RegistryPort>) -> Self {
        Self(Arc::new(Inner {
            registry,
            began: Instant::now(),
            term_clocks: Mutex::new(None),
            ended: Mutex::default(),
            wake: Notify::new(),
        }))
    }

    /// Accepts a renewal that arrived at `received`. Before this call, a quorum must have confirmed that this node
    /// still leads. Only answers to messages sent after `received` count as confirmation. Confirm the renewal to its
    /// sender only if this method returns `Ok`.
    pub fn renewed(&self, renewal: Renewal, received: Instant) -> Result<(), Refusal> {
        let received = received.saturating_duration_since(self.0.began);
        let mut term_clocks = self.0.term_clocks.lock();
        let clocks = &mut counting(term_clocks.as_mut())
            .ok_or(Refusal::NotLeading)?
            .clocks;
        self.admit(clocks);
        clocks.renewed(renewal, received)
    }

    /// Records that the node's process with this boot id has ended. Its sessions can then move to other nodes
    /// immediately: neither this leader nor the next one waits until the node's lease expires.
    pub fn ended(&self, node_id: NodeId, boot_id: String) {
        let mut ended = self.0.ended.lock();
        ended.insert(node_id, boot_id);
        drop(ended);
        self.0.wake.notify_one();
    }

    /// Which nodes cannot reach which Spark servers. Empty if no detector runs.
    pub fn unreachable(&self) -> Vec<Unreachable> {
        let mut term_clocks = self.0.term_clocks.lock();
        let unreachable =
            counting(term_clocks.as_mut()).map(|term_clocks| term_clocks.clocks.unreachable());
        to_proto(unreachable.unwrap_or_default())
    }

    /// State of each node's lease; `None` if no detector runs.
    pub fn observe(&self) -> Option<Vec<NodeLiveness>> {
        let now = self.0.began.elapsed();
        let mut term_clocks = self.0.term_clocks.lock();
        counting(term_clocks.as_mut()).map(|term_clocks| term_clocks.clocks.observe(now))
    }

    /// Accepts renewals in `term` until the returned guard is dropped. If the detector restarts after a crash in the
    /// same term, it keeps the old clocks. A node that is down by the old clocks may already be down in the registry.
    fn begin(&self, term: u64, options: &Options) -> Counting {
        let mut term_clocks = self.0.term_clocks.lock();
        let clocks = match term_clocks.take() {
            Some(mut earlier) if earlier.term == term => {
                self.admit(&mut earlier.clocks);
                earlier.clocks
            }
            _ => self.first_clocks(options),
        };
        *term_clocks = Some(TermClocks {
            term,
            clocks,
            counts: true,
        });
        Counting {
            handle: self.clone(),
            term,
        }
    }

    /// Creates the clocks for a new term. The previous leader could not renew its own lease while it had no
    /// quorum, so this time counts as silence. All other nodes get a full lease, because they need time to find
    /// the new leader.
    fn first_clocks(&self, options: &Options) -> Clocks {
        let now = self.0.began.elapsed();
        let mut clocks = Clocks::new(options.timing(), now);
        self.admit(&mut clocks);
        if let Some((node_id, time)) = self.0.registry.predecessor() {
            clocks.was_silent(node_id, time, now);
        }
        clocks
    }

    fn tick(&self) -> Vec<DownNode> {
        let mut term_clocks = self.0.term_clocks.lock();
        let Some(term_clocks) = counting(term_clocks.as_mut()) else {
            return Vec::new();
        };
        self.admit(&mut term_clocks.clocks);
        term_clocks.clocks.tick(self.0.began.elapsed())
    }

    /// Updates the clocks from the registry. The caller must hold the lock of the clocks. Otherwise, old data
    /// could bring back a node that another thread has declared down.
    fn admit(&self, clocks: &mut Clocks) {
        let members = members(&self.0.registry.nodes());
        clocks.admit(&members, self.0.began.elapsed());
        let ended = self.0.ended.lock();
        for (node_id, boot_id) in &*ended {
            clocks.ended(*node_id, boot_id);
        }
    }
}

/// While this guard exists, renewals are accepted.
struct Counting {
    handle: DetectorHandle,
    term: u64,
}

impl Drop for Counting {
    fn drop(&mut self) {
        let mut term_clocks = self.handle.0.term_clocks.lock();
        if let Some(current) = term_clocks.as_mut().filter(|it| it.term == self.term) {
            current.counts = false;
        }
    }
}

fn counting(term_clocks: Option<&mut TermClocks>) -> Option<&mut TermClocks> {
    term_clocks.filter(|term_clocks| term_clocks.counts)
}

/// The nodes that must renew a lease: all nodes except those that the registry considers down.
fn members(nodes: &[NodeRecord]) -> Vec<Member> {
    let counts = |node: &&NodeRecord| match node.state() {
        NodeState::Unspecified | NodeState::Up | NodeState::Draining => true,
        NodeState::Down => false,
    };
    let members = nodes.iter().filter(counts).map(|node| Member {
        node_id: NodeId(node.node_id),
        boot_id: node.boot_id.clone(),
    });
    members.collect()
}

fn to_proto(unreachable: Vec<(NodeId, String)>) -> Vec<Unreachable> {
    let unreachable = unreachable.into_iter().map(|(node, server)| Unreachable {
        node_id: node.0,
        server,
    });
    unreachable.collect()
}

/// Declares a node down when its lease has expired. This loop runs on the node that leads the registry.
pub(crate) async fn detect(leader: LeaderHandle, handle: DetectorHandle, options: Options) {
    let _counting = handle.begin(leader.term(), &options);
    let mut clock = crate::every(options.tick);
    let mut declaring: BTreeSet<NodeId> = BTreeSet::new();
    let mut proposals: JoinSet<NodeId> = JoinSet::new();
    loop {
        let next_check = async {
            tokio::select! {
                _ = clock.tick() => {}
                () = handle.0.wake.notified() => {}
            }
        };
        tokio::select! {
            () = next_check => {
                if let Some(delay) = safety::tick_delay() {
                    clock.reset_after(options.tick + delay);
                }
                for down in handle.tick() {
                    if declaring.insert(down.node_id) {
                        proposals.spawn(declare(leader.clone(), down));
                    }
                }
            }
            Some(declared) = proposals.join_next() => match declared {
                Ok(node_id) => drop(declaring.remove(&node_id)),
                // The task of a proposal has panicked, and it is unknown which node the proposal was about. So
                // propose again for every node that is down.
                Err(_) => declaring.clear(),
            },
        }
    }
}

/// Proposes to declare a node down, and returns the node's id. If the proposal fails, a later check repeats it.
async fn declare(leader: LeaderHandle, down: DownNode) -> NodeId {
    let node_id = down.node_id.0;
    let boot_id = down.boot_id;
    tracing::debug!(node_id, boot_id, "lease over: declaring the node down");
    let command = command::Kind::NodeDown(NodeDown {
        node_id,
        boot_id,
        unreachable: to_proto(down.unreachable),
    });
    match leader.propose(command).await {
        Proposed::Applied(_) => {}
        Proposed::Rejected(rejection) => {
            tracing::info!(node_id, ?rejection, "node not declared down");
        }
        Proposed::Unknown(reason) => {
            tracing::debug!(
                node_id,
                reason,
                "the request to declare the node down got no response"
            );
        }
    }
    sleep(DECLARATION_PAUSE).await;
    down.node_id
}
