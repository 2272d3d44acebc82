//! Finds the statements that change what later statements of their session mean. Only these are ordered.
//!
//! [`classify`] says whether a text may touch its session at all. That is too wide for the order: a script or a procedure
//! can run for hours, and its user's later statements would wait for it.

use super::{
    BEFORE_STATEMENTS, Kind, SessionEffect, Steps, classify, is_one_of, next_token, words,
};
use crate::registry::SessionChange;

/// How the statement changes the meaning of later statements in its session.
pub fn session_change(sql: &str) -> SessionChange {
    // A label can precede the BEGIN.
    let is_block = words(sql).take(2).any(|it| is_one_of(it, &["BEGIN"]));
    if is_block && classify(sql).steps == Steps::Script && !sql.contains("${") {
        objects_if(block_changes_session(sql))
    } else {
        change_of_statement(sql)
    }
}

fn change_of_statement(sql: &str) -> SessionChange {
    let effects = classify(sql);
    let mut words = words(sql).map(str::to_ascii_uppercase);
    let first = words.next().unwrap_or_default();
    match (effects.session, first.as_str()) {
        (SessionEffect::Unchanged, _) | (_, "UNCACHE" | "CLEAR") => SessionChange::Unspecified,
        (SessionEffect::MayAlter, _) => SessionChange::IfTemporary,
        (_, "USE") => SessionChange::Schema,
        (_, "SET") if !sql.contains('=') && words.next().is_some_and(|it| it == "CATALOG") => {
            SessionChange::Schema
        }
        (_, "SET" | "RESET") => SessionChange::Settings,
        _ if sql.contains("${") => SessionChange::Objects,
        // With a query, the statement creates a temporary view.
        (_, "CACHE") => {
            objects_if(words.any(|it| is_one_of(&it, &["AS", "SELECT", "FROM", "VALUES"])))
        }
        (SessionEffect::Changes, _) => SessionChange::Objects,
        (SessionEffect::Unknown, _) => objects_if(match effects.steps {
            Steps::Script => true,
            // The only procedure of a supported extension that creates a temporary view is Iceberg's.
            Steps::Procedure => sql.to_ascii_lowercase().contains("create_changelog_view"),
            Steps::One | Steps::AlsoInAnalysis => false,
        }),
    }
}

fn objects_if(changes_objects: bool) -> SessionChange {
    if changes_objects {
        SessionChange::Objects
    } else {
        SessionChange::Unspecified
    }
}

/// Whether a statement of the script changes the session. The variables that a script declares end with it.
fn block_changes_session(script: &str) -> bool {
    let mut declared = Vec::new();
    parts_of(script).any(|part| {
        let mut words = words(part);
        let (first, name) = (words.next().unwrap_or_default(), words.next());
        match first.to_ascii_uppercase().as_str() {
            "BEGIN" => false,
            "DECLARE" => {
                declared.extend(name);
                // A handler has a statement of its own.
                words.any(|it| is_one_of(it, &["USE"]))
            }
            "SET" if name.is_some_and(|name| is_one_of(name, &declared)) => false,
            // The view may be a temporary one.
            "DROP" | "ALTER" if name.is_some_and(|it| is_one_of(it, &["VIEW"])) => true,
            _ => !matches!(
                change_of_statement(part),
                SessionChange::Unspecified | SessionChange::IfTemporary
            ),
        }
    })
}

/// Cuts a script at each place where a statement may begin.
fn parts_of(script: &str) -> impl Iterator<Item = &str> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let start = next_token(script, at)?.start;
        while let Some(token) = next_token(script, at) {
            at = token.end;
            let text = &script[token.start..token.end];
            if token.kind == Kind::Semicolon
                || token.kind == Kind::Word && is_one_of(text, &BEFORE_STATEMENTS)
            {
                break;
            }
        }
        Some(&script[start..at])
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use SessionChange::{IfTemporary, Objects, Schema, Settings, Unspecified};

    #[test]
    fn only_statements_that_change_the_meaning_of_later_ones_are_session_changes() {
        for (sql, expected) in [
            ("/* first */ use sales", Schema),
            ("SET CATALOG lake", Schema),
            ("SET spark.sql.ansi.enabled = false", Settings),
            ("SET TIME ZONE 'UTC'", Settings),
            ("SET VAR x = 1", Settings),
            ("RESET", Settings),
            ("CREATE OR REPLACE TEMP VIEW v AS SELECT 1", Objects),
            ("DROP TEMPORARY FUNCTION f", Objects),
            ("DECLARE x INT", Objects),
            ("ADD JAR s3://a/b.jar", Objects),
            ("CACHE TABLE v AS SELECT 1", Objects),
            ("EXECUTE IMMEDIATE 'USE a'", Objects),
            ("CALL lake.system.create_changelog_view('t')", Objects),
            ("${statement}", Objects),
            ("BEGIN USE a; END", Objects),
            ("outer: BEGIN BEGIN USE a; END; END", Objects),
            ("BEGIN IF true THEN SET x = 1; END IF; END", Objects),
            ("BEGIN SELECT 1; DROP VIEW v; END", Objects),
            ("BEGIN CREATE TEMP VIEW v AS SELECT 1; END", Objects),
            ("DROP TABLE t", IfTemporary),
            ("ALTER VIEW v AS SELECT 2", IfTemporary),
            ("SELECT 'USE a'", Unspecified),
            ("UPDATE t SET x = 1", Unspecified),
            ("SET -v", Unspecified),
            ("CACHE TABLE t", Unspecified),
            ("CLEAR CACHE", Unspecified),
            ("CALL lake.system.rewrite_data_files('t')", Unspecified),
            ("SELEC 1", Unspecified),
            ("BEGIN UPDATE t SET x = 1; DROP TABLE u; END", Unspecified),
            (
                "BEGIN DECLARE i INT = 0; WHILE i < 9 DO SET i = i + 1; END WHILE; END",
                Unspecified,
            ),
        ] {
            assert_eq!(session_change(sql), expected, "{sql}");
        }
    }
}
