//! Libra as the issuer of tokens for catalogs with `identity: user`.
//!
//! Spark gets a *ticket* with each request, and trades it for a *token*, which it sends to the catalog. The two have
//! separate keys and algorithms. So neither passes for the other, and a stream's ticket outlives any signing key.
//!
//! **Invariant:** private keys are only in their files and in [`IssuerKeys`]. No error or `Debug` output has them.

mod exchange;
mod keys;

pub use exchange::{AccessToken, Exchanger};
pub use keys::{IssuerKeys, SigningKey, create_missing_key_files};

use serde::Serialize;

/// The claims of a token for a catalog.
#[derive(Debug, Clone, Serialize)]
pub struct TokenClaims<'a> {
    pub iss: &'a str,
    pub aud: &'a str,
    pub sub: &'a str,
    /// The same as `sub`. Catalogs show this name.
    pub preferred_username: &'a str,
    pub groups: &'a [String],
    /// Seconds since the Unix epoch, like `exp`.
    pub iat: u64,
    pub exp: u64,
    pub jti: String,
}
