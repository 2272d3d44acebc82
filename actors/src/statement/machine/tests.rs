//! Tests of the failover rules, one by one.

use proptest::prelude::*;

use super::*;

const FRESH: RecoveryState = RecoveryState {
    fresh: true,
    remembers_operations: true,
    seen: false,
    stored_whole: false,
    only_reads: false,
    session_continues: false,
};
const RECOVERED: RecoveryState = RecoveryState {
    fresh: false,
    ..FRESH
};

const CANCEL: Intents = Intents {
    cancel: true,
    timeout: false,
};

fn at(monotonic_ms: u64) -> Now {
    Now {
        monotonic_ms,
        running_for_ms: MAX_OPERATION_START_MS + monotonic_ms,
    }
}

fn machine(recovery: RecoveryState) -> Machine {
    Machine::new(Limits::default(), recovery)
}

fn begun(recovery: RecoveryState) -> Machine {
    let mut machine = machine(recovery);
    machine.on(Event::Begin, at(0));
    machine
}

fn class_of(action: &Action) -> &str {
    match action {
        Action::Finish {
            end: End::Failed(error, _) | End::FailedInSpark(error),
            ..
        } => &error.error_class,
        _ => "",
    }
}

fn reconnects(action: &Action) -> bool {
    matches!(
        action,
        Action::Wait {
            reconnecting: true,
            ..
        }
    )
}

#[track_caller]
fn assert_unknown_with_kept_slot(action: &Action) {
    assert_eq!(class_of(action), "LIBRA_OUTCOME_UNKNOWN");
    assert!(matches!(
        action,
        Action::Finish {
            leaves_orphan: true,
            ..
        }
    ));
}

/// A machine that has tried to attach to its operation, which Spark does not know. Also returns the next action.
fn not_found(recovery: RecoveryState) -> (Machine, Action) {
    let mut machine = machine(recovery);
    assert_eq!(machine.on(Event::Begin, at(0)), Action::Reattach);
    let action = machine.on(Event::Failed(Failure::NotFound), at(1));
    (machine, action)
}

#[test]
fn a_new_owner_delays_reattaching_if_the_statement_was_just_sent() {
    let mut machine = machine(RECOVERED);
    let after = |running_for_ms| Now {
        monotonic_ms: 0,
        running_for_ms,
    };
    let wait = Action::Wait {
        ms: MAX_OPERATION_START_MS - 20,
        reconnecting: false,
    };
    assert_eq!(machine.on(Event::Begin, after(20)), wait);
    // This wait must not hide an outage: the next call can take long.
    machine.on(Event::Failed(Failure::Refused), after(30));
    assert!(reconnects(&machine.on(Event::Waited, after(130))));
    let started = after(MAX_OPERATION_START_MS);
    assert_eq!(machine.on(Event::Waited, started), Action::Reattach);
}

#[test]
fn a_new_owner_sends_a_query_that_has_just_started_at_once_if_it_cannot_run_twice() {
    let query = RecoveryState {
        only_reads: true,
        ..RECOVERED
    };
    let early = Now {
        monotonic_ms: 0,
        running_for_ms: 20,
    };
    let mut sent = machine(query);
    assert_eq!(sent.on(Event::Begin, early), Action::ExecuteIfMissing);
    sent.on(Event::Failed(Failure::AlreadyThere), early);
    assert!(matches!(sent.on(Event::Waited, early), Action::Wait { .. }));
    assert_eq!(sent.on(Event::Waited, at(0)), Action::Reattach);

    let mut cancelled = machine(query);
    cancelled.set_intents(CANCEL);
    let seen = machine(RecoveryState {
        seen: true,
        ..query
    });
    let forgetful = machine(RecoveryState {
        remembers_operations: false,
        ..query
    });
    for mut machine in [cancelled, seen, forgetful] {
        let action = machine.on(Event::Begin, early);
        assert!(
            matches!(action, Action::Wait { .. } | Action::Reattach),
            "{machine:?}"
        );
    }
}

#[test]
fn a_new_statement_succeeds_when_spark_reports_completion() {
    let mut machine = machine(FRESH);
    assert_eq!(machine.on(Event::Begin, at(0)), Action::Execute);
    assert_eq!(machine.on(Event::Attached, at(1)), Action::Read);
    assert_eq!(machine.on(Event::StreamEnded, at(2)), Action::Reattach);
    assert_eq!(machine.on(Event::Attached, at(3)), Action::Read);
    assert_eq!(machine.on(Event::Complete, at(4)), finish(End::Succeeded));
}

#[test]
fn a_cancel_during_a_status_request_cancels_the_statement() {
    let (mut machine, action) = not_found(RECOVERED);
    assert_eq!(action, Action::AskStatus);
    machine.set_intents(CANCEL);
    assert_eq!(
        machine.on(Event::Status(KnownStatus::Unknown), at(2)),
        Action::Poison
    );
    assert_eq!(machine.on(Event::Poisoned, at(3)), finish(End::Cancelled));
}

#[test]
fn a_statement_is_not_resent_after_any_response() {
    let (mut machine, _) = not_found(RecoveryState {
        seen: true,
        ..RECOVERED
    });
    assert_eq!(
        machine.on(Event::Status(KnownStatus::Unknown), at(2)),
        Action::Poison
    );
}

#[test]
fn a_statement_is_not_resent_if_the_server_cannot_detect_duplicates() {
    let (_, action) = not_found(RecoveryState {
        remembers_operations: false,
        ..RECOVERED
    });
    assert_eq!(class_of(&action), "LIBRA_OUTCOME_UNKNOWN");
}

#[test]
fn an_abandoned_write_has_an_unknown_outcome_even_if_cancelled() {
    let unknown = "LIBRA_OUTCOME_UNKNOWN";
    for (failure, only_reads, intents, expected) in [
        (Failure::Abandoned, false, Intents::default(), unknown),
        (Failure::Abandoned, true, Intents::default(), unknown),
        (Failure::Abandoned, false, CANCEL, unknown),
        (Failure::Abandoned, true, CANCEL, ""),
        (Failure::Poisoned, false, Intents::default(), unknown),
        (Failure::Poisoned, false, CANCEL, ""),
    ] {
        let mut machine = begun(RecoveryState {
            only_reads,
            ..RECOVERED
        });
        machine.set_intents(intents);
        let action = machine.on(Event::Failed(failure.clone()), at(1));
        assert_eq!(
            class_of(&action),
            expected,
            "{failure:?} {only_reads} {intents:?}"
        );
    }
}

#[test]
fn a_statement_is_reattached_if_its_operation_id_already_exists() {
    let (mut machine, _) = not_found(RECOVERED);
    assert_eq!(
        machine.on(Event::Status(KnownStatus::Unknown), at(2)),
        Action::Execute
    );
    let action = machine.on(Event::Failed(Failure::AlreadyThere), at(3));
    assert!(matches!(
        action,
        Action::Wait {
            reconnecting: false,
            ..
        }
    ));
    assert_eq!(machine.on(Event::Waited, at(60)), Action::Reattach);
}

#[test]
fn cancelling_a_statement_unknown_to_spark_poisons_its_id_first() {
    let mut machine = machine(RECOVERED);
    machine.set_intents(CANCEL);
    assert_eq!(machine.on(Event::Begin, at(0)), Action::Reattach);
    assert_eq!(
        machine.on(Event::Failed(Failure::NotFound), at(1)),
        Action::Poison
    );
    assert_eq!(
        machine.clone().on(Event::Poisoned, at(2)),
        finish(End::Cancelled)
    );

    // If it arrives before the poison, the machine attaches to it.
    assert_eq!(machine.on(Event::Arrived, at(2)), Action::Reattach);
    assert_eq!(machine.on(Event::Attached, at(3)), Action::Read);
    assert_eq!(
        machine.on(
            Event::Failed(Failure::Canceled(Stopped::BeforeAnyEffect)),
            at(4)
        ),
        finish(End::Cancelled)
    );
}

#[test]
fn a_write_that_spark_may_have_forgotten_does_not_end_as_cancelled() {
    for (seen, now) in [
        (true, at(1)),
        (false, at(Limits::default().resend_within_ms)),
    ] {
        let mut machine = machine(RecoveryState { seen, ..RECOVERED });
        machine.set_intents(CANCEL);
        machine.on(Event::Begin, now);
        assert_eq!(
            machine.on(Event::Failed(Failure::NotFound), now),
            Action::AskStatus
        );
        assert_eq!(
            machine.on(Event::Status(KnownStatus::Unknown), now),
            Action::Poison
        );
        assert_eq!(
            class_of(&machine.on(Event::Poisoned, now)),
            "LIBRA_OUTCOME_UNKNOWN"
        );
    }
}

#[test]
fn a_cancelled_statement_succeeds_if_its_result_is_complete() {
    let mut machine = begun(FRESH);
    machine.on(Event::Attached, at(1));
    machine.set_intents(CANCEL);
    assert_eq!(machine.on(Event::Complete, at(2)), finish(End::Succeeded));
}

#[test]
fn an_unrequested_cancellation_is_reported_as_interrupted() {
    let mut machine = begun(FRESH);
    let action = machine.on(
        Event::Failed(Failure::Canceled(Stopped::BeforeAnyEffect)),
        at(1),
    );
    assert_eq!(class_of(&action), "LIBRA_INTERRUPTED");
}

#[test]
fn a_stopped_write_ends_as_cancelled_only_if_it_had_no_effect() {
    for (stopped, expected) in [
        (Stopped::BeforeAnyEffect, ""),
        (Stopped::Unclear, "LIBRA_OUTCOME_UNKNOWN"),
        (Stopped::AfterItsEnd, "LIBRA_RESULT_LOST"),
    ] {
        let mut machine = begun(FRESH);
        machine.set_intents(CANCEL);
        let action = machine.on(Event::Failed(Failure::Canceled(stopped)), at(1));
        assert_eq!(class_of(&action), expected, "{stopped:?}");
        let cancelled = action == finish(End::Cancelled);
        assert_eq!(cancelled, stopped == Stopped::BeforeAnyEffect);
    }
}

#[test]
fn a_write_has_an_unknown_outcome_if_spark_does_not_answer_the_cancel() {
    let mut sent = begun(FRESH);
    sent.set_intents(CANCEL);
    let action = sent.on(Event::StopUnanswered, at(1));
    assert_unknown_with_kept_slot(&action);

    let mut reads = begun(RecoveryState {
        only_reads: true,
        ..FRESH
    });
    reads.set_intents(CANCEL);
    let action = reads.on(Event::StopUnanswered, at(1));
    assert_eq!(action, stop_in_spark(End::Cancelled), "nothing was written");

    let mut refused = begun(FRESH);
    refused.on(Event::Failed(Failure::Refused), at(1));
    refused.set_intents(CANCEL);
    let action = refused.on(Event::StopUnanswered, at(2));
    assert_eq!(action, finish(End::Cancelled));
}

#[test]
fn the_outcome_is_unknown_after_spark_refuses_connections_for_3_seconds() {
    let mut machine = begun(FRESH);
    machine.on(Event::Attached, at(10));
    let reset = Event::Failed(Failure::Unreachable("reset".into()));
    assert!(reconnects(&machine.on(reset, at(20))));
    for now in [30, 1_000, 3_029] {
        assert_eq!(machine.on(Event::Waited, at(now)), Action::Reattach);
        let action = machine.on(Event::Failed(Failure::Refused), at(now));
        assert!(reconnects(&action), "{now}: {action:?}");
    }
    let action = machine.on(Event::Failed(Failure::Refused), at(3_030));
    assert_unknown_with_kept_slot(&action);
}

#[test]
fn a_timeout_restarts_the_timer_for_refused_connections() {
    let mut machine = begun(RECOVERED);
    machine.on(Event::Failed(Failure::Refused), at(0));
    machine.on(
        Event::Failed(Failure::Unreachable("timeout".into())),
        at(2_900),
    );
    let action = machine.on(Event::Failed(Failure::Refused), at(3_100));
    assert!(matches!(action, Action::Wait { .. }), "{action:?}");
}

#[test]
fn an_unsent_statement_fails_after_four_minutes_of_retries() {
    let mut machine = machine(FRESH);
    for now in (0..240_000).step_by(1_000) {
        let action = machine.on(
            if now == 0 {
                Event::Begin
            } else {
                Event::Waited
            },
            at(now),
        );
        assert_eq!(action, Action::Execute);
        let action = machine.on(Event::Failed(Failure::Refused), at(now));
        assert!(reconnects(&action));
    }
    machine.on(Event::Waited, at(240_000));
    let action = machine.on(Event::Failed(Failure::Refused), at(240_000));
    assert_eq!(class_of(&action), "LIBRA_SPARK_UNREACHABLE");
}

#[test]
fn timeouts_are_retried_for_four_minutes_before_the_outcome_is_unknown() {
    let mut machine = begun(RECOVERED);
    for now in [0, 60_000, 239_999] {
        let action = machine.on(
            Event::Failed(Failure::Unreachable("timeout".into())),
            at(now),
        );
        assert!(reconnects(&action));
    }
    let action = machine.on(
        Event::Failed(Failure::Unreachable("timeout".into())),
        at(240_000),
    );
    assert_unknown_with_kept_slot(&action);
}

#[test]
fn a_disconnected_stream_is_reattached_only_after_the_epoch_is_confirmed() {
    let mut machine = begun(RECOVERED);
    machine.on(Event::Attached, at(1));
    assert_eq!(
        machine.on(Event::Failed(Failure::Disconnected), at(2)),
        Action::ConfirmEpoch
    );
    assert_eq!(machine.clone().on(Event::Owner(false), at(3)), Action::Stop);
    assert!(matches!(
        machine.on(Event::Owner(true), at(3)),
        Action::Wait { .. }
    ));
}

/// A crash can leave a poisoned id behind. Then Spark has responses of the poison, not of the statement.
#[test]
fn a_cancelled_query_with_a_lost_stream_position_ends_as_cancelled() {
    let mut machine = machine(RecoveryState {
        only_reads: true,
        seen: true,
        ..RECOVERED
    });
    machine.set_intents(CANCEL);
    machine.on(Event::Begin, at(0));
    let action = machine.on(Event::Failed(Failure::PositionLost), at(1));
    assert_eq!(action, stop_in_spark(End::Cancelled));
}

/// Spark still has the missing responses, and another node may have space for them.
#[test]
fn an_operation_keeps_running_in_spark_if_the_owners_disk_is_full() {
    for cancel in [false, true] {
        let mut machine = machine(RECOVERED);
        machine.set_intents(Intents {
            cancel,
            timeout: false,
        });
        machine.on(Event::Begin, at(0));
        machine.on(Event::Attached, at(1));
        let cause = "No space left on device".to_owned();
        let full = Failure::NotStored(cause.clone());
        let action = machine.clone().on(Event::Failed(full), at(2));
        assert_eq!(action, Action::Leave { cause });
        let damaged = Failure::Damaged("a gap".to_owned());
        let action = machine.on(Event::Failed(damaged), at(2));
        assert_eq!(class_of(&action), "LIBRA_RESULT_LOST");
        assert_eq!(action, stop_in_spark(lost("a gap", Written::Unknown)));
    }
}

#[test]
fn a_new_statement_fails_at_once_if_spark_rejects_the_credentials() {
    let mut machine = begun(FRESH);
    let rejected = Failure::Rejected("no such token".into());
    let action = machine.on(Event::Failed(rejected), at(1));
    let error = ErrorClass::SparkUnreachable.error("no such token");
    assert_eq!(action, finish(End::Failed(error, Written::No)));
}

/// How long, in ms, a running statement is retried if each attempt ends with `failure` after this number of
/// responses.
fn tried_for(failure: &Failure, responses: usize, attempt_ms: u64) -> u64 {
    let mut machine = begun(FRESH);
    machine.on(Event::Attached, at(0));
    for now in (0..3_600_000).step_by(usize::try_from(attempt_ms).unwrap()) {
        for _ in 0..responses {
            machine.on(Event::Attached, at(now));
            machine.progressed();
        }
        let action = machine.on(Event::Failed(failure.clone()), at(now));
        if let Action::Finish { .. } = action {
            assert_unknown_with_kept_slot(&action);
            return now;
        }
        machine.on(Event::Waited, at(now));
    }
    3_600_000
}

#[test]
fn a_statement_fails_if_the_spark_context_has_stopped() {
    let reads = RecoveryState {
        only_reads: true,
        ..FRESH
    };
    for (recovery, refused, class) in [
        (FRESH, true, "LIBRA_SPARK_UNREACHABLE"),
        // The statement may have written data before the SparkContext stopped.
        (FRESH, false, "LIBRA_OUTCOME_UNKNOWN"),
        (reads, false, "LIBRA_SPARK_UNREACHABLE"),
    ] {
        let mut machine = begun(recovery);
        let ended = machine.on(Event::Failed(Failure::ContextStopped { refused }), at(1));
        assert_eq!(class_of(&ended), class, "{recovery:?} {refused}");
        assert!(format!("{ended:?}").contains("SparkContext"), "{ended:?}");
    }
}

#[test]
fn a_query_waits_for_the_end_of_a_server_whose_spark_context_has_stopped() {
    let stopped = |refused| Event::Failed(Failure::ContextStopped { refused });
    let waiting = || {
        let mut machine = begun(RecoveryState {
            only_reads: true,
            session_continues: true,
            ..FRESH
        });
        let action = machine.on(stopped(false), at(1));
        assert!(matches!(action, Action::Wait { .. }), "{action:?}");
        machine
    };

    let mut exits = waiting();
    exits.on(Event::Failed(Failure::Refused), at(1_000));
    let action = exits.on(Event::Failed(Failure::Refused), at(4_000));
    assert!(matches!(action, Action::SessionLost { .. }), "{action:?}");

    let mut stays = waiting();
    let action = stays.on(stopped(true), at(240_000));
    assert!(matches!(action, Action::Wait { .. }), "{action:?}");
    let action = stays.on(stopped(true), at(240_001));
    assert_eq!(class_of(&action), "LIBRA_SPARK_UNREACHABLE");
}

#[test]
fn retries_stop_after_20_seconds_if_a_failure_repeats_without_progress() {
    let rejected = Failure::Rejected("no such token".into());
    let unexplained = Failure::Unexplained("boom".into());
    let reset = Failure::Unreachable("reset".into());
    for (failure, responses) in [
        (&rejected, 0),
        (&rejected, 2),
        (&unexplained, 0),
        (&unexplained, 2),
        (&reset, 2),
    ] {
        assert_eq!(tried_for(failure, responses, 2_000), 20_000, "{failure:?}");
    }
}

#[test]
fn a_repeated_java_error_fails_a_statement_that_is_no_longer_running() {
    let java_error = || Event::Failed(Failure::JavaError("Unknown error".into()));
    for (only_reads, status, class) in [
        (false, KnownStatus::Failed, "INTERNAL_ERROR"),
        (true, KnownStatus::Ending, "INTERNAL_ERROR"),
        (false, KnownStatus::Ending, "LIBRA_OUTCOME_UNKNOWN"),
        (true, KnownStatus::Running, ""),
        (true, KnownStatus::Succeeded, ""),
    ] {
        let mut machine = begun(RecoveryState {
            only_reads,
            ..FRESH
        });
        let waits = machine.on(java_error(), at(1));
        assert!(
            matches!(waits, Action::Wait { .. }),
            "only the answer may have failed"
        );
        assert_eq!(machine.on(Event::Waited, at(50)), Action::Reattach);
        machine.on(Event::Attached, at(50));
        assert_eq!(machine.on(java_error(), at(51)), Action::AskStatus);
        let action = machine.on(Event::Status(status), at(52));
        assert_eq!(class_of(&action), class, "{status:?}");
        if class.is_empty() {
            assert!(matches!(action, Action::Wait { .. }), "{action:?}");
        }
    }
}

#[test]
fn reconnecting_stops_only_after_four_minutes_without_a_response() {
    let reset = Failure::Unreachable("reset".into());
    assert_eq!(tried_for(&reset, 0, 2_000), 240_000);
    // This is like a proxy that closes streams after a minute without data.
    assert_eq!(tried_for(&reset, 1, 60_000), 3_600_000);
    let mut machine = begun(FRESH);
    for attempt in 0..1_000 {
        // Each attempt receives more responses than the last one.
        for _ in 0..attempt + 1 {
            machine.on(Event::Attached, at(attempt * 1_000));
            machine.progressed();
        }
        let action = machine.on(Event::Failed(reset.clone()), at(attempt * 1_000));
        assert!(matches!(action, Action::Wait { .. }), "{attempt}");
        machine.on(Event::Waited, at(attempt * 1_000));
    }
}

#[test]
fn a_statement_counts_as_unsent_if_its_first_attempt_finds_no_session() {
    let lost = Failure::SessionLost("SESSION_CHANGED".into());
    let mut fresh = begun(FRESH);
    let action = fresh.on(Event::Failed(lost.clone()), at(1));
    assert!(matches!(
        action,
        Action::SessionLost {
            never_sent: true,
            ..
        }
    ));
    let mut recovered = begun(RECOVERED);
    let action = recovered.on(Event::Failed(lost), at(1));
    assert!(matches!(
        action,
        Action::SessionLost {
            never_sent: false,
            ..
        }
    ));
}

/// An event that can follow `action`, selected by `choice`.
fn possible(action: &Action, choice: usize) -> Event {
    let silence = [Failure::Refused, Failure::Unreachable(String::new())];
    let failures = [
        Failure::Canceled(Stopped::BeforeAnyEffect),
        Failure::NotFound,
        Failure::Abandoned,
        Failure::Disconnected,
        Failure::Refused,
        Failure::Unreachable(String::new()),
        Failure::Unexplained(String::new()),
        Failure::JavaError(String::new()),
        Failure::Rejected(String::new()),
    ];
    let silent = || Event::Failed(silence[choice % silence.len()].clone());
    match action {
        Action::Execute | Action::ExecuteIfMissing | Action::Reattach | Action::Read => {
            match choice % 11 {
                0 => Event::Attached,
                1 => Event::StreamEnded,
                other => Event::Failed(failures[other - 2].clone()),
            }
        }
        Action::AskStatus => match choice % 5 {
            0 => Event::Status(KnownStatus::Running),
            3 => Event::Status(KnownStatus::Ending),
            1 | 2 => Event::Status(KnownStatus::Unknown),
            _ => silent(),
        },
        Action::Poison => match choice % 3 {
            0 => Event::Poisoned,
            1 => Event::Arrived,
            _ => silent(),
        },
        Action::ConfirmEpoch => match choice % 4 {
            0 => Event::Owner(false),
            1 => Event::OwnerUnknown,
            _ => Event::Owner(true),
        },
        Action::Wait { .. } => Event::Waited,
        Action::Finish { .. }
        | Action::SessionLost { .. }
        | Action::Leave { .. }
        | Action::ReportSkip
        | Action::Stop => Event::Waited,
    }
}

proptest! {
    /// A statement is never sent again after a response, after the time limit, or to a server that would run it
    /// twice.
    #[test]
    fn a_statement_is_never_resent_if_it_could_run_twice(
        fresh: bool,
        remembers: bool,
        cancel: bool,
        choices in prop::collection::vec((0_usize..24, 0_u64..60_000), 1..80),
    ) {
        let recovery = RecoveryState { fresh, remembers_operations: remembers, ..FRESH };
        let mut machine = machine(recovery);
        let (mut now, mut seen, mut reached) = (0, false, !fresh);
        let mut cut_off = false;
        let mut action = machine.on(Event::Begin, at(0));
        for (n, (choice, passed)) in choices.into_iter().enumerate() {
            if n == 10 {
                machine.set_intents(Intents { cancel, timeout: false });
            }
            let event = possible(&action, choice);
            match event {
                Event::Failed(Failure::Disconnected) => cut_off = true,
                Event::Owner(_) => cut_off = false,
                _ => {}
            }
            if action == Action::Execute {
                prop_assert!(!seen, "sent again after a response");
                prop_assert!(!reached || (remembers && now < 240_000), "sent again at {now}");
                prop_assert!(n <= 10 || !cancel, "sent after a cancel");
                reached |= event != Event::Failed(Failure::Refused);
            }
            if matches!(action, Action::Finish { .. } | Action::SessionLost { .. } | Action::Stop) {
                break;
            }
            now += passed;
            seen |= event == Event::Attached;
            action = machine.on(event, at(now));
            let waits = matches!(action, Action::ConfirmEpoch | Action::Wait { .. });
            prop_assert!(!cut_off || waits, "{action:?} before the owner is known");
        }
    }
}

/// Each row: a description, the events on a node that has just taken over the session, the time that the
/// statement has been running, and the last action.
#[test]
fn a_new_owner_recovers_a_statement_according_to_its_status_in_spark() {
    let young = Now {
        monotonic_ms: 5,
        running_for_ms: 239_999,
    };
    let old = Now {
        monotonic_ms: 5,
        running_for_ms: 240_000,
    };
    let not_found = Event::Failed(Failure::NotFound);
    let unknown = Event::Status(KnownStatus::Unknown);
    let rows: [(&str, &[Event], Now, Action); 6] = [
        (
            "Spark has only the end of its result",
            &[Event::Failed(Failure::PositionLost)],
            young,
            stop_in_spark(lost(
                "Libra is missing part of the result, and Spark no longer has that part",
                Written::Unknown,
            )),
        ),
        ("it runs on", &[Event::Attached], old, Action::Read),
        (
            "nobody knows it",
            std::slice::from_ref(&not_found),
            old,
            Action::AskStatus,
        ),
        (
            "it never arrived",
            &[not_found.clone(), unknown.clone()],
            young,
            Action::Execute,
        ),
        (
            "that was too long ago",
            &[not_found.clone(), unknown.clone()],
            old,
            Action::Poison,
        ),
        (
            "its end was seen by Spark alone",
            &[not_found.clone(), Event::Status(KnownStatus::Succeeded)],
            young,
            finish(lost(
                "the statement completed, but Spark no longer has its result",
                Written::Yes,
            )),
        ),
    ];
    for (what, events, now, expected) in rows {
        let mut machine = machine(RECOVERED);
        assert_eq!(machine.on(Event::Begin, now), Action::Reattach, "{what}");
        let actions = events.iter().map(|event| machine.on(event.clone(), now));
        assert_eq!(actions.last(), Some(expected), "{what}");
    }
}

#[test]
fn an_inconclusive_ownership_check_is_retried_after_a_delay() {
    let mut machine = begun(FRESH);
    machine.on(Event::Attached, at(1));
    machine.on(Event::Failed(Failure::Disconnected), at(2));
    for now in 3..10 {
        let action = machine.on(Event::OwnerUnknown, at(now));
        assert!(
            matches!(action, Action::Wait { ms, .. } if ms > 0),
            "{action:?}"
        );
        assert_eq!(machine.on(Event::Waited, at(now)), Action::ConfirmEpoch);
    }
    machine.on(Event::Owner(true), at(11));
    assert_eq!(machine.on(Event::Waited, at(12)), Action::Reattach);
}
