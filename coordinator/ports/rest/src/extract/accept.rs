//! Selects the response format by the header `Accept` (RFC 9110).

use http::{HeaderMap, header};
use libra_service::{Allowed, ErrorCode, FieldError};

use crate::problem::Problem;

pub(crate) const JSON: &str = "application/json";
/// One JSON document in each line.
pub(crate) const JSON_LINES: &str = "application/x-ndjson";
pub(crate) const TEXT: &str = "text/plain";
/// RFC 4180.
pub(crate) const CSV: &str = "text/csv";
/// One Arrow IPC stream.
pub const ARROW: &str = "application/vnd.apache.arrow.stream";
/// An Excel workbook.
pub(crate) const XLSX: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
/// Server-sent events.
pub const EVENTS: &str = "text/event-stream";

/// Selects one of the `offered` media types. The first is the default. Returns 406 if the client accepts none of them.
pub(crate) fn negotiate<'a>(
    headers: &HeaderMap,
    offered: &'a [&'a str],
) -> Result<&'a str, Problem> {
    let ranges = ranges(headers);
    if ranges.is_empty() {
        return Ok(offered.first().copied().unwrap_or(JSON));
    }
    // If several media types have the same weight, selects the type that the client names most precisely. If they are
    // still equal, selects the type that comes first in `offered`.
    let mut best: Option<(&str, (u16, u8))> = None;
    for form in offered {
        let rank = rank_of(form, &ranges);
        if rank.0 > 0 && best.is_none_or(|(_, found)| rank > found) {
            best = Some((form, rank));
        }
    }
    best.map(|(form, _)| form).ok_or_else(|| {
        let accepted = ranges.iter().map(|r| r.text.as_str());
        let accepted = accepted.collect::<Vec<_>>().join(", ");
        let detail = format!("`Accept: {accepted}` names no format that this path can return");
        let error = FieldError::new("Accept", accepted, Allowed::one_of(offered));
        Problem::new(ErrorCode::NotAcceptable, detail).with_errors(vec![error])
    })
}

#[derive(Debug)]
struct Range {
    text: String,
    // The parameter `q` in thousandths, because `q` has at most three decimals.
    weight: u16,
}

fn ranges(headers: &HeaderMap) -> Vec<Range> {
    let values = headers.get_all(header::ACCEPT).iter();
    let texts = values.filter_map(|v| v.to_str().ok());
    texts
        .flat_map(|text| text.split(','))
        .filter(|part| !part.trim().is_empty())
        .map(range)
        .collect()
}

fn range(part: &str) -> Range {
    let mut pieces = part.split(';').map(str::trim);
    let text = pieces.next().unwrap_or_default().to_ascii_lowercase();
    let quality = pieces.find_map(|p| p.strip_prefix("q=").or_else(|| p.strip_prefix("Q=")));
    let weight = match quality.map(str::parse::<f32>) {
        None => 1000,
        Some(Ok(q)) if q.is_finite() => (q.clamp(0.0, 1.0) * 1000.0) as u16,
        Some(_) => 0,
    };
    Range { text, weight }
}

/// Finds the entry of the header `Accept` that matches the media type `form` most precisely. An entry can be a range,
/// such as `text/*`. Returns the weight of the entry, and how precisely it matches: 0 = no entry matches, 3 = exactly.
fn rank_of(form: &str, ranges: &[Range]) -> (u16, u8) {
    let precision = |range: &Range| {
        if range.text == form {
            return Some(3);
        }
        if range.text == "*/*" {
            return Some(1);
        }
        let family = range.text.strip_suffix("/*")?;
        let (form_family, _) = form.split_once('/')?;
        (form_family == family).then_some(2)
    };
    let covering = ranges
        .iter()
        .filter_map(|r| precision(r).map(|p| (p, r.weight)));
    let (precision, weight) = covering.max().unwrap_or_default();
    (weight, precision)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(accept: Option<&str>) -> Option<&'static str> {
        let mut headers = HeaderMap::new();
        if let Some(accept) = accept {
            headers.insert(header::ACCEPT, accept.parse().unwrap());
        }
        negotiate(&headers, &[JSON, CSV, ARROW]).ok()
    }

    #[test]
    fn the_most_preferred_supported_media_type_is_chosen() {
        for (accept, expected) in [
            (None, Some(JSON)),
            (Some("*/*"), Some(JSON)),
            (Some("application/json"), Some(JSON)),
            (Some("APPLICATION/JSON; charset=utf-8"), Some(JSON)),
            (Some("text/csv"), Some(CSV)),
            (Some("text/*"), Some(CSV)),
            (Some("text/csv, */*"), Some(CSV)),
            (Some("text/csv;q=0.5, application/json;q=0.4"), Some(CSV)),
            (Some("text/csv;q=0.5, */*;q=0.9"), Some(JSON)),
            (Some("application/json;q=0, */*"), Some(CSV)),
            (Some("application/vnd.apache.arrow.stream"), Some(ARROW)),
            (Some("application/xml"), None),
            (Some("text/html"), None),
            (Some("application/json;q=0"), None),
            (Some("text/html, */*;q=0.8"), Some(JSON)),
            (Some("nonsense"), None),
            (Some(""), Some(JSON)),
        ] {
            assert_eq!(chosen(accept), expected, "{accept:?}");
        }
    }
}
