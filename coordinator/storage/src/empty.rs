//! The result of a statement that has succeeded, although no response of Spark has arrived.

use bytes::Bytes;
use libra_proto::registry::ResultManifest;
use libra_proto::spark::{DataType, data_type};
use libra_proto::types::{Epoch, JobId};
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64;

use crate::store::format::{Kind, encode_head, encode_header};

/// An encoded `spark.connect.DataType` without columns.
pub fn empty_schema() -> Bytes {
    let kind = Some(data_type::Kind::Struct(data_type::Struct::default()));
    DataType { kind }.encode_to_vec().into()
}

/// An inline result without columns and rows. It has the epoch 0, because no owner has written it.
pub fn empty_result(job: JobId) -> ResultManifest {
    let schema = empty_schema();
    let mut file = encode_header(job, Epoch(0));
    for (kind, payload) in [(Kind::Schema, &schema[..]), (Kind::Complete, &[])] {
        // Only a record of gigabytes is too long.
        file.extend(encode_head(kind, "", 0, 0, payload).unwrap_or_default());
        file.extend(payload);
    }
    ResultManifest {
        schema: schema.into(),
        file_length: file.len() as u64,
        file_hash: xxh3_64(&file),
        inline: file.into(),
        ..ResultManifest::default()
    }
}
