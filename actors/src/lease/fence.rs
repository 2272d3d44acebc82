//! The fence: before each action of a session's owner, it checks whether the owner may still act.
//!
//! **Invariant:** no action is allowed while the lease is expired. After the lease is renewed, no action is
//! allowed until a linearizable read has confirmed the session's epoch.
//!
//! Tests can switch this check off ([`Safety::EpochCheck`]): then the epoch always counts as confirmed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use libra_proto::safety::{self, Safety};
use libra_proto::types::{Epoch, SessionId};
use tokio::time::sleep;

use crate::ports::RegistryPort;

use super::held::Lease;

/// Pause between two reads of the session's owner.
const PAUSE: Duration = Duration::from_millis(50);

/// The node that owns the session now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// This node, under the epoch of the fence.
    This,
    /// The owner is another node, or this node under another epoch.
    Another,
}

/// Says whether a session actor and its tasks may act for the session. All clones share their state.
#[derive(Clone)]
pub(crate) struct Fence(Arc<Inner>);

struct Inner {
    lease: Lease,
    registry: Arc<dyn RegistryPort>,
    session: SessionId,
    epoch: Epoch,
    /// Number of the [`LeasePeriod`](super::LeasePeriod) in which the epoch was last confirmed; 0 = none.
    confirmed: AtomicU64,
}

impl Fence {
    /// Creates the fence of a session actor. The registry must just have shown that this node owns the session
    /// under `epoch`.
    pub(crate) fn new(
        lease: Lease,
        registry: Arc<dyn RegistryPort>,
        session: SessionId,
        epoch: Epoch,
    ) -> Self {
        let period = lease.period().map_or(0, |period| period.0);
        Self(Arc::new(Inner {
            lease,
            registry,
            session,
            epoch,
            confirmed: AtomicU64::new(period),
        }))
    }

    /// Whether the actor may act now.
    pub(crate) fn is_open(&self) -> bool {
        let confirmed = self.0.confirmed.load(Ordering::Acquire);
        let period = self.0.lease.period();
        period.is_some_and(|period| period.0 == confirmed || safety::is_off(Safety::EpochCheck))
    }

    /// Waits until the actor may act, and returns [`Owner::This`]. Returns [`Owner::Another`] as soon as it is
    /// known that the session has another owner.
    pub(crate) async fn pass(&self) -> Owner {
        while !self.is_open() {
            let period = self.0.lease.until_held().await;
            match self.confirm().await {
                Some(Owner::This) => self.0.confirmed.store(period.0, Ordering::Release),
                Some(Owner::Another) => return Owner::Another,
                None => sleep(PAUSE).await,
            }
        }
        Owner::This
    }

    /// Reads the session's owner linearizably; `None` if there is no answer in time.
    pub(crate) async fn confirm(&self) -> Option<Owner> {
        if safety::is_off(Safety::EpochCheck) {
            return Some(Owner::This);
        }
        let inner = &self.0;
        let ours = inner
            .registry
            .confirm_epoch(&inner.session, inner.epoch)
            .await?;
        Some(if ours { Owner::This } else { Owner::Another })
    }
}
