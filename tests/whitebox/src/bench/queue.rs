//! `libra-bench queue`: measures the cost of a long queue, for registry and scheduler alone, and for a
//! whole coordinator with the stub.
//!
//! The coordinator has one slot, so the start times show its order: users take turns, and the
//! statements of each user start in order of acceptance. The coordinator is killed in the middle of
//! the run.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use libra_proto::types::JobId;

use super::clients::all;
use super::process;
use super::report::{Goal, Report};
use crate::sandbox::queue_figures;
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Libra, State, Statement, Submit, Timestamp, until};
use libra_tests::scene::stub;
use libra_tests::stub::process::StubProcess;

/// Maximum ratio of the time of a submit with a long queue to the time without one.
const MAX_RATIO: Goal = Goal::AtMost(1.5);
/// Number of users with queued statements.
const USERS: usize = 20;
/// Number of clients that fill the queue.
const FILLERS: usize = 32;
/// Number of submits in one measurement.
const TIMED_SUBMITS: usize = 200;
/// Number of checked starts, half of them after the kill.
const CHECKED_STARTS: usize = 200;
const HOLDER: &str = "holder";
const TIME_LIMIT: Duration = Duration::from_secs(60);

const EMPTY: &str = "empty queue";
const BEHIND: &str = "behind the queue";

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// How long the queue is.
    #[arg(default_value_t = 10_000)]
    pub queued: usize,
    /// How often submits are timed at a coordinator; 0 leaves that part out.
    #[arg(long, default_value_t = 15)]
    pub turns: usize,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, a statement is refused, or the scheduler does not keep up.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("queue")?;
    measure_in_memory(options.queued, &mut report).await?;
    if options.turns > 0 {
        measure_coordinators(options, &mut report).await?;
    }
    report.end()
}

/// Measures registry and scheduler in this process.
async fn measure_in_memory(queued: usize, report: &mut Report) -> Result<()> {
    let measure = "one submit, in memory";
    let figures = queue_figures(queued).await?;
    for (side, times) in [(EMPTY, &figures.empty), (BEHIND, &figures.behind)] {
        for (turn, time) in times.iter().enumerate() {
            report.row(measure, turn, side, time.as_secs_f64() * 1e6, "µs");
        }
    }
    times_slower(measure, "µs", report);
    let grant = figures.grant_behind.as_secs_f64() * 1e6;
    report.figure("from an end to the next start, in memory", grant, "µs");
    let (actor, total) = (figures.queue_bytes, figures.total_bytes);
    #[expect(clippy::cast_precision_loss, reason = "far less than 2^52 bytes")]
    let [actor, total] = [actor, total].map(|bytes| bytes as f64);
    report.figure("memory of a pool actor per queued statement", actor, "B");
    report.figure(
        "memory of all actors and the registry per queued statement",
        total,
        "B",
    );
    Ok(())
}

/// Compares the runs with and without a queue in pairs, and judges the median ratio.
fn times_slower(measure: &str, unit: &'static str, report: &mut Report) {
    report.medians(measure, &[EMPTY, BEHIND], unit);
    let ratios = report.ratios(measure, BEHIND, EMPTY);
    for (word, share) in [("least", 0.0), ("most", 1.0)] {
        let name = format!("{measure}, times slower, {word}");
        report.figure(name, quantile(&ratios, share), "");
    }
    report.judge(
        format!("{measure}, times slower"),
        median(&ratios),
        "",
        MAX_RATIO,
    );
}

/// Measures two whole coordinators: one with a long queue, one without.
async fn measure_coordinators(options: &Options, report: &mut Report) -> Result<()> {
    let stub = stub().await?;
    let empty = coordinator(&stub, options.queued).await?;
    let mut full = coordinator(&stub, options.queued).await?;
    let pid = full.pid().context("libra does not run")?;
    let before = process::memory(pid)?.resident;
    let queue = fill(&full, options.queued).await?;
    let after = process::memory(pid)?.resident;
    report.row("memory of a coordinator", 0, EMPTY, before, "MB");
    report.row("memory of a coordinator", 0, BEHIND, after, "MB");
    let count = f64::from(u32::try_from(options.queued.max(1))?);
    let each = (after - before) * 1e6 / count;
    report.figure("memory of a coordinator per queued statement", each, "B");

    let measure = "one submit, over REST";
    for turn in 0..=options.turns {
        let order = [(EMPTY, &empty), (BEHIND, &full)];
        for n in 0..order.len() {
            let (side, libra) = order[(n + turn) % order.len()];
            let ms = timed(libra).await?;
            // The first turn is a warm-up.
            if let Some(turn) = turn.checked_sub(1) {
                report.row(measure, turn, side, ms, "ms");
            }
        }
    }
    times_slower(measure, "ms", report);

    let wanted = expected_order(&queue, CHECKED_STARTS);
    let began = Instant::now();
    let started = start_order(&mut full, wanted.len()).await?;
    report.figure(
        "starts looked at, with a kill among them",
        wanted.len() as f64,
        "",
    );
    report.figure("those took", began.elapsed().as_secs_f64(), "s");
    let pairs = started.iter().zip(&wanted);
    let same = pairs.filter(|(started, wanted)| started == wanted).count();
    let missing = (wanted.len() - same) as f64;
    report.judge("starts out of order", missing, "", Goal::AtMost(0.0));
    Ok(())
}

/// Starts a coordinator whose only slot is taken.
async fn coordinator(stub: &StubProcess, queued: usize) -> Result<Libra> {
    let libra = Libra::on(stub.connection_string())
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.max-queued", 2 * queued + 2 * TIMED_SUBMITS)
        .start()
        .await?;
    let holder = Submit {
        user: Some(HOLDER.to_owned()),
        ..Submit::sql("/* stub: hang */ SELECT 1")
    };
    let job = libra.api.submit("default", &holder).await?.job_id;
    until("the slot to be taken", TIME_LIMIT, || async {
        Ok(libra.api.statement(&job).await?.state == State::Running)
    })
    .await?;
    Ok(libra)
}

/// The user of statement `n`.
fn user(n: usize) -> String {
    format!("user-{}", n % USERS)
}

async fn submit(libra: &Libra, n: usize) -> Result<Statement> {
    let submit = Submit {
        user: Some(user(n)),
        ..Submit::sql(format!("/* stub: delay_ms=5 */ SELECT {n}"))
    };
    libra.api.submit("default", &submit).await
}

/// Queues this many statements. Returns the user of each job.
async fn fill(libra: &Libra, queued: usize) -> Result<BTreeMap<u64, String>> {
    let accepted = all(queued, FILLERS, |n| async move {
        let statement = submit(libra, n).await?;
        ensure!(statement.state == State::Queued, "{}", statement.state);
        Ok((statement.job_id.parse::<JobId>()?.0, statement.user))
    });
    Ok(accepted.await?.into_iter().collect())
}

/// Measures the median time of a submit, in ms. Cancels the statements afterwards.
async fn timed(libra: &Libra) -> Result<f64> {
    let mut jobs = Vec::new();
    let mut times = Vec::new();
    for n in 0..TIMED_SUBMITS {
        let began = Instant::now();
        let statement = submit(libra, n).await?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
        jobs.push(statement.job_id);
    }
    all(jobs.len(), FILLERS, |n| {
        libra.api.cancel("default", &jobs[n])
    })
    .await?;
    Ok(median(&times))
}

/// The expected order with one slot: users take turns, beginning with the user of the oldest
/// statement. The statements of each user are in order of acceptance.
fn expected_order(queue: &BTreeMap<u64, String>, most: usize) -> Vec<u64> {
    let mut by_user: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (job, user) in queue {
        by_user.entry(user).or_default().push(*job);
    }
    let mut users: Vec<Vec<u64>> = by_user.into_values().collect();
    users.sort();
    let longest = users.iter().map(Vec::len).max().unwrap_or(0);
    let rounds = (0..longest).flat_map(|n| users.iter().filter_map(move |jobs| jobs.get(n)));
    rounds.copied().take(most).collect()
}

/// Frees the slot and returns the next `count` jobs in the order of their start. Kills the
/// coordinator after half of them.
async fn start_order(libra: &mut Libra, count: usize) -> Result<Vec<u64>> {
    let holder = libra.api.statements("state=running&limit=1").await?;
    let holder = holder
        .statements
        .into_iter()
        .next()
        .context("nothing runs")?;
    libra.api.cancel("default", &holder.job_id).await?;
    until_ended(libra, count / 2).await?;
    libra.kill()?;
    libra.start().await?;
    until_ended(libra, count).await?;
    let mut started = ended(libra).await?;
    started.sort();
    Ok(started
        .into_iter()
        .map(|(_, job)| job)
        .take(count)
        .collect())
}

async fn until_ended(libra: &Libra, count: usize) -> Result<()> {
    until("statements to start", TIME_LIMIT, || async {
        Ok(ended(libra).await?.len() >= count)
    })
    .await
}

/// Start time and job of each statement that succeeded.
async fn ended(libra: &Libra) -> Result<Vec<(Timestamp, u64)>> {
    let listed = libra.api.statements("state=succeeded&limit=1000").await?;
    let started = listed.statements.into_iter().map(|statement| {
        let at = statement.started_at.context("it never started")?;
        Ok((at, statement.job_id.parse::<JobId>()?.0))
    });
    started.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evenly_goes_round_between_users() {
        let queue = [(2, "b"), (3, "a"), (4, "b"), (5, "b"), (6, "a"), (7, "c")];
        let queue = queue.map(|(job, user)| (job, user.to_owned())).into();
        assert_eq!(expected_order(&queue, 9), [2, 3, 7, 4, 6, 5]);
        assert_eq!(expected_order(&queue, 2), [2, 3]);
    }
}
