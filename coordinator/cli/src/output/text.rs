//! Helpers for all text output: the terminal's size, and a filter for characters that move the cursor.

/// Size and abilities of the output device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TextStyle {
    /// Width of the terminal. `None` = not a terminal: nothing is cut.
    pub(crate) columns: Option<u16>,
    /// Maximum number of lines; `None` = no limit.
    pub(crate) rows: Option<usize>,
    pub(crate) colours: bool,
}

/// Replaces control characters with spaces, except for line breaks and tabs, so that the text cannot move the cursor.
pub(crate) fn without_control_characters(text: &str) -> String {
    let visible = |c: char| match c {
        '\n' | '\t' => c,
        c if c.is_control() => ' ',
        c => c,
    };
    text.chars().map(visible).collect()
}
