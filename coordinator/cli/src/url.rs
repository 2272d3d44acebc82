//! The REST addresses of coordinators, as people type them.

use std::str::FromStr;

use reqwest::Url;

use crate::coordinators::Coordinators;
use crate::credential::Certificates;

/// Default port of `libra.node.http`.
const DEFAULT_HTTP_PORT: u16 = 8080;
/// Path of the REST API. Users may include it in the address.
const API_PATH: &str = "/api/v1";

/// The value of `--url`: one or more addresses, with commas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RestUrls {
    first: RestUrl,
    others: Vec<RestUrl>,
}

impl RestUrls {
    pub(crate) fn coordinators(&self, certificates: &Certificates) -> Coordinators {
        let others = self.others.iter().map(|it| it.base(certificates));
        Coordinators::new(self.first.base(certificates), others)
    }
}

impl FromStr for RestUrls {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut addresses = text.split(',');
        let first: RestUrl = addresses.next().unwrap_or_default().parse()?;
        let mut others: Vec<RestUrl> = Vec::new();
        for address in addresses {
            let url: RestUrl = address.parse()?;
            // Otherwise the outage of one coordinator could make the command send its token in clear text.
            if url.scheme != first.scheme {
                return Err(
                    "allowed: addresses that all begin with the same scheme, or all without one"
                        .to_owned(),
                );
            }
            if url != first && !others.contains(&url) {
                others.push(url);
            }
        }
        Ok(Self { first, others })
    }
}

/// The address of a coordinator's REST API, such as `localhost:8080`, `http://localhost:8080/` or
/// `https://libra.example`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RestUrl {
    /// `None` = HTTPS if certificates are configured, else HTTP.
    scheme: Option<&'static str>,
    /// Host and port, with a path if a proxy needs one.
    place: String,
}

impl RestUrl {
    /// Returns the base URL, without a slash at the end. If the user gave no scheme, the URL begins with `https` if a
    /// CA or a client certificate is configured, else with `http`.
    fn base(&self, certificates: &Certificates) -> String {
        let has_certificates = certificates.ca.is_some() || certificates.own.is_some();
        let default = if has_certificates { "https" } else { "http" };
        format!("{}://{}", self.scheme.unwrap_or(default), self.place)
    }
}

impl FromStr for RestUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let allowed =
            || "allowed: an address such as localhost:8080 or https://libra.example".to_owned();
        let text = text.trim();
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) => {
                let schemes = ["http", "https"].into_iter();
                let mut known = schemes.filter(|known| known.eq_ignore_ascii_case(scheme));
                (Some(known.next().ok_or_else(allowed)?), rest)
            }
            None => (None, text),
        };
        let rest = rest.trim_end_matches('/');
        let rest = rest.strip_suffix(API_PATH).unwrap_or(rest);
        // `8080` and `:8080` are ports of this machine.
        let port = rest.trim_start_matches(':').parse::<u16>();
        let place = port.map_or_else(|_| rest.to_owned(), |port| format!("localhost:{port}"));
        let url = Url::parse(&format!("http://{place}")).map_err(|_| allowed())?;
        let is_plain =
            url.username().is_empty() && url.query().is_none() && url.fragment().is_none();
        if !url.has_host() || !is_plain || place.contains(char::is_whitespace) {
            return Err(allowed());
        }
        // `Url` hides a port that is the scheme's default (80), so look for that port in the text.
        let host = place.split('/').next().unwrap_or_default();
        let has_port = url.port().is_some() || host.ends_with(":80");
        let place = match place.split_once('/') {
            _ if scheme.is_some() || has_port => place,
            Some((host, path)) => format!("{host}:{DEFAULT_HTTP_PORT}/{path}"),
            None => format!("{place}:{DEFAULT_HTTP_PORT}"),
        };
        Ok(Self { scheme, place })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abbreviated_addresses_are_normalized_to_a_base_url() {
        let open = Certificates::default();
        for (typed, url) in [
            ("http://127.0.0.1:8080", "http://127.0.0.1:8080"),
            ("localhost:8080", "http://localhost:8080"),
            ("localhost", "http://localhost:8080"),
            ("localhost:80", "http://localhost:80"),
            ("http://localhost", "http://localhost"),
            ("HTTP://localhost:8080///", "http://localhost:8080"),
            (" https://libra.example/\n", "https://libra.example"),
            ("http://localhost:8080/api/v1/", "http://localhost:8080"),
            ("proxy:81/libra/", "http://proxy:81/libra"),
            ("[::1]:8080", "http://[::1]:8080"),
            ("[::1]", "http://[::1]:8080"),
            (":8081", "http://localhost:8081"),
            ("8081", "http://localhost:8081"),
        ] {
            let read: RestUrl = typed.parse().unwrap();
            assert_eq!(read.base(&open), url, "{typed:?}");
        }
        let with_ca = Certificates {
            ca: Some(Vec::new()),
            own: None,
        };
        let read: RestUrl = "libra.example:8443".parse().unwrap();
        assert_eq!(read.base(&with_ca), "https://libra.example:8443");
        let several: RestUrls = "a, b:81/,a:8080".parse().unwrap();
        assert_eq!(
            several.coordinators(&open).to_string(),
            "http://a:8080, http://b:81"
        );
    }

    #[test]
    fn an_invalid_address_is_rejected() {
        for typed in [
            "",
            "http://",
            "sc://localhost:15003",
            "localhost:port",
            "a b",
            "http://ann:secret@host",
            "host?x",
            "a,",
            "https://a,b",
            "https://a,http://b",
        ] {
            assert!(typed.parse::<RestUrls>().is_err(), "{typed:?}");
        }
    }
}
