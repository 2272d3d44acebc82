//! What an ended statement has written.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::bench::*;

use StatementState::{Cancelled, Succeeded};

fn insert(operation: &str) -> Kind {
    Kind::Submit(Submit {
        code: "INSERT INTO t VALUES (1)".to_owned(),
        ..submit_to("a", "default", operation)
    })
}

#[test]
fn a_started_write_is_reported_as_unwritten_only_if_its_node_confirms_that() {
    for (end, expected) in [
        (ends(1, Succeeded), Written::Yes),
        (ends(1, Cancelled), Written::No),
        (fails(1, Written::No), Written::No),
        (fails(1, Written::Yes), Written::Yes),
        (fails(1, Written::Unspecified), Written::Unknown),
        (reset("a", 1, "spark-a", "spark-b"), Written::Unknown),
    ] {
        let mut bench = Bench::with_open_session(1);
        bench.done(insert("op-1"));
        assert_eq!(bench.statement(1).written(), Written::Unspecified);
        bench.done(end.clone());
        assert_eq!(bench.statement(1).written(), expected, "{end:?}");
    }
}

#[test]
fn a_write_is_reported_as_unwritten_if_it_never_started() {
    for end in [cancel(2), reset("a", 1, "spark-a", "spark-b")] {
        let mut bench = Bench::with_open_session(1);
        bench.run("op-1");
        bench.done(insert("op-2"));
        bench.done(end);
        assert_eq!(bench.statement(2).written(), Written::No);
        assert_eq!(bench.statement(1).written(), Written::Unspecified);
    }
}
