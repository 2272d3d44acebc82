//! How much of the cluster's limits one user can hold.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::bench::*;

/// One slot, and half of each limit for one user.
fn bench(mode: Mode) -> Bench {
    let mut bench = Bench::new(mode, 1);
    bench.change_settings(|settings| {
        settings.max_sessions = 4;
        settings.client_sessions = 4;
        settings.max_queued = 6;
        settings.streaming_queries = 2;
        settings.user_share = 500;
    });
    bench
}

fn session_of(user: &str, id: &str) -> CreateSession {
    CreateSession {
        user: user.to_owned(),
        ..create_session(id, &format!("spark-{id}"))
    }
}

fn client_of(user: &str, id: &str) -> Kind {
    let client = ClientSession {
        spark_user_id: format!("client.{user}"),
        ..ClientSession::default()
    };
    Kind::CreateSession(CreateSession {
        client: Some(client.into()),
        ..session_of(user, id)
    })
}

fn statement_of(user: &str, operation: &str, bytes: usize) -> Kind {
    Kind::Submit(Submit {
        user: user.to_owned(),
        code: "x".repeat(bytes),
        ..submit_to("a", "default", operation)
    })
}

impl Bench {
    /// Code, limit and share of a refusal.
    fn refusal(&mut self, kind: Kind) -> (RejectionCode, u64, u64) {
        let refusal = self.refused(kind);
        (refusal.code(), refusal.limit, refusal.share)
    }
}

#[test]
fn only_administrators_can_exceed_the_session_limit() {
    let mut bench = bench(Mode::Isolated);
    let create = |user: &str, id: &str| Kind::CreateSession(session_of(user, id));
    bench.done(create("ann", "a"));
    bench.done(create("ann", "b"));
    let refusal = bench.refusal(create("ann", "c"));
    assert_eq!(refusal, (RejectionCode::TooManySessions, 4, 2));
    bench.done(create("bob", "d"));
    bench.done(create("anonymous", "e"));
    let refusal = bench.refusal(create("cleo", "f"));
    assert_eq!(refusal, (RejectionCode::TooManySessions, 4, 0));
    let by_administrator = Command {
        may_use_reserve: true,
        ..bench.command(create("root", "f"))
    };
    let created = bench.apply_command(&by_administrator);
    assert!(
        matches!(created, applied::Result::Session(_)),
        "{created:?}"
    );
}

#[test]
fn anonymous_users_are_exempt_from_the_per_user_quota() {
    let mut bench = bench(Mode::Isolated);
    for id in ["a", "b", "c", "d"] {
        bench.done(Kind::CreateSession(session_of("anonymous", id)));
    }
}

#[test]
fn a_user_evicts_only_their_own_abandoned_client_sessions() {
    let mut bench = bench(Mode::Shared);
    bench.done(client_of("bob", "a"));
    bench.now += 1;
    bench.done(client_of("ann", "b"));
    bench.done(client_of("ann", "c"));
    let refusal = bench.refusal(client_of("ann", "d"));
    assert_eq!(refusal, (RejectionCode::TooManyClientSessions, 4, 2));
    bench.now += 600_000;
    bench.done(client_of("ann", "d"));
    assert!(bench.session("a").state().is_live(), "the oldest, of bob");
    assert!(!bench.session("b").state().is_live());
}

#[test]
fn a_user_is_limited_to_a_share_of_the_queue() {
    let mut bench = bench(Mode::Isolated);
    bench.open("a", "spark-a");
    bench.done(statement_of("ann", "running", 10));
    for operation in ["1", "2", "3"] {
        bench.done(statement_of("ann", operation, 10));
    }
    let refusal = bench.refusal(statement_of("ann", "4", 10));
    assert_eq!(refusal, (RejectionCode::QueueFull, 6, 3));
    // A user without queued texts can queue one that is longer than the share.
    bench.done(statement_of("bob", "5", 600));
    let refusal = bench.refusal(statement_of("bob", "6", 10));
    assert_eq!(refusal, (RejectionCode::QueuedBytes, 1_000, 500));
    bench.done(statement_of("cleo", "7", 300));
}
