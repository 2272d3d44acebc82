//! Clients that retry a failed request once, at another coordinator.
//!
//! **Invariant:** every request that failed twice is counted, whatever the reason, and every
//! statement that did not end as expected.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use reqwest::Method;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::targets::Targets;
use crate::harness::{Api, Marker, Reply, ResultPage, Statement, Submit, until};
use crate::scene::succeeded;

/// Request timeout: longer than the API allows a request to take.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Pause before the retry, if the response names none.
const PAUSE: Duration = Duration::from_millis(150);
/// Maximum pause that a response can ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
/// Time limit for the last statements to end.
const FINISH_WITHIN: Duration = Duration::from_secs(60);
/// Maximum length of each list of errors.
const MAX_KEPT_ERRORS: usize = 50;
const ROWS: u64 = 20;

/// Counts of the clients' requests and statements.
#[derive(Debug, Default, Clone)]
pub struct Tally {
    /// Number of requests. Retries do not count.
    pub requests: usize,
    /// Number of retried requests.
    pub retried: usize,
    /// Errors of requests that failed twice. Only the first are kept.
    pub failed: Vec<String>,
    /// Number of requests that failed twice.
    pub n_failed: usize,
    /// Number of statements that ended as expected.
    pub succeeded: usize,
    /// Statements that did not end as expected. Only the first are kept.
    pub wrong: Vec<String>,
    /// Number of statements that each client has completed, successful or not.
    ended: Vec<usize>,
}

/// Running clients.
#[derive(Debug)]
pub struct RetryingClients {
    clients: JoinSet<()>,
    stop: watch::Sender<bool>,
    tally: Arc<Mutex<Tally>>,
}

impl RetryingClients {
    /// Starts the clients, each in its own session `client-N`, or all in `default`.
    #[must_use]
    pub fn begin(apis: &[Api], clients: usize, own_sessions: bool) -> Self {
        Self::on(&Targets::all(apis), clients, own_sessions, ANSWER_WITHIN)
    }

    /// Like [`Self::begin`], with a list of coordinators that can change, and this request timeout.
    pub(crate) fn on(
        targets: &Targets,
        clients: usize,
        own_sessions: bool,
        patience: Duration,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let tally = Arc::new(Mutex::new(Tally {
            ended: vec![0; clients],
            ..Tally::default()
        }));
        let mut running = JoinSet::new();
        for number in 1..=clients {
            let client = Client {
                number,
                targets: targets.beginning_at(number),
                session: if own_sessions {
                    format!("client-{number}")
                } else {
                    "default".to_owned()
                },
                patience,
                tally: Arc::clone(&tally),
                stop: stopped.clone(),
            };
            running.spawn(client.run());
        }
        Self {
            clients: running,
            stop,
            tally,
        }
    }

    /// Counts so far.
    #[must_use]
    pub fn so_far(&self) -> Tally {
        locked(&self.tally).clone()
    }

    /// Waits until each client has completed two more statements. The second of them began after
    /// this call, so no running statement has seen an earlier fault. Tests wait here between two
    /// faults, because a client survives only one fault for each request.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn until_each_client_progressed(&self, limit: Duration) -> Result<()> {
        let before = self.so_far().ended;
        until("all clients to come round", limit, || async {
            let now = self.so_far().ended;
            Ok(now
                .iter()
                .zip(&before)
                .all(|(now, before)| *now >= before + 2))
        })
        .await
    }

    /// Stops the clients after their current statements, and returns the counts.
    ///
    /// # Errors
    /// If they do not finish within a minute.
    pub async fn finish(mut self) -> Result<Tally> {
        self.stop.send_replace(true);
        let finished = async { while self.clients.join_next().await.is_some() {} };
        timeout(FINISH_WITHIN, finished).await?;
        Ok(locked(&self.tally).clone())
    }
}

fn locked(tally: &Mutex<Tally>) -> std::sync::MutexGuard<'_, Tally> {
    tally.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The errors of a request and of its retry.
#[derive(Debug)]
struct FailedTwice(String);

impl fmt::Display for FailedTwice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

struct Client {
    /// Number of the client, from 1.
    number: usize,
    targets: Targets,
    session: String,
    /// How long one answer may take.
    patience: Duration,
    tally: Arc<Mutex<Tally>>,
    stop: watch::Receiver<bool>,
}

impl Client {
    async fn run(self) {
        while !*self.stop.borrow() {
            let outcome = self.statement().await;
            let mut tally = locked(&self.tally);
            match outcome {
                Ok(()) => tally.succeeded += 1,
                Err(error) if error.is::<FailedTwice>() => {
                    tally.n_failed += 1;
                    keep(&mut tally.failed, error.to_string());
                }
                Err(error) => keep(&mut tally.wrong, format!("{error:#}")),
            }
            tally.ended[self.number - 1] += 1;
        }
    }

    /// Runs one statement and reads its rows.
    async fn statement(&self) -> Result<()> {
        let marker = Marker::new();
        let body = Submit::sql(format!(
            "/* stub: rows={ROWS} delay_ms=40 */ SELECT id, {marker} AS marker FROM range({ROWS})"
        ));
        let key = format!("once-{marker}");
        let path = format!("sessions/{}/statements?wait=1", self.session);
        let reply = self
            .send_with_retry(|api| {
                let request = api.request(Method::POST, &path).json(&body);
                request.header("Idempotency-Key", &key)
            })
            .await?;
        let mut seen: Statement = reply.json(&[200, 202])?;
        while !seen.state.has_ended() {
            let path = format!("statements/{}?wait=5", seen.job_id);
            let reply = self
                .send_with_retry(|api| api.request(Method::GET, &path))
                .await?;
            seen = reply.json(&[200])?;
        }
        succeeded(&seen)?;
        let path = format!("statements/{}/result", seen.job_id);
        let reply = self
            .send_with_retry(|api| api.request(Method::GET, &path))
            .await?;
        let rows = reply.json::<ResultPage>(&[200])?.row_count;
        ensure!(rows == ROWS, "{}: {rows} rows", seen.job_id);
        Ok(())
    }

    /// Sends a request. Retries it once at the next coordinator if there was no response, or one
    /// that allows a retry.
    async fn send_with_retry(
        &self,
        request: impl Fn(&Api) -> reqwest::RequestBuilder,
    ) -> Result<Reply> {
        locked(&self.tally).requests += 1;
        let mut why = Vec::new();
        for attempt in 0..2 {
            locked(&self.tally).retried += attempt;
            let api = self.targets.next();
            let pause = match api.send(request(&api).timeout(self.patience)).await {
                Ok(reply) if !is_refusal(&reply) => return Ok(reply),
                Ok(reply) => {
                    why.push(format!("{}: {} {}", api.base(), reply.status, reply.text()));
                    requested_pause(&reply)
                }
                Err(error) => {
                    why.push(format!("{}: {error:#}", api.base()));
                    PAUSE
                }
            };
            sleep(pause).await;
        }
        Err(anyhow!(FailedTwice(why.join("; then "))))
    }
}

fn is_refusal(reply: &Reply) -> bool {
    reply.status.is_server_error() || reply.status.as_u16() == 429
}

fn requested_pause(reply: &Reply) -> Duration {
    let seconds = reply
        .header("retry-after")
        .and_then(|text| text.parse().ok());
    seconds
        .map_or(PAUSE, Duration::from_secs)
        .min(LONGEST_PAUSE)
}

fn keep(list: &mut Vec<String>, text: String) {
    if list.len() < MAX_KEPT_ERRORS {
        list.push(text);
    }
}
