//! Libra's request headers for Spark Connect, Flight SQL and Livy's API. Users of Spark Connect set these headers as
//! URL parameters.

use std::str::FromStr;

use http::HeaderMap;
use libra_proto::types::{InvalidId, UserName};
use libra_service::ServiceError;

/// Selects the pool in which the client's statements run.
pub const POOL: &str = "x-libra-pool";
/// Selects another session, whose Spark application the client's session shares.
pub const SESSION: &str = "x-libra-session";
/// Names the user that an administrator acts for.
pub const USER: &str = "x-libra-user";

/// Tags of the client's statements, separated by commas.
const TAGS: &str = "x-libra-tags";

/// The tags that the client's statements get. This function does not validate the tags.
pub fn statement_tags(headers: &HeaderMap) -> Vec<String> {
    let mut tags = Vec::new();
    for value in headers.get_all(TAGS) {
        let value = String::from_utf8_lossy(value.as_bytes());
        let given = value.split(',').map(str::trim);
        tags.extend(given.filter(|tag| !tag.is_empty()).map(str::to_owned));
    }
    tags
}

/// Whether the client's queries may get stored results: the header `x-libra-reuse`. `None` without this header.
///
/// # Errors
/// When the value is not `true` or `false`.
pub fn wants_reuse(headers: &HeaderMap) -> Result<Option<bool>, ServiceError> {
    const NAME: &str = "x-libra-reuse";
    let value = headers
        .get(NAME)
        .map(|it| String::from_utf8_lossy(it.as_bytes()));
    let parse = |value: &str| {
        let parsed = value.to_ascii_lowercase().parse();
        parsed.map_err(|_| ServiceError::invalid(NAME, value, "true or false"))
    };
    value.as_deref().map(parse).transpose()
}

/// Parses the header `name`. `None` if the request does not have this header.
///
/// # Errors
/// When the value is not allowed.
pub fn parse_header<T: FromStr<Err = InvalidId>>(
    headers: &HeaderMap,
    name: &str,
) -> Result<Option<T>, ServiceError> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let value = String::from_utf8_lossy(value.as_bytes());
    let parsed = value.parse().map(Some);
    parsed.map_err(|error: InvalidId| ServiceError::invalid(name, value, error.allowed))
}

/// Makes a valid [`UserName`] from the name that a client has sent. Only used when authentication is off. Clients then
/// send the name of an operating system account, which can contain characters that Libra does not allow.
pub fn claimed_user(name: &str) -> UserName {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._@-".contains(c);
    let name: String = name.chars().take(128).collect();
    let name = name.replace(|c| !allowed(c), "_");
    name.parse().unwrap_or_else(|_| UserName::anonymous())
}
