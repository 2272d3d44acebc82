//! Reads texts from an Arrow stream that Spark has sent for Libra's own use, and not as the result of a statement.

use arrow_array::cast::AsArray as _;
use bytes::Bytes;

use crate::ipc;

/// Returns all texts in a column, without nulls. Empty if the stream has no text column at this index.
pub fn texts(stream: &Bytes, column: usize) -> Vec<String> {
    let batches = ipc::split(stream).and_then(|split| ipc::decode(&split));
    let batches = batches.unwrap_or_default();
    let columns = batches
        .iter()
        .filter_map(|batch| batch.columns().get(column));
    // `ipc::decode` returns strings as bytes.
    let columns = columns.filter_map(|column| column.as_binary_opt::<i32>());
    let texts = columns.flat_map(|column| column.iter().flatten());
    texts
        .map(|text| String::from_utf8_lossy(text).into_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{Int32Array, StringArray};

    use super::*;

    #[test]
    fn only_non_null_values_of_string_columns_are_returned() {
        let names = Arc::new(StringArray::from(vec![Some("a"), None, Some("ä")])) as _;
        let numbers = Arc::new(Int32Array::from(vec![1, 2, 3])) as _;
        let stream = crate::testing::stream(vec![("name", names), ("id", numbers)], None);
        assert_eq!(texts(&stream, 0), ["a", "ä"]);
        for (stream, column) in [(&stream, 1), (&stream, 2), (&Bytes::new(), 0)] {
            assert_eq!(texts(stream, column), [""; 0]);
        }
    }
}
