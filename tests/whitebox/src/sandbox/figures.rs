//! Measures the cost of a long queue for registry and scheduler, without consensus and disk: time
//! of a submit, and memory.

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use libra_actors::fair::model::SchedulingOrder;
use libra_actors::fair::queue::Queue;
use libra_actors::ports::RegistryPort;
use libra_actors::scheduler::StandaloneScheduler;
use libra_actors::supervisor::RestartPolicy;
use libra_proto::registry::SchedulingMode;
use libra_proto::types::{EntryState, JobId, QueueEntry, SessionId};
use tokio::task::yield_now;

use super::{MemoryRegistry, finish, open_session, pool, put_pool, settings, submit};

const SERVER: &str = "sc://spark:15002";
const POOL: &str = "default";
const SLOTS: u32 = 10;
/// Number of users with queued statements.
const USERS: usize = 20;
/// Number of submits in one measurement.
const TIMED_SUBMITS: usize = 1_000;
/// Number of measurements after the warm-up.
const RUNS: usize = 31;
const WARM_UP: usize = 4;
/// Number of yields to the runtime in which actors finish their pending work.
const SETTLE_YIELDS: usize = 500;
const LIMIT: Duration = Duration::from_secs(60);

/// Time and memory of submits with and without a long queue.
#[derive(Debug, Clone)]
pub struct QueueFigures {
    /// Time of a submit without a long queue, until it is applied and sent to the pool's actor. One
    /// mean for each run, paired with the same index in `behind`.
    pub empty: Vec<Duration>,
    /// Time of a submit behind the whole queue.
    pub behind: Vec<Duration>,
    /// Time from the end of a statement to the start of the next, with the whole queue.
    pub grant_behind: Duration,
    /// Memory of a pool actor's queue, in bytes per statement.
    pub queue_bytes: u64,
    /// Memory of registry and scheduler together, in bytes per statement, including its text and
    /// record.
    pub total_bytes: u64,
}

/// Measures with `queued` statements in the queue, in this process. Nothing else should run in it,
/// because the memory of the whole process is measured.
///
/// # Errors
/// If the scheduler does not keep up, or the system does not report the memory usage.
pub async fn queue_figures(queued: usize) -> Result<QueueFigures> {
    let before = resident_bytes()?;
    let (registry, _scheduler) = full_registry().await?;
    submits(&registry, queued).await?;
    let total_bytes = resident_bytes()?.saturating_sub(before) / queued.max(1) as u64;
    let mut behind = Vec::new();
    let mut empty = Vec::new();
    for run in 0..WARM_UP + RUNS {
        let (fresh, _scheduler) = full_registry().await?;
        // Each run begins with another registry.
        let (of_long, of_fresh) = if run % 2 == 0 {
            let of_long = submits(&registry, TIMED_SUBMITS).await?;
            (of_long, submits(&fresh, TIMED_SUBMITS).await?)
        } else {
            let of_fresh = submits(&fresh, TIMED_SUBMITS).await?;
            (submits(&registry, TIMED_SUBMITS).await?, of_fresh)
        };
        if run >= WARM_UP {
            behind.push(of_long);
            empty.push(of_fresh);
        }
    }
    let grant_behind = grants(&registry).await?;
    Ok(QueueFigures {
        empty,
        behind,
        grant_behind,
        queue_bytes: queue_bytes()?,
        total_bytes,
    })
}

/// Creates a registry with all slots taken and an empty queue, and its scheduler.
async fn full_registry() -> Result<(Arc<MemoryRegistry>, StandaloneScheduler)> {
    let registry = MemoryRegistry::new();
    registry.apply(settings(SLOTS, SchedulingMode::Fair, 0));
    registry.apply(put_pool(pool(POOL, 1, 0)));
    for command in open_session("s", SERVER) {
        registry.apply(command);
    }
    let scheduler =
        StandaloneScheduler::start(Arc::clone(&registry) as _, RestartPolicy::default()).await?;
    submits(&registry, SLOTS as usize).await?;
    Ok((registry, scheduler))
}

/// Mean time of `count` submits.
async fn submits(registry: &Arc<MemoryRegistry>, count: usize) -> Result<Duration> {
    let began = Instant::now();
    for n in 0..count {
        registry.apply(submit("s", &format!("user-{}", n % USERS), POOL));
        drop(registry.journal());
        // Let the actors work, as they do in a node.
        yield_now().await;
    }
    let took = began.elapsed();
    // Finish pending work, so that it does not affect the next measurement.
    for _ in 0..SETTLE_YIELDS {
        yield_now().await;
    }
    Ok(took / u32::try_from(count.max(1))?)
}

/// Mean time from the end of a statement to the next start.
async fn grants(registry: &Arc<MemoryRegistry>) -> Result<Duration> {
    const ENDS: u32 = 100;
    let id = "s".parse()?;
    let began = Instant::now();
    for _ in 0..ENDS {
        let running = registry
            .session(&id)
            .context("the session is gone")?
            .running;
        let job = running.first().context("nothing runs")?.job;
        registry.apply(finish(job, true, false));
        let since = Instant::now();
        while registry.demand(SERVER).taken < SLOTS {
            ensure!(since.elapsed() < LIMIT, "the slot is not given away");
            yield_now().await;
        }
    }
    Ok(began.elapsed() / ENDS)
}

/// Memory of a long queue, in bytes per statement.
fn queue_bytes() -> Result<u64> {
    const LONG: u64 = 200_000;
    let session: SessionId = "s".parse()?;
    let before = resident_bytes()?;
    let mut queue = Queue::default();
    for job in 1..=LONG {
        queue.put(&QueueEntry {
            job: JobId(job),
            user: format!("user-{}", job % USERS as u64),
            session: session.clone(),
            state: EntryState::Waiting { open: true },
            started_at_ms: 0,
        });
    }
    let after = resident_bytes()?;
    black_box(queue.head(SchedulingOrder::Fair, 1));
    Ok(after.saturating_sub(before) / LONG)
}

/// Resident memory of this process, in bytes.
fn resident_bytes() -> Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|rest| rest.split_whitespace().next());
    let kib: u64 = kib.context("/proc/self/status without VmRSS")?.parse()?;
    Ok(kib * 1024)
}
