//! Headers that browsers add to requests by themselves: cookies, and the origin of the page that sends the request.

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use libra_service::{ErrorCode, FieldError, Identity};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::problem::Problem;

/// In a request, this header names the user who opened the page. In a response, the value `changed` means that another
/// user has logged in since the page was opened.
pub(crate) const PAGE_USER: HeaderName = HeaderName::from_static("libra-page-user");
/// The cookie with the token. Equivalent to `Authorization: Bearer`.
pub const TOKEN: &str = "libra-token";
/// Browsers accept cookies with this prefix only over TLS, and only from the host itself.
const HOST_PREFIX: &str = "__Host-";
/// Characters that the value of a cookie cannot contain (RFC 6265).
const NOT_IN_COOKIES: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'%')
    .add(b',')
    .add(b';')
    .add(b'\\');
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// The value of a cookie. Over TLS, only cookies with the prefix `__Host-` are accepted, because no other host can set
/// them.
pub fn cookie(headers: &HeaderMap, name: &str, has_tls: bool) -> Option<String> {
    let prefixes: &[&str] = if has_tls {
        &[HOST_PREFIX]
    } else {
        // Without TLS, cookies with and without the prefix are accepted: if a proxy has terminated TLS, the browser
        // sends the prefix.
        &[HOST_PREFIX, ""]
    };
    let value_of = |wanted: &str| {
        let cookies = headers.get_all(header::COOKIE).into_iter();
        let cookies = cookies.filter_map(|cookies| cookies.to_str().ok());
        let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
        cookies.find_map(|cookie| cookie.trim().strip_prefix(wanted)?.strip_prefix('='))
    };
    let value = prefixes
        .iter()
        .find_map(|prefix| value_of(&format!("{prefix}{name}")))?;
    let value = percent_decode_str(value).decode_utf8().ok()?;
    (!value.is_empty()).then(|| value.into_owned())
}

/// The header that sets a cookie. An empty value removes the cookie. `origin` is the server's address as the browser
/// sees it.
pub(crate) fn set_cookie(name: &str, value: &str, seconds: u64, origin: &str) -> HeaderValue {
    let (prefix, secure) = if origin.starts_with("https:") {
        (HOST_PREFIX, "; Secure")
    } else {
        ("", "")
    };
    let value = utf8_percent_encode(value, NOT_IN_COOKIES);
    let cookie = format!(
        "{prefix}{name}={value}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Lax{secure}"
    );
    HeaderValue::try_from(cookie).unwrap_or(HeaderValue::from_static(""))
}

/// Whether the request has a header that only browsers send. They do so with every request that can change something.
pub(crate) fn has_sent(headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN) || headers.contains_key(SEC_FETCH_SITE)
}

/// Checks that a page of this server has sent the request, and returns its origin. Prefers the header
/// `Sec-Fetch-Site`, which the browser computes itself, because a proxy may have changed `Host`.
pub(crate) fn check_origin(parts: &Parts) -> Result<String, Problem> {
    let text = |name: HeaderName| {
        let value = parts.headers.get(name).map(HeaderValue::as_bytes);
        value.map(|value| String::from_utf8_lossy(value).into_owned())
    };
    let origin = text(header::ORIGIN).unwrap_or_default();
    if let Some(site) = text(SEC_FETCH_SITE) {
        return if site == "same-origin" {
            Ok(origin)
        } else {
            Err(foreign("Sec-Fetch-Site", &site, "same-origin"))
        };
    }
    // HTTP/2 has no header `Host`.
    let authority = parts.uri.authority().map(ToString::to_string);
    let host = authority.or(text(header::HOST)).unwrap_or_default();
    let page_host = origin.split_once("://").map(|(_, host)| host);
    if page_host.is_some_and(|page| page.eq_ignore_ascii_case(&host)) {
        Ok(origin)
    } else {
        let allowed = format!("http://{host} or https://{host}");
        Err(foreign("Origin", &origin, &allowed))
    }
}

/// Refuses the request if another user has logged in from another tab since the page was opened. The response has a
/// header that makes the page reload.
pub(crate) fn check_page_user(
    headers: &HeaderMap,
    sender: Option<&Identity>,
) -> Result<(), Problem> {
    let (Some(opened_by), Some(sender)) = (headers.get(PAGE_USER), sender) else {
        return Ok(());
    };
    let user = sender.user.as_str();
    if opened_by.as_bytes() == user.as_bytes() {
        return Ok(());
    }
    let detail = format!("`{user}` has logged in since this page was opened: reload the page");
    let problem = Problem::new(ErrorCode::UserChanged, detail);
    Err(problem.with_header(PAGE_USER, HeaderValue::from_static("changed")))
}

fn foreign(header: &str, value: &str, allowed: &str) -> Problem {
    let detail = format!(
        "Libra cannot verify from the header `{header}` that this is a same-origin request; API clients must send \
         `Authorization: Bearer <token>`"
    );
    let error = FieldError::new(header, value, allowed);
    Problem::new(ErrorCode::Forbidden, detail).with_errors(vec![error])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_needs_the_host_prefix_when_tls_is_on() {
        for (cookies, with_tls, without) in [
            ("a=b; libra-token=x%20y; c=d", None, Some("x y")),
            ("libra-token=x; __Host-libra-token=y", Some("y"), Some("y")),
            ("libra-token-2=x; xlibra-token=y; libra-token=", None, None),
        ] {
            let cookies = HeaderValue::from_static(cookies);
            let headers = HeaderMap::from_iter([(header::COOKIE, cookies)]);
            assert_eq!(cookie(&headers, TOKEN, true).as_deref(), with_tls);
            assert_eq!(cookie(&headers, TOKEN, false).as_deref(), without);
        }
    }
}
