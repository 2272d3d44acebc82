//! Implements traits of the lower crates with the registry, the disk and the connections to other nodes.
//!
//! **Invariant:** these implementations decide nothing: they forward calls and translate the results.

mod lease;

pub(crate) use lease::{RaftLease, RenewalContext};
