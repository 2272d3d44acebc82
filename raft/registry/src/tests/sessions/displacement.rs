//! Idle client sessions that make room at the limit of sessions, and are resumed.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::SECOND_LEVEL;

use super::session_states::{change, report_state};
use crate::tests::bench::*;

fn client(user: &str, id: &str) -> CreateSession {
    CreateSession {
        user: user.to_owned(),
        client: Some(Box::default()),
        reopen: true,
        ..create_session(id, &format!("spark-{id}"))
    }
}

fn connect(id: &str) -> Kind {
    Kind::CreateSession(client("alice", id))
}

fn state(kind: &str, value: &str) -> Kind {
    let mut change = change(0, &[], &[1]);
    change.objects[0].kind = kind.to_owned();
    change.objects[0].value = value.to_owned();
    report_state(change)
}

impl Bench {
    fn open_client(&mut self, create: CreateSession, keeps_state: bool) {
        let id = create.session_id.clone();
        self.done(Kind::CreateSession(create));
        let session = self.session(&id);
        let open = open_session(&id, session.epoch, &session.spark_session_id);
        self.done(Kind::OpenSession(OpenSession {
            keeps_state,
            ..open
        }));
        self.now += 1_000;
    }

    fn has_state(&self, id: &str) -> bool {
        self.registry.session_state(&sid(id)).is_some()
    }
}

/// Each user has a share of `share` sessions, and the cluster has twice as many.
fn bench(share: u32) -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 2);
    bench.change_settings(|it| (it.max_sessions, it.user_share) = (2 * share, 500));
    bench
}

/// Alice's share is used up by her idle session `a`.
fn full() -> Bench {
    let mut bench = bench(1);
    bench.open_client(client("alice", "a"), true);
    bench
}

#[test]
fn thirty_clients_that_never_close_their_sessions_all_connect() {
    let mut bench = bench(5);
    bench.open_client(client("bob", "of-bob"), true);
    for run in 0..30 {
        bench.open_client(client("alice", &format!("run-{run:02}")), true);
    }
    let live = bench.registry.live_sessions().map(|it| &it.session_id);
    let mut live: Vec<_> = live.collect();
    live.sort();
    assert_eq!(
        live,
        ["of-bob", "run-25", "run-26", "run-27", "run-28", "run-29"]
    );
}

#[test]
fn at_the_limit_of_the_cluster_the_session_of_another_user_is_displaced() {
    let mut bench = full();
    bench.open_client(client("bob", "b"), true);
    bench.done(Kind::CreateSession(client("cleo", "c")));
    assert!(bench.session("a").is_displaced());
    assert!(bench.session("b").state().is_live());
}

#[test]
fn a_refused_command_displaces_nothing() {
    let mut bench = bench(2);
    bench.open_client(client("alice", "a"), true);
    bench.done(create("named", "spark-named"));
    bench.change_settings(|it| it.max_sessions = 2);
    bench.rejects(connect("b"), RejectionCode::TooManySessions);
    assert!(bench.session("a").state().is_live());
}

#[test]
fn a_session_that_has_just_opened_is_displaced_only_after_a_second() {
    let mut bench = full();
    bench.now -= 400;
    assert_eq!(bench.refused(connect("b")).retry_after_ms, 400);
    bench.now += 400;
    bench.done(connect("b"));
}

#[test]
fn a_session_with_a_statement_or_with_objects_is_never_displaced() {
    for obstacle in [
        submit("a", "running"),
        state("view", "{}"),
        state("function", "{}"),
        state("variable", "{}"),
        state("upload", "{}"),
        state("cache", "{}"),
        state("lost", "\"a checkpoint\""),
        state("setting", "encrypted:secret"),
        state("setting", &"x".repeat(20_000)),
    ] {
        let mut bench = full();
        bench.done(obstacle);
        bench.now += 3_600_000;
        let refusal = bench.refused(connect("b"));
        assert_eq!(refusal.code(), RejectionCode::TooManySessions);
        assert_eq!(refusal.retry_after_ms, 0);
    }
}

#[test]
fn a_session_whose_client_could_not_resume_it_is_never_displaced() {
    let with = |session: ClientSession| CreateSession {
        client: Some(session.into()),
        ..client("alice", "a")
    };
    let livy = ClientSession {
        livy: Some(LivySession::default()),
        ..ClientSession::default()
    };
    let connected = ClientSession {
        connection: Some(ClientConnection::default()),
        ..ClientSession::default()
    };
    let of_connect = CreateSession {
        needs_server: true,
        ..client("alice", "a")
    };
    for (create, keeps_state) in [
        (create_session("a", "spark-a"), true),
        (with(livy), true),
        (with(connected), true),
        (of_connect, false),
    ] {
        let mut bench = bench(1);
        bench.open_client(create, keeps_state);
        bench.rejects(connect("b"), RejectionCode::TooManySessions);
    }
}

#[test]
fn a_session_with_recent_settings_is_displaced_last() {
    let mut bench = bench(2);
    bench.open_client(client("alice", "a"), true);
    bench.done(state("schema", "[]"));
    bench.open_client(client("alice", "b"), true);
    bench.done(connect("c"));
    assert!(bench.session("a").state().is_live() && bench.session("b").is_displaced());
}

/// The session `a` has a schema, and is displaced by `b`.
fn displaced() -> Bench {
    let mut bench = full();
    bench.done(state("schema", "[]"));
    bench.open_client(client("alice", "b"), true);
    bench.done(closed("a", 1));
    bench
}

#[test]
fn a_displaced_session_resumes_with_its_state_and_the_id_that_its_client_knows() {
    let mut bench = displaced();
    bench.done(connect("a"));
    assert!(bench.has_state("a") && bench.session("b").is_displaced());
    let session = bench.session("a");
    assert_eq!(session.state(), SessionState::Starting);
    assert_ne!(session.spark_session_id, "spark-a");
    let client = session.client.as_ref().unwrap();
    assert_eq!(client.server_side_session_id, "server-spark-a");
    assert_eq!(session.lost_state, None);
}

#[test]
fn a_displaced_session_loses_its_state_if_it_is_closed_or_reopened_without_its_client() {
    for end in [close("a"), reopen("a", "spark-new")] {
        let mut bench = displaced();
        bench.done(end);
        assert!(!bench.has_state("a") && !bench.session("a").is_displaced());
    }
}

#[test]
fn a_displaced_session_is_kept_at_least_until_its_idle_timeout() {
    let mut bench = displaced();
    bench.change_settings(|it| it.retention_ms = 1);
    let until = bench.session("a").last_activity_ms + 5_000;
    assert_eq!(bench.registry.retirable(until - 1, 9).1, []);
    assert_eq!(bench.registry.retirable(until, 9).1, [sid("a")]);
}

#[test]
fn no_session_is_displaced_before_all_nodes_know_the_rule() {
    let mut bench = full();
    bench.registry.records.feature_level = SECOND_LEVEL;
    bench.rejects(connect("b"), RejectionCode::TooManySessions);
}
