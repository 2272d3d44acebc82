//! Converts geometries from well-known binary to well-known text (OGC 06-103r4, sections 7 and 8).

use std::io::Write as _;

use bytes::Buf as _;

const KINDS: [&str; 7] = [
    "POINT",
    "LINESTRING",
    "POLYGON",
    "MULTIPOINT",
    "MULTILINESTRING",
    "MULTIPOLYGON",
    "GEOMETRYCOLLECTION",
];
/// The suffix of the type's name and the number of coordinates per point, indexed by the type's code divided by 1,000.
const DIMENSIONS: [(&str, usize); 4] = [("", 2), (" Z ", 3), (" M ", 3), (" ZM ", 4)];
/// Collections can be nested, and users choose how deeply.
const MAX_DEPTH: usize = 32;

/// `None` if the bytes are not valid.
pub(super) fn well_known_text(binary: &[u8]) -> Option<Vec<u8>> {
    let mut converter = Converter {
        binary,
        text: Vec::new(),
        is_little_endian: true,
    };
    converter.geometry(true, MAX_DEPTH)?;
    Some(converter.text)
}

struct Converter<'a> {
    binary: &'a [u8],
    text: Vec<u8>,
    is_little_endian: bool,
}

impl Converter<'_> {
    fn geometry(&mut self, has_name: bool, depth_left: usize) -> Option<()> {
        let depth_left = depth_left.checked_sub(1)?;
        self.is_little_endian = self.binary.try_get_u8().ok()? == 1;
        let code = self.number()?;
        let (name, (suffix, size)) = (
            *KINDS.get((code % 1_000).checked_sub(1)?)?,
            *DIMENSIONS.get(code / 1_000)?,
        );
        if has_name {
            write!(self.text, "{name}{suffix}").ok()?;
        }
        let point = |it: &mut Self| it.point(size).map(|text| it.text.extend(text.bytes()));
        match name {
            "POINT" => match self.point(size)? {
                text if text.contains("NaN") => self.empty(),
                text => write!(self.text, "({text})").ok(),
            },
            "LINESTRING" => self.list(point),
            "POLYGON" => self.list(|it| it.list(point)),
            _ => self.list(|it| it.geometry(!name.starts_with("MULTI"), depth_left)),
        }
    }

    fn list(&mut self, item: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        let length = self.number()?;
        if length == 0 {
            return self.empty();
        }
        for at in 0..length {
            self.text.push(if at == 0 { b'(' } else { b',' });
            item(self)?;
        }
        write!(self.text, ")").ok()
    }

    fn empty(&mut self) -> Option<()> {
        let space = if self.text.last().is_some_and(u8::is_ascii_alphabetic) {
            " "
        } else {
            ""
        };
        write!(self.text, "{space}EMPTY").ok()
    }

    fn point(&mut self, size: usize) -> Option<String> {
        let coordinates = (0..size).map(|_| {
            let bits = self.binary.try_get_u64().ok()?;
            Some(
                f64::from_bits(if self.is_little_endian {
                    bits.swap_bytes()
                } else {
                    bits
                })
                .to_string(),
            )
        });
        Some(coordinates.collect::<Option<Vec<_>>>()?.join(" "))
    }

    fn number(&mut self) -> Option<usize> {
        let bits = self.binary.try_get_u32().ok()?;
        Some(if self.is_little_endian {
            bits.swap_bytes()
        } else {
            bits
        } as usize)
    }
}
