//! Commands that write: they respond only after they have run, and an interrupt can leave written
//! rows.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use arrow_array::cast::AsArray as _;
use arrow_array::types::Int64Type;
use arrow_ipc::reader::StreamReader;
use libra_proto::spark::execute_plan_response::ResponseType;

use super::probe::{Probe, new_id};
use super::reading::failed;
use super::{RUNS_ON, Scenario, Target, UNTIL_STOPPED};
use crate::harness::{Marker, until};

const CANCELED: &str = "OPERATION_CANCELED";

/// Time limit for a statement to start running or write its rows.
const SEEN_WITHIN: Duration = Duration::from_secs(60);

pub(super) const SCENARIOS: &[Scenario] = scenarios! {
    schema_at_the_end: "a command that runs reports progress, its schema comes when it has run",
    interrupted_as_it_runs: "a command interrupted as it runs ends at once and writes nothing",
    interrupted_after_its_commit: "what is committed stays, though the interrupt comes before the first response",
};

/// A table of one scenario, with the columns of [`Marker::sleeping`].
struct Table {
    probe: Probe,
    name: String,
}

impl Table {
    async fn create(target: &Target) -> Result<Self> {
        let table = Self {
            probe: target.probe().await?,
            name: format!("conformance_{}", Marker::new()),
        };
        table
            .run("CREATE TABLE {} (id BIGINT, slept STRING) USING parquet")
            .await?;
        Ok(table)
    }

    /// Replaces `{}` in a statement by the name of the table.
    fn sql(&self, text: &str) -> String {
        text.replace("{}", &self.name)
    }

    async fn run(&self, text: &str) -> Result<()> {
        let read = self.probe.run(&self.sql(text)).await?;
        ensure!(read.is_complete(), "{text}: {:?}", read.failure);
        Ok(())
    }

    async fn rows(&self) -> Result<i64> {
        let read = self.probe.run(&self.sql("SELECT count(*) FROM {}")).await?;
        let batches = read.batches();
        let (_, batch) = batches.first().with_context(|| format!("{read:?}"))?;
        let mut reader = StreamReader::try_new(batch.data.as_ref(), None)?;
        let batch = reader.next().context("no batch")??;
        let counts = batch.column(0).as_primitive_opt::<Int64Type>();
        let counts = counts.context("a count is a BIGINT")?.values();
        counts.first().copied().context("no row")
    }

    async fn drop(self) -> Result<()> {
        self.run("DROP TABLE {}").await
    }
}

async fn schema_at_the_end(target: &Target) -> Result<()> {
    let table = Table::create(target).await?;
    let sql = format!("INSERT INTO {{}} {}", Marker::new().sleeping(RUNS_ON));
    let read = table.probe.execute(&new_id(), &table.sql(&sql)).await;
    let read = read.rest().await;
    ensure!(read.is_complete(), "{:?}", read.failure);
    let first = read
        .responses
        .first()
        .and_then(|r| r.response_type.as_ref());
    let progress = matches!(first, Some(ResponseType::ExecutionProgress(_)));
    ensure!(progress, "{first:?} comes first");
    let schema = read.responses.iter().position(|r| !r.schema.is_empty());
    let batch = read.batches().first().map(|(at, _)| *at);
    ensure!(schema.is_some() && schema < batch, "{:?}", read.responses);
    ensure!(table.rows().await? == 1, "not written once");
    table.drop().await
}

/// Interrupts the command once its job runs, because Spark can lose an interrupt while it plans the
/// write.
async fn interrupted_as_it_runs(target: &Target) -> Result<()> {
    let table = Table::create(target).await?;
    let operation = new_id();
    let sleeps = Marker::new().sleeping(UNTIL_STOPPED);
    let sql = table.sql(&format!("INSERT INTO {{}} {sleeps}"));
    let mut running = table.probe.execute(&operation, &sql).await;
    running.first().await?;
    let interrupted = table.probe.interrupt(&operation).await?;
    ensure!(interrupted == [operation], "it was running");
    let read = running.rest().await;
    failed(&read, CANCELED)?;
    ensure!(
        read.responses.iter().all(|r| r.schema.is_empty()),
        "{read:?}"
    );
    ensure!(table.rows().await? == 0, "it has written");
    table.drop().await
}

/// Uses a script, whose first statement commits long before the response.
async fn interrupted_after_its_commit(target: &Target) -> Result<()> {
    let table = Table::create(target).await?;
    let operation = new_id();
    let sleeps = Marker::new().sleeping(UNTIL_STOPPED);
    let sql = format!("BEGIN INSERT INTO {{}} VALUES (1, 'x'); {sleeps}; END");
    let sql = table.sql(&sql);
    let interrupt = async {
        until("the row to be there", SEEN_WITHIN, || async {
            Ok(table.rows().await? == 1)
        })
        .await?;
        anyhow::Ok(table.probe.interrupt(&operation).await?)
    };
    let (running, interrupted) = tokio::join!(table.probe.execute(&operation, &sql), interrupt);
    ensure!(interrupted? == [operation], "it was running");
    let read = running.rest().await;
    failed(&read, CANCELED)?;
    ensure!(
        read.responses.iter().all(|r| r.schema.is_empty()),
        "{read:?}"
    );
    ensure!(table.rows().await? == 1, "the row is gone");
    table.drop().await
}
