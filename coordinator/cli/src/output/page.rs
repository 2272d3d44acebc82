//! The text output of a command: lines, facts (name and value) and tables.
//!
//! PURE: values in, text out.

use super::grid::{grid, pairs};
use super::text::{TextStyle, without_control_characters};
use super::{Cell, Fields};

/// A part of a page.
#[derive(Debug, Clone)]
enum Block {
    Line(String),
    Facts(Vec<(String, Cell)>),
    Grid(Vec<Fields>, &'static str),
}

/// A complete text output. Blocks are separated by an empty line.
#[derive(Debug, Clone, Default)]
pub(crate) struct Page {
    blocks: Vec<Block>,
}

impl Page {
    /// Adds a sentence.
    pub(crate) fn line(self, text: impl Into<String>) -> Self {
        self.and(Block::Line(text.into()))
    }

    /// Inserts a sentence at the beginning.
    pub(super) fn prepend(mut self, text: &str) -> Self {
        self.blocks.insert(0, Block::Line(text.to_owned()));
        self
    }

    /// Adds names with their values, one pair per line.
    pub(crate) fn facts(self, facts: impl IntoIterator<Item = (impl Into<String>, Cell)>) -> Self {
        let facts = facts.into_iter().map(|(name, fact)| (name.into(), fact));
        self.and(Block::Facts(facts.collect()))
    }

    /// Adds a table. `none` is shown if there are no rows.
    pub(crate) fn grid(self, none: &'static str, rows: impl Iterator<Item = Fields>) -> Self {
        self.and(Block::Grid(rows.collect(), none))
    }

    fn and(mut self, block: Block) -> Self {
        self.blocks.push(block);
        self
    }

    pub(super) fn text(&self, style: TextStyle) -> String {
        let text = |block: &Block| match block {
            Block::Line(text) => without_control_characters(text),
            Block::Facts(facts) => pairs(facts, style),
            Block::Grid(rows, none) => grid(rows, none, style),
        };
        let mut blocks: Vec<String> = self.blocks.iter().map(text).collect();
        if let Some(rows) = style.rows {
            // The empty lines between the blocks count too.
            limit_rows(&mut blocks, (rows + 1).saturating_sub(self.blocks.len()));
        }
        blocks.join("\n\n")
    }
}

/// Shortens texts to at most `rows` lines in total. Long texts are cut first, so that each text stays visible.
fn limit_rows(texts: &mut [String], rows: usize) {
    let mut shortest_first: Vec<&mut String> = texts.iter_mut().collect();
    shortest_first.sort_by_key(|text| text.lines().count());
    let (mut left, mut others) = (rows, shortest_first.len());
    for text in shortest_first {
        // The remaining texts share equally the lines that the shorter texts did not use.
        *text = cut_lines(text, left / others);
        left -= text.lines().count();
        others -= 1;
    }
}

/// Cuts a text to `rows` lines. The last line then says how many are missing.
pub(super) fn cut_lines(text: &str, rows: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    if lines.len() <= rows {
        return text.to_owned();
    }
    let Some(kept) = rows.checked_sub(1) else {
        return String::new();
    };
    let more = format!("… {} more lines", lines.len() - kept);
    let kept = lines[..kept].iter().copied();
    kept.chain([more.as_str()]).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_rows_are_divided_fairly_between_sections() {
        let text = |lines: usize| vec!["line"; lines].join("\n");
        let lengths = |rows| {
            let mut texts = [text(5), text(50), text(20)];
            limit_rows(&mut texts, rows);
            texts.map(|text| text.lines().count())
        };
        assert_eq!(lengths(100), [5, 50, 20]);
        assert_eq!(lengths(30), [5, 13, 12]);
        assert_eq!(lengths(9), [3, 3, 3]);
        assert_eq!(lengths(1), [0, 1, 0]);
        assert_eq!(lengths(0), [0, 0, 0]);
    }

    #[test]
    fn truncated_text_ends_with_the_number_of_omitted_lines() {
        assert_eq!(cut_lines("0\n1\n2", 3), "0\n1\n2");
        assert_eq!(cut_lines("0\n1\n2\n3\n4", 3), "0\n1\n… 3 more lines");
        assert_eq!(cut_lines("0", 0), "");
    }
}
