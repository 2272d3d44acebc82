//! Thrift's strict binary protocol, and the frames of its SASL transport.
//!
//! The crate `thrift` reads only from blocking streams, and neither it nor `pilota` has a server with SASL. Both need code that
//! is generated from Hive's definition file, which is many times the size of this module.
//!
//! PURE. **Invariant:** a length in the input never allocates memory. Parsed values borrow from the input, and their number
//! and depth are limited.

use bytes::{Buf as _, BufMut as _, TryGetError};

/// The codes of types on the wire.
pub mod kind {
    pub const BOOL: u8 = 2;
    pub const BYTE: u8 = 3;
    pub const DOUBLE: u8 = 4;
    pub const I16: u8 = 6;
    pub const I32: u8 = 8;
    pub const I64: u8 = 10;
    pub const BINARY: u8 = 11;
    pub const STRUCT: u8 = 12;
    pub const MAP: u8 = 13;
    pub const SET: u8 = 14;
    pub const LIST: u8 = 15;
    pub const UUID: u8 = 16;
}

/// The first four bytes of a call, of an answer, and of an answer that is an exception.
pub const CALL: u32 = 0x8001_0001;
pub const REPLY: u32 = 0x8001_0002;
pub const EXCEPTION: u32 = 0x8001_0003;

/// The largest request has the 1,000 settings of a session.
const MAX_VALUES: usize = 4_096;
const MAX_DEPTH: usize = 16;

/// Why bytes cannot be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParseError {
    /// More bytes are needed.
    Incomplete,
    Invalid(&'static str),
}

impl From<TryGetError> for ParseError {
    fn from(_: TryGetError) -> Self {
        Self::Incomplete
    }
}

/// A parsed value. A missing field, or one of another type, reads as absent or empty.
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'a> {
    Absent,
    /// Any whole number, a boolean, or the bits of a double.
    Number(i64),
    Binary(&'a [u8]),
    Struct(Vec<(i16, Value<'a>)>),
    /// A list, a set, or a map as alternating keys and values.
    List(Vec<Value<'a>>),
}

impl<'a> Value<'a> {
    pub fn field(&self, id: i16) -> &Self {
        let Self::Struct(fields) = self else {
            return &Value::Absent;
        };
        fields
            .iter()
            .find(|it| it.0 == id)
            .map_or(&Value::Absent, |it| &it.1)
    }

    pub fn number(&self) -> Option<i64> {
        if let Self::Number(number) = self {
            Some(*number)
        } else {
            None
        }
    }

    pub fn bytes(&self) -> Option<&'a [u8]> {
        if let Self::Binary(bytes) = self {
            Some(bytes)
        } else {
            None
        }
    }

    /// `None` also if the bytes are not UTF-8.
    pub fn text(&self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    pub fn items(&self) -> &[Self] {
        if let Self::List(items) = self {
            items
        } else {
            &[]
        }
    }

    /// The entries of a map of texts. `None` if a key or a value is no text in UTF-8.
    pub fn entries(&self) -> Option<Vec<(&'a str, &'a str)>> {
        let entries = self.items().chunks_exact(2);
        entries.map(|it| it[0].text().zip(it[1].text())).collect()
    }
}

/// A call or an answer.
#[derive(Debug, Clone, PartialEq)]
pub struct Message<'a> {
    /// [`CALL`], [`REPLY`] or [`EXCEPTION`].
    pub kind: u32,
    pub method: &'a str,
    pub sequence: i32,
    /// A struct that contains the request, the response, or the fields of the exception.
    pub body: Value<'a>,
}

/// Parses the message at the beginning of `input`, and moves `input` behind it.
///
/// # Errors
/// When the message is incomplete or not valid.
pub fn read_message<'a>(input: &mut &'a [u8]) -> Result<Message<'a>, ParseError> {
    let kind = input.try_get_u32()?;
    if !(CALL..=EXCEPTION).contains(&kind) {
        return Err(ParseError::Invalid(
            "it is not in Thrift's strict binary protocol",
        ));
    }
    let method = str::from_utf8(read_frame(input)?)
        .ok()
        .filter(|it| it.len() <= 64);
    Ok(Message {
        kind,
        method: method.ok_or(ParseError::Invalid("the name of its method is not valid"))?,
        sequence: input.try_get_i32()?,
        body: read_value(input, kind::STRUCT, 0, &mut 0)?,
    })
}

/// Parses a length of four bytes, and that many bytes.
///
/// # Errors
/// When bytes are missing.
pub fn read_frame<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], ParseError> {
    let length = input.try_get_u32()? as usize;
    input.split_off(..length).ok_or(ParseError::Incomplete)
}

/// Parses a message of a SASL login, and returns its content. The first one has the name of the mechanism.
///
/// # Errors
/// When the message is incomplete, or says that the client gives up.
pub fn read_sasl<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], ParseError> {
    // Only BAD (3) and ERROR (4) are checked, because clients use the other statuses inconsistently.
    if matches!(input.try_get_u8()?, 3 | 4) {
        return Err(ParseError::Invalid("the client aborted the login"));
    }
    read_frame(input)
}

/// Parses the content of a login with SASL PLAIN (RFC 4616). Returns the user for whom the client wants to act (mostly
/// empty), its own name, and its password.
///
/// # Errors
/// When it is not valid.
pub fn read_login(content: &[u8]) -> Result<(&str, (&str, &str)), &'static str> {
    let text = str::from_utf8(content).ok();
    let login = text.and_then(|it| {
        let (acts_for, login) = it.split_once('\0')?;
        Some((acts_for, login.split_once('\0')?))
    });
    login.ok_or("it has no name and password")
}

fn read_value<'a>(
    input: &mut &'a [u8],
    code: u8,
    depth: usize,
    values: &mut usize,
) -> Result<Value<'a>, ParseError> {
    *values += 1;
    if *values > MAX_VALUES || depth > MAX_DEPTH {
        return Err(ParseError::Invalid(
            "it has more than 4096 values or 16 levels of nesting",
        ));
    }
    Ok(match code {
        kind::BOOL | kind::BYTE => Value::Number(input.try_get_i8()?.into()),
        kind::I16 => Value::Number(input.try_get_i16()?.into()),
        kind::I32 => Value::Number(input.try_get_i32()?.into()),
        kind::I64 | kind::DOUBLE => Value::Number(input.try_get_i64()?),
        kind::BINARY => Value::Binary(read_frame(input)?),
        kind::UUID => Value::Binary(input.split_off(..16).ok_or(ParseError::Incomplete)?),
        kind::STRUCT => {
            let mut fields = Vec::with_capacity(1);
            while let code @ 1.. = input.try_get_u8()? {
                fields.push((
                    input.try_get_i16()?,
                    read_value(input, code, depth + 1, values)?,
                ));
            }
            Value::Struct(fields)
        }
        kind::LIST | kind::SET | kind::MAP => {
            let codes = input
                .split_off(..if code == kind::MAP { 2 } else { 1 })
                .ok_or(ParseError::Incomplete)?;
            let mut items = Vec::with_capacity(1);
            for _ in 0..input.try_get_u32()? {
                for code in codes {
                    items.push(read_value(input, *code, depth + 1, values)?);
                }
            }
            Value::List(items)
        }
        _ => return Err(ParseError::Invalid("a value has an unknown type")),
    })
}

/// The encoded fields of a struct. Each method adds the field with this id.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Fields(Vec<u8>);

impl Fields {
    pub fn new() -> Self {
        Self::default()
    }

    fn with(mut self, id: i16, code: u8, parts: &[&[u8]]) -> Self {
        self.0.put_u8(code);
        self.0.put_i16(id);
        parts.iter().for_each(|part| self.0.put_slice(part));
        self
    }

    pub fn flag(self, id: i16, value: bool) -> Self {
        self.with(id, kind::BOOL, &[&[value.into()]])
    }

    pub fn int(self, id: i16, value: i32) -> Self {
        self.with(id, kind::I32, &[&value.to_be_bytes()])
    }

    pub fn long(self, id: i16, value: u64) -> Self {
        self.with(id, kind::I64, &[&value.to_be_bytes()])
    }

    pub fn bytes(self, id: i16, value: impl AsRef<[u8]>) -> Self {
        self.with(id, kind::BINARY, &[&frame(value.as_ref())])
    }

    pub fn nested(self, id: i16, value: &Self) -> Self {
        self.with(id, kind::STRUCT, &[&value.0, &[0]])
    }

    /// `items` are `count` encoded values of the type `code`.
    pub fn list(self, id: i16, code: u8, count: usize, items: &[u8]) -> Self {
        self.with(id, kind::LIST, &[&[code], &length(count), items])
    }

    pub fn structs(self, id: i16, items: Vec<Self>) -> Self {
        let items: Vec<_> = items.into_iter().map(Self::into_struct).collect();
        self.list(id, kind::STRUCT, items.len(), &items.concat())
    }

    /// The values are encoded, and of the type `code`.
    pub fn map(self, id: i16, code: u8, entries: &[(&str, Vec<u8>)]) -> Self {
        let encoded: Vec<_> = entries
            .iter()
            .flat_map(|(key, value)| [frame(key.as_bytes()), value.clone()])
            .collect();
        self.with(
            id,
            kind::MAP,
            &[
                &[kind::BINARY, code],
                &length(entries.len()),
                &encoded.concat(),
            ],
        )
    }

    pub fn into_struct(mut self) -> Vec<u8> {
        self.0.push(0);
        self.0
    }

    /// A message with these fields as its body.
    pub fn into_message(self, kind: u32, method: &str, sequence: i32) -> Vec<u8> {
        [
            &kind.to_be_bytes()[..],
            &frame(method.as_bytes()),
            &sequence.to_be_bytes(),
            &self.0,
            &[0],
        ]
        .concat()
    }
}

/// The bytes after their length: a string, or a frame of SASL.
pub fn frame(bytes: &[u8]) -> Vec<u8> {
    [&length(bytes.len()), bytes].concat()
}

pub(crate) fn length(count: usize) -> [u8; 4] {
    u32::try_from(count).unwrap_or(u32::MAX).to_be_bytes()
}
