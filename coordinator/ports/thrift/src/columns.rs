//! Writes the schema and the rows of a result in Thrift's form: by columns, each with a bitmap of its nulls.

use arrow_array::RecordBatch;
use bytes::BufMut as _;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::StructField;
use libra_storage::Column;
use libra_storage::render::{self, Cells, UnknownZone};

use crate::codec::{Fields, frame, kind, length};
use crate::hive::{
    TColumn, TColumnDesc, TPrimitiveTypeEntry, TRowSet, TTableSchema, TTypeDesc, TTypeEntry,
    TTypeId, TTypeQualifierValue, TTypeQualifiers, TypedColumn,
};

/// The `TTypeId` for a type in Spark's DDL. Types that Hive lacks are strings.
fn type_id(ddl: &str) -> i32 {
    let mut words = ddl.split(['(', '<', ' ']);
    match (words.next().unwrap_or_default(), words.next()) {
        ("boolean", _) => TTypeId::BOOLEAN,
        ("tinyint", _) => TTypeId::TINYINT,
        ("smallint", _) => TTypeId::SMALLINT,
        ("int", _) => TTypeId::INT,
        ("bigint", _) => TTypeId::BIGINT,
        ("float", _) => TTypeId::FLOAT,
        ("double", _) => TTypeId::DOUBLE,
        ("timestamp" | "timestamp_ntz" | "timestamp_ltz", _) => TTypeId::TIMESTAMP,
        ("binary", _) => TTypeId::BINARY,
        ("array", _) => TTypeId::ARRAY,
        ("map", _) => TTypeId::MAP,
        ("struct", _) => TTypeId::STRUCT,
        ("decimal", _) => TTypeId::DECIMAL,
        ("void", _) => TTypeId::NULL,
        ("date", _) => TTypeId::DATE,
        ("varchar", _) => TTypeId::VARCHAR,
        ("char", _) => TTypeId::CHAR,
        ("interval", Some("year" | "month")) => TTypeId::INTERVAL_YEAR_MONTH,
        ("interval", Some(_)) => TTypeId::INTERVAL_DAY_TIME,
        _ => TTypeId::STRING,
    }
}

/// A `TColumn`. `values` are `rows` encoded values.
fn column(type_id: i32, rows: usize, values: &[u8], nulls: &[u8]) -> Fields {
    let (field, code) = match type_id {
        TTypeId::BOOLEAN => (TColumn::BOOL_VAL, kind::BOOL),
        TTypeId::TINYINT => (TColumn::BYTE_VAL, kind::BYTE),
        TTypeId::SMALLINT => (TColumn::I16_VAL, kind::I16),
        TTypeId::INT => (TColumn::I32_VAL, kind::I32),
        TTypeId::BIGINT => (TColumn::I64_VAL, kind::I64),
        TTypeId::FLOAT | TTypeId::DOUBLE => (TColumn::DOUBLE_VAL, kind::DOUBLE),
        TTypeId::BINARY => (TColumn::BINARY_VAL, kind::BINARY),
        _ => (TColumn::STRING_VAL, kind::BINARY),
    };
    Fields::new().nested(
        field,
        &Fields::new()
            .list(TypedColumn::VALUES, code, rows, values)
            .bytes(TypedColumn::NULLS, nulls),
    )
}

/// A `TTableSchema`. A statement without columns has one that is called `Result`, as in Spark's Thrift Server.
pub(crate) fn schema(columns: &[Column]) -> Fields {
    let named = columns
        .iter()
        .map(|it| (it.name.as_str(), it.kind.as_str()));
    let named = named.chain(columns.is_empty().then_some(("Result", "string")));
    let described = named.zip(1..).map(|((name, ddl), position)| {
        let mut entry = Fields::new().int(TPrimitiveTypeEntry::TYPE, type_id(ddl));
        let names: &[&str] = match type_id(ddl) {
            TTypeId::DECIMAL => &["precision", "scale"],
            TTypeId::VARCHAR | TTypeId::CHAR => &["characterMaximumLength"],
            _ => &[],
        };
        if !names.is_empty() {
            let numbers = ddl.split(['(', ',', ')']).filter_map(|it| it.parse().ok());
            let numbers = numbers.map(|it| {
                Fields::new()
                    .int(TTypeQualifierValue::I32_VALUE, it)
                    .into_struct()
            });
            let qualifiers: Vec<_> = names.iter().copied().zip(numbers).collect();
            entry = entry.nested(
                TPrimitiveTypeEntry::TYPE_QUALIFIERS,
                &Fields::new().map(TTypeQualifiers::QUALIFIERS, kind::STRUCT, &qualifiers),
            );
        }
        let description = Fields::new().structs(
            TTypeDesc::TYPES,
            vec![Fields::new().nested(TTypeEntry::PRIMITIVE_ENTRY, &entry)],
        );
        Fields::new()
            .bytes(TColumnDesc::COLUMN_NAME, name)
            .nested(TColumnDesc::TYPE_DESC, &description)
            .int(TColumnDesc::POSITION, position)
    });
    Fields::new().structs(TTableSchema::COLUMNS, described.collect())
}

/// A `TRowSet` with one column of texts.
pub(crate) fn lines(lines: &[String]) -> Fields {
    let values: Vec<_> = lines.iter().flat_map(|it| frame(it.as_bytes())).collect();
    row_set(
        0,
        vec![column(
            TTypeId::STRING,
            lines.len(),
            &values,
            &vec![0; lines.len().div_ceil(8)],
        )],
    )
}

/// A `TRowSet` with the rows of `parts`. `start` is the index of the first one in the result.
pub(crate) fn rows(
    fields: &[StructField],
    start: u64,
    parts: &[RecordBatch],
) -> Result<Fields, UnknownZone> {
    if fields.is_empty() {
        return Ok(lines(&vec![
            String::new();
            parts.iter().map(RecordBatch::num_rows).sum()
        ]));
    }
    let columns =
        fields
            .iter()
            .zip(render::columns(fields))
            .enumerate()
            .map(|(at, (field, described))| {
                let spark_type = DataType::nested(&field.data_type);
                let (mut values, mut nulls, mut rows) = (Vec::new(), Vec::new(), 0_usize);
                for part in parts {
                    let cells =
                        Cells::new(&spark_type, part.schema_ref().field(at), part.column(at));
                    nulls.resize((rows + part.num_rows()).div_ceil(8), 0);
                    for row in 0..part.num_rows() {
                        nulls[rows / 8] |= u8::from(cells.is_null(row)) << (rows % 8);
                        write_value(&mut values, &cells, row)?;
                        rows += 1;
                    }
                }
                Ok(column(type_id(&described.kind), rows, &values, &nulls))
            });
    Ok(row_set(start, columns.collect::<Result<_, _>>()?))
}

/// Writes one value. A null needs a placeholder value, which clients ignore.
fn write_value(out: &mut Vec<u8>, cells: &Cells<'_>, row: usize) -> Result<(), UnknownZone> {
    match cells {
        Cells::Boolean(array) => out.put_u8(array.value(row).into()),
        Cells::Byte(array) => out.put_i8(array.value(row)),
        Cells::Short(array) => out.put_i16(array.value(row)),
        Cells::Int(array) => out.put_i32(array.value(row)),
        Cells::Long(array) => out.put_i64(array.value(row)),
        // Convert to a double through text, so that 0.1 stays 0.1.
        Cells::Float(array) => {
            out.put_f64(array.value(row).to_string().parse().unwrap_or(f64::NAN))
        }
        Cells::Double(array) => out.put_f64(array.value(row)),
        _ => {
            out.put_u32(0);
            let begin = out.len();
            if !cells.is_null(row) {
                render::write_hive_text(out, cells, row)?;
            }
            let length = length(out.len() - begin);
            out[begin - 4..begin].copy_from_slice(&length);
        }
    }
    Ok(())
}

fn row_set(start: u64, columns: Vec<Fields>) -> Fields {
    Fields::new()
        .long(TRowSet::START_ROW_OFFSET, start)
        .structs(TRowSet::ROWS, Vec::new())
        .structs(TRowSet::COLUMNS, columns)
}
