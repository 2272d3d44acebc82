use bytes::Bytes;
use libra_proto::spark::DataType;
use libra_proto::spark::data_type::Kind;
use libra_proto::spark::execute_plan_response::execution_progress::StageInfo;
use libra_proto::spark::execute_plan_response::{ResultComplete, SqlCommandResult};

use super::*;

/// An encoded `DataType` of the kind LONG.
const SCHEMA: Bytes = Bytes::from_static(&[0x3a, 0]);

fn wire(schema: bool, response_type: Option<ResponseType>) -> ExecutePlanResponse {
    ExecutePlanResponse {
        response_id: "r".to_owned(),
        schema: if schema { SCHEMA } else { Bytes::new() },
        response_type,
        ..ExecutePlanResponse::default()
    }
}

fn batch(row_count: i64, start_offset: Option<i64>, chunks: Option<i64>) -> ArrowBatch {
    ArrowBatch {
        row_count,
        start_offset,
        num_chunks_in_batch: chunks,
        data: Bytes::from_static(b"arrow"),
        ..ArrowBatch::default()
    }
}

fn read(response: ExecutePlanResponse) -> Result<Vec<Body>, &'static str> {
    let (first, second) = bodies(response)?;
    Ok([Some(first), second]
        .into_iter()
        .flatten()
        .map(|response| {
            assert_eq!(response.response_id, "r");
            response.body
        })
        .collect())
}

#[test]
fn a_response_yields_its_schema_before_its_payload() {
    let schema = || Body::Result(ResultPart::Schema(SCHEMA));
    let rows = || {
        Body::Result(ResultPart::Batch {
            rows: 2,
            start_offset: Some(4),
            data: Bytes::from_static(b"arrow"),
        })
    };
    let arrow = || Some(ResponseType::ArrowBatch(batch(2, Some(4), None)));
    let complete = || Some(ResponseType::ResultComplete(ResultComplete {}));
    let command = || Some(ResponseType::SqlCommandResult(SqlCommandResult::default()));
    for (response, expected) in [
        (wire(true, None), vec![schema()]),
        (wire(false, arrow()), vec![rows()]),
        (wire(true, arrow()), vec![schema(), rows()]),
        (
            wire(true, complete()),
            vec![schema(), Body::Result(ResultPart::Complete)],
        ),
        (wire(false, command()), vec![Body::Other]),
        (wire(false, None), vec![Body::Other]),
    ] {
        assert_eq!(read(response).unwrap(), expected);
    }
}

#[test]
fn progress_is_summed_over_stages() {
    let stage = |done, all| StageInfo {
        num_completed_tasks: done,
        num_tasks: all,
        ..StageInfo::default()
    };
    let progress = ExecutionProgress {
        stages: vec![stage(2, 4), stage(0, 8), stage(-1, -1)],
        ..ExecutionProgress::default()
    };
    let read = read(wire(false, Some(ResponseType::ExecutionProgress(progress)))).unwrap();
    assert_eq!(
        read,
        [Body::Progress {
            completed_tasks: 2,
            total_tasks: 12
        }]
    );
}

#[test]
fn a_batch_with_invalid_metadata_is_rejected() {
    for odd in [
        batch(-1, None, None),
        batch(1, Some(-1), None),
        batch(1, None, Some(2)),
        ArrowBatch {
            chunk_index: Some(2),
            ..batch(1, None, Some(2))
        },
        ArrowBatch {
            chunk_index: Some(-1),
            ..batch(1, None, Some(2))
        },
    ] {
        assert!(read(wire(false, Some(ResponseType::ArrowBatch(odd)))).is_err());
    }
    assert!(
        read(wire(
            false,
            Some(ResponseType::ArrowBatch(batch(1, None, Some(1))))
        ))
        .is_ok()
    );
}

#[test]
fn a_decoded_chunk_keeps_its_position_in_the_batch() {
    for (at, last) in [(0, false), (1, false), (2, true)] {
        let piece = ArrowBatch {
            chunk_index: Some(at),
            ..batch(7, Some(4), Some(3))
        };
        let expected = Body::Result(ResultPart::Chunk {
            rows: 7,
            start_offset: Some(4),
            index: at.cast_unsigned(),
            last,
            data: Bytes::from_static(b"arrow"),
        });
        let read = read(wire(false, Some(ResponseType::ArrowBatch(piece))));
        assert_eq!(read.unwrap(), [expected]);
    }
}

/// If a node crashes after it has poisoned an id and before it has released the id, the next owner finds the
/// poison.
#[test]
fn a_poisoned_operation_is_recognized_by_its_schema() {
    use libra_proto::spark::data_type::{Integer, Struct, StructField};
    let schema = |column: &str| {
        let field = StructField {
            name: column.to_owned(),
            data_type: DataType {
                kind: Some(Kind::Integer(Integer {})),
            }
            .to_nested(),
            ..StructField::default()
        };
        let kind = Kind::Struct(Struct {
            fields: vec![field],
        });
        DataType { kind: Some(kind) }.to_nested()
    };
    let poisoned = |schema: &[u8]| is_poisoned("op-1", schema);
    assert!(poisoned(&schema("libra-poison-op-1")));
    assert!(!poisoned(&schema("libra-poison-op-2")));
    assert!(!poisoned(&schema("0")));
    assert!(!poisoned(&[]));
}
