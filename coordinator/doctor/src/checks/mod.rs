//! Derives the findings of `libra admin doctor` from facts about the cluster.
//!
//! PURE: facts in, findings out. All thresholds are defined in this directory.
//!
//! **Invariant:** each finding describes the problem, the affected node, and what to do next.

mod cluster;
mod components;
mod default_session;
mod history;
mod issuer;
mod lineage;
mod members;
mod nodes;
mod policies;
mod server_groups;
mod settings;
mod spark;
mod tables;
#[cfg(test)]
mod tests;

use clap::ValueEnum;
use serde::Serialize;

use super::facts::Facts;

/// How a node without a leader treats tokens. The text completes "Tokens are …".
pub const LOCAL_TOKEN_CHECK: &str =
    "checked against this node's own copy of the registry, which may lack the latest revocations";

/// The checks of `libra admin doctor`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Check {
    /// Every node answers, is ready, and is a member of the cluster.
    Nodes,
    /// A majority of voters is up, and the cluster would survive the loss of one more.
    Quorum,
    /// There is a leader, and all nodes agree on which node it is.
    Leader,
    /// No node lags far behind the leader's Raft log.
    Lag,
    /// Nodes hold their leases.
    Leases,
    /// The disks have free space, and the audit log can be written.
    Disk,
    /// The fsync latency of the disks is low enough.
    Fsync,
    /// The clocks agree.
    Clocks,
    /// All nodes run the same version.
    Versions,
    /// Every node can reach every Spark Connect server, and every server can reach its metastore.
    Spark,
    /// In every server group, servers can start and stop, and sessions can move between them.
    Servers,
    /// The pool plugin is loaded in Spark.
    Plugin,
    /// The guarantees about tables hold on each Spark server, and no lock is stuck.
    Tables,
    /// The nodes' configuration files match the cluster's settings, and the settings do not conflict.
    Settings,
    /// Usage is not close to a limit, and users cannot bypass a limit by choosing another pool.
    Limits,
    /// Libra's copy of Ranger's policies is up to date. Also lists the users who can bypass policies.
    Policies,
    /// Lineage is off, or the OpenLineage receiver accepts all runs.
    Lineage,
    /// Kerberos is off, or keytabs, clocks and the KDC are in order.
    Kerberos,
    /// No catalog has `identity: user`, or the nodes have the same keys, and the catalogs accept their tokens.
    Issuer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// For information; often nothing needs to be done.
    Note,
    /// The cluster works, but may soon fail or is slower than it should be.
    Warning,
    /// Something does not work.
    Problem,
}

/// Something that a check has found, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub check: Check,
    pub severity: Severity,
    /// The affected node; `None` = the whole cluster.
    #[serde(rename = "nodeId")]
    pub node: Option<u64>,
    /// Description of the problem.
    pub what: String,
    /// Advice: what to do next.
    #[serde(rename = "nextStep")]
    pub next: String,
}

/// Collects findings.
#[derive(Debug, Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(
        &mut self,
        check: Check,
        severity: Severity,
        node: Option<u64>,
        what: impl Into<String>,
        next: impl Into<String>,
    ) {
        self.0.push(Finding {
            check,
            severity,
            node,
            what: what.into(),
            next: next.into(),
        });
    }
}

/// Runs all checks. The findings are sorted by severity, then by check.
pub fn evaluate(facts: &Facts) -> Vec<Finding> {
    let mut findings = Findings::default();
    cluster::check(facts, &mut findings);
    for node in &facts.nodes {
        nodes::check(node, &mut findings);
    }
    spark::check(facts, &mut findings);
    components::check(facts, &mut findings);
    server_groups::check(facts, &mut findings);
    tables::check(facts, &mut findings);
    settings::check(facts, &mut findings);
    default_session::check(facts, &mut findings);
    members::check(facts, &mut findings);
    policies::check(facts, &mut findings);
    history::check(facts, &mut findings);
    issuer::check(facts, &mut findings);
    lineage::check(facts, &mut findings);
    let Findings(mut findings) = findings;
    findings.sort_by_key(|found| (std::cmp::Reverse(found.severity), found.check, found.node));
    findings
}

/// Joins items to `1`, `1 and 2`, or `1, 2 and 3`.
fn listed<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.as_slice() {
        [] => "none".to_owned(),
        [one] => one.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}
