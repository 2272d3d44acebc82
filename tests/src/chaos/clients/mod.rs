//! The clients of one run. They record what they see until they are stopped.
//!
//! - [`prober`]: one client for each probed session. Shows when the session is available.
//! - [`watcher`]: reads sessions and lists of statements on any node.
//! - [`register`]: writes and reads numbers, to check that reads are linearizable.
//! - [`crate::load`] has the clients that run all kinds of statements, and those that retry a
//!   request once.
//!
//! **Invariant:** every client has its own random numbers, derived from the seed, and every wait
//! has a limit.

mod prober;
mod register;
mod watcher;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Fault;
use crate::evidence::{Dialect, History, Micros, Recorder};
use crate::fault_loop;
use crate::harness::{Api, sleep_for, until};
use crate::load::RetryingClients;
use crate::load::calls::Calls;
use crate::load::client::{Client, Stop};
use crate::load::targets::Targets;
use crate::report::Report;
use crate::rng::Rng;

/// Request timeout of clients that measure availability.
const SHORT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Request timeout of the other clients.
const LONG_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for clients to finish their statements after the stop signal.
const FINISH_WITHIN: Duration = Duration::from_secs(150);
/// Time limit for all sessions to complete a probe, including the time of a fault.
const SERVED_WITHIN: Duration = Duration::from_secs(180);
/// Time limit for creating a session.
const CREATED_WITHIN: Duration = Duration::from_secs(30);
/// Number of clients that run all kinds of statements, and of those that retry once.
const WORKERS: usize = 2;
const ONCE: usize = 2;
/// With more workers, a fail point hits all kinds of statements, and not mostly probes.
const FAIL_POINT_WORKERS: usize = 8;
/// Pause between two statements of a probing client, in ms.
const PROBE_PAUSE_MS: u64 = 100;
const LONG_PROBE_PAUSE_MS: u64 = 500;
/// Number of clients that write to registers.
const WRITERS: usize = 2;

/// Options for the clients.
#[derive(Debug, Clone)]
pub(super) struct ClientOptions {
    pub(super) seed: u64,
    pub(super) dialect: Dialect,
    /// Sessions that are probed.
    pub(super) sessions: Vec<String>,
    /// Pools to keep full. If there are any, no other statements are submitted.
    pub(super) pools: Vec<String>,
    pub(super) slots: usize,
    pub(super) fault: Fault,
}

/// The running clients.
#[derive(Debug)]
pub(super) struct Clients {
    pub(super) calls: Calls,
    clients: JoinSet<()>,
    once: Option<RetryingClients>,
    stop: watch::Sender<bool>,
    options: ClientOptions,
}

impl Clients {
    /// Creates the sessions and starts all clients.
    ///
    /// # Errors
    /// If a session or register cannot be created.
    pub(super) async fn begin(apis: &[Api], options: ClientOptions) -> Result<Self> {
        let targets = Targets::all(apis);
        let (stop, stopped) = watch::channel(false);
        let mut this = Self {
            calls: Calls {
                targets: targets.clone(),
                session: "probe-1".into(),
                recorder: Recorder::default(),
                patience: SHORT_TIMEOUT,
            },
            clients: JoinSet::new(),
            once: None,
            stop,
            options,
        };
        this.make_sessions().await?;
        register::make(&this.calls).await?;
        if this.options.pools.is_empty() {
            this.work(&stopped);
            let twice =
                this.options.dialect == Dialect::Stub && !this.options.fault.loses_replicas();
            this.once = twice.then(|| RetryingClients::on(&targets, ONCE, true, LONG_TIMEOUT));
        } else {
            this.fill_pools(&stopped);
        }
        this.probe(&stopped);
        Ok(this)
    }

    async fn make_sessions(&self) -> Result<()> {
        for session in &self.options.sessions {
            until("a session to be made", CREATED_WITHIN, || async {
                let api = self.calls.targets.next();
                let body = serde_json::json!({ "sessionId": session });
                let request = api.request(reqwest::Method::POST, "sessions").json(&body);
                let reply = api.send(request.timeout(LONG_TIMEOUT)).await;
                // 409: an earlier attempt without a response has created the session.
                Ok(reply.is_ok_and(|reply| [201, 409].contains(&reply.status.as_u16())))
            })
            .await?;
        }
        Ok(())
    }

    fn client(&self, session: &str, number: usize, patience: Duration) -> Calls {
        Calls {
            targets: self.calls.targets.beginning_at(number),
            session: session.into(),
            recorder: self.recorder().clone(),
            patience,
        }
    }

    fn rng(&self, stream: usize) -> Rng {
        Rng::new(self.options.seed, stream as u64)
    }

    fn probe(&mut self, stop: &Stop) {
        for (n, session) in self.options.sessions.clone().iter().enumerate() {
            let calls = self.client(session, n, SHORT_TIMEOUT);
            // Few results, if all of them are replicated again after each fault.
            let rest_ms = if self.options.fault.loses_replicas() {
                LONG_PROBE_PAUSE_MS
            } else {
                PROBE_PAUSE_MS
            };
            let probing = prober::run(calls, self.options.dialect, rest_ms, stop.clone());
            self.clients.spawn(probing);
        }
        let watching = watcher::run(
            self.client("probe-1", 1, SHORT_TIMEOUT),
            self.options.sessions.clone(),
            self.rng(900),
            stop.clone(),
        );
        self.clients.spawn(watching);
        for n in 0..WRITERS {
            let calls = self.client("probe-1", n, SHORT_TIMEOUT);
            let writing = register::run(calls, n as u64, self.rng(800 + n), stop.clone());
            self.clients.spawn(writing);
        }
    }

    fn work(&mut self, stop: &Stop) {
        let workers = if self.options.fault == Fault::FailPoints {
            FAIL_POINT_WORKERS
        } else {
            WORKERS
        };
        for n in 1..=workers {
            let client = Client {
                calls: self.client(&format!("worker-{}", n % WORKERS), n, LONG_TIMEOUT),
                rng: self.rng(n),
                dialect: self.options.dialect,
                stop: stop.clone(),
            };
            self.clients.spawn(client.run());
        }
    }

    fn fill_pools(&mut self, stop: &Stop) {
        for pool in self.options.pools.clone() {
            // Enough clients to fill all slots, and some that queue.
            for n in 0..self.options.slots + 2 {
                let calls = self.client(&format!("pool-{}", n % 4), n, LONG_TIMEOUT);
                let filling = prober::fill_pool(calls, pool.clone(), stop.clone());
                self.clients.spawn(filling);
            }
        }
    }

    /// The shared history of all clients.
    pub(super) fn recorder(&self) -> &Recorder {
        &self.calls.recorder
    }

    /// Number of requests so far that failed, and failed again when retried.
    pub(super) fn failed_after_retry(&self) -> usize {
        self.once.as_ref().map_or(0, |once| once.so_far().n_failed)
    }

    /// Replaces the coordinators that the clients send requests to.
    pub(super) fn ask(&self, apis: &[Api]) {
        self.calls.targets.replace(apis);
    }

    /// Waits until every probed session has completed a statement that was submitted after `since`.
    /// Returns false if this takes longer than `limit`.
    pub(super) async fn all_served(&self, since: Micros, limit: Duration) -> bool {
        let served = |history: &History| {
            self.options.sessions.iter().all(|session| {
                let mut newest = history
                    .served
                    .iter()
                    .rev()
                    .take_while(|s| s.span.ended >= since);
                newest.any(|s| s.session == *session && s.span.began >= since)
            })
        };
        let all = || async { Ok(self.recorder().look(served)) };
        until("all sessions to serve", limit, all).await.is_ok()
    }

    /// Stops the clients after their current statements. Returns the problems that clients with
    /// retries found.
    ///
    /// # Errors
    /// If the clients do not finish in time.
    pub(super) async fn finish(&mut self) -> Result<Vec<String>> {
        self.stop.send_replace(true);
        let wrong = match self.once.take() {
            Some(once) => once.finish().await?.wrong,
            None => Vec::new(),
        };
        let finished = async { while self.clients.join_next().await.is_some() {} };
        timeout(FINISH_WITHIN, finished)
            .await
            .context("clients did not finish what they had begun")?;
        Ok(wrong)
    }
}

/// The clients work by themselves. A step is a probe of each session.
impl fault_loop::Client for &Clients {
    async fn step(&mut self, _: &mut Report) -> Result<()> {
        let served = self.all_served(self.recorder().now(), SERVED_WITHIN).await;
        ensure!(served, "a session was unavailable for {SERVED_WITHIN:?}");
        Ok(())
    }
}

/// Pause between two calls of a client.
async fn pause(millis: u64) {
    sleep_for(Duration::from_millis(millis)).await;
}
