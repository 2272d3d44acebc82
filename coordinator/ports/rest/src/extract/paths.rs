//! Ids in paths. They are checked after percent-decoding.

use std::str::FromStr;

use axum::extract::{FromRequestParts, Path};
use http::request::Parts;
use libra_proto::types::{
    BatchId, FileName, InvalidId, JobId, ServerGroupName, SessionId, UserName,
};
use libra_service::PoolName;
use serde::de::DeserializeOwned;

use crate::problem::Problem;

/// The session id in a path with `{sessionId}`.
pub(crate) struct SessionPath(pub(crate) SessionId);

/// The ids in a path with `{sessionId}/…/{jobId}`, or with `{jobId}` alone.
pub(crate) struct StatementPath {
    pub session: Option<SessionId>,
    pub job: JobId,
}

/// The name of a pool in a path with `{name}`.
pub(crate) struct PoolPath(pub(crate) PoolName);

/// The name of a server group in a path with `{name}`.
pub(crate) struct ServerGroupPath(pub(crate) ServerGroupName);

/// The id of a batch in a path with `{batchId}`.
pub(crate) struct BatchPath(pub(crate) BatchId);

/// The name of an uploaded file in a path with `{name}`.
pub(crate) struct FilePath(pub(crate) FileName);

/// The name of a user in a path with `{user}`.
pub(crate) struct UserPath(pub(crate) UserName);

/// Parts of a path that the service checks.
pub(crate) struct TextPath<T>(pub(crate) T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for TextPath<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        raw(parts, state).await.map(Self)
    }
}

async fn raw<T: DeserializeOwned + Send, S: Send + Sync>(
    parts: &mut Parts,
    state: &S,
) -> Result<T, Problem> {
    let found = Path::<T>::from_request_parts(parts, state).await;
    found.map(|Path(value)| value).map_err(|_| {
        let allowed = "valid percent-encoded UTF-8";
        Problem::invalid("path", parts.uri.path(), allowed)
    })
}

/// Parses an id. The error names `field`.
pub(crate) fn parse_id<T: FromStr<Err = InvalidId>>(field: &str, text: &str) -> Result<T, Problem> {
    let wrong = |e: InvalidId| Problem::invalid(field, text, e.allowed);
    text.parse().map_err(wrong)
}

/// Implements the extractors of paths with one id. Errors name the id's field.
macro_rules! paths_with_one_id {
    ($($path:ty: $field:literal),*) => {$(
        impl<S: Send + Sync> FromRequestParts<S> for $path {
            type Rejection = Problem;

            async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
                let text: String = raw(parts, state).await?;
                parse_id($field, &text).map(Self)
            }
        }
    )*};
}

paths_with_one_id!(
    SessionPath: "sessionId", PoolPath: "name", ServerGroupPath: "name", BatchPath: "batchId", FilePath: "name",
    UserPath: "user"
);

impl<S: Send + Sync> FromRequestParts<S> for StatementPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let texts: Vec<(String, String)> = raw(parts, state).await?;
        let text = |name: &str| {
            texts
                .iter()
                .find(|(n, _)| n == name)
                .map(|(_, v)| v.as_str())
        };
        let session = text("sessionId")
            .map(|t| parse_id("sessionId", t))
            .transpose()?;
        let job = parse_id("jobId", text("jobId").unwrap_or_default())?;
        Ok(Self { session, job })
    }
}
