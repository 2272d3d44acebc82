//! Reads stored results as pages, as CSV and as one Arrow stream, and compares them with the stored rows.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{
    Array, ArrayRef, BinaryArray, Int32Array, Int64Array, ListArray, MapArray, RecordBatch,
    StructArray,
};
use arrow_buffer::OffsetBuffer;
use arrow_ipc::CompressionType;
use arrow_ipc::reader::StreamReader;
use arrow_schema::Field;
use bytes::Bytes;
use futures::TryStreamExt;
use libra_actors::ports::{ResultPart, ResultStorePort, StoreError};
use libra_proto::spark::data_type::{self, Kind};

use super::*;
use crate::ipc;
use crate::testing::{
    EPOCH, JOB, UNLIMITED, arrow, batch, columns, csv, equal_batches, field, in_pieces, json_rows,
    name, schema, spark, store, stored, stream, string, structure, temporary_store,
};
use crate::{Limits, RenderOptions, ResultStore};

const SIZES: [u64; 5] = [3, 0, 1, 5, 2];
const TOTAL: u64 = 11;

/// A result with several batches, in all compressions.
fn parts() -> Vec<ResultPart> {
    let codecs = [
        None,
        Some(CompressionType::LZ4_FRAME),
        Some(CompressionType::ZSTD),
    ];
    let mut first = 0;
    let mut parts = vec![schema(columns())];
    for (size, codec) in SIZES.into_iter().zip(codecs.into_iter().cycle()) {
        parts.push(batch(first, size, codec));
        first += size;
    }
    parts
}

async fn reader_of(store: &ResultStore, parts: Vec<ResultPart>) -> ResultReader {
    let manifest = stored(store, parts).await;
    store.reader(JOB, &manifest).await.unwrap()
}

async fn temporary_reader(parts: Vec<ResultPart>) -> (tempfile::TempDir, ResultReader) {
    let (dir, store) = temporary_store().await;
    (dir, reader_of(&store, parts).await)
}

fn expected_rows(from: u64, to: u64) -> String {
    let rows = (from..to).map(|row| serde_json::json!([row, name(row)]).to_string());
    format!("[{}]", rows.collect::<Vec<_>>().join(","))
}

fn ids(stream: &Bytes) -> Vec<i64> {
    let reader = StreamReader::try_new(stream.as_ref(), None).unwrap();
    let batches: Vec<RecordBatch> = reader.map(Result::unwrap).collect();
    let ids = batches.iter().flat_map(|batch| {
        let ids = batch.column(0).as_primitive::<Int64Type>();
        ids.values().to_vec()
    });
    ids.collect()
}

#[tokio::test]
async fn a_page_has_the_expected_rows_for_any_offset_and_limit() {
    let (_dir, reader) = temporary_reader(parts()).await;
    assert_eq!((reader.row_count(), reader.is_truncated()), (TOTAL, false));
    for offset in 0..TOTAL + 2 {
        for limit in [0, 1, 2, 5, 100, u64::MAX] {
            let page = reader.page(offset, limit, RenderOptions::default()).await;
            let page = page.unwrap();
            let end = offset.saturating_add(limit).min(TOTAL).max(offset);
            assert_eq!(page.rows.get(), expected_rows(offset, end));
            assert_eq!((page.offset, page.page_rows), (offset, end - offset));
            assert_eq!(page.next, (end < TOTAL).then_some(end));
            assert_eq!(page.row_count, TOTAL);
        }
    }
}

#[tokio::test]
async fn csv_output_distinguishes_null_from_an_empty_string() {
    let (_dir, reader) = temporary_reader(parts()).await;
    let whole = csv(&reader, 0, None).await;
    let begin = "id,name\r\n0,\r\n1,\"row, \"\"1\"\"\"\r\n2,\"row, \"\"2\"\"\"\r\n3,\r\n";
    assert!(whole.starts_with(begin), "{whole}");
    assert!(whole.contains("\r\n5,\"\"\r\n"), "{whole}");
    let mut read = ::csv::Reader::from_reader(whole.as_bytes());
    let rows: Vec<(u64, String)> = read.deserialize().map(Result::unwrap).collect();
    let expected = (0..TOTAL).map(|row| (row, name(row).unwrap_or_default()));
    assert_eq!(rows, expected.collect::<Vec<_>>());
    assert_eq!(csv(&reader, 3, Some(2)).await.lines().count(), 3);
    assert!(csv(&reader, 10, None).await.starts_with("id,name\r\n10,"));
    assert_eq!(csv(&reader, 99, Some(2)).await, "id,name\r\n");
}

#[tokio::test]
async fn chunked_batches_read_the_same_as_unchunked_batches() {
    let dir = tempfile::tempdir().unwrap();
    let whole = store(&dir.path().join("whole"), UNLIMITED).await;
    let whole = reader_of(&whole, parts()).await;
    for length in [100, 333, 1_000] {
        let pieces = store(&dir.path().join(length.to_string()), UNLIMITED).await;
        let parts = parts().into_iter();
        let parts = parts.flat_map(|part| in_pieces(part, length)).collect();
        let pieces = reader_of(&pieces, parts).await;
        assert_eq!(pieces.row_count(), TOTAL);
        assert_eq!(arrow(&pieces).await, arrow(&whole).await, "{length}");
        for offset in 0..TOTAL {
            let rows = expected_rows(offset, (offset + 2).min(TOTAL));
            assert_eq!(json_rows(&pieces, offset, 2).await, rows);
            let part = csv(&pieces, offset, Some(3)).await;
            assert_eq!(part, csv(&whole, offset, Some(3)).await);
        }
    }
}

#[tokio::test]
async fn a_batch_without_its_last_chunk_is_left_out_of_the_result() {
    let dir = tempfile::tempdir().unwrap();
    let limits = Limits {
        max_rows: 100,
        max_bytes: 1_500,
    };
    let store = store(dir.path(), limits).await;
    let mut parts = vec![schema(columns()), batch(0, 3, None)];
    parts.extend(in_pieces(batch(3, 100, None), 400));
    let reader = reader_of(&store, parts).await;
    assert_eq!((reader.row_count(), reader.is_truncated()), (3, true));
    assert_eq!(ids(&arrow(&reader).await), [0, 1, 2]);
    let page = reader.page(0, 9, RenderOptions::default()).await.unwrap();
    assert_eq!((page.rows.get(), page.next), (&*expected_rows(0, 3), None));
}

/// A column with this many nested levels: structs, arrays and maps in turn, or only maps, which need two levels each
/// in Arrow. Also returns the JSON of its value.
fn nested(levels: usize, only_maps: bool) -> (Kind, ArrayRef, String) {
    let int = Kind::Integer(data_type::Integer {});
    let mut column: (Kind, ArrayRef, String) =
        (int, Arc::new(Int32Array::from(vec![7])), "7".to_owned());
    for level in 0..levels {
        let (kind, values, json) = column;
        let one = OffsetBuffer::from_lengths([1]);
        let field = |name: &str, values: &ArrayRef, nullable| {
            Arc::new(Field::new(name, values.data_type().clone(), nullable))
        };
        let kind = spark(kind).to_nested();
        column = match if only_maps { 2 } else { level % 3 } {
            0 => {
                let array = StructArray::from(vec![(field("s", &values, true), values)]);
                let inner = StructField {
                    name: "s".to_owned(),
                    data_type: kind,
                    ..StructField::default()
                };
                let json = format!("{{\"s\":{json}}}");
                (structure(vec![inner]), Arc::new(array), json)
            }
            1 => {
                let array = ListArray::new(field("element", &values, true), one, values, None);
                let kind = Kind::Array(data_type::Array {
                    element_type: kind,
                    contains_null: true,
                });
                (kind, Arc::new(array), format!("[{json}]"))
            }
            _ => {
                let keys: ArrayRef = Arc::new(Int32Array::from(vec![1]));
                let entries = StructArray::from(vec![
                    (field("key", &keys, false), keys),
                    (field("value", &values, true), values),
                ]);
                let entry = Field::new("entries", entries.data_type().clone(), false);
                let array = MapArray::new(Arc::new(entry), one, entries, None, false);
                let kind = Kind::Map(data_type::Map {
                    key_type: spark(Kind::Integer(data_type::Integer {})).to_nested(),
                    value_type: kind,
                    value_contains_null: true,
                });
                (kind, Arc::new(array), format!("[[1,{json}]]"))
            }
        };
    }
    column
}

/// Test threads have the same small stack as the threads that read results.
#[tokio::test]
async fn a_column_at_the_nesting_limit_is_readable_in_every_format() {
    let dir = tempfile::tempdir().unwrap();
    for (number, only_maps) in [false, true].into_iter().enumerate() {
        let store = store(&dir.path().join(number.to_string()), UNLIMITED).await;
        let (kind, values, json) = nested(DataType::MAX_NESTING_LEVELS, only_maps);
        let columns = vec![field("deep", kind)];
        let ResultPart::Schema(encoded) = schema(columns.clone()) else {
            panic!("no schema");
        };
        assert!(!DataType::is_too_deep(&encoded));
        let batch = ResultPart::Batch {
            rows: 1,
            start_offset: Some(0),
            data: stream(vec![("deep", values)], None),
        };
        let reader = reader_of(&store, vec![schema(columns.clone()), batch.clone()]).await;
        assert_eq!(json_rows(&reader, 0, 9).await, format!("[[{json}]]"));
        let quoted = json.replace('"', "\"\"");
        let text = csv(&reader, 0, None).await;
        assert!(text.contains(&quoted), "{text}");
        let ResultPart::Batch { data, .. } = batch else {
            panic!("no batch");
        };
        let whole = arrow(&reader).await;
        assert!(
            whole.starts_with(&data[..data.len() - 8]),
            "as Spark sent it"
        );

        store.remove(JOB).await.unwrap();
        let without_rows = reader_of(&store, vec![schema(columns)]).await;
        assert!(!arrow(&without_rows).await.is_empty());
    }
}

#[tokio::test]
async fn refuses_to_store_an_unreadable_batch() {
    let (_dir, store) = temporary_store().await;
    let ints: ArrayRef = Arc::new(Int32Array::from(vec![1]));
    let two_columns = stream(vec![("a", Arc::clone(&ints)), ("b", ints)], None);
    for (data, said) in [
        (
            Bytes::from_static(b"no Arrow at all"),
            "an Arrow message is cut short",
        ),
        (two_columns, "a batch has 2 columns, the schema 1"),
    ] {
        store.remove(JOB).await.unwrap();
        let mut writer = store.writer(JOB, EPOCH).await.unwrap();
        let schema = schema(vec![field("a", string())]);
        writer.append("schema", schema).await.unwrap();
        let part = ResultPart::Batch {
            rows: 1,
            start_offset: None,
            data,
        };
        let refused = writer.append("batch", part).await.unwrap_err();
        assert!(matches!(refused, StoreError::Unreadable { .. }));
        assert!(refused.to_string().contains(said), "{refused}");
    }
}

#[tokio::test]
async fn a_large_csv_is_streamed_in_bounded_chunks() {
    let (_dir, reader) = temporary_reader(equal_batches(1, 20_000)).await;
    let chunks: Vec<Bytes> = reader
        .lines(LineFormat::Csv, 0, None)
        .try_collect()
        .await
        .unwrap();
    assert!(chunks.len() > 3);
    assert!(chunks.iter().all(|chunk| chunk.len() < 70 << 10));
    let lines = String::from_utf8(chunks.concat()).unwrap();
    assert_eq!(lines.lines().count(), 20_001);
}

#[tokio::test]
async fn an_arrow_download_concatenates_the_spark_messages_unchanged() {
    let (_dir, reader) = temporary_reader(parts()).await;
    let whole = arrow(&reader).await;
    assert_eq!(ids(&whole), (0..11).collect::<Vec<_>>());
    assert_eq!(arrow(&reader).await, whole, "the same bytes again");
    let mut sent = Vec::new();
    for part in parts() {
        let ResultPart::Batch { data, .. } = part else {
            continue;
        };
        let split = ipc::split(&data).unwrap();
        if sent.is_empty() {
            sent.extend_from_slice(&split.schema.bytes);
        }
        sent.extend(
            split
                .batches
                .iter()
                .flat_map(|message| message.bytes.to_vec()),
        );
    }
    sent.extend_from_slice(ipc::END_OF_STREAM);
    assert!(whole == sent, "byte for byte what Spark sent");
}

#[tokio::test]
async fn small_batches_are_coalesced_into_bounded_download_chunks() {
    let (_dir, reader) = temporary_reader(equal_batches(100, 1000)).await;
    let chunks: Vec<Bytes> = reader.arrow_stream().try_collect().await.unwrap();
    let lengths: Vec<usize> = chunks.iter().map(Bytes::len).collect();
    let (last, whole) = lengths.split_last().unwrap();
    // The download is read in steps. A step ends with the batch that reaches half a MB.
    for length in whole {
        assert!((512 << 10..600 << 10).contains(length), "{lengths:?}");
    }
    assert!(whole.len() > 2 && *last < 600 << 10, "{lengths:?}");
    assert_eq!(
        ids(&chunks.concat().into()),
        (0..100_000).collect::<Vec<_>>()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_downloads_do_not_block_other_readers() {
    let (_dir, reader) = temporary_reader(equal_batches(4, 30_000)).await;
    let mut stalled: Vec<_> = (0..100).map(|_| Box::pin(reader.arrow_stream())).collect();
    let firsts = stalled.iter_mut().map(|stream| stream.try_next());
    futures::future::try_join_all(firsts).await.unwrap();
    let page = reader.page(0, 1, RenderOptions::default());
    let page = tokio::time::timeout(Duration::from_secs(20), page).await;
    assert_eq!(page.unwrap().unwrap().rows.get(), expected_rows(0, 1));
    drop(stalled);
}

#[tokio::test]
async fn a_result_truncated_inside_a_batch_has_exactly_max_rows() {
    let dir = tempfile::tempdir().unwrap();
    for max_rows in 0..TOTAL {
        let limits = Limits {
            max_rows,
            max_bytes: u64::MAX,
        };
        let store = store(&dir.path().join(max_rows.to_string()), limits).await;
        let reader = reader_of(&store, parts()).await;
        assert!(reader.is_truncated());
        let page = reader.page(0, 100, RenderOptions::default()).await.unwrap();
        assert_eq!(page.rows.get(), expected_rows(0, max_rows));
        assert_eq!(page.next, None);
        let whole = arrow(&reader).await;
        assert_eq!(ids(&whole), (0..max_rows.cast_signed()).collect::<Vec<_>>());
        assert_eq!(arrow(&reader).await, whole, "the same bytes again");
        let lines = csv(&reader, 0, None).await.lines().count();
        assert_eq!(lines as u64, max_rows + 1);
    }
}

#[tokio::test]
async fn a_result_without_batches_derives_its_arrow_schema_from_the_spark_schema() {
    let mut fields = columns();
    let repeated = vec![
        field("a", string()),
        field("b", string()),
        field("a", string()),
    ];
    fields.push(field("s", structure(repeated)));
    fields.push(field("v", Kind::Variant(data_type::Variant {})));
    fields.push(field(
        "m",
        Kind::Map(data_type::Map {
            key_type: spark(string()).to_nested(),
            value_type: spark(Kind::Timestamp(data_type::Timestamp {})).to_nested(),
            value_contains_null: true,
        }),
    ));
    let (_dir, reader) = temporary_reader(vec![schema(fields)]).await;
    let whole = arrow(&reader).await;
    let read = StreamReader::try_new(whole.as_ref(), None).unwrap();
    let schema = read.schema();
    let names: Vec<_> = schema
        .fields()
        .iter()
        .map(|field| field.name().as_str())
        .collect();
    assert_eq!(names, ["id", "name", "s", "v", "m"]);
    let inner = schema.field(2).data_type().to_string();
    assert!(inner.contains("a_0") && inner.contains("a_1"), "{inner}");
    assert_eq!(read.count(), 0);
    assert_eq!(json_rows(&reader, 0, 9).await, "[]");
    let header = csv(&reader, 0, None).await;
    assert_eq!(header, "id,name,s,v,m\r\n");
}

#[tokio::test]
async fn a_result_without_columns_is_empty_in_every_format() {
    let empty = ResultPart::Batch {
        rows: 0,
        start_offset: Some(0),
        data: {
            let schema = arrow_schema::Schema::empty();
            let writer = arrow_ipc::writer::StreamWriter::try_new(Vec::new(), &schema);
            writer.unwrap().into_inner().unwrap().into()
        },
    };
    let (_dir, reader) = temporary_reader(vec![schema(vec![]), empty]).await;
    assert!(reader.schema().is_empty());
    let page = reader.page(0, 9, RenderOptions::default()).await.unwrap();
    assert_eq!(
        (page.rows.get(), page.row_count, page.next),
        ("[]", 0, None)
    );
    assert_eq!(csv(&reader, 0, None).await, "");
    let whole = arrow(&reader).await;
    let read = StreamReader::try_new(whole.as_ref(), None).unwrap();
    assert_eq!(read.count(), 0);
}

#[tokio::test]
async fn invalid_utf8_is_replaced_without_failing_the_batch() {
    let values: ArrayRef = Arc::new(BinaryArray::from(vec![b"\xffA".as_slice(), b"ok"]));
    // Binary data with a string type in the schema, as Spark sends it for `cast(X'ff41' as string)`.
    let data = stream(vec![("s", values)], None);
    let text = stream(
        vec![("s", Arc::new(arrow_array::StringArray::from(vec!["x"])))],
        None,
    );
    let (body, head) = (ipc::split(&data).unwrap(), ipc::split(&text).unwrap());
    let mut invalid = head.schema.bytes.to_vec();
    invalid.extend_from_slice(&body.batches[0].bytes);
    let part = ResultPart::Batch {
        rows: 2,
        start_offset: Some(0),
        data: invalid.into(),
    };
    let (_dir, reader) = temporary_reader(vec![schema(vec![field("s", string())]), part]).await;
    assert_eq!(json_rows(&reader, 0, 9).await, "[[\"\u{fffd}A\"],[\"ok\"]]");
    assert_eq!(csv(&reader, 0, None).await, "s\r\n\u{fffd}A\r\nok\r\n");
}

#[tokio::test]
async fn a_batch_with_a_wrong_row_count_fails_the_read() {
    let ints: ArrayRef = Arc::new(Int32Array::from(vec![1]));
    let part = |rows, columns| ResultPart::Batch {
        rows,
        start_offset: None,
        data: stream(columns, None),
    };
    let columns = vec![("s", ints)];
    let parts = vec![schema(vec![field("s", string())]), part(2, columns)];
    let (_dir, reader) = temporary_reader(parts).await;
    let page = reader.page(0, 9, RenderOptions::default()).await;
    let refused = page.unwrap_err();
    assert!(matches!(refused, ReadError::Unreadable { .. }));
    let refused = refused.to_string();
    let said = "a batch holds 1 rows, Spark said 2";
    assert!(refused.contains(said), "{refused}");
    let stream = reader
        .lines(LineFormat::Csv, 0, None)
        .try_collect::<Vec<_>>()
        .await;
    assert!(stream.is_err());
}

#[tokio::test]
async fn a_change_of_schema_inside_a_result_is_refused() {
    let other: ArrayRef = Arc::new(Int64Array::from(vec![1]));
    let part = ResultPart::Batch {
        rows: 1,
        start_offset: Some(3),
        data: stream(vec![("other", other)], None),
    };
    let (_dir, reader) = temporary_reader(vec![schema(columns()), batch(0, 3, None), part]).await;
    let stream = reader.arrow_stream().try_collect::<Vec<_>>().await;
    assert!(matches!(stream, Err(ReadError::Unreadable { .. })));
}

#[tokio::test]
async fn an_open_reader_still_reads_a_removed_result() {
    let (_dir, store) = temporary_store().await;
    let reader = reader_of(&store, parts()).await;
    assert_eq!(store.remove(JOB).await.unwrap(), 1);
    assert_eq!(ids(&arrow(&reader).await).len(), 11);
}

#[test]
fn a_truncated_arrow_stream_does_not_panic_the_decoder() {
    let ResultPart::Batch { data, .. } = batch(0, 5, None) else {
        panic!("no batch");
    };
    for length in 0..data.len() {
        let split = ipc::split(&data.slice(..length));
        let batches = split.and_then(|split| ipc::decode(&split));
        let whole = batches.is_ok_and(|batches| batches.len() == 1);
        assert!(!whole || length >= data.len() - 8, "{length}");
    }
}

#[tokio::test]
async fn a_download_of_a_running_statement_reassembles_batch_chunks() {
    let (_dir, store) = temporary_store().await;
    let mut writer = store.writer(JOB, EPOCH).await.unwrap();
    writer.append("schema", schema(columns())).await.unwrap();
    let mut download =
        GrowingDownload::new(store.clone(), JOB, DownloadFormat::Lines(LineFormat::Csv));
    let mut following = store.follow(JOB, download.position()).await;
    let mut chunks = Vec::new();
    for (id, piece) in in_pieces(batch(0, 5, None), 100).into_iter().enumerate() {
        writer.append(&id.to_string(), piece).await.unwrap();
        let segment = following.next().await.unwrap().unwrap();
        chunks.extend(download.take(segment).unwrap());
    }
    writer.append("end", ResultPart::Complete).await.unwrap();
    let manifest = writer.seal().await.unwrap();
    let reader = store.reader(JOB, &manifest).await.unwrap();
    assert_eq!(
        String::from_utf8(chunks.concat()).unwrap(),
        csv(&reader, 0, None).await
    );
}
