//! The request headers of the API.

use http::header::AsHeaderName;
use http::{HeaderMap, header};
use libra_proto::registry::StatementSource;
use uuid::Uuid;

use crate::problem::Problem;

/// The id of a client program that gets its own Spark session.
pub(crate) const CLIENT_SESSION: &str = "x-libra-client-session";
/// Makes a POST safe to retry.
pub(crate) const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// Marks the response to a request whose Idempotency-Key was used before.
pub(crate) const REPLAYED: [(&str, &str); 1] = [("idempotent-replayed", "true")];
/// The last event that a client has received. The stream resumes after this event.
pub(crate) const LAST_EVENT_ID: &str = "last-event-id";

/// The product name of `libra sql` in `User-Agent`, before the slash and the version.
pub(crate) const CLI_AGENT: &str = "libra-sql";

/// The first value of a header. `None` if it is missing, or is not visible ASCII.
pub(crate) fn text_of(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

fn single<'a>(
    headers: &'a HeaderMap,
    name: &str,
    allowed: &str,
) -> Result<Option<&'a str>, Problem> {
    let wrong = |value: String| Problem::invalid(name, value, allowed);
    let mut values = headers.get_all(name).iter();
    let Some(first) = values.next() else {
        return Ok(None);
    };
    if values.next().is_some() {
        return Err(wrong("(given more than once)".to_owned()));
    }
    let text = first.to_str();
    text.map(Some)
        .map_err(|_| wrong(String::from_utf8_lossy(first.as_bytes()).into_owned()))
}

/// Parses a header, which may be missing. `shown` is the header's name in error messages.
fn parsed<T>(
    headers: &HeaderMap,
    (name, shown): (&str, &str),
    allowed: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, Problem> {
    let Some(text) = single(headers, name, allowed)? else {
        return Ok(None);
    };
    let wrong = || Problem::invalid(shown, text, allowed);
    parse(text).map(Some).ok_or_else(wrong)
}

/// The header `X-Libra-Client-Session`.
pub(crate) fn client_session(headers: &HeaderMap) -> Result<Option<Uuid>, Problem> {
    let name = (CLIENT_SESSION, "X-Libra-Client-Session");
    let allowed = "a UUID that the client has chosen";
    parsed(headers, name, allowed, |it| it.parse().ok())
}

/// Determines from `User-Agent` which type of client has sent a statement.
pub fn source(headers: &HeaderMap) -> StatementSource {
    let product = text_of(headers, header::USER_AGENT).and_then(|it| it.split('/').next());
    if product == Some(CLI_AGENT) {
        StatementSource::Cli
    } else {
        StatementSource::Rest
    }
}

/// The header `Idempotency-Key`.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let name = (IDEMPOTENCY_KEY, "Idempotency-Key");
    parsed(headers, name, "1 to 255 visible ASCII characters", |text| {
        let fits = (1..=255).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic());
        fits.then(|| text.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idempotency_key_must_be_1_to_255_visible_ascii_characters() {
        let longest = "k".repeat(255);
        let too_long = "k".repeat(256);
        for (key, fine) in [
            ("a", true),
            ("3f2e-~!", true),
            (longest.as_str(), true),
            (too_long.as_str(), false),
            ("a b", false),
            ("", false),
            ("ä", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(
                IDEMPOTENCY_KEY,
                http::HeaderValue::from_bytes(key.as_bytes()).unwrap(),
            );
            assert_eq!(idempotency_key(&headers).is_ok(), fine, "{key}");
        }
    }

    #[test]
    fn the_sql_cli_is_detected_by_its_user_agent() {
        for (agent, expected) in [
            ("libra-sql/0.1.0", StatementSource::Cli),
            ("curl/8.5.0", StatementSource::Rest),
            ("libra-sqlx/1", StatementSource::Rest),
        ] {
            let headers = [(header::USER_AGENT, agent.parse().unwrap())];
            assert_eq!(source(&headers.into_iter().collect()), expected, "{agent}");
        }
        assert_eq!(source(&HeaderMap::new()), StatementSource::Rest);
    }
}
