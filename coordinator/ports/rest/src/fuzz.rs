//! Entry points for fuzzing: parse input as the handlers do.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, Uri, header};
use libra_api::{CreateSessionRequest, PutPoolRequest, SubmitRequest};
use libra_service::{PoolName, body_hash};

use super::extract::accept::{ARROW, CSV, JSON, negotiate};
use super::extract::body::parse;
use super::extract::{Query, headers};

/// Parses a JSON body as each request type.
pub fn bodies(bytes: &[u8]) {
    if let Ok(body) = parse::<SubmitRequest>(bytes) {
        let _ = body_hash(&body.parsed);
    }
    let _ = parse::<CreateSessionRequest>(bytes);
    let _ = parse::<PutPoolRequest>(bytes);
}

/// Parses a query string as parameters of every type. Ignores input that is not a valid URI.
pub fn query(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let Ok(uri) = format!("/x?{text}").parse::<Uri>() else {
        return;
    };
    let mut query = Query::of(&uri, &["wait", "rows", "stale", "pool", "offset"]);
    query.seconds("wait", 60, Duration::ZERO);
    query.number("rows", &(0..=1_000), 0);
    query.number("offset", &(0..=u64::MAX), 0);
    query.flag("stale");
    query.parsed::<PoolName>("pool", "a pool's name");
    let _ = query.finish();
}

/// Uses the input as the value of each header that has a special format, and parses these headers.
pub fn accept(bytes: &[u8]) {
    let Ok(value) = HeaderValue::from_bytes(bytes) else {
        return;
    };
    let mut all = HeaderMap::new();
    for name in [libra_middleware::USER, headers::IDEMPOTENCY_KEY] {
        all.insert(name, value.clone());
    }
    all.insert(header::ACCEPT, value);
    let _ = negotiate(&all, &[JSON, CSV, ARROW]);
    let _ = libra_middleware::named_user(&all, &Uri::default());
    let _ = headers::idempotency_key(&all);
}
