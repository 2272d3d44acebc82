//! Kerberos through the GSSAPI library of MIT (RFC 2743), version 1.18 or later. The library is loaded on first use, so a
//! machine without Kerberos runs the same program.
//!
//! All functions block: they read files, and those of a client ask the KDC.
//!
//! - `library`: the C functions, and the memory that they own. `credential`: logins. `context`: messages after a login.
//! - `replay`: what identifies a token. `error`: the usual mistakes, and their remedies.
//!
//! **Invariant:** this is the only crate with `unsafe`, and no use of its API is unsafe. Each login is one of Kerberos,
//! of a named client, in one round. The process's environment never selects the keytab.

mod context;
mod credential;
mod error;
mod library;
mod replay;

pub use context::Context;
pub use credential::{Accepted, Credential, Request, Service, ServiceKeys};
pub use error::{Cause, Error};
