//! Who may hold the express slots of a Spark server. The scheduler follows these limits, and `apply` checks them.
//!
//! A statement is *long* if it may do any amount of work on its express slot: it is the first statement of a user
//! without a slot, or it has *given up*, that is, turned out not to be small. A statement that gives up when the limits
//! allow no more long ones is *suspended*.

use super::{JobId, THIRD_LEVEL};
use crate::registry::{ExpressSlot, Settings, StatementRecord};

/// Default number of express slots of each server. It is a rule of [`THIRD_LEVEL`], so a change needs a new level.
pub const DEFAULT_EXPRESS_SLOTS: u32 = 4;

/// No small statement starts once there are this many suspended statements per express slot, because each suspended
/// statement occupies a thread in Spark.
const MAX_SUSPENDED_PER_SLOT: usize = 16;

impl Settings {
    /// Number of express slots of each server, in a cluster at this feature level.
    pub fn express_slots_at(&self, level: u32) -> u32 {
        if level < THIRD_LEVEL {
            return 0;
        }
        self.express_slots.unwrap_or(DEFAULT_EXPRESS_SLOTS)
    }
}

impl StatementRecord {
    /// Whether the statement started on an express slot, and has not got an ordinary slot since.
    pub fn is_express(&self) -> bool {
        self.express_slot() != ExpressSlot::Unspecified
    }

    /// Whether the statement needs permission before it does more work than a small query.
    pub fn is_limited_to_small_work(&self) -> bool {
        matches!(
            self.express_slot(),
            ExpressSlot::Small | ExpressSlot::Suspended
        )
    }
}

/// A statement that uses the express slots, or wants one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpressClaim {
    pub job: JobId,
    pub user: String,
    pub session: String,
    /// The kind of express slot that the statement holds or wants.
    pub slot: ExpressSlot,
    /// When a recent statement of the user last started on an express slot, in milliseconds since the Unix epoch; 0 =
    /// none did. Set only for candidates that compete.
    pub user_served_ms: u64,
    /// The same for the user's statements in this session.
    pub session_served_ms: u64,
}

impl ExpressClaim {
    pub fn new(statement: &StatementRecord, slot: ExpressSlot) -> Self {
        Self {
            job: JobId(statement.job),
            user: statement.user.clone(),
            session: statement.session_id.clone(),
            slot,
            user_served_ms: 0,
            session_served_ms: 0,
        }
    }
}

/// The express slots of one server, and the demand for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpressDemand {
    pub slots: u32,
    /// The statements and orphaned operations that hold an express slot, or are suspended.
    pub claims: Vec<ExpressClaim>,
    /// The statements that get no ordinary slot now, and whose pools would let them take an express slot.
    pub candidates: Vec<ExpressClaim>,
}

impl ExpressDemand {
    /// The statements that hold an express slot.
    pub fn holders(&self) -> impl Iterator<Item = &ExpressClaim> {
        let claims = self.claims.iter();
        claims.filter(|it| it.slot != ExpressSlot::Suspended)
    }

    pub fn has_free_slot(&self) -> bool {
        self.holders().count() < self.slots as usize
    }

    /// Whether an express slot would remain for small statements if one more long statement started.
    pub fn has_room_for_long(&self) -> bool {
        self.count(ExpressSlot::Long, None) + 1 < self.slots as usize
    }

    /// Whether the user may run one more long statement on an express slot. One user's long statements get at most half
    /// of the slots, so that statements that only seemed small do not block another user's first statement.
    pub fn allows_long(&self, user: &str) -> bool {
        self.has_room_for_long()
            && self.count(ExpressSlot::Long, Some(user)) < self.slots.div_ceil(2) as usize
    }

    /// Whether the candidate may take an express slot now.
    pub fn admits(&self, candidate: &ExpressClaim) -> bool {
        let held = self.holders().filter(|it| it.user == candidate.user);
        let takes_all = self.slots > 1 && held.count() + 1 == self.slots as usize;
        let mut others = self.candidates.iter();
        self.has_free_slot()
            && self.allows(candidate)
            && !(takes_all && others.any(|it| it.user != candidate.user && self.allows(it)))
    }

    /// Whether the limits for its kind allow the candidate. A small statement may become suspended, so the user's small
    /// and suspended statements share one limit.
    fn allows(&self, candidate: &ExpressClaim) -> bool {
        if candidate.slot == ExpressSlot::Long {
            return self.allows_long(&candidate.user);
        }
        let (user, slots) = (Some(candidate.user.as_str()), self.slots as usize);
        self.count(ExpressSlot::Small, user) + self.count(ExpressSlot::Suspended, user) < slots
            && self.count(ExpressSlot::Suspended, None) < MAX_SUSPENDED_PER_SLOT * slots
    }

    /// Number of claims of the kind `slot`: those of `user`, or of all users if `user` is `None`.
    pub fn count(&self, slot: ExpressSlot, user: Option<&str>) -> usize {
        let claims = self.claims.iter().filter(|it| it.slot == slot);
        claims
            .filter(|it| user.is_none_or(|user| it.user == user))
            .count()
    }
}
