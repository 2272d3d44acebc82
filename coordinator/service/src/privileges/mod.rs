//! Who may do what and why: grants, policies, Apache Ranger, and the reassignment of all that a user owns.

pub(crate) mod explain;
pub(crate) mod grant_requests;
pub(crate) mod grants;
mod objects;
mod policies;
pub(crate) mod ranger_poller;
pub(crate) mod reassign_owned;
pub(crate) mod refusals;
pub(crate) mod rules;
mod user_catalogs;
mod views;
