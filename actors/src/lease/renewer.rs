//! Renews this node's lease periodically.
//!
//! **Invariant:** a lease runs from the time at which its renewal was sent. A renewal that is not answered in
//! time does not extend the lease.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::ports::{LeasePort, RenewError};

use super::held::Lease;
use super::options::{Options, Setup};

/// Maximum number of pending renewals. There may be more than one, so that a hanging request does not block the
/// next renewal.
const MAX_PENDING_RENEWALS: usize = 3;
/// Timeout of one attempt to rejoin the cluster.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Renews this node's lease for as long as the node runs.
pub(crate) async fn keep(setup: Setup, lease: Lease) {
    let Setup { port, options } = setup;
    Round::new(port, options, lease).run().await;
}

type Answer = (Instant, Result<(), RenewError>);

struct Round {
    port: Arc<dyn LeasePort>,
    options: Options,
    lease: Lease,
    pending: JoinSet<Answer>,
    /// When this node last registered. The renewer ignores the refusal of a renewal that was sent before this time.
    joined: Instant,
    held: bool,
}

impl Round {
    fn new(port: Arc<dyn LeasePort>, options: Options, lease: Lease) -> Self {
        Self {
            port,
            options,
            lease,
            pending: JoinSet::new(),
            joined: Instant::now(),
            held: false,
        }
    }

    async fn run(mut self) {
        let mut clock = crate::every(self.options.renewal());
        loop {
            tokio::select! {
                _ = clock.tick() => self.renew(),
                Some(answer) = self.pending.join_next() => match answer {
                    Ok((sent, answer)) => self.answered(sent, answer).await,
                    Err(error) => tracing::error!(%error, "a renewal of this node's lease crashed"),
                },
            }
            self.log_change();
        }
    }

    fn renew(&mut self) {
        if self.pending.len() >= MAX_PENDING_RENEWALS {
            return;
        }
        // The timeout is half the lease, so that there is time to ask the next leader if the current leader hangs.
        let (port, limit) = (Arc::clone(&self.port), self.options.length / 2);
        let sent = Instant::now();
        self.pending.spawn(async move {
            let answer = timeout(limit, port.renew()).await;
            let answer = answer.unwrap_or_else(|_| {
                let reason = format!("no answer within {limit:?}");
                Err(RenewError::Unanswered { reason })
            });
            (sent, answer)
        });
    }

    async fn answered(&mut self, sent: Instant, answer: Result<(), RenewError>) {
        match answer {
            Ok(()) => self.lease.renewed(sent),
            Err(RenewError::Unanswered { reason }) => {
                tracing::debug!(reason, "lease not renewed");
            }
            Err(RenewError::Refused { reason }) if sent >= self.joined => {
                self.lease.end();
                tracing::warn!(reason, "lease refused; rejoining the cluster");
                match timeout(REJOIN_TIMEOUT, self.port.rejoin()).await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => tracing::warn!(%error, "cannot rejoin the cluster"),
                    Err(_) => tracing::warn!("timed out while rejoining the cluster"),
                }
                self.joined = Instant::now();
            }
            Err(RenewError::Refused { .. }) => {}
        }
    }

    /// Logs when the lease is lost or regained.
    fn log_change(&mut self) {
        let held = self.lease.period().is_some();
        match (self.held, held) {
            (false, true) => tracing::info!("this node holds its lease"),
            (true, false) => {
                tracing::warn!("this node's lease has expired: its sessions are paused")
            }
            (true, true) | (false, false) => {}
        }
        self.held = held;
    }
}
