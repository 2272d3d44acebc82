//! Clients of identity providers: OpenID Connect, LDAP and Kerberos. [`node`] has the identity of this node itself.
//!
//! **Invariant:** this crate only reports what a provider says about a user. `libra-service` decides what the user may do.

pub mod discovery;
mod jwk;
pub mod jwt;
pub mod kerberos;
pub mod ldap;
pub mod node;
