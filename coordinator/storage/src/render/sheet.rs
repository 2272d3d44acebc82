//! Writes values into the cells of an Excel sheet.
//!
//! **Invariant:** a value that Excel would change is written as text. Excel keeps 15 digits of a number, and knows dates
//! from 1900 to 9999. Only a decimal with many decimal places is rounded instead, because Excel's `SUM` skips text.

use rust_xlsxwriter::{Format, Worksheet, XlsxError};

use super::calendar::Unit;
use super::cells::{Cells, TimestampKind};
use super::{RenderOptions, write_text};

/// Number of digits that Excel keeps.
const MAX_DIGITS: usize = 15;
/// A decimal with more digits than Excel keeps is still written as a number if this many decimal places remain.
const MIN_DECIMALS: usize = 6;
/// Maximum length of a cell's text, in units of UTF-16.
const MAX_TEXT: usize = 32_767;
/// Excel's day number for 1970-01-01.
const UNIX_EPOCH: f64 = 25_569.0;
/// Day numbers from 1900-03-01 to Excel's last day. Excel numbers earlier days differently from other programs.
const DAYS: std::ops::Range<f64> = 61.0..2_958_466.0;
const MICROS_PER_DAY: f64 = 86_400_000_000.0;

/// Writes a value, and returns its width in characters. Timestamps are in the session's time zone. Null is an empty cell.
pub(crate) fn write_cell(
    sheet: &mut Worksheet,
    (row, column): (u32, u16),
    cells: &Cells<'_>,
    at: usize,
) -> Result<usize, XlsxError> {
    if cells.is_null(at) {
        return Ok(0);
    }
    let day = match cells {
        Cells::Date(days) => Some((f64::from(days.value(at)), "yyyy-mm-dd")),
        // Excel's times have no zone. So a time in an unknown zone becomes a text, which says that it is in UTC.
        #[expect(clippy::cast_precision_loss, reason = "Excel has milliseconds")]
        Cells::Timestamp(micros, kind @ (TimestampKind::Instant(_) | TimestampKind::Local)) => {
            let offset = kind.offset_at(micros.value(at), Unit::Micros);
            let local = micros.value(at) as f64 + f64::from(offset) * 1e6;
            Some((local / MICROS_PER_DAY, "yyyy-mm-dd hh:mm:ss.000"))
        }
        _ => None,
    };
    if let Some((day, format)) = day
        && DAYS.contains(&(day + UNIX_EPOCH))
    {
        let shown = Format::new().set_num_format(format);
        sheet.write_number_with_format(row, column, day + UNIX_EPOCH, &shown)?;
        return Ok(format.len());
    }
    if let Cells::Boolean(values) = cells {
        sheet.write_boolean(row, column, values.value(at))?;
        return Ok("FALSE".len());
    }
    let mut text = Vec::new();
    write_text(&mut text, cells, at, RenderOptions::FOR_PEOPLE);
    let text = String::from_utf8_lossy(&text);
    if let Some(number) = number(cells, &text) {
        sheet.write_number(row, column, number)?;
        return Ok(text.len().min(MAX_DIGITS + 2));
    }
    if text.encode_utf16().count() > MAX_TEXT {
        return Err(XlsxError::MaxStringLengthExceeded);
    }
    sheet.write_string(row, column, text.as_ref())?;
    Ok(text.chars().count())
}

/// The number to write; `None` if the value is no number, or Excel would round it.
fn number(cells: &Cells<'_>, text: &str) -> Option<f64> {
    let fits = match cells {
        Cells::Float(_) | Cells::Double(_) => true,
        Cells::Byte(_) | Cells::Short(_) | Cells::Int(_) | Cells::Long(_) | Cells::Decimal(..) => {
            let digits = text.trim_matches(['-', '0', '.']);
            let whole = text
                .trim_start_matches('-')
                .split('.')
                .next()
                .unwrap_or_default();
            digits.bytes().filter(u8::is_ascii_digit).count() <= MAX_DIGITS
                || whole.len() + MIN_DECIMALS <= MAX_DIGITS
        }
        _ => false,
    };
    let number = fits.then(|| text.parse().ok()).flatten();
    number.filter(|number: &f64| number.is_finite())
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Read as _};

    use arrow_array::{
        Array, BooleanArray, Date32Array, Decimal128Array, Float64Array, Int64Array, StringArray,
        TimestampMicrosecondArray,
    };
    use arrow_schema::Field;
    use libra_proto::spark::DataType;
    use rust_xlsxwriter::Workbook;

    use super::*;

    /// The cells of the first column, as Excel reads them.
    fn written(values: &dyn Array) -> Vec<String> {
        let mut workbook = Workbook::new();
        let sheet = workbook.add_worksheet();
        let field = Field::new("c", values.data_type().clone(), true);
        let cells = Cells::new(&DataType::default(), &field, values);
        for (row, at) in (0..).zip(0..values.len()) {
            write_cell(sheet, (row, 0), &cells, at).unwrap();
        }
        let file = Cursor::new(workbook.save_to_buffer().unwrap());
        let mut files = zip::ZipArchive::new(file).unwrap();
        let mut text = |name| {
            let mut text = String::new();
            let mut file = files.by_name(name).unwrap();
            file.read_to_string(&mut text).unwrap();
            text
        };
        let sheet = text("xl/worksheets/sheet1.xml");
        let cells = sheet.split("<c ").skip(1);
        let cells = cells.map(|cell| {
            let (attributes, rest) = cell.split_once("<v>").unwrap();
            let value = rest.split("</v>").next().unwrap();
            match attributes.split("t=\"").nth(1) {
                Some(kind) => format!("{}:{value}", &kind[..1]),
                None => value.to_owned(),
            }
        });
        cells.collect()
    }

    #[test]
    fn a_value_is_a_number_if_excel_keeps_all_its_digits() {
        let values = Int64Array::from(vec![-5, 999_999_999_999_999, i64::MAX]);
        // `s` is a text.
        assert_eq!(written(&values), ["-5", "999999999999999", "s:0"]);
        let values = Decimal128Array::from(vec![150, 12_345_678_901_234_567]);
        let values = values.with_precision_and_scale(20, 2).unwrap();
        assert_eq!(written(&values), ["1.5", "s:0"]);
        let values =
            Decimal128Array::from(vec![1_500_000_000_000_000_000, 333_333_333_333_333_333]);
        let values = values.with_precision_and_scale(38, 18).unwrap();
        assert_eq!(written(&values), ["1.5", "0.3333333333333333"]);
        let values = Float64Array::from(vec![0.25, f64::NAN]);
        assert_eq!(written(&values), ["0.25", "s:0"]);
    }

    #[test]
    fn dates_outside_the_excel_range_are_written_as_text() {
        assert_eq!(
            written(&Date32Array::from(vec![0, -40_000])),
            ["25569", "s:0"]
        );
        let noon = TimestampMicrosecondArray::from(vec![43_200_000_000]);
        assert_eq!(written(&noon), ["25569.5"]);
    }

    #[test]
    fn text_is_never_written_as_a_formula() {
        let values = StringArray::from(vec![Some("=1+1"), None, Some("007")]);
        assert_eq!(written(&values), ["s:0", "s:1"]);
        assert_eq!(written(&BooleanArray::from(vec![true])), ["b:1"]);
    }

    #[test]
    fn a_text_is_written_whole_or_refused() {
        let texts = [
            "ä".repeat(MAX_TEXT),
            "x".repeat(MAX_TEXT + 1),
            "😀".repeat(MAX_TEXT / 2 + 1),
        ];
        let values = StringArray::from(texts.to_vec());
        let field = Field::new("c", values.data_type().clone(), true);
        let cells = Cells::new(&DataType::default(), &field, &values);
        let mut sheet = Worksheet::new();
        let widths = [0, 1, 2].map(|at| write_cell(&mut sheet, (0, 0), &cells, at).ok());
        assert_eq!(widths, [Some(MAX_TEXT), None, None]);
    }

    #[test]
    fn a_timestamp_has_the_day_of_the_session_time_zone() {
        // 2026-09-30T22:00:00Z. Excel's day 46296 is 2026-10-01.
        let in_zone = |zone: &str| {
            written(
                &TimestampMicrosecondArray::from(vec![1_790_805_600_000_000]).with_timezone(zone),
            )
        };
        assert_eq!(in_zone("Europe/Berlin"), ["46296"]);
        assert_eq!(in_zone("-10:00"), ["46295.5"]);
        assert_eq!(in_zone("Mars/Olympus"), ["s:0"]);
    }
}
