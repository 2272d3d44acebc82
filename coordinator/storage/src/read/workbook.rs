//! Writes a whole result as an Excel workbook (XLSX).

use std::fs::File;
use std::io::Seek as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rust_xlsxwriter::{Format, Workbook, XlsxError};

use super::cursor::Cursor;
use super::{ReadError, ResultReader, Sealed, rows};
use crate::render;

/// Maximum number of rows in a sheet, without the row for the names of the columns.
pub const MAX_SHEET_ROWS: u64 = 1_048_575;
/// Maximum total size of the values, in bytes. Limits the time and the disk space that one workbook takes.
const MAX_SHEET_BYTES: usize = 256 << 20;
/// The narrowest and the widest column, in characters.
const WIDTHS: (usize, usize) = (8, 60);

impl ResultReader {
    /// Writes the result to an unnamed file in `directory`. Returns the open file, positioned at its start.
    ///
    /// # Errors
    /// If the result cannot be read or is too large, or the file cannot be written.
    pub async fn workbook(&self, directory: PathBuf) -> Result<File, ReadError> {
        let sealed = Arc::clone(&self.inner);
        self.run(move || write(&sealed, &directory)).await
    }
}

fn write(sealed: &Arc<Sealed>, directory: &Path) -> Result<File, ReadError> {
    let failed = |error: XlsxError| sealed.io(error);
    let refused = |cause: String| ReadError::ExceedsFormat {
        job: sealed.job,
        cause,
    };
    if sealed.rows > MAX_SHEET_ROWS {
        let rows = sealed.rows;
        return Err(refused(format!(
            "the result has {rows} rows, but an Excel sheet holds at most {MAX_SHEET_ROWS}"
        )));
    }
    let mut widths: Vec<_> = sealed
        .columns
        .iter()
        .map(|it| it.name.chars().count())
        .collect();
    let mut workbook = Workbook::new();
    workbook.set_tempdir(directory).map_err(failed)?;
    let sheet = workbook
        .add_worksheet_with_constant_memory()
        .map_err(failed)?;
    let bold = Format::new().set_bold();
    for (column, named) in (0..).zip(&sealed.columns) {
        let written = sheet.write_string_with_format(0, column, &named.name, &bold);
        written.map_err(failed)?;
    }
    sheet.set_freeze_panes(1, 0).map_err(failed)?;
    let mut cursor = Cursor::start(sealed);
    let mut bytes = 0;
    while let Some(stored) = cursor.next()? {
        let end = stored.first + stored.valid_rows;
        for (first, batch) in rows::decode(sealed, &stored)? {
            let columns = batch.columns().iter();
            let sizes = columns.filter_map(|it| it.to_data().get_slice_memory_size().ok());
            bytes += sizes.sum::<usize>();
            if bytes > MAX_SHEET_BYTES {
                return Err(refused("the result is too large for Excel".to_owned()));
            }
            let cells = sealed.cells(&batch)?;
            for (at, row) in (first..end).enumerate().take(batch.num_rows()) {
                let row = u32::try_from(row + 1).unwrap_or(u32::MAX);
                for (column, cells) in (0..).zip(&cells) {
                    let width = render::write_cell(sheet, (row, column), cells, at).map_err(|error| match error {
                        XlsxError::MaxStringLengthExceeded => refused(format!(
                            "`{}` in row {row} is longer than the 32,767 characters that an Excel cell holds",
                            sealed.columns[usize::from(column)].name
                        )),
                        error => failed(error),
                    })?;
                    let widest = &mut widths[usize::from(column)];
                    *widest = width.max(*widest);
                }
            }
        }
    }
    for (column, width) in (0..).zip(widths) {
        let width = u8::try_from(width.clamp(WIDTHS.0, WIDTHS.1) + 2).unwrap_or(u8::MAX);
        sheet.set_column_width(column, width).map_err(failed)?;
    }
    let mut file = tempfile::tempfile_in(directory).map_err(|error| sealed.io(error))?;
    workbook.save_to_writer(&mut file).map_err(failed)?;
    file.rewind().map_err(|error| sealed.io(error))?;
    Ok(file)
}
