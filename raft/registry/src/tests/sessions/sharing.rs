//! Several users or tools at once: lost state, removed pools, concurrent changes of settings.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::JobId;

use crate::Registry;
use crate::tests::bench::*;
use crate::tests::nodes_bench::register;

/// SHARED mode with the open shared session.
fn shared() -> Bench {
    let mut bench = Bench::new(Mode::Shared, 4);
    bench.open("default", "spark");
    bench
}

fn of(user: &str, session: &str, operation: &str) -> Submit {
    Submit {
        user: user.to_owned(),
        ..submit_to(session, "default", operation)
    }
}

fn uses(user: &str, session: &str, operation: &str) -> Kind {
    Kind::Submit(Submit {
        code: "USE sa".to_owned(),
        session_change: SessionChange::Schema.into(),
        changes_session: true,
        ..of(user, session, operation)
    })
}

fn closes(session: &str, by_its_user: bool) -> Kind {
    Kind::CloseSession(CloseSession {
        session_id: session.to_owned(),
        by_its_user,
        ..CloseSession::default()
    })
}

impl Bench {
    /// The state of a new statement, and the error class if it has failed.
    fn outcome(&mut self, submit: Submit) -> (StatementState, String) {
        let statement = self.accept(submit);
        let error = statement.error.clone().unwrap_or_default();
        (statement.state(), error.error_class)
    }
}

fn refused() -> (StatementState, String) {
    (StatementState::Failed, "LIBRA_SESSION_RESET".to_owned())
}

#[test]
fn only_the_earlier_users_are_refused_after_session_state_is_lost() {
    let mut bench = shared();
    bench.done(uses("ana", "default", "1"));
    bench.done(Kind::Submit(of("ben", "default", "2")));
    for job in [1, 2] {
        bench.done(ends(job, StatementState::Succeeded));
    }
    bench.now = 7_000;
    bench.done(reset("default", 1, "spark", "next"));

    let first = bench.submitted(Kind::Submit(of("ben", "default", "3")));
    assert_eq!(first.session_reset_ms, 7_000);
    assert!(bench.error_message(3).ends_with("SESSION_CHANGED"));
    assert_eq!(
        bench.outcome(of("ben", "default", "3")),
        refused(),
        "the same request again"
    );
    assert_eq!(bench.outcome(of("ana", "default", "4")), refused());
    let waits = (StatementState::Queued, String::new());
    assert_eq!(bench.outcome(of("ben", "default", "5")), refused());
    assert_eq!(bench.outcome(of("ana", "default", "6")), refused());
    assert_eq!(
        bench.outcome(of("cleo", "default", "7")),
        waits,
        "she relies on nothing"
    );
    assert_eq!(bench.session("default").lost_state, None);
}

#[test]
fn a_stateless_session_accepts_statements_after_a_spark_restart() {
    let mut bench = shared();
    bench.done(Kind::Submit(of("ana", "default", "1")));
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(reset("default", 1, "spark", "next"));
    assert_eq!(
        bench.outcome(of("ana", "default", "2")).0,
        StatementState::Queued
    );
}

#[test]
fn a_reopened_session_fails_its_statements_unless_its_user_closed_it() {
    for (by_its_user, expected) in [
        (false, StatementState::Failed),
        (true, StatementState::Queued),
    ] {
        let mut bench = Bench::with_open_session(4);
        bench.done(uses("alice", "a", "1"));
        bench.done(ends(1, StatementState::Succeeded));
        bench.done(closes("a", by_its_user));
        bench.done(closed("a", 1));
        let anew = |operation: &str| Submit {
            create_if_missing: Some(create_session("a", operation).into()),
            ..of("alice", "a", operation)
        };
        for operation in ["2", "3"] {
            assert_eq!(bench.outcome(anew(operation)).0, expected, "{by_its_user}");
        }
    }
}

#[test]
fn an_explicitly_recreated_session_reports_no_state_loss() {
    let mut bench = Bench::with_open_session(4);
    bench.done(uses("alice", "a", "1"));
    bench.done(fail("a", 1, "LIBRA_SPARK_UNREACHABLE"));
    bench.done(reopen("a", "next"));
    assert_eq!(
        bench.outcome(of("alice", "a", "2")).0,
        StatementState::Queued
    );
}

#[test]
fn a_session_with_state_cannot_be_relocated() {
    let mut bench = shared();
    let relocate = || {
        Kind::RelocateSession(RelocateSession {
            session_id: "default".to_owned(),
            epoch: 1,
            server: SERVER.to_owned(),
            spark_session_id: "next".to_owned(),
        })
    };
    bench.done(uses("ana", "default", "1"));
    bench.done(ends(1, StatementState::Succeeded));
    bench.rejects(relocate(), RejectionCode::NotIdle);
}

fn flight(session: &str, node: (u64, &str), is_first: bool) -> Kind {
    Kind::CreateSession(CreateSession {
        reopen: true,
        client: Some(Box::new(ClientSession {
            spark_user_id: "client/alice".to_owned(),
            connection: Some(ClientConnection {
                node_id: node.0,
                boot_id: node.1.to_owned(),
                is_first,
            }),
            ..ClientSession::default()
        })),
        owner_node: 0,
        ..create_session(session, &format!("spark-{session}"))
    })
}

#[test]
fn a_client_without_cookies_gets_a_session_reset_after_its_node_restarts() {
    let mut bench = Bench::new(Mode::Shared, 4);
    bench.done(register(1, "one"));
    for session in ["with", "without"] {
        bench.done(flight(session, (1, "one"), true));
    }
    bench.done(uses("alice", "with", "1"));
    bench.done(flight("another", (1, "one"), false));
    assert_eq!(
        bench.session("another").lost_state,
        None,
        "nothing was cut off"
    );
    bench.done(closes("another", true));
    bench.done(register(1, "two"));
    bench.done(flight("fresh", (1, "two"), true));
    assert_eq!(
        bench.outcome(of("alice", "fresh", "2")).0,
        StatementState::Queued
    );
    // It is unknown which of the two clients reconnects first.
    for session in ["first", "second"] {
        bench.done(flight(session, (1, "two"), false));
        assert_eq!(bench.outcome(of("alice", session, session)), refused());
    }
    bench.done(flight("third", (1, "two"), false));
    assert_eq!(bench.session("third").lost_state, None);
}

#[test]
fn a_client_falls_back_to_the_default_pool_after_its_pool_is_deleted() {
    let mut bench = Bench::new(Mode::Shared, 4);
    bench.done(Kind::CreateSession(CreateSession {
        client: Some(Box::new(ClientSession {
            pool: "narrow".to_owned(),
            ..ClientSession::default()
        })),
        ..create_session("dbt", "spark-dbt")
    }));
    bench.done(delete_pool("narrow"));
    for operation in ["1", "2"] {
        let statement = bench.accept(submit_to("dbt", "narrow", operation));
        assert_eq!(statement.pool, "default");
    }
    let mistyped = Kind::Submit(submit_to("dbt", "nowhere", "3"));
    let refusal = bench.refused(mistyped);
    assert_eq!(refusal.code(), RejectionCode::UnknownPool);
    assert_eq!(refusal.subject, "nowhere");
    assert_eq!(refusal.allowed, ["default"]);
}

#[test]
fn concurrent_updates_of_different_pool_fields_are_merged() {
    let mut bench = shared();
    let before = pool("narrow", 1);
    let changes = [
        (
            "weight",
            PoolRecord {
                weight: 9,
                ..before.clone()
            },
        ),
        (
            "minShare",
            PoolRecord {
                min_share: 8,
                ..before.clone()
            },
        ),
        (
            "maxRunning",
            PoolRecord {
                max_running: 7,
                ..before
            },
        ),
    ];
    for (field, pool) in changes {
        bench.done(Kind::PutPool(PutPool {
            pool: Some(pool),
            changed: vec![field.into()],
        }));
    }
    let pool = bench.registry.pool("narrow").unwrap();
    assert_eq!((pool.weight, pool.min_share, pool.max_running), (9, 8, 7));
}

fn keyed(operation: &str, code: &str, only_reads: bool) -> Submit {
    Submit {
        code: code.to_owned(),
        idempotency_key: format!("path\n{code}"),
        idempotency_body_hash: vec![7],
        only_reads,
        ..of("alice", "a", operation)
    }
}

#[test]
fn the_idempotency_key_of_a_write_outlives_its_statement_record() {
    const DAY: u64 = 86_400_000;
    let mut bench = Bench::with_open_session(4);
    let insert = |operation: &str| keyed(operation, "INSERT", false);
    let select = |operation: &str| keyed(operation, "SELECT", true);
    for submit in [insert("1"), select("2")] {
        bench.done(Kind::Submit(submit));
    }
    for job in [1, 2] {
        bench.done(ends(job, StatementState::Succeeded));
    }

    bench.done(retire(&[1, 2]));
    assert!(bench.registry.statement(JobId(1)).is_none());
    bench.registry = Registry::restore(bench.records()).unwrap();
    let again = bench.submitted(Kind::Submit(insert("3")));
    assert!(again.replayed);
    assert_eq!(again.statement.unwrap().job, 1);
    let other_body = Submit {
        idempotency_body_hash: vec![8],
        ..insert("4")
    };
    bench.rejects(Kind::Submit(other_body), RejectionCode::IdempotencyMismatch);
    assert!(!bench.submitted(Kind::Submit(select("5"))).replayed);
    bench.now += DAY;
    bench.done(retire(&[1, 2]));
    assert!(!bench.submitted(Kind::Submit(insert("6"))).replayed);
}
