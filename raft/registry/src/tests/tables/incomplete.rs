//! The marks of tables in which a commit has ended without a known outcome.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{AcceptIncompleteTable, FileCommit, Lock, RecordTermination};
use libra_proto::types::THIRD_LEVEL;

use super::locks::{answer, bench, free, sync};
use crate::tests::bench::Bench;
use crate::tests::cluster::restores::{end, restore};

const TABLE: &str = "s3a://b/t/";
const P1: &str = "s3a://b/t/p=1/";
const P2: &str = "s3a://b/t/p=2/";
const OUTSIDE: &str = "s3a://b/elsewhere/";

fn names(directories: &[&str]) -> Vec<String> {
    directories.iter().map(|it| (*it).to_owned()).collect()
}

fn with_commit(commit: FileCommit) -> Lock {
    Lock {
        has_grant: true,
        commit: Some(FileCommit {
            table: TABLE.to_owned(),
            ..commit
        }),
        ..Lock::default()
    }
}

pub(crate) fn commit(directories: &[&str]) -> Lock {
    with_commit(FileCommit {
        directories: names(directories),
        ..FileCommit::default()
    })
}

fn failure() -> Lock {
    with_commit(FileCommit {
        has_failed: true,
        ..FileCommit::default()
    })
}

fn replacement(directories: &[&str]) -> Lock {
    with_commit(FileCommit {
        replaced: names(directories),
        ..FileCommit::default()
    })
}

fn termination(process: &str) -> Kind {
    Kind::RecordTermination(RecordTermination {
        process: process.to_owned(),
        evidence: "any".to_owned(),
    })
}

fn dies_in_commit(bench: &mut Bench, process: &str, directories: &[&str]) {
    bench.done(sync(process, 1, [commit(directories)]));
    bench.done(termination(process));
}

fn marked(bench: &Bench) -> Vec<String> {
    let marks = bench.registry.incomplete_tables();
    marks.flat_map(|it| it.directories.clone()).collect()
}

#[test]
fn a_commit_leaves_a_mark_unless_its_owner_ends_it_well() {
    for (end, is_marked) in [
        (termination("a"), true),
        (free("a", None), true),
        (sync("a", 2, [failure()]), true),
        (sync("a", 2, []), false),
        (sync("a", 2, [replacement(&[P1])]), false),
    ] {
        let mut bench = bench();
        bench.done(sync("a", 1, [commit(&[P1, OUTSIDE])]));
        assert!(!bench.changed(free("a", Some(1))));
        bench.done(end);
        assert_eq!(bench.registry.locks().count(), 0);
        for process in ["a", "b"] {
            let found = answer(&bench, process).abandoned.into_iter();
            let found: Vec<_> = found.flat_map(|it| it.names).collect();
            let expected: &[&str] = if is_marked { &[OUTSIDE, TABLE] } else { &[] };
            assert_eq!(found, expected);
        }
    }
}

#[test]
fn a_mark_ends_when_all_its_directories_are_replaced() {
    for (replaced, left) in [
        (&[P1][..], &[OUTSIDE, P2][..]),
        (&[TABLE], &[OUTSIDE]),
        (&[TABLE, OUTSIDE], &[]),
        (&["s3a://b/"], &[]),
        (
            &["s3a://b/t/p=1/q=1/", "s3a://b/t2/", "s3a://b/t", ""],
            &[OUTSIDE, P1, P2],
        ),
    ] {
        let mut bench = bench();
        dies_in_commit(&mut bench, "a", &[P1, P2]);
        dies_in_commit(&mut bench, "b", &[P2, OUTSIDE]);
        bench.done(sync("c", 1, [commit(replaced)]));
        bench.done(sync("c", 2, [replacement(replaced)]));
        assert_eq!(marked(&bench), left, "{replaced:?}");
        assert_eq!(answer(&bench, "c").abandoned.is_empty(), left.is_empty());
    }
}

#[test]
fn a_repeated_or_late_report_clears_no_mark() {
    let mut bench = bench();
    bench.done(sync("a", 1, [commit(&[TABLE])]));
    bench.done(sync("a", 2, [replacement(&[TABLE])]));
    dies_in_commit(&mut bench, "b", &[TABLE]);
    bench.done(sync("a", 3, [replacement(&[TABLE])]));
    // An operator has taken `b` for dead, so other commits may have run beside it.
    bench.done(sync("b", 2, [replacement(&[TABLE])]));
    assert_eq!(marked(&bench), [TABLE]);
}

#[test]
fn a_mark_of_very_many_partitions_covers_its_table() {
    let partitions: Vec<String> = (0..5_000).map(|n| format!("{TABLE}p={n}/")).collect();
    let mut directories: Vec<&str> = partitions.iter().map(String::as_str).collect();
    directories.push(OUTSIDE);
    let mut bench = bench();
    dies_in_commit(&mut bench, "a", &directories);
    assert_eq!(marked(&bench), [OUTSIDE, TABLE]);
}

#[test]
fn a_mark_survives_a_restore_until_an_operator_accepts_its_table() {
    let (mut old, mut new) = (bench(), bench());
    dies_in_commit(&mut old, "a", &[P1]);
    restore(&mut new, &old.records(), end(0));
    assert_eq!(marked(&new), [P1]);
    let accept = |table: &str| {
        let table = table.to_owned();
        Kind::AcceptIncompleteTable(AcceptIncompleteTable { table })
    };
    assert!(!new.changed(accept("s3a://b/")) && new.changed(accept(TABLE)));
    assert_eq!(answer(&new, "b").abandoned, []);
}

#[test]
fn an_older_feature_level_stores_neither_commits_nor_marks() {
    let mut bench = bench();
    bench.registry.records.feature_level = THIRD_LEVEL;
    bench.done(sync("a", 1, [commit(&[TABLE])]));
    bench.done(sync("a", 2, [failure()]));
    let stored: Vec<_> = bench.registry.locks().map(|(_, it)| &it.commit).collect();
    assert_eq!(stored, [&None]);
    bench.done(termination("a"));
    assert!(marked(&bench).is_empty());
}
