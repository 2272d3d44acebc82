//! What statements have consumed.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::JobId;

use crate::tests::bench::*;

pub(crate) fn record(jobs: &[u64], core_ms: u64) -> Kind {
    let usage = Usage {
        core_ms,
        tasks: 1,
        ..Usage::default()
    };
    let statements = jobs.iter().map(|job| StatementUsage {
        job: *job,
        usage: Some(usage),
        ..StatementUsage::default()
    });
    Kind::RecordUsage(RecordUsage {
        statements: statements.collect(),
        ..RecordUsage::default()
    })
}

#[test]
fn usage_is_recorded_only_once_after_a_statement_ends() {
    let mut bench = Bench::with_open_session(2);
    bench.run_many(2);
    bench.done(ends(1, StatementState::Cancelled));
    assert!(bench.changed(record(&[1, 2, 9], 5)));
    let core_ms = |bench: &Bench, job| bench.statement(job).usage.map(|usage| usage.core_ms);
    assert_eq!((core_ms(&bench, 1), core_ms(&bench, 2)), (Some(5), None));
    bench.done(ends(2, StatementState::Succeeded));
    assert!(bench.changed(record(&[2], 6)));
    let recorded = |from| {
        let statements = bench.registry.usage_from(from, 10).into_iter();
        statements.map(|it| it.job).collect::<Vec<_>>()
    };
    assert_eq!(recorded((0, JobId(0))), [1, 2]);
    let first = bench.statement(1).usage_at_ms;
    assert_eq!(recorded((first, JobId(2))), [2], "recorded later");
    // After a change of the leader, the new one may measure a statement again.
    assert!(!bench.changed(record(&[1], 7)));
    assert_eq!(core_ms(&bench, 1), Some(5));
}

#[test]
fn a_streaming_query_records_its_usage_daily() {
    let interim = |core_ms| {
        let statements = vec![StatementUsage {
            job: 1,
            usage: Some(Usage {
                core_ms,
                ..Usage::default()
            }),
            streams: vec![StreamProgress::default()],
            is_interim: true,
            ..StatementUsage::default()
        }];
        Kind::RecordUsage(RecordUsage {
            statements,
            ..RecordUsage::default()
        })
    };
    let mut bench = Bench::with_open_session(1);
    bench.run_many(1);
    let today = bench.now / 86_400_000;
    bench.done(interim(3));
    bench.done(interim(5));
    bench.now += 86_400_000;
    bench.done(interim(9));
    assert_eq!(bench.registry.running_streams()[0].part_of, "job-1");
    bench.done(ends(1, StatementState::Succeeded));
    assert_eq!(bench.registry.running_streams(), []);
    assert!(!bench.changed(interim(10)), "it comes too late");
    assert!(bench.changed(record(&[1], 11)));
    let totals = bench.statement(1).running_totals.clone().into_iter();
    let totals = totals.map(|it| (it.day, it.usage.unwrap().core_ms));
    assert_eq!(Vec::from_iter(totals), [(today, 5), (today + 1, 9)]);
}

#[test]
fn the_small_path_is_not_recorded_under_a_policy() {
    let mut bench = Bench::with_open_session(2);
    bench.run_many(2);
    let small = |job, policies: &[&str]| StatementUsage {
        job,
        small_query: true,
        policies: policies.iter().map(ToString::to_string).collect(),
        ..StatementUsage::default()
    };
    for job in [1, 2] {
        bench.done(ends(job, StatementState::Succeeded));
    }
    bench.done(Kind::RecordUsage(RecordUsage {
        statements: vec![small(1, &[]), small(2, &["by_region on t"])],
        ..RecordUsage::default()
    }));
    assert!(bench.statement(1).small_query);
    assert!(!bench.statement(2).small_query);
}
