//! Results in Arrow format. Like Spark, the stub sends each batch as a separate IPC stream.
//!
//! **Invariant:** this module is pure. The bytes of a batch depend only on its rows, and the length
//! only on the number of rows.

use std::sync::Arc;

use arrow_array::{
    ArrayRef, BooleanArray, Int32Array, Int64Array, NullArray, RecordBatch, RecordBatchOptions,
    StringArray,
};
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{ArrowError, Field, Schema};
use bytes::Bytes;
use libra_proto::spark;

/// Content of a column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// The same INT in every row.
    Int(i32),
    /// The same BIGINT in every row.
    Long(i64),
    /// The same STRING in every row.
    Text(String),
    /// The same BOOLEAN in every row.
    Boolean(bool),
    /// NULL, of type VOID.
    Null,
    /// BIGINT: `start + step * row`.
    Sequence {
        /// Value of row 0.
        start: i64,
        /// Difference between two rows.
        step: i64,
    },
}

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub content: Content,
}

impl Column {
    /// Makes a column.
    pub fn new(name: impl Into<String>, content: Content) -> Self {
        Self {
            name: name.into(),
            content,
        }
    }
}

/// A result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    columns: Vec<Column>,
    rows: u64,
}

impl Table {
    /// Makes a table.
    #[must_use]
    pub fn new(columns: Vec<Column>, rows: u64) -> Self {
        Self { columns, rows }
    }

    /// The result of a command: no columns, no rows.
    #[must_use]
    pub fn nothing() -> Self {
        Self::new(Vec::new(), 0)
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The schema as a Spark Connect message.
    #[must_use]
    pub fn spark_schema(&self) -> spark::DataType {
        let fields = self
            .columns
            .iter()
            .map(|column| spark::data_type::StructField {
                name: column.name.clone(),
                data_type: column.content.spark_type().to_nested(),
                nullable: column.content == Content::Null,
                metadata: None,
            })
            .collect();
        spark::DataType {
            kind: Some(spark::data_type::Kind::Struct(spark::data_type::Struct {
                fields,
            })),
        }
    }

    /// `rows` rows from index `start`, as one Arrow IPC stream.
    ///
    /// # Errors
    /// If Arrow cannot write the batch, which does not happen with these types.
    pub fn render(&self, start: u64, rows: u64) -> Result<Bytes, ArrowError> {
        let (mut fields, mut arrays) = (Vec::new(), Vec::new());
        for column in &self.columns {
            let array = column.content.array(start, rows);
            fields.push(Field::new(
                &column.name,
                array.data_type().clone(),
                column.content == Content::Null,
            ));
            arrays.push(array);
        }
        let schema = Arc::new(Schema::new(fields));
        let count = usize::try_from(rows).unwrap_or(usize::MAX);
        let options = RecordBatchOptions::new().with_row_count(Some(count));
        let batch = RecordBatch::try_new_with_options(schema.clone(), arrays, &options)?;
        let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
        writer.write(&batch)?;
        Ok(writer.into_inner()?.into())
    }
}

impl Content {
    fn spark_type(&self) -> spark::DataType {
        use spark::data_type::{Boolean, Integer, Kind, Long, Null, String as Text};
        let kind = match self {
            Self::Int(_) => Kind::Integer(Integer {}),
            Self::Long(_) | Self::Sequence { .. } => Kind::Long(Long {}),
            Self::Boolean(_) => Kind::Boolean(Boolean {}),
            Self::Null => Kind::Null(Null {}),
            Self::Text(_) => Kind::String(Text {
                collation: String::new(),
            }),
        };
        spark::DataType { kind: Some(kind) }
    }

    fn array(&self, start: u64, rows: u64) -> ArrayRef {
        let count = usize::try_from(rows).unwrap_or(usize::MAX);
        match self {
            Self::Int(value) => Arc::new(Int32Array::from_value(*value, count)),
            Self::Long(value) => Arc::new(Int64Array::from_value(*value, count)),
            Self::Text(value) => Arc::new(StringArray::from_iter_values(std::iter::repeat_n(
                value, count,
            ))),
            Self::Boolean(value) => Arc::new(BooleanArray::from(vec![*value; count])),
            Self::Null => Arc::new(NullArray::new(count)),
            Self::Sequence { start: first, step } => {
                let row = |row: u64| {
                    let row = i64::try_from(row).unwrap_or(i64::MAX);
                    first.wrapping_add(step.wrapping_mul(row))
                };
                Arc::new(Int64Array::from_iter_values((start..start + rows).map(row)))
            }
        }
    }
}
