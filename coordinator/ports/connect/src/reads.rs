//! Finds out whether a request only reads.
//!
//! An analysis can write too, because Spark runs some commands while it analyses a plan: scripts, CALL, EXECUTE
//! IMMEDIATE, catalog operations, and commands below relations such as `describe()`.
//!
//! Whether a request starts Spark jobs cannot be seen in its plan. The plug-in finds that out.
//!
//! PURE: no runtime, no clock, no network. The field numbers are those of Spark 4.3.
//!
//! **Invariant:** a plan counts as writing unless it is known to only read.

use std::io::{BufRead, BufReader, Read as _};

use libra_proto::sql::classify;

use super::wire::{Fields, Value, only_bytes, values};

/// Plans with more levels count as writing.
const MAX_LEVELS: usize = 20_000;
/// A plan counts as writing if it has more than this many bytes after decompression. Without this limit, a small
/// request could keep a thread busy for hours.
const MAX_PLAN_BYTES: u64 = 1 << 30;
/// Longer SQL texts count as writing.
const MAX_TEXT_BYTES: u64 = 16 << 20;
/// If the name of an artifact begins with this prefix, Spark copies the artifact to its default file system. The rest
/// of the name is the path.
const TO_FILE_SYSTEM: &[u8] = b"forward_to_fs/";

/// Whether an AnalyzePlan request only reads.
pub(super) fn analysis_only_reads(request: &[u8]) -> bool {
    all_fields(request, |number, value| match number {
        // Fields without a plan: session, user, Spark version, and data types as text or JSON.
        1..=3 | 10 | 11 | 17 | 18 => true,
        // Plans: schema, explain, tree string, is local, is streaming, input files, same semantics, semantic hash.
        4..=9 | 12 | 13 => all_fields(value, |_, value| plan_only_reads(value)),
        // Relations: persist, unpersist, storage level.
        14..=16 => all_fields(value, |number, value| {
            number != 1 || relation_only_reads(value)
        }),
        _ => false,
    })
}

fn plan_only_reads(plan: &[u8]) -> bool {
    all_fields(plan, |number, value| match number {
        1 => relation_only_reads(value),
        // A compressed plan.
        3 => only_bytes(value, 1).is_some_and(|data| {
            let decoder = zstd::stream::read::Decoder::new(data);
            decoder.is_ok_and(|it| only_reads(BufReader::new(it.take(MAX_PLAN_BYTES))).is_some())
        }),
        _ => false,
    })
}

/// Whether a relation only reads.
pub(super) fn relation_only_reads(relation: &[u8]) -> bool {
    only_reads(relation).is_some()
}

/// Whether the message is valid, and `test` is true for each field that is a message or a text.
fn all_fields(message: &[u8], test: impl Fn(u32, &[u8]) -> bool) -> bool {
    Fields::of(message).all(|field| {
        field.is_ok_and(|field| match field.value {
            Value::Bytes(value) => test(field.number, value),
            Value::Varint(_) | Value::Fixed => true,
        })
    })
}

/// The kind of a message inside a relation.
#[derive(Debug, Clone, Copy)]
enum Message {
    Relation,
    /// A relation with inputs. The inputs are relations too, in the fields with these numbers.
    On(&'static [u32]),
    Sql,
    Catalog,
    MlRelation,
    MlTransform,
    MlFetch,
    MlMethod,
    MlArgument,
}

/// What a field of a message contains.
enum Content {
    Message(Message),
    Query,
    /// Other data, which Spark never executes.
    Data,
}

impl Message {
    /// Returns what the field `number` of this message contains. `None` if the field may make Spark write.
    fn content(self, number: u32) -> Option<Content> {
        let message = match (self, number) {
            (Self::Relation, 1) => return Some(Content::Data),
            (Self::Relation, number) => relation(number)?,
            (Self::On(inputs), number) if inputs.contains(&number) => Self::Relation,
            (Self::Sql, 1) => return Some(Content::Query),
            // Operations that only read: lists, checks for existence, current database and catalog.
            (Self::Catalog, 1 | 3..=12 | 18 | 24 | 26 | 31..=34) => return Some(Content::Data),
            (Self::Catalog, _) => return None,
            (Self::MlRelation, 1) => Self::MlTransform,
            (Self::MlRelation, 2) => Self::MlFetch,
            (Self::MlFetch, 2) => Self::MlMethod,
            (Self::MlMethod, 2) => Self::MlArgument,
            (Self::MlRelation | Self::MlTransform, 3) | (Self::MlArgument, 2) => Self::Relation,
            _ => return Some(Content::Data),
        };
        Some(Content::Message(message))
    }
}

/// The relation with this field number in `Relation`. `None` if it may write, for example a relation of an extension.
fn relation(number: u32) -> Option<Message> {
    Some(match number {
        3 | 4 | 7..=9 | 12..=14 | 16..=30 | 33..=35 | 42 | 90..=92 | 100..=107 => Message::On(&[1]),
        5 | 6 | 39 | 41 | 44 | 47 | 48 => Message::On(&[1, 2]),
        31 => Message::On(&[1, 5]),
        32 => Message::On(&[1, 3]),
        2 | 11 | 15 | 36..=38 | 40 | 43 | 45 | 46 => Message::On(&[]),
        10 => Message::Sql,
        200 => Message::Catalog,
        300 => Message::MlRelation,
        _ => return None,
    })
}

/// Checks a relation without holding all of its data in memory. Returns `None` if the relation may write.
fn only_reads(source: impl BufRead) -> Option<()> {
    let mut reader = Reader { source, at: 0 };
    // The nested messages that contain the current position, each with the position where the message ends.
    let mut open = vec![(Message::Relation, u64::MAX)];
    while let Some(&(message, end)) = open.last() {
        if reader.at == end {
            open.pop();
            continue;
        }
        if open.len() == 1 && reader.is_at_end()? {
            // If the limit was reached, the end of the plan may be missing. Such a plan counts as writing.
            return (reader.at < MAX_PLAN_BYTES).then_some(());
        }
        let tag = u32::try_from(reader.varint()?).ok()?;
        let content = message.content(tag >> 3)?;
        match tag & 7 {
            0 => {
                reader.varint()?;
            }
            1 => reader.skip(8)?,
            5 => reader.skip(4)?,
            2 => {
                let length = reader.varint()?;
                let field_end = reader.at.checked_add(length).filter(|it| *it <= end)?;
                match content {
                    Content::Data => reader.skip(length)?,
                    Content::Query => classify(&reader.text(length)?).is_query().then_some(())?,
                    Content::Message(message) if open.len() < MAX_LEVELS => {
                        open.push((message, field_end));
                    }
                    Content::Message(_) => return None,
                }
            }
            _ => return None,
        }
        if reader.at > end {
            return None;
        }
    }
    None
}

struct Reader<R> {
    source: R,
    /// Position: the number of bytes read.
    at: u64,
}

impl<R: BufRead> Reader<R> {
    fn is_at_end(&mut self) -> Option<bool> {
        self.source.fill_buf().ok().map(<[u8]>::is_empty)
    }

    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = *self.source.fill_buf().ok()?.first()?;
            self.consume(1);
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    fn text(&mut self, length: u64) -> Option<String> {
        let mut text = String::new();
        let length = (length <= MAX_TEXT_BYTES).then_some(length)?;
        let mut part = self.source.by_ref().take(length);
        let read = part.read_to_string(&mut text).ok()? as u64;
        self.at += read;
        (read == length).then_some(text)
    }

    fn skip(&mut self, length: u64) -> Option<()> {
        let mut left = usize::try_from(length).ok()?;
        while left > 0 {
            let part = self.source.fill_buf().ok()?;
            let read = part.len().min(left);
            (read > 0).then_some(())?;
            self.consume(read);
            left -= read;
        }
        Some(())
    }

    fn consume(&mut self, bytes: usize) {
        self.source.consume(bytes);
        self.at += bytes as u64;
    }
}

/// Returns the path in Spark's file system to which Spark copies an upload. `None` if Spark does not copy the upload.
pub(super) fn copied_to(request: &[u8]) -> Option<String> {
    // The artifacts that are complete in this message, and the artifact that only begins in this message.
    let whole = values(request, 3).flat_map(|batch| values(batch, 1));
    let artifacts = whole.chain(values(request, 4));
    let mut names = artifacts.flat_map(|artifact| values(artifact, 1));
    let name = names.find(|name| name.starts_with(TO_FILE_SYSTEM))?;
    let path = &name[TO_FILE_SYSTEM.len() - 1..];
    Some(String::from_utf8_lossy(path).into_owned())
}

/// Whether [`copied_to`] sees all artifacts of this upload. Spark skips some fields that Libra cannot decode.
pub(super) fn is_valid_upload(request: &[u8]) -> bool {
    let is_valid = |artifact: &[u8]| all_fields(artifact, |_, _| true);
    all_fields(request, |number, value| match number {
        3 => all_fields(value, |number, value| number != 1 || is_valid(value)),
        4 => is_valid(value),
        _ => true,
    })
}

#[cfg(test)]
mod tests {
    use super::super::wire::tests::with_random_bytes;
    use super::super::wire::{put_bytes, put_varint};
    use super::*;

    fn field(number: u32, value: &[u8]) -> Vec<u8> {
        let mut message = Vec::new();
        put_bytes(&mut message, number, value);
        message
    }

    fn sql(text: &str) -> Vec<u8> {
        field(10, &field(1, text.as_bytes()))
    }

    /// A relation with its inputs: their field numbers and bytes.
    fn on(number: u32, inputs: &[(u32, &[u8])]) -> Vec<u8> {
        let inputs = inputs.iter().map(|(number, input)| field(*number, input));
        field(number, &inputs.collect::<Vec<_>>().concat())
    }

    #[test]
    fn a_write_is_detected_anywhere_in_a_plan() {
        let (query, insert) = (sql("SELECT 1"), sql("INSERT INTO t SELECT 1"));
        let around = |inner: &[u8]| {
            [
                inner.to_vec(),
                on(102, &[(1, inner)]),
                on(5, &[(1, &query), (2, inner)]),
                on(41, &[(1, &query), (2, &query), (2, inner)]),
                on(32, &[(1, &query), (3, inner)]),
                on(4, &[(1, &on(8, &[(1, inner)]))]),
                field(300, &field(1, &field(3, inner))),
                field(300, &field(2, &field(2, &field(2, &field(2, inner))))),
            ]
        };
        for relation in around(&query) {
            assert!(relation_only_reads(&relation), "{relation:?}");
        }
        for relation in around(&insert) {
            assert!(!relation_only_reads(&relation), "{relation:?}");
        }
    }

    #[test]
    fn commands_and_unknown_relations_are_not_classified_as_read_only() {
        for text in [
            "BEGIN INSERT INTO t VALUES (1); SELECT 1; END",
            "EXECUTE IMMEDIATE 'INSERT INTO t VALUES (1)'",
            "CALL system.rewrite('t')",
            "SHOW TABLES",
        ] {
            assert!(!relation_only_reads(&sql(text)), "{text}");
        }
        // Catalog operations truncate_table and list_tables, then unknown relations of extensions.
        assert!(!relation_only_reads(&field(200, &field(35, b""))));
        assert!(relation_only_reads(&field(200, &field(4, b""))));
        assert!(!relation_only_reads(&field(998, b"")));
        assert!(!relation_only_reads(&field(49, b"")));
    }

    #[test]
    fn every_kind_of_analyze_request_is_checked_for_writes() {
        let (query, script) = (sql("SELECT 1"), sql("BEGIN DROP TABLE t; END"));
        let head = [field(1, b"session"), field(2, &field(1, b"ann"))].concat();
        for number in (4..=9).chain(12..=16) {
            let request = |relation: &[u8]| {
                // Persist, unpersist and storage level have a relation without a plan around it.
                let plan = if number < 14 {
                    &field(1, relation)
                } else {
                    relation
                };
                [head.clone(), field(number, &field(1, plan))].concat()
            };
            assert!(analysis_only_reads(&request(&query)), "{number}");
            assert!(!analysis_only_reads(&request(&script)), "{number}");
        }
        let plans = [field(1, &field(1, &query)), field(2, &field(1, &script))].concat();
        assert!(!analysis_only_reads(&field(12, &plans)));
        assert!(analysis_only_reads(&[head, field(10, b"")].concat()));
        assert!(!analysis_only_reads(&field(19, b"")));
    }

    #[test]
    fn a_large_compressed_plan_is_checked_for_writes() {
        let request = |relation: &[u8]| {
            let data = zstd::bulk::compress(relation, 1).unwrap();
            let mut compressed = field(1, &data);
            put_varint(&mut compressed, 2, 1);
            field(4, &field(1, &field(3, &compressed)))
        };
        let data = on(11, &[(1, &vec![7; 64 << 20])]);
        let union = |other: &str| on(6, &[(1, &data), (2, &sql(other))]);
        assert!(analysis_only_reads(&request(&union("SELECT 1"))));
        assert!(!analysis_only_reads(&request(&union("DROP TABLE t"))));
        assert!(!analysis_only_reads(&field(
            4,
            &field(1, &field(3, &field(1, b"?")))
        )));
    }

    #[test]
    fn arbitrary_bytes_do_not_panic_the_read_only_check() {
        with_random_bytes(|bytes| {
            relation_only_reads(bytes);
            analysis_only_reads(bytes);
        });
        let deep = (0..1_000).fold(sql("SELECT 1"), |inner, _| on(4, &[(1, &inner)]));
        assert!(relation_only_reads(&deep));
    }

    #[test]
    fn the_destination_of_an_upload_is_parsed_from_its_artifact_name() {
        let batch = |name: &[u8]| field(3, &field(1, &field(1, name)));
        let copied = Some("/data/a.csv".to_owned());
        assert_eq!(copied_to(&batch(b"forward_to_fs/data/a.csv")), copied);
        let head = field(4, &field(1, b"forward_to_fs/data/a.csv"));
        assert_eq!(copied_to(&head), copied);
        let two = [batch(b"files/a"), batch(b"forward_to_fs/data/a.csv")].concat();
        assert_eq!(copied_to(&two), copied);
        assert_eq!(copied_to(&batch(b"files/forward_to_fs/a")), None);
    }

    #[test]
    fn an_upload_with_a_malformed_artifact_is_not_valid() {
        let whole = field(1, b"jars/a.jar");
        for (artifact, is_valid) in [(&whole[..], true), (&whole[..5], false)] {
            assert_eq!(is_valid_upload(&field(4, artifact)), is_valid);
            assert_eq!(is_valid_upload(&field(3, &field(1, artifact))), is_valid);
        }
    }
}
