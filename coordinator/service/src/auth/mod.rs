//! Who a caller is, and what the caller may do and hold.

pub(crate) mod authentication;
pub(crate) mod passwords;
pub(crate) mod proxies;
pub(crate) mod rights;
pub(crate) mod shares;
pub(crate) mod sign_on;
pub(crate) mod tokens;
