//! Tests of authentication and authorization.

mod grants;
mod kerberos;
pub(super) mod owners;
pub(super) mod policies;
mod tokens;
mod users;
