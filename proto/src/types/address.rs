//! Network addresses of the form `host:port`.

use core::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::fmt;
use std::str::FromStr;

/// Normalises a `host:port` for comparisons: host names in lower case and without a final dot, IP addresses in their
/// usual form. Host names are not resolved.
pub fn comparable_address(address: &str) -> String {
    if let Ok(address) = address.parse::<SocketAddr>() {
        return address.to_string();
    }
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    format!("{host}:{port}")
}

/// A host (name, IPv4, or IPv6 in brackets) and a port.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    host: String,
    port: u16,
}

/// The text is not of the form `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`host:port`, such as 127.0.0.1:8080 or [::1]:8080")]
pub struct InvalidAddress;

impl Address {
    /// Creates an address. `host` has no brackets, even for IPv6.
    pub fn new(host: &str, port: u16) -> Self {
        Self {
            host: host.to_owned(),
            port,
        }
    }

    /// The host, without brackets, as `TcpListener::bind` expects it.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port. A server with port 0 listens on any free port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether only programs on the same machine can connect to this address.
    pub fn is_loopback(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        ip.map_or(self.host == "localhost", |ip| ip.is_loopback())
    }

    /// Whether this address stands for all network interfaces of the machine. Clients cannot connect to such an
    /// address.
    pub fn is_any_host(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        ip.is_ok_and(|ip| ip.is_unspecified())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl FromStr for Address {
    type Err = InvalidAddress;

    fn from_str(text: &str) -> Result<Self, InvalidAddress> {
        let (host, port) = text.rsplit_once(':').ok_or(InvalidAddress)?;
        if !port.bytes().all(|b| b.is_ascii_digit()) {
            return Err(InvalidAddress);
        }
        let port = port.parse().map_err(|_| InvalidAddress)?;
        let host = match host.strip_prefix('[') {
            Some(rest) => rest
                .strip_suffix(']')
                .filter(|ip| ip.parse::<Ipv6Addr>().is_ok()),
            None => Some(host).filter(|host| is_host_name(host)),
        };
        Ok(Self::new(host.ok_or(InvalidAddress)?, port))
    }
}

/// Whether `host` can be a host name or an IPv4 address.
pub fn is_host_name(host: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.len() <= 63
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    host.len() <= 253 && host.trim_end_matches('.').split('.').all(is_label)
}

/// The address that identifies a client for limits. For IPv6 it is the /64 prefix, because a machine can choose the
/// rest.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_read_back_as_written() {
        for good in [
            "127.0.0.1:8080",
            "localhost:0",
            "[::1]:9090",
            "libra-0.libra.default.svc:9090",
        ] {
            assert_eq!(good.parse::<Address>().unwrap().to_string(), good, "{good}");
        }
    }

    #[test]
    fn a_malformed_address_is_rejected() {
        for bad in [
            "",
            ":",
            "8080",
            ":8080",
            "host",
            "host:",
            "host:x",
            "host:65536",
            "host:-1",
            "host:+1",
            "a b:1",
            "::1:80",
            "[::1:80",
            "[x]:80",
            "http://h:1",
            "h/p:1",
            "a..b:1",
        ] {
            assert!(bad.parse::<Address>().is_err(), "{bad}");
        }
    }

    #[test]
    fn wildcard_addresses_are_recognized() {
        assert!("0.0.0.0:1".parse::<Address>().unwrap().is_any_host());
        assert!("[::]:1".parse::<Address>().unwrap().is_any_host());
        assert!(!"127.0.0.1:1".parse::<Address>().unwrap().is_any_host());
    }
}
