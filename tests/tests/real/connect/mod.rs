//! Unmodified clients through Libra, on a real Spark: PySpark, the JDBC driver, ADBC and dbt over Spark
//! Connect, and the clients of Arrow Flight SQL.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK`, `LIBRA_TEST_SPARK_UI`, `LIBRA_TEST_CLIENTS`,
//! `SPARK_HOME` and the built binary `libra`.
//!
//! **Invariant:** clients are unmodified releases. Spark itself counts what it ran.

mod abandoned;
mod clients;
mod everyday;
mod failover;
mod flight;
mod flight_jdbc;
mod gone;
mod limits;
mod privileges;
mod streams;
mod tools;
mod waiting;

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, Marker, State, Statement, until, until_some};

use crate::common::{TIME_LIMIT, begin};

/// Longer than any test.
const FOR_EVER_MS: u64 = 900_000;

/// Waits for a statement that has the marker in its text and fulfils `wanted`.
async fn statement_with(
    api: &Api,
    marker: Marker,
    wanted: impl Fn(&Statement) -> bool,
) -> Result<Statement> {
    until_some("a statement of a client", TIME_LIMIT, || async {
        let mut all = api.statements("limit=1000").await?.statements;
        all.retain(|statement| statement.code.contains(&marker.to_string()));
        ensure!(all.len() <= 1, "more than one: {all:?}");
        Ok(all.pop().filter(&wanted))
    })
    .await
}

/// Submits a statement by REST that keeps its slot until it is cancelled; returns its id.
async fn occupy_slot(api: &Api) -> Result<String> {
    let job = begin(api, &Marker::new().sleeping(FOR_EVER_MS)).await?;
    until("the statement to have a slot", TIME_LIMIT, || async {
        Ok(api.statement(&job).await?.state == State::Running)
    })
    .await?;
    Ok(job)
}
