//! Unpacks an Excel workbook to its cells, which the plug-in reads like the fields of a CSV file.
//!
//! The cells are lines of JSON. The first is the list of the sheets' names, hidden sheets last. Each sheet then has a
//! line with its name, and one for each row that is not empty: `[ROW, COLUMN, VALUE, COLUMN, VALUE, …]`. Rows count
//! from 1, and columns from 0. A value is a number, a boolean, a text, `{"time": "2026-03-01 10:00:00"}`, or `null` for a
//! formula whose result is not stored.
//!
//! **Invariant:** nothing is parsed before the unpacked length of each part is known to be within the limits.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Write};

use calamine::{DataRef, ExcelDateTime, Reader as _, SheetType, SheetVisible, Xlsx, XlsxError};
use chrono::NaiveTime;
use serde_json::json;
use thiserror::Error;
use zip::ZipArchive;
use zip::result::ZipError;

/// Maximum unpacked length of a workbook, and maximum length of its cells.
const MAX_BYTES: u64 = 512 << 20;
/// Maximum unpacked length of the parts that calamine keeps in memory. A text there takes up to five times its length.
const MAX_KEPT_BYTES: u64 = 64 << 20;
/// The ends of the names of these parts.
const KEPT_PARTS: [&str; 4] = ["sharedstrings.xml", "styles.xml", "workbook.xml", ".rels"];

/// Why a workbook cannot be unpacked. Each message continues a sentence whose subject is the file.
#[derive(Debug, Error)]
pub enum WorkbookError {
    #[error("unpacks to more than {} MiB. Save the sheet as CSV UTF-8, and load that", MAX_BYTES >> 20)]
    TooLarge,
    #[error("has more than {} MiB of texts and styles. Save the sheet as CSV UTF-8, and load that", MAX_KEPT_BYTES >> 20)]
    TooManyTexts,
    #[error(
        "is no valid Excel workbook ({0}). Save it as .xlsx without a password, or as CSV UTF-8"
    )]
    Invalid(String),
    #[error("cannot be stored")]
    Io(#[from] io::Error),
}

impl From<ZipError> for WorkbookError {
    fn from(error: ZipError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<XlsxError> for WorkbookError {
    fn from(error: XlsxError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// Writes the cells of all worksheets. Blocks.
pub(super) fn unpack(file: &File, out: &mut impl Write) -> Result<(), WorkbookError> {
    check_lengths(file)?;
    let mut workbook = Xlsx::new(BufReader::new(file))?;
    let mut sheets = workbook.sheets_metadata().to_vec();
    sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
    sheets.sort_by_key(|sheet| sheet.visible != SheetVisible::Visible);
    let names: Vec<_> = sheets.into_iter().map(|sheet| sheet.name).collect();
    write!(out, "{}", json!(names))?;
    let (mut length, mut text) = (0, Vec::new());
    for name in &names {
        write!(out, "\n{}", json!(name))?;
        let mut cells = workbook.worksheet_cells_reader(name)?;
        let mut last = None;
        while let Some(cell) = cells.next_cell_with_formula_metadata()? {
            if cell.value == DataRef::Empty && cell.formula.is_none() {
                continue;
            }
            let (row, column) = cell.pos;
            text.clear();
            match last.replace(cell.pos) {
                Some(last) if last >= cell.pos => {
                    return Err(WorkbookError::Invalid(
                        "its cells are not in order".to_owned(),
                    ));
                }
                Some((last_row, _)) if last_row == row => {}
                Some(_) => write!(text, "]\n[{}", u64::from(row) + 1)?,
                None => write!(text, "\n[{}", u64::from(row) + 1)?,
            }
            write!(text, ",{column},")?;
            write_value(&mut text, &cell.value)?;
            // Any number of cells can refer to one long text.
            length += text.len() as u64;
            if length > MAX_BYTES {
                return Err(WorkbookError::TooLarge);
            }
            out.write_all(&text)?;
        }
        if last.is_some() {
            out.write_all(b"]")?;
        }
    }
    Ok(out.flush()?)
}

/// The directory of the archive refuses an honest workbook at once. It can be wrong, so each part is then measured.
fn check_lengths(file: &File) -> Result<(), WorkbookError> {
    let mut archive = ZipArchive::new(BufReader::new(file))?;
    let (mut all, mut kept) = (0_u64, 0_u64);
    for index in 0..archive.len() {
        let part = archive.by_index_raw(index)?;
        let name = part.name_raw().to_ascii_lowercase();
        all = all.saturating_add(part.size());
        if KEPT_PARTS.iter().any(|end| name.ends_with(end.as_bytes())) {
            kept = kept.saturating_add(part.size());
        }
    }
    if all > MAX_BYTES {
        return Err(WorkbookError::TooLarge);
    } else if kept > MAX_KEPT_BYTES {
        return Err(WorkbookError::TooManyTexts);
    }
    for index in 0..archive.len() {
        let part = archive.by_index(index)?;
        let stated = part.size();
        let found = io::copy(&mut part.take(stated + 1), &mut io::sink());
        if found.map_err(ZipError::from)? != stated {
            return Err(WorkbookError::Invalid(
                "a part has not its stated length".to_owned(),
            ));
        }
    }
    Ok(())
}

fn write_value(out: &mut Vec<u8>, value: &DataRef<'_>) -> io::Result<()> {
    let value = match value {
        // JSON's writer would give an integer a fraction.
        DataRef::Float(number) if number.fract() == 0.0 && number.abs() < 1e18 => {
            json!(*number as i64)
        }
        DataRef::Float(number) if number.is_finite() => json!(number),
        DataRef::Float(number) => json!(number.to_string()),
        DataRef::Int(number) => json!(number),
        DataRef::Bool(it) => json!(it),
        DataRef::SharedString(text) => return Ok(serde_json::to_writer(out, text)?),
        DataRef::String(text) | DataRef::DurationIso(text) => json!(text),
        DataRef::Error(error) => json!(error.to_string()),
        DataRef::DateTime(time) => {
            text_of(time).map_or(json!(time.as_f64()), |it| json!({ "time": it }))
        }
        DataRef::DateTimeIso(time) => json!({ "time": time }),
        DataRef::Empty => json!(null),
    };
    Ok(serde_json::to_writer(out, &value)?)
}

/// A date, a timestamp, or hours for a duration and a time of day. Excel has milliseconds. `None` for a number that is
/// no date of Excel, whatever its format says.
fn text_of(time: &ExcelDateTime) -> Option<String> {
    const DAYS_TO_YEAR_10000: f64 = 2_958_466.0;
    let days = time.as_f64();
    if time.is_duration() && days.abs() < DAYS_TO_YEAR_10000 || (0.0..1.0).contains(&days) {
        let ms = time.as_duration()?.num_milliseconds().abs();
        let sign = if days < 0.0 { "-" } else { "" };
        let (hours, minutes, seconds) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
        let text = format!(
            "{sign}{hours:02}:{minutes:02}:{seconds:02}.{:03}",
            ms % 1_000
        );
        return Some(text.trim_end_matches(".000").to_owned());
    } else if !(1.0..DAYS_TO_YEAR_10000).contains(&days) {
        return None;
    }
    let time = time.as_datetime()?;
    Some(if time.time() == NaiveTime::MIN {
        time.date().to_string()
    } else {
        time.to_string()
    })
}

#[cfg(test)]
mod tests {
    use rust_xlsxwriter::{Format, Workbook};
    use zip::ZipWriter;
    use zip::write::SimpleFileOptions;

    use super::*;

    fn cells_of(content: &[u8]) -> Result<String, WorkbookError> {
        let (mut file, mut cells) = (tempfile::tempfile()?, Vec::new());
        file.write_all(content)?;
        unpack(&file, &mut cells)?;
        Ok(String::from_utf8(cells).unwrap())
    }

    #[test]
    fn each_cell_keeps_its_value_and_its_place() {
        let mut workbook = Workbook::new();
        workbook
            .add_worksheet()
            .set_name("old")
            .unwrap()
            .set_hidden(true);
        let sheet = workbook.add_worksheet().set_active(true);
        sheet.write(1, 1, "01067 \"a\"\n").unwrap();
        sheet.write(1, 3, true).unwrap();
        let cells = [
            (1001.0, "0.00"),
            (0.1 + 0.2, "0%"),
            (46_095.0, "dd.mm.yyyy"),
            (46_095.437_5, "m/d/yy h:mm"),
            (0.437_5, "h:mm"),
            (1.5, "[h]:mm"),
            (1e300, "m/d/yy"),
        ];
        for (column, (number, format)) in (0..).zip(cells) {
            let format = Format::new().set_num_format(format);
            sheet.write_with_format(4, column, number, &format).unwrap();
        }
        let cells = cells_of(&workbook.save_to_buffer().unwrap()).unwrap();
        let expected = r#"["Sheet2","old"]
"Sheet2"
[2,1,"01067 \"a\"\n",3,true]
[5,0,1001,1,0.30000000000000004,2,{"time":"2026-03-14"},3,{"time":"2026-03-14 10:30:00"},4,{"time":"10:30:00"},5,{"time":"36:00:00"},6,1e+300]
"old""#;
        assert_eq!(cells, expected);
    }

    #[test]
    fn a_workbook_is_refused_by_its_stated_or_its_true_length() {
        let stating = |name: &str, length: u32| {
            let mut archive = ZipWriter::new(io::Cursor::new(Vec::new()));
            archive
                .start_file(name, SimpleFileOptions::default())
                .unwrap();
            archive.write_all(&[b' '; 10_000]).unwrap();
            let mut bytes = archive.finish().unwrap().into_inner();
            let entry = bytes.windows(4).position(|it| it == b"PK\x01\x02").unwrap();
            bytes[entry + 24..entry + 28].copy_from_slice(&length.to_le_bytes());
            cells_of(&bytes).unwrap_err().to_string()
        };
        assert!(stating("xl/worksheets/sheet1.xml", 513 << 20).contains("more than 512 MiB"));
        assert!(stating("xl/sharedStrings.xml", 65 << 20).contains("more than 64 MiB"));
        let understated = stating("xl/sharedStrings.xml", 100);
        assert!(
            understated.contains("length") || understated.contains("size"),
            "{understated}"
        );
        assert!(matches!(
            cells_of(b"a,b\n1,2"),
            Err(WorkbookError::Invalid(_))
        ));
    }
}
