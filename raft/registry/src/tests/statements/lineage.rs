//! The numbers of the runs for OpenLineage, and the position of their sender.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{JobId, LineageRun};

use crate::tests::bench::*;

pub(crate) fn reads(job: u64, tables: &[&str]) -> Kind {
    let statements = vec![StatementUsage {
        job,
        reads: tables.iter().map(ToString::to_string).collect(),
        ..StatementUsage::default()
    }];
    Kind::RecordUsage(RecordUsage {
        statements,
        ..RecordUsage::default()
    })
}

pub(super) fn switch(bench: &mut Bench, sends_lineage: bool) {
    let known = bench.registry.nodes().next().cloned();
    let node = Some(NodeRecord {
        sends_lineage,
        ..known.unwrap_or_else(|| crate::tests::nodes_bench::node(1, "boot"))
    });
    bench.done(Kind::RegisterNode(RegisterNode { node }));
}

fn with_ended(count: u64) -> Bench {
    let mut bench = Bench::with_open_session(8);
    bench.run_many(count as _);
    for job in 1..=count {
        bench.done(ends(job, StatementState::Cancelled));
    }
    bench
}

#[test]
fn lineage_runs_are_numbered_in_reporting_order() {
    let mut bench = with_ended(4);
    bench.done(reads(4, &["before it was on"]));
    switch(&mut bench, true);
    for (job, tables) in [(3, &["t"][..]), (2, &[]), (1, &["t"]), (3, &["again"])] {
        bench.done(reads(job, tables));
    }
    let numbers = [1, 2, 3, 4].map(|job| bench.statement(job).lineage_number);
    assert_eq!(numbers, [2, 0, 1, 0]);
    let runs = bench.registry.lineage_runs(2, 10);
    assert!(matches!(&runs[..], [LineageRun::Statement(it)] if it.job == 1));
}

#[test]
fn a_duplicate_or_stale_delivery_report_is_ignored() {
    let mut bench = with_ended(2);
    switch(&mut bench, true);
    bench.done(reads(1, &["t"]));
    bench.done(reads(2, &["t"]));
    let update = |from, position| {
        Kind::NoteLineage(NoteLineage {
            from,
            position,
            rejected: 1,
            ..NoteLineage::default()
        })
    };
    assert!(bench.changed(update(0, 1)));
    for (from, position) in [(0, 1), (0, 2), (1, 0), (1, 3)] {
        assert!(!bench.changed(update(from, position)));
    }
    let status = |now_ms| bench.registry.lineage_status(now_ms).unwrap();
    let now = status(bench.now);
    assert_eq!(
        (now.unsent, now.rejected, now.has_recent_loss),
        (1, 1, true)
    );
    assert!(!status(bench.now + 90_000_000).has_recent_loss);
}

#[test]
fn statement_deletion_is_delayed_until_lineage_can_be_recorded() {
    let mut bench = with_ended(2);
    let settings = bench.registry.records.settings.get_or_insert_default();
    settings.retention_statements = 1;
    settings.retention_ms = 3_600_000;
    let retirable = |bench: &Bench, later_ms| bench.registry.retirable(bench.now + later_ms, 9).0;
    assert_eq!(retirable(&bench, 0), [JobId(1)]);
    switch(&mut bench, true);
    assert_eq!(retirable(&bench, 30_000), []);
    assert_eq!(retirable(&bench, 60_000), [JobId(1)], "it has no tables");
    bench.done(reads(1, &["t"]));
    assert_eq!(retirable(&bench, 0), []);
    assert_eq!(retirable(&bench, 4_000), [JobId(1)]);
}

#[test]
fn lifecycle_changes_hidden_counts_and_written_files_are_stored_only_from_their_level() {
    for (level, expected) in [(1, (0, 0, 0)), (2, (1, 7, 0)), (3, (1, 7, 5))] {
        let mut bench = with_ended(1);
        bench.registry.records.feature_level = level;
        let statements = vec![StatementUsage {
            job: 1,
            usage: Some(Usage {
                hidden_tasks: 7,
                written_files: 5,
                ..Usage::default()
            }),
            lifecycle_changes: vec![LifecycleChange::default()],
            ..StatementUsage::default()
        }];
        bench.done(Kind::RecordUsage(RecordUsage {
            statements,
            ..RecordUsage::default()
        }));
        let stored = bench.statement(1);
        assert_eq!(
            (
                stored.lifecycle_changes.len(),
                stored.usage.unwrap().hidden_tasks,
                stored.usage.unwrap().written_files
            ),
            expected
        );
    }
}
