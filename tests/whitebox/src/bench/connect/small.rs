//! Measures the throughput of small calls from several clients. PySpark sends mostly such calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::super::clients::per_second;
use super::super::report::{Goal, Report};
use super::super::sides::order;
use super::client::{Read, Session};
use super::{Options, Sides};

/// Minimum throughput compared with direct calls.
const MIN_THROUGHPUT: Goal = Goal::AtLeast(0.5);
const SMALL: &str = "SELECT 1";

#[derive(Debug, Clone, Copy)]
enum Call {
    Config,
    Release,
    /// A statement, including the releases of its responses.
    Select,
}

impl Call {
    fn name(self) -> &'static str {
        match self {
            Self::Config => "Config",
            Self::Release => "ReleaseExecute",
            Self::Select => SMALL,
        }
    }
}

/// Sessions of one side, each with a completed operation.
struct Clients {
    sessions: Vec<(Session, Read)>,
    next: AtomicUsize,
}

impl Clients {
    async fn open(remote: &str, count: usize) -> Result<Arc<Self>> {
        let mut sessions = Vec::new();
        for _ in 0..count {
            let session = Session::open(remote).await?;
            let read = session.run(SMALL, Duration::ZERO).await?;
            sessions.push((session, read));
        }
        Ok(Arc::new(Self {
            sessions,
            next: AtomicUsize::new(0),
        }))
    }

    /// Makes one call from the next session.
    async fn call(self: Arc<Self>, call: Call) -> Result<()> {
        let next = self.next.fetch_add(1, Ordering::Relaxed) % self.sessions.len();
        let (session, read) = self.sessions.get(next).context("no clients")?;
        match call {
            Call::Config => session.config().await,
            Call::Release => session.release_again(read).await,
            Call::Select => session.run(SMALL, Duration::ZERO).await.map(drop),
        }
    }
}

pub(super) async fn measure(sides: &Sides, options: &Options, report: &mut Report) -> Result<()> {
    if options.turns == 0 {
        return Ok(());
    }
    let direct = Clients::open(&sides.direct, options.clients).await?;
    let libra = Clients::open(&sides.libra, options.clients).await?;
    for call in [Call::Config, Call::Release, Call::Select] {
        let measure = format!("{} from {} clients", call.name(), options.clients);
        let cpu = format!("{measure}, per second of the coordinators' processor time");
        let run = |side| {
            let clients = if side == "direct" { &direct } else { &libra };
            let clients = Arc::clone(clients);
            move || Arc::clone(&clients).call(call)
        };
        for side in ["direct", "libra"] {
            per_second(options.clients, options.span / 2, run(side)).await?;
        }
        for turn in 0..options.turns {
            for side in order(turn) {
                let (begun, used) = (Instant::now(), sides.processor_time()?);
                let throughput = per_second(options.clients, options.span, run(side)).await?;
                report.row(&measure, turn, side, throughput, "calls/s");
                if side == "libra" {
                    let used = sides.processor_time()? - used;
                    let calls = throughput * begun.elapsed().as_secs_f64();
                    report.row(&cpu, turn, side, calls / used, "calls");
                }
            }
        }
        report.medians(&cpu, &["libra"], "calls");
        report.compare(&measure, "calls/s", Some(MIN_THROUGHPUT));
    }
    Ok(())
}
