//! Server groups: what `apply` checks, whatever the leader decides.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::UPLOAD_OBJECT;

use crate::cluster::backup_records::{Plan, restored_records};
use crate::tests::bench::*;
use crate::tests::tables::locks::{lock, sync};

const SUSPENDED: &str = "group/bi";

fn put_group(name: &str, max: u32, sharing: Sharing) -> Kind {
    Kind::PutServerGroup(PutServerGroup {
        name: name.to_owned(),
        settings: Some(ServerGroupSettings {
            max,
            slots: 2,
            sharing: sharing.into(),
            ..ServerGroupSettings::default()
        }),
        ..PutServerGroup::default()
    })
}

fn put_pool_in(name: &str, max_running: u32, group: &str) -> Kind {
    put_pool(PoolRecord {
        server_group: group.to_owned(),
        ..pool(name, max_running)
    })
}

/// Two nodes, and the group `bi` of the pool `reports`: at most two servers with two slots each.
fn bench_in(mode: Mode) -> Bench {
    let mut bench = Bench::new(mode, 8);
    bench.register(&[1, 2]);
    bench.done(put_group("bi", 2, Sharing::Auto));
    bench.done(put_pool_in("reports", 0, "bi"));
    bench
}

pub(crate) fn bench() -> Bench {
    bench_in(Mode::Isolated)
}

fn decision(action: ServerAction, server: &str) -> ScaleServerGroup {
    ScaleServerGroup {
        server_group: "bi".to_owned(),
        revision: 1,
        action: action.into(),
        server: server.to_owned(),
        reason: "why".to_owned(),
        desired_servers: 1,
    }
}

fn scale(action: ServerAction, server: &str) -> Kind {
    Kind::ScaleServerGroup(decision(action, server))
}

fn launch() -> Kind {
    scale(ServerAction::Started, "")
}

fn lose(id: &str) -> Kind {
    Kind::EndServer(EndServer {
        id: id.to_owned(),
        reason: "killed".to_owned(),
        lost: true,
        ..EndServer::default()
    })
}

pub(crate) fn in_bi(id: &str, server: &str) -> CreateSession {
    CreateSession {
        server: server.to_owned(),
        server_group: "bi".to_owned(),
        ..create_session(id, &format!("spark-{id}"))
    }
}

impl Bench {
    pub(crate) fn add_ready_server(&mut self) {
        self.done(launch());
        let mut server = self
            .registry
            .server(&format!("bi-{}", self.registry.records.last_server))
            .unwrap()
            .clone();
        server.set_state(ServerState::Ready);
        server.launch = Some(Launch {
            launch_hash: "old".to_owned(),
            ..Launch::default()
        });
        (server.warm, server.revision) = (true, server.revision + 1);
        self.done(Kind::PutServer(PutServer {
            server: Some(Box::new(server)),
        }));
    }

    fn open_with_state(&mut self, id: &str) {
        let session = self.session(id);
        self.done(Kind::OpenSession(OpenSession {
            keeps_state: true,
            ..open_session(id, session.epoch, &session.spark_session_id)
        }));
    }

    fn add_session(&mut self, id: &str, server: &str) {
        self.done(Kind::CreateSession(in_bi(id, server)));
        self.open_with_state(id);
    }

    fn placing(&self, id: &str, server: &str) -> Kind {
        Kind::PlaceSession(PlaceSession {
            session_id: id.to_owned(),
            epoch: self.session(id).epoch,
            server: server.to_owned(),
        })
    }

    /// Submits a statement to the pool `reports`.
    fn report(&mut self, session: &str, only_reads: bool) -> u64 {
        let submit = Submit {
            only_reads,
            ..self.next_submit(session, "reports")
        };
        self.accept(submit).job
    }

    fn hand_off(&mut self, id: &str, to: &str, left_behind: &[u64]) {
        let session = self.session(id);
        self.done(Kind::ResetSession(ResetSession {
            session_id: id.to_owned(),
            epoch: session.epoch,
            old_spark_session_id: session.spark_session_id.clone(),
            new_spark_session_id: format!("{id} on {to}"),
            server: to.to_owned(),
            is_drain: true,
            left_behind: left_behind.to_vec(),
            ..ResetSession::default()
        }));
    }

    fn add_object(&mut self, id: &str, kind: &str) {
        let change = SessionStateChange {
            spark_session_id: self.session(id).spark_session_id.clone(),
            last: 1,
            objects: vec![SessionObject {
                number: 1,
                kind: kind.to_owned(),
                ..SessionObject::default()
            }],
            ..SessionStateChange::default()
        };
        self.done(Kind::NoteSessionState(NoteSessionState {
            session_id: id.to_owned(),
            change: Some(change),
        }));
    }

    fn waiting_in_bi(&self) -> u32 {
        self.registry
            .demand_of_group("bi")
            .map(|it| it.1.waiting)
            .sum()
    }
}

/// The session `a` is open on the server `bi-1`.
fn with_open_session() -> Bench {
    let mut bench = bench();
    bench.add_ready_server();
    bench.add_session("a", "bi-1");
    bench
}

#[test]
fn a_lost_server_counts_toward_the_group_maximum_until_it_is_removed() {
    let mut bench = bench();
    let stale = ScaleServerGroup {
        revision: 0,
        ..decision(ServerAction::Started, "")
    };
    bench.rejects(Kind::ScaleServerGroup(stale), RejectionCode::StaleServer);
    bench.add_ready_server();
    bench.add_ready_server();
    bench.done(lose("bi-1"));
    bench.rejects(launch(), RejectionCode::ServerGroupFull);
    bench.done(remove_server("bi-1", false));
    bench.add_ready_server();
    let replace = Kind::ReplaceServers(ReplaceServers {
        server_group: "bi".to_owned(),
        force: false,
    });
    assert!(bench.changed(replace.clone()) && !bench.changed(replace));
    bench.done(launch());
    assert_eq!(
        bench.code(launch()),
        RejectionCode::ServerGroupFull,
        "one above max"
    );
}

#[test]
fn a_session_is_listed_as_leaving_while_its_move_is_pending() {
    let mut bench = with_open_session();
    bench.add_ready_server();
    bench.add_session("b", "bi-1");
    let leaving = |bench: &Bench, later_ms: u64| -> String {
        let sessions = bench.registry.leaving_sessions(bench.now + later_ms);
        sessions.map(|it| it.session_id.as_str()).collect()
    };
    bench.done(bench.placing("a", "bi-2"));
    assert_eq!([0, 3_600_000].map(|it| leaving(&bench, it)), ["a", ""]);
    bench.hand_off("a", "bi-2", &[]);
    assert_eq!(leaving(&bench, 0), "");
    bench.done(scale(ServerAction::Drained, "bi-1"));
    assert_eq!(leaving(&bench, 0), "b");
}

#[test]
fn drivers_are_spread_over_the_nodes() {
    let mut bench = bench();
    bench.done(launch());
    bench.done(launch());
    let controllers = bench
        .registry
        .servers()
        .map(|it| bench.registry.controller_of(it));
    assert_eq!(controllers.collect::<Vec<_>>(), [Some(1), Some(2)]);
}

#[test]
fn a_server_is_stopped_only_when_no_longer_in_use() {
    let mut bench = with_open_session();
    bench.add_ready_server();
    let write = bench.report("a", false);
    bench.done(scale(ServerAction::Drained, "bi-1"));
    bench.rejects(
        Kind::CreateSession(in_bi("b", "bi-1")),
        RejectionCode::UnknownServer,
    );
    let end = || scale(ServerAction::Ended, "bi-1");
    bench.rejects(end(), RejectionCode::NotIdle);
    bench.hand_off("a", "bi-2", &[write]);
    bench.rejects(end(), RejectionCode::NotIdle);
    bench.done(Kind::Finish(Finish {
        leaves_orphan: true,
        ..finish(write, 2, StatementState::Failed)
    }));
    bench.done(sync("bi-1", 1, [lock("t", false)]));
    bench.rejects(end(), RejectionCode::NotIdle);
    bench.done(sync("bi-1", 2, []));
    assert_eq!(bench.registry.slots_taken("bi-1"), 1);
    bench.done(end());
    assert_eq!(
        bench.registry.slots_taken("bi-1"),
        0,
        "a kept slot delays nothing"
    );
}

#[test]
fn queries_are_retried_one_at_a_time_after_their_server_is_lost() {
    let mut bench = with_open_session();
    bench.add_ready_server();
    bench.add_session("b", "bi-1");
    let (first, second, queued) = (
        bench.report("a", true),
        bench.report("b", true),
        bench.report("a", false),
    );
    bench.done(lose("bi-1"));
    assert_eq!(bench.waiting_in_bi(), 3);
    for id in ["a", "b"] {
        assert!(bench.session(id).is_suspended());
        bench.done(bench.placing(id, "bi-2"));
        bench.open_with_state(id);
    }
    assert_eq!(bench.jobs(start(&[first, second, queued])), [first, queued]);
    bench.done(lose("bi-2"));
    assert_eq!(
        [first, queued].map(|it| bench.error_class(it)),
        ["LIBRA_OUTCOME_UNKNOWN"; 2]
    );
    assert!(bench.error_message(first).contains("both attempts"));
    assert_eq!(
        (bench.state(second), bench.waiting_in_bi()),
        (StatementState::Running, 1)
    );
}

#[test]
fn a_retry_waits_at_most_a_minute_behind_one_that_does_not_end() {
    for (level, is_bounded) in [(3, false), (4, true)] {
        let mut bench = with_open_session();
        bench.registry.records.feature_level = level;
        bench.add_ready_server();
        let (endless, short) = (bench.report("a", true), bench.report("a", true));
        bench.done(lose("bi-1"));
        bench.done(bench.placing("a", "bi-2"));
        bench.open_with_state("a");
        assert_eq!(bench.jobs(start(&[endless, short])), [endless]);

        let limit = bench.statement(endless).started_at_ms + 60_000;
        assert_eq!(bench.registry.overdue(limit - 1, 9), []);
        let overdue = bench.registry.overdue(limit, 9);
        assert_eq!(overdue.iter().any(|it| it.0 == short), is_bounded);
        bench.now = limit;
        assert!(bench.jobs(time_out(&[short])).is_empty(), "nothing ends");
        assert_eq!(bench.registry.overdue(limit, 9), []);
        assert_eq!(bench.jobs(start(&[short])) == [short], is_bounded);
    }
}

#[test]
fn a_query_lost_after_a_move_is_retried_unless_the_session_state_changed() {
    for has_changed in [false, true] {
        let mut bench = with_open_session();
        bench.add_ready_server();
        let (query, write) = (bench.report("a", true), bench.report("a", false));
        bench.hand_off("a", "bi-2", &[query, write]);
        bench.open_with_state("a");
        if has_changed {
            bench.add_object("a", "schema");
        }
        bench.done(lose("bi-1"));
        assert_eq!(bench.error_class(write), "LIBRA_OUTCOME_UNKNOWN");
        assert_eq!(bench.jobs(start(&[query])).is_empty(), has_changed);
    }
}

#[test]
fn statements_create_no_server_demand_while_their_pool_is_at_its_limit() {
    let mut bench = bench();
    bench.done(put_pool_in("reports", 1, "bi"));
    let jobs = [("a", "bi-1"), ("b", "bi-2")].map(|(session, server)| {
        bench.add_ready_server();
        bench.add_session(session, server);
        bench.report(session, true)
    });
    assert!(bench.jobs(start(&jobs[1..])).is_empty());
    assert_eq!(bench.waiting_in_bi(), 0);
    bench.done(ends(jobs[0], StatementState::Succeeded));
    assert_eq!(bench.waiting_in_bi(), 1);
    bench.done(crate::tests::pools::pauses::pause("reports", true));
    assert_eq!(bench.waiting_in_bi(), 0);
}

#[test]
fn queued_statements_get_the_spark_error_after_three_failed_server_launches() {
    let mut bench = bench();
    bench.done(Kind::CreateSession(in_bi("a", SUSPENDED)));
    let job = bench.report("a", false);
    for number in 1..=3 {
        assert_eq!(bench.state(job), StatementState::Queued);
        bench.done(launch());
        let (id, reason) = (format!("bi-{number}"), "too little memory".to_owned());
        bench.done(Kind::EndServer(EndServer {
            id,
            reason,
            error: Some(error("ANY")),
            ..EndServer::default()
        }));
    }
    assert!(bench.error_message(job).ends_with("too little memory"));
    assert!(bench.session("a").is_suspended());
    bench.add_ready_server();
    assert_eq!(
        bench.registry.server_group("bi").unwrap().failed_starts,
        None
    );
}

#[test]
fn a_session_stays_in_the_group_of_its_first_pool() {
    let mut bench = bench();
    bench.add_ready_server();
    bench.open("a", "spark-a");
    bench.open("b", "spark-b");
    bench.rejects(bench.placing("b", "bi-1"), RejectionCode::UnknownServer);
    let job = bench.report("a", true);
    assert_eq!(bench.statement(job).server, SUSPENDED);
    bench.rejects(submit("a", "other"), RejectionCode::OtherServerGroup);
    let remove = || {
        Kind::RemoveServerGroup(RemoveServerGroup {
            name: "bi".to_owned(),
        })
    };
    assert_eq!(bench.refused(remove()).allowed, ["reports"]);
    bench.done(put_pool_in("reports", 0, ""));
    let later = bench.report("a", true);
    bench.rejects(remove(), RejectionCode::ServerGroupInUse);
    bench.done(Kind::CancelStatements(CancelStatements {
        reason: String::new(),
        jobs: vec![job, later],
    }));
    bench.done(remove());
    assert_eq!(bench.session("a").state(), SessionState::Closed);
    assert!(bench.registry.server("bi-1").unwrap().draining);
}

#[test]
fn a_user_with_session_state_is_refused_until_a_use_after_the_pool_changes_groups() {
    let mut bench = bench_in(Mode::Shared);
    bench.open("default", "spark");
    bench.done(Kind::Submit(Submit {
        changes_session: true,
        ..submit_to("default", "narrow", "use")
    }));
    bench.done(Kind::CreateSession(in_bi("default.bi", SUSPENDED)));
    let in_other_pool = bench.report("default.bi", false);
    assert_eq!(bench.state(in_other_pool), StatementState::Queued);
    bench.done(put_pool_in("narrow", 0, "bi"));
    let jobs =
        ["first", "second"].map(|it| bench.accept(submit_to("default.bi", "narrow", it)).job);
    for job in jobs {
        assert_eq!(bench.error_class(job), "LIBRA_SESSION_RESET");
    }
    let chooses = bench.accept(Submit {
        session_change: SessionChange::Schema.into(),
        ..submit_to("default.bi", "narrow", "third")
    });
    assert_eq!(chooses.state(), StatementState::Queued);
}

#[test]
fn a_suspended_client_session_survives_16_idle_hours() {
    let mut bench = bench_in(Mode::Shared);
    bench.add_ready_server();
    let call = || {
        Kind::CreateSession(CreateSession {
            needs_server: true,
            client: Some(Box::default()),
            ..in_bi("a", "bi-1")
        })
    };
    bench.done(call());
    bench.open_with_state("a");
    bench.add_object("a", UPLOAD_OBJECT);
    bench.hand_off("a", SUSPENDED, &[]);
    bench.now += 16 * 3_600_000;
    assert_eq!(bench.registry.idle_sessions(bench.now), []);
    bench.done(Kind::TouchSession(TouchSession {
        session_id: "a".to_owned(),
        thrift_connection: None,
    }));
    assert!(
        !bench.session("a").has_waiting_call(bench.now),
        "a keep-alive wakes nothing"
    );
    bench.done(call());
    assert!(bench.session("a").has_waiting_call(bench.now));
    bench.done(close("a"));
    let uploads = bench
        .registry
        .server_group("bi")
        .unwrap()
        .released_uploads
        .first()
        .cloned();
    let take = Kind::TakeUploads(TakeUploads {
        server_group: "bi".to_owned(),
        uploads,
    });
    assert!(bench.changed(take.clone()) && !bench.changed(take));
}

#[test]
fn servers_become_outdated_only_after_all_nodes_have_the_new_plugin() {
    let mut bench = bench();
    bench.add_ready_server();
    for proposer_node in [1, 2] {
        let proposal = bench.command(Kind::NoteLaunchHash(NoteLaunchHash {
            hash: "new".to_owned(),
        }));
        bench.apply_command(&Command {
            proposer_node,
            ..proposal
        });
        let server = bench.registry.server("bi-1").unwrap();
        assert_eq!(
            bench
                .registry
                .why_outdated(server, &server.conf, 0, bench.now)
                .is_some(),
            proposer_node == 2
        );
    }
}

#[test]
fn new_launch_settings_of_a_group_replace_only_its_own_servers() {
    let mut bench = bench();
    bench.add_ready_server();
    for (hash, is_outdated) in [
        ("old big=new", false),
        ("old bi=new", true),
        ("new bi=old", false),
    ] {
        for node in bench.registry.records.nodes.values_mut() {
            hash.clone_into(&mut node.launch_hash);
        }
        let server = bench.registry.server("bi-1").unwrap();
        let why = bench
            .registry
            .why_outdated(server, &server.conf, 0, bench.now);
        assert_eq!(why.is_some(), is_outdated, "{hash}");
    }
}

#[test]
fn an_outdated_server_reports_why_it_needs_replacement() {
    let mut bench = with_open_session();
    let job = bench.report("a", true);
    bench.done(ends_unknown(job));
    let server = bench.registry.server("bi-1").unwrap();
    let why = |conf, max_age_ms, age_ms| {
        bench
            .registry
            .why_outdated(server, conf, max_age_ms, bench.now + age_ms)
    };
    assert_eq!(why(&server.conf, 60_000, 59_000), None);
    assert!(
        why(&server.conf, 60_000, 60_000)
            .unwrap()
            .contains("max-age-hours")
    );
    assert!(why(&server.conf, 0, 300_000).unwrap().contains("tasks"));
    let other = [("spark.cores.max".to_owned(), "2".to_owned())].into();
    assert!(why(&other, 0, 0).unwrap().contains("settings"));
}

#[test]
fn an_exclusive_group_rejects_sessions_at_its_server_limit() {
    let mut bench = bench();
    bench.done(put_group("etl", 1, Sharing::ServerPerSession));
    let create = |id: &str| {
        Kind::CreateSession(CreateSession {
            server_group: "etl".to_owned(),
            ..exclusive_session(id, id)
        })
    };
    bench.done(create("a"));
    assert_eq!(bench.registry.slots_of("session/a"), 2);
    bench.rejects(create("b"), RejectionCode::ServerGroupFull);
}

#[test]
fn the_history_of_a_group_stays_small() {
    let mut bench = bench();
    bench.add_ready_server();
    for step in 0..300 {
        bench.now += if step < 200 { 3_600_000 } else { 100 };
        bench.done(Kind::ScaleServerGroup(ScaleServerGroup {
            desired_servers: step % 7,
            ..decision(ServerAction::Drained, "bi-1")
        }));
    }
    let group = bench.registry.server_group("bi").unwrap();
    assert_eq!((group.changes.len(), group.samples.len()), (100, 26));
    assert_eq!(
        [
            group.samples[24].desired_servers,
            group.samples[25].desired_servers
        ],
        [6, 299 % 7]
    );
}

#[test]
fn a_session_reports_a_reset_if_it_was_closed_while_suspended() {
    let mut bench = with_open_session();
    bench.done(Kind::Submit(Submit {
        changes_session: true,
        ..submit_to("a", "reports", "use")
    }));
    bench.done(ends(1, StatementState::Succeeded));
    bench.hand_off("a", SUSPENDED, &[]);
    let plan = Plan {
        now: bench.now,
        servers: &[],
        unreachable: &[],
        seed: &[7; 16],
    };
    let fresh = bench_in(Mode::Isolated).registry.records;
    let (restored, _) = restored_records(&fresh, bench.registry.records.clone(), &plan).unwrap();
    assert!(restored.sessions["a"].is_suspended() && restored.sessions["a"].lost_state.is_some());
    bench.done(close("a"));
    let create_if_missing = Some(Box::new(in_bi("a", SUSPENDED)));
    bench.done(Kind::Submit(Submit {
        create_if_missing,
        ..submit_to("a", "reports", "insert")
    }));
    assert_eq!(bench.error_class(2), "LIBRA_SESSION_RESET");
}

#[test]
fn a_client_stays_in_its_server_group_after_its_pool_is_deleted() {
    let mut bench = bench();
    let client = Some(Box::new(ClientSession {
        pool: "reports".to_owned(),
        ..ClientSession::default()
    }));
    bench.done(Kind::CreateSession(CreateSession {
        client,
        ..in_bi("a", SUSPENDED)
    }));
    bench.done(delete_pool("reports"));
    let job = bench.report("a", true);
    assert_eq!(bench.statement(job).server, SUSPENDED);
}

#[test]
fn simultaneous_server_failures_count_as_one_failed_start() {
    let mut bench = bench();
    bench.done(launch());
    bench.done(launch());
    bench.now += 1_000;
    bench.done(lose("bi-1"));
    bench.done(lose("bi-2"));
    assert_eq!(
        bench
            .registry
            .server_group("bi")
            .unwrap()
            .failed_starts
            .as_ref()
            .unwrap()
            .count,
        1
    );
}

#[test]
fn autoscaling_cannot_undrain_a_server_that_an_operator_drained() {
    let mut bench = bench();
    bench.add_ready_server();
    bench.done(scale(ServerAction::Drained, "bi-1"));
    bench.done(scale(ServerAction::Undrained, "bi-1"));
    bench.done(super::fixed_servers::change("bi-1", None, Some(true)));
    bench.rejects(
        scale(ServerAction::Undrained, "bi-1"),
        RejectionCode::StaleServer,
    );
}

#[test]
fn replacing_a_server_cancels_a_streaming_query_only_if_forced() {
    for force in [false, true] {
        let mut bench = with_open_session();
        bench.done(Kind::Submit(Submit {
            forwarded: Some(Box::new(Forwarded {
                starts_stream: true,
                ..Forwarded::default()
            })),
            ..submit_to("a", "reports", "stream")
        }));
        bench.done(Kind::ReplaceServers(ReplaceServers {
            server_group: "bi".to_owned(),
            force,
        }));
        assert_eq!(
            bench.statement(1).cancel_requested_at_ms,
            0,
            "it runs until the next server is warm"
        );
        bench.done(scale(ServerAction::Drained, "bi-1"));
        assert_eq!(bench.statement(1).cancel_requested_at_ms > 0, force);
    }
}
