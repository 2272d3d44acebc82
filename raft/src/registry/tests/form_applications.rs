//! Samples for the form on disk: applications.

use std::collections::BTreeMap;

use libra_proto::registry::command::Kind;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::*;

use super::bench::*;
use super::form::command;

fn conf() -> BTreeMap<String, String> {
    BTreeMap::from([("k".to_owned(), "v".to_owned())])
}

fn application() -> ServerRecord {
    ServerRecord {
        id: "x".to_owned(),
        revision: 2,
        state: ServerState::Ready.into(),
        since_ms: 3,
        session_id: "a".to_owned(),
        conf: conf(),
        launch: Some(Launch {
            attempt: 1,
            node_id: 2,
            boot_id: "boot".to_owned(),
            at_ms: 4,
            secret_hash: vec![5],
            submission: "driver-1".to_owned(),
            waits_for: "w".to_owned(),
            ..Launch::default()
        }),
        driver: Some(Driver {
            process_id: "p".to_owned(),
            host: "h".to_owned(),
            port: 6,
            token: "t".to_owned(),
            spark_application_id: "app-1".to_owned(),
            ui_url: "http://ui".to_owned(),
            executors: 7,
            lacks_executors: false,
        }),
        warm: true,
        lost: true,
        end_reason: "r".to_owned(),
        ..ServerRecord::default()
    }
}

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    let kinds = vec![
        (
            "create-session-with-application",
            Kind::CreateSession(CreateSession {
                application: Some(NewServer {
                    id: "x".to_owned(),
                    conf: conf(),
                }),
                ..create_session("a", "spark")
            }),
        ),
        (
            "put-application",
            Kind::PutServer(PutServer {
                server: Some(Box::new(application())),
            }),
        ),
        (
            "end-application",
            Kind::EndServer(EndServer {
                id: "x".to_owned(),
                revision: 2,
                reason: "r".to_owned(),
                lost: true,
                next: Some(NextServer {
                    application_id: "y".to_owned(),
                    spark_session_id: "spark".to_owned(),
                }),
                error: Some(error("E")),
            }),
        ),
        (
            "remove-application",
            Kind::RemoveServer(RemoveServer { id: "x".to_owned() }),
        ),
    ];
    let kinds = kinds.into_iter();
    kinds.map(|(name, kind)| (name, command(kind))).collect()
}

pub(super) fn entities() -> Vec<(&'static str, Entity)> {
    let session = SessionRecord {
        session_id: "a".to_owned(),
        application_id: "x".to_owned(),
        ..SessionRecord::default()
    };
    vec![
        ("snapshot-application", Entity::Server(application())),
        (
            "snapshot-session-with-application",
            Entity::Session(session),
        ),
    ]
}
