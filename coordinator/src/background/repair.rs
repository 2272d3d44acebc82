//! Replaces lost copies of results, while this node is the leader.
//!
//! **Invariant:** the registry lists a node as a holder only after the node has confirmed that it has stored the whole
//! file. Results that cannot be copied do not hold up other results, because each round starts after the last result
//! of the round before.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::{Holder, PutHolders, command};
use libra_proto::types::{JobId, NodeId};
use libra_raft::registry::UnderReplicated;
use libra_service::RaftRegistry;
use libra_storage::ResultMetrics;
use libra_storage::peer::Peers;
use tokio::time::sleep;

/// Pause between two rounds. It is long enough for a node to restart: then the node's copies count again, and need not
/// be replaced.
const ROUND_PAUSE: Duration = Duration::from_secs(5);
/// Pause after a round that has made the maximum number of copies without a failure. After the loss of a disk there
/// are thousands of copies to make. The pause leaves CPU time for statements.
const BUSY_ROUND_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of copies that one round tries to make.
const MAX_COPIES: usize = 64;
/// Number of copies that are made in parallel.
const PARALLEL_COPIES: usize = 8;
/// Maximum number of statements that are checked in one call. There is a limit because the call locks the registry.
const MAX_CHECKED: usize = 4096;
/// Base timeout for copying a file. One second is added for every [`MIN_BYTES_PER_SECOND`] bytes of the file.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_BYTES_PER_SECOND: u64 = 20 << 20;

/// Replaces lost copies of results again and again. Never returns.
pub(crate) async fn run(registry: RaftRegistry, peers: Peers, metrics: ResultMetrics) {
    let leadership = registry.leadership();
    let mut scan = Scan::new();
    loop {
        scan.begin_round();
        let leads = || leadership.borrow().is_some();
        let set_missing = |missing| {
            let missing = i64::try_from(missing).unwrap_or(i64::MAX);
            metrics.under_replicated.set(missing);
        };
        let round = round(&registry, &peers, &mut scan, leads, set_missing).await;
        let pause = round.pause();
        metrics.repaired.made.inc_by(round.copied as u64);
        metrics.repaired.failed.inc_by(round.failed as u64);
        if round.copied > 0 {
            tracing::info!(copied = round.copied, "lost copies of results replaced");
        }
        if let Some((job, error)) = round.last_error {
            let failed = round.failed;
            tracing::warn!(failed, last = %job, error, "cannot replace lost copies of results");
        }
        sleep(pause).await;
    }
}

/// What one round has found and copied.
#[derive(Debug, Default)]
struct Round {
    /// Number of results with too few copies.
    found: usize,
    copied: usize,
    failed: usize,
    last_error: Option<(JobId, String)>,
}

impl Round {
    /// Number of results with too few copies that this round has found but not copied.
    fn missing(&self) -> usize {
        self.found.saturating_sub(self.copied)
    }

    fn pause(&self) -> Duration {
        if self.copied == MAX_COPIES {
            BUSY_ROUND_PAUSE
        } else {
            ROUND_PAUSE
        }
    }
}

/// Runs one round: checks the result of each statement once, and copies results that have too few copies. Stops after
/// [`MAX_COPIES`] attempts to copy, or when this node is no longer the leader.
async fn round(
    registry: &RaftRegistry,
    peers: &Peers,
    scan: &mut Scan,
    leads: impl Fn() -> bool,
    set_missing: impl Fn(usize),
) -> Round {
    let mut round = Round::default();
    loop {
        if !leads() {
            set_missing(0);
            return round;
        }
        let left = MAX_COPIES.saturating_sub(round.copied + round.failed);
        if left == 0 {
            return round;
        }
        let page = registry.under_replicated(scan.next_job, MAX_CHECKED, left);
        round.found += page.found.len();
        set_missing(round.missing());
        for found in page.found.chunks(PARALLEL_COPIES) {
            if !leads() {
                return round;
            }
            let targets = found.iter().map(|found| (found, scan.choose_target(found)));
            let copies = targets.filter_map(|(found, target)| {
                let target = target?;
                Some(async move {
                    let copied = copy(registry, peers, found, target).await;
                    (found.job, target, copied)
                })
            });
            for (job, target, copied) in join_all(copies).await {
                match copied {
                    Ok(()) => {
                        round.copied += 1;
                        scan.on_copied(target);
                    }
                    Err(error) => {
                        round.failed += 1;
                        scan.on_failed(target);
                        round.last_error = Some((job, error));
                    }
                }
            }
            set_missing(round.missing());
        }
        if !scan.advance(page.next) {
            return round;
        }
        tokio::task::yield_now().await;
    }
}

/// Remembers which statements the rounds have checked. A round starts where the last one stopped, and goes through the
/// statements in order of their ids. After the highest id, it continues at the lowest.
#[derive(Debug)]
struct Scan {
    /// The next statement to check.
    next_job: JobId,
    /// The first statement of this round. `None` once the round has continued at the lowest id.
    first_job: Option<JobId>,
    /// Once the round has continued at the lowest id, it ends before this statement.
    end_job: JobId,
    /// Recent failures of each node to store a copy. Each failure counts 2, and each new round subtracts 1.
    failures: BTreeMap<NodeId, u32>,
}

impl Scan {
    /// Maximum value in `failures`. So each failure is forgotten after 12 rounds, about a minute.
    const MAX_FAILURES: u32 = 12;
    /// Lower than all ids of statements.
    const LOWEST_JOB: JobId = JobId(0);

    fn new() -> Self {
        Self {
            next_job: Self::LOWEST_JOB,
            first_job: None,
            end_job: Self::LOWEST_JOB,
            failures: BTreeMap::new(),
        }
    }

    fn begin_round(&mut self) {
        self.first_job = Some(self.next_job);
        self.failures.retain(|_, failures| {
            *failures = failures.saturating_sub(1);
            *failures > 0
        });
    }

    /// Continues at the statement `next`; `None` = at the lowest id. Returns whether the round has more statements to
    /// check.
    fn advance(&mut self, next: Option<JobId>) -> bool {
        self.next_job = next.unwrap_or(Self::LOWEST_JOB);
        match (next, self.first_job) {
            (Some(_), Some(_)) => true,
            (None, Some(first)) => {
                self.first_job = None;
                self.end_job = first;
                first > self.next_job
            }
            (Some(next), None) => next < self.end_job,
            (None, None) => false,
        }
    }

    /// Chooses the node that gets a new copy: the one with the fewest recent failures. `None` if no node can take the
    /// copy.
    fn choose_target(&self, found: &UnderReplicated) -> Option<NodeId> {
        let failures = |node: &&NodeId| self.failures.get(node).copied().unwrap_or(0);
        found.targets.iter().min_by_key(failures).copied()
    }

    fn on_failed(&mut self, target: NodeId) {
        let failures = self.failures.entry(target).or_default();
        *failures = failures.saturating_add(2).min(Self::MAX_FAILURES);
    }

    fn on_copied(&mut self, target: NodeId) {
        self.failures.remove(&target);
    }
}

async fn copy(
    registry: &RaftRegistry,
    peers: &Peers,
    found: &UnderReplicated,
    target: NodeId,
) -> Result<(), String> {
    let manifest = &found.manifest;
    let file = libra_storage::file_id(found.job, manifest);
    let limit = COPY_TIMEOUT + Duration::from_secs(file.length / MIN_BYTES_PER_SECOND);
    let mut last_error = String::new();
    for holder in &found.reachable_holders {
        let copied = peers.copy_result(target, limit, file, *holder).await;
        match copied {
            Ok(store_uuid) => return add_holder(registry, found, target, store_uuid).await,
            Err(error) => last_error = error.to_string(),
        }
    }
    Err(last_error)
}

/// Adds `target` to the holders of the result in the registry.
async fn add_holder(
    registry: &RaftRegistry,
    found: &UnderReplicated,
    target: NodeId,
    store_uuid: String,
) -> Result<(), String> {
    let NodeId(node_id) = target;
    let mut holders = found.manifest.holders.clone();
    holders.retain(|holder| holder.node_id != node_id);
    holders.push(Holder {
        node_id,
        store_uuid,
    });
    let put = PutHolders {
        job: found.job.0,
        file_hash: found.manifest.file_hash,
        holders,
    };
    match registry.propose(command::Kind::PutHolders(put)).await {
        Proposed::Applied(_) => Ok(()),
        Proposed::Rejected(rejection) => Err(format!("refused: {:?}", rejection.code())),
        Proposed::Unknown(reason) => Err(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(targets: &[u64]) -> UnderReplicated {
        UnderReplicated {
            job: JobId(1),
            manifest: libra_proto::registry::ResultManifest::default(),
            reachable_holders: vec![NodeId(9)],
            targets: targets.iter().copied().map(NodeId).collect(),
        }
    }

    #[test]
    fn the_next_round_comes_soon_only_after_one_in_which_all_went_well_and_more_is_left() {
        let pause = |copied, failed| {
            let round = Round {
                found: MAX_COPIES,
                copied,
                failed,
                last_error: None,
            };
            round.pause()
        };
        assert_eq!(pause(MAX_COPIES, 0), BUSY_ROUND_PAUSE);
        assert_eq!(pause(MAX_COPIES - 1, 1), ROUND_PAUSE);
        assert_eq!(pause(MAX_COPIES - 1, 0), ROUND_PAUSE);
        assert_eq!(pause(0, 0), ROUND_PAUSE);
    }

    #[test]
    fn a_round_looks_at_everything_once_and_the_next_goes_on_behind_it() {
        let mut scan = Scan::new();
        let next = |job: u64| Some(JobId(job));
        scan.begin_round();
        assert!(scan.advance(next(4_000)));
        // The round has ended at statement 4000. The next round starts there, and later continues at the lowest id.
        scan.begin_round();
        assert_eq!(scan.next_job, JobId(4_000));
        assert!(scan.advance(next(8_000)));
        assert!(scan.advance(None), "the first ones are left");
        assert_eq!(scan.next_job, JobId(0));
        assert!(scan.advance(next(3_000)));
        assert!(!scan.advance(next(7_000)));
        // All statements have been deleted from the registry since the last round.
        scan.begin_round();
        assert!(scan.advance(None));
        assert!(!scan.advance(None));
        scan.begin_round();
        assert!(!scan.advance(None), "it has begun with the first");
    }

    #[test]
    fn another_target_is_tried_after_a_failure_and_it_is_forgiven() {
        let mut scan = Scan::new();
        let target = |scan: &Scan, of: &[u64]| scan.choose_target(&found(of)).map(|node| node.0);
        assert_eq!(target(&scan, &[]), None);
        assert_eq!(target(&scan, &[2, 3]), Some(2));
        scan.on_failed(NodeId(2));
        scan.begin_round();
        assert_eq!(target(&scan, &[2, 3]), Some(3));
        assert_eq!(target(&scan, &[2]), Some(2), "there is no other");
        scan.on_failed(NodeId(3));
        scan.on_failed(NodeId(3));
        assert_eq!(target(&scan, &[3, 2]), Some(2), "it has failed less");
        scan.begin_round();
        assert_eq!(target(&scan, &[2, 3]), Some(2), "a while ago");
        scan.on_copied(NodeId(3));
        assert_eq!(target(&scan, &[3, 2]), Some(3), "it took one");
        for _ in 0..100 {
            scan.on_failed(NodeId(2));
        }
        for _ in 0..Scan::MAX_FAILURES {
            scan.begin_round();
        }
        assert_eq!(target(&scan, &[2, 3]), Some(2), "a minute ago");
    }
}
