//! Kills coordinators repeatedly under load, and checks their promises: every acknowledged
//! statement exists and ends, none runs twice, and no state goes backwards.
//!
//! - [`plan`]: draws from the seed how each life of the coordinator ends.
//! - [`load`]: runs all clients while coordinators are disturbed. With several coordinators, the
//!   calls go to all of them in turn.
//! - [`once`]: clients that retry each request at most once, and must then see no errors.
//! - [`client`], [`calls`]: clients that record every call with its response.
//! - [`lives`]: starts and kills the coordinator.
//! - [`referee`]: reads what Spark ran, from the stub's ledger or a real Spark's REST API.
//!
//! [`crate::evidence`] holds the records, [`crate::checkers`] judges them.
//!
//! **Invariant:** a run without complete evidence or enough load never passes. Its verdict is
//! [`Verdict::Unknown`].

pub(crate) mod calls;
pub(crate) mod client;
pub(crate) mod closing;
pub(crate) mod lives;
mod load;
mod once;
pub(crate) mod plan;
mod referee;
pub(crate) mod targets;

pub use crate::checkers::{Class, Verdict, Violation};
pub(crate) use load::in_flight;
pub use load::{Load, Setup};
pub use once::{RetryingClients, Tally};
pub use plan::POINTS;
pub use referee::Referee;
