use libra_proto::registry::{BatchDriver, BatchProgram, Launch};

use super::*;

/// A batch, and what the leader observes. `facts` lists the differences from a batch that another node has just
/// launched. `age` is the time since the launch. Times are in seconds.
fn case(state: BatchState, facts: &str) -> (BatchRecord, Observed) {
    let mut launch = Launch {
        attempt: 1,
        ..Launch::default()
    };
    let mut batch = BatchRecord::default();
    batch.set_state(state);
    if state == BatchState::Running {
        batch.driver = Some(BatchDriver::default());
    }
    let mut observed = Observed::default();
    for fact in facts.split_whitespace() {
        let (name, value) = fact.split_once('=').unwrap_or((fact, ""));
        let number: u64 = value.parse().unwrap_or_default();
        match name {
            "age" => observed.now_ms = number * 1_000,
            "submitting" => observed.is_submitting = true,
            "own" => observed.is_own_launch = true,
            "silent" => observed.silence = Duration::from_secs(number),
            "id" => launch.submission = "driver-1".to_owned(),
            "asked" => observed.was_asked = true,
            "attempt" => launch.attempt = value.parse().unwrap(),
            "waits" => launch.waits_for = WAITS.to_owned(),
            "waiting" => observed.driver = Some(DriverState::Waiting(WAITS.to_owned())),
            "runs" => {
                observed.driver = Some(DriverState::Running);
                observed.runs_for = Duration::from_secs(number);
            }
            "ended" => observed.driver = Some(DriverState::Ended("why".to_owned())),
            "unseen" => observed.driver = Some(DriverState::OutOfSight),
            "gone" => observed.driver = Some(DriverState::Gone("why".to_owned())),
            "restarts" => batch.restart_policy = Some(Box::default()),
            "launched" => batch.restarts.get_or_insert_default().launches = value.parse().unwrap(),
            "cancelled" => batch.cancel_requested_at_ms = 1,
            "overdue" => batch.timed_out_at_ms = 1,
            unknown => panic!("{unknown}"),
        }
    }
    batch.launch = Some(launch);
    (batch, observed)
}

const WAITS: &str = "a machine with enough free memory for the driver";

fn check(state: BatchState, rows: &[(&str, &str, Option<Act>)]) {
    for (what, facts, expected) in rows {
        let (batch, observed) = case(state, facts);
        let act = next_act(&batch, &observed);
        assert_eq!(act, *expected, "{what}: {facts}");
    }
}

#[test]
#[rustfmt::skip]
fn a_batch_is_relaunched_until_a_driver_is_admitted() {
    let fail = |reason: &str| Some(Act::Fail(reason.to_owned()));
    check(BatchState::Starting, &[
        ("this node submits the driver", "submitting own age=99", None),
        ("this node could not submit it", "own", Some(Act::Launch)),
        ("another node may have submitted it", "age=15", None),
        ("nobody has heard of it", "age=16", Some(Act::Launch)),
        ("the master does not answer", "id age=999", None),
        ("it is on the last leader's machine", "id unseen age=15", None),
        ("that machine may be dead", "id unseen age=16", Some(Act::Launch)),
        ("there is no capacity", "id waiting", Some(Act::RecordWait(WAITS.into()))),
        ("that is known", "id waiting waits age=9999", None),
        ("there is capacity now", "id runs waits age=9999", Some(Act::RecordWait("".into()))),
        ("it starts", "id runs=300 age=9999", None),
        ("it was killed before its admission", "id ended", Some(Act::Launch)),
        ("its machine went away before its admission", "id gone", Some(Act::Launch)),
        ("earlier attempts do not count", "id gone attempt=10 launched=9", Some(Act::Launch)),
        ("no driver can start", "id gone attempt=10", fail("no driver could start: why")),
    ]);
    let (batch, observed) = case(BatchState::Starting, "id runs=301");
    assert!(matches!(next_act(&batch, &observed), Some(Act::Fail(reason)) if reason.contains("advertise-http")));
}

#[test]
#[rustfmt::skip]
fn a_running_batch_is_lost_only_after_its_driver_is_silent_too_long() {
    let lose = |reason: &str| Some(Act::Lose(reason.to_owned()));
    check(BatchState::Running, &[
        ("it reports", "", None),
        ("it is silent, but runs", "silent=9999 runs", None),
        ("it was killed, and may be replaced", "silent=300 ended", None),
        ("it was not replaced", "silent=301 ended", lose("why")),
        ("a cancel does not wait that long", "cancelled silent=61 ended", lose("why")),
        ("its machine is gone, and a report may be on its way", "silent=45 gone", None),
        ("no report came", "silent=46 gone", lose("why")),
        ("its cluster manager is away too", "silent=600", None),
        ("nobody can say anything for long", "silent=601", lose("it has not reported for 601 s")),
        ("nobody has asked about it yet", "id silent=9999", None),
        ("an old answer does not count", "id silent=9999 gone", None),
        ("the answer is new", "id asked silent=46 gone", lose("why")),
        ("there was no answer", "id asked silent=601", lose("it has not reported for 601 s")),
        ("a restart needs confirmed termination", "restarts silent=9999 gone", Some(Act::RecordWait(WAITS_FOR_TERMINATION.into()))),
        ("its driver is back", "restarts waits", Some(Act::RecordWait("".into()))),
        ("a cancel ends that wait", "restarts cancelled silent=9999 gone", lose("why")),
        ("it stops by itself", "cancelled", None),
        ("it does not hear that it must stop", "cancelled silent=61 runs", Some(Act::Kill)),
        ("the same after a timeout", "overdue silent=61 runs", Some(Act::Kill)),
    ]);
}

#[test]
fn the_cluster_manager_is_asked_only_about_silent_drivers() {
    for (state, facts, expected) in [
        (BatchState::Starting, "id", true),
        (BatchState::Starting, "", false),
        (BatchState::Starting, "id submitting silent=21", false),
        (BatchState::Running, "id silent=20", false),
        (BatchState::Running, "id silent=21", true),
    ] {
        let (batch, observed) = case(state, facts);
        assert_eq!(needs_state(&batch, &observed), expected, "{facts}");
    }
}

#[test]
fn a_driver_is_orphaned_after_its_batch_ends_or_restarts() {
    let (ended, _) = case(BatchState::Cancelled, "");
    let driver = ListedDriver {
        submission: "pod".to_owned(),
        id: BatchId(ended.batch).to_string(),
        application: batch_application_id(&ended),
    };
    assert!(is_leftover(&driver, Some(&ended)));
    assert!(!is_leftover(
        &driver,
        Some(&case(BatchState::Running, "").0)
    ));
    assert!(!is_leftover(&driver, None));
    let (mut restarted, _) = case(BatchState::Running, "");
    restarted.restarts.get_or_insert_default().count = 1;
    assert!(is_leftover(&driver, Some(&restarted)));
    let of_other_cluster = BatchRecord {
        submitted_at_ms: 1,
        ..ended
    };
    assert!(!is_leftover(&driver, Some(&of_other_cluster)));
}

#[test]
fn queued_batches_start_in_scheduling_order() {
    let batch = |batch: u64, pool: &str, state: BatchState| {
        let mut record = BatchRecord {
            batch,
            pool: pool.to_owned(),
            ..BatchRecord::default()
        };
        record.set_state(state);
        record
    };
    let share = |weight: u32, min_share: u32| PoolShare {
        weight,
        min_share,
        max_running: None,
    };
    let pools = BTreeMap::from([
        ("adhoc".to_owned(), share(1, 0)),
        ("etl".to_owned(), share(3, 1)),
    ]);
    let queued = |id: u64, pool: &str| batch(id, pool, BatchState::Queued);
    let mut live = vec![batch(1, "adhoc", BatchState::Running)];
    live.extend((2..8).map(|id| queued(id, "adhoc")));
    live.extend((8..14).map(|id| queued(id, "etl")));
    let next = |order, free| -> Vec<u64> {
        let submitting = BTreeSet::from([BatchId(8)]);
        let launches = next_launches(live.iter(), &submitting, &pools, order, free);
        launches.into_iter().map(|id| id.0).collect()
    };
    assert_eq!(next(SchedulingOrder::Fair, 0), [0_u64; 0]);
    // Batch 8 takes one of the free drivers.
    assert_eq!(next(SchedulingOrder::Fair, 5), [9, 10, 2, 11]);
    assert_eq!(next(SchedulingOrder::Fifo, 4), [2, 3, 4]);
    // Batch 8 counts for the limit of its pool.
    let limited = PoolShare {
        max_running: Some(2),
        ..share(3, 1)
    };
    let pools = BTreeMap::from([("etl".to_owned(), limited)]);
    let submitting = BTreeSet::from([BatchId(8)]);
    let launches = next_launches(live.iter(), &submitting, &pools, SchedulingOrder::Fair, 5);
    assert_eq!(launches, [9, 2, 3, 4].map(BatchId));
}

#[test]
fn drivers_leave_capacity_for_an_executor() {
    for (machines, largest, expected) in [
        (&[4_096][..], 1_024, Some(3)),
        // The rest of each machine is too small for anybody.
        (&[1_536, 1_536, 1_536], 1_024, Some(2)),
        (&[1_024], 2_048, Some(1)),
        (&[], 1_024, None),
    ] {
        assert_eq!(max_drivers(machines, largest), expected, "{machines:?}");
    }
}

#[test]
fn the_memory_setting_of_a_batch_overrides_the_operator_default() {
    let memory = |size: &str| BTreeMap::from([(MEMORY[1].to_owned(), size.to_owned())]);
    let large = BatchRecord {
        program: Some(BatchProgram {
            conf: memory("4g"),
            ..BatchProgram::default()
        }),
        ..BatchRecord::default()
    };
    let usual = BatchRecord::default();
    let fit = |batches: &[&BatchRecord]| {
        leaves_capacity(&[8_192], batches, [&memory("2g"), &memory("8g")])
    };
    assert!(fit(&[&usual; 3]));
    assert!(!fit(&[&usual; 4]));
    assert!(!fit(&[&usual, &large]));
}

#[test]
fn a_batch_that_fits_on_no_machine_does_not_block_others() {
    for key in MEMORY {
        let mut huge = BatchRecord::default();
        let conf = &mut huge.program.get_or_insert_default().conf;
        conf.insert(key.to_owned(), "500g".to_owned());
        let batches = [&huge, &BatchRecord::default()];
        assert!(
            leaves_capacity(&[8_192], &batches, [&BTreeMap::new(); 2]),
            "{key}"
        );
    }
}
