//! Checks the cluster's limits, and the share of each limit that one user can hold (`libra.limits.user-share`). A
//! node's limits are in `coordinator/service/src/auth/shares.rs`.

use libra_proto::registry::{Rejection, RejectionCode, Submit};
use libra_proto::types::{UserName, admin_reserve, user_share};

use super::Step;
use crate::error::over_limit;
use crate::state::Registry;

/// How much of a limit a command needs, and how much of the limit is in use.
pub(crate) struct Need<'a> {
    /// The refusal if the limit is reached.
    pub(crate) code: RejectionCode,
    /// What the refusal names: a session, a pool or a server.
    pub(crate) subject: &'a str,
    pub(crate) user: &'a str,
    pub(crate) limit: u64,
    /// How much all users hold.
    pub(crate) taken: u64,
    pub(crate) amount: u64,
}

impl Registry {
    /// Refuses a request that exceeds a limit, or the user's share of the limit. `own` returns how much the user holds.
    /// If the user holds nothing yet, the request may exceed the share.
    pub(crate) fn check_limit(
        &self,
        need: &Need<'_>,
        may_use_reserve: bool,
        own: impl FnOnce() -> u64,
    ) -> Result<(), Rejection> {
        let (code, subject, limit) = (need.code, need.subject, need.limit);
        let taken = need.taken.saturating_add(need.amount);
        let settings = self.records.settings.unwrap_or_default();
        let share = user_share(limit, settings.user_share.into());
        // No user holds more than all users together. So `own` is only called if the total exceeds the share.
        if share < limit && taken > share && need.user != UserName::ANONYMOUS {
            let own = own();
            if own > 0 && own.saturating_add(need.amount) > share {
                let refusal = over_limit(code, subject, limit);
                return Err(Rejection { share, ..refusal });
            }
        }
        let reserve = if may_use_reserve {
            admin_reserve(limit)
        } else {
            0
        };
        if taken > limit.saturating_add(reserve) {
            return Err(over_limit(code, subject, limit));
        }
        Ok(())
    }
}

impl Step<'_> {
    /// Refuses a command that exceeds a limit: see [`Registry::check_limit`].
    pub(crate) fn check_limit(
        &self,
        need: &Need<'_>,
        own: impl FnOnce() -> u64,
    ) -> Result<(), Rejection> {
        let may_use_reserve = self.command.may_use_reserve;
        self.registry.check_limit(need, may_use_reserve, own)
    }

    /// Checks a statement that must wait. Refuses it if its pool's queue is full, or if there is no room for its text.
    pub(crate) fn check_queue(&self, command: &Submit) -> Result<(), Rejection> {
        let settings = self.registry.records.settings.unwrap_or_default();
        let (pool, user) = (command.pool.as_str(), command.user.as_str());
        let queue = Need {
            code: RejectionCode::QueueFull,
            subject: pool,
            user,
            limit: settings.max_queued.into(),
            taken: self.registry.pool_load(pool).queued,
            amount: 1,
        };
        self.check_limit(&queue, || self.registry.queued_by(user, pool))?;
        let index = &self.registry.index;
        let texts = Need {
            code: RejectionCode::QueuedBytes,
            subject: pool,
            user,
            limit: settings.queued_bytes,
            taken: index.queued_bytes,
            amount: (command.code.len() + command.parameters.len()) as u64,
        };
        self.check_limit(&texts, || {
            index.users.get(user).map_or(0, |user| user.queued_bytes)
        })
    }
}
