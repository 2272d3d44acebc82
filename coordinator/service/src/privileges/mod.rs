//! Who may do what and why, policies, and the reassignment of all that a user owns. `auth/privileges.rs` grants and revokes.

pub(crate) mod explain;
pub(crate) mod reassign_owned;
mod objects;
mod policies;
pub(crate) mod refusals;
mod views;
