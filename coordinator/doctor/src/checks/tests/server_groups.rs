//! Cases for server groups.

use libra_proto::admin::{
    BlockedSession, FailedStarts, Server, ServerGroup, ServerGroupKind, ServerGroupSettings,
    ServerState,
};
use libra_proto::registry::Sharing;

use super::{Facts, Row, change_all};
use crate::checks::Check::{Servers, Spark};
use crate::checks::Severity::{Note, Problem, Warning};

/// Adds an elastic group with a server in each of these states.
fn add_group<'a>(facts: &'a mut Facts, states: &[ServerState]) -> &'a mut ServerGroup {
    let servers = states.iter().zip(1..).map(|(state, number)| Server {
        id: format!("bi-{number}"),
        state: (*state).into(),
        ..Server::default()
    });
    facts.server_groups.push(ServerGroup {
        name: "bi".to_owned(),
        kind: ServerGroupKind::Elastic.into(),
        settings: Some(ServerGroupSettings {
            max: 2,
            ..ServerGroupSettings::default()
        }),
        pools: vec!["reports".to_owned()],
        servers: servers.collect(),
        ..ServerGroup::default()
    });
    facts.server_groups.last_mut().unwrap()
}

fn fail_three_starts(group: &mut ServerGroup) {
    group.failed_starts = Some(FailedStarts {
        count: 3,
        reason: "no such image".to_owned(),
        ..FailedStarts::default()
    });
}

fn pin(group: &mut ServerGroup) {
    group.servers[0].pinned_by.push(BlockedSession {
        session_id: "etl@ann".to_owned(),
        loses: "its cached data".to_owned(),
        ..BlockedSession::default()
    });
}

pub(super) fn add_default(facts: &mut Facts, level: Sharing) {
    facts.server_groups.push(ServerGroup {
        name: "default".to_owned(),
        settings: Some(ServerGroupSettings {
            sharing: level.into(),
            ..ServerGroupSettings::default()
        }),
        ..ServerGroup::default()
    });
}

pub(super) const ROWS: &[Row] = &[
    (
        "no server runs at all",
        |facts| {
            add_group(facts, &[]).suspended_sessions = 2;
            change_all(facts, |it| it.servers.clear());
        },
        &[],
    ),
    (
        "no start succeeds",
        |facts| fail_three_starts(add_group(facts, &[ServerState::Starting])),
        &[(Servers, Problem, None, "Last error: no such image")],
    ),
    (
        "starts fail, but an old server works",
        |facts| fail_three_starts(add_group(facts, &[ServerState::Ready])),
        &[(Servers, Warning, None, "3 servers of the server group bi")],
    ),
    (
        "the only server has no executor",
        |facts| {
            let group = add_group(facts, &[ServerState::Warming]);
            (group.desired_servers, group.servers[0].waits_for) = (1, "a worker".to_owned());
        },
        &[(Servers, Problem, None, "cannot run bi-1")],
    ),
    (
        "one of two servers does not answer",
        |facts| add_group(facts, &[ServerState::Ready; 2]).servers[1].unreachable = true,
        &[(
            Servers,
            Warning,
            None,
            "bi-2 of the server group bi is unreachable",
        )],
    ),
    (
        "a session pins a server that may stay",
        |facts| pin(add_group(facts, &[ServerState::Ready])),
        &[],
    ),
    (
        "a session pins a server that should go",
        |facts| pin(add_group(facts, &[ServerState::Draining])),
        &[(Servers, Warning, None, "etl@ann would lose its cached data")],
    ),
    (
        "the servers have no shared directory",
        |facts| add_group(facts, &[]).lacks_shared_directory = true,
        &[(Servers, Warning, None, "no shared directory")],
    ),
    (
        "the servers forget operation ids",
        |facts| add_group(facts, &[]).forgets_operations = true,
        &[(Spark, Note, None, "does not remember operation ids")],
    ),
    (
        "elastic servers have catalogs of their own",
        |facts| add_group(facts, &[]).lacks_shared_catalog = true,
        &[(Servers, Warning, None, "loses the tables it created")],
    ),
    (
        "fixed servers have different catalogs",
        |facts| {
            let group = add_group(facts, &[]);
            group.set_kind(ServerGroupKind::Fixed);
            group.lacks_shared_catalog = true;
        },
        &[(Servers, Note, None, "the same catalog")],
    ),
    (
        "all share a session, and the group may grow",
        |facts| {
            add_default(facts, Sharing::Shared);
            add_group(facts, &[]);
        },
        &[(Servers, Note, None, "a session runs on only one server")],
    ),
    (
        "all share a session on the only fixed server",
        |facts| {
            add_default(facts, Sharing::Shared);
            add_group(facts, &[ServerState::Ready]).settings = None;
        },
        &[],
    ),
];
