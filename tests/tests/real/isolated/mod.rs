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

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Api, Libra, LibraBuilder, Session, SessionState, SharedSpark, until_some,
};

use crate::common::TIME_LIMIT;

const MODE: &str = "LIBRA_SESSION_MODE";

fn isolated() -> Result<LibraBuilder> {
    Ok(Libra::on(&SharedSpark::find()?.address).env(MODE, "ISOLATED"))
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
