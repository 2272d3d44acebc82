//! Samples for the form on disk: paused pools, cancelled batches, leader notes, backups, endpoints and tokens.

use std::collections::BTreeMap;

use libra_proto::registry::command::Kind;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::*;

use super::bench::*;
use super::form::{command, full_node, full_settings, full_submit};

fn paused() -> PoolRecord {
    PoolRecord {
        paused: true,
        ..pool("p", 3)
    }
}

fn node_with_version() -> NodeRecord {
    NodeRecord {
        version: "0.1.0".to_owned(),
        ..full_node()
    }
}

pub(super) fn chosen_settings() -> ChosenSettings {
    let setting = |value: &str, from_file| ChosenSetting {
        value: value.to_owned(),
        from_file,
    };
    ChosenSettings {
        values: BTreeMap::from([
            ("limits.code-bytes".to_owned(), setting("2MiB", false)),
            ("session.max-sessions".to_owned(), setting("50", true)),
        ]),
        seeded_level: 2,
    }
}

fn endpoint() -> EndpointRecord {
    EndpointRecord {
        name: "sc://s:1".to_owned(),
        parameters: "use_ssl=true".to_owned(),
        has_secrets: true,
        slots: 4,
        draining: true,
        from_file: true,
    }
}

fn token() -> TokenRecord {
    TokenRecord {
        id: "t1".to_owned(),
        hash: vec![1, 2, 255],
        user: "ann".to_owned(),
        groups: vec!["analysts".to_owned()],
        role: "admin".to_owned(),
        created_at_ms: 5,
        expires_at_ms: 6,
        revoked_at_ms: 7,
        created_by: "bob".to_owned(),
        ..TokenRecord::default()
    }
}

fn unreachable() -> Vec<Unreachable> {
    vec![Unreachable {
        node_id: 3,
        endpoint: ENDPOINT.to_owned(),
    }]
}

fn some_records() -> Vec<SnapshotRecord> {
    vec![SnapshotRecord {
        entity: Some(Entity::Pool(paused())),
    }]
}

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let restore_id = || "r".to_owned();
    let kinds = [
        (
            "register-node-with-version",
            Kind::RegisterNode(RegisterNode {
                node: Some(node_with_version()),
            }),
        ),
        (
            "pause-pool",
            Kind::PausePool(PausePool {
                name: "p".to_owned(),
                paused: true,
            }),
        ),
        (
            "move-session-with-unreachable",
            Kind::MoveSession(MoveSession {
                session_id: "a".to_owned(),
                epoch: 2,
                to_node: 3,
                unreachable: unreachable(),
                not_stored: 0,
            }),
        ),
        (
            "cancel-batch",
            Kind::CancelStatements(CancelStatements { jobs: vec![1, 300] }),
        ),
        ("note-leader", Kind::NoteLeader(NoteLeader {})),
        (
            "put-settings-chosen",
            Kind::PutSettings(PutSettings {
                settings: Some(full_settings()),
                expected_version: 3,
                chosen: Some(chosen_settings()),
            }),
        ),
        (
            "restore-begin",
            Kind::RestoreBegin(RestoreBegin {
                restore_id: restore_id(),
                feature_level: 1,
            }),
        ),
        (
            "restore-part",
            Kind::RestorePart(RestorePart {
                restore_id: restore_id(),
                position: 2,
                records: some_records(),
            }),
        ),
        (
            "restore-end",
            Kind::RestoreEnd(RestoreEnd {
                restore_id: restore_id(),
                parts: 3,
                abandon: true,
                endpoints: vec![ENDPOINT.to_owned()],
                unreachable: unreachable(),
                seed: (1..=16).collect(),
                cluster_name: "c".to_owned(),
            }),
        ),
        (
            "seed-endpoints",
            Kind::SeedEndpoints(SeedEndpoints {
                endpoints: vec![endpoint()],
            }),
        ),
        (
            "put-endpoint",
            Kind::PutEndpoint(PutEndpoint {
                endpoint: Some(endpoint()),
                ..PutEndpoint::default()
            }),
        ),
        (
            "remove-endpoint",
            Kind::RemoveEndpoint(RemoveEndpoint {
                name: "sc://s:1".to_owned(),
                force: true,
            }),
        ),
        (
            "relocate-session",
            Kind::RelocateSession(RelocateSession {
                session_id: "a".to_owned(),
                epoch: 2,
                endpoint: "sc://s:1".to_owned(),
                spark_session_id: "spark".to_owned(),
            }),
        ),
        (
            "put-token",
            Kind::PutToken(PutToken {
                token: Some(token()),
                first_admin: true,
            }),
        ),
        (
            "revoke-token",
            Kind::RevokeToken(RevokeToken {
                id: "t1".to_owned(),
                while_valid: Vec::new(),
                cancels_statements: false,
            }),
        ),
        (
            "revoke-token-and-cancel",
            Kind::RevokeToken(RevokeToken {
                id: "t1".to_owned(),
                while_valid: Vec::new(),
                cancels_statements: true,
            }),
        ),
        (
            "submit-to-own-session",
            Kind::Submit(Submit {
                only_session_of: "ann".to_owned(),
                ..full_submit()
            }),
        ),
    ];
    let of_a_user = Command {
        user: "ann".to_owned(),
        client: "h:1".to_owned(),
        ..command(Kind::NoteLeader(NoteLeader {}))
    };
    let of_an_administrator = Command {
        proxy: "root".to_owned(),
        ..of_a_user.clone()
    };
    let kinds = kinds.into_iter().map(|(name, kind)| (name, command(kind)));
    let by_users = [
        ("command-of-a-user", of_a_user),
        ("command-of-an-administrator", of_an_administrator),
    ];
    kinds.chain(by_users).collect()
}

fn requester() -> Option<Box<Requester>> {
    Some(Box::new(Requester {
        user: "ann".to_owned(),
        proxy: "root".to_owned(),
        client: "h:1".to_owned(),
    }))
}

pub(super) fn entities() -> Vec<(&'static str, Entity)> {
    let staged = StagedPart {
        restore_id: "r".to_owned(),
        position: 1,
        parts: 2,
        records: some_records(),
    };
    let with_client = StatementRecord {
        job: 1,
        client: "h:1".to_owned(),
        ..StatementRecord::default()
    };
    let with_requesters = StatementRecord {
        job: 1,
        proxy: "root".to_owned(),
        cancelled_by: requester(),
        ..StatementRecord::default()
    };
    let closed = SessionRecord {
        session_id: "a".to_owned(),
        closed_by: requester(),
        ..SessionRecord::default()
    };
    vec![
        (
            "snapshot-statement-with-requesters",
            Entity::Statement(with_requesters),
        ),
        ("snapshot-session-closed-by-a-user", Entity::Session(closed)),
        ("snapshot-pool-paused", Entity::Pool(paused())),
        (
            "snapshot-node-with-version",
            Entity::Node(node_with_version()),
        ),
        ("snapshot-staged", Entity::Staged(staged)),
        ("snapshot-endpoint", Entity::Endpoint(endpoint())),
        ("snapshot-token", Entity::Token(token())),
        (
            "snapshot-statement-with-client",
            Entity::Statement(with_client),
        ),
        (
            "snapshot-header-chosen",
            Entity::Header(SnapshotHeader {
                applied_index: 1,
                feature_level: 2,
                settings: Some(full_settings()),
                chosen_settings: Some(chosen_settings()),
                ..SnapshotHeader::default()
            }),
        ),
    ]
}
