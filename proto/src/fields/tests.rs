//! Checks each row of the tables, so that a new field needs no test of its own for this.

use serde_json::json;

use super::*;
use crate::registry::{PoolRecord, ServerGroupSettings};

/// The lowest and the highest value of a type.
fn extremes(kind: Kind) -> Vec<Value> {
    match kind {
        Kind::Whole { min, max } => vec![json!(min), json!(max)],
        Kind::Limit { max } | Kind::ByteLimit { max } => vec![json!(1), json!(max)],
        Kind::Delay => vec![json!(0.0), json!(1.001), json!(1e6)],
        Kind::Duration => vec![json!(0.001), json!(1e5)],
        Kind::DurationOrZero => vec![json!(0.0), json!(0.001), json!(1e5)],
        Kind::Flag => vec![json!(false), json!(true)],
        Kind::Choice(words) => words.iter().map(|word| json!(word)).collect(),
        Kind::ServerGroup => vec![json!("default"), json!("bi")],
        Kind::Names => vec![json!([]), json!(["ann", "ben"])],
        Kind::SparkConfig => vec![json!({}), json!({"spark.a": "1", "b": "c=d"})],
    }
}

fn check_table<M: FieldTable>() {
    let defaults = M::default().with_defaults();
    for field in M::FIELDS {
        for value in extremes(field.kind) {
            assert!(field.kind.allows(&value), "{}: {value}", field.name);
            let mut message = defaults.with_defaults();
            (field.set)(&mut message, value.clone());
            for ((name, stored), (_, default)) in message.values().zip(defaults.values()) {
                let expected = if name == field.name { &value } else { &default };
                assert_eq!(&stored, expected, "{name} after a change of {}", field.name);
            }
            assert_eq!(field.kind.parse(&field.text(&message)), value);
        }
    }
}

#[test]
fn each_field_round_trips_without_changing_other_fields() {
    check_table::<PoolRecord>();
    check_table::<ServerGroupSettings>();
}

#[test]
fn a_value_is_rejected_if_its_type_or_range_is_wrong() {
    for (kind, texts) in [
        (Kind::Limit { max: 20 }, ["0", "21", "2.0", "010"]),
        (
            Kind::ByteLimit { max: 1 << 40 },
            ["0GiB", "2TiB", "1GB", "1.5"],
        ),
        (Kind::Delay, ["-1", "NaN", "inf", "1000001"]),
        (Kind::DurationOrZero, ["-1", "0.0001", "100001", "x"]),
        (Kind::Names, ["a\tb", "[1]", "[\"\"]", "[null]"]),
    ] {
        for text in texts {
            assert!(!kind.allows(&kind.parse(text)), "{kind:?}: {text}");
        }
    }
}

#[test]
fn a_json_list_can_have_a_name_with_a_comma() {
    assert_eq!(Kind::Names.parse(r#"["cn=a,dc=b"]"#), json!(["cn=a,dc=b"]));
}

#[test]
fn a_limit_in_bytes_can_have_a_unit() {
    let field = PoolRecord::field("maxReadBytes").unwrap();
    for text in ["10GiB", "10.0 GiB", "10737418240"] {
        assert_eq!(field.kind.parse(text), json!(10_u64 << 30), "{text}");
    }
}
