//! Connection strings of Spark Connect servers.

use std::fmt;
use std::str::FromStr;

use libra_proto::secrets;
use libra_proto::types::{Address, is_host_name};

/// A connection string `sc://host[:port][/;key=value…]`. Printing it hides the token.
#[derive(Clone, PartialEq, Eq)]
pub struct Remote(String);

/// A text is not a valid connection string.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`sc://host:port`, with `/;token=…;use_ssl=true;user_id=…` after it if needed")]
pub struct InvalidRemote;

impl Remote {
    /// The whole connection string, with its secrets. Never log it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&secrets::redact(&self.0))
    }
}

impl fmt::Debug for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Remote {
    type Err = InvalidRemote;

    fn from_str(text: &str) -> Result<Self, InvalidRemote> {
        let rest = text.strip_prefix("sc://").ok_or(InvalidRemote)?;
        let (authority, params) = rest.split_once('/').unwrap_or((rest, ""));
        if authority.parse::<Address>().is_err() && !is_host_name(authority) {
            return Err(InvalidRemote);
        }
        let is_pair = |param: &str| {
            param
                .split_once('=')
                .is_some_and(|(key, _)| !key.is_empty())
        };
        let all_pairs = params.split(';').all(|it| it.is_empty() || is_pair(it));
        let well_formed = all_pairs && (params.is_empty() || params.starts_with(';'));
        if well_formed && !text.contains(char::is_whitespace) {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidRemote)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_spark_connect_urls_are_accepted() {
        for good in [
            "sc://127.0.0.1:15002",
            "sc://spark",
            "sc://spark:15002/",
            "sc://[::1]:15002/;user_id=a",
            "sc://h:1/;token=t=;use_ssl=true;user_id=libra",
        ] {
            assert_eq!(good.parse::<Remote>().unwrap().reveal(), good);
        }
    }

    #[test]
    fn invalid_spark_connect_urls_are_rejected() {
        for bad in [
            "",
            "127.0.0.1:15002",
            "sc://",
            "sc://:1",
            "http://h:1",
            "sc://h:x",
            "sc://h:1/path",
            "sc://h:1/;token",
            "sc://h:1/;=x",
            "sc://h h:1",
            "sc://a:1,sc://b:1",
        ] {
            assert!(bad.parse::<Remote>().is_err(), "{bad}");
        }
    }

    #[test]
    fn the_token_is_never_shown() {
        let remote: Remote = "sc://h:1/;token=secret;use_ssl=true".parse().unwrap();
        let shown = format!("sc://h:1/;token={};use_ssl=true", secrets::REDACTED);
        assert_eq!(remote.to_string(), shown);
        assert!(!format!("{remote:?}").contains("secret"));
    }
}
