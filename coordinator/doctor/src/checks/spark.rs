//! Checks of Spark: reachability, versions, the pool plugin.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{KeptSlot, PluginState, Reachable, ServerDiagnosis, TaskReaper};

use super::{Check, Facts, Findings, Severity, listed};

/// A Spark server needs help if it still computes a statement this many ms after the statement has ended.
const KEPT_TOO_LONG_MS: u64 = 60_000;

/// What each node reports about one Spark server, by node id.
type ServerByNode<'a> = BTreeMap<u64, &'a ServerDiagnosis>;

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    let mut servers: BTreeMap<&str, ServerByNode<'_>> = BTreeMap::new();
    for (node, diagnosis) in facts.diagnosed() {
        for server in &diagnosis.servers {
            let by_node = servers.entry(server.name.as_str()).or_default();
            by_node.insert(node.id(), server);
        }
    }
    let mut configured = facts.diagnosed().map(|(_, it)| &it.metastore);
    catalogs(&servers, configured.find(|it| !it.is_empty()), findings);
    kept_slots(&facts.cluster.kept_slots, findings);
    memory(&servers, facts, findings);
    for (name, by_node) in &servers {
        reachability(name, by_node, findings);
        versions(name, by_node, findings);
        plugin(name, by_node, findings);
        uncounted_limits(name, by_node, findings);
        safeguards(name, by_node, findings);
        task_reaper(name, by_node, findings);
    }
}

/// Checks whether sessions see the same tables on all fixed servers and on those that Libra launches.
/// `configured` is the metastore of the launched servers.
fn catalogs(
    servers: &BTreeMap<&str, ServerByNode<'_>>,
    configured: Option<&String>,
    findings: &mut Findings,
) {
    let metastore_of = |by_node: &ServerByNode<'_>| {
        let mut known = by_node.values().filter_map(|it| it.metastore.clone());
        known.next()
    };
    let known = servers.iter();
    let known = known.filter_map(|(name, by_node)| Some((*name, metastore_of(by_node)?)));
    let configured = configured.map(|it| ("spark.catalog", it.clone()));
    let known: Vec<(&str, String)> = known.chain(configured).collect();
    let metastores: BTreeSet<&String> = known.iter().map(|(_, metastore)| metastore).collect();
    let is_shared = metastores.len() == 1 && !metastores.contains(&String::new());
    if known.len() < 2 || is_shared {
        return;
    }
    let described = known
        .iter()
        .map(|(name, metastore)| match metastore.as_str() {
            "" => format!("{name} has a catalog of its own"),
            _ => format!("{name} uses {metastore}"),
        });
    findings.add(
        Check::Spark,
        Severity::Warning,
        None,
        format!(
            "a table created on one Spark server is not visible on the others: {}",
            described.collect::<Vec<_>>().join(", ")
        ),
        "start all of them with the same spark.hadoop.hive.metastore.uris, or the same REST catalog (deploy/docs/catalog.md)",
    );
}

/// Reports the statements that Spark still computes although they have ended.
fn kept_slots(kept: &[KeptSlot], findings: &mut Findings) {
    let mut by_server: BTreeMap<&str, Vec<&KeptSlot>> = BTreeMap::new();
    for slot in kept {
        by_server.entry(&slot.server).or_default().push(slot);
    }
    for (server, slots) in by_server {
        let longest_ms = slots.iter().map(|slot| slot.kept_ms).max();
        let longest_ms = longest_ms.unwrap_or_default();
        let (severity, next) = if longest_ms > KEPT_TOO_LONG_MS {
            (
                Severity::Problem,
                "restart this Spark server, and enable Spark's task reaper to kill stuck tasks in future: see \
                 deploy/docs/runaways.md",
            )
        } else {
            (
                Severity::Note,
                "no action needed: the slots are freed when Spark's tasks for these statements end",
            )
        };
        let what = format!(
            "Spark at {server} still runs tasks of statements that have ended: {}. Their slots have stayed in use for \
             up to {} s",
            listed(slots.iter().map(|slot| &slot.job_id)),
            longest_ms / 1_000
        );
        findings.add(Check::Spark, severity, None, what, next);
    }
}

/// Checks whether a cancelled statement can go on computing on the Spark server `name`.
fn task_reaper(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    let reapers: BTreeSet<TaskReaper> = by_node.values().map(|it| it.task_reaper()).collect();
    if reapers.contains(&TaskReaper::Off) {
        findings.add(
            Check::Spark,
            Severity::Warning,
            None,
            format!(
                "{name} does not end tasks that ignore a cancellation: these tasks can occupy cores for minutes"
            ),
            "start Spark with the spark.task.* settings of deploy/spark/spark-defaults.conf",
        );
    } else if reapers.contains(&TaskReaper::Local) {
        findings.add(
            Check::Spark,
            Severity::Note,
            None,
            format!("{name} runs in local mode, where Spark cannot kill a task that ignores cancellation"),
            "no action needed for a trial; for many users, run Spark on a cluster: see deploy/docs/runaways.md",
        );
    }
}

fn reachability(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    let mut defects: BTreeMap<(&str, &str), Vec<u64>> = BTreeMap::new();
    for (node, it) in by_node.iter().filter(|(_, it)| !it.problem.is_empty()) {
        let defect = (it.problem.as_str(), it.cure.as_str());
        defects.entry(defect).or_default().push(*node);
    }
    for ((problem, remedy), nodes) in defects {
        let who = match nodes.len() == by_node.len() {
            true => "Libra".to_owned(),
            false => format!("node {}", listed(nodes)),
        };
        let what = format!("{who} cannot use {name}: {problem}");
        findings.add(Check::Spark, Severity::Problem, None, what, remedy);
    }
    let unreachable_from = by_node
        .iter()
        .filter(|(_, it)| it.reachable() == Reachable::No && it.problem.is_empty());
    let unreachable_from: Vec<u64> = unreachable_from.map(|(node, _)| *node).collect();
    if unreachable_from.is_empty() {
        return;
    }
    let next = "check that Spark Connect runs there and that the nodes can reach its port";
    if unreachable_from.len() == by_node.len() {
        findings.add(
            Check::Spark,
            Severity::Problem,
            None,
            format!("no node can reach {name}: its statements wait"),
            next,
        );
    } else {
        findings.add(
            Check::Spark,
            Severity::Warning,
            None,
            format!(
                "node {} cannot reach {name}, but other nodes can",
                listed(unreachable_from)
            ),
            format!("{next}. Until then these nodes are not assigned this server's sessions"),
        );
    }
}

fn versions(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    let versions = by_node.values().flat_map(|it| &it.spark_versions);
    let versions: BTreeSet<&String> = versions.collect();
    if versions.len() > 1 {
        findings.add(
            Check::Spark,
            Severity::Note,
            None,
            format!(
                "sessions on {name} were opened with different Spark versions: {}",
                listed(versions)
            ),
            "no action needed if Spark was updated: older sessions use the new version when they are \
             reopened",
        );
    }
}

/// Reports the fixed servers and the server groups that forget which statements they have run.
fn memory(servers: &BTreeMap<&str, ServerByNode<'_>>, facts: &Facts, findings: &mut Findings) {
    let forgets = |it: &&ServerDiagnosis| it.remembers_operations == Some(false);
    let fixed = servers
        .values()
        .filter_map(|it| it.values().copied().find(forgets));
    let groups = facts
        .server_groups
        .iter()
        .filter(|it| it.forgets_operations);
    let groups = groups.map(|it| format!("the server group {}", it.name));
    for name in fixed.map(|it| it.name.clone()).chain(groups) {
        findings.add(
            Check::Spark,
            Severity::Note,
            None,
            format!(
                "{name} does not remember operation ids, so Libra cannot safely retry a statement whose outcome is \
                 unknown: each statement runs at most once"
            ),
            "use Spark 4.1 or newer, and keep \
             spark.connect.session.inactiveOperations.cacheExpiration at 5m or more",
        );
    }
}

/// Checks whether concurrent users of the Spark server `name` can lose or miss each other's writes.
fn safeguards(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    if by_node.values().any(|it| it.reads_stale_files) {
        findings.add(
            Check::Plugin,
            Severity::Warning,
            None,
            format!(
                "{name} caches file listings: a session that has read a table does not see what others write to it"
            ),
            "start Spark with spark.sql.filesourceTableRelationCacheSize=0, or with the plug-in of this Libra release \
             (coordinator/spark-plugin)",
        );
    }
    if by_node.values().any(|it| it.loses_concurrent_writes) {
        findings.add(
            Check::Plugin,
            Severity::Warning,
            None,
            format!(
                "two INSERTs into one table of {name} at the same time can lose rows, though both succeed"
            ),
            "start Spark with the plug-in of this Libra release (coordinator/spark-plugin)",
        );
    }
}

/// Checks whether pools have limits that have no effect on the Spark server `name`, because they need the plug-in.
fn uncounted_limits(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    let mut check = |limit: &str, amount: &str, pools: fn(&ServerDiagnosis) -> &[String]| {
        let pools: BTreeSet<_> = by_node.values().copied().flat_map(pools).collect();
        if !pools.is_empty() {
            findings.add(
                Check::Plugin,
                Severity::Warning,
                None,
                format!(
                    "{limit} of pool {} has no effect in {name}: that server does not count {amount}",
                    listed(pools)
                ),
                "start Spark with coordinator/spark-plugin (see its README)",
            );
        }
    };
    check("maxReadBytes", "the bytes read", |it| {
        &it.pools_without_read_limit
    });
    check("the limit on scans", "what a scan selects", |it| {
        &it.pools_without_scan_limits
    });
    check("maxCoreSecondsPerDay", "core time", |it| {
        &it.pools_with_uncounted_budget
    });
}

fn plugin(name: &str, by_node: &ServerByNode<'_>, findings: &mut Findings) {
    let states: BTreeSet<PluginState> = by_node.values().map(|it| it.pool_interceptor()).collect();
    if states.contains(&PluginState::Missing) {
        findings.add(
            Check::Plugin,
            Severity::Note,
            None,
            format!(
                "the pool plugin is not loaded in {name}: pools decide which statement starts next, but not how Spark \
                 shares its cores between running statements"
            ),
            "to apply pools to cores too, start Spark with coordinator/spark-plugin (see its \
             README)",
        );
    } else if !states.contains(&PluginState::Loaded) && !states.is_empty() {
        findings.add(
            Check::Plugin,
            Severity::Note,
            None,
            format!("it is not known yet whether the pool plugin is loaded in {name}"),
            "open a session on that server, then check again",
        );
    }
}
