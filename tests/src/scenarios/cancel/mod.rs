//! Cancels statements that write, on a real Spark, and compares the rows in their tables with the
//! reported states. See [`Cancel`].
//!
//! - `plan`: the statements and the times of their cancels. `relay`: records when an interrupt
//!   passes on its way to Spark.
//!
//! **Invariant:** every statement has its own table, because Spark itself loses rows when two
//! statements write to one folder at the same time.

mod plan;
mod relay;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep};

use super::{Options, Scenario};
use crate::checkers::Write;
use crate::dice::Dice;
use crate::figures::quantile;
use crate::harness::{Api, Libra, Marker, ProcessOptions, State, Statement, Submit, until};
use crate::report::Report;
use crate::scene::succeeded;
use plan::Planned;
use relay::Relay;

const SESSION: &str = "default";
const READY_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for a statement on a busy machine. A cancelled statement ends sooner.
const ENDED_WITHIN: Duration = Duration::from_secs(120);
/// The row counts are final if no table has changed for this time. Spark may still be running a
/// statement after Libra has given up on it.
const SETTLED_FOR: Duration = Duration::from_secs(5);
const SETTLED_WITHIN: Duration = Duration::from_secs(120);

/// Cancels writes on a real Spark, and compares each table with the reported state: 200 writes (short: 15).
///
/// `succeeded` must mean that all rows are there, and `cancelled` that none is. An unknown outcome may be either.
///
/// Libra speaks to Spark through a relay of this program, which notes when an interrupt passes. The time runs from the
/// cancel request to the interrupt, or to the end of a statement that has none. Statements that were still queued, or had
/// ended, are left out.
#[derive(Debug, Args)]
pub(super) struct Cancel {
    /// Address of Libra's REST API, such as http://127.0.0.1:8080. Without it a coordinator is
    /// started for this run.
    #[arg(long)]
    api: Option<String>,
    /// Address of the Spark Connect server, host:port.
    #[arg(long, default_value = "127.0.0.1:15002")]
    spark: String,
    /// Listens here for the coordinator of --api, and hands on to --spark. Start that coordinator with
    /// spark.remote=sc://RELAY, so that interrupts can be timed.
    #[arg(long, requires = "api")]
    relay: Option<String>,
    /// Statements at once.
    #[arg(long, default_value_t = 6)]
    at_once: usize,
    /// Latest cancel after a statement was accepted, in milliseconds.
    #[arg(long, default_value_t = 3_000)]
    latest_ms: u64,
    /// Most statements of 200 that may end with an unknown outcome.
    #[arg(long, default_value_t = 4)]
    unknown: usize,
    /// Longest time from the cancel request to Spark's interrupt at the 99th percentile, in
    /// milliseconds [default: 100, short: no limit].
    #[arg(long)]
    interrupt_ms: Option<f64>,
}

/// A statement that has ended.
struct Ended {
    planned: Planned,
    statement: Statement,
    /// Time from the cancel request to the interrupt, in ms, or to the statement's end if there was
    /// no interrupt. `None` = not measured.
    interrupt_ms: Option<f64>,
}

impl Scenario for Cancel {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let (name, count) = (Marker::new(), options.count(15, 200));
        let spark = self.spark.trim_start_matches("sc://");
        let relay = match (&self.api, &self.relay) {
            (Some(_), None) => None,
            (Some(_), Some(listen)) => Some(Relay::start(listen, spark).await?),
            (None, _) => Some(Relay::start("127.0.0.1:0", spark).await?),
        };
        let own = match (&self.api, &relay) {
            (None, Some(relay)) => {
                let quiet = ProcessOptions {
                    quiet: true,
                    ..ProcessOptions::default()
                };
                let libra = Libra::on(&relay.address()).process_options(quiet);
                Some(libra.start().await?)
            }
            (Some(_), _) | (None, None) => None,
        };
        let api = match (&self.api, &own) {
            (Some(address), _) => Api::new(address)?,
            (None, Some(libra)) => libra.api.clone(),
            (None, None) => bail!("no coordinator"),
        };
        let run = Run {
            api,
            relay,
            at_once: self.at_once.max(1),
        };
        let mut dice = Dice::new(options.seed, 0);
        let latest = Duration::from_millis(self.latest_ms);
        let tables = (0..count).map(|n| format!("libra_cancel_{name}_{n}"));
        let mut planned: Vec<Planned> = tables
            .map(|table| Planned::draw(table, latest, &mut dice))
            .collect();
        // Otherwise a fast Spark could end all statements of a short run before their cancels.
        planned[0].cancelled_after = Duration::ZERO;
        run.warm_up().await?;
        let ended: Vec<Ended> = stream::iter(planned)
            .map(|planned| run.cancel(planned))
            .buffer_unordered(run.at_once)
            .try_collect()
            .await?;
        let rows = run.final_rows(&ended).await?;
        run.drop_tables(&ended).await?;
        let mut unknown = 0;
        for (ended, written) in ended.iter().zip(rows) {
            unknown += usize::from(ended.check(written, report));
        }
        let most = (self.unknown * count).div_ceil(200);
        if unknown > most {
            report.broken(format!(
                "{unknown} unknown outcomes, at most {most} allowed"
            ));
        }
        let times: Vec<f64> = ended.iter().filter_map(|it| it.interrupt_ms).collect();
        let p99 = quantile(&times, 0.99);
        let limit = self
            .interrupt_ms
            .unwrap_or(options.pick(f64::INFINITY, 100.0));
        if p99 > limit {
            report.broken(format!(
                "interrupts after {p99:.0} ms at p99, {limit} ms allowed"
            ));
        }
        if run.relay.is_none() {
            report.note("interrupts were not timed, see --relay".to_owned());
        }
        report.require("statements: cancelled", 1);
        Ok(())
    }
}

impl Ended {
    /// Compares the rows in the table with the reported state. Returns whether the outcome is unknown.
    fn check(&self, written: u64, report: &mut Report) -> bool {
        let (state, error) = (self.statement.state, &self.statement.error);
        let write = Write {
            rows: self.planned.rows,
            written,
            state,
            error_class: self.statement.error_class(),
        };
        let name = format!("{} ({})", self.statement.job_id, self.planned.text());
        if let Some(wrong) = write.wrong() {
            report.broken(format!("{name} {wrong}"));
        }
        if let Some(ms) = self.interrupt_ms {
            report.sample("from the cancel request to the interrupt, ms", ms);
        }
        let is_unknown = state == State::Failed && write.is_unknown();
        match state {
            State::Succeeded => report.add("statements: succeeded", 1),
            State::Cancelled => report.add("statements: cancelled", 1),
            _ if is_unknown => report.note(format!("{name}: unknown outcome, {written} rows")),
            // Nothing but the cancel may end these statements.
            _ => report.broken(format!("{name} failed: {error:?}")),
        }
        is_unknown
    }
}

struct Run {
    api: Api,
    relay: Option<Relay>,
    at_once: usize,
}

impl Run {
    /// Runs a first statement, which takes a new server seconds.
    async fn warm_up(&self) -> Result<()> {
        until("Libra to be ready", READY_WITHIN, || async {
            Ok(self.api.ready().await)
        })
        .await?;
        self.succeeds("SELECT count(*) FROM range(1000)").await?;
        Ok(())
    }

    async fn succeeds(&self, sql: &str) -> Result<Statement> {
        let submit = Submit::sql(sql);
        let ended = self.api.run(SESSION, &submit, ENDED_WITHIN).await?;
        succeeded(&ended).with_context(|| sql.to_owned())?;
        Ok(ended)
    }

    async fn cancel(&self, planned: Planned) -> Result<Ended> {
        if let Some(sql) = planned.setup_sql() {
            self.succeeds(&sql).await?;
        }
        let submit = Submit::sql(planned.sql());
        let job = self.api.submit(SESSION, &submit).await?.job_id;
        sleep(planned.cancelled_after).await;
        let requested = Instant::now();
        let response = self.api.cancel(SESSION, &job).await?.statement;
        let statement = self.api.ended(&job, ENDED_WITHIN).await?;
        let ended = Instant::now();
        let interrupt_ms = self.relay.as_ref().and_then(|relay| {
            let interrupted = relay.interrupted_at(&statement.operation_id);
            let in_spark = interrupted.is_some() || response.state == State::Running;
            let time = interrupted.unwrap_or(ended).duration_since(requested);
            in_spark.then_some(time.as_secs_f64() * 1_000.0)
        });
        Ok(Ended {
            planned,
            statement,
            interrupt_ms,
        })
    }

    /// Row count of each table, once the counts no longer change.
    async fn final_rows(&self, ended: &[Ended]) -> Result<Vec<u64>> {
        let deadline = Instant::now() + SETTLED_WITHIN;
        let mut rows = self.rows(ended).await?;
        loop {
            sleep(SETTLED_FOR).await;
            let now = self.rows(ended).await?;
            if now == rows {
                return Ok(rows);
            }
            ensure!(Instant::now() < deadline, "tables change without an end");
            rows = now;
        }
    }

    async fn rows(&self, ended: &[Ended]) -> Result<Vec<u64>> {
        let tables = ended.iter().map(|ended| ended.planned.table.as_str());
        stream::iter(tables)
            .map(|table| self.rows_of(table))
            .buffered(self.at_once)
            .try_collect()
            .await
    }

    /// Number of rows in a table. 0 if the table does not exist.
    async fn rows_of(&self, table: &str) -> Result<u64> {
        // Spark caches the list of a table's files. An interrupted statement does not refresh it.
        for sql in [
            format!("REFRESH TABLE {table}"),
            format!("SELECT count(*) FROM {table}"),
        ] {
            let submit = Submit::sql(&sql);
            let ended = self.api.run(SESSION, &submit, ENDED_WITHIN).await?;
            if ended.error_class() == Some("TABLE_OR_VIEW_NOT_FOUND") {
                return Ok(0);
            }
            succeeded(&ended).with_context(|| sql.to_owned())?;
            let rows = ended.rows();
            let count = rows.first().and_then(|row| row.first()?.as_u64());
            if let Some(count) = count {
                return Ok(count);
            }
        }
        bail!("{table} cannot be counted")
    }

    async fn drop_tables(&self, ended: &[Ended]) -> Result<()> {
        stream::iter(ended)
            .map(|ended| async move {
                let sql = format!("DROP TABLE IF EXISTS {}", ended.planned.table);
                self.succeeds(&sql).await.map(drop)
            })
            .buffer_unordered(self.at_once)
            .try_collect()
            .await
    }
}
