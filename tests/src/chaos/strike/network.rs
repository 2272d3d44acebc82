//! Network faults: packet rules in the nodes' namespaces, or, on the loopback interface, rules of
//! the proxies between nodes.

use std::time::Duration;

use anyhow::{Result, bail};

use super::super::act::NetworkFault;
use super::super::place::hosts::Rule;
use super::super::rig::Rig;
use crate::harness::Flow;

/// Begins a network fault.
///
/// # Errors
/// If the fault is impossible here.
pub(super) async fn cut(rig: &mut Rig, fault: NetworkFault, seed: u64) -> Result<()> {
    if rig.ground.hosts.is_none() {
        return between_proxies(rig, fault);
    }
    let all = rig.cluster.ids();
    let others = |node: u64| all.iter().copied().filter(|id| *id != node).collect();
    let spark = rig.spark_port();
    let hosts = rig.ground.hosts()?;
    match fault {
        NetworkFault::Isolated(node) => {
            let rules = [Rule::NothingIn, Rule::NothingOut];
            hosts.rules(node, &rules).await
        }
        NetworkFault::Deaf(node) => hosts.rules(node, &[Rule::NothingIn]).await,
        NetworkFault::Mute(node) => hosts.rules(node, &[Rule::NothingOut]).await,
        NetworkFault::Apart(one, other) => {
            for (node, peer) in [(one, other), (other, one)] {
                let rules = [Rule::NotFrom(vec![peer]), Rule::NotTo(vec![peer])];
                hosts.rules(node, &rules).await?;
            }
            Ok(())
        }
        NetworkFault::FromNodes(node) => {
            let rules = [Rule::NotFrom(others(node)), Rule::NotTo(others(node))];
            hosts.rules(node, &rules).await
        }
        NetworkFault::FromSpark(node) => hosts.rules(node, &[Rule::NotSpark(spark?)]).await,
        NetworkFault::Late(node, millis, jitter) => hosts.delay(node, millis, jitter, seed).await,
        NetworkFault::Lossy(node, share) => hosts.rules(node, &[Rule::Loss(share)]).await,
        NetworkFault::Slow(node, kbit) => hosts.rate(node, kbit).await,
    }
}

fn between_proxies(rig: &Rig, fault: NetworkFault) -> Result<()> {
    let links = rig.cluster.links();
    let others = |node: u64| rig.cluster.ids().into_iter().filter(move |id| *id != node);
    match fault {
        NetworkFault::Deaf(node) => others(node).for_each(|o| links.one_way(o, node, Flow::Held)),
        NetworkFault::Mute(node) => others(node).for_each(|o| links.one_way(node, o, Flow::Held)),
        NetworkFault::Apart(one, other) => links.between(one, other, Flow::Held),
        NetworkFault::FromNodes(node) => links.around(node, Flow::Held),
        NetworkFault::Late(node, millis, _) => {
            links.around(node, Flow::Late(Duration::from_millis(millis)));
        }
        NetworkFault::Isolated(_)
        | NetworkFault::FromSpark(_)
        | NetworkFault::Lossy(..)
        | NetworkFault::Slow(..) => {
            bail!("not on the loopback interface: {fault:?}")
        }
    }
    Ok(())
}

/// Ends a network fault.
///
/// # Errors
/// If a tool fails.
pub(super) async fn heal(rig: &mut Rig, fault: NetworkFault) -> Result<()> {
    let Some(hosts) = &mut rig.ground.hosts else {
        rig.cluster.links().heal();
        return Ok(());
    };
    let victims = super::super::act::Action::Network(fault).victims();
    for node in victims {
        hosts.heal(node).await?;
    }
    Ok(())
}
