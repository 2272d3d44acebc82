//! Sessions that expire or lose their state, and the statements that follow.

use libra_proto::registry::StatementState::{Failed, Running, Succeeded};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::THIRD_LEVEL;

use super::session_states::{self, change, move_to, report_state};
use crate::tests::bench::*;
use crate::tests::cluster::restores;

const RESET: &str = "LIBRA_SESSION_RESET";
const WRITE: &str = "INSERT OVERWRITE t SELECT 1";
const DAY_MS: u64 = 86_400_000;

/// Alice has chosen a schema and created the view `v2` in the session `a`.
fn with_state() -> Bench {
    let mut bench = session_states::bench();
    assert_eq!(bench.error_of("alice", "USE sales"), "");
    let mut state = change(0, &[], &[1, 2]);
    state.objects[0].kind = "schema".to_owned();
    bench.done(report_state(state));
    bench
}

impl Bench {
    /// Sends a statement that reopens the session if need be, and starts it if it can start.
    fn begin(&mut self, user: &str, code: &str) -> u64 {
        let spark = format!("spark-{}", self.registry.applied_index());
        let create = CreateSession {
            user: user.to_owned(),
            ..create_session("a", &spark)
        };
        let mut submit = self.sql_of(user, code);
        submit.create_if_missing = Some(Box::new(create));
        let job = self.accept(submit).job;
        self.open_a(true, "", false);
        self.done(start(&[job]));
        job
    }

    fn open_a(&mut self, keeps_state: bool, not_restored: &str, lacks_only_objects: bool) {
        let session = self.session("a");
        self.done(Kind::OpenSession(OpenSession {
            keeps_state,
            not_restored: not_restored.to_owned(),
            lacks_only_objects,
            ..open_session("a", session.epoch, &session.spark_session_id)
        }));
    }

    fn end_as(&mut self, job: u64, state: StatementState) {
        self.done(Kind::Finish(finish(job, self.session("a").epoch, state)));
    }

    /// Runs a statement. Returns its error class; empty if it has succeeded.
    fn error_of(&mut self, user: &str, code: &str) -> String {
        let job = self.begin(user, code);
        if self.state(job) != Running {
            return self.error_class(job).to_owned();
        }
        self.end_as(job, Succeeded);
        String::new()
    }

    fn expire(&mut self) {
        self.done(close_if_idle("a", self.session("a").last_activity_ms));
        self.done(closed("a", self.session("a").epoch));
    }

    /// Lets time pass, and does what the reaper does.
    fn pass(&mut self, ms: u64) {
        self.now += ms;
        for _ in 0..3 {
            let (jobs, sessions) = self.registry.retirable(self.now, 100);
            self.done(Kind::Retire(Retire {
                jobs: jobs.into_iter().map(|job| job.0).collect(),
                sessions: sessions.into_iter().map(String::from).collect(),
                batches: Vec::new(),
            }));
        }
    }

    fn kinds(&self) -> Vec<&str> {
        let state = self.registry.session_state(&sid("a")).into_iter();
        let objects = state.flat_map(|it| &it.objects);
        objects.map(|it| it.kind.as_str()).collect()
    }

    #[track_caller]
    fn assert_refused_until_use(&mut self) {
        for code in [WRITE, WRITE, "SELECT 1", "SET a=b"] {
            assert_eq!(self.error_of("alice", code), RESET, "{code}");
        }
        assert_eq!(self.error_of("alice", "USE sales"), "");
        assert_eq!(self.error_of("alice", WRITE), "");
    }
}

#[test]
fn an_expired_session_reopens_with_its_state_for_a_day() {
    let mut bench = with_state();
    bench.expire();
    bench.pass(DAY_MS - 1);
    assert!(bench.registry.is_only_remembered(bench.session("a")));
    assert_eq!(bench.error_of("alice", WRITE), "");
    assert_eq!(bench.kinds(), ["schema", "view"]);
    assert_eq!(bench.session("a").epoch, 2);
}

#[test]
fn after_a_day_only_the_names_of_the_views_remain_and_statements_are_refused_until_use() {
    for has_reaper in [true, false] {
        let mut bench = with_state();
        bench.expire();
        if has_reaper {
            bench.pass(100 * DAY_MS);
            assert_eq!(bench.kinds(), ["lost view"]);
        } else {
            bench.now += DAY_MS;
        }
        bench.assert_refused_until_use();
        assert_eq!(bench.kinds(), ["lost view"]);
    }
}

#[test]
fn another_user_does_not_get_the_state_of_an_expired_session() {
    let mut bench = with_state();
    bench.expire();
    assert_eq!(bench.error_of("bob", WRITE), "");
    assert_eq!(bench.kinds(), ["lost view"]);
    bench.assert_refused_until_use();
}

#[test]
fn a_close_or_a_new_session_discards_the_state_and_ends_the_refusals() {
    for days in [0, 2] {
        for kind in [
            Kind::CloseSession(CloseSession {
                session_id: "a".to_owned(),
                by_its_user: true,
                ..CloseSession::default()
            }),
            reopen("a", "spark-new"),
        ] {
            let mut bench = with_state();
            bench.expire();
            bench.pass(days * DAY_MS);
            bench.done(kind);
            assert_eq!(bench.kinds(), [""; 0]);
            assert_eq!(bench.error_of("alice", WRITE), "");
        }
    }
}

#[test]
fn a_client_that_needs_the_server_of_an_expired_session_leaves_it_its_state() {
    let mut bench = with_state();
    bench.expire();
    bench.done(Kind::CreateSession(CreateSession {
        reopen: true,
        is_implicit: true,
        ..create_session("a", "spark-new")
    }));
    assert_eq!(bench.kinds(), ["schema", "view"]);
}

#[test]
fn each_loss_of_the_schema_is_followed_by_refusals_until_use() {
    let losses: [fn(&mut Bench); 6] = [
        |bench| {
            bench.done(close("a"));
            bench.done(closed("a", 1));
        },
        |bench| {
            bench.expire();
            bench.done(close("a"));
        },
        |bench| drop(bench.done(fail("a", 1, "ANY"))),
        |bench| {
            bench.done(Kind::ResetSession(move_to(OTHER)));
            bench.open_a(true, "schema: it was dropped", false);
        },
        |bench| {
            bench.done(Kind::ResetSession(move_to(OTHER)));
            bench.open_a(false, "", false);
        },
        |bench| {
            bench.expire();
            let mut new = Bench::new(Mode::Isolated, 2);
            new.register(&[1]);
            restores::restore(&mut new, &bench.records(), restores::end(0));
            *bench = new;
        },
    ];
    for lose in losses {
        let mut bench = with_state();
        lose(&mut bench);
        bench.assert_refused_until_use();
    }
}

#[test]
fn only_a_use_that_succeeds_ends_the_refusals() {
    let mut bench = with_state();
    bench.done(fail("a", 1, "ANY"));
    assert_eq!(
        bench.error_of("alice", "USE sales"),
        RESET,
        "she is told first"
    );
    for end in [Failed, Succeeded] {
        assert_eq!(bench.error_of("alice", WRITE), RESET);
        let [chosen, write] = ["USE sales", WRITE].map(|code| bench.begin("alice", code));
        bench.end_as(chosen, end);
        assert_eq!(
            bench.jobs(start(&[write])).len(),
            usize::from(end == Succeeded)
        );
    }
}

#[test]
fn the_loss_of_a_view_is_reported_once_and_its_name_is_kept() {
    let mut bench = with_state();
    let mut lost = change(2, &[1], &[3]);
    (lost.objects[0].kind, lost.objects[0].name) = ("lost".to_owned(), "view v".to_owned());
    bench.done(report_state(lost));
    bench.done(Kind::ResetSession(move_to(OTHER)));
    bench.open_a(true, "view v: only Spark has its definition", true);
    assert_eq!(bench.kinds(), ["schema", "lost view"]);
    assert_eq!(bench.error_of("alice", WRITE), RESET);
    assert_eq!(bench.error_of("alice", WRITE), "");
}

#[test]
fn a_session_without_state_is_removed_after_its_retention() {
    let mut bench = session_states::bench();
    assert_eq!(bench.error_of("alice", WRITE), "");
    bench.expire();
    bench.pass(10_000);
    assert!(bench.registry.session(&sid("a")).is_none());
}

#[test]
fn an_expired_session_keeps_nothing_before_all_nodes_know_the_rule() {
    let mut bench = with_state();
    bench.registry.records.feature_level = THIRD_LEVEL;
    bench.expire();
    assert_eq!(bench.kinds(), [""; 0]);
    assert_eq!(bench.error_of("alice", WRITE), RESET);
    assert_eq!(bench.error_of("alice", WRITE), "");
}
