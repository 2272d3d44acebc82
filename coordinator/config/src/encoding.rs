//! PURE: decodes the text of a file. The encoding comes from the byte order mark or from the XML declaration. Without
//! either it is UTF-8.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Decodes the bytes of a file. Returns the text without its byte order mark.
pub(super) fn decoded(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    let (encoding, mark) = match Encoding::for_bom(bytes) {
        Some(found) => found,
        None => (encoding_without_mark(bytes)?, 0),
    };
    let text = &bytes[mark..];
    encoding
        .decode_without_bom_handling_and_without_replacement(text)
        .ok_or_else(|| {
            let at = match str::from_utf8(text) {
                Err(error) if encoding == UTF_8 => {
                    let before = &text[..error.valid_up_to()];
                    let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
                    format!(" (line {line})")
                }
                _ => String::new(),
            };
            let name = encoding.name();
            format!("is not valid {name}{at}; allowed: UTF-8, or the encoding that its XML declaration names")
        })
}

fn encoding_without_mark(bytes: &[u8]) -> Result<&'static Encoding, String> {
    if bytes.starts_with(b"<\0") {
        return Ok(UTF_16LE);
    }
    if bytes.starts_with(b"\0<") {
        return Ok(UTF_16BE);
    }
    let Some(name) = declared_encoding(bytes) else {
        return Ok(UTF_8);
    };
    let known = Encoding::for_label_no_replacement(name.as_bytes());
    // The declaration was readable byte by byte, so the file is not UTF-16, even if the declaration says so.
    known.map(Encoding::output_encoding).ok_or_else(|| {
        format!("has the unknown encoding `{name}`; allowed: a known encoding, such as UTF-8")
    })
}

/// Returns the encoding that an XML declaration names, such as `<?xml version="1.0" encoding="ISO-8859-1"?>`. `None`
/// if there is none.
fn declared_encoding(bytes: &[u8]) -> Option<&str> {
    let rest = bytes.strip_prefix(b"<?xml")?;
    let end = rest.windows(2).position(|two| two == b"?>")?;
    let (_, value) = str::from_utf8(&rest[..end]).ok()?.split_once("encoding")?;
    let value = value.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    value[1..].split(quote).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_file_is_decoded_by_its_bom_or_declared_encoding() {
        let latin = b"<?xml version='1.0' encoding = 'ISO-8859-1'?><a>\xe9</a>";
        assert!(decoded(latin).unwrap().ends_with("<a>é</a>"));
        let declared = "<?xml version=\"1.0\" encoding=\"UTF-16\"?><a>é</a>";
        assert_eq!(decoded(declared.as_bytes()).unwrap(), declared);
        for text in [declared, "\u{feff}<a>é</a>"] {
            let expected = text.trim_start_matches('\u{feff}');
            assert_eq!(decoded(&utf_16(text, u16::to_le_bytes)).unwrap(), expected);
            assert_eq!(decoded(&utf_16(text, u16::to_be_bytes)).unwrap(), expected);
        }
        assert_eq!(decoded("\u{feff}a: é".as_bytes()).unwrap(), "a: é");
    }

    #[test]
    fn a_decoding_error_names_the_encoding() {
        let refused = |bytes| decoded(bytes).unwrap_err();
        assert!(refused(b"<a>\n\xe9</a>").contains("UTF-8 (line 2)"));
        assert!(refused(b"<?xml encoding='klingon'?>").contains("`klingon`"));
        assert!(refused(b"\xff\xfea\0b").contains("UTF-16LE"));
    }
}
