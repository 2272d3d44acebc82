//! Reads and writes single fields of encoded protobuf messages.
//!
//! PURE: no runtime, no clock, no network.
//!
//! **Invariant:** Spark reads the same fields from a message as this module, or the message is refused.

use std::ops::Range;

use prost::encoding::{decode_varint, encode_varint};

/// The bytes are not a valid protobuf message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Malformed;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    /// A number, a boolean or an enum.
    Varint(u64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
    /// 32 or 64 bits. Libra needs no field of this type.
    Fixed,
}

impl<'a> Value<'a> {
    pub(crate) fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            Self::Varint(_) | Self::Fixed => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Field<'a> {
    pub number: u32,
    pub value: Value<'a>,
    /// Position of the whole field in the message, including the tag.
    pub range: Range<usize>,
}

/// Iterates over the fields of a message. Nested messages are returned as bytes. Ends after the first error.
#[derive(Debug, Clone)]
pub(crate) struct Fields<'a> {
    length: usize,
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    pub(crate) fn of(message: &'a [u8]) -> Self {
        Self {
            length: message.len(),
            rest: message,
        }
    }

    fn field(&mut self) -> Result<Field<'a>, Malformed> {
        let start = self.length - self.rest.len();
        // Java uses only the lower 32 bits of a longer tag, and so would read another field.
        let tag = u32::try_from(self.varint()?).map_err(|_| Malformed)?;
        let value = match tag & 7 {
            0 => Value::Varint(self.varint()?),
            1 => self.bytes(8).map(|_| Value::Fixed)?,
            2 => Value::Bytes(self.long_bytes()?),
            5 => self.bytes(4).map(|_| Value::Fixed)?,
            // Protobuf groups, an old kind of field. Spark Connect does not use them.
            _ => return Err(Malformed),
        };
        let number = tag >> 3;
        let range = start..self.length - self.rest.len();
        let field = Field {
            number,
            value,
            range,
        };
        if number == 0 {
            Err(Malformed)
        } else {
            Ok(field)
        }
    }

    fn varint(&mut self) -> Result<u64, Malformed> {
        decode_varint(&mut self.rest).map_err(|_| Malformed)
    }

    fn long_bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.varint()?).map_err(|_| Malformed)?;
        self.bytes(length)
    }

    fn bytes(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        self.rest.split_off(..length).ok_or(Malformed)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<Field<'a>, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_err() {
            self.rest = &[];
        }
        Some(field)
    }
}

/// Returns the number and the value of the only field whose number is `wanted`. `None` if there is no such field or
/// more than one: Spark would use the last one, or merge them.
pub(crate) fn only<'a>(
    message: &'a [u8],
    wanted: impl Fn(u32) -> bool,
) -> Option<(u32, Value<'a>)> {
    let mut only = None;
    for field in Fields::of(message) {
        let field = field.ok()?;
        if wanted(field.number) && only.replace((field.number, field.value)).is_some() {
            return None;
        }
    }
    only
}

/// The string, bytes or message in the only field with this number.
pub(crate) fn only_bytes(message: &[u8], number: u32) -> Option<&[u8]> {
    only(message, |it| it == number)?.1.bytes()
}

/// The strings, bytes or messages in all fields with this number.
pub(crate) fn values(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    let fields = Fields::of(message).map_while(Result::ok);
    let wanted = fields.filter(move |field| field.number == number);
    wanted.filter_map(|field| field.value.bytes())
}

/// Appends a field with a string, bytes or a message.
pub(crate) fn put_bytes(message: &mut Vec<u8>, number: u32, value: &[u8]) {
    encode_varint(u64::from(number) << 3 | 2, message);
    encode_varint(value.len() as u64, message);
    message.extend_from_slice(value);
}

/// Appends a field with a number, a boolean or an enum.
#[cfg(test)]
pub(crate) fn put_varint(message: &mut Vec<u8>, number: u32, value: u64) {
    encode_varint(u64::from(number) << 3, message);
    encode_varint(value, message);
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Calls `check` with pseudorandom bytes, which are often a valid message or nearly one. The seed is fixed.
    pub(crate) fn with_random_bytes(mut check: impl FnMut(&[u8])) {
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        let mut random = move |below: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % below
        };
        for _ in 0..20_000 {
            let mut message = Vec::new();
            for _ in 0..random(12) {
                match random(4) {
                    0 => message.push(random(256) as u8),
                    1 => put_varint(&mut message, random(20) as u32, random(u64::MAX)),
                    2 => {
                        let inner = message.clone();
                        message.clear();
                        put_bytes(&mut message, random(20) as u32, &inner);
                    }
                    _ => put_bytes(&mut message, random(20) as u32, b"select 1"),
                }
            }
            message.truncate(message.len() - random(2) as usize * message.len() / 3);
            check(&message);
        }
    }

    #[test]
    fn protobuf_fields_round_trip_with_their_byte_ranges() {
        let mut message = Vec::new();
        put_bytes(&mut message, 1, b"ab");
        put_varint(&mut message, 999, u64::MAX);
        message.extend([5 << 3 | 5, 1, 2, 3, 4]);
        message.extend([6 << 3 | 1, 1, 2, 3, 4, 5, 6, 7, 8]);
        let fields: Result<Vec<_>, _> = Fields::of(&message).collect();
        let fields = fields.unwrap();
        let read: Vec<_> = fields
            .iter()
            .map(|field| (field.number, field.value))
            .collect();
        let expected = [
            (1, Value::Bytes(b"ab")),
            (999, Value::Varint(u64::MAX)),
            (5, Value::Fixed),
            (6, Value::Fixed),
        ];
        assert_eq!(read, expected);
        let ranges: Vec<_> = fields.into_iter().map(|field| field.range).collect();
        assert_eq!(ranges, [0..4, 4..16, 16..21, 21..30]);
    }

    #[test]
    fn malformed_protobuf_yields_a_single_error() {
        let cases: [&[u8]; 12] = [
            &[0x80],
            &[8],
            &[8, 0x80],
            &[10, 5, 1],
            &[10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
            &[9, 1, 2, 3],
            &[13, 1, 2, 3],
            &[0, 1],
            &[11, 12],
            &[12],
            &[8, 128, 128, 128, 128, 128, 128, 128, 128, 128, 128, 1],
            // Java would read this as field 2, a user context.
            &[0x92, 0x80, 0x80, 0x80, 0x10, 0],
        ];
        for bytes in cases {
            let fields: Vec<_> = Fields::of(bytes).collect();
            assert_eq!(fields, [Err(Malformed)], "{bytes:?}");
        }
    }

    #[test]
    fn arbitrary_bytes_are_fully_consumed_or_yield_an_error() {
        with_random_bytes(|bytes| {
            let mut end = 0;
            for field in Fields::of(bytes) {
                let Ok(field) = field else { return };
                assert_eq!(field.range.start, end);
                end = field.range.end;
            }
            assert_eq!(end, bytes.len());
        });
    }
}
