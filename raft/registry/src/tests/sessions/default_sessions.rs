//! The session `default` at each sharing level.

use libra_proto::registry::Sharing::{PerUser, Shared};
use libra_proto::registry::StatementState::{Running, Succeeded};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::bench::*;
use crate::tests::cluster::restores;

const RESET: &str = "LIBRA_SESSION_RESET";

fn bench(value: Sharing) -> Bench {
    let mut bench = Bench::new(Mode::Shared, 8);
    bench.change_settings(|it| it.client_sessions = 2);
    bench.set_sharing("default", value);
    bench
}

/// A statement to `default`, as the service sends it if it knows this level.
fn to_default(value: Sharing, user: &str, code: &str, number: u64) -> Kind {
    let ids = [format!("default@{user}"), "default".to_owned()];
    let [own, shared] = ids.each_ref().map(String::as_str);
    let (id, other) = if value == PerUser {
        (own, shared)
    } else {
        (shared, own)
    };
    let create = CreateSession {
        user: user.to_owned(),
        ..create_session(id, &format!("spark-{number}"))
    };
    Kind::Submit(Submit {
        user: user.to_owned(),
        changes_session: code.starts_with("USE"),
        session_change: libra_proto::sql::session_change(code).into(),
        other_default: other.to_owned(),
        create_if_missing: Some(Box::new(create)),
        ..submit_to(id, "default", &format!("op-{number}"))
    })
}

impl Bench {
    fn set_sharing(&mut self, name: &str, level: Sharing) {
        self.done(Kind::PutServerGroup(PutServerGroup {
            name: name.to_owned(),
            settings: Some(ServerGroupSettings {
                has_addresses: !level.is_exclusive(),
                sharing: level.into(),
                ..ServerGroupSettings::defaults()
            }),
            revision: self.registry.server_group(name).map_or(0, |it| it.revision),
            from_file: false,
        }));
    }

    /// Sends a statement to `default`, and starts it unless it has failed. Returns its number.
    fn begin_in_default(&mut self, user: &str, code: &str) -> u64 {
        let (value, number) = (
            self.registry.sharing("default"),
            self.registry.applied_index(),
        );
        let statement = self
            .submitted(to_default(value, user, code, number))
            .statement
            .unwrap();
        let session = self.session(&statement.session_id).clone();
        self.done(open(
            &session.session_id,
            session.epoch,
            &session.spark_session_id,
        ));
        self.done(start(&[statement.job]));
        statement.job
    }

    /// Runs a statement in `default`. Returns its error class; empty if it has succeeded.
    fn in_default(&mut self, user: &str, code: &str) -> String {
        let job = self.begin_in_default(user, code);
        if self.state(job) != Running {
            return self.error_class(job).to_owned();
        }
        let epoch = self.session(&self.statement(job).session_id).epoch;
        self.done(Kind::Finish(finish(job, epoch, Succeeded)));
        String::new()
    }

    /// Does what the reaper and the owners do. Returns the ids of the sessions that were closed.
    fn reap(&mut self) -> Vec<String> {
        let idle = self.registry.idle_sessions(self.now).into_iter();
        let idle: Vec<String> = idle.map(|(id, _)| id.into()).collect();
        for id in &idle {
            self.done(close(id));
            self.done(closed(id, self.session(id).epoch));
        }
        for _ in 0..2 {
            let (jobs, sessions) = self.registry.retirable(self.now, 100);
            self.done(Kind::Retire(Retire {
                jobs: jobs.into_iter().map(|job| job.0).collect(),
                sessions: sessions.into_iter().map(String::from).collect(),
                batches: Vec::new(),
            }));
        }
        idle
    }
}

#[test]
fn users_with_session_state_are_refused_until_use_after_the_sharing_level_changes() {
    for (before, after) in [(Shared, PerUser), (PerUser, Shared)] {
        for days in [0, 30] {
            let mut bench = bench(before);
            assert_eq!(bench.in_default("ann", "USE sales"), "");
            bench.set_sharing("default", after);
            assert_eq!(bench.reap().len(), 1);
            bench.now += days * 86_400_000;
            bench.reap();
            assert_eq!(bench.in_default("bob", "SELECT 1"), "", "he had no state");
            assert_eq!(bench.in_default("ann", "INSERT OVERWRITE t"), RESET);
            assert_eq!(bench.in_default("ann", "INSERT OVERWRITE t"), RESET);
            assert_eq!(bench.in_default("ann", "USE sales"), "");
            assert_eq!(bench.in_default("ann", "INSERT OVERWRITE t"), "");
        }
    }
}

#[test]
fn an_accepted_statement_is_not_cancelled_when_the_sharing_level_changes() {
    for (before, after) in [(Shared, PerUser), (PerUser, Shared)] {
        let mut bench = bench(before);
        let job = bench.begin_in_default("ann", "USE sales");
        bench.set_sharing("default", after);
        let late = to_default(before, "ann", "SELECT 1", 99);
        bench.rejects(late, RejectionCode::ModeShared);
        assert_eq!(bench.reap(), [""; 0]);
        assert_eq!(bench.statement(job).cancel_requested_at_ms, 0);
        assert_eq!(bench.in_default("ann", "SELECT 1"), RESET);
        bench.set_sharing("default", before);
        assert_eq!(
            bench.in_default("ann", "SELECT 1"),
            RESET,
            "her USE applies again"
        );
    }
}

#[test]
fn a_per_user_default_session_expires_when_idle() {
    let mut bench = bench(PerUser);
    bench.rejects(create("default", "shared"), RejectionCode::ModeShared);
    assert_eq!(bench.in_default("ann", "USE sales"), "");
    assert_eq!(bench.in_default("bob", "SELECT 1"), "");
    let third = to_default(PerUser, "eve", "SELECT 1", 99);
    bench.rejects(third, RejectionCode::TooManyClientSessions);
    bench.now += 5_000;
    assert_eq!(bench.reap(), ["default@ann", "default@bob"]);
    bench.now += 30 * 86_400_000;
    bench.reap();
    assert!(bench.registry.session(&sid("default@bob")).is_none());
    assert_eq!(bench.in_default("bob", "SELECT 1"), "");
    assert_eq!(bench.in_default("ann", "INSERT OVERWRITE t"), RESET);
}

#[test]
fn a_server_group_inherits_the_default_sharing_level_unless_it_sets_one() {
    let mut bench = bench(Shared);
    bench.set_sharing("bi", Sharing::Auto);
    bench.set_sharing("etl", Shared);
    let ids = [
        "default.bi",
        "default.bi@ann.lee",
        "default.etl",
        "default.etl@ann.lee",
        "default@ann.etl",
    ];
    let superseded = |bench: &Bench| ids.map(|id| bench.registry.is_superseded(id));
    assert_eq!(superseded(&bench), [false, true, false, true, true]);
    bench.set_sharing("default", PerUser);
    assert_eq!(superseded(&bench), [true, false, false, true, false]);
}

/// Ann has a server of her own, and a client on it.
fn bench_with_guest() -> Bench {
    let mut bench = bench(Sharing::ServerPerUser);
    let server = libra_proto::types::exclusive_name("default@ann");
    bench.done(Kind::CreateSession(exclusive_session("default@ann", "x")));
    bench.done(Kind::CreateSession(CreateSession {
        server,
        client: Some(Box::default()),
        idle_timeout_ms: 0,
        ..create_session("notebook@ann", "spark-guest")
    }));
    bench
}

#[test]
fn a_per_user_server_is_not_idle_while_a_client_uses_it() {
    let mut bench = bench_with_guest();
    bench.now += 86_400_000;
    assert_eq!(bench.registry.idle_sessions(bench.now).len(), 0);
    assert_eq!(
        bench.registry.abandoned_client(None, bench.now).as_deref(),
        Some("notebook@ann")
    );
    bench.done(close("notebook@ann"));
    assert_eq!(bench.registry.idle_sessions(bench.now).len(), 1);
}

#[test]
fn a_default_session_on_a_shared_server_expires_once_users_get_own_servers() {
    let mut bench = bench(PerUser);
    bench.done(Kind::CreateSession(create_session(
        "default@ann",
        "spark-1",
    )));
    assert_eq!(bench.registry.idle_sessions(bench.now).len(), 0);
    bench.set_sharing("default", Sharing::ServerPerUser);
    assert_eq!(bench.registry.idle_sessions(bench.now).len(), 1);
}

#[test]
fn a_restore_keeps_the_sessions_of_a_user_on_their_own_server() {
    let old = bench_with_guest();
    let mut new = bench(Sharing::ServerPerUser);
    new.register(&[1]);
    restores::restore(&mut new, &old.records(), restores::end(0));
    for id in ["default@ann", "notebook@ann"] {
        assert_eq!(new.session(id).server, "session/default@ann");
    }
}

/// A cluster whose group `default` has this level from a configuration file.
fn seeded(level: Sharing) -> Bench {
    let mut bench = Bench::new(Mode::Shared, 8);
    bench.register(&[1]);
    bench.put_default_group(level, 0, true);
    bench
}

impl Bench {
    fn put_default_group(&mut self, level: Sharing, slots: u32, from_file: bool) {
        let group = self.registry.server_group("default");
        let revision = group.map_or(0, |it| it.revision);
        self.done(Kind::PutServerGroup(PutServerGroup {
            name: "default".to_owned(),
            settings: Some(ServerGroupSettings {
                has_addresses: true,
                sharing: level.into(),
                slots,
                ..ServerGroupSettings::defaults()
            }),
            revision,
            from_file,
        }));
    }

    fn is_shared_without_command(&self) -> bool {
        let group = self.registry.server_group("default");
        group.unwrap().is_shared_without_command()
    }
}

#[test]
fn only_a_command_that_changes_the_sharing_level_chooses_it() {
    let mut bench = seeded(Shared);
    bench.put_default_group(Shared, 3, false);
    assert!(bench.is_shared_without_command());
    bench.put_default_group(PerUser, 3, false);
    bench.put_default_group(Shared, 3, false);
    bench.put_default_group(Shared, 4, false);
    assert!(!bench.is_shared_without_command());
}

#[test]
fn a_restore_makes_users_share_a_session_only_if_a_command_has_chosen_that() {
    for (old, expected) in [(seeded(Shared), PerUser), (bench(Shared), Shared)] {
        let mut new = seeded(PerUser);
        restores::restore(&mut new, &old.records(), restores::end(0));
        assert_eq!(new.registry.sharing("default"), expected);
        assert!(!new.is_shared_without_command());
    }
}
