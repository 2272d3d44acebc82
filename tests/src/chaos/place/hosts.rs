//! Network namespaces, one for each node, connected by a bridge in this process's own namespace.
//! Rules can drop, delay or limit a node's packets.
//!
//! Clients and Spark have the address of the bridge, so rules can tell their packets from those of
//! nodes.
//!
//! **Invariant:** each node's namespace has one table of rules, which is removed as a whole. No
//! other rules are touched.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::tool::{run, run_with};
use crate::harness::{GroupProcess, ProcessOptions};

/// Address range reserved for benchmarks (RFC 2544).
const NETWORK: [u8; 3] = [198, 18, 77];
/// Last byte of the address of clients and Spark.
const BRIDGE_HOST: u8 = 254;
const BRIDGE: &str = "br0";
/// Directory where `ip` keeps namespaces.
const NAMESPACE_DIRECTORY: &str = "/run/netns";
/// Queue number of the packet filter. Each namespace has its own queues.
const QUEUE: &str = "7";

/// The namespaces of the nodes.
#[derive(Debug, Default)]
pub(in super::super) struct Hosts {
    delays: Vec<(u64, GroupProcess)>,
}

impl Hosts {
    /// The address of clients and Spark.
    pub(in super::super) fn here() -> IpAddr {
        address(BRIDGE_HOST)
    }

    /// Creates the bridge.
    ///
    /// # Errors
    /// If a tool fails.
    pub(in super::super) async fn create_bridge() -> Result<()> {
        let here = format!("{}/24", Self::here());
        run(&["ip", "link", "add", BRIDGE, "type", "bridge"]).await?;
        run(&["ip", "link", "set", BRIDGE, "up"]).await?;
        run(&["ip", "addr", "add", &here, "dev", BRIDGE]).await?;
        Ok(())
    }

    /// Creates the namespace of a node if necessary. Returns the options of a process that runs in
    /// it.
    ///
    /// # Errors
    /// If a tool fails, or the id is too high for an address.
    pub(in super::super) async fn process_options(&mut self, id: u64) -> Result<ProcessOptions> {
        let host = host(id)?;
        if Path::new(NAMESPACE_DIRECTORY).join(name(id)).exists() {
            // An aborted run may have left rules.
            self.heal(id).await?;
        } else {
            let (space, port, own) = (name(id), format!("p{id}"), format!("{host}/24"));
            run(&["ip", "netns", "add", &space]).await?;
            let link = ["ip", "link", "add", &port, "type", "veth", "peer", "name"];
            run(&[&link[..], &["eth0", "netns", &space]].concat()).await?;
            run(&["ip", "link", "set", &port, "master", BRIDGE, "up"]).await?;
            run(&["ip", "-n", &space, "link", "set", "lo", "up"]).await?;
            run(&["ip", "-n", &space, "addr", "add", &own, "dev", "eth0"]).await?;
            run(&["ip", "-n", &space, "link", "set", "eth0", "up"]).await?;
        }
        Ok(ProcessOptions {
            host: Some(host),
            prefix: vec!["nsenter".into(), enter(id), "--".into()],
            ..ProcessOptions::default()
        })
    }

    /// Drops the packets of a node that match a rule: the chain `in` or `out`, and a condition of `nft`.
    ///
    /// # Errors
    /// If the packet filter refuses.
    pub(in super::super) async fn drop_packets(&self, id: u64, rules: &[&str]) -> Result<()> {
        let mut script = String::from(
            "add table inet chaos\n\
             add chain inet chaos in { type filter hook input priority -10; }\n\
             add chain inet chaos out { type filter hook output priority -10; }\n",
        );
        for rule in rules {
            script.push_str(&format!("add rule inet chaos {rule} drop\n"));
        }
        run_with(&["nsenter", &enter(id), "nft", "-f", "-"], &script).await?;
        Ok(())
    }

    /// Drops a node's packets from and to these other nodes.
    ///
    /// # Errors
    /// If the packet filter refuses.
    pub(in super::super) async fn separate(&self, id: u64, others: &[u64]) -> Result<()> {
        let addresses = others
            .iter()
            .map(|other| host(*other).map(|it| it.to_string()));
        let list = addresses.collect::<Result<Vec<_>>>()?.join(", ");
        let (from, to) = (
            format!("in ip saddr {{ {list} }}"),
            format!("out ip daddr {{ {list} }}"),
        );
        self.drop_packets(id, &[&from, &to]).await
    }

    /// Delays a node's incoming packets by `millis` ± `jitter` ms.
    ///
    /// # Errors
    /// If the packet filter refuses, or the delaying process does not start.
    pub(in super::super) async fn delay(
        &mut self,
        id: u64,
        millis: u64,
        jitter: u64,
        seed: u64,
    ) -> Result<()> {
        let mut command = Command::new("nsenter");
        let me = std::env::current_exe().context("who am I")?;
        command.arg(enter(id)).arg(me).arg("delay");
        for (key, value) in [("--millis", millis), ("--jitter", jitter), ("--seed", seed)] {
            command.arg(key).arg(value.to_string());
        }
        command.args(["--queue", QUEUE]);
        let log = Path::new("/run").join(format!("delay-{id}.log"));
        let process = GroupProcess::start("delay", command, &log)?;
        self.delays.push((id, process));
        let queue = ["-i", "eth0", "-j", "NFQUEUE", "--queue-num", QUEUE];
        let bypass = ["--queue-bypass"];
        let entry = enter(id);
        let words = ["nsenter", &entry, "iptables", "-A", "INPUT"];
        run(&[&words[..], &queue, &bypass].concat()).await?;
        Ok(())
    }

    /// Limits a node's outgoing bandwidth.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub(in super::super) async fn rate(&self, id: u64, kbit: u64) -> Result<()> {
        let (entry, rate) = (enter(id), format!("{kbit}kbit"));
        let words = [
            "nsenter", &entry, "tc", "qdisc", "replace", "dev", "eth0", "root",
        ];
        let shape = ["tbf", "rate", &rate, "burst", "32kbit", "latency", "400ms"];
        run(&[&words[..], &shape].concat()).await?;
        Ok(())
    }

    /// Removes all rules, delays and limits of a node.
    ///
    /// # Errors
    /// If a tool fails.
    pub(in super::super) async fn heal(&mut self, id: u64) -> Result<()> {
        let entry = enter(id);
        let none = "add table inet chaos\ndelete table inet chaos\n";
        run_with(&["nsenter", &entry, "nft", "-f", "-"], none).await?;
        if self.delays.iter().any(|(node, _)| *node == id) {
            run(&["nsenter", &entry, "iptables", "-F", "INPUT"]).await?;
            self.delays.retain(|(node, _)| *node != id);
        }
        let shaped = run(&["ip", "-n", &name(id), "link", "show", "eth0"]).await?;
        if shaped.contains("qdisc tbf") {
            run(&[
                "nsenter", &entry, "tc", "qdisc", "del", "dev", "eth0", "root",
            ])
            .await?;
        }
        Ok(())
    }
}

fn name(id: u64) -> String {
    format!("node-{id}")
}

fn enter(id: u64) -> String {
    format!("--net={NAMESPACE_DIRECTORY}/{}", name(id))
}

fn host(id: u64) -> Result<IpAddr> {
    let last = u8::try_from(id)
        .ok()
        .filter(|last| (1..BRIDGE_HOST).contains(last));
    Ok(address(last.context("no more addresses")?))
}

fn address(last: u8) -> IpAddr {
    let [a, b, c] = NETWORK;
    Ipv4Addr::new(a, b, c, last).into()
}
