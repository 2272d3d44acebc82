//! Determines from the text of a statement what it can do: to tables, to its Spark session, and for its client.
//!
//! **Invariant:** in doubt, a statement can do anything. `apply` never calls [`classify`], and gets the answer in the
//! command instead. So a better answer needs no feature level.

use super::{Kind, is_one_of, is_word, next_token};
use crate::registry::SqlEffects;

/// What a statement can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Effects {
    pub output: Output,
    pub writes: Writes,
    pub session: SessionEffect,
    pub steps: Steps,
}

/// What a statement returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// The rows of a query, which can be a subquery.
    Query,
    /// A list, for example of tables. The statement changes nothing, but cannot be a subquery.
    Listing,
    /// At most the number of changed rows, or a repetition of its input.
    Count,
    /// It may return rows, whose columns are unknown until it has run.
    Unknown,
}

/// What a statement can do to tables, files and the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writes {
    Nothing,
    /// It writes rows in Spark jobs and commits them at the end. If it is stopped earlier, it has written nothing.
    Rows,
    /// Like [`Self::Rows`], but it may also delete whole files without a job.
    Deletion,
    /// Anything else: DDL, scripts, writes in several steps, and unknown statements. It may take effect in part. For
    /// example, an overwrite deletes the old rows before it writes.
    Anything,
}

/// What a statement can do to the state of its Spark session: the current schema, settings, temporary views, variables,
/// functions, caches and added files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionEffect {
    Unchanged,
    /// It adds nothing. But the object that it alters or drops may be a temporary one.
    MayAlter,
    /// Its purpose is to change the session.
    Changes,
    Unknown,
}

/// At which times a statement can take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Steps {
    /// Only after Spark has analyzed all of it.
    One,
    /// Also during the analysis, where `WITH SCHEMA EVOLUTION` alters the table.
    AlsoInAnalysis,
    /// It can run other statements, one after the other.
    Script,
    /// Like a script, once Spark has found the procedure.
    Procedure,
}

impl Effects {
    pub const QUERY: Self = Self {
        output: Output::Query,
        writes: Writes::Nothing,
        session: SessionEffect::Unchanged,
        steps: Steps::One,
    };
    pub const UNKNOWN: Self = Self {
        output: Output::Unknown,
        writes: Writes::Anything,
        session: SessionEffect::Unknown,
        steps: Steps::One,
    };
    const SCRIPT: Self = Self {
        steps: Steps::Script,
        ..Self::UNKNOWN
    };

    /// Whether the statement certainly changes nothing, so that it can run twice.
    pub fn only_reads(self) -> bool {
        matches!(self.output, Output::Query | Output::Listing)
            && !self.can_write()
            && !self.may_change_session()
    }

    /// Whether the statement is certainly a query, and not a command such as SHOW or INSERT.
    pub fn is_query(self) -> bool {
        self == Self::QUERY
    }

    /// Whether the statement can change tables, files or the catalog.
    pub fn can_write(self) -> bool {
        self.writes != Writes::Nothing
    }

    /// Whether the statement may add something to its Spark session, or may change or drop what the session has.
    pub fn may_change_session(self) -> bool {
        self.session != SessionEffect::Unchanged
    }

    /// Whether the statement may leave something in its Spark session for later statements.
    pub fn may_add_to_session(self) -> bool {
        matches!(
            self.session,
            SessionEffect::Changes | SessionEffect::Unknown
        )
    }
}

impl From<Effects> for SqlEffects {
    fn from(effects: Effects) -> Self {
        Self {
            can_write: effects.can_write(),
            may_change_session: effects.may_change_session(),
        }
    }
}

/// What `sql` can do. It may have syntax errors.
///
/// Spark replaces each `${…}` before it parses, also in comments and strings. So only the text before the first variable
/// is certain. Likewise, a final `…` stands for the unknown rest of a text that was too long for its record.
pub fn classify(sql: &str) -> Effects {
    let as_written = Reader::new(sql, true).statement();
    let before_variable = sql.split_once("${").map(|(before, _)| before);
    let Some(certain) = before_variable.or(sql.strip_suffix('…')) else {
        return as_written;
    };
    // The unknown text can continue the last word.
    let effects = Reader::new(certain.trim_end_matches(is_word), false).statement();
    match as_written.output {
        // As a subquery it cannot write, whatever its variables contain.
        Output::Query => Effects {
            output: Output::Query,
            ..effects
        },
        _ => effects,
    }
}

const fn write(writes: Writes) -> Effects {
    Effects {
        output: Output::Count,
        writes,
        ..Effects::QUERY
    }
}

const ANY_WRITE: Effects = write(Writes::Anything);
const EVOLVING_WRITE: Effects = Effects {
    steps: Steps::AlsoInAnalysis,
    ..ANY_WRITE
};
const SESSION_CHANGE: Effects = Effects {
    session: SessionEffect::Changes,
    ..write(Writes::Nothing)
};
const LISTING: Effects = Effects {
    output: Output::Listing,
    ..Effects::QUERY
};

const fn with_rows(effects: Effects) -> Effects {
    Effects {
        output: Output::Unknown,
        ..effects
    }
}

/// Reads the tokens of a statement that are in no parentheses, in upper case and without comments. Of a pair of
/// parentheses it returns only the `)`.
#[derive(Clone)]
struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// False if an unknown text follows.
    is_whole: bool,
    has_begun: bool,
}

impl Iterator for Reader<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let mut depth = 0_usize;
        loop {
            let token = next_token(self.text, self.at)?;
            self.at = token.end;
            let text = &self.text[token.start..token.end];
            match (token.kind, text) {
                (Kind::Comment { .. }, _) => continue,
                // `(SELECT 1)` is a statement too.
                (Kind::Other, "(") if !self.has_begun => continue,
                (Kind::Other, "(") => depth += 1,
                (Kind::Other, ")") => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 0 {
                self.has_begun = true;
                return Some(match token.kind {
                    Kind::Quoted { .. } => "'".to_owned(),
                    // Not only ASCII, because Spark reads `ınſert` as INSERT.
                    _ => text.to_uppercase(),
                });
            }
        }
    }
}

impl<'a> Reader<'a> {
    fn new(text: &'a str, is_whole: bool) -> Self {
        Self {
            text,
            at: 0,
            is_whole,
            has_begun: false,
        }
    }

    /// The next token; empty at the end.
    fn word(&mut self) -> String {
        self.next().unwrap_or_default()
    }

    fn statement(mut self) -> Effects {
        let first = self.word();
        if self.clone().take(2).eq([":", "BEGIN"]) && self.text.contains(';') {
            // The first word is the label of a script.
            return Effects::SCRIPT;
        }
        self.after_first(&first)
    }

    fn after_first(self, first: &str) -> Effects {
        match first {
            "WITH" | "FROM" if has_word_after_exponent(self.text) => with_rows(EVOLVING_WRITE),
            "WITH" => self.after_definitions(),
            _ => self.after_verb(first),
        }
    }

    fn after_verb(mut self, verb: &str) -> Effects {
        match verb {
            "SELECT" | "VALUES" | "TABLE" => Effects::QUERY,
            "FROM" => self.after_from(),
            "SHOW" | "DESCRIBE" | "DESC" | "LIST" => LISTING,
            "EXPLAIN" => self.explanation(),
            "INSERT" | "MERGE" => match self.word().as_str() {
                "INTO" => write(Writes::Rows),
                "OVERWRITE" => ANY_WRITE,
                _ => EVOLVING_WRITE,
            },
            "UPDATE" => write(Writes::Rows),
            "DELETE" => write(Writes::Deletion),
            "CREATE" => self.creation(),
            "DROP" if is_one_of(&self.word(), &["TEMP", "TEMPORARY"]) => SESSION_CHANGE,
            "ALTER" | "DROP" => Effects {
                session: SessionEffect::MayAlter,
                ..ANY_WRITE
            },
            "ANALYZE" | "COMMENT" | "GRANT" | "LOAD" | "MSCK" | "REPAIR" | "REPLACE" | "REVOKE"
            | "TRUNCATE" => ANY_WRITE,
            "MAP" | "OPTIMIZE" | "REASSIGN" | "REDUCE" | "RESTORE" | "VACUUM" => {
                with_rows(ANY_WRITE)
            }
            "REFRESH" => write(Writes::Nothing),
            "SET" => self.setting(),
            "ADD" | "CACHE" | "CLEAR" | "DECLARE" | "RESET" | "UNCACHE" | "USE" => SESSION_CHANGE,
            "CALL" => Effects {
                steps: Steps::Procedure,
                ..Effects::UNKNOWN
            },
            "BEGIN" | "EXECUTE" => Effects::SCRIPT,
            "" if !self.is_whole => Effects::SCRIPT,
            _ => Effects::UNKNOWN,
        }
    }

    /// The verb of a `WITH` follows the `)` of the last definition. Anywhere else, the same word is a name.
    fn after_definitions(mut self) -> Effects {
        let mut previous = String::new();
        while let Some(word) = self.next() {
            match word.as_str() {
                _ if previous != ")" => {}
                "," | ")" | "AS" | "MAX" => {}
                "DELETE" | "FROM" | "INSERT" | "MERGE" | "SELECT" | "TABLE" | "UPDATE"
                | "VALUES" => return self.after_verb(&word),
                // The query is in parentheses, and these continue it.
                "CLUSTER" | "DISTRIBUTE" | "EXCEPT" | "INTERSECT" | "LIMIT" | "MINUS"
                | "OFFSET" | "ORDER" | "SORT" | "UNION" | "WINDOW" | "|" | ";" => {
                    return Effects::QUERY;
                }
                _ => return with_rows(ANY_WRITE),
            }
            previous = word;
        }
        self.query_if_whole()
    }

    /// `FROM` begins a query, or any number of INSERTs.
    fn after_from(mut self) -> Effects {
        let mut found = None;
        while let Some(word) = self.next() {
            let begins_insert = || is_one_of(&self.clone().word(), &["INTO", "OVERWRITE", "WITH"]);
            if word == "INSERT" && begins_insert() {
                let insert = self.clone().after_verb(&word);
                if insert == EVOLVING_WRITE || !self.is_whole {
                    return EVOLVING_WRITE;
                }
                found = Some(found.map_or(insert, |_| ANY_WRITE));
            }
        }
        found.unwrap_or(self.query_if_whole())
    }

    fn query_if_whole(&self) -> Effects {
        if self.is_whole {
            Effects::QUERY
        } else {
            with_rows(EVOLVING_WRITE)
        }
    }

    /// `EXPLAIN` analyzes its statement, and some statements take effect in the analysis.
    fn explanation(mut self) -> Effects {
        let modes = ["CODEGEN", "COST", "EXTENDED", "FORMATTED", "LOGICAL"];
        let verb = loop {
            // The statement may begin with a parenthesis.
            self.has_begun = false;
            let word = self.word();
            if !is_one_of(&word, &modes) && word != "EXPLAIN" {
                break word;
            }
        };
        let explained = self.after_first(&verb);
        match explained.steps {
            Steps::One => LISTING,
            Steps::AlsoInAnalysis | Steps::Script | Steps::Procedure => with_rows(explained),
        }
    }

    fn creation(mut self) -> Effects {
        let mut kind = self.word();
        let is_new_table = kind == "TABLE";
        while is_one_of(&kind, &["OR", "REPLACE", "GLOBAL"]) {
            kind = self.word();
        }
        match kind.as_str() {
            "TEMP" | "TEMPORARY" => SESSION_CHANGE,
            "TABLE" => {
                let deciding = ["CLONE", "PARTITIONED", "SELECT", "STORED"];
                match self.find(|it| is_one_of(it, &deciding)).as_deref() {
                    // Delta reports what it has cloned.
                    Some("CLONE") => with_rows(ANY_WRITE),
                    // The table becomes visible after all rows are written. But a Hive table (`STORED AS`) exists
                    // before its rows, and the partitions of a partitioned table are registered later.
                    Some("SELECT") if is_new_table => write(Writes::Rows),
                    _ => ANY_WRITE,
                }
            }
            "" => Effects::UNKNOWN,
            _ => ANY_WRITE,
        }
    }

    /// `SET` assigns, or shows one setting, or lists them.
    fn setting(self) -> Effects {
        let (is_whole, has_value) = (self.is_whole, self.text[self.at..].contains('='));
        let words: Vec<_> = self.filter(|it| it != ";").take(3).collect();
        match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            [] | ["-", "V"] if is_whole => with_rows(write(Writes::Nothing)),
            ["CATALOG" | "TIME", second, ..] if second != "." => SESSION_CHANGE,
            _ if has_value => SESSION_CHANGE,
            _ => with_rows(SESSION_CHANGE),
        }
    }
}

/// Whether a word directly follows a number such as `1e+5`. Spark reads `1e+5INSERT` as a number and a keyword, but
/// [`next_token`] does not.
fn has_word_after_exponent(sql: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let tokens = std::iter::successors(next_token(sql, 0), |it| next_token(sql, it.end));
    tokens.filter(|it| it.kind == Kind::Word).any(|token| {
        let word = &sql[token.start..token.end];
        let before = sql[..token.start].strip_suffix(['+', '-']);
        word.starts_with(is_digit)
            && before.is_some_and(|it| it.ends_with(['e', 'E']))
            && !is_one_of(word.trim_start_matches(is_digit), &["", "D", "F", "BD"])
    })
}

#[cfg(test)]
mod tests;
