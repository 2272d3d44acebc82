//! Kills drivers, starting servers and coordinators at random, while each session has its own
//! Spark server.
//!
//! Clients append markers to a table on disk. At the end, each marker must be in the table as often
//! as the state of its statement says. The master must never have had two servers of one
//! session at the same time, and no driver may be left over.

use std::time::Duration;

use anyhow::Result;
use reqwest::{Method, RequestBuilder};

use super::steps::{count_markers, kill_and_restart, pause, try_send};
use super::{Options, Scenario};
use crate::fault_loop::Client;
use crate::harness::{Api, Cluster, Marker, Metastore, Standalone, Statement, Submit, until_some};
use crate::load::targets::Targets;
use crate::report::Report;
use crate::rng::Rng;
use crate::scene::NOWHERE;

/// Starting a server takes 30 s on two cores, and longer while others start.
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// Allowed overlap of a killed driver and its successor in the master's record: the master notices
/// the death late.
const OVERLAP_MS: u64 = 2_000;
/// Maximum pause between two kills. It is shorter than a launch, so the later kills of a burst can hit one.
const PAUSE_MS: u64 = 15_000;
const BURST: usize = 3;
/// Error classes that a statement may end with if its driver was killed.
const EXPECTED: [&str; 2] = ["LIBRA_OUTCOME_UNKNOWN", "LIBRA_SESSION_RESET"];

/// Kills drivers, launches and coordinators of sessions with own servers: 100 kills (short: 3).
#[derive(Debug, clap::Args)]
pub(super) struct ExclusiveServers {
    /// Number of sessions, each with a client that works all the time.
    #[arg(long, default_value_t = 3)]
    sessions: u32,
}

impl Scenario for ExclusiveServers {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let spark = Standalone::start(32, 20).await?;
        let table = tempfile::tempdir()?;
        let metastore = Metastore::start().await?;
        let builder = Cluster::on(NOWHERE)
            .isolated(self.sessions as usize + 2)
            .set("spark.catalog.metastore", metastore.uri())
            .set("spark.catalog.warehouse", metastore.warehouse());
        let mut cluster = spark.configure_cluster(builder).start().await?;
        let writers = (1..=self.sessions).map(|number| Writer {
            session: format!("s-{number}"),
            targets: Targets::all(&cluster.apis()),
            // Spark's writers of one directory delete each other's temporary files.
            table: table.path().join(number.to_string()).display().to_string(),
        });
        let mut writers: Vec<_> = writers.collect();
        let kill = async |turn: usize, rng: &mut Rng| {
            pause(rng, PAUSE_MS).await;
            let node = rng.below(3) + 1;
            let what = if turn % BURST == 1 {
                kill_and_restart(&mut cluster, node, rng, 3_000).await?;
                "coordinator"
            } else {
                let session = format!("s-{}", rng.below(self.sessions.into()) + 1);
                let shown = cluster.any()?.server_of(&session).await;
                let is_ready = shown.is_ok_and(|it| it["appId"].is_string());
                // The session may have no driver process right now. Kill a coordinator instead.
                match spark.kill_driver(&session) {
                    Ok(()) if is_ready => "driver",
                    Ok(()) => "launch",
                    Err(_) => {
                        cluster.restart(node).await?;
                        "coordinator during a launch"
                    }
                }
            };
            anyhow::Ok(format!("kill of a {what}"))
        };
        options
            .fault_loop((3, 100), BURST)
            .run(&mut writers, kill, report)
            .await?;
        let files = format!("parquet.`{}/*`", table.path().display());
        let rows = count_markers(cluster.any()?, "reader", &files, TIME_LIMIT).await?;
        report.check_writes(rows);
        cluster.any()?.close_sessions().await?;
        if let Err(error) = spark.until_empty(TIME_LIMIT).await {
            report.broken(format!("left over: {error:#}"));
        }
        check_servers(&spark, report).await
    }
}

/// Checks that no session had two servers at the same time.
async fn check_servers(spark: &Standalone, report: &mut Report) -> Result<()> {
    let mut ended = spark.view().await?.ended;
    report.add("servers launched", ended.len());
    ended.sort_by(|a, b| (&a.name, a.started_ms).cmp(&(&b.name, b.started_ms)));
    for pair in ended.windows(2) {
        let [first, second] = pair else { continue };
        if first.name == second.name
            && first.started_ms + first.duration_ms > second.started_ms + OVERLAP_MS
        {
            report.broken(format!(
                "{} had {} and {} at once",
                first.name, first.id, second.id
            ));
        }
    }
    Ok(())
}

/// Appends markers to its table, one after another.
struct Writer {
    session: String,
    targets: Targets,
    table: String,
}

impl Client for Writer {
    async fn step(&mut self, report: &mut Report) -> Result<()> {
        let name = format!("marks_{}", self.session.replace('-', "_"));
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {name} (marker STRING) USING parquet LOCATION '{}'",
            self.table
        );
        let marker = format!("m-{}", Marker::new());
        let insert = format!("INSERT INTO {name} VALUES ('{marker}')");
        let mut ended = self.statement(&insert).await?;
        // A kill can also hit the creation of the table.
        while ended.error_class() == Some("TABLE_OR_VIEW_NOT_FOUND") {
            self.statement(&create).await?;
            ended = self.statement(&insert).await?;
        }
        match ended.error_class() {
            None => {}
            Some(class) if EXPECTED.contains(&class) => report.add(format!("inserts: {class}"), 1),
            Some(class) => report.broken(format!("{marker} ended with {class}")),
        }
        report.wrote(marker, ended.error.is_none());
        Ok(())
    }
}

impl Writer {
    /// Runs a statement exactly once, even if coordinators die meanwhile.
    async fn statement(&self, code: &str) -> Result<Statement> {
        let key = format!("key-{}", Marker::new());
        let path = format!("sessions/{}/statements?wait=5", self.session);
        let accepted = self.until_answered(|api| {
            api.request(Method::POST, &path)
                .header("Idempotency-Key", &key)
                .json(&Submit::sql(code))
        });
        let mut statement = accepted.await?;
        while !statement.state.has_ended() {
            let path = format!("statements/{}?wait=5", statement.job_id);
            statement = self
                .until_answered(|api| api.request(Method::GET, &path))
                .await?;
        }
        Ok(statement)
    }

    async fn until_answered(&self, request: impl Fn(&Api) -> RequestBuilder) -> Result<Statement> {
        let reply = until_some("a coordinator to answer", TIME_LIMIT, || {
            let api = self.targets.next();
            let request = request(&api);
            async move { Ok(try_send(&api, request).await) }
        });
        reply.await?.json(&[200, 202])
    }
}
