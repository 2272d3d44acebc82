//! The end of a run: after the last fault, clients finish and the final state is collected.
//!
//! **Invariant:** an error does not discard the evidence collected so far: an aborted run still
//! writes its history.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::Instant;

use super::Fault;
use super::clients::Clients;
use super::spark_history::SparkHistory;
use super::testbed::Testbed;
use crate::evidence::{Dialect, Evidence, ExpectedEnd, FinalNodeState, History, Injection, Work};
use crate::harness::{Api, Marker, State, Statement, Submit, until, until_some};
use crate::load::calls::Calls;
use crate::load::targets::Targets;

/// Number of results to read again on every node: results that clients have read before, and
/// others.
const REREAD_RESULTS: usize = 120;
const UNREAD_RESULTS: usize = 60;
/// Number of other results to read if disks were lost, because any result may have been on a lost
/// disk only.
const UNREAD_RESULTS_AFTER_DISK_LOSS: usize = 1_500;
/// Timeout of the final requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit for all nodes to reach the same log index.
const SAME_INDEX_WITHIN: Duration = Duration::from_secs(30);
/// Attempts to read a result before it counts as unreadable.
const READ_ATTEMPTS: usize = 5;
/// After this time, the first unreadable result ends the reads from a node.
const NODE_GIVEN_UP_AFTER: Duration = Duration::from_secs(30);
/// Time limit for all statements to end.
const ENDED_WITHIN: Duration = Duration::from_secs(90);
/// Time limit for filling all slots with statements.
const SLOTS_WITHIN: Duration = Duration::from_secs(20);

/// Collects the evidence after the last fault. The second value is the error that stopped the
/// collection, if any.
pub(super) async fn evidence(
    testbed: &Testbed,
    clients: &mut Clients,
    spark_history: &mut SparkHistory,
    injections: Vec<Injection>,
    fault: Fault,
) -> (Evidence, Option<String>) {
    let mut evidence = Evidence {
        slots: testbed.slots,
        shares: testbed.shares.clone(),
        injections,
        tolerated: fault.tolerated().iter().map(ToString::to_string).collect(),
        ..Evidence::default()
    };
    let looked = collect(testbed, clients, spark_history, fault, &mut evidence).await;
    evidence.history = clients.recorder().look(History::clone);
    (evidence, looked.err().map(|error| format!("{error:#}")))
}

async fn collect(
    testbed: &Testbed,
    clients: &mut Clients,
    spark_history: &mut SparkHistory,
    fault: Fault,
    evidence: &mut Evidence,
) -> Result<()> {
    let wrong = clients.finish().await?;
    if evidence.tolerated.is_empty() {
        clients
            .recorder()
            .record(|history| history.oddities.extend(wrong));
    }
    let api = testbed.cluster.any()?;
    // On a timeout, the checkers find the unfinished statements in `finals` and report them as
    // lost.
    let ended = all_ended(api).await;
    evidence.finals = all_statements(api).await?;
    evidence.executions = spark_history.executions().await?;
    if !fault.holds_calls_back() {
        evidence.turns = spark_history.turns().await?;
    }
    ended?;
    let history = clients.recorder().look(History::clone);
    let first = if fault.loses_replicas() {
        UNREAD_RESULTS_AFTER_DISK_LOSS
    } else {
        UNREAD_RESULTS
    };
    let again = chosen(&history, &evidence.finals, first);
    for id in testbed.cluster.running() {
        let api = testbed.cluster.api(id)?;
        let same_statements = shows_statements(api, &evidence.finals).await;
        read_again(api, &clients.calls, &history, &again).await;
        evidence.nodes.push(FinalNodeState {
            node: id,
            index: 0,
            hash: 0,
            answered: 0,
            same_statements,
        });
    }
    // After the comparison, because these requests submit statements.
    for last in &mut evidence.nodes {
        last.answered = last_requests(testbed.cluster.api(last.node)?, &testbed.sessions).await;
    }
    let session = testbed.sessions.first().context("no session")?;
    let slots_whole = check_all_slots(api, session, testbed.slots, spark_history.dialect()).await;
    evidence.slots_whole = Some(slots_whole.map_err(|error| format!("{error:#}")));
    hashes(testbed, evidence).await
}

/// Records index and state hash of every node, if possible when all have the same index.
async fn hashes(testbed: &Testbed, evidence: &mut Evidence) -> Result<()> {
    let same = until_some(
        "all nodes to stand at one index",
        SAME_INDEX_WITHIN,
        || async {
            let seen = node_states(testbed).await?;
            let first = seen.values().next().map(|(index, _)| *index);
            let same = seen.values().all(|(index, _)| Some(*index) == first);
            Ok(same.then_some(seen))
        },
    )
    .await;
    let seen = match same {
        Ok(seen) => seen,
        Err(_) => node_states(testbed).await?,
    };
    for last in &mut evidence.nodes {
        if let Some((index, hash)) = seen.get(&last.node) {
            (last.index, last.hash) = (*index, *hash);
        }
    }
    Ok(())
}

async fn node_states(testbed: &Testbed) -> Result<HashMap<u64, (u64, u64)>> {
    let mut seen = HashMap::new();
    for id in testbed.cluster.running() {
        let status = testbed.cluster.status(id).await?;
        seen.insert(id, (status.applied_index, status.state_hash));
    }
    Ok(seen)
}

/// Chooses results to read again: some that clients have read, and up to `first` others, spread
/// evenly.
fn chosen<'a>(history: &History, finals: &'a [Statement], first: usize) -> Vec<&'a Statement> {
    let read: HashSet<&str> = history.readings.iter().map(|r| r.job.as_str()).collect();
    let good = finals.iter().filter(|s| s.state == State::Succeeded);
    let (known, others): (Vec<&Statement>, Vec<&Statement>) =
        good.partition(|s| read.contains(s.job_id.as_str()));
    let step = others.len().div_ceil(first).max(1);
    let others = others.into_iter().step_by(step).take(first);
    known
        .into_iter()
        .take(REREAD_RESULTS)
        .chain(others)
        .collect()
}

async fn read_again(api: &Api, calls: &Calls, history: &History, statements: &[&Statement]) {
    let works = history.submits.iter().map(|submit| &submit.work);
    let works: HashMap<&str, &Work> = works.map(|work| (work.code.as_str(), work)).collect();
    let mut here = calls.clone();
    here.targets = Targets::all(std::slice::from_ref(api));
    here.patience = REQUEST_TIMEOUT;
    let given_up = Instant::now() + NODE_GIVEN_UP_AFTER;
    for statement in statements {
        let wants: Option<&ExpectedEnd> =
            works.get(statement.code.as_str()).map(|work| &work.wants);
        let mut read = false;
        for _ in 0..READ_ATTEMPTS {
            read = here.read(&statement.job_id, wants).await;
            if read {
                break;
            }
        }
        if !read {
            here.cannot_be_read(&statement.job_id);
            if Instant::now() > given_up {
                // One unreadable result is enough evidence.
                break;
            }
        }
    }
}

/// Sends three final requests to a node: a list, a session, a statement. Returns the number of
/// successes.
async fn last_requests(api: &Api, sessions: &[String]) -> u32 {
    let Some(session) = sessions.first() else {
        return 0;
    };
    let soon = |path: String| async move {
        let request = api
            .request(reqwest::Method::GET, &path)
            .timeout(REQUEST_TIMEOUT);
        let reply = api.send(request).await;
        reply.is_ok_and(|reply| reply.status.as_u16() == 200)
    };
    let list = soon("statements?limit=1".to_owned()).await;
    let one = soon(format!("sessions/{session}")).await;
    let submit = Submit::sql(format!("SELECT {}", Marker::new()));
    let ran = api.run(session, &submit, REQUEST_TIMEOUT).await;
    let ran = ran.is_ok_and(|statement| statement.state == State::Succeeded);
    [list, one, ran].into_iter().map(u32::from).sum()
}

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

/// Returns whether a coordinator shows exactly these statements. The comparison ignores `usage` and `small_query`,
/// because Spark reports both shortly after a statement has ended.
async fn shows_statements(api: &Api, finals: &[Statement]) -> bool {
    let without_report = |it: &Statement| Statement {
        usage: None,
        small_query: None,
        ..it.clone()
    };
    let shown = all_statements(api).await;
    shown.is_ok_and(|shown| {
        shown
            .iter()
            .map(without_report)
            .eq(finals.iter().map(without_report))
    })
}

/// Fills all slots with statements, which tests that no slot was leaked.
///
/// # Errors
/// If they do not all run at the same time.
async fn check_all_slots(api: &Api, session: &str, slots: usize, dialect: Dialect) -> Result<()> {
    // Only the pool with the reservation can take all slots.
    let pools = api.pools().await?.pools;
    let with_reservation = pools.iter().find(|it| it.settings.reserved_slots > 0);
    let pool = with_reservation.map_or("default", |it| &it.name);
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
    all_ended(api).await?;
    until("all express slots to be free", SLOTS_WITHIN, || async {
        let metrics = api.get("/actuator/prometheus").await?.text();
        let mut lines = metrics.lines();
        let taken = lines.find(|it| it.starts_with("libra_scheduler_express_slots_taken{"));
        Ok(taken.is_some_and(|it| it.ends_with(" 0")))
    })
    .await
}
