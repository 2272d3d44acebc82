//! Sessions, from their creation to their end.
//!
//! Commands: [`lifecycle`], [`closing`], [`clients`], [`connections`], [`displacement`] and [`expiry`]. A session changes
//! its node in [`moves`], and its Spark server in [`session_state`] and [`suspension`].
//! Reads: [`default_sessions`] and [`retention`].

mod clients;
mod closing;
mod connections;
mod default_sessions;
mod displacement;
pub(crate) mod expiry;
pub(crate) mod lifecycle;
mod moves;
mod retention;
mod session_state;
mod suspension;
