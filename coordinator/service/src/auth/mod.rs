//! Who a caller is, and what the caller may hold.

pub(crate) mod authentication;
pub(crate) mod first_token;
pub(crate) mod passwords;
pub(crate) mod proxy_users;
pub(crate) mod shares;
pub(crate) mod sign_on;
pub(crate) mod tokens;
