//! Recovery of one node with a stub instead of Spark, which can control every step: a coordinator that is
//! killed at a chosen point, a driver that forgets operations or dies, a lost connection.
//!
//! **Invariant:** whatever happens, the stub's ledger has each operation at most once.

mod driver;
mod flight;
mod keep_alive;
mod memory;
mod network;
mod permanent;
mod restarts;
mod retention;

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, State, Statement, sleep_for, until, until_some};
use libra_tests::scene::{TIME_LIMIT, sql};
use libra_tests::stub::engine::{Outcome, Settings};
use libra_tests::stub::server::StubSpark;

use crate::assert_succeeded;
use crate::support::{run_ok, until_dead};

const FAILPOINTS: &str = "FAILPOINTS";

/// Starts a stub, and prepares a coordinator without starting it.
async fn prepare(settings: Settings, slots: usize) -> Result<(StubSpark, Libra)> {
    let stub = StubSpark::start(settings).await?;
    let libra = Libra::on(&stub.connection_string())
        .set("libra.scheduler.slots", slots)
        .prepare()?;
    Ok((stub, libra))
}

/// Starts a stub and a coordinator.
async fn start(settings: Settings, slots: usize) -> Result<(StubSpark, Libra)> {
    let (stub, mut libra) = prepare(settings, slots).await?;
    libra.start().await?;
    Ok((stub, libra))
}

async fn submit_directive(libra: &Libra, directive: &str) -> Result<Statement> {
    libra.api.submit("default", &sql(directive)).await
}

/// Runs a statement, and checks that it succeeds.
async fn run_directive(libra: &Libra, directive: &str) -> Result<Statement> {
    run_ok(&libra.api, "default", &sql(directive)).await
}

/// First statement of a coordinator, during which a fail point killed the coordinator.
struct FirstStatement {
    job: String,
    code: String,
}

/// Starts the coordinator, submits a statement, and waits until the fail point `point` has killed the
/// coordinator. The fail point is off after that.
async fn kill_at(point: &str, libra: &mut Libra, directive: &str) -> Result<FirstStatement> {
    libra.set_env(FAILPOINTS, Some(&format!("{point}=return(kill)")));
    libra.start().await?;
    let submit = sql(directive);
    // The coordinator may die before it has responded.
    let _ = libra.api.try_submit("default", &submit, 0).await;
    until_dead(libra).await?;
    libra.set_env(FAILPOINTS, None);
    Ok(FirstStatement {
        job: "job-1".to_owned(),
        code: submit.code,
    })
}

/// Kills the coordinator like [`kill_at`], when Spark has the statement but has not responded.
async fn kill_before_response(
    stub: &StubSpark,
    libra: &mut Libra,
    directive: &str,
) -> Result<FirstStatement> {
    let doomed = kill_at("sent-not-answered", libra, directive).await?;
    ensure!(run_count(stub, &doomed.code) == 1, "it never reached Spark");
    Ok(doomed)
}

/// Waits until a statement is `running`, and then for the time that sending it can take.
async fn until_sent(libra: &Libra, statement: &Statement) -> Result<()> {
    until("the statement to run", TIME_LIMIT, || async {
        let seen = libra.api.statement(&statement.job_id).await?;
        Ok(seen.state == State::Running)
    })
    .await?;
    sleep_for(Duration::from_millis(500)).await;
    Ok(())
}

/// How often the stub ran a statement.
fn run_count(stub: &StubSpark, code: &str) -> usize {
    stub.ledger(|ledger| ledger.count_of_code(code))
}

/// How the stub's only run of a statement ended.
fn outcome(stub: &StubSpark, code: &str) -> Option<Outcome> {
    let executions = stub.executions();
    let run = executions.iter().find(|run| run.code == code);
    run.and_then(|run| run.outcome)
}

/// Waits until the stub has begun to run a statement.
async fn until_running(stub: &StubSpark, statement: &Statement) -> Result<()> {
    until("Spark to run the statement", TIME_LIMIT, || async {
        Ok(run_count(stub, &statement.code) > 0)
    })
    .await
}

/// Waits until the `reconnecting` field of a running statement has this value.
async fn until_reconnecting(
    libra: &Libra,
    statement: &Statement,
    wanted: bool,
) -> Result<Statement> {
    let what = format!("reconnecting: {wanted}");
    until_some(&what, TIME_LIMIT, || async {
        let seen = libra.api.statement(&statement.job_id).await?;
        ensure!(seen.state == State::Running, "{seen:?}");
        Ok((seen.reconnecting == wanted.then_some(true)).then_some(seen))
    })
    .await
}

async fn until_ended(libra: &Libra, job: &str) -> Result<Statement> {
    libra.api.ended(job, TIME_LIMIT).await
}

/// Error class of a failed statement. Panics if the statement did not fail.
#[track_caller]
fn error_class(statement: &Statement) -> &str {
    assert_eq!(statement.state, State::Failed, "{statement:?}");
    statement.error_class().unwrap_or_default()
}
