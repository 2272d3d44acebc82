//! Tests of the ledger, and of the rules that the conformance suite does not check.

use libra_proto::spark::release_execute_request::{Release, ReleaseAll};

use super::*;

const CALLER: &str = "6b1d3c1e-0000-4000-8000-000000000001";
const OPERATION: &str = "6b1d3c1e-0000-4000-8000-00000000000a";
const ABANDONED: &str = "INVALID_HANDLE.OPERATION_ABANDONED";

fn engine(change: impl FnOnce(&mut Settings)) -> Engine {
    let mut settings = Settings::default();
    change(&mut settings);
    Engine::new(settings, 7)
}

fn caller() -> Caller {
    Caller {
        user_id: "u".into(),
        session_id: CALLER.into(),
        observed: None,
    }
}

fn request(id: &str, sql: &str) -> Execute {
    Execute {
        is_limited_to_small_work: false,
        caller: caller(),
        operation_id: Some(id.into()),
        code: sql.into(),
        source_info: String::new(),
        statement: Some(compile(sql)),
        reattachable: true,
        chunk_bytes: None,
        tags: Vec::new(),
    }
}

/// Reads a stream as far as possible at this time. Returns the kinds of responses, and the end if
/// reached.
fn read(
    engine: &mut Engine,
    now: Millis,
    id: StreamId,
) -> (Vec<Kind>, Option<Result<(), RpcError>>) {
    let mut kinds = Vec::new();
    loop {
        match engine.poll(now, id) {
            Step::Send(sent) => kinds.extend(sent.into_iter().map(|outgoing| outgoing.kind)),
            Step::Wait(_) => return (kinds, None),
            Step::End(how) => return (kinds, Some(how)),
        }
    }
}

fn run(engine: &mut Engine, now: Millis, id: &str, sql: &str) -> Result<Vec<Kind>, String> {
    let class = |error: RpcError| error.class().unwrap_or("none").to_owned();
    let attached = engine.execute(now, request(id, sql)).map_err(class)?;
    match read(engine, now, attached.stream) {
        (kinds, Some(Ok(()))) => Ok(kinds),
        (_, Some(Err(error))) => Err(class(error)),
        (kinds, None) => Err(format!("still running after {kinds:?}")),
    }
}

#[test]
fn each_retry_extends_the_retention_of_a_released_operation_id() {
    let mut engine = engine(|settings| settings.operation_memory_ms = 1_000);
    run(&mut engine, 0, OPERATION, "SELECT 1").unwrap();
    let all = Release::ReleaseAll(ReleaseAll {});
    engine.release(0, &caller(), OPERATION, &all).unwrap();
    for now in [900, 1_800, 2_700] {
        assert_eq!(
            run(&mut engine, now, OPERATION, "SELECT 1").unwrap_err(),
            ABANDONED
        );
    }
    run(&mut engine, 3_700, OPERATION, "SELECT 1").unwrap();
    assert_eq!(engine.ledger(3_700).of_operation(OPERATION).len(), 2);
    assert_eq!(engine.ledger(3_700).repeated_operations(), [(OPERATION, 2)]);
}

#[test]
fn the_recorded_end_time_is_exact_even_if_the_result_is_read_late() {
    let mut engine = engine(|_| {});
    let sql = "/* stub: rows=30 batch_rows=10 delay_ms=100 batch_delay_ms=50 */ SELECT 1";
    let attached = engine.execute(1_000, request(OPERATION, sql)).unwrap();
    let (kinds, _) = read(&mut engine, 1_149, attached.stream);
    assert_eq!(kinds, [Kind::Schema, Kind::Progress(1), Kind::Batch(0)]);
    let (kinds, end) = read(&mut engine, 9_000, attached.stream);
    assert_eq!(
        kinds,
        [
            Kind::Batch(1),
            Kind::Batch(2),
            Kind::Metrics,
            Kind::Complete
        ]
    );
    assert_eq!(end, Some(Ok(())));
    let execution = engine.ledger(9_000).executions()[0].clone();
    assert_eq!(
        (execution.started_ms, execution.ended_ms),
        (1_000, Some(1_250))
    );
    assert_eq!(execution.outcome, Some(Outcome::Succeeded));
}

#[test]
fn an_invalid_directive_is_rejected() {
    for bad in ["/* stub: rowz=1 */ SELECT 1", "/* stub: rows=x */ SELECT 1"] {
        let mut engine = engine(|_| {});
        assert_eq!(
            run(&mut engine, 0, OPERATION, bad).unwrap_err(),
            "STUB_BAD_DIRECTIVE"
        );
    }
}

/// Commits after 110 ms, answers after 120, ends after 150.
const WRITING: &str =
    "/* stub: writes=5 plan_ms=10 delay_ms=100 answer_ms=10 batch_delay_ms=30 */ INSERT INTO t";

#[test]
fn a_command_stays_atomic_if_its_jobs_are_cancelled() {
    let cancelled = Some("SPARK_JOB_CANCELLED");
    // Time of the cancel, time of the end, error class, and whether rows were written.
    for (at, ends, class, writes) in [
        (0, 10, cancelled, false),
        (5, 10, cancelled, false),
        (109, 109, cancelled, false),
        (110, 150, None, true),
        (140, 150, None, true),
    ] {
        let mut engine = engine(|_| {});
        let attached = engine.execute(0, request(OPERATION, WRITING)).unwrap();
        engine.cancel_jobs(at, &caller(), OPERATION).unwrap();
        let (_, end) = read(&mut engine, ends, attached.stream);
        let end = end.unwrap_or_else(|| panic!("{at}: goes on after {ends}"));
        assert_eq!(
            end.err()
                .and_then(|error| error.class().map(str::to_owned))
                .as_deref(),
            class
        );
        let execution = engine.ledger(9_000).executions()[0].clone();
        assert_eq!(execution.ended_ms, Some(ends), "{at}");
        assert_eq!(execution.written.is_some(), writes, "{at}");
        assert_eq!(engine.agenda.len(), 1, "{at}");
    }
}
