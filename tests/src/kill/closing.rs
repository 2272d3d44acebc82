//! The end of a run: waits until all statements have ended, and reads the final state.
//!
//! **Invariant:** everything here only reads, except for the last statements, which test that no
//! slot was leaked.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::calls::Calls;
use crate::evidence::{Dialect, ExpectedEnd, History, Work};
use crate::harness::{Api, Marker, Statement, Submit, until};

/// Time limit for all statements to end.
const ENDED_WITHIN: Duration = Duration::from_secs(90);
/// Time limit for filling all slots with statements.
const SLOTS_WITHIN: Duration = Duration::from_secs(20);

async fn count_active(api: &Api) -> Result<usize> {
    let queued = api.statements("state=queued&limit=1000").await?;
    let running = api.statements("state=running&limit=1000").await?;
    Ok(queued.statements.len() + running.statements.len())
}

/// Waits until nothing is queued and nothing runs.
///
/// # Errors
/// If something has not ended in time.
pub(crate) async fn all_ended(api: &Api) -> Result<()> {
    until("everything to end", ENDED_WITHIN, || async {
        Ok(count_active(api).await? == 0)
    })
    .await
}

/// Reads all statements.
///
/// # Errors
/// If a response does not match the API contract.
pub(crate) async fn all_statements(api: &Api) -> Result<Vec<Statement>> {
    let mut all = Vec::new();
    let mut after = String::new();
    loop {
        let page = api.statements(&format!("limit=1000{after}")).await?;
        all.extend(page.statements);
        match page.next {
            Some(next) => after = format!("&after={next}"),
            None => return Ok(all),
        }
    }
}

/// Checks that a coordinator shows exactly these statements. Their usage may differ: Spark reports the last tasks of a
/// statement shortly after its end.
///
/// # Errors
/// If it does not answer, or shows others.
pub(crate) async fn check_same_statements(api: &Api, finals: &[Statement]) -> Result<()> {
    let shown = all_statements(api).await?;
    let without_usage = |it: &Statement| Statement {
        usage: None,
        ..it.clone()
    };
    let differs = shown
        .iter()
        .zip(finals)
        .find(|(one, other)| without_usage(one) != without_usage(other));
    ensure!(
        shown.len() == finals.len() && differs.is_none(),
        "{} shows {} statements, not {}; the first that differs: {differs:?}",
        api.base(),
        shown.len(),
        finals.len()
    );
    Ok(())
}

/// Reads all results again, including those that no client has read.
///
/// # Errors
/// If a result cannot be read at all.
pub(crate) async fn read_again(
    calls: &Calls,
    history: &History,
    finals: &[Statement],
) -> Result<()> {
    let works = history.submits.iter().map(|submit| &submit.work);
    let works: std::collections::HashMap<&str, &Work> =
        works.map(|work| (work.code.as_str(), work)).collect();
    for statement in finals
        .iter()
        .filter(|s| s.state == crate::harness::State::Succeeded)
    {
        let wants: Option<&ExpectedEnd> =
            works.get(statement.code.as_str()).map(|work| &work.wants);
        let read = calls.read(&statement.job_id, wants).await;
        read.then_some(())
            .with_context(|| format!("the result of {} cannot be read", statement.job_id))?;
    }
    Ok(())
}

/// Fills all slots with statements, which tests that no slot was leaked.
///
/// # Errors
/// If they do not all run at the same time.
pub(crate) async fn check_all_slots(
    api: &Api,
    session: &str,
    slots: usize,
    dialect: Dialect,
) -> Result<()> {
    // Only the pool with the reserve can take all slots.
    let pools = api.pools().await?.pools;
    let with_reserve = pools.iter().find(|it| it.settings.reserved_slots > 0);
    let pool = with_reserve.map_or("default", |it| &it.name);
    let mut jobs = BTreeSet::new();
    for _ in 0..slots {
        let submit = Submit::sql(match dialect {
            Dialect::Stub => format!("/* stub: hang */ SELECT {}", Marker::new()),
            Dialect::Spark => Marker::new().sleeping(60_000),
        });
        jobs.insert(api.submit(session, &submit.pool(pool)).await?.job_id);
    }
    let all_run = until(
        "as many statements to run as there are slots",
        SLOTS_WITHIN,
        || async {
            let running = api.statements("state=running&limit=1000").await?;
            let running: BTreeSet<String> =
                running.statements.into_iter().map(|s| s.job_id).collect();
            Ok(running == jobs)
        },
    )
    .await;
    for job in &jobs {
        api.cancel(session, job).await?;
    }
    all_run?;
    all_ended(api).await
}
