//! `libra-bench scale`: Libra at the size of the largest published installations of Kyuubi and Presto, on the stub.
//!
//! One node has the whole history, and shows its pages. Three nodes have a smaller one, and fail over. Both have all
//! users and sessions, open and close sessions all the time, and are compared with an empty cluster.

mod pages;
pub(super) mod past;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use libra_proto::admin::RebalanceSessionsRequest;
use libra_proto::registry::TokenRecord;
use libra_proto::registry::snapshot_record::Entity;
use libra_service::new_token;
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{
    ADMIN_TOKEN, Api, Cluster, Timings, admin_request, restore_past, until,
};
use libra_tests::scene::{TIME_LIMIT, nothing_ran_twice, stub};
use libra_tests::stub::process::StubProcess;
use reqwest::Method;
use serde_json::json;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use super::clients::{per_second, seconds};
use super::failover::{End, RESULT, Role, Round};
use super::process;
use super::report::{Goal, Report};

/// The administrator of a cluster with logins.
const ADMIN: &str = "admins";
const CLIENTS: usize = 64;
/// 400 new sessions a minute.
const NEW_SESSION_EVERY: Duration = Duration::from_millis(150);
const MAX_FAILOVER_MS: Goal = Goal::AtMost(1_000.0);
const MIN_THROUGHPUT_RATIO: Goal = Goal::AtLeast(0.8);
const MAX_MEMORY_MB: Goal = Goal::AtMost(1_000.0);

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Ended statements in the history of the single node. 0 leaves this node out.
    #[arg(long, default_value_t = 15_000_000)]
    pub statements: u64,
    /// Ended statements in the history of the three nodes. 0 leaves them out.
    #[arg(long, default_value_t = 1_000_000)]
    pub cluster_statements: u64,
    /// Open sessions.
    #[arg(long, default_value_t = 5_000)]
    pub sessions: usize,
    /// How often each page is read.
    #[arg(long, default_value_t = 10)]
    pub repeats: usize,
    /// Crashes of a node with a third of the sessions. Every second one hits the leader.
    #[arg(long, default_value_t = 20)]
    pub kills: usize,
    /// Seconds of each of the five turns of the throughput, on each side.
    #[arg(long, default_value = "4", value_parser = seconds)]
    pub span: Duration,
    /// Keeps the generated histories in this directory, or takes them from there. They are good for three days.
    #[arg(long)]
    pub histories: Option<PathBuf>,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, a request fails, or a statement ran twice.
pub async fn run(options: &Options) -> Result<Report> {
    let (mut report, scratch) = (Report::begin("scale")?, tempfile::tempdir()?);
    let directory = options.histories.as_deref().unwrap_or(scratch.path());
    let sizes = [(1, options.statements), (3, options.cluster_statements)];
    for (nodes, statements) in sizes.into_iter().filter(|(_, statements)| *statements > 0) {
        let history = directory.join(format!("history-{statements}.sqlite"));
        if !history.exists() {
            past::write_history(&history, statements).await?;
        }
        let stub = stub().await?;
        let mut large = start(&stub, nodes).await?;
        let (admin, tokens) = fill(&mut large, &history, statements).await?;
        let users = Users {
            nodes: large.apis(),
            tokens,
        };
        let opening = stream::iter(0..options.sessions).map(|it| users.open(it));
        opening.buffer_unordered(16).try_collect::<()>().await?;
        let mut background = JoinSet::new();
        let pause = Arc::default();
        background.spawn(users.replace_sessions(options.sessions, Arc::clone(&pause)));

        throughput(
            &large,
            &start(&stub, nodes).await?,
            &pause,
            options.span,
            &mut report,
        )
        .await?;
        if nodes == 1 {
            pages::measure(large.any()?, options.repeats, &mut report).await?;
        }
        // Before the crashes, because a new process forgets the peak.
        memory(&large, &mut report)?;
        if nodes > 1 {
            failovers(&mut large, &stub, &admin, options.kills, &mut report).await?;
        }
        if let Some(ended) = background.try_join_next() {
            ended??;
        }
        let open = large.any()?.sessions().await?.total;
        report.figure(
            format!("{nodes} nodes, sessions with the closed ones"),
            open as f64,
            "",
        );
    }
    report.end()
}

/// Starts an empty cluster with logins. Its clients are administrators.
async fn start(stub: &StubProcess, nodes: u64) -> Result<Cluster> {
    let builder = Cluster::on(stub.connection_string())
        .timings(Timings::Production)
        .nodes(nodes)
        .with_logins()
        .isolated(100_000)
        .set("libra.scheduler.slots", 2 * CLIENTS)
        .set("libra.history.statements", 1_000_000_000);
    let mut cluster = builder.start().await?;
    for id in cluster.ids() {
        let node = cluster.node_mut(id)?;
        node.api = node.api.with_token(ADMIN_TOKEN)?;
    }
    until("the first token to be valid", TIME_LIMIT, || async {
        Ok(cluster.any()?.get("me").await?.status.is_success())
    })
    .await?;
    Ok(cluster)
}

/// Gives a new cluster its users and its history. Returns the token that its clients now have, and those of the users.
async fn fill(
    cluster: &mut Cluster,
    history: &Path,
    statements: u64,
) -> Result<(String, Vec<String>)> {
    let (tokens, mut records) = past::registry();
    let (admin, record) = new_token(TokenRecord {
        user: ADMIN.to_owned(),
        ..TokenRecord::default()
    });
    records.push(Entity::Token(record));
    let restoring = restore_past(
        cluster.node(1)?,
        Some(ADMIN_TOKEN),
        statements,
        records.into_iter(),
    );
    Box::pin(restoring).await?;
    for id in cluster.ids() {
        cluster.kill9(id)?;
        let node = cluster.node_mut(id)?;
        node.api = node.api.with_token(&admin)?;
        let file = node.data_dir().join("history.sqlite");
        for log in ["sqlite-wal", "sqlite-shm"] {
            let _ = std::fs::remove_file(file.with_extension(log));
        }
        std::fs::copy(history, &file)?;
        // Otherwise the disk would still write the copy during the measurements.
        std::fs::File::open(file)?.sync_all()?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    Ok((admin, tokens))
}

/// The owners of the sessions `open-0`, `open-1`, and so on.
struct Users {
    nodes: Vec<Api>,
    tokens: Vec<String>,
}

impl Users {
    /// Opens a session with a first statement.
    async fn open(&self, number: usize) -> Result<()> {
        self.send(number, Method::POST, "/statements?wait=30").await
    }

    /// Sends a request about a session to one node after the other, until one has answered.
    async fn send(&self, number: usize, method: Method, rest: &str) -> Result<()> {
        let (path, mut turn) = (format!("sessions/open-{number}{rest}"), number);
        until(&path, TIME_LIMIT, || {
            turn += 1;
            let api = &self.nodes[turn % self.nodes.len()];
            let mut request = api.request(method.clone(), &path);
            if method == Method::POST {
                request = request.json(&json!({"code": "SELECT 1"}));
            }
            let request = request.bearer_auth(&self.tokens[number % self.tokens.len()]);
            async move {
                let reply = api.send(request).await.ok();
                let reply = reply.filter(|it| !it.status.is_server_error());
                reply.map_or(Ok(false), |it| it.expect(&[200, 202, 204]).map(|_| true))
            }
        })
        .await
    }

    /// Opens new sessions, and closes the oldest ones but the first. Waits while `pause` is locked. Ends only with an error.
    async fn replace_sessions(self, open: usize, pause: Arc<Mutex<()>>) -> Result<()> {
        let mut ticks = tokio::time::interval(NEW_SESSION_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for oldest in 1.. {
            ticks.tick().await;
            drop(pause.lock().await);
            self.open(oldest + open - 1).await?;
            self.send(oldest, Method::DELETE, "").await?;
        }
        Ok(())
    }
}

/// The processor time that the coordinators have used, in seconds.
fn cpu_seconds(cluster: &Cluster) -> Result<f64> {
    let of_node = |id| process::cpu_seconds(cluster.node(id)?.coordinator()?);
    cluster.ids().into_iter().map(of_node).sum()
}

/// Measures both clusters in turns. Slow clients or a slow stub would hide a difference in the throughput, but not in the
/// processor time of the coordinators.
async fn throughput(
    large: &Cluster,
    empty: &Cluster,
    pause: &Mutex<()>,
    span: Duration,
    report: &mut Report,
) -> Result<()> {
    let measure = format!("{} nodes, throughput", large.ids().len());
    let cost = format!("{} nodes, processor time", large.ids().len());
    let mut sides = [("large", large), ("empty", empty)];
    for turn in 0..=5 {
        for (side, cluster) in sides {
            // The new sessions of the large cluster must not slow the empty one down.
            let _paused = if side == "empty" {
                Some(pause.lock().await)
            } else {
                None
            };
            let (began, used) = (Instant::now(), cpu_seconds(cluster)?);
            let rate = per_second(&cluster.apis(), CLIENTS, span).await?;
            let cores = (cpu_seconds(cluster)? - used) / began.elapsed().as_secs_f64();
            // The first turn is a warm-up.
            if turn > 0 {
                report.row(&measure, side, rate, "statements/s");
                report.row(&cost, side, cores / rate * 1e3, "ms/statement");
            }
        }
        sides.reverse();
    }
    let ratio = median(&report.ratios(&measure, "large", "empty"));
    report.check(
        format!("{measure}, large / empty"),
        ratio,
        "",
        MIN_THROUGHPUT_RATIO,
    );
    let ratio = median(&report.ratios(&cost, "large", "empty"));
    report.figure(format!("{cost}, large / empty"), ratio, "");
    Ok(())
}

fn memory(cluster: &Cluster, report: &mut Report) -> Result<()> {
    for id in cluster.ids() {
        let peak = process::peak_memory(cluster.node(id)?.coordinator()?)?;
        let name = format!("{} nodes, peak memory of node {id}", cluster.ids().len());
        report.check(name, peak, "MB", MAX_MEMORY_MB);
    }
    Ok(())
}

async fn failovers(
    cluster: &mut Cluster,
    stub: &StubProcess,
    token: &str,
    kills: usize,
    report: &mut Report,
) -> Result<()> {
    ensure!(kills > 0, "--kills is 0; it must be at least 1");
    for (turn, role) in [Role::Owner, Role::Both]
        .into_iter()
        .cycle()
        .take(kills)
        .enumerate()
    {
        // The last victim has no sessions.
        let rebalance = || admin_request(RebalanceSessionsRequest { limit: 1_000 }, Some(token));
        while cluster
            .admin(1)
            .await?
            .rebalance_sessions(rebalance()?)
            .await?
            .into_inner()
            .moves
            .len()
            > 10
        {}
        let round = Round {
            name: format!("probe-{turn}"),
            role,
            end: End::Crash,
            stub,
            login: Some((ADMIN, token)),
        };
        for (measure, time) in round.measure(cluster).await? {
            report.row(measure, "failover", time.as_secs_f64() * 1e3, "ms");
        }
    }
    nothing_ran_twice(stub).await?;
    let times = report.values(RESULT, "failover");
    report.figure("failover, p50", median(&times), "ms");
    report.check(
        "failover, p99",
        quantile(&times, 0.99),
        "ms",
        MAX_FAILOVER_MS,
    );
    Ok(())
}
