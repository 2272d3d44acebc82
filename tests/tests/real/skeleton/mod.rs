//! The basic functions on a real Spark: one coordinator in SHARED mode, from REST to Spark and back.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK`, `LIBRA_TEST_SPARK_UI`, `SPARK_HOME`
//! and the built binary `libra`.
//!
//! **Invariant:** Spark's own record proves that a statement ran once.

mod cancel;
mod guide;
mod recovery;
mod results;
mod slots;
mod stream_end;
mod unusual;

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{Api, Libra, SharedSpark, State, Statement, Submit};

/// Time limit for a statement of 1 s, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(90);

/// A coordinator with default settings on the shared Spark.
async fn start_coordinator() -> Result<(SharedSpark, Libra)> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address).start().await?;
    Ok((spark, libra))
}

/// Runs a statement in the default session, and checks that it succeeds.
async fn run(api: &Api, sql: &str) -> Result<Statement> {
    let ended = api.run("default", &Submit::sql(sql), TIME_LIMIT).await?;
    assert_succeeded(&ended);
    Ok(ended)
}

/// Fails unless the statement ended `succeeded`.
#[track_caller]
fn assert_succeeded(statement: &Statement) {
    assert_eq!(
        statement.state,
        State::Succeeded,
        "{} ended {:?}",
        statement.job_id,
        statement.error
    );
}
