//! Replaces lost replicas of results, while this node is the leader.
//!
//! **Invariant:** the registry lists a replica only after its node has confirmed that it has stored the whole
//! file. Results that cannot be replicated do not hold up other results, because each round starts after the last result
//! of the round before.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::{PutResultReplicas, Replica, command};
use libra_proto::types::{JobId, NodeId};
use libra_raft::registry::UnderReplicated;
use libra_storage::ResultMetrics;
use libra_storage::peer::Peers;
use tokio::time::sleep;

use crate::RaftRegistry;

/// Pause between two rounds. It is long enough for a node to restart: then the node's replicas count again, and need not
/// be replaced.
const ROUND_PAUSE: Duration = Duration::from_secs(5);
/// Pause after a round that has made the maximum number of replicas without a failure. After the loss of a disk there
/// are thousands of replicas to make. The pause leaves CPU time for statements.
const BUSY_ROUND_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of replicas that one round tries to make.
const MAX_REPAIRS: usize = 64;
/// Number of replicas that are made in parallel.
const PARALLEL_REPAIRS: usize = 8;
/// Maximum number of statements that are checked in one call. There is a limit because the call locks the registry.
const MAX_CHECKED: usize = 4096;
/// Base timeout for replicating a file. One second is added for every [`MIN_BYTES_PER_SECOND`] bytes of the file.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_BYTES_PER_SECOND: u64 = 20 << 20;

/// Replaces lost replicas of results again and again. Never returns.
pub async fn run(registry: RaftRegistry, peers: Peers, metrics: ResultMetrics) {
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
        metrics.repaired.made.inc_by(round.replicated as u64);
        metrics.repaired.failed.inc_by(round.failed as u64);
        if round.replicated > 0 {
            tracing::info!(
                replicated = round.replicated,
                "lost replicas of results replaced"
            );
        }
        if let Some((job, error)) = round.last_error {
            let failed = round.failed;
            tracing::warn!(failed, last = %job, error, "cannot replace lost replicas of results");
        }
        sleep(pause).await;
    }
}

/// What one round has found and replicated.
#[derive(Debug, Default)]
struct Round {
    /// Number of results with too few replicas.
    found: usize,
    replicated: usize,
    failed: usize,
    last_error: Option<(JobId, String)>,
}

impl Round {
    /// Number of results with too few replicas that this round has found but not replicated.
    fn missing(&self) -> usize {
        self.found.saturating_sub(self.replicated)
    }

    fn pause(&self) -> Duration {
        if self.replicated == MAX_REPAIRS {
            BUSY_ROUND_PAUSE
        } else {
            ROUND_PAUSE
        }
    }
}

/// Runs one round: checks the result of each statement once, and repairs results that have too few replicas. Stops after
/// [`MAX_REPAIRS`] attempts, or when this node is no longer the leader.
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
        let left = MAX_REPAIRS.saturating_sub(round.replicated + round.failed);
        if left == 0 {
            return round;
        }
        let page = registry.under_replicated(scan.next_job, MAX_CHECKED, left);
        round.found += page.found.len();
        set_missing(round.missing());
        for found in page.found.chunks(PARALLEL_REPAIRS) {
            if !leads() {
                return round;
            }
            let targets = found.iter().map(|found| (found, scan.choose_target(found)));
            let repairs = targets.filter_map(|(found, target)| {
                let target = target?;
                Some(async move {
                    let replicated = replicate(registry, peers, found, target).await;
                    (found.job, target, replicated)
                })
            });
            for (job, target, replicated) in join_all(repairs).await {
                match replicated {
                    Ok(()) => {
                        round.replicated += 1;
                        scan.on_replicated(target);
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
    /// Recent failures of each node to store a replica. Each failure counts 2, and each new round subtracts 1.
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

    /// Chooses the node that gets a new replica: the one with the fewest recent failures. `None` if no node can take the
    /// replica.
    fn choose_target(&self, found: &UnderReplicated) -> Option<NodeId> {
        let failures = |node: &&NodeId| self.failures.get(node).copied().unwrap_or(0);
        found.targets.iter().min_by_key(failures).copied()
    }

    fn on_failed(&mut self, target: NodeId) {
        let failures = self.failures.entry(target).or_default();
        *failures = failures.saturating_add(2).min(Self::MAX_FAILURES);
    }

    fn on_replicated(&mut self, target: NodeId) {
        self.failures.remove(&target);
    }
}

async fn replicate(
    registry: &RaftRegistry,
    peers: &Peers,
    found: &UnderReplicated,
    target: NodeId,
) -> Result<(), String> {
    let manifest = &found.manifest;
    let file = libra_storage::file_id(found.job, manifest);
    let limit = REPLICATION_TIMEOUT + Duration::from_secs(file.length / MIN_BYTES_PER_SECOND);
    let mut last_error = String::new();
    for replica in &found.reachable_replicas {
        let replicated = peers.replicate_result(target, limit, file, *replica).await;
        match replicated {
            Ok(store_uuid) => return add_replica(registry, found, target, store_uuid).await,
            Err(error) => last_error = error.to_string(),
        }
    }
    Err(last_error)
}

/// Adds `target` to the replicas of the result in the registry.
async fn add_replica(
    registry: &RaftRegistry,
    found: &UnderReplicated,
    target: NodeId,
    store_uuid: String,
) -> Result<(), String> {
    let NodeId(node_id) = target;
    let mut replicas = found.manifest.replicas.clone();
    replicas.retain(|replica| replica.node_id != node_id);
    replicas.push(Replica {
        node_id,
        store_uuid,
    });
    let put = PutResultReplicas {
        job: found.job.0,
        file_hash: found.manifest.file_hash,
        replicas,
    };
    match registry
        .propose(command::Kind::PutResultReplicas(put))
        .await
    {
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
            reachable_replicas: vec![NodeId(9)],
            targets: targets.iter().copied().map(NodeId).collect(),
        }
    }

    #[test]
    fn repair_runs_again_sooner_after_a_full_successful_round() {
        let pause = |replicated, failed| {
            let round = Round {
                found: MAX_REPAIRS,
                replicated,
                failed,
                last_error: None,
            };
            round.pause()
        };
        assert_eq!(pause(MAX_REPAIRS, 0), BUSY_ROUND_PAUSE);
        assert_eq!(pause(MAX_REPAIRS - 1, 1), ROUND_PAUSE);
        assert_eq!(pause(MAX_REPAIRS - 1, 0), ROUND_PAUSE);
        assert_eq!(pause(0, 0), ROUND_PAUSE);
    }

    #[test]
    fn a_repair_scan_resumes_at_its_last_position() {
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
    fn repair_avoids_a_node_that_failed_recently() {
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
        scan.on_replicated(NodeId(3));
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
