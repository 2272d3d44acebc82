//! The health component `kerberos`: whether clients could log in with the keytab of this node.

use std::sync::Arc;
use std::time::Duration;

use libra_identity::kerberos::{Acceptor, Cause, Error};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use crate::{ComponentHealth, HealthProbe};

/// Interval between checks for a changed keytab. It is short, because the keytab also has the keys for other nodes'
/// cookies.
const KEYTAB_INTERVAL: Duration = Duration::from_secs(1);
const KDC_INTERVAL: Duration = Duration::from_secs(60);
/// Active Directory locks an account that tries a wrong key too often.
const INTERVAL_WITH_OLD_KEY: Duration = Duration::from_hours(1);
const KDC_TIMEOUT: Duration = Duration::from_secs(10);

/// Shows the outcome of the last check.
pub struct KerberosProbe {
    pub acceptor: Arc<Acceptor>,
    outcome: Mutex<Option<Result<(), Error>>>,
}

impl HealthProbe for KerberosProbe {
    fn name(&self) -> &'static str {
        "kerberos"
    }

    fn check(&self) -> Option<ComponentHealth> {
        let outcome = self.outcome.lock().clone()?;
        let health = ComponentHealth {
            up: outcome.is_ok(),
            ..ComponentHealth::default()
        };
        let Err(error) = outcome else {
            return Some(health);
        };
        let (problem, remedy) = error.cause.problem_and_remedy();
        let problem = format!("{problem} ({})", error.detail.replace('"', "'"));
        Some(health.with("problem", problem).with("cure", remedy))
    }
}

impl KerberosProbe {
    pub fn new(acceptor: Arc<Acceptor>) -> Arc<Self> {
        let outcome = Mutex::default();
        Arc::new(Self { acceptor, outcome })
    }

    /// Repeats the checks. Never returns.
    pub async fn run(self: Arc<Self>) {
        let mut clock = libra_actors::every(KEYTAB_INTERVAL);
        let (mut tried, mut due) = (None, Instant::now());
        // The check whose thread still waits for the KDC.
        let mut waiting = None;
        loop {
            clock.tick().await;
            let acceptor = self.acceptor.clone();
            let keys = spawn_blocking(move || acceptor.reload().ok()).await;
            let keys = keys.unwrap_or_default();
            let has_begun = waiting.is_none() && (keys != tried || Instant::now() >= due);
            if has_begun {
                tried = keys;
                waiting = Some(self.try_logins());
            }
            let Some(check) = &mut waiting else { continue };
            let patience = if has_begun {
                KDC_TIMEOUT
            } else {
                Duration::ZERO
            };
            let Ok(outcome) = timeout(patience, check).await else {
                self.record(Err(Error::new(
                    Cause::NoKdc,
                    format!("it is silent for {KDC_TIMEOUT:?}"),
                )));
                continue;
            };
            let outcome = outcome
                .unwrap_or_else(|_| Err(Error::new(Cause::Other, "the check has no thread")));
            let has_old_key = outcome
                .as_ref()
                .is_err_and(|it| it.cause == Cause::OldKeytab);
            due = Instant::now()
                + if has_old_key {
                    INTERVAL_WITH_OLD_KEY
                } else {
                    KDC_INTERVAL
                };
            waiting = None;
            self.record(outcome);
        }
    }

    /// Tries the logins on a dedicated thread. On a thread of the runtime, a hanging call would delay the node's
    /// shutdown.
    fn try_logins(&self) -> oneshot::Receiver<Result<(), Error>> {
        let (acceptor, (sender, receiver)) = (self.acceptor.clone(), oneshot::channel());
        let thread = std::thread::Builder::new().name("kerberos-check".to_owned());
        // If the thread cannot start, the sender is dropped, and the receiver gets an error.
        let _ = thread.spawn(move || sender.send(acceptor.try_logins()));
        receiver
    }

    fn record(&self, outcome: Result<(), Error>) {
        let before = self.outcome.lock().replace(outcome.clone());
        match outcome {
            Err(error) if before != Some(Err(error.clone())) => tracing::warn!("Kerberos: {error}"),
            Ok(()) if before != Some(Ok(())) => {
                tracing::info!("Kerberos: keytab, clock and KDC are in order")
            }
            _ => {}
        }
    }
}
