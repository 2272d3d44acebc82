//! Extracts ids, query parameters, bodies and headers from requests.
//!
//! **Invariant:** each refusal names the field, its value and the allowed values. The size of all input is limited.

pub mod accept;
pub mod body;
mod explain;
pub mod headers;
pub mod paths;
pub mod query;

pub(crate) use body::{JsonBody, NoBody, OptionalJsonBody};
pub(crate) use paths::{
    BatchPath, FilePath, PoolPath, ServerGroupPath, SessionPath, StatementPath, TextPath, UserPath,
};
pub(crate) use query::Query;
