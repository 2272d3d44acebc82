//! Ownership records.

use libra_proto::registry::ObjectKind::{Catalog, Schema, Table};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{ObjectKind, Ownership, SetOwner};

use crate::Registry;
use crate::tests::bench::Bench;

pub(crate) fn set(kind: ObjectKind, name: &str, owner: &str) -> Kind {
    Kind::SetOwner(SetOwner {
        ownership: Some(Ownership {
            kind: kind.into(),
            name: name.split('.').map(str::to_owned).collect(),
            owner: owner.to_owned(),
            object_id: String::new(),
        }),
        request_id: Vec::new(),
    })
}

#[test]
fn removing_a_schema_owner_cascades_only_to_objects_in_that_schema() {
    let mut bench = Bench::with_open_session(1);
    for kind in [Schema, Table] {
        for name in ["c.hr.eu", "c.hr.EU", "c.hr.eu.pay"] {
            assert!(bench.changed(set(kind, name, "ann")));
            assert!(!bench.changed(set(kind, name, "ann")));
        }
    }
    assert!(bench.changed(set(Schema, "c.hr.eu", "")));
    assert!(!bench.changed(set(Schema, "c.hr.eu", "")));
    assert!(bench.changed(set(Table, "c.hr.EU", "")));
    bench.refused(set(Catalog, "c", ""));
    let restored = Registry::restore(bench.records()).unwrap();
    assert_eq!(
        Vec::from_iter(restored.owners().map(|it| it.to_grant().object())),
        ["SCHEMA c.hr.`EU`", "c.hr.eu"]
    );
    assert_eq!(restored.grants().count(), 0);
}

#[test]
fn an_owner_can_be_changed_even_at_the_record_limit() {
    let mut bench = Bench::with_open_session(1);
    let table = |number: u32, owner| set(Table, &format!("c.s.{number:04080}"), owner);
    for number in 0..512 {
        assert!(bench.changed(table(number, "ann")));
    }
    let refusal = bench.refused(table(512, "ann")).subject;
    assert!(refusal.contains("one user's"), "{refusal}");
    assert!(bench.changed(table(512, "bob")) && bench.changed(table(512, "ann")));
    let refusal = bench.refused(table(513, "carol")).subject;
    assert!(refusal.contains("one ownership record"), "{refusal}");
}
