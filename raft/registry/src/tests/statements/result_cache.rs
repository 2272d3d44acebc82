//! Queries that get the results of equal ones.

use libra_proto::registry::StatementState::{Cancelled, Failed, Running, Succeeded};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::JobId;

use crate::tests::bench::*;

/// The statements 1, 2, … run with these queries. Their operations are `op-1`, `op-2`, …
fn bench_with(queries: &[&str]) -> Bench {
    let mut bench = Bench::with_open_session(10);
    bench.change_settings(|it| it.result_cache = true);
    for (job, query) in (1..).zip(queries) {
        let cache = CacheLookup {
            query: (*query).to_owned(),
            ..CacheLookup::default()
        };
        bench.done(Kind::Submit(Submit {
            cache: Some(cache.into()),
            ..submit_to("a", "default", &format!("op-{job}"))
        }));
    }
    bench
}

fn bench(queries: usize) -> Bench {
    bench_with(&vec!["query"; queries])
}

pub(crate) fn stores(job: u64, key: &str) -> Finish {
    let mut finish = finish(job, 1, Succeeded);
    finish.result.as_mut().unwrap().inline = "rows".into();
    finish.cache.get_or_insert_default().key = key.to_owned();
    finish
}

fn skipped(bench: &Bench, job: u64, key: &str, equal_job: u64) -> ReportCacheLookup {
    ReportCacheLookup {
        job,
        epoch: 1,
        operation_id: bench.statement(job).operation_id.clone(),
        report: Some(CacheReport {
            key: key.to_owned(),
            is_skipped: true,
            equal_operation: bench.statement(equal_job).operation_id.clone(),
            ..CacheReport::default()
        }),
        unreadable_job: 0,
    }
}

pub(crate) fn skip(bench: &mut Bench, job: u64, key: &str, equal_job: u64) {
    let command = Kind::ReportCacheLookup(skipped(bench, job, key, equal_job));
    assert!(bench.changed(command.clone()));
    assert!(!bench.changed(command), "a repeated report changes nothing");
}

#[test]
fn a_cached_result_is_retained_while_a_statement_refers_to_it() {
    let mut bench = bench(2);
    bench.done(Kind::Finish(stores(1, "key")));
    assert_eq!(
        bench
            .registry
            .cache_request(bench.statement(2))
            .unwrap()
            .stored_keys,
        ["key"]
    );
    skip(&mut bench, 2, "key", 1);
    let result = bench.statement(2).result.clone().unwrap();
    assert_eq!(
        (bench.state(2), result.rows, result.inline.len()),
        (Succeeded, 3, 0)
    );
    assert!(!bench.changed(retire(&[1])));
    assert!(bench.changed(retire(&[2])));
    assert!(bench.changed(retire(&[1])));
}

#[test]
fn a_query_is_executed_if_its_cached_result_turns_out_unusable() {
    for flaw in ["query", "key", "cut", "lost", "unreadable", "expired"] {
        let mut bench = bench_with(&["a", if flaw == "query" { "b" } else { "a" }]);
        let mut finish = stores(1, if flaw == "key" { "other" } else { "key" });
        let result = finish.result.as_mut().unwrap();
        result.truncated = flaw == "cut";
        if flaw == "lost" {
            result.inline.clear();
        }
        bench.done(Kind::Finish(finish));
        let report = ReportCacheLookup {
            unreadable_job: u64::from(flaw == "unreadable"),
            ..skipped(&bench, 2, "key", 1)
        };
        if flaw == "expired" {
            assert!(bench.changed(retire(&[1])));
        }
        bench.done(Kind::ReportCacheLookup(report.clone()));
        assert_eq!(bench.jobs(start(&[2])), [2], "{flaw}");
        assert!(
            !bench.changed(Kind::ReportCacheLookup(report)),
            "it has a new operation"
        );
        assert!(bench.submitted(submit("a", "op-2")).replayed);
    }
}

#[test]
fn a_duplicate_query_runs_if_the_original_leaves_no_result() {
    for end in [finish(1, 1, Failed), stores(1, "")] {
        let mut bench = bench(4);
        for job in 2..=4 {
            skip(&mut bench, job, "key", 1);
        }
        assert_eq!(bench.registry.slots_taken(SERVER), 1);
        assert!(bench.jobs(start(&[2])).is_empty());
        bench.done(cancel(4));
        assert_eq!((bench.state(1), bench.state(4)), (Running, Cancelled));
        bench.done(Kind::Finish(end));
        assert_eq!(bench.jobs(start(&[2, 3])), [2, 3]);
        skip(&mut bench, 3, "key", 2);
        assert!(!bench.statement(3).may_be_skipped(), "it waits only twice");
        bench.done(Kind::Finish(stores(2, "key")));
        assert_eq!(
            (bench.state(3), bench.statement(3).cache_source()),
            (Succeeded, Some(JobId(2)))
        );
    }
}

#[test]
fn a_duplicate_query_does_not_wait_if_the_original_cannot_supply_a_result() {
    let mut bench = bench(4);
    skip(&mut bench, 2, "key", 1);
    skip(&mut bench, 3, "key", 2);
    let report = Some(CacheReport::refused("too large"));
    bench.done(Kind::ReportCacheLookup(ReportCacheLookup {
        report,
        ..skipped(&bench, 1, "", 1)
    }));
    skip(&mut bench, 4, "key", 1);
    assert_eq!(bench.jobs(start(&[2, 3, 4])), [2, 3, 4]);
}

#[test]
fn a_waiting_query_gets_its_cached_result_even_if_its_session_is_lost() {
    let mut bench = bench(3);
    skip(&mut bench, 2, "key", 1);
    bench.done(Kind::Finish(stores(3, "key")));
    let lost = bench.session("a").spark_session_id.clone();
    bench.done(reset("a", 1, &lost, "next"));
    assert_eq!((bench.state(1), bench.state(2)), (Failed, Succeeded));
}

#[test]
fn a_cancelled_query_does_not_wait_for_an_identical_query() {
    let mut bench = bench(2);
    bench.done(cancel(2));
    skip(&mut bench, 2, "key", 1);
    assert_eq!(bench.state(2), Cancelled);
}
