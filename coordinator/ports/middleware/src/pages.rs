//! Protection against requests that the page of another web site sends through the user's browser. Such a page has no
//! credential. If authentication is off, only these checks stop it.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, header};
use libra_config::{Address, Config, Port};
use libra_service::{ErrorCode, FieldError, ServiceError};

/// A header that browsers set, and that a web page cannot change.
pub(super) const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The original host, if a proxy has changed `Host`. A page can send this header to another site only if that site
/// allows it.
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Checks that the request cannot come from the page of another web site.
///
/// # Errors
/// 403 with the header, its value, and the allowed values.
pub(super) fn check<B>(request: &http::Request<B>, config: &Config) -> Result<(), ServiceError> {
    let headers = request.headers();
    // HTTP/2 has no header `Host`. HTTP/1.0 clients may omit it, but browsers always send it.
    let authority = request.uri().authority().map(|it| it.as_str());
    let host = authority.unwrap_or_else(|| text(headers, &header::HOST));
    if !is_known(host, config) && config.listens_on_loopback() {
        let allowed = "an IP address, localhost, or a name in libra.http.hosts";
        return Err(refused("Host", host, allowed));
    }
    if request.method().is_safe() {
        return Ok(());
    }
    let (origin, site) = (
        text(headers, &header::ORIGIN),
        text(headers, &SEC_FETCH_SITE),
    );
    let is_named = |it: &String| it == "*" || it == origin;
    if config.http.cors_origins.iter().any(is_named) || site == "same-origin" {
        return Ok(());
    }
    if !site.is_empty() && site != "none" {
        return Err(refused("Sec-Fetch-Site", site, "same-origin"));
    }
    let hosts = [host, text(headers, &FORWARDED_HOST)];
    let is_own = origin
        .split_once("://")
        .is_some_and(|(_, own)| hosts.iter().any(|host| host.eq_ignore_ascii_case(own)));
    if origin.is_empty() || is_own {
        return Ok(());
    }
    let allowed = "this server's origin, an origin in libra.http.cors-origins, or no Origin header";
    Err(refused("Origin", origin, allowed))
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    let value = headers.get(name);
    // A value that is not text must not match anything.
    value.map_or("", |value| value.to_str().unwrap_or("?"))
}

/// Whether the host is an IP address, `localhost` or a configured name. An attacker's DNS server could resolve any
/// other name to this machine (DNS rebinding).
fn is_known(host: &str, config: &Config) -> bool {
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.bytes().all(|it| it.is_ascii_digit()));
    let name = name.map_or(host, |(name, _)| name).trim_end_matches('.');
    let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let node = &config.node;
    let own = [&node.listen, &node.advertise].map(|addresses| addresses.get(&Port::Http));
    let own = own.into_iter().flatten().map(Address::host);
    let mut known = own.chain(config.http.hosts.iter().map(String::as_str));
    let lower = name.to_ascii_lowercase();
    host.is_empty()
        || is_address
        || lower == "localhost"
        || lower.ends_with(".localhost")
        || known.any(|it| it.eq_ignore_ascii_case(name))
}

fn refused(header: &str, value: &str, allowed: &str) -> ServiceError {
    let message = format!(
        "this may be a cross-site request: its header `{header}` is `{value}`, allowed: {allowed}"
    );
    let error = FieldError::new(header, value, allowed);
    ServiceError::new(ErrorCode::Forbidden, message).with_fields(vec![error])
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;

    fn answer(config: &Config, method: &Method, headers: &[(&str, &str)]) -> String {
        let mut request = http::Request::builder().method(method).uri("/");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let checked = check(&request.body(()).unwrap(), config);
        checked.map_or_else(|error| error.fields[0].field.clone(), |()| String::new())
    }

    #[test]
    fn cross_site_requests_with_mutating_methods_are_rejected() {
        let mut config = Config::default();
        config.http.cors_origins = vec!["https://app.example".to_owned()];
        let host = ("host", "localhost:8080");
        for (headers, refused) in [
            (&[host][..], ""),
            (&[host, ("origin", "http://localhost:8080")], ""),
            (
                &[
                    host,
                    ("sec-fetch-site", "same-origin"),
                    ("origin", "http://a"),
                ],
                "",
            ),
            (&[host, ("sec-fetch-site", "none")], ""),
            (
                &[
                    host,
                    ("origin", "https://app.example"),
                    ("sec-fetch-site", "cross-site"),
                ],
                "",
            ),
            (
                &[host, ("origin", "http://a"), ("x-forwarded-host", "a")],
                "",
            ),
            (&[host, ("origin", "http://evil.example")], "Origin"),
            (&[host, ("origin", "http://localhost:3000")], "Origin"),
            (&[host, ("origin", "null")], "Origin"),
            (&[host, ("sec-fetch-site", "cross-site")], "Sec-Fetch-Site"),
            (&[host, ("sec-fetch-site", "same-site")], "Sec-Fetch-Site"),
        ] {
            for method in [Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
                assert_eq!(answer(&config, &method, headers), refused, "{headers:?}");
            }
            assert_eq!(answer(&config, &Method::GET, headers), "", "{headers:?}");
        }
    }

    #[test]
    fn a_loopback_listener_rejects_unknown_host_names() {
        let mut config = Config::default();
        config.http.hosts = vec!["libra.example".to_owned()];
        let proxy = "proxy.example:80".parse().unwrap();
        config.node.advertise.insert(Port::Http, proxy);
        for host in [
            "127.0.0.1:8080",
            "10.0.0.1",
            "[::1]:8080",
            "localhost",
            "LOCALHOST:1",
            "a.localhost:8080",
            "Libra.example:8080",
            "libra.example.",
            "proxy.example",
        ] {
            assert_eq!(
                answer(&config, &Method::GET, &[("host", host)]),
                "",
                "{host}"
            );
        }
        for host in [
            "evil.example",
            "evil.example:8080",
            "localhost.evil.example",
            "127.0.0.1.evil.example",
            "notlocalhost",
        ] {
            assert_eq!(
                answer(&config, &Method::GET, &[("host", host)]),
                "Host",
                "{host}"
            );
        }
        assert_eq!(
            answer(&config, &Method::GET, &[]),
            "",
            "a program of HTTP/1.0"
        );
        let any = "0.0.0.0:8080".parse().unwrap();
        config.node.listen.insert(Port::Http, any);
        assert_eq!(
            answer(&config, &Method::GET, &[("host", "any.example")]),
            ""
        );
    }
}
