//! Nested data types of Spark. Each level is decoded only when it is needed.
//!
//! **Invariant:** decoding is not recursive, whatever the bytes contain.

use prost::Message as _;
use prost::bytes::Bytes;

use crate::spark::DataType;
use crate::spark::data_type::Kind;

impl DataType {
    /// Maximum nesting depth of a column, in levels of structs, arrays and maps. The limit is necessary because
    /// functions that read a type are recursive. In a debug build, Arrow's reader needs two thirds of a thread's 2 MiB
    /// stack for 64 nested maps. pyarrow has the same limit.
    pub const MAX_NESTING_LEVELS: usize = 64;

    /// Decodes a type that is nested in another one. If the bytes are empty or damaged, the `kind` of the result is
    /// `None`.
    pub fn nested(encoded: &Bytes) -> Self {
        Self::decode(encoded.clone()).unwrap_or_default()
    }

    /// Encodes the type, to be nested in another one.
    pub fn to_nested(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Whether a column of this schema has more than [`DataType::MAX_NESTING_LEVELS`] levels.
    pub fn is_too_deep(schema: &Bytes) -> bool {
        // The schema itself is a struct, which does not count as a level.
        let mut left = vec![(schema.clone(), 0)];
        while let Some((encoded, level)) = left.pop() {
            let inner = Self::nested(&encoded).into_inner();
            if !inner.is_empty() && level > Self::MAX_NESTING_LEVELS {
                return true;
            }
            left.extend(inner.into_iter().map(|inner| (inner, level + 1)));
        }
        false
    }

    /// The encoded types that are nested directly in this one.
    fn into_inner(self) -> Vec<Bytes> {
        match self.kind {
            Some(Kind::Struct(fields)) => {
                let fields = fields.fields.into_iter();
                fields.map(|field| field.data_type).collect()
            }
            Some(Kind::Array(array)) => vec![array.element_type],
            Some(Kind::Map(map)) => vec![map.key_type, map.value_type],
            Some(Kind::Udt(udt)) => udt.sql_type.into_iter().collect(),
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spark::data_type::{Array, Struct, StructField};

    fn schema(levels: usize) -> Bytes {
        let array = |element_type| Array {
            element_type,
            contains_null: true,
        };
        let nested = |inner, _| of(Kind::Array(array(inner)));
        let column = (0..levels).fold(of(Kind::Long(Default::default())), nested);
        let field = StructField {
            data_type: column,
            ..StructField::default()
        };
        of(Kind::Struct(Struct {
            fields: vec![field],
        }))
    }

    fn of(kind: Kind) -> Bytes {
        DataType { kind: Some(kind) }.to_nested()
    }

    #[test]
    fn a_schema_is_too_deep_only_above_the_nesting_limit() {
        assert!(!DataType::is_too_deep(&schema(
            DataType::MAX_NESTING_LEVELS
        )));
        assert!(DataType::is_too_deep(&schema(
            DataType::MAX_NESTING_LEVELS + 1
        )));
        assert!(DataType::is_too_deep(&schema(10_000)));
        assert!(!DataType::is_too_deep(&Bytes::from_static(b"\xff")));
    }
}
