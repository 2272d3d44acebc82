//! Splits a text into statements at its semicolons, except those in strings, quoted names, comments, hints, and
//! BEGIN … END.
//!
//! **Invariant:** each statement is sent as it was written. Only Spark checks its syntax.

use super::blocks::Blocks;
use super::{BYTE_ORDER_MARK, Kind, is_one_of, next_token};

/// The statements of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// Complete statements, without their semicolons. Statements that consist only of comments and spaces are left
    /// out.
    pub statements: Vec<String>,
    /// The unfinished statement after the last semicolon: code, or an unclosed string, comment or BEGIN. `None` if
    /// there are only spaces or closed comments.
    pub rest: Option<String>,
}

impl Script {
    /// All statements. The last one needs no semicolon.
    pub fn all(self) -> Vec<String> {
        let mut statements = self.statements;
        statements.extend(self.rest);
        statements
    }
}

/// Splits a text into its statements.
pub fn split(text: &str) -> Script {
    let mut script = Script {
        statements: Vec::new(),
        rest: None,
    };
    let mut current = Current::default();
    let mut start = 0;
    let mut at = 0;
    while let Some(mut token) = next_token(text, at) {
        if current.begins_with_apostrophe(&text[token.start..], token.start == at) {
            token.kind = Kind::Other;
            token.end = token.start + 1;
        }
        at = token.end;
        if token.kind == Kind::Semicolon && current.ends_at_semicolon() {
            if current.has_code {
                script.statements.push(trimmed(&text[start..token.start]));
            }
            start = token.end;
            current = Current::default();
        } else {
            current.take(&token.kind, &text[token.start..token.end]);
        }
    }
    if current.has_code || current.is_open {
        script.rest = Some(trimmed(&text[start..]));
    }
    script
}

/// Removes spaces around a statement, and the byte order mark at the beginning of a file, which Spark does not
/// accept.
fn trimmed(statement: &str) -> String {
    let blank = |c: char| c.is_whitespace() || c == BYTE_ORDER_MARK;
    statement.trim_matches(blank).to_owned()
}

/// State of the statement that is being read.
#[derive(Debug, Default)]
struct Current {
    has_code: bool,
    /// The statement so far ends with a string or a comment that is not closed.
    is_open: bool,
    in_hint: bool,
    blocks: Blocks,
    text: FreeText,
    /// The previous token was a word.
    after_word: bool,
}

/// Whether a statement ends in free text instead of SQL, as in `SET note=it's`.
#[derive(Debug, Default, PartialEq, Eq)]
enum FreeText {
    #[default]
    Unknown,
    /// After SET. Free text follows, unless the next word is VAR or VARIABLE: then an SQL expression follows.
    AfterSet,
    Yes,
    No,
}

impl FreeText {
    fn after(&self, word: &str) -> Self {
        let is = |names: &[&str]| is_one_of(word, names);
        match self {
            Self::Unknown if is(&["SET"]) => Self::AfterSet,
            Self::Unknown if is(&["ADD", "LIST"]) => Self::Yes,
            Self::AfterSet if !is(&["VAR", "VARIABLE"]) => Self::Yes,
            Self::Yes => Self::Yes,
            Self::Unknown | Self::AfterSet | Self::No => Self::No,
        }
    }
}

impl Current {
    fn ends_at_semicolon(&self) -> bool {
        !self.in_hint && self.blocks.are_closed()
    }

    /// Whether `rest` begins with an apostrophe, not with the opening quote of a string. Apostrophes occur only in
    /// free text, directly after a word. `follows_at_once`: whether there is no space before `rest`.
    fn begins_with_apostrophe(&self, rest: &str, follows_at_once: bool) -> bool {
        let is_behind_word = self.after_word && follows_at_once;
        self.text == FreeText::Yes && is_behind_word && rest.starts_with(['\'', '"'])
    }

    fn take(&mut self, kind: &Kind, text: &str) {
        match kind {
            Kind::Comment { closed } => {
                self.is_open |= !closed;
                self.after_word = false;
                return;
            }
            Kind::Quoted { closed } => self.is_open |= !closed,
            Kind::HintStart => self.in_hint = true,
            Kind::HintEnd => self.in_hint = false,
            Kind::Semicolon | Kind::Word | Kind::Other => {}
        }
        self.has_code = true;
        self.after_word = *kind == Kind::Word;
        if self.after_word || self.text == FreeText::Unknown {
            self.text = self.text.after(text);
        }
        self.blocks.take(kind, text);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_script_is_split_only_at_top_level_semicolons() {
        let cases: &[(&str, &[&str], Option<&str>)] = &[
            ("", &[], None),
            (" ;; ; ", &[], None),
            ("-- only a comment\n;", &[], None),
            ("-- only a comment", &[], None),
            ("SELECT 1", &[], Some("SELECT 1")),
            ("SELECT 1;", &["SELECT 1"], None),
            ("SELECT 1; SELECT 2 ", &["SELECT 1"], Some("SELECT 2")),
            ("SELECT ';';x", &["SELECT ';'"], Some("x")),
            (r"SELECT 'it\';s';x", &[r"SELECT 'it\';s'"], Some("x")),
            ("SELECT 'a'';b';x", &["SELECT 'a'';b'"], Some("x")),
            (
                "SELECT \";\", `;`, `a``;`;",
                &["SELECT \";\", `;`, `a``;`"],
                None,
            ),
            ("SELECT 1 -- ; no\n+ 1;", &["SELECT 1 -- ; no\n+ 1"], None),
            (
                "SELECT /* ; /* ; */ ; */ 1;",
                &["SELECT /* ; /* ; */ ; */ 1"],
                None,
            ),
            ("SELECT 'open;", &[], Some("SELECT 'open;")),
            ("/* open ;", &[], Some("/* open ;")),
            ("SELECT 1 / 2 * 3; é", &["SELECT 1 / 2 * 3"], Some("é")),
            (
                "BEGIN SELECT 1; SELECT 2; END; x",
                &["BEGIN SELECT 1; SELECT 2; END"],
                Some("x"),
            ),
            ("begin select 1;", &[], Some("begin select 1;")),
            (
                "l: BEGIN SELECT 1; END l; x",
                &["l: BEGIN SELECT 1; END l"],
                Some("x"),
            ),
            (
                "BEGIN IF true THEN SELECT 1; END IF; BEGIN SELECT 2; END; END; x",
                &["BEGIN IF true THEN SELECT 1; END IF; BEGIN SELECT 2; END; END"],
                Some("x"),
            ),
            (
                "BEGIN SELECT CASE WHEN a THEN 1 END; CASE x WHEN 1 THEN SELECT 1; END CASE; END; x",
                &[
                    "BEGIN SELECT CASE WHEN a THEN 1 END; CASE x WHEN 1 THEN SELECT 1; END CASE; END",
                ],
                Some("x"),
            ),
            (
                "SELECT CASE WHEN a THEN 1 END; x",
                &["SELECT CASE WHEN a THEN 1 END"],
                Some("x"),
            ),
            ("SELECT begin; x", &["SELECT begin"], Some("x")),
            (r"SELECT r'C:\in\';x", &[r"SELECT r'C:\in\'"], Some("x")),
            (
                r#"SELECT R"\", ar'\';'"#,
                &[],
                Some(r#"SELECT R"\", ar'\';'"#),
            ),
            (
                "SELECT $$;'$$, $a$;$$;$a$; x",
                &["SELECT $$;'$$, $a$;$$;$a$"],
                Some("x"),
            ),
            ("SELECT $a; $é; $$;", &["SELECT $a", "$é"], Some("$$;")),
            ("SELECT 1 -- \\\n;\n; x", &["SELECT 1 -- \\\n;"], Some("x")),
            ("SELECT 1 -- \\\r\n; x", &["SELECT 1 -- \\"], Some("x")),
            ("SELECT 1 -- ;\r; x", &["SELECT 1 -- ;"], Some("x")),
            (
                "SELECT /*+ A(';') ; */ 1; x",
                &["SELECT /*+ A(';') ; */ 1"],
                Some("x"),
            ),
            (
                "SELECT /* /*+ ; */ 1; x",
                &["SELECT /* /*+ ; */ 1"],
                Some("x"),
            ),
            (
                "SELECT /*+ a; DROP TABLE t;",
                &[],
                Some("SELECT /*+ a; DROP TABLE t;"),
            ),
            ("SET note=it's; x", &["SET note=it's"], Some("x")),
            (
                "set a.b = 5'10\"; SELECT ';'; ADD FILE /tmp/ann's.txt; x",
                &["set a.b = 5'10\"", "SELECT ';'", "ADD FILE /tmp/ann's.txt"],
                Some("x"),
            ),
            ("SET note='a;b'; x", &["SET note='a;b'"], Some("x")),
            (
                "SET VAR d = date'2026;'; x",
                &["SET VAR d = date'2026;'"],
                Some("x"),
            ),
            ("SELECT date'2026;'; x", &["SELECT date'2026;'"], Some("x")),
            (
                "LIST JAR file://a--b; x",
                &["LIST JAR file://a--b"],
                Some("x"),
            ),
            ("LIST JAR s3://a--b; x", &[], Some("LIST JAR s3://a--b; x")),
            (
                "\u{feff}SELECT 1;\r\n\u{feff}x\u{a0}",
                &["SELECT 1"],
                Some("x"),
            ),
            (
                "BEGIN SELECT end, t.case, 1 AS end FROM t; END; x",
                &["BEGIN SELECT end, t.case, 1 AS end FROM t; END"],
                Some("x"),
            ),
            (
                "BEGIN l: WHILE a DO REPEAT SELECT 1; UNTIL CASE b WHEN 1 THEN c END END REPEAT; \
                 END WHILE l; FOR r AS SELECT 1 DO LEAVE l; END FOR; LOOP SELECT 2; END LOOP; END; x",
                &[
                    "BEGIN l: WHILE a DO REPEAT SELECT 1; UNTIL CASE b WHEN 1 THEN c END END REPEAT; \
                     END WHILE l; FOR r AS SELECT 1 DO LEAVE l; END FOR; LOOP SELECT 2; END LOOP; END",
                ],
                Some("x"),
            ),
            (
                "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN SELECT 1; END; \
                 IF if(a, b, c) THEN SELECT substring(CASE d WHEN 1 THEN 2 END FOR 3); END IF; END; x",
                &[
                    "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN SELECT 1; END; \
                     IF if(a, b, c) THEN SELECT substring(CASE d WHEN 1 THEN 2 END FOR 3); END IF; END",
                ],
                Some("x"),
            ),
        ];
        for (text, statements, rest) in cases {
            let script = split(text);
            assert_eq!(script.statements, *statements, "{text}");
            assert_eq!(script.rest.as_deref(), *rest, "{text}");
        }
        assert_eq!(split("a; b").all(), ["a", "b"]);
    }

    proptest! {
        #[test]
        fn splitting_arbitrary_text_neither_panics_nor_adds_bytes(text in "[-ar$:+/*;'\"`\\\\ \r\nBEGINDé]{0,60}") {
            let kept: usize = split(&text).all().iter().map(String::len).sum();
            prop_assert!(kept <= text.len());
        }
    }
}
