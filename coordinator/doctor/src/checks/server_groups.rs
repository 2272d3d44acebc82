//! Checks of server groups. A group without servers is healthy as long as its starts do not fail.

use libra_proto::admin::{FailedStarts, Server, ServerGroup, ServerGroupKind, ServerState};
use libra_proto::types::MAX_FAILED_STARTS;

use super::{Check, Facts, Findings, Severity};

/// A finding names at most this many things that pin a server.
const MAX_NAMED_PINS: usize = 3;

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    for group in &facts.server_groups {
        let name = &group.name;
        let mut add = |severity, what: String, next: &str| {
            findings.add(Check::Servers, severity, None, what, next)
        };
        let is_ready = |it: &Server| {
            it.state() == ServerState::Ready && it.waits_for.is_empty() && !it.unreachable
        };
        let has_none = !group.servers.iter().any(is_ready);
        let problem_if = |is_stuck| {
            if has_none && is_stuck {
                Severity::Problem
            } else {
                Severity::Warning
            }
        };
        let unblock = format!(
            "provide what the server waits for, such as workers, quota or a Kubernetes privilege; or reduce the size or \
             number of servers: libra admin server-groups set {name}"
        );
        if let Some(FailedStarts {
            count: starts,
            reason,
            no_capacity,
            ..
        }) = &group.failed_starts
        {
            let correct = format!(
                "correct spark.launch, or the group's settings: libra admin server-groups set {name} --config KEY=VALUE"
            );
            add(
                problem_if(*starts >= MAX_FAILED_STARTS),
                format!(
                    "{starts} {} of the server group {name} failed to start. Last error: {reason}",
                    if *starts == 1 { "server" } else { "servers" }
                ),
                if *no_capacity { &unblock } else { &correct },
            );
        }
        for server in &group.servers {
            let Server { id, waits_for, .. } = server;
            if !waits_for.is_empty() {
                let what = format!(
                    "Spark's cluster cannot run {id} of the server group {name}: the server waits for {waits_for}"
                );
                add(problem_if(group.desired_servers > 0), what, &unblock);
            }
            // The check `spark` asks each node about the fixed servers.
            if server.unreachable && group.kind() != ServerGroupKind::Fixed {
                let what = format!(
                    "the server {id} of the server group {name} is unreachable or unusable"
                );
                add(
                    problem_if(true),
                    what,
                    "if Libra does not replace it soon, check that the nodes can reach Spark's drivers",
                );
            }
            if server.state() == ServerState::Draining && !server.pinned_by.is_empty() {
                let what = format!(
                    "{id} is draining, but sessions cannot leave it: {}",
                    pins(server)
                );
                add(Severity::Warning, what, &how_to_unpin(group, id));
            }
        }
        if group.lacks_shared_catalog && group.kind() == ServerGroupKind::Elastic {
            add(
                Severity::Warning,
                format!(
                    "each server of the server group {name} has its own default catalog, so a session that moves to \
                     another server loses the tables it created"
                ),
                "set spark.catalog.metastore, or name a shared catalog in spark.sql.defaultCatalog (deploy/docs/catalog.md)",
            );
        } else if group.lacks_shared_catalog {
            add(
                Severity::Note,
                format!(
                    "the servers of the server group {name} do not report the same catalog, so sessions do not move \
                     from a busy server to an idle one"
                ),
                "start all of them with the same metastore or REST catalog, the same spark.libra.sharedDirectory or \
                 warehouse, and the plug-in of this Libra release (deploy/docs/catalog.md)",
            );
        }
        if group.lacks_shared_directory {
            add(
                Severity::Warning,
                format!(
                    "the server group {name} has no shared directory, so a session with uploads or secrets prevents its \
                     server from stopping"
                ),
                "set spark.catalog.warehouse, or spark.libra.sharedDirectory in the group's config, to a directory that all servers reach",
            );
        }
    }
}

fn pins(server: &Server) -> String {
    let named = server.pinned_by.iter().take(MAX_NAMED_PINS);
    let mut named: Vec<_> = named
        .map(|it| format!("{} would lose {}", it.session_id, it.loses))
        .collect();
    if server.pinned_by.len() > named.len() {
        named.push(format!("and {} more", server.pinned_by.len() - named.len()));
    }
    named.join("; ")
}

fn how_to_unpin(group: &ServerGroup, id: &str) -> String {
    let force = if id.starts_with("sc://") {
        format!("servers remove {id}")
    } else {
        format!("server-groups replace {}", group.name)
    };
    format!(
        "wait until these sessions end; or let them lose this state: libra admin {force} --force"
    )
}
