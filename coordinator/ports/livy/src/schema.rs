//! Spark's own JSON form of a schema (`StructType.json`).
//!
//! PURE: no I/O and no clock.

use libra_proto::spark::DataType;
use libra_proto::spark::data_type::{Kind, StructField};
use libra_storage::render;
use serde_json::{Value, json};

/// The schema of a result with these columns.
pub(crate) fn of_columns(fields: &[StructField]) -> Value {
    let fields: Vec<Value> = fields.iter().map(field).collect();
    json!({"type": "struct", "fields": fields})
}

fn field(field: &StructField) -> Value {
    let metadata = field.metadata.as_deref();
    let metadata = metadata.and_then(|it| serde_json::from_str(it).ok());
    json!({
        "name": field.name,
        "type": data_type(DataType::nested(&field.data_type)),
        "nullable": field.nullable,
        "metadata": metadata.unwrap_or_else(|| json!({})),
    })
}

fn data_type(data_type: DataType) -> Value {
    match data_type.kind {
        Some(Kind::Struct(inner)) => of_columns(&inner.fields),
        Some(Kind::Array(array)) => json!({
            "type": "array",
            "elementType": nested(&array.element_type),
            "containsNull": array.contains_null,
        }),
        Some(Kind::Map(map)) => json!({
            "type": "map",
            "keyType": nested(&map.key_type),
            "valueType": nested(&map.value_type),
            "valueContainsNull": map.value_contains_null,
        }),
        _ => Value::String(plain(&data_type)),
    }
}

fn nested(encoded: &bytes::Bytes) -> Value {
    data_type(DataType::nested(encoded))
}

/// The name of a type that contains no other types. Only the names of integer types differ from those in SQL.
fn plain(data_type: &DataType) -> String {
    let name = match &data_type.kind {
        Some(Kind::Byte(_)) => "byte",
        Some(Kind::Short(_)) => "short",
        Some(Kind::Integer(_)) => "integer",
        Some(Kind::Long(_)) => "long",
        _ => {
            let column = StructField {
                data_type: data_type.to_nested(),
                ..StructField::default()
            };
            let columns = render::columns(&[column]);
            return columns.into_iter().map(|it| it.kind).collect();
        }
    };
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use libra_proto::spark::data_type as kinds;

    use super::*;

    fn column(name: &str, kind: Kind) -> StructField {
        let data_type = DataType { kind: Some(kind) };
        StructField {
            name: name.to_owned(),
            data_type: data_type.to_nested(),
            nullable: true,
            metadata: None,
        }
    }

    /// As `df.schema.json()` of PySpark 4.3 writes it.
    #[test]
    fn schema_json_matches_the_pyspark_format() {
        let integer = Kind::Integer(kinds::Integer {});
        let array = Kind::Array(kinds::Array {
            element_type: DataType {
                kind: Some(integer.clone()),
            }
            .to_nested(),
            contains_null: false,
        });
        let decimal = Kind::Decimal(kinds::Decimal {
            precision: Some(10),
            scale: Some(2),
        });
        let columns = [
            column("x", integer),
            column("y", array),
            column("z", decimal),
        ];
        let expected = json!({"type": "struct", "fields": [
            {"name": "x", "type": "integer", "nullable": true, "metadata": {}},
            {"name": "y", "nullable": true, "metadata": {},
                "type": {"type": "array", "elementType": "integer", "containsNull": false}},
            {"name": "z", "type": "decimal(10,2)", "nullable": true, "metadata": {}},
        ]});
        assert_eq!(of_columns(&columns), expected);
    }
}
