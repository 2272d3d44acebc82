//! Limits how many refused requests the audit log contains. Otherwise a client could fill the disk by repeating a
//! refused request, even without a credential. Each sender gets some lines per minute, and one more line with the
//! number of its other refused requests.
//!
//! PURE: no runtime, no clock.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::collections::BTreeMap;

use libra_proto::types::client_network;

/// Maximum number of lines per minute in the audit log for the refused requests of one authenticated user.
const MAX_LINES_OF_USER: u64 = 200;
/// Maximum number of lines per minute in the audit log for one address's requests without a valid credential.
const MAX_LINES_OF_ADDRESS: u64 = 5;
/// At most this many senders per minute get lines of their own in the audit log.
const MAX_SENDERS: usize = 50;

/// The sender of a refused request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sender {
    User(String),
    /// An IPv6 address stands for its /64 network, because one machine may use all addresses of the network.
    Address(IpAddr),
    /// All senders after the first [`MAX_SENDERS`] of a minute.
    Others,
}

impl Sender {
    pub(crate) fn new(user: Option<&str>, client: Option<SocketAddr>) -> Self {
        match (user, client.map(|client| client_network(client.ip()))) {
            (Some(user), _) => Self::User(user.to_owned()),
            (None, address) => Self::Address(address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))),
        }
    }
}

/// Counts the refused requests of the current minute, for each sender.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    counts: BTreeMap<Sender, u64>,
}

/// What the audit log has to do after a refused request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Decision {
    /// True if the refused request gets a line in the audit log.
    pub(crate) is_written: bool,
    /// True if a new minute starts with this refused request. [`Refusals::end`] must be called at the end of the
    /// minute.
    pub(crate) starts_period: bool,
}

impl Refusals {
    /// Counts a refused request.
    pub(crate) fn record(&mut self, sender: Sender) -> Decision {
        let starts_period = self.counts.is_empty();
        let is_known = self.counts.contains_key(&sender);
        let sender = if is_known || self.counts.len() < MAX_SENDERS {
            sender
        } else {
            Sender::Others
        };
        let lines = max_lines(&sender);
        let count = self.counts.entry(sender).or_default();
        *count += 1;
        Decision {
            is_written: *count <= lines,
            starts_period,
        }
    }

    /// Ends the minute. Returns the senders with refused requests that got no line in the audit log, and the number of
    /// these requests.
    pub(crate) fn end(&mut self) -> Vec<(Sender, u64)> {
        let counts = std::mem::take(&mut self.counts).into_iter();
        let rest = counts.map(|(sender, count)| {
            let lines = max_lines(&sender);
            (sender, count.saturating_sub(lines))
        });
        rest.filter(|(_, count)| *count > 0).collect()
    }
}

fn max_lines(sender: &Sender) -> u64 {
    match sender {
        Sender::User(_) => MAX_LINES_OF_USER,
        Sender::Address(_) => MAX_LINES_OF_ADDRESS,
        Sender::Others => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(refusals: &mut Refusals, sender: &Sender, count: usize) -> usize {
        let decisions = (0..count).map(|_| refusals.record(sender.clone()));
        decisions.filter(|decision| decision.is_written).count()
    }

    #[test]
    fn at_most_200_denials_per_user_are_logged_in_a_period() {
        let mut refusals = Refusals::default();
        let bob = Sender::new(Some("bob"), None);
        assert_eq!(written(&mut refusals, &bob, 60), 60);
        assert_eq!(refusals.end(), []);
        assert_eq!(written(&mut refusals, &bob, 1_000), 200);
        assert_eq!(refusals.end(), [(bob, 800)]);
    }

    #[test]
    fn unauthenticated_denials_are_summarized_after_five_lines() {
        let mut refusals = Refusals::default();
        let of = |address: &str| Sender::new(None, Some(address.parse().unwrap()));
        let one = of("10.0.0.1:1");
        assert_eq!(one, of("[::ffff:10.0.0.1]:2"));
        assert!(refusals.record(one.clone()).starts_period);
        assert_eq!(written(&mut refusals, &one, 100_000), 4);
        // All addresses of one network count as one sender.
        for host in 1..1_000 {
            refusals.record(of(&format!("[2001:db8::{host:x}]:1")));
        }
        let network = of("[2001:db8::]:1");
        assert_eq!(refusals.end(), [(one, 99_996), (network, 994)]);
        assert_eq!(refusals.end(), []);
    }

    #[test]
    fn denials_from_many_addresses_log_a_bounded_number_of_lines() {
        let mut refusals = Refusals::default();
        let addresses = (0..100_000_u32).map(|n| SocketAddr::new(IpAddr::V4(n.into()), 1));
        let decisions = addresses.map(|it| refusals.record(Sender::new(None, Some(it))));
        assert_eq!(decisions.filter(|it| it.is_written).count(), MAX_SENDERS);
        assert_eq!(refusals.end(), [(Sender::Others, 99_950)]);
    }
}
