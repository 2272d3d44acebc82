use std::time::Duration;

use libra_actors::ports::ResultPart;
use libra_actors::spark::{Body, OperationState, SparkErrorKind};
use libra_proto::spark::{DataType, data_type};
use prost::Message as _;

use super::support::{id, open, open_with, read, run, sleeper};

#[tokio::test]
async fn real_spark_streams_the_whole_result_even_if_reads_time_out() {
    let spark = open().await.spark;
    let code = "SELECT id, 'é' AS text FROM range(0, 10000, 1, 30)";
    let mut stream = spark.execute(&id(), code, "default").await.unwrap();
    let (mut names, mut rows, mut complete) = (Vec::new(), 0, false);
    let mut drops = 0;
    loop {
        // A wait that is dropped loses no response.
        let Ok(next) = tokio::time::timeout(Duration::from_micros(200), stream.next()).await else {
            drops += 1;
            continue;
        };
        let Some(response) = next.unwrap() else { break };
        match response.body {
            Body::Result(ResultPart::Schema(schema)) => names = columns(&schema),
            Body::Result(ResultPart::Batch {
                rows: n,
                start_offset,
                data,
            }) => {
                assert_eq!(start_offset, Some(rows));
                assert!(!data.is_empty());
                rows += n;
            }
            Body::Result(ResultPart::Complete) => complete = true,
            Body::Progress {
                completed_tasks,
                total_tasks,
            } => {
                assert!(completed_tasks <= total_tasks);
            }
            Body::Result(ResultPart::Chunk { .. }) | Body::Other => {}
        }
    }
    assert_eq!(
        (names, rows, complete),
        (vec!["id".to_owned(), "text".to_owned()], 10_000, true)
    );
    assert!(drops > 0, "the test never dropped a wait");
}

fn columns(schema: &[u8]) -> Vec<String> {
    match DataType::decode(schema).unwrap().kind {
        Some(data_type::Kind::Struct(row)) => row.fields.into_iter().map(|f| f.name).collect(),
        other => panic!("no struct: {other:?}"),
    }
}

#[tokio::test]
async fn real_compression_shrinks_a_result_without_losing_rows() {
    let mut plain = 0;
    for codec in ["none", "lz4", "zstd"] {
        let conf = [("spark.sql.execution.arrow.compression.codec", codec)];
        let spark = open_with(&conf).await.spark;
        let seen = run(&spark, "SELECT id, repeat('a', 100) FROM range(20000)")
            .await
            .unwrap();
        let bytes: usize = seen.batches.iter().map(Vec::len).sum();
        assert_eq!(seen.rows, 20_000, "{codec}");
        match codec {
            "none" => plain = bytes,
            _ => assert!(bytes < plain / 4, "{codec}: {bytes} of {plain}"),
        }
    }
}

/// 40 MB do not fit into the windows, so flow control has to hold Spark back and let it go on.
#[tokio::test]
async fn real_a_slow_reader_receives_all_rows_of_a_large_result() {
    let spark = open().await.spark;
    let code = "SELECT id, repeat(uuid(), 100) FROM range(0, 10000, 1, 4)";
    let mut stream = spark.execute(&id(), code, "").await.unwrap();
    let (mut rows, mut bytes) = (0, 0);
    while let Some(response) = stream.next().await.unwrap() {
        let (of_batch, data) = match response.body {
            Body::Result(ResultPart::Batch { rows, data, .. }) => (rows, data),
            Body::Result(ResultPart::Chunk {
                rows, last, data, ..
            }) => (if last { rows } else { 0 }, data),
            _ => continue,
        };
        rows += of_batch;
        bytes += data.len();
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(rows, 10_000);
    assert!(bytes > 36_000_000, "{bytes}");
}

#[tokio::test]
async fn real_interrupt_ends_the_stream() {
    let spark = open().await.spark;
    let operation = id();
    assert!(
        !spark.interrupt(&operation, false).await.unwrap(),
        "nothing there yet"
    );
    let mut stream = spark.execute(&operation, &sleeper(60), "").await.unwrap();
    assert!(stream.next().await.unwrap().is_some());
    assert_eq!(
        spark.status(&operation).await.unwrap(),
        Some(OperationState::Running)
    );
    assert!(spark.interrupt(&operation, false).await.unwrap());
    let error = read(stream).await.unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationCanceled);
    assert_eq!(error.error.sql_state, "HY008");
}
