//! Starts the coordinator repeatedly on the same data, and kills it as planned. The time from start
//! to kill is a *life*.
//!
//! **Invariant:** if the coordinator ends in any other way than by the planned kill, the run fails
//! with the coordinator's log.

use std::collections::VecDeque;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::plan::{Cause, Death};
use super::referee::Referee;
use crate::harness::Libra;

/// Signal that ends a process after `abort`.
const SIGABRT: i32 = 6;
/// Timeout of a readiness probe.
const PROBE_WITHIN: Duration = Duration::from_secs(5);
/// Time limit of a start.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for reaching a fail point. After it, the coordinator is killed anyway.
const POINT_REACHED_WITHIN: Duration = Duration::from_secs(15);
/// Maximum number of additional lives for fail points that were not reached.
const MAX_EXTRA_LIVES: usize = 20;
/// Interval of checks whether the process is running.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Environment variable that configures the fail points.
const FAILPOINTS: &str = "FAILPOINTS";

/// A completed kill.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Killed {
    pub(crate) cause: Cause,
    pub(crate) at: Instant,
    pub(crate) recovery: Option<Duration>,
}

/// The coordinator, with all kills so far.
#[derive(Debug)]
pub(crate) struct Lives {
    pub(crate) libra: Libra,
    pub(crate) up: watch::Sender<bool>,
    pub(crate) kills: Vec<Killed>,
}

/// Result of a wait for a process.
enum Waited {
    Died,
    TimeUp,
}

impl Lives {
    /// Runs all planned lives. At the end, the coordinator is down.
    ///
    /// # Errors
    /// If the coordinator does not start, or ends by itself.
    pub(crate) async fn live(&mut self, deaths: Vec<Death>, referee: &mut Referee) -> Result<()> {
        let mut left: VecDeque<Death> = deaths.into();
        let mut extra_lives = MAX_EXTRA_LIVES;
        while let Some(death) = left.pop_front() {
            let cause = self.life(death).await?;
            referee.look().await?;
            if let Death::At { point, .. } = death
                && cause != Cause::Point(point)
                && extra_lives > 0
            {
                extra_lives -= 1;
                left.push_back(Death::At { point, passes: 0 });
            }
        }
        Ok(())
    }

    /// Starts the coordinator without fail points and waits until it is ready.
    ///
    /// # Errors
    /// If the coordinator does not start.
    pub(crate) async fn last(&mut self) -> Result<()> {
        self.libra.set_env(FAILPOINTS, None);
        self.libra.spawn()?;
        let Waited::TimeUp = self.ready_or_dead(READY_WITHIN).await? else {
            bail!(
                "the coordinator died without any fault; its log:\n{}",
                self.log()
            );
        };
        Ok(())
    }

    async fn life(&mut self, death: Death) -> Result<Cause> {
        self.libra
            .set_env(FAILPOINTS, death.failpoints().as_deref());
        self.libra.spawn()?;
        if let Death::Starting(after) = death {
            return match self.dead_within(after).await? {
                Waited::Died => self.died(death),
                Waited::TimeUp => self.kill(Cause::Starting),
            };
        }
        if let Waited::Died = self.ready_or_dead(READY_WITHIN).await? {
            return self.died(death);
        }
        let limit = match death {
            Death::At { .. } => POINT_REACHED_WITHIN,
            Death::After(after) | Death::Starting(after) => after,
        };
        match self.dead_within(limit).await? {
            Waited::Died => self.died(death),
            Waited::TimeUp => self.kill(Cause::Random),
        }
    }

    /// Records a death at a fail point.
    fn died(&mut self, death: Death) -> Result<Cause> {
        match death {
            Death::At { point, .. } => Ok(self.note(Cause::Point(point))),
            Death::After(_) | Death::Starting(_) => {
                bail!("the coordinator ended by itself; its log:\n{}", self.log())
            }
        }
    }

    fn kill(&mut self, cause: Cause) -> Result<Cause> {
        self.libra.kill()?;
        Ok(self.note(cause))
    }

    fn note(&mut self, cause: Cause) -> Cause {
        self.up.send_replace(false);
        self.kills.push(Killed {
            cause,
            at: Instant::now(),
            recovery: None,
        });
        cause
    }

    /// Waits until the coordinator is ready (`TimeUp`), or has died at a fail point.
    async fn ready_or_dead(&mut self, limit: Duration) -> Result<Waited> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.libra.exited()? {
                self.check(status)?;
                return Ok(Waited::Died);
            }
            let Some(reason) = self.not_ready().await else {
                break;
            };
            if Instant::now() > deadline {
                let log = self.log();
                bail!("not ready within {limit:?}: {reason}; its log:\n{log}");
            }
            sleep(CHECK_INTERVAL).await;
        }
        let now = Instant::now();
        for kill in self.kills.iter_mut().rev() {
            if kill.recovery.is_some() {
                break;
            }
            kill.recovery = Some(now - kill.at);
        }
        self.up.send_replace(true);
        Ok(Waited::TimeUp)
    }

    /// Why the readiness probe fails. `None` if the coordinator is ready.
    async fn not_ready(&self) -> Option<String> {
        let ask = self.libra.api.get("/actuator/health/readiness");
        match timeout(PROBE_WITHIN, ask).await {
            Ok(Ok(reply)) if reply.status == 200 => None,
            Ok(Ok(reply)) => Some(format!("{}: {}", reply.status, reply.text())),
            Ok(Err(error)) => Some(format!("{error:#}")),
            Err(_) => Some(format!("no answer within {PROBE_WITHIN:?}")),
        }
    }

    async fn dead_within(&mut self, limit: Duration) -> Result<Waited> {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            if let Some(status) = self.libra.exited()? {
                self.check(status)?;
                return Ok(Waited::Died);
            }
            sleep(CHECK_INTERVAL).await;
        }
        Ok(Waited::TimeUp)
    }

    fn check(&self, status: ExitStatus) -> Result<()> {
        if status.signal() != Some(SIGABRT) {
            bail!(
                "the coordinator ended with {status}; its log:\n{}",
                self.log()
            );
        }
        Ok(())
    }

    fn log(&self) -> String {
        let log = self.libra.log().unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(60)..].join("\n")
    }
}
