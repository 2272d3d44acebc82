//! Authentication and authorization.
//!
//! Commands: [`users`], [`tokens`] and [`kerberos`] say who a user is. [`grants`], [`owners`], [`policies`] and
//! [`ranger`] say what a user may do. Reads: [`user_reads`] and [`policy_reads`].

mod grants;
mod kerberos;
mod owners;
mod policies;
mod policy_reads;
mod ranger;
mod tokens;
mod user_reads;
mod users;
