//! The rules about privileges that need no registry and no Spark: what a name in a grant or a policy means, why a user has a
//! privilege, and which downloads from Ranger are good.
//!
//! PURE: the functions get grants, users, groups and texts.

mod missing;
pub(crate) mod ranger;
mod reasons;
mod review;
mod spellings;

pub(crate) use missing::{GrantIndex, asks_for};
pub(crate) use reasons::{Sources, gives};
pub use review::AskedGrant;
pub(crate) use review::{Principals, Review};
pub(crate) use spellings::{guess_name, spellings_to_revoke};
