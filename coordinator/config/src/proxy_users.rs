//! `libra.security.proxy-users`: the accounts that may act for other users.

use std::net::IpAddr;

use ipnet::IpNet;
use libra_proto::registry::Members;
use libra_proto::types::is_host_name;

use super::parse::Allowed;

/// In a list of users or hosts, this stands for all.
const ANY: &str = "*";

/// For whom an account may act, and from where.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProxyUser {
    pub members: Members,
    /// `None` = every host.
    pub hosts: Option<Vec<ProxyHost>>,
}

/// Machines from which a proxy may connect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProxyHost {
    /// A network, or a single address.
    Network(IpNet),
    /// All addresses of this name in DNS.
    Name(String),
}

impl ProxyUser {
    /// Whether the lists have the user, or one of the user's groups.
    pub fn includes(&self, user: &str, groups: &[String]) -> bool {
        self.members.include(user, groups) || self.members.users.iter().any(|it| it == ANY)
    }
}

pub(super) fn hosts(items: &[String]) -> Result<Option<Vec<ProxyHost>>, Allowed> {
    if items == [ANY] {
        return Ok(None);
    }
    let host = |item: &String| {
        let address = item.parse::<IpAddr>().map(IpNet::from);
        match address.or_else(|_| item.parse()) {
            Ok(network) => Some(ProxyHost::Network(network)),
            // A host name needs a letter, so that a mistyped IP address is refused.
            Err(_) => (is_host_name(item) && item.contains(char::is_alphabetic))
                .then(|| ProxyHost::Name(item.clone())),
        }
    };
    let hosts: Option<Vec<_>> = items.iter().map(host).collect();
    let allowed = "addresses, networks such as 10.1.0.0/16, or host names; `*` alone for all hosts";
    let hosts = hosts.filter(|it| !it.is_empty());
    hosts.map(Some).ok_or_else(|| allowed.to_owned())
}
