//! Batches and uploaded files.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{BatchId, ErrorClass};

use super::bench::*;
use super::cluster::restores;
use super::random::moves::Move;

const SECRET: [u8; 2] = [1, 2];

fn bench() -> Bench {
    let mut bench = Bench::new(Mode::Shared, 1);
    bench.register(&[1, 2]);
    bench
}

pub(super) fn submit_file(file: &str) -> SubmitBatch {
    SubmitBatch {
        user: "ann".to_owned(),
        pool: "default".to_owned(),
        program: Some(BatchProgram {
            file: file.to_owned(),
            ..BatchProgram::default()
        }),
        ..SubmitBatch::default()
    }
}

fn accepted(bench: &mut Bench, submit: SubmitBatch) -> (u64, bool) {
    match bench.done(Kind::SubmitBatch(submit)) {
        applied::Result::SubmittedBatch(it) => (it.batch.unwrap().batch, it.replayed),
        other => panic!("no batch: {other:?}"),
    }
}

fn launch_with(batch: u64, secret: &[u8], change: impl FnOnce(&mut Launch)) -> Kind {
    let mut launch = Launch {
        attempt: 1,
        secret_hash: secret.to_vec(),
        ..Launch::default()
    };
    change(&mut launch);
    Kind::LaunchBatch(LaunchBatch {
        batch,
        launch: Some(launch),
    })
}

fn launch(batch: u64, attempt: u32, secret: &[u8]) -> Kind {
    launch_with(batch, secret, |it| it.attempt = attempt)
}

fn admit(batch: u64, process: &str, secret: &[u8]) -> Kind {
    Kind::AdmitDriver(AdmitDriver {
        batch,
        process_id: process.to_owned(),
        secret_hash: secret.to_vec(),
    })
}

pub(super) fn end(batch: u64, process: &str, error: Option<ErrorClass>) -> Kind {
    Kind::EndBatch(EndBatch {
        batch,
        process_id: process.to_owned(),
        attempt: 1,
        exit_code: Some(i32::from(error.is_some())),
        error: error.map(|class| class.error("x")),
        log_length: 7,
        termination_evidence: "seen".to_owned(),
        log_nodes: vec![1],
        ..EndBatch::default()
    })
}

fn cancel_batch(batch: u64) -> Kind {
    Kind::CancelBatch(CancelBatch { batch })
}

fn record(bench: &Bench, batch: u64) -> &BatchRecord {
    bench.registry.batch(BatchId(batch)).unwrap()
}

fn state(bench: &Bench, batch: u64) -> (BatchState, &str) {
    let record = record(bench, batch);
    let error = record.error.as_ref();
    let class = error.map_or("", |error| error.error_class.as_str());
    (record.state(), class)
}

/// Accepts a batch, and admits the driver `d`.
pub(super) fn running(bench: &mut Bench) -> u64 {
    let (batch, _) = accepted(bench, submit_file("/a.py"));
    bench.done(launch(batch, 1, &SECRET));
    bench.done(admit(batch, "d", &SECRET));
    batch
}

/// I14.
#[test]
fn only_the_first_driver_is_ever_admitted() {
    let mut bench = bench();
    let batch = accepted_of(&mut bench, "ann");
    let refused = RejectionCode::DriverRefused;
    assert_eq!(bench.code(admit(batch, "d", &SECRET)), refused, "queued");
    bench.done(launch(batch, 1, &[9]));
    assert!(!bench.changed(launch(batch, 1, &[9])), "repeated");
    // The answer of the cluster manager was lost, so the driver is launched again.
    bench.done(launch(batch, 2, &SECRET));
    assert_eq!(
        bench.code(admit(batch, "late", &[9])),
        refused,
        "old secret"
    );
    bench.done(admit(batch, "first", &SECRET));
    bench.rejects(admit(batch, "second", &SECRET), refused);
    bench.done(admit(batch, "first", &SECRET));
    assert_eq!(state(&bench, batch).0, BatchState::Running);
    let launched = launch(batch, 3, &SECRET);
    bench.rejects(launched, RejectionCode::BatchHasDriver);
    bench.rejects(end(batch, "second", None), refused);
    bench.rejects(end(batch, "", Some(ErrorClass::Timeout)), refused);

    bench.done(end(batch, "first", None));
    assert!(!bench.changed(end(batch, "first", Some(ErrorClass::ProgramFailed))));
    assert_eq!(state(&bench, batch), (BatchState::Succeeded, ""));
    bench.rejects(admit(batch, "third", &SECRET), refused);
    let log = record(&bench, batch).log.clone().unwrap();
    assert_eq!((log.length, log.replicas.len()), (7, 1));
}

#[test]
fn a_submission_name_can_be_recorded_after_the_driver_is_admitted() {
    let mut bench = bench();
    let batch = accepted_of(&mut bench, "ann");
    bench.done(launch(batch, 1, &SECRET));
    let other = bench.code(launch(batch, 1, &[9]));
    assert_eq!(other, RejectionCode::IllegalTransition, "of another leader");
    bench.done(admit(batch, "first", &SECRET));
    let named = |name: &str, secret: &[u8]| {
        launch_with(batch, secret, |it| it.submission = name.to_owned())
    };
    let has_driver = RejectionCode::BatchHasDriver;
    bench.rejects(named("other", &[9]), has_driver);
    bench.done(named("driver-1", &SECRET));
    bench.rejects(named("driver-2", &SECRET), has_driver);
    let launch = record(&bench, batch).launch.clone().unwrap();
    assert_eq!(launch.submission, "driver-1");
}

#[test]
fn an_idempotency_key_returns_the_same_batch_after_its_record_is_deleted() {
    let mut bench = bench();
    let keyed = |hash: u8| SubmitBatch {
        idempotency_key: "p\nk".to_owned(),
        idempotency_body_hash: vec![hash],
        ..submit_file("/a.py")
    };
    assert_eq!(accepted(&mut bench, keyed(1)), (1, false));
    assert_eq!(accepted(&mut bench, keyed(1)), (1, true));
    let mismatch = RejectionCode::IdempotencyMismatch;
    bench.rejects(Kind::SubmitBatch(keyed(2)), mismatch);
    bench.done(cancel_batch(1));
    bench.now += 20_000;
    let old = bench.registry.retirable_batches(bench.now, 10);
    assert_eq!(old, [BatchId(1)]);
    let retire = Retire {
        batches: vec![1],
        ..Retire::default()
    };
    assert!(bench.changed(Kind::Retire(retire)));
    assert_eq!(accepted(&mut bench, keyed(1)), (1, true));
    bench.rejects(Kind::SubmitBatch(keyed(2)), mismatch);
    let statement = Submit {
        idempotency_key: "p\nk".to_owned(),
        idempotency_body_hash: vec![1],
        ..submit_to("default", "default", "op")
    };
    bench.rejects(Kind::Submit(statement), mismatch);
    assert_eq!(
        accepted(&mut bench, submit_file("/a.py")),
        (2, false),
        "no number twice"
    );
}

#[test]
fn no_more_drivers_start_than_allowed() {
    let mut bench = bench();
    for _ in 0..5 {
        accepted(&mut bench, submit_file("/a.py"));
    }
    assert_eq!(bench.registry.queued_batches("default", Some("ann")), 5);
    for batch in 1..=4 {
        bench.done(launch(batch, 1, &SECRET));
    }
    let refusal = bench.refused(launch(5, 1, &SECRET));
    assert_eq!(refusal.code(), RejectionCode::TooManyBatches);
    assert_eq!(refusal.limit, 4);
    bench.done(launch(4, 2, &SECRET));
    bench.done(end(1, "", Some(ErrorClass::SparkUnreachable)));
    bench.done(launch(5, 1, &SECRET));
    let in_use = delete_pool("narrow");
    let narrow = SubmitBatch {
        pool: "narrow".to_owned(),
        ..submit_file("/a.py")
    };
    let (last, _) = accepted(&mut bench, narrow);
    bench.rejects(in_use.clone(), RejectionCode::PoolInUse);
    bench.done(cancel_batch(last));
    bench.done(in_use);
}

/// Submits a batch of this user.
fn accepted_of(bench: &mut Bench, user: &str) -> u64 {
    let submit = SubmitBatch {
        user: user.to_owned(),
        ..submit_file("/a.py")
    };
    accepted(bench, submit).0
}

#[test]
fn a_user_is_limited_to_a_share_of_drivers_while_other_users_wait() {
    let mut bench = bench();
    bench.change_settings(|it| it.user_share = 500);
    for (batch, user) in [(1, "ann"), (2, "ann"), (3, "ann"), (4, "ann"), (5, "bob")] {
        assert_eq!(accepted_of(&mut bench, user), batch);
    }
    bench.done(launch(1, 1, &SECRET));
    bench.done(launch(2, 1, &SECRET));
    let live = |bench: &Bench| -> Vec<u64> {
        let live = bench.registry.live_batches();
        live.map(|batch| batch.batch).collect()
    };
    assert_eq!(live(&bench), [1, 2, 5]);
    bench.rejects(launch(3, 1, &SECRET), RejectionCode::TooManyBatches);
    bench.done(launch(2, 2, &SECRET));
    bench.done(launch(5, 1, &SECRET));
    assert_eq!(live(&bench), [1, 2, 3, 4, 5], "nobody else waits");
    bench.done(launch(3, 1, &SECRET));
}

/// Launches a driver that finds no machine.
fn waits_for(batch: u64, at_ms: u64, what: &str) -> Kind {
    launch_with(batch, &SECRET, |launch| {
        (launch.at_ms, launch.waits_for) = (at_ms, what.to_owned())
    })
}

fn unplaced(bench: &Bench, since_ms: u64) -> Vec<u64> {
    let unplaced = bench.registry.unplaced_batches(since_ms);
    unplaced.iter().map(|batch| batch.batch).collect()
}

#[test]
fn one_large_unschedulable_driver_does_not_block_other_batches_forever() {
    let mut bench = bench();
    accepted_of(&mut bench, "ann");
    bench.done(waits_for(1, 1_000, "memory"));
    let submitted_ms = bench.now + 5_000;
    bench.now = submitted_ms;
    accepted_of(&mut bench, "bob");
    assert_eq!(
        unplaced(&bench, submitted_ms - 1),
        [0_u64; 0],
        "it may still start"
    );
    assert_eq!(unplaced(&bench, submitted_ms + 1_000), [1]);
    bench.done(waits_for(1, 1_000, crate::WAITS_FOR_ANSWER));
    let during_outage = unplaced(&bench, submitted_ms + 1_000);
    assert_eq!(during_outage, [0_u64; 0], "an outage fails no batch");
}

#[test]
fn unschedulable_drivers_do_not_block_other_batches_forever() {
    let mut bench = bench();
    for batch in 1..=4 {
        accepted_of(&mut bench, "ann");
        bench.done(waits_for(batch, 1_000 + batch, "memory"));
    }
    assert_eq!(unplaced(&bench, 2_000), [0_u64; 0], "nobody waits for them");
    accepted_of(&mut bench, "bob");
    assert_eq!(unplaced(&bench, 1_000), [0_u64; 0], "too early");
    assert_eq!(unplaced(&bench, 2_000), [1], "one place is enough");
    accepted_of(&mut bench, "bob");
    assert_eq!(unplaced(&bench, 1_002), [1, 2]);

    bench.now = 3_000;
    bench.done(admit(4, "d", &SECRET));
    assert_eq!(unplaced(&bench, 2_000), [0_u64; 0], "a program runs");
    bench.done(end(4, "d", None));
    bench.done(launch(5, 1, &SECRET));
    assert_eq!(
        unplaced(&bench, 2_000),
        [0_u64; 0],
        "its memory is free now"
    );
    assert_eq!(unplaced(&bench, 3_001), [1]);
}

#[test]
fn a_cancel_ends_a_batch_immediately_only_if_it_is_queued() {
    let mut bench = bench();

    let queued = accepted_of(&mut bench, "ann");
    bench.done(cancel_batch(queued));
    assert_eq!(state(&bench, queued).0, BatchState::Cancelled);
    let starting = accepted_of(&mut bench, "ann");
    bench.done(launch(starting, 1, &SECRET));
    bench.done(cancel_batch(starting));
    let late = admit(starting, "d", &SECRET);
    bench.rejects(late, RejectionCode::DriverRefused);

    for (error, expected) in [
        (None, (BatchState::Succeeded, "")),
        (Some(ErrorClass::ProgramFailed), (BatchState::Cancelled, "")),
        (
            Some(ErrorClass::OutcomeUnknown),
            (BatchState::Failed, "LIBRA_OUTCOME_UNKNOWN"),
        ),
    ] {
        let batch = running(&mut bench);
        bench.done(cancel_batch(batch));
        assert_eq!(state(&bench, batch).0, BatchState::Running);
        bench.done(end(batch, "d", error));
        assert_eq!(state(&bench, batch), expected);
    }
}

#[test]
fn a_batch_times_out_at_its_deadline_and_not_before() {
    let mut bench = bench();
    let time_out = |batches: &[u64]| {
        Kind::TimeOut(TimeOut {
            batches: batches.to_vec(),
            ..TimeOut::default()
        })
    };
    let limited = SubmitBatch {
        timeout_ms: 500,
        ..submit_file("/a.py")
    };
    accepted(&mut bench, limited.clone());
    accepted(&mut bench, limited);
    bench.done(launch(2, 1, &SECRET));
    bench.done(admit(2, "d", &SECRET));
    bench.done(time_out(&[1, 2]));
    assert_eq!(state(&bench, 1).0, BatchState::Queued, "too early");
    bench.now += 500;
    let overdue = bench.registry.overdue_batches(bench.now, 9);
    assert_eq!(overdue, [BatchId(1), BatchId(2)]);
    bench.done(time_out(&[1, 2]));
    let failed = (BatchState::Failed, "LIBRA_TIMEOUT");
    assert_eq!(state(&bench, 1), failed);
    assert_eq!(state(&bench, 2).0, BatchState::Running);
    assert_eq!(bench.registry.overdue_batches(bench.now, 9), []);
    bench.done(end(2, "d", Some(ErrorClass::ProgramFailed)));
    assert_eq!(state(&bench, 2), failed);
}

fn put(user: &str, name: &str, content: u8, length: u64) -> Kind {
    Kind::PutFile(PutFile {
        user: user.to_owned(),
        file: Some(StoredFile {
            name: name.to_owned(),
            sha256: vec![content; 32],
            length,
        }),
        nodes: vec![1],
    })
}

fn remove_file(name: &str) -> Kind {
    let files = vec![FileName {
        user: "ann".to_owned(),
        name: name.to_owned(),
    }];
    Kind::RemoveFiles(RemoveFiles { files })
}

#[test]
fn a_batch_keeps_the_files_that_were_there_when_it_was_accepted() {
    let mut bench = bench();
    let unknown = bench.refused(Kind::SubmitBatch(submit_file("libra:a.py")));
    assert_eq!(unknown.code(), RejectionCode::UnknownFile);
    assert_eq!(unknown.subject, "a.py");
    bench.done(put("bob", "a.py", 1, 5));
    let of_bob = Kind::SubmitBatch(submit_file("libra:a.py"));
    bench.rejects(of_bob, RejectionCode::UnknownFile);
    bench.done(put("ann", "a.py", 2, 5));
    let program = BatchProgram {
        file: "libra:a.py".to_owned(),
        archives: vec!["libra:a.py#x".to_owned(), "s3://b/c.zip".to_owned()],
        ..BatchProgram::default()
    };
    let submit = SubmitBatch {
        program: Some(program),
        ..submit_file("")
    };
    let (batch, _) = accepted(&mut bench, submit);
    bench.done(put("ann", "a.py", 3, 5));
    assert_eq!(record(&bench, batch).uploads[0].sha256, [2; 32]);
    let hash = |digits: &str| format!("libra:a.py?sha256={}", digits.repeat(32));
    let named = accepted(&mut bench, submit_file(&hash("02"))).0;
    assert_eq!(record(&bench, named).uploads[0].sha256, [2; 32]);
    let of_bob = Kind::SubmitBatch(submit_file(&hash("01")));
    bench.rejects(of_bob, RejectionCode::UnknownFile);
    bench.done(cancel_batch(named));
    let has = |bench: &Bench, content| bench.registry.content(&[content; 32]).is_some();
    assert!(has(&bench, 2) && has(&bench, 3));
    bench.done(cancel_batch(batch));
    assert!(
        !has(&bench, 2) && has(&bench, 3),
        "nobody needs it any more"
    );
    assert!(bench.changed(remove_file("a.py")));
    assert!(!has(&bench, 3) && has(&bench, 1));
}

#[test]
fn an_upload_is_rejected_above_the_storage_limit() {
    let mut bench = bench();
    bench.change_settings(|settings| {
        settings.uploaded_bytes = 100;
        settings.result_replicas = 2;
    });
    bench.done(put("ann", "a", 1, 60));
    let full = put("ann", "b", 2, 60);
    bench.rejects(full, RejectionCode::TooManyFileBytes);
    // The same content takes no room.
    bench.done(put("ann", "c", 1, 60));
    bench.done(remove_file("c"));
    bench.done(put("ann", "a", 2, 100));
    let missing = bench.registry.missing_replicas(9);
    let targets: Vec<_> = missing.iter().map(|it| (it.length, it.target.0)).collect();
    assert_eq!(targets, [(100, 2)]);
    let replicated = PutFileReplicas {
        attempt: 1,
        of: Some(put_file_replicas::Of::Sha256(vec![2; 32])),
        nodes: vec![1, 2],
    };
    bench.done(Kind::PutFileReplicas(replicated));
    assert_eq!(bench.registry.missing_replicas(9), []);
}

#[test]
fn a_replaced_file_counts_toward_the_limit_while_a_batch_needs_it() {
    let mut bench = bench();
    bench.change_settings(|it| it.uploaded_bytes = 100);
    bench.done(put("ann", "a.py", 1, 60));
    let (batch, _) = accepted(&mut bench, submit_file("libra:a.py"));
    let replacing = put("ann", "a.py", 2, 60);
    bench.rejects(replacing.clone(), RejectionCode::TooManyFileBytes);
    bench.done(put("ann", "a.py", 1, 60));
    bench.done(cancel_batch(batch));
    bench.done(replacing);
}

#[test]
fn a_running_batch_fails_with_unknown_outcome_after_a_restore() {
    let mut old = bench();
    let ended = running(&mut old);
    old.done(end(ended, "d", None));
    let started = running(&mut old);
    let mut new = bench();
    restores::restore(&mut new, &old.records(), restores::end(0));
    assert_eq!(state(&new, ended), (BatchState::Succeeded, ""));
    let unknown = (BatchState::Failed, "LIBRA_OUTCOME_UNKNOWN");
    assert_eq!(state(&new, started), unknown);
    let (next, _) = accepted(&mut new, submit_file("/a.py"));
    assert!(next > 1_000_000, "the old cluster may have used {next}");
}

fn restart(batch: u64, attempt: u32) -> Kind {
    Kind::RestartBatch(RestartBatch {
        batch,
        attempt,
        refusal: String::new(),
    })
}

fn restarting(bench: &mut Bench, max_restarts: Option<u32>, timeout_ms: u64) -> u64 {
    let policy = RestartPolicy {
        max_restarts,
        max_pause_ms: 5_000,
        ..RestartPolicy::default()
    };
    let submit = SubmitBatch {
        restart_policy: Some(policy.into()),
        timeout_ms,
        ..submit_file("/a.py")
    };
    let (batch, _) = accepted(bench, submit);
    bench.done(launch(batch, 1, &[1]));
    bench.done(admit(batch, "1", &[1]));
    batch
}

fn fails_in(batch: u64, process: &str) -> Kind {
    end(batch, process, Some(ErrorClass::ProgramFailed))
}

#[test]
fn the_restart_backoff_doubles_until_a_long_run_resets_it() {
    let mut bench = bench();
    let batch = restarting(&mut bench, Some(5), 0);
    let (early, refused) = (
        RejectionCode::IllegalTransition,
        RejectionCode::DriverRefused,
    );
    let runs = [
        (0, 1_000),
        (0, 2_000),
        (599_999, 4_000),
        (0, 5_000),
        (600_000, 1_000),
    ];
    for (number, (run_ms, pause_ms)) in (1_u8..).zip(runs) {
        let (attempt, old) = (u32::from(number), number.to_string());
        bench.now += run_ms;
        bench.done(fails_in(batch, &old));
        assert_eq!(bench.registry.live_batches().count(), 0);
        bench.rejects(fails_in(batch, ""), early);
        bench.now += pause_ms - 1;
        bench.rejects(restart(batch, attempt), early);
        bench.now += 1;
        bench.rejects(launch(batch, attempt + 1, &[number + 1]), early);
        bench.done(restart(batch, attempt));
        bench.done(launch(batch, attempt + 1, &[number + 1]));
        bench.rejects(admit(batch, &old, &[number]), refused);
        bench.done(admit(batch, &(number + 1).to_string(), &[number + 1]));
        bench.rejects(end(batch, &old, None), refused);
    }
    bench.done(fails_in(batch, "6"));
    assert_eq!(state(&bench, batch).0, BatchState::Failed);
    let ends: Vec<_> = record(&bench, batch).logs().map(BatchLog::end).collect();
    assert_eq!(ends, [7, 14, 21, 28, 35, 42]);
}

#[test]
fn a_batch_does_not_restart_after_a_cancel_or_timeout() {
    for (pauses, is_cancel) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut bench = bench();
        let batch = restarting(&mut bench, None, 10);
        bench.now += 10;
        let (stop, expected) = if is_cancel {
            (cancel_batch(batch), (BatchState::Cancelled, ""))
        } else {
            let time_out = TimeOut {
                batches: vec![batch],
                ..TimeOut::default()
            };
            (
                Kind::TimeOut(time_out),
                (BatchState::Failed, "LIBRA_TIMEOUT"),
            )
        };
        let mut steps = [stop, fails_in(batch, "1")];
        steps.rotate_left(usize::from(pauses));
        for step in steps {
            bench.done(step);
        }
        assert_eq!(state(&bench, batch), expected);
    }
}

#[test]
fn a_batch_does_not_restart_if_its_termination_is_unconfirmed() {
    let mut bench = bench();
    let batch = restarting(&mut bench, None, 0);
    let owner = LockOwner {
        process: "batch-1/1/p".to_owned(),
        server: "batch-1".to_owned(),
        sequence: 1,
        locks: vec![super::tables::locks::lock("t", true)],
        ..LockOwner::default()
    };
    bench.done(Kind::SyncLocks(SyncLocks {
        writes: Vec::new(),
        owner: Some(owner.clone()),
    }));
    bench.done(Kind::EndBatch(EndBatch {
        batch,
        process_id: "1".to_owned(),
        error: Some(ErrorClass::OutcomeUnknown.error("silent")),
        ..EndBatch::default()
    }));
    assert!(!bench.registry.is_gone(&owner));
    assert_eq!(bench.registry.retirable_batches(u64::MAX, 1), []);
    bench.done(fails_in(batch, "1"));
    assert!(bench.registry.is_gone(&owner));
    assert_eq!(
        state(&bench, batch),
        (BatchState::Failed, "LIBRA_OUTCOME_UNKNOWN")
    );
}

/// A random command about one of a few batches.
pub(super) fn random(step: &Move) -> Kind {
    let (batch, process) = (
        u64::from(step.pick % 8),
        ["a", "b"][usize::from(step.luck % 2)],
    );
    let attempt = u32::from(step.who) % 3 + 1;
    match step.what {
        68 => Kind::SubmitBatch(SubmitBatch {
            timeout_ms: u64::from(step.pick) * 20,
            restart_policy: (step.luck % 2 == 1).then(Box::default),
            idempotency_key: if step.luck < 4 {
                format!("p\n{batch}")
            } else {
                String::new()
            },
            ..submit_file(["/a.py", "libra:f"][usize::from(step.who % 2)])
        }),
        69 if step.luck == 7 => restart(batch, 1),
        69 => launch(batch, attempt, &SECRET),
        70 => admit(batch, process, &SECRET),
        71 => {
            let process = if step.luck == 7 { "" } else { process };
            let error = (step.pick > 20).then_some(ErrorClass::ProgramFailed);
            end(batch, process, error)
        }
        72 if step.luck < 4 => cancel_batch(batch),
        72 => Kind::TimeOut(TimeOut {
            batches: vec![batch, batch + 1],
            ..TimeOut::default()
        }),
        _ => put("ann", "f", step.pick % 3, 5),
    }
}
