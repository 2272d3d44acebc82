//! ISOLATED mode on a real Spark: each session has its own Spark session, with its own settings and views. Also
//! the idle timeout, and a data directory that was used in SHARED mode before.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK`, `LIBRA_TEST_SPARK_UI` and the built
//! binary `libra`.
//!
//! **Invariant:** results from Spark prove that sessions are separate, not reports of Libra.

mod apart;
mod ends;
mod modes;

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Api, Libra, LibraBuilder, Reply, Session, SessionState, SharedSpark, until_some,
};
use libra_tests::harness::{State, Statement, Submit};
use reqwest::Method;
use serde_json::Value;

/// Time limit for a statement of 1 s, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(60);
const MODE: &str = "LIBRA_SESSION_MODE";

fn isolated() -> Result<LibraBuilder> {
    Ok(Libra::on(&SharedSpark::find()?.address).env(MODE, "ISOLATED"))
}

/// Runs one statement, which must succeed.
async fn run(api: &Api, session: &str, sql: &str) -> Result<Statement> {
    let ended = api.run(session, &Submit::sql(sql), TIME_LIMIT).await?;
    ensure!(
        ended.state == State::Succeeded,
        "{sql} in {session}: {:?}",
        ended.error
    );
    Ok(ended)
}

async fn post_session(api: &Api, body: &Value) -> Result<Reply> {
    api.send(api.request(Method::POST, "sessions").json(body))
        .await
}

async fn delete_session(api: &Api, id: &str) -> Result<()> {
    let path = format!("sessions/{id}");
    let reply = api.send(api.request(Method::DELETE, &path)).await?;
    reply.expect(&[204]).map(drop)
}

async fn until_state(api: &Api, id: &str, state: SessionState) -> Result<Session> {
    until_some(&format!("{id} to be {state:?}"), TIME_LIMIT, || async {
        let session = api.session(id).await?;
        Ok((session.state == state).then_some(session))
    })
    .await
}

/// Log lines with the message `what` about one session.
fn logged(libra: &Libra, what: &str, session: &str) -> Result<Vec<String>> {
    let id = format!("session_id=\"{session}\"");
    let log = libra.log()?;
    let lines = log
        .lines()
        .filter(|line| line.contains(&format!(": {what} ")) && line.contains(&id));
    Ok(lines.map(str::to_owned).collect())
}

/// Waits for the only log line with the message `what` about one session. The log may lag behind a response.
async fn logged_once(libra: &Libra, what: &str, session: &str) -> Result<String> {
    let name = format!("the log to say {what:?} of {session}");
    let line = until_some(&name, TIME_LIMIT, || async {
        Ok(logged(libra, what, session)?.pop())
    })
    .await?;
    let all = logged(libra, what, session)?;
    ensure!(all.len() == 1, "{all:?}");
    ensure!(line.contains(" INFO "), "{line}");
    Ok(line)
}

/// Everything that a client can read of a statement's result.
async fn result(api: &Api, statement: &Statement) -> Result<(Statement, Vec<bytes::Bytes>)> {
    let job = &statement.job_id;
    let path = format!("sessions/{}/statements/{job}", statement.session_id);
    let mut shown: Statement = api.get(&path).await?.json(&[200])?;
    // It is recorded some seconds after the end.
    shown.usage = None;
    let pages = api.pages(job, 100).await?;
    let mut all: Vec<_> = pages.into_iter().map(|(_, bytes)| bytes).collect();
    all.push(api.arrow(job).await?);
    Ok((shown, all))
}
