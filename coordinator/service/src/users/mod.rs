//! Use cases: users, their groups and their tokens.

mod disable;
mod groups;
mod last_use;
mod lists;
mod tokens;

pub(crate) use last_use::RecentUses;
