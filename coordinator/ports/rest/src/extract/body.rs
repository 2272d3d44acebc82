//! Reads JSON bodies strictly: with a size limit, and with errors that name the invalid field.

use axum::extract::{FromRequest, Request};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use libra_service::{Caller, ErrorCode, FieldError, Limit, body_hash};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::explain::{refusal, shown};
use super::headers::{idempotency_key, text_of};
use crate::Api;
use crate::extract::accept::JSON;
use crate::problem::Problem;

/// A JSON body, as a `T` and as a generic value. The generic value serves to compare requests with the same
/// Idempotency-Key.
#[derive(Debug)]
pub struct JsonBody<T> {
    pub value: T,
    pub(crate) parsed: Value,
}

/// The body of a request that needs no body. It must be empty or `{}`.
#[derive(Debug)]
pub(crate) struct NoBody;

impl<T> JsonBody<T> {
    /// The request's Idempotency-Key, prefixed with `path`, and the hash of this body. Both are empty without a key.
    pub(crate) fn idempotency(
        &self,
        headers: &HeaderMap,
        path: &str,
    ) -> Result<(String, Vec<u8>), Problem> {
        let with_hash = |key| (format!("{path}\n{key}"), body_hash(&self.parsed));
        Ok(idempotency_key(headers)?.map(with_hash).unwrap_or_default())
    }
}

impl<T: DeserializeOwned> FromRequest<Api> for JsonBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let headers = request.headers().clone();
        let bytes = read(request, api).await?;
        require_json(&headers, &bytes)?;
        parse(&bytes)
    }
}

/// An optional JSON body. A missing body counts as `{}`.
#[derive(Debug)]
pub(crate) struct OptionalJsonBody<T>(pub(crate) JsonBody<T>);

impl<T: DeserializeOwned> FromRequest<Api> for OptionalJsonBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let headers = request.headers().clone();
        let bytes = read(request, api).await?;
        // An empty object needs no JSON content type, because `curl -d '{}'` sends that of a form.
        if matches!(bytes.trim_ascii(), b"" | b"{}") {
            return parse(b"{}").map(Self);
        }
        require_json(&headers, &bytes)?;
        parse(&bytes).map(Self)
    }
}

impl FromRequest<Api> for NoBody {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let bytes = read(request, api).await?;
        let text = bytes.trim_ascii();
        if text.is_empty() || text == b"{}" {
            return Ok(Self);
        }
        let shown = String::from_utf8_lossy(text);
        Err(Problem::invalid("body", shown, "an empty body"))
    }
}

/// JSON needs up to this many bytes for one byte of text, as in `\u001f`.
const ESCAPED_BYTES: usize = 6;

/// Initial size of the buffer for a body. The buffer grows only as data arrives, because many clients could announce
/// long bodies and send nothing.
const INITIAL_CAPACITY: usize = 16 << 10;

/// Reads a body up to the limit `body-bytes`. Each JSON escape counts as one byte, so that the limit does not depend on
/// how a client encodes line breaks, quotes and other characters.
async fn read(request: Request, api: &Api) -> Result<Bytes, Problem> {
    let limit = api.services().core.config().limits.body_bytes;
    let caller = request.extensions().get().and_then(Caller::identity);
    let memory = api
        .services()
        .core
        .holder(caller)
        .hold(Limit::RequestBytes, 0)?;
    let announced =
        text_of(request.headers(), header::CONTENT_LENGTH).and_then(|it| it.parse::<usize>().ok());
    let too_large = || {
        let value = announced.map_or_else(
            || format!("more than {limit} bytes"),
            |n| format!("{n} bytes"),
        );
        Problem::new(
            ErrorCode::BodyTooLarge,
            format!("the body has {value}; the limit is {limit} bytes"),
        )
        .with_errors(vec![FieldError::new(
            "body",
            value,
            format!("at most {limit} bytes (libra.limits.body-bytes)"),
        )])
    };
    if announced.is_some_and(|length| length > limit.saturating_mul(ESCAPED_BYTES)) {
        return Err(too_large());
    }
    let mut body = request.into_body().into_data_stream();
    let mut bytes = BytesMut::with_capacity(announced.unwrap_or_default().min(INITIAL_CAPACITY));
    let mut text = Unescaped::default();
    while let Some(part) = body.next().await {
        let part = part.map_err(|_| Problem::cut_off_body())?;
        text.count(&part);
        if text.bytes > limit {
            return Err(too_large());
        }
        memory.grow(part.len() as u64)?;
        bytes.extend_from_slice(&part);
    }
    Ok(memory.until_dropped(bytes.freeze()))
}

/// Counts the bytes of a JSON text that arrives in parts. Each escape counts as one byte.
#[derive(Debug, Default)]
struct Unescaped {
    bytes: usize,
    after_backslash: bool,
    /// Remaining digits of an escape `\uXXXX`.
    digits_left: u8,
}

impl Unescaped {
    fn count(&mut self, part: &[u8]) {
        for byte in part {
            if self.digits_left > 0 && byte.is_ascii_hexdigit() {
                self.digits_left -= 1;
                continue;
            }
            self.digits_left = if self.after_backslash && *byte == b'u' {
                4
            } else {
                0
            };
            self.after_backslash = !self.after_backslash && *byte == b'\\';
            if !self.after_backslash {
                self.bytes += 1;
            }
        }
    }
}

/// Whether a body without a Content-Type can be treated as JSON (RFC 9110, 8.3). Always false for browsers: any web
/// page can send such a body to any server, while `application/json` needs the server's permission (CORS).
fn is_untyped_json(headers: &HeaderMap, bytes: &[u8]) -> bool {
    !headers.contains_key(header::CONTENT_TYPE)
        && !crate::browser::has_sent(headers)
        && serde_json::from_slice::<IgnoredAny>(bytes).is_ok()
}

fn require_json(headers: &HeaderMap, bytes: &[u8]) -> Result<(), Problem> {
    let given = headers.get(header::CONTENT_TYPE);
    let given = given.map_or("", |v| v.to_str().unwrap_or("?"));
    let essence = given.split(';').next().unwrap_or_default().trim();
    let encoding = headers.get(header::CONTENT_ENCODING);
    let (field, value, right) = match encoding.filter(|v| *v != "identity") {
        Some(encoding) => (
            "Content-Encoding",
            encoding.to_str().unwrap_or("?"),
            "identity",
        ),
        None if essence.eq_ignore_ascii_case(JSON) || is_untyped_json(headers, bytes) => {
            return Ok(());
        }
        None => ("Content-Type", given, JSON),
    };
    let problem = Problem::new(
        ErrorCode::UnsupportedMediaType,
        format!("`{field}: {value}` is not supported, send `{field}: {right}`"),
    )
    .with_errors(vec![FieldError::new(field, value, right)]);
    // RFC 9110, 15.5.16: the response lists the supported types.
    let json = HeaderValue::from_static(JSON);
    Err(problem
        .with_header(HeaderName::from_static("accept-post"), json.clone())
        .with_header(header::ACCEPT, json))
}

/// Parses a JSON object as a `T`.
///
/// # Errors
/// 400 with the invalid field, its value and the allowed values.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<JsonBody<T>, Problem> {
    let parsed: Value = serde_json::from_slice(bytes).map_err(|e| {
        let shown = String::from_utf8_lossy(bytes.get(..200).unwrap_or(bytes));
        Problem::invalid("body", shown, format!("JSON: {e}"))
    })?;
    // serde would also accept an array with the fields in order.
    if !parsed.is_object() {
        return Err(Problem::invalid("body", shown(Some(&parsed)), "an object"));
    }
    // Parse the text again instead of using `parsed`, to detect duplicate fields.
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    match serde_path_to_error::deserialize(&mut reader) {
        Ok(value) => Ok(JsonBody { value, parsed }),
        Err(error) => Err(refusal(&error, &parsed).into()),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Sample {
        #[expect(dead_code, reason = "only read")]
        code: String,
    }

    #[test]
    fn a_json_escape_counts_as_one_byte_even_if_split_across_chunks() {
        for (text, bytes) in [
            ("abc", 3),
            (r#"a\"b"#, 3),
            (r"\\u00e9", 6),
            (r"\u00e9\n\ud83d\ude00", 4),
            (r"\u12", 1),
            (r"\u12\\", 2),
            (r"\u12\u1234x", 3),
        ] {
            for cut in 0..=text.len() {
                let mut counted = Unescaped::default();
                counted.count(&text.as_bytes()[..cut]);
                counted.count(&text.as_bytes()[cut..]);
                assert_eq!(counted.bytes, bytes, "{text} cut at {cut}");
            }
        }
    }

    #[test]
    fn deeply_nested_json_is_rejected() {
        let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(parse::<Sample>(deep.as_bytes()).is_err());
    }

    #[test]
    fn invalid_json_bodies_are_rejected() {
        for text in [
            "",
            " ",
            "{",
            "{}",
            "[]",
            "[\"a\"]",
            "null",
            "1",
            "\"x\"",
            "{\"code\":\"a\"}x",
            "{\"code\":\"a\",}",
            "{'code':'a'}",
            "{\"code\":\"a\",\"code\":\"b\"}",
            "{\"code\":\"\\ud800\"}",
            "\u{feff}{\"code\":\"a\"}",
        ] {
            assert!(parse::<Sample>(text.as_bytes()).is_err(), "{text}");
        }
        assert!(parse::<Sample>(b"{\"code\":\"\xff\"}").is_err());
        assert!(parse::<Sample>(b"{\"code\":\"a\"}").is_ok());
    }
}
