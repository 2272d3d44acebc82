//! Writes strings, floats and binary values as JSON text.
//!
//! **Invariant:** the output is always valid UTF-8 and valid JSON, although strings in Spark can have any bytes
//! (`cast(X'ff' as string)`).

use std::fmt::Debug;
use std::io::Write;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// Writes bytes as a JSON string. Invalid UTF-8 becomes U+FFFD.
pub(super) fn write_string(out: &mut Vec<u8>, bytes: &[u8]) {
    // Writing to a vector cannot fail.
    let _ = serde_json::to_writer(out, &*String::from_utf8_lossy(bytes));
}

/// Appends bytes in base64.
pub(super) fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(BASE64_STANDARD.encode(bytes).as_bytes());
}

/// The text for a float that JSON cannot write as a number: `NaN` or an infinity. `None` for all other floats.
fn unwritable(value: f64) -> Option<&'static str> {
    match value {
        f64::INFINITY => Some("Infinity"),
        f64::NEG_INFINITY => Some("-Infinity"),
        _ => value.is_nan().then_some("NaN"),
    }
}

/// Writes a float or a double with the fewest digits that still identify it. `quote` is the text around NaN and
/// infinities.
pub(super) fn write_float<F>(out: &mut Vec<u8>, value: F, quote: &str)
where
    F: Into<f64> + Copy + Debug,
{
    let _ = match unwritable(value.into()) {
        Some(word) => write!(out, "{quote}{word}{quote}"),
        None => write!(out, "{value:?}"),
    };
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::text;

    #[test]
    fn floats_render_in_their_shortest_form() {
        for (value, expected) in [
            (0.1, "0.1"),
            (1.0, "1.0"),
            (-0.0, "-0.0"),
            (1e300, "1e300"),
            (5e-324, "5e-324"),
            (f64::MAX, "1.7976931348623157e308"),
            (f64::NAN, "\"NaN\""),
            (f64::NEG_INFINITY, "\"-Infinity\""),
        ] {
            assert_eq!(text(|out| write_float(out, value, "\"")), expected);
        }
        assert_eq!(text(|out| write_float(out, 0.1_f32, "\"")), "0.1");
        assert_eq!(text(|out| write_float(out, f32::INFINITY, "")), "Infinity");
    }

    #[test]
    fn invalid_utf8_renders_as_the_replacement_character() {
        assert_eq!(text(|out| write_string(out, b"\xffA")), "\"\u{fffd}A\"");
    }

    proptest! {
        #[test]
        fn strings_round_trip_through_json(value: String) {
            let written = text(|out| write_string(out, value.as_bytes()));
            prop_assert_eq!(serde_json::from_str::<String>(&written).unwrap(), value);
        }

        #[test]
        fn arbitrary_bytes_render_as_a_valid_json_string(value: Vec<u8>) {
            let written = text(|out| write_string(out, &value));
            prop_assert!(serde_json::from_str::<String>(&written).is_ok());
        }

        #[test]
        fn finite_floats_round_trip_through_text(double: f64, float: f32) {
            prop_assume!(double.is_finite() && float.is_finite());
            let written = text(|out| write_float(out, double, "\""));
            prop_assert_eq!(written.parse::<f64>().unwrap().to_bits(), double.to_bits());
            let written = text(|out| write_float(out, float, "\""));
            prop_assert_eq!(written.parse::<f32>().unwrap().to_bits(), float.to_bits());
        }
    }
}
