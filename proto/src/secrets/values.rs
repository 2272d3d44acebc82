//! Removes the values from a statement's SQL text, for the audit log.

use std::ops::Range;

use super::text::redact;
use crate::sql;

/// Returns the statement's text with `?` in place of each value, and without comments. Values are strings, numbers,
/// and the unquoted text after `SET name =` and `ADD JAR`.
pub fn without_values(code: &str) -> String {
    let code = &*redact(code);
    let mut text = String::with_capacity(code.len());
    let mut from = 0;
    let mut starts = true;
    while let Some(token) = sql::next_token(code, from) {
        let (start, end) = (token.start, token.end);
        let word = &code[start..end];
        let is_number = word.starts_with(|c: char| c.is_ascii_digit());
        text.push_str(&code[from..start]);
        if starts && let Some(value) = plain_value(code, start) {
            text.push_str(&code[start..value.start]);
            text.push('?');
            from = value.end;
            continue;
        }
        match token.kind {
            sql::Kind::Quoted { .. } if word.starts_with('`') => text.push_str(word),
            sql::Kind::Quoted { .. } => text.push('?'),
            sql::Kind::Word if is_number => text.push('?'),
            sql::Kind::Comment { .. } => {}
            _ => text.push_str(word),
        }
        let is_comment = matches!(token.kind, sql::Kind::Comment { .. });
        starts = (starts && is_comment)
            || matches!(word, ";" | ":")
            || sql::is_one_of(word, &sql::BEFORE_STATEMENTS);
        from = end;
    }
    text.push_str(&code[from..]);
    text
}

/// Finds the unquoted value in a SET or ADD statement that begins at `start`, and returns its position in `code`. The
/// value ends with the statement. `None` if the statement is neither SET nor ADD, or has no value.
fn plain_value(code: &str, start: usize) -> Option<Range<usize>> {
    let mut words = code[start..].split_whitespace();
    let (first, second) = (words.next()?, words.next()?);
    let is_set = first.eq_ignore_ascii_case("SET");
    let files = ["ARCHIVE", "ARCHIVES", "FILE", "FILES", "JAR", "JARS"];
    let is_file = first.eq_ignore_ascii_case("ADD") && sql::is_one_of(second, &files);
    if !is_set && !is_file {
        return None;
    }
    let (mut at, mut end) = (start, code.len());
    while let Some(token) = sql::next_token(code, at) {
        if token.kind == sql::Kind::Semicolon {
            end = token.start;
            break;
        }
        at = token.end;
    }
    let statement = &code[start..end];
    let before = if is_set {
        statement.find('=')? + 1
    } else {
        statement.find(second)? + second.len()
    };
    let value = statement[before..].trim_start();
    let from = end - value.len();
    let value = from..from + value.trim_end().len();
    (!value.is_empty()).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literal_values_are_replaced_with_placeholders() {
        for (code, expected) in [
            (
                "SELECT * FROM t WHERE name = 'Ann' AND id > 42",
                "SELECT * FROM t WHERE name = ? AND id > ?",
            ),
            (
                "SELECT `a b`, \"x\", r'y' -- z\nFROM t2",
                "SELECT `a b`, ?, ? \nFROM t2",
            ),
            ("SELECT 'open", "SELECT ?"),
            ("", ""),
            ("SET my.name=Ann", "SET my.name=?"),
            (
                "set my.name = Ann B -- x\n; SELECT a",
                "set my.name = ?\n; SELECT a",
            ),
            (
                "BEGIN SET a=b; IF c THEN SET d=e; END IF; END",
                "BEGIN SET a=?; IF c THEN SET d=?; END IF; END",
            ),
            ("SET my.name", "SET my.name"),
            ("/* x */ ADD JAR /home/ann/a.jar", " ADD JAR ?"),
            (
                "UPDATE t SET a = b WHERE c = 1",
                "UPDATE t SET a = b WHERE c = ?",
            ),
            (
                "CREATE TABLE t USING jdbc OPTIONS (password hunter)",
                "CREATE TABLE t USING jdbc OPTIONS (password *********(redacted))",
            ),
        ] {
            assert_eq!(without_values(code), expected);
        }
    }
}
