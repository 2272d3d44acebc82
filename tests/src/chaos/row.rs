//! Injects one fault repeatedly into its own cluster.
//!
//! **Invariant:** each injection begins with a healthy cluster, and is recorded even if the run is
//! aborted.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use libra_proto::admin::NodeState;
use tokio::time::{Instant, timeout};

use super::Fault;
use super::act::{Action, NetworkFault, Roles};
use super::clients::{ClientOptions, Clients};
use super::closing;
use super::draw;
use super::fault::MeasuredFrom;
use super::log::LogReader;
use super::nemesis::{ActiveFault, begin, restart_ended_nodes};
use super::options::Options;
use super::place::Place;
use super::report::{MIN_ACKNOWLEDGED, MIN_PROBES};
use super::spark_history::SparkHistory;
use super::testbed::Testbed;
use crate::checkers::acknowledged;
use crate::evidence::file::Head;
use crate::evidence::{Evidence, History, Injection, LeaseSeen, Micros, Refusal};
use crate::fault_loop::FaultLoop;
use crate::harness::{State, sleep_for, until, until_some};
use crate::report::Report;
use crate::rng::Rng;

/// Pause between recovery and the next injection.
const PAUSE_AFTER_RECOVERY: Duration = Duration::from_millis(800);
/// Maximum wait for running statements before a fault is injected.
const IN_FLIGHT_WITHIN: Duration = Duration::from_secs(5);
/// Time between the two faults of one injection.
const FAULT_INTERVAL: Duration = Duration::from_millis(700);
/// Longer time, if statements should end between the two faults.
const LONG_FAULT_INTERVAL: Duration = Duration::from_millis(1_500);
/// Time limit for sessions to recover while the fault lasts.
const AVAILABLE_WITHIN: Duration = Duration::from_secs(20);
/// Time limit for full recovery after a fault, including restart, election and leases.
const RECOVERED_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for a node without a majority to refuse a request. The API guarantees 2 s.
const REFUSED_WITHIN: Duration = Duration::from_secs(10);
/// Pause between two reads of a metric.
const METRIC_INTERVAL: Duration = Duration::from_millis(50);
/// Results count as replicated if no replica was missing for `REPLICATED_FOR`, which is longer than the
/// interval of the repair task. `PROGRESS_WITHIN` is the time limit for the number of missing replicas
/// to go down.
const REPLICATED_FOR: Duration = Duration::from_secs(7);
const PROGRESS_WITHIN: Duration = Duration::from_secs(90);
/// Timeout of a readiness probe or metrics request.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Results of one fault.
#[derive(Debug)]
pub(super) struct FaultRun {
    pub(super) head: Head,
    pub(super) evidence: Evidence,
    /// Log of each node.
    pub(super) logs: BTreeMap<u64, String>,
}

/// Runs all injections of one fault.
///
/// # Errors
/// If the cluster does not start.
pub(super) async fn run(
    fault: Fault,
    options: &Options,
    place: &Place,
    seed: u64,
) -> Result<FaultRun> {
    let testbed = Testbed::start(fault, options, place).await?;
    let spark_history = testbed.spark_history();
    let client_options = ClientOptions {
        seed,
        dialect: spark_history.dialect(),
        sessions: testbed.sessions.clone(),
        pools: testbed
            .shares
            .iter()
            .map(|share| share.pool.clone())
            .collect(),
        slots: testbed.slots,
        fault,
    };
    let mut clients = Clients::begin(&testbed.cluster.apis(), client_options).await?;
    let mut run = Run {
        fault,
        place: place.clone(),
        testbed,
        clients: &clients,
        spark_history,
        log: LogReader::default(),
        seed,
    };
    let mut injections = Vec::new();
    let injected = Box::pin(run.inject_all(options.injections, &mut injections)).await;
    let broken = injected.err().map(|error| format!("{error:#}"));
    injections.retain(|injection| injection.began > 0);
    if broken.is_some() {
        // The checkers report nodes that do not start.
        let _ = restart_ended_nodes(&mut run.testbed);
    }
    let Run {
        testbed,
        mut spark_history,
        mut log,
        ..
    } = run;
    let closed = closing::evidence(
        &testbed,
        &mut clients,
        &mut spark_history,
        injections,
        fault,
    )
    .await;
    let (mut evidence, unknown) = closed;
    let unread = log.read_new(&testbed.cluster).await.err();
    let unread = unread.map(|error| format!("{error:#}"));
    evidence.log = log.events();
    let logs = testbed.cluster.ids().into_iter().filter_map(|id| {
        let log = testbed.cluster.node(id).ok()?.log().ok()?;
        Some((id, log))
    });
    let done = FaultRun {
        head: Head {
            fault: fault.to_string(),
            seed,
            wanted: options.injections,
            broken: broken.or(unknown).or(unread),
        },
        evidence,
        logs: logs.collect(),
    };
    testbed.end().await;
    Ok(done)
}

struct Run<'a> {
    fault: Fault,
    place: Place,
    testbed: Testbed,
    clients: &'a Clients,
    spark_history: SparkHistory,
    log: LogReader,
    seed: u64,
}

impl Run<'_> {
    /// Injects the fault this many times. Then waits until the clients have done enough for a verdict.
    async fn inject_all(&mut self, faults: usize, injections: &mut Vec<Injection>) -> Result<()> {
        let (clients, seed) = (self.clients, self.seed);
        let inject = async |turn: usize, rng: &mut Rng| {
            injections.push(Injection {
                turn,
                cancels_reach_spark: self.fault.cancels_reach_spark(),
                ..Injection::default()
            });
            self.inject(&mut injections[turn], rng).await?;
            anyhow::Ok(self.fault.to_string())
        };
        let fault_loop = FaultLoop {
            seed,
            faults,
            burst: 1,
        };
        // The row is computed from the evidence alone, so the loop's report is not needed.
        fault_loop
            .run(&mut [clients], inject, &mut Report::default())
            .await?;
        let is_enough = |history: &History| {
            history.served.len() >= MIN_PROBES * faults
                && acknowledged(history).len() >= MIN_ACKNOWLEDGED * faults
        };
        until("enough statements", RECOVERED_WITHIN, || async {
            Ok(clients.recorder().look(is_enough))
        })
        .await
    }

    async fn inject(&mut self, injection: &mut Injection, rng: &mut Rng) -> Result<()> {
        let roles = self.roles(injection).await?;
        let acts = draw::acts(self.fault, injection.turn, &roles, &self.place, rng);
        ensure!(!acts.is_empty(), "nothing to do");
        injection.what = format!("{acts:?}");
        injection.victims = acts.iter().flat_map(Action::victims).collect();
        let failed = self.clients.failed_after_retry();
        let recorder = self.clients.recorder().clone();
        let count_in_flight = || recorder.look(in_flight);
        // Statements are short, so the fault waits until one is running. The report shows if there
        // was none.
        let _ = until("statements on their way", IN_FLIGHT_WITHIN, || async {
            Ok(count_in_flight() > 0)
        })
        .await;
        injection.in_flight = count_in_flight();
        injection.began = recorder.now();
        let apart = match self.fault {
            Fault::DiskLoss => LONG_FAULT_INTERVAL,
            _ => FAULT_INTERVAL,
        };
        let mut active: Vec<ActiveFault> = Vec::new();
        for (at, act) in acts.iter().enumerate() {
            if at > 0 {
                sleep_for(apart).await;
            }
            active.push(begin(&mut self.testbed, act, self.seed).await?);
        }
        self.hold(&acts, injection).await?;
        rng.shuffle(&mut active);
        injection.healed = recorder.now();
        for active in active {
            active.heal(&mut self.testbed).await?;
        }
        self.clients.ask(&self.testbed.cluster.apis());
        injection.well = self.well(injection.healed).await?;
        injection.failed_after_retry = self.clients.failed_after_retry() - failed;
        self.spark_history.look().await?;
        let up = |nodes: &[crate::harness::Node]| nodes.iter().all(|n| n.state == NodeState::Up);
        self.testbed
            .cluster
            .until_all_see("all nodes up", up)
            .await?;
        if self.fault.loses_replicas() {
            self.until_replicated().await?;
        }
        sleep_for(PAUSE_AFTER_RECOVERY).await;
        self.log.read_new(&self.testbed.cluster).await
    }

    /// Finds the current roles of the nodes.
    async fn roles(&self, injection: &mut Injection) -> Result<Roles> {
        let leader = self.testbed.cluster.leader().await?;
        let owners = until_some("owners", AVAILABLE_WITHIN, || async {
            Ok(self.testbed.cluster.owners().await.ok())
        });
        for (node, sessions) in owners.await? {
            let probed = sessions
                .into_iter()
                .filter(|s| self.testbed.sessions.contains(s));
            injection.owners.extend(probed.map(|s| (s, node)));
        }
        injection.leader = leader;
        let nodes = self.testbed.cluster.running();
        let owns = |node: &u64| injection.owners.values().any(|owner| owner == node);
        let owners = nodes.iter().copied().filter(|n| *n != leader);
        Ok(Roles {
            owners: owners.filter(owns).collect(),
            nodes,
            leader,
        })
    }

    /// Keeps the fault active for its minimum time, and until sessions are available again if they
    /// can recover during the fault.
    async fn hold(&self, acts: &[Action], injection: &mut Injection) -> Result<()> {
        let minimum_duration = acts.iter().map(minimum_duration).max().unwrap_or_default();
        let until = Instant::now() + minimum_duration;
        if self.fault == Fault::MajorityKill {
            injection.refusals = self.refusals().await?;
        }
        for act in acts {
            if let Action::Network(NetworkFault::FromNodes(node)) = act {
                injection.leases.extend(self.leases(*node, until).await?);
            }
        }
        tokio::time::sleep_until(until).await;
        let (from, _) = self.fault.measured();
        // A stopped process continues when its time is over, even if sessions are still down.
        let stopped = acts.iter().any(|act| matches!(act, Action::Stop(..)));
        if from == MeasuredFrom::Fault && !minimum_duration.is_zero() && !stopped {
            // On a timeout, the measured times show the outage.
            let now = self.clients.recorder().now();
            self.clients.all_served(now, AVAILABLE_WITHIN).await;
        }
        Ok(())
    }

    /// Polls a node's lease metric until the given time.
    async fn leases(&self, node: u64, until: Instant) -> Result<Vec<LeaseSeen>> {
        let recorder = self.clients.recorder();
        let mut seen = Vec::new();
        while Instant::now() < until {
            let began = recorder.now();
            let held = self.metric(node, "libra_lease_held").await?;
            let span = recorder.since(began);
            seen.extend(held.map(|held| LeaseSeen {
                node,
                span,
                held: held > 0.0,
            }));
            sleep_for(METRIC_INTERVAL).await;
        }
        Ok(seen)
    }

    /// Waits until every result has all its replicas again. Until then, the next lost disk might hold
    /// the only replica.
    async fn until_replicated(&self) -> Result<()> {
        let (mut fewest, mut fewer_since) = (f64::INFINITY, Instant::now());
        let mut whole_since = Instant::now();
        while whole_since.elapsed() < REPLICATED_FOR {
            ensure!(
                fewer_since.elapsed() < PROGRESS_WITHIN,
                "{fewest} results are without their replicas, and no fewer for {PROGRESS_WITHIN:?}"
            );
            let leader = self.testbed.cluster.leader().await?;
            let left = self
                .metric(leader, "libra_results_under_replicated")
                .await?;
            if left != Some(0.0) {
                whole_since = Instant::now();
            }
            if let Some(left) = left.filter(|left| *left < fewest) {
                (fewest, fewer_since) = (left, Instant::now());
            }
            sleep_for(METRIC_INTERVAL).await;
        }
        Ok(())
    }

    /// Reads a metric of a node. `None` if the request times out.
    async fn metric(&self, node: u64, name: &str) -> Result<Option<f64>> {
        let api = self.testbed.cluster.api(node)?;
        let answer = timeout(PROBE_TIMEOUT, api.get("/actuator/prometheus")).await;
        let metrics = answer.ok().and_then(Result::ok).map(|reply| reply.text());
        Ok(metrics.and_then(|metrics| metrics.lines().find_map(|line| value(line, name))))
    }

    /// Records how nodes without a majority refuse requests.
    async fn refusals(&self) -> Result<Vec<Refusal>> {
        let mut refusals = Vec::new();
        for id in self.testbed.cluster.running() {
            let api = self.testbed.cluster.api(id)?;
            let recorder = self.clients.recorder();
            let began = recorder.now();
            let request = api.get("statements?limit=1");
            let answer = timeout(REFUSED_WITHIN, request).await;
            refusals.push(Refusal {
                status: answer.ok().and_then(Result::ok).map(|r| r.status.as_u16()),
                took: recorder.now() - began,
            });
        }
        Ok(refusals)
    }

    /// Waits until every node is ready and every session is available. Returns that time, or `None`
    /// after a timeout.
    async fn well(&mut self, healed: Micros) -> Result<Option<Micros>> {
        let deadline = Instant::now() + RECOVERED_WITHIN;
        loop {
            let mut all = true;
            for id in self.testbed.cluster.running() {
                if let Some(status) = self.testbed.cluster.node_mut(id)?.exited()? {
                    let log = self.testbed.cluster.node(id)?.log()?;
                    let lines: Vec<&str> = log.lines().collect();
                    let last = lines[lines.len().saturating_sub(8)..].join("\n");
                    bail!("node {id} ended by itself with {status}:\n{last}");
                }
                let ready = timeout(PROBE_TIMEOUT, self.testbed.cluster.api(id)?.ready()).await;
                all &= ready == Ok(true);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if all && self.clients.all_served(healed, left).await {
                return Ok(Some(self.clients.recorder().now()));
            }
            if left.is_zero() {
                return Ok(None);
            }
            sleep_for(Duration::from_millis(20)).await;
        }
    }
}

/// Number of acknowledged statements whose end no client has seen.
fn in_flight(history: &History) -> usize {
    let mut jobs = acknowledged(history);
    for seen in &history.seen {
        if seen.state.is_some_and(State::has_ended) {
            jobs.remove(seen.job.as_str());
        }
    }
    jobs.len()
}

/// Parses a line of metrics. `None` unless it has this name and no labels.
fn value(line: &str, name: &str) -> Option<f64> {
    line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()
}

/// Minimum duration of a fault.
fn minimum_duration(act: &Action) -> Duration {
    Duration::from_millis(match act {
        Action::Kill(nodes) | Action::PowerCut(nodes) if nodes.len() > 1 => 2_500,
        Action::Lose(..) => 1_000,
        Action::Kill(_) | Action::Crash(_) | Action::PowerCut(_) => 1_500,
        Action::Stop(_, millis) => *millis,
        Action::Network(_) => 4_000,
        Action::Clock(..) | Action::Fill(_) | Action::SlowSync(..) => 4_000,
        Action::FailSync(_) => 500,
        Action::ForgeReports(_)
        | Action::FailPoints(..)
        | Action::Roll(_)
        | Action::Spark
        | Action::Replace(_)
        | Action::MoveSessions(_) => 0,
    })
}
