//! Summary of a result file. Writing a file and recovering it produce the same summary, record by record.
//!
//! **Invariant:** this module is pure. The same records in the same order give the same summary.

use std::collections::HashSet;

use bytes::Bytes;
use libra_actors::ports::{ResultPart, StoredProgress};
use libra_proto::spark::{DataType, data_type};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::store::format::{Head, Kind};
use crate::store::index::Index;
use crate::store::{Limits, scan};

/// Summary of the records in one file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Contents {
    pub schema: Option<Bytes>,
    pub rows: u64,
    pub bytes: u64,
    pub(crate) batches: u64,
    pub cut: bool,
    pub(crate) complete: bool,
    pub(crate) last_id: Option<String>,
    pub index: Index,
    /// Number of stored pieces of the last batch, if that batch is incomplete. Else 0.
    chunks: u64,
    ids: HashSet<u128>,
}

/// What to do with a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Ignore the response: it is stored already, or comes after the end of the result.
    Skip,
    /// Store the response.
    Store,
    /// Store the response and end the result. Only the first `rows` rows of the result are valid.
    StoreAndCut { rows: u64 },
    /// Do not store the response, and end the result. The first `rows` rows of the result are valid.
    Cut { rows: u64 },
    /// Refuse the response: it cannot follow the stored responses.
    Refuse { why: String },
}

impl Contents {
    /// Adds a record to the summary. `at` is the record's position in the file, `id` the id of the response in it.
    pub(crate) fn add(&mut self, at: u64, head: &Head, id: &str, schema: Option<Bytes>) {
        self.index.add(head, at);
        match head.kind {
            Kind::Schema => self.schema = schema,
            Kind::Chunk => {
                self.bytes += head.payload_len;
                self.chunks += 1;
            }
            Kind::Batch => {
                self.rows += head.rows;
                self.bytes += head.payload_len;
                self.batches += 1;
                self.chunks = 0;
            }
            Kind::Complete => self.complete = true,
            Kind::Cut => {
                self.cut = true;
                self.rows = head.rows;
            }
        }
        self.ids.insert(key(head.kind, id));
        if head.kind != Kind::Schema {
            self.last_id = Some(id.to_owned());
        }
    }

    /// Adds a record that was found when an existing file was scanned.
    pub(crate) fn add_scanned(&mut self, record: scan::Record) {
        let schema = record.schema.map(Bytes::from);
        self.add(record.at, &record.head, &record.id, schema);
    }

    /// Decides whether to store a response.
    ///
    /// After a reattach, Spark sends responses again. A response is skipped in three cases:
    /// - A response with the same id is stored already. A schema and a batch can share an id, so they are not
    ///   duplicates of each other.
    /// - The response is the stored schema again. A different schema is refused.
    /// - The response is a batch that ends at or before the last stored row.
    ///
    /// A batch is refused if it starts within the stored rows and ends after them, or if it leaves a gap. Then it
    /// belongs to another execution, or a response was lost.
    pub(crate) fn decide(&self, id: &str, part: &ResultPart, limits: &Limits) -> Decision {
        if self.ended() || self.ids.contains(&key(kind(part), id)) {
            return Decision::Skip;
        }
        match part {
            ResultPart::Schema(schema) => self.decide_schema(schema),
            ResultPart::Batch {
                rows,
                start_offset,
                data,
            } => self
                .misplaced(*rows, *start_offset)
                .or_else(|| self.out_of_turn(0))
                .unwrap_or_else(|| self.limited(*rows, data.len() as u64, limits)),
            ResultPart::Chunk {
                rows,
                start_offset,
                index,
                last,
                data,
            } => self
                .misplaced(*rows, *start_offset)
                .or_else(|| self.out_of_turn(*index))
                .unwrap_or_else(|| match self.limited(*rows, data.len() as u64, limits) {
                    // A batch can only be cut after its last piece is stored.
                    Decision::StoreAndCut { .. } if !last => Decision::Store,
                    decision => decision,
                }),
            ResultPart::Complete => self.out_of_turn(0).unwrap_or(Decision::Store),
        }
    }

    /// Returns a refusal if Spark has left out a piece of a batch before this response, else `None`. `index` is the
    /// response's number among the pieces of its batch. `index` is 0 if the response is not a piece.
    fn out_of_turn(&self, index: u64) -> Option<Decision> {
        let stored = self.chunks;
        (index != stored).then(|| Decision::Refuse {
            why: format!("Spark sent piece {index} of a batch, but piece {stored} was expected"),
        })
    }

    fn decide_schema(&self, schema: &Bytes) -> Decision {
        match &self.schema {
            None => Decision::Store,
            Some(stored) if stored == schema => Decision::Skip,
            Some(_) => Decision::Refuse {
                why: "Spark sent a schema that differs from the stored one".to_owned(),
            },
        }
    }

    fn misplaced(&self, rows: u64, start: Option<u64>) -> Option<Decision> {
        let start = start.filter(|_| rows > 0)?;
        let stored = self.rows;
        if start == stored {
            return None;
        }
        let end = start.saturating_add(rows);
        Some(if end <= stored {
            Decision::Skip
        } else {
            Decision::Refuse {
                why: format!(
                    "Spark sent rows {start} to {end}, but the next expected row is {stored}"
                ),
            }
        })
    }

    fn limited(&self, rows: u64, bytes: u64, limits: &Limits) -> Decision {
        if rows == 0 {
            return Decision::Store;
        }
        let too_big = self.bytes.saturating_add(bytes) > limits.max_bytes;
        if self.rows >= limits.max_rows || too_big {
            return Decision::Cut {
                rows: self.rows.min(limits.max_rows),
            };
        }
        if self.rows.saturating_add(rows) > limits.max_rows {
            return Decision::StoreAndCut {
                rows: limits.max_rows,
            };
        }
        Decision::Store
    }

    /// Returns the number of columns that the first batch must have. `None` if a part of the first batch is already
    /// stored, or if the number is unknown.
    pub(crate) fn columns_of_first_batch(&self) -> Option<usize> {
        let schema = self.schema.as_ref()?;
        if self.batches + self.chunks > 0 {
            return None;
        }
        match DataType::nested(schema).kind {
            Some(data_type::Kind::Struct(columns)) => Some(columns.fields.len()),
            _ => None,
        }
    }

    /// Whether the end of the result is stored: the result is complete, or was cut at a limit.
    pub(crate) fn ended(&self) -> bool {
        self.cut || self.complete
    }

    /// The part of the summary that the store reports to actors.
    pub(crate) fn progress(&self) -> StoredProgress {
        StoredProgress {
            begun: !self.ids.is_empty(),
            last_response_id: self.last_id.clone(),
            rows: self.rows,
            bytes: self.bytes,
            truncated: self.cut,
            complete: self.complete,
        }
    }
}

/// The bytes of a response to store. Empty for the end of the result.
pub(crate) fn payload(part: &ResultPart) -> &Bytes {
    static NONE: Bytes = Bytes::new();
    match part {
        ResultPart::Schema(bytes)
        | ResultPart::Batch { data: bytes, .. }
        | ResultPart::Chunk { data: bytes, .. } => bytes,
        ResultPart::Complete => &NONE,
    }
}

/// The kind of the record that stores this response.
pub(crate) fn kind(part: &ResultPart) -> Kind {
    match part {
        ResultPart::Schema(_) => Kind::Schema,
        ResultPart::Batch { .. } | ResultPart::Chunk { last: true, .. } => Kind::Batch,
        ResultPart::Chunk { last: false, .. } => Kind::Chunk,
        ResultPart::Complete => Kind::Complete,
    }
}

fn key(kind: Kind, id: &str) -> u128 {
    xxh3_128_with_seed(id.as_bytes(), u64::from(kind.code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits {
        max_rows: 25,
        max_bytes: 100,
    };

    fn batch(rows: u64, start: Option<u64>, bytes: usize) -> ResultPart {
        ResultPart::Batch {
            rows,
            start_offset: start,
            data: vec![0; bytes].into(),
        }
    }

    fn stored(rows: u64, bytes: u64) -> Contents {
        let mut contents = Contents::default();
        let head = Head {
            kind: Kind::Batch,
            rows,
            start: 0,
            crc: 0,
            id_len: 1,
            payload_len: bytes,
        };
        contents.add(32, &head, "a", None);
        contents
    }

    #[test]
    fn duplicate_batches_are_skipped_by_response_id_or_row_offset() {
        let contents = stored(20, 50);
        let skip = Decision::Skip;
        let store = Decision::Store;
        let decide = |id, part| contents.decide(id, &part, &LIMITS);
        assert_eq!(decide("a", batch(3, Some(20), 1)), skip, "same id");
        assert_eq!(decide("b", batch(20, Some(0), 1)), skip, "all its rows");
        assert_eq!(decide("b", batch(5, Some(3), 1)), skip, "rows inside");
        assert_eq!(decide("b", batch(5, Some(20), 1)), store, "the next");
        assert_eq!(decide("b", batch(5, None, 1)), store, "no word of a place");
        assert_eq!(decide("b", batch(0, Some(0), 1)), store, "empty, new id");
        assert_eq!(decide("a", batch(0, Some(20), 1)), skip, "empty, same id");
        for (rows, start) in [(5, 18), (1, 21), (1, u64::MAX)] {
            let decision = decide("b", batch(rows, Some(start), 1));
            assert!(matches!(decision, Decision::Refuse { .. }), "{start}");
        }
    }

    #[test]
    fn a_schema_is_not_a_duplicate_of_a_batch_with_the_same_response_id() {
        let contents = stored(20, 50);
        let end = contents.decide("a", &ResultPart::Complete, &LIMITS);
        assert_eq!(end, Decision::Store);
        let schema = contents.decide("a", &ResultPart::Schema(Bytes::new()), &LIMITS);
        assert_eq!(schema, Decision::Store);
    }

    #[test]
    fn a_second_different_schema_is_rejected() {
        let contents = Contents {
            schema: Some(Bytes::from_static(b"x")),
            ..Contents::default()
        };
        let decide = |schema| contents.decide("b", &ResultPart::Schema(schema), &LIMITS);
        assert_eq!(decide(Bytes::from_static(b"x")), Decision::Skip);
        let other = decide(Bytes::from_static(b"y"));
        assert!(matches!(other, Decision::Refuse { .. }));
    }

    #[test]
    fn a_result_is_truncated_only_above_the_row_or_byte_limit() {
        let decide = |rows, bytes| stored(20, 50).decide("b", &batch(rows, None, bytes), &LIMITS);
        assert_eq!(decide(5, 50), Decision::Store, "exactly both limits");
        assert_eq!(decide(6, 50), Decision::StoreAndCut { rows: 25 });
        assert_eq!(decide(5, 51), Decision::Cut { rows: 20 });
        assert_eq!(decide(0, 51), Decision::Store, "no rows, nothing to cut");
        let full = stored(25, 50);
        let next = batch(1, Some(25), 1);
        assert_eq!(full.decide("b", &next, &LIMITS), Decision::Cut { rows: 25 });
        let end = full.decide("b", &ResultPart::Complete, &LIMITS);
        assert_eq!(end, Decision::Store, "exactly max_rows is not truncated");
    }
}
