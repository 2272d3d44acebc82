//! Sessions, their statements, the scheduler and the Spark Connect client.
//!
//! - [`supervisor`]: starts the actors of a node, and restarts them after crashes. [`supervisor::Node`] is the
//!   entry point.
//! - [`session`]: one actor per session; [`statement`]: one running statement.
//! - [`lease`]: node leases, and the detection of failed nodes.
//! - [`handoff`]: moves a session to another node.
//! - [`scheduler`]: assigns slots to waiting statements, by the rules of [`fair`].
//! - [`probes`]: finds the small ones among the waiting statements.
//! - [`reaper`]: enforces timeouts and retention.
//! - [`spark`]: the Spark Connect client.
//! - [`panic_exit`]: ends the process if a task panics that no actor supervises.
//! - [`ports`]: traits for the registry, the result store and other services.
//!
//! **Invariant:** this crate does not depend on consensus, disk access or an HTTP server. It uses them only
//! through the traits of [`ports`].

mod background;
mod children;
mod dial;
mod error;
pub mod failpoint;
pub mod fair;
pub mod handoff;
mod leader;
pub mod lease;
pub mod panic_exit;
pub mod ports;
pub mod probes;
mod pump;
pub mod reaper;
mod registry_clock;
mod restart;
pub mod scheduler;
pub mod session;
pub mod spark;
pub mod statement;
pub mod supervisor;
mod timer;

pub use dial::Dial;
pub use registry_clock::ClockEstimate;
pub use timer::{LeaderRounds, Round, every};
