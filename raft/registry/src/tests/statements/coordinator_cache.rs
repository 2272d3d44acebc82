//! Hits without Spark. Tests here and on real Spark name these attacks by number:
//!
//! | | way to a wrong answer | rule |
//! |---|---|---|
//! | 1, 2 | partitions come after the commit; Delta and Iceberg have no directory versions | revisions rise at the statement's end |
//! | 3 | a partition in another directory; a wildcard | no entry. A commit that announces another directory widens its writer |
//! | 4–6, 11 | batches, DDL, scripts, an analysis that writes, `reassign-owned` | writers of everything |
//! | 7, 8 | a write is visible before its end, or overlaps the confirming query | running writers block; the version is from `Submit` |
//! | 9, 10 | a lost server or a catalog writes late | the writer stays, *detached* |
//! | 12 | an outside writer | `tables.writers` and `maxStalenessSeconds` |
//! | 13, 22, 26 | no plug-in, an embedded catalog, other settings | the session's `environment` must be equal and not empty |
//! | 14–16 | the analysis reads a clock or a hidden table; midnight | the plug-in checks all texts; entries expire |
//! | 17–20 | the session's state differs, changes meanwhile, or is not known | it is in the cache key; in doubt there is no key |
//! | 21, 28, 29 | Livy's order; a lost file; a paused or forbidden pool | checked first |
//! | 23–25, 27 | `REVOKE`; another token of the user; a snapshot; a restore | revisions are replicated, access is in the cache key, a restore clears all entries |
//! | 30 | a flood of hits | hits have limits of their own |

use libra_proto::registry::StatementState::{Failed, Succeeded};
use libra_proto::registry::TableWriters;
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::sql::classify;
use libra_proto::types::JobId;

use crate::Registry;
use crate::cluster::backup_records::{Plan, restored_records};
use crate::tests::access::policies;
use crate::tests::batches;
use crate::tests::bench::*;
use crate::tests::pools::budgets;
use crate::tests::servers::server_groups;
use crate::tests::tables::{incomplete, locks};

const QUERY: &str = "SELECT * FROM t";
const INSERT: &str = "INSERT INTO u VALUES (1)";
const DIRECTORY: &str = "s3a://b/t/";
const VALID_FOR_MS: u64 = 3_600_000;

/// The sessions `a` and `b`. Job 1 has left a cache entry for [`QUERY`].
fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 10);
    bench.register(&[1]);
    bench.change_settings(|settings| {
        (settings.result_cache, settings.table_writers) = (true, TableWriters::Cluster.into())
    });
    bench.done(put_pool(PoolRecord {
        max_staleness_seconds: 60,
        ..pool("stale", 0)
    }));
    for id in ["a", "b"] {
        bench.done(create(id, &format!("spark-{id}")));
        bench.open_in(id, "environment");
    }
    assert!(!bench.hits() && bench.hits());
    bench
}

impl Bench {
    fn open_in(&mut self, id: &str, environment: &str) {
        let session = self.session(id);
        let mut open = open_session(id, session.epoch, &session.spark_session_id);
        open.keeps_state = true;
        open.incarnation.as_mut().unwrap().environment = environment.to_owned();
        self.done(Kind::OpenSession(open));
    }

    fn send_with(&mut self, code: &str, change: impl FnOnce(&mut Submit)) -> u64 {
        let cache = CacheLookup {
            query: code.to_owned(),
            ..CacheLookup::default()
        };
        let mut submit = Submit {
            code: code.to_owned(),
            only_reads: classify(code).only_reads(),
            cache: classify(code).is_query().then(|| cache.into()),
            allows_coordinator_cache: true,
            ..self.next_submit("a", "default")
        };
        change(&mut submit);
        self.accept(submit).job
    }

    fn send_to(&mut self, session: &str, code: &str) -> u64 {
        self.send_with(code, |it| it.session_id = session.to_owned())
    }

    /// The end that Spark reports. `USE` makes its text the session's state.
    fn success_of(&self, job: u64) -> Finish {
        let statement = self.statement(job);
        let mut finish = finish(job, self.session(&statement.session_id).epoch, Succeeded);
        finish.result.as_mut().unwrap().inline = "rows".into();
        let report = finish.cache.get_or_insert_default();
        report.key = "key".to_owned();
        report.entry_terms = Some(CacheEntryTerms {
            directories: vec![DIRECTORY.to_owned()],
            valid_for_ms: VALID_FOR_MS,
            refusal: String::new(),
            needs_staleness: statement.code.contains("private"),
        });
        finish.session_state = statement
            .code
            .starts_with("USE")
            .then(|| SessionStateChange {
                spark_session_id: statement.spark_session_id.clone(),
                last: job,
                objects: vec![SessionObject {
                    number: job,
                    kind: "schema".to_owned(),
                    value: statement.code.clone(),
                    ..SessionObject::default()
                }],
                ..SessionStateChange::default()
            });
        finish
    }

    /// Lets the statement succeed if it runs. Returns whether it was a hit.
    fn completes(&mut self, job: u64) -> bool {
        if self.state(job) == StatementState::Running {
            self.done(Kind::Finish(self.success_of(job)));
        }
        self.statement(job).is_coordinator_hit()
    }

    fn hits_with(&mut self, change: impl FnOnce(&mut Submit)) -> bool {
        let job = self.send_with(QUERY, change);
        self.completes(job)
    }

    fn hits_in(&mut self, session: &str, code: &str) -> bool {
        let job = self.send_to(session, code);
        self.completes(job)
    }

    fn hits(&mut self) -> bool {
        self.hits_in("a", QUERY)
    }

    /// The plug-in limits a write of `b` to a directory, and announces a change in another or the same one.
    fn narrows(&mut self, job: u64, directory: &str, changed: &str) {
        let attempt = format!("spark-b/{}/", self.statement(job).operation_id);
        let lock = Lock {
            attempt: attempt.clone(),
            changes: vec![changed.to_owned()],
            ..Lock::default()
        };
        self.done(Kind::SyncLocks(SyncLocks {
            owner: Some(LockOwner {
                process: "p".to_owned(),
                server: SERVER.to_owned(),
                sequence: job,
                locks: vec![lock],
                ..LockOwner::default()
            }),
            writes: vec![WriteRequest {
                attempt,
                directory: directory.to_owned(),
                ..WriteRequest::default()
            }],
        }));
    }

    fn newest(&self) -> &StatementRecord {
        self.statement(self.registry.records.last_job)
    }
}

#[test]
fn attacks_5_7_and_8_a_possible_write_invalidates_cache_entries() {
    for code in [
        INSERT,
        "DROP VIEW v",
        "CALL p()",
        "REFRESH TABLE t",
        "NOT KNOWN YET",
    ] {
        let mut bench = bench();
        let writer = bench.send_to("b", code);
        let overlapping = bench.send_to("a", QUERY);
        assert!(
            bench
                .newest()
                .coordinator_miss_reason()
                .unwrap()
                .starts_with("job-3 may be writing")
        );
        bench.done(fails(writer, Written::No));
        assert!(
            !bench.completes(overlapping) && !bench.hits() && bench.hits(),
            "{code}"
        );
    }
}

#[test]
fn attacks_1_and_3_a_write_invalidates_only_overlapping_directories() {
    for (directory, changed, is_spared) in [
        ("s3a://b/t2/", "s3a://b/t2/p=1/", true),
        ("s3a://b/t2/", DIRECTORY, false),
        (DIRECTORY, DIRECTORY, false),
        ("s3a://b/", "s3a://b/", false),
        ("s3a://b/t/p=1/", "s3a://b/t/p=1/", false),
    ] {
        let mut bench = bench();
        let writer = bench.send_to("b", INSERT);
        bench.narrows(writer, directory, changed);
        assert_eq!(bench.hits(), is_spared, "{directory}");
        bench.completes(writer);
        assert_eq!(bench.hits(), is_spared, "{directory}");
    }
}

#[test]
fn the_mark_of_an_incomplete_commit_ends_exact_and_stale_hits() {
    for pool in ["default", "stale"] {
        let mut bench = bench();
        bench.done(locks::sync("p", 1, [incomplete::commit(&[DIRECTORY])]));
        bench.done(Kind::RecordTermination(RecordTermination {
            process: "p".to_owned(),
            evidence: "any".to_owned(),
        }));
        assert!(!bench.hits_with(|it| it.pool = pool.to_owned()), "{pool}");
    }
}

#[test]
fn attack_4_the_staleness_limit_applies_while_a_batch_runs() {
    let mut bench = bench();
    let stale = |it: &mut Submit| it.pool = "stale".to_owned();
    let batch = batches::running(&mut bench);
    assert_eq!(bench.registry.cache_blockers(0)[0].writer, "batch-1");
    bench.now += 59_999;
    assert!(bench.hits_with(stale));
    assert_eq!(bench.newest().cache.as_ref().unwrap().age_ms, Some(59_999));
    bench.now += 1;
    assert!(!bench.hits_with(stale) && bench.hits_with(stale) && !bench.hits());
    bench.done(batches::end(batch, "d", None));
    assert!(!bench.hits_with(stale) && bench.hits_with(stale));
    assert_eq!(bench.newest().cache.as_ref().unwrap().age_ms, None);
    bench.change_settings(|it| it.set_table_writers(TableWriters::Plugin));
    assert!(!bench.hits_with(stale) && bench.hits_with(stale) && !bench.hits());
}

#[test]
fn the_staleness_limit_applies_if_a_server_runs_as_its_user() {
    let mut bench = bench();
    let in_pool = |pool: &'static str| {
        move |submit: &mut Submit| {
            submit.code = "SELECT * FROM private".to_owned();
            submit
                .cache
                .as_mut()
                .unwrap()
                .query
                .clone_from(&submit.code);
            submit.pool = pool.to_owned();
        }
    };
    assert!(!bench.hits_with(in_pool("default")) && !bench.hits_with(in_pool("default")));
    bench.now += 59_999;
    assert!(bench.hits_with(in_pool("stale")));
    bench.now += 1;
    assert!(!bench.hits_with(in_pool("stale")));
}

#[test]
fn attacks_9_and_10_the_cache_is_bypassed_while_a_lost_server_may_still_write() {
    let release = Kind::NoteWriter(NoteWriter {
        owner: SERVER.to_owned(),
        for_ms: 0,
    });
    for (stop, rest_ms) in [(orphan_stopped(3, 1), 600_000), (release, 0)] {
        let mut bench = bench();
        let writer = bench.send_to("b", INSERT);
        bench.done(Kind::Finish(Finish {
            error: Some(error("LIBRA_OUTCOME_UNKNOWN")),
            leaves_orphan: true,
            ..finish(writer, 1, Failed)
        }));
        bench.now += 700_000;
        assert!(!bench.hits() && !bench.hits());
        assert_eq!(
            bench.registry.cache_blockers(bench.now)[0].lost_with,
            SERVER
        );
        bench.done(stop);
        if rest_ms > 0 {
            bench.now += rest_ms - 1;
            assert!(!bench.hits() && !bench.hits());
            bench.now += 1;
        }
        assert!(!bench.hits() && bench.hits());
    }
}

#[test]
fn attack_10_caching_resumes_ten_minutes_after_a_commit_fails_on_a_live_server() {
    let mut bench = bench();
    let writer = bench.send_to("b", INSERT);
    bench.done(Kind::Finish(Finish {
        error: Some(error("LIBRA_OUTCOME_UNKNOWN")),
        ..finish(writer, 1, Failed)
    }));
    assert!(!bench.hits() && !bench.hits());
    bench.now += 600_000;
    assert!(!bench.hits() && bench.hits());
}

#[test]
fn attacks_13_and_26_a_hit_requires_the_same_server_environment() {
    for (environment, hits) in [
        ("environment", [true, true]),
        ("other", [false, true]),
        ("", [false, false]),
    ] {
        let mut bench = bench();
        bench.done(create("c", "spark-c"));
        bench.open_in("c", environment);
        assert_eq!([(); 2].map(|()| bench.hits_in("c", QUERY)), hits);
        assert!(bench.hits());
    }
}

#[test]
fn attack_16_a_cache_entry_expires() {
    let mut bench = bench();
    bench.now += VALID_FOR_MS;
    assert!(!bench.hits());
}

#[test]
fn attacks_17_to_19_a_hit_requires_the_same_known_session_state() {
    let mut bench = bench();
    let change = bench.send_to("a", "USE x");
    assert!(!bench.hits());
    bench.completes(change);
    let overlapped = bench.send_to("a", QUERY);
    assert!(!bench.hits_in("a", "USE y") && !bench.hits_in("a", "USE x"));
    assert!(!bench.completes(overlapped) && !bench.hits() && bench.hits());

    let [unreported, earlier_report] = ["USE y", "USE x"].map(|it| bench.send_to("a", it));
    bench.done(ends(unreported, Failed));
    bench.completes(earlier_report);
    assert!(!bench.hits() && !bench.hits());
    assert!(!bench.hits_in("a", "USE x") && bench.hits());
}

#[test]
fn attacks_21_24_28_and_29_an_ineligible_request_misses_the_cache() {
    let changes: [fn(&mut Submit); 7] = [
        |it| it.user = "bob".to_owned(),
        |it| it.access.get_or_insert_default().is_admin = true,
        |it| it.access.get_or_insert_default().groups = vec!["g".to_owned()],
        |it| it.allows_coordinator_cache = false,
        |it| it.code.push_str(" -- ${a}"),
        |it| it.unreadable_jobs = vec![1],
        |it| it.in_order = true,
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let mut bench = bench();
        bench.send_to("a", "SELECT * FROM slow");
        assert!(bench.hits() && !bench.hits_with(change), "{case}");
    }
}

#[test]
fn a_hit_bypasses_a_full_queue_but_not_a_paused_pool() {
    let mut bench = bench();
    let narrow = |it: &mut Submit| it.pool = "narrow".to_owned();
    for _ in 0..11 {
        bench.send_with("SELECT * FROM slow", narrow);
    }
    bench.rejects(
        Kind::Submit(bench.next_submit("a", "narrow")),
        RejectionCode::QueueFull,
    );
    assert!(bench.hits_with(narrow));

    let mut bench = self::bench();
    bench.done(Kind::PausePool(PausePool {
        name: "narrow".to_owned(),
        paused: true,
    }));
    assert!(!bench.hits() && bench.hits() && !bench.hits_with(narrow));
}

#[test]
fn attacks_25_and_27_cache_entries_survive_a_snapshot_but_not_a_backup_restore() {
    let mut bench = bench();
    let plan = Plan {
        now: bench.now,
        servers: &[],
        unreachable: &[],
        seed: &[0; 16],
    };
    let records = &bench.registry.records;
    let (restored, _) = restored_records(records, records.clone(), &plan).unwrap();
    assert!(
        restored
            .statements
            .values()
            .all(|it| it.cache_entry.is_none())
    );

    bench.change_settings(|it| it.set_authorization(AuthorizationMode::On));
    for hits in [false, true] {
        bench.registry = Registry::restore(bench.records()).unwrap();
        assert_eq!(bench.hits(), hits);
    }
}

#[test]
fn an_authorization_change_invalidates_cache_entries() {
    let mut bench = bench();
    bench.change_settings(|it| it.set_authorization(AuthorizationMode::On));
    let filter = policies::filter("eu");
    for change in [
        policies::change(PolicyAction::Create, &filter),
        policies::reassign(),
        crate::tests::access::owners::set(ObjectKind::Table, "c.s.t", "ann"),
        policies::change(PolicyAction::Drop, &filter),
        policies::node_with_ranger(2, Some("hive")),
        policies::poll("hive", 0, Some(7), ""),
    ] {
        bench.hits();
        assert!(bench.hits());
        assert!(bench.changed(change));
        assert!(!bench.hits());
    }
    let known_at_ms = bench.registry.ranger_copy().unwrap().stored_at_ms;
    assert!(bench.changed(policies::poll("hive", known_at_ms, None, "")));
    assert!(bench.hits(), "a poll without news");
}

#[test]
fn a_cache_hit_records_the_policies_of_the_original_query() {
    let mut bench = bench();
    let usage = |job, policies: &[&str]| StatementUsage {
        job,
        policies: policies.iter().map(|it| (*it).to_owned()).collect(),
        ..StatementUsage::default()
    };
    let statements = vec![usage(1, &["eu on t"]), usage(2, &[])];
    bench.done(Kind::RecordUsage(RecordUsage {
        statements,
        ..RecordUsage::default()
    }));
    assert!(bench.hits());
    for job in [2, 3] {
        assert_eq!(bench.statement(job).policies, ["eu on t"], "job {job}");
    }
}

#[test]
fn attack_30_cache_hits_do_not_evict_executed_statements_from_the_history() {
    let mut bench = bench();
    bench.hits_in("a", "SHOW TABLES");
    assert!((0..21).all(|_| bench.hits()));
    assert_eq!(
        bench.registry.retirable(bench.now, 100).0,
        [JobId(2), JobId(4)]
    );
    assert!(!bench.changed(retire(&[1])), "hits keep their cache entry");
}

#[test]
fn a_cached_statement_does_not_block_history_cleanup() {
    let bench = bench();
    assert_eq!(bench.registry.ended_in_use(), [JobId(1)].into());
    assert_eq!(bench.registry.first_unused_end(false), None);
    let hit_ms = bench.statement(2).completed_at_ms;
    assert_eq!(bench.registry.first_unused_end(true), Some(hit_ms));
}

#[test]
fn a_suspended_session_gets_cache_hits_without_a_server() {
    let mut bench = server_groups::bench();
    bench.change_settings(|settings| {
        (settings.result_cache, settings.table_writers) = (true, TableWriters::Cluster.into())
    });
    bench.add_ready_server();
    let connects = |bench: &mut Bench, id: &str| {
        ["SELECT 1", "USE x", QUERY].map(|code| {
            let job = bench.send_with(code, |submit| {
                (submit.session_id, submit.pool) = (id.to_owned(), "reports".to_owned())
            });
            bench.completes(job)
        })
    };
    for (id, hits) in [("a", [false; 3]), ("b", [false, false, true])] {
        bench.done(Kind::CreateSession(server_groups::in_bi(id, "bi-1")));
        bench.open_in(id, "environment");
        assert_eq!(connects(&mut bench, id), hits);
    }
    bench.done(Kind::CreateSession(server_groups::in_bi("c", "group/bi")));
    assert_eq!(connects(&mut bench, "c"), [true; 3]);
    assert_eq!(
        bench.registry.records.session_states["c"].objects[0].value,
        "USE x"
    );
    assert_eq!(bench.registry.last_use_ms(bench.session("c")), 0);
}

#[test]
fn a_cache_hit_gets_its_own_lineage_run() {
    let mut bench = bench();
    super::lineage::switch(&mut bench, true);
    assert!(
        !bench.hits() && bench.hits(),
        "a changed node invalidates the cache"
    );
    // Job 4 has hit before the tables of job 3 were known.
    bench.done(super::lineage::reads(3, &["t"]));
    bench.done(super::lineage::reads(4, &[]));
    assert!(bench.hits());
    let numbers = [3, 4, 5].map(|job| bench.statement(job).lineage_number);
    assert_eq!(numbers, [1, 2, 3]);
}

#[test]
fn hits_go_on_beyond_the_budget() {
    let mut bench = bench();
    bench.done(budgets::set_budget(1));
    assert!(!bench.hits(), "a change of a pool clears the cache");
    bench.done(budgets::interim(1, 1_000));
    bench.rejects(submit("a", "other"), RejectionCode::BudgetExceeded);
    assert!(bench.hits());
}
