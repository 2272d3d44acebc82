//! Network faults: packet rules in the nodes' namespaces, or, on the loopback interface, rules of
//! the proxies between nodes.

use anyhow::{Result, bail};

use super::super::act::NetworkFault;
use super::super::testbed::Testbed;
use crate::harness::Flow;

/// Begins a network fault.
///
/// # Errors
/// If the fault is impossible here.
pub(super) async fn cut(testbed: &mut Testbed, fault: NetworkFault, seed: u64) -> Result<()> {
    let spark_port = testbed.spark_port();
    let Some(hosts) = &mut testbed.ground.hosts else {
        return between_proxies(testbed, fault);
    };
    let (incoming, outgoing) = ("in iif != lo", "out oif != lo");
    match fault {
        NetworkFault::Isolated(node) => hosts.drop_packets(node, &[incoming, outgoing]).await,
        NetworkFault::Deaf(node) => hosts.drop_packets(node, &[incoming]).await,
        NetworkFault::Mute(node) => hosts.drop_packets(node, &[outgoing]).await,
        NetworkFault::Apart(one, other) => {
            hosts.separate(one, &[other]).await?;
            hosts.separate(other, &[one]).await
        }
        NetworkFault::FromNodes(node) => {
            let mut others = testbed.cluster.ids();
            others.retain(|id| *id != node);
            hosts.separate(node, &others).await
        }
        NetworkFault::FromSpark(node) => {
            let port = spark_port?;
            let (from, to) = (
                format!("in tcp sport {port}"),
                format!("out tcp dport {port}"),
            );
            hosts.drop_packets(node, &[&from, &to]).await
        }
        NetworkFault::Late(node, millis, jitter) => hosts.delay(node, millis, jitter, seed).await,
        NetworkFault::Lossy(node, share) => {
            let some = format!("{incoming} numgen random mod 100 < {share}");
            hosts.drop_packets(node, &[&some]).await
        }
        NetworkFault::Slow(node, kbit) => hosts.rate(node, kbit).await,
    }
}

fn between_proxies(testbed: &Testbed, fault: NetworkFault) -> Result<()> {
    let links = testbed.cluster.links();
    let others = |node: u64| {
        testbed
            .cluster
            .ids()
            .into_iter()
            .filter(move |id| *id != node)
    };
    match fault {
        NetworkFault::Deaf(node) => others(node).for_each(|o| links.one_way(o, node, Flow::Held)),
        NetworkFault::Mute(node) => others(node).for_each(|o| links.one_way(node, o, Flow::Held)),
        NetworkFault::Apart(one, other) => links.between(one, other, Flow::Held),
        NetworkFault::FromNodes(node) => links.around(node, Flow::Held),
        _ => bail!("not on the loopback interface: {fault:?}"),
    }
    Ok(())
}

/// Ends a network fault.
///
/// # Errors
/// If a tool fails.
pub(super) async fn heal(testbed: &mut Testbed, fault: NetworkFault) -> Result<()> {
    let Some(hosts) = &mut testbed.ground.hosts else {
        testbed.cluster.links().heal();
        return Ok(());
    };
    let victims = super::super::act::Action::Network(fault).victims();
    for node in victims {
        hosts.heal(node).await?;
    }
    Ok(())
}
