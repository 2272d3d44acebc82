//! Selects the responses to compress: JSON, CSV and web pages. Event streams are not compressed, because they must be
//! sent without delay. Arrow is not compressed here, because it has its own compression.

use http::{Extensions, HeaderMap, StatusCode, Version, header};

const MIN_BYTES: u64 = 256;

/// Whether a response is worth compressing, provided that the client accepts compression.
pub(crate) fn is_worth_it(
    _status: StatusCode,
    _version: Version,
    headers: &HeaderMap,
    _extensions: &Extensions,
) -> bool {
    let text = |name| headers.get(name).and_then(|v| v.to_str().ok());
    let kind = text(header::CONTENT_TYPE).unwrap_or_default();
    let essence = kind.split(';').next().unwrap_or_default().trim();
    let json = essence.ends_with("/json") || essence.ends_with("+json");
    let length = text(header::CONTENT_LENGTH).and_then(|v| v.parse().ok());
    let is_page = ["text/html", "text/css", "text/javascript"].contains(&essence);
    (json || is_page || essence == "text/csv") && length.is_none_or(|n: u64| n >= MIN_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_applies_only_to_selected_text_formats() {
        for (kind, worth) in [
            ("application/json", true),
            ("application/problem+json", true),
            ("text/csv; charset=utf-8", true),
            ("text/html; charset=utf-8", true),
            ("text/event-stream", false),
            ("application/vnd.apache.arrow.stream", false),
            ("text/plain", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::CONTENT_TYPE, kind.parse().unwrap());
            let extensions = Extensions::new();
            let found = is_worth_it(StatusCode::OK, Version::HTTP_11, &headers, &extensions);
            assert_eq!(found, worth, "{kind}");
        }
    }
}
