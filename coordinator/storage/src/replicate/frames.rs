//! Finds the ends of records in a file that arrives in pieces of any size.
//!
//! **Invariant:** this module is pure. It only reads the lengths of records. The other bytes are checked when the file
//! is read.

use crate::store::format::HEADER_LEN;

/// Number of bytes of a record's length field.
const LENGTH_BYTES: usize = 4;
/// Number of bytes of a record that its length field does not count: the length field itself and the checksum.
const BEYOND_LENGTH: u64 = 8;

/// Tracks how many bytes of a file were received, and where its last complete record ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Frames {
    /// Number of received bytes.
    len: u64,
    /// Position of the end of the last complete record, or of the header if there is no record.
    whole: u64,
    /// Position of the end of the current record. `None` until the record's length is known.
    end: Option<u64>,
    /// The received bytes of the current record's length field, while the field is incomplete.
    begun: Vec<u8>,
}

impl Frames {
    /// Starts after `len` bytes of complete records. 0 = an empty file.
    pub(super) fn at(len: u64) -> Self {
        Self {
            len,
            whole: len,
            end: (len < HEADER_LEN).then_some(HEADER_LEN),
            begun: Vec::new(),
        }
    }

    /// Position of the end of the last complete record.
    pub(super) fn whole(&self) -> u64 {
        self.whole
    }

    /// Adds the next received bytes.
    pub(super) fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let wanted = match self.end {
                Some(end) => usize::try_from(end - self.len).unwrap_or(usize::MAX),
                None => LENGTH_BYTES - self.begun.len(),
            };
            let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
            self.len += taken.len() as u64;
            bytes = rest;
            if self.end == Some(self.len) {
                (self.whole, self.end) = (self.len, None);
            } else if self.end.is_none() {
                self.begun.extend_from_slice(taken);
                if let Ok(length) = <[u8; LENGTH_BYTES]>::try_from(self.begun.as_slice()) {
                    let length = u64::from(u32::from_le_bytes(length));
                    self.end = Some(self.whole + BEYOND_LENGTH + length);
                    self.begun.clear();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::types::{Epoch, JobId};
    use proptest::prelude::*;

    use super::*;
    use crate::store::format::{Kind, encode_head, encode_header};

    proptest! {
        #[test]
        fn frame_boundaries_are_found_for_any_chunking_of_the_input(
            payloads in proptest::collection::vec(0usize..40, 0..6),
            pieces in proptest::collection::vec(1usize..50, 1..20),
        ) {
            let mut file = encode_header(JobId(1), Epoch(1));
            let mut ends = vec![0, file.len() as u64];
            for length in payloads {
                let payload = vec![7; length];
                file.extend(encode_head(Kind::Batch, "id", 1, 0, &payload).unwrap());
                file.extend(payload);
                ends.push(file.len() as u64);
            }
            let mut frames = Frames::at(0);
            let (mut at, mut pieces) = (0, pieces.into_iter().cycle());
            while at < file.len() {
                let to = (at + pieces.next().unwrap()).min(file.len());
                frames.push(&file[at..to]);
                at = to;
                let expected = ends.iter().rev().find(|end| **end <= at as u64);
                prop_assert_eq!(Some(&frames.whole()), expected);
                if frames.whole() == at as u64 {
                    prop_assert_eq!(&frames, &Frames::at(at as u64));
                }
            }
        }
    }
}
