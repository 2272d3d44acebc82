//! Who may do what and why, policies, and the hand-over of all that a user owns. `auth/rights.rs` grants and revokes.

pub(crate) mod explain;
pub(crate) mod hand_over;
mod objects;
mod policies;
pub(crate) mod refusals;
mod views;
