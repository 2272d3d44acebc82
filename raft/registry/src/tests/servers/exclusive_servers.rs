//! Exclusive servers: taken, launched, lost and ended with their sessions.

use std::collections::BTreeMap;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::bench::*;

fn conf(memory: &str) -> BTreeMap<String, String> {
    BTreeMap::from([("spark.executor.memory".to_owned(), memory.to_owned())])
}

fn create_with(session: &str, server: &str, memory: &str) -> Kind {
    Kind::CreateSession(CreateSession {
        server: format!("session/{session}"),
        new_server: Some(NewServer {
            id: server.to_owned(),
            conf: conf(memory),
        }),
        reopen: true,
        ..create_session(session, &format!("spark-of-{server}"))
    })
}

fn put(record: ServerRecord) -> Kind {
    let record = Some(ServerRecord {
        revision: record.revision + 1,
        ..record
    });
    Kind::PutServer(PutServer {
        server: record.map(Box::new),
    })
}

fn spare(id: &str, memory: &str) -> ServerRecord {
    ServerRecord {
        id: id.to_owned(),
        state: ServerState::Starting.into(),
        conf: conf(memory),
        ..ServerRecord::default()
    }
}

fn end(id: &str) -> EndServer {
    EndServer {
        id: id.to_owned(),
        reason: "the driver died".to_owned(),
        ..EndServer::default()
    }
}

fn lost(id: &str, next: &str) -> Kind {
    Kind::EndServer(EndServer {
        lost: true,
        next: Some(NextServer {
            server_id: next.to_owned(),
            spark_session_id: format!("spark-of-{next}"),
        }),
        ..end(id)
    })
}

fn bench() -> Bench {
    Bench::new(Mode::Isolated, 3)
}

impl Bench {
    fn server(&self, id: &str) -> ServerRecord {
        self.registry.server(id).cloned().unwrap_or_default()
    }

    /// Reports the server as ready, as its driver does.
    fn ready(&mut self, id: &str) {
        let known = self.server(id);
        self.done(put(ServerRecord {
            state: ServerState::Ready.into(),
            launch: Some(Launch::default()),
            ..known
        }));
    }

    fn server_of(&self, session: &str) -> &str {
        &self.session(session).exclusive_server_id
    }
}

/// The session `a` is open on its server `x`.
fn with_open_session() -> Bench {
    let mut bench = bench();
    bench.done(create_with("a", "x", "1g"));
    bench.ready("x");
    bench.done(open("a", 1, "spark-of-x"));
    bench
}

#[test]
fn a_session_prefers_a_ready_spare_server_with_matching_settings() {
    let mut bench = bench();
    for (id, memory) in [("s1", "1g"), ("s2", "1g"), ("s3", "2g")] {
        bench.done(put(spare(id, memory)));
    }
    bench.ready("s2");
    for (session, memory, taken) in [("a", "1g", "s2"), ("b", "1g", "s1"), ("c", "1g", "own-c")] {
        bench.done(create_with(session, &format!("own-{session}"), memory));
        assert_eq!(bench.server_of(session), taken);
        assert_eq!(bench.server(taken).session_id, session);
    }
}

#[test]
fn a_server_update_is_rejected_if_its_revision_is_stale() {
    let mut bench = bench();
    bench.done(put(spare("s", "1g")));
    let seen = bench.server("s");
    bench.done(create_with("a", "own", "1g"));
    bench.rejects(put(seen.clone()), RejectionCode::StaleServer);
    let revision = seen.revision;
    let late = Kind::EndServer(EndServer {
        revision,
        ..end("s")
    });
    bench.rejects(late, RejectionCode::StaleServer);
    // The server cannot be given to another session this way.
    let stolen = ServerRecord {
        session_id: "b".to_owned(),
        ..bench.server("s")
    };
    bench.rejects(put(stolen), RejectionCode::StaleServer);
}

#[test]
fn an_exclusive_server_stops_when_its_session_closes() {
    let mut bench = with_open_session();
    bench.rejects(remove_server("x", false), RejectionCode::StaleServer);
    bench.done(close("a"));
    assert_eq!(bench.server("x").session_id, "a", "it is still used");
    bench.done(closed("a", 1));
    let ending = bench.server("x");
    assert_eq!(ending.state(), ServerState::Ending);
    assert_eq!((ending.session_id.as_str(), ending.lost), ("", false));
    assert_eq!(bench.server_of("a"), "");
    assert!(bench.changed(remove_server("x", false)));
    assert!(!bench.changed(remove_server("x", false)));
    // A server that was never launched leaves no record.
    bench.done(create_with("a", "y", "1g"));
    bench.done(close("a"));
    assert_eq!(bench.registry.launched_servers().count(), 0);
}

#[test]
fn a_session_gets_a_new_server_after_its_driver_is_lost() {
    let mut bench = with_open_session();
    let running = bench.run("op-1").job;
    bench.done(lost("x", "y"));
    assert_eq!(bench.error_class(running), "LIBRA_OUTCOME_UNKNOWN");
    let session = bench.session("a");
    assert_eq!(
        (session.state(), session.epoch),
        (SessionState::Starting, 2)
    );
    assert_eq!(session.spark_session_id, "spark-of-y");
    assert_eq!(session.resets.len(), 1);
    let next = bench.server("y");
    assert_eq!((next.session_id.as_str(), next.conf), ("a", conf("1g")));
    // The lost server counts as a session until it is removed.
    bench.done(create_with("b", "z", "1g"));
    bench.rejects(create_with("c", "w", "1g"), RejectionCode::TooManySessions);
    bench.done(remove_server("x", false));
    bench.done(create_with("c", "w", "1g"));
}

#[test]
fn a_session_finishes_closing_if_its_driver_is_lost() {
    let mut bench = with_open_session();
    bench.run("op-1");
    bench.done(close("a"));
    bench.done(lost("x", "y"));
    assert_eq!(bench.session("a").state(), SessionState::Closed);
    assert_eq!(bench.server("y"), ServerRecord::default());
}

#[test]
fn a_session_fails_with_the_launch_error_if_its_server_cannot_start() {
    let mut bench = bench();
    bench.done(create_with("a", "x", "1g"));
    let queued = bench.run("op-1").job;
    let error = Some(error("LIBRA_LAUNCH_FAILED"));
    bench.done(Kind::EndServer(EndServer { error, ..end("x") }));
    assert_eq!(bench.session("a").state(), SessionState::Failed);
    assert_eq!(bench.error_class(queued), "LIBRA_LAUNCH_FAILED");
    assert_eq!(bench.registry.launched_servers().count(), 0);
}

#[test]
fn orphaned_operations_are_cleared_when_their_driver_ends() {
    for end in [lost("x", "y"), Kind::EndServer(end("x"))] {
        let mut bench = with_open_session();
        let job = bench.run("op-1").job;
        bench.done(ends_unknown(job));
        assert_eq!(bench.registry.totals().orphaned_operations, 1);
        bench.done(end);
        assert_eq!(bench.registry.totals().orphaned_operations, 0);
    }
}
