//! Splits Spark's SQL into tokens, as far as needed to find out where a statement ends and what it does. Follows
//! `SqlBaseLexer.g4` of Spark 4.3. The tests in `tests/tests/real/sql.rs` compare the results with Spark's own parser.

mod blocks;
mod effects;
mod result_cache;
mod script;
mod session_changes;
pub mod unclassified;

pub use effects::{Effects, Output, SessionEffect, Steps, Writes, classify};
pub use result_cache::{is_connection_setup, may_name_table, query_hash};
pub use script::{Script, split};
pub use session_changes::session_change;

/// Keywords that auto-completion offers, separated by spaces.
pub const KEYWORDS: &str = "\
ALTER ANALYZE AND AS ASC BEGIN BETWEEN BY CACHE CASE CAST CREATE CROSS CURRENT_DATE \
CURRENT_TIMESTAMP DATABASE DATABASES DELETE DESC DESCRIBE DISTINCT DROP ELSE END EXCEPT \
EXISTS EXPLAIN FALSE FROM FULL FUNCTION FUNCTIONS GROUP HAVING IN INNER INSERT INTERSECT \
INTERVAL INTO IS JOIN LATERAL LEFT LIKE LIMIT MERGE NOT NULL OFFSET ON OR ORDER OUTER OVER \
OVERWRITE PARTITION REPLACE RIGHT SELECT SET SHOW TABLE TABLES TEMPORARY THEN TRUE UNION \
UPDATE USE USING VALUES VIEW VIEWS WHEN WHERE WINDOW WITH";

/// Keywords after which a new statement can begin in an SQL script.
pub const BEFORE_STATEMENTS: [&str; 7] =
    ["ATOMIC", "BEGIN", "DO", "ELSE", "LOOP", "REPEAT", "THEN"];

/// The byte order mark: a character that some Windows programs write at the beginning of a text file.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Quotes a name for SQL.
pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Whether `words` contains the word, in upper or lower case.
pub fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// The words of a statement, without comments, strings and quoted names.
pub(crate) fn words(sql: &str) -> impl Iterator<Item = &str> {
    let tokens = std::iter::successors(next_token(sql, 0), |it| next_token(sql, it.end));
    let words = tokens.filter(|token| token.kind == Kind::Word);
    words.map(|token| &sql[token.start..token.end])
}

/// The kind of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `;`
    Semicolon,
    /// A keyword, a name or a number.
    Word,
    /// A string or a quoted name.
    Quoted {
        /// Whether there is a closing quote.
        closed: bool,
    },
    /// A comment that is no hint.
    Comment {
        /// Whether the comment is closed.
        closed: bool,
    },
    /// `/*+`, the start of a hint. Normal tokens follow.
    HintStart,
    /// `*/`, the end of a hint.
    HintEnd,
    /// Any other character.
    Other,
}

/// A token, with its place in the text.
#[derive(Debug)]
pub struct Token {
    pub kind: Kind,
    /// Index of the token's first byte in the text.
    pub start: usize,
    /// Index after the token's last byte in the text.
    pub end: usize,
}

/// The next token from byte `from` on; `None` at the end of the text.
pub fn next_token(text: &str, from: usize) -> Option<Token> {
    let blank = |c: char| c.is_whitespace() || c == BYTE_ORDER_MARK;
    let start = from + text[from..].find(|c| !blank(c))?;
    let (kind, length) = token(&text[start..])?;
    Some(Token {
        kind,
        start,
        end: start + length,
    })
}

/// The kind and the length in bytes of the token at the beginning of the text; `None` for an empty text.
fn token(text: &str) -> Option<(Kind, usize)> {
    let first = text.chars().next()?;
    let token = match first {
        ';' => (Kind::Semicolon, 1),
        '\'' | '"' => quoted_token(text, 0, first, Escapes::Backslash),
        '`' => quoted_token(text, 0, first, Escapes::None),
        'r' | 'R' if text[1..].starts_with(['\'', '"']) => {
            let quote = if text[1..].starts_with('"') {
                '"'
            } else {
                '\''
            };
            quoted_token(text, 1, quote, Escapes::None)
        }
        '$' => dollar_quoted(text).unwrap_or((Kind::Other, 1)),
        '-' if text.starts_with("--") => (Kind::Comment { closed: true }, line_comment(text)),
        '/' if text.starts_with("/*+") => (Kind::HintStart, 3),
        '/' if text.starts_with("/*") => bracketed_comment(text),
        '*' if text.starts_with("*/") => (Kind::HintEnd, 2),
        c if is_word(c) => (Kind::Word, word(text)),
        c => (Kind::Other, c.len_utf8()),
    };
    Some(token)
}

fn is_word(c: char) -> bool {
    c.is_alphabetic() || c.is_ascii_digit() || c == '_'
}

/// The length in bytes of a word, or of a path such as `file://a--b`, in which `--` begins no comment.
fn word(text: &str) -> usize {
    let length = text.find(|c| !is_word(c)).unwrap_or(text.len());
    let (scheme, rest) = text.split_at(length);
    let Some(path) = rest.strip_prefix("://") else {
        return length;
    };
    let in_path = |c: char| is_word(c) || "/-.?=&#%".contains(c);
    let path = path.find(|c| !in_path(c)).unwrap_or(path.len());
    if path > 0 && scheme.chars().all(char::is_alphabetic) {
        length + "://".len() + path
    } else {
        length
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Escapes {
    Backslash,
    None,
}

/// Reads a string or a quoted name. The opening quote is at byte `from`. Returns the kind, and the index after the
/// closing quote. A doubled quote counts as the end of one string and the start of the next, which makes no difference
/// for the end of the statement.
fn quoted_token(text: &str, from: usize, quote: char, escapes: Escapes) -> (Kind, usize) {
    let mut chars = text[from..].char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == '\\' && escapes == Escapes::Backslash {
            chars.next();
        } else if c == quote {
            return (Kind::Quoted { closed: true }, from + at + 1);
        }
    }
    (Kind::Quoted { closed: false }, text.len())
}

/// Reads a string such as `$$…$$` or `$tag$…$tag$`, and returns its kind and length. `None` if the text does not begin
/// with such a string.
fn dollar_quoted(text: &str) -> Option<(Kind, usize)> {
    let letters = text[1..].find(|c: char| !c.is_ascii_alphabetic())?;
    let after_tag = text[1 + letters..].strip_prefix('$')?;
    let tag = &text[..text.len() - after_tag.len()];
    let end = after_tag.find(tag);
    Some(match end {
        Some(end) => (Kind::Quoted { closed: true }, end + 2 * tag.len()),
        None => (Kind::Quoted { closed: false }, text.len()),
    })
}

/// The length of a comment that begins with `--`. It ends with the line, except after a backslash: then the comment
/// continues on the next line.
fn line_comment(text: &str) -> usize {
    let mut at = 0;
    while let Some(found) = text[at..].find(['\r', '\n']) {
        at += found;
        if !text[..at].ends_with('\\') || text[at..].starts_with('\r') {
            return at;
        }
        at += 1;
    }
    text.len()
}

/// Reads a comment between `/*` and `*/`, and returns its kind and length. Such comments can be nested. A hint inside
/// a comment does not count as a nested comment.
fn bracketed_comment(text: &str) -> (Kind, usize) {
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(found) = text[at..].find(['*', '/']) {
        at += found;
        let rest = &text[at..];
        if rest.starts_with("/*") && !rest.starts_with("/*+") {
            depth += 1;
            at += 2;
        } else if rest.starts_with("*/") {
            depth -= 1;
            at += 2;
            if depth == 0 {
                return (Kind::Comment { closed: true }, at);
            }
        } else {
            at += 1;
        }
    }
    (Kind::Comment { closed: false }, text.len())
}
