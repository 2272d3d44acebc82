//! Determines from the text of a statement whether it changes data or the Spark session. In doubt, the statement
//! counts as changing both.

use super::{Kind, next_token};

/// First words of statements that only read.
const READS: [&str; 8] = [
    "SELECT", "VALUES", "TABLE", "SHOW", "DESCRIBE", "DESC", "EXPLAIN", "LIST",
];
/// First words of statements that may change tables, catalogs or files, but add nothing to the Spark session.
const NOT_IN_SESSION: [&str; 22] = [
    "WITH", "FROM", "MAP", "REDUCE", "INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "ANALYZE",
    "ALTER", "DROP", "COMMENT", "MSCK", "REFRESH", "LOAD", "GRANT", "REVOKE", "OPTIMIZE", "VACUUM",
    "RESTORE", "REASSIGN",
];
/// First words of statements that change only the Spark session or Spark's caches.
const ONLY_IN_SESSION: [&str; 9] = [
    "USE", "SET", "RESET", "DECLARE", "ADD", "CACHE", "UNCACHE", "CLEAR", "REFRESH",
];

/// Whether the statement certainly changes nothing, so that it can run twice.
pub fn only_reads(sql: &str) -> bool {
    is_read_as_written(sql) && !variable_decides_kind(sql)
}

/// Whether a `${…}` can turn the text into a write. Spark replaces variables before it parses, also in comments and strings.
pub fn variable_decides_kind(sql: &str) -> bool {
    sql.split_once("${").is_some_and(|(before, _)| {
        let first = words(before).next();
        first.is_none_or(|first| is_one_of(first, &["WITH", "FROM"]))
    })
}

fn is_read_as_written(sql: &str) -> bool {
    let mut words = words(sql);
    match words.next() {
        Some(first) if is_one_of(first, &READS) => true,
        Some(first) if is_one_of(first, &["WITH", "FROM"]) => {
            !words.any(|word| is_one_of(word, &["INSERT", "MERGE", "UPDATE", "DELETE"]))
        }
        _ => false,
    }
}

/// Whether the statement can change tables, files or the catalog. False for queries, and for statements that change
/// only their session or Spark's caches. It ignores variables: see [`variable_decides_kind`].
pub fn can_write(sql: &str) -> bool {
    let mut words = words(sql);
    let first = words.next().unwrap_or_default();
    if is_one_of(first, &["CREATE", "DROP"]) {
        let kind = words.find(|word| !is_one_of(word, &["OR", "REPLACE", "GLOBAL"]));
        return !kind.is_some_and(|kind| is_one_of(kind, &["TEMP", "TEMPORARY"]));
    }
    !is_one_of(first, &ONLY_IN_SESSION) && !is_read_as_written(sql)
}

/// Whether the statement is a query, and not a command such as SHOW or INSERT.
pub fn is_query(sql: &str) -> bool {
    let first = words(sql).next().unwrap_or_default();
    is_one_of(first, &["SELECT", "VALUES", "TABLE", "WITH", "FROM"]) && only_reads(sql)
}

/// Whether a query may name a table. False for a query such as `SELECT 1`.
pub fn may_name_table(sql: &str) -> bool {
    words(sql).any(|word| is_one_of(word, &["FROM", "TABLE", "JOIN"]))
}

/// Whether the statement may add something to its Spark session, or may change or drop what the session has.
pub fn may_change_session(sql: &str) -> bool {
    let first = words(sql).next().unwrap_or_default();
    is_one_of(first, &["ALTER", "DROP"]) || may_add_to_session(sql)
}

/// Whether the statement may leave something in its Spark session for later statements: the current schema, settings,
/// temporary views, variables, functions or added files.
pub fn may_add_to_session(sql: &str) -> bool {
    let mut words = words(sql);
    let Some(first) = words.next() else {
        return true;
    };
    if first.eq_ignore_ascii_case("SET") {
        // `SET` alone lists the settings.
        return words
            .next()
            .is_some_and(|word| !word.eq_ignore_ascii_case("v"));
    }
    if first.eq_ignore_ascii_case("CREATE") {
        let mut kind = words.skip_while(|word| is_one_of(word, &["OR", "REPLACE", "GLOBAL"]));
        return kind
            .next()
            .is_none_or(|kind| is_one_of(kind, &["TEMP", "TEMPORARY"]));
    }
    !is_one_of(first, &READS) && !is_one_of(first, &NOT_IN_SESSION)
}

/// Whether `words` contains the word, in upper or lower case.
pub fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// The words of a statement, without comments, strings and quoted names.
pub(crate) fn words(sql: &str) -> impl Iterator<Item = &str> {
    let mut at = 0;
    let tokens = std::iter::from_fn(move || {
        let token = next_token(sql, at)?;
        at = token.end;
        Some(token)
    });
    let words = tokens.filter(|token| token.kind == Kind::Word);
    words.map(|token| &sql[token.start..token.end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_may_change_session_state_are_detected() {
        for sql in [
            "USE sa",
            "/* in */ use schema sa",
            "SET spark.sql.shuffle.partitions=8",
            "SET TIME ZONE 'UTC'",
            "SET VAR x = 1",
            "RESET",
            "CREATE TEMP VIEW v AS SELECT 1",
            "CREATE OR REPLACE GLOBAL TEMPORARY VIEW v AS SELECT 1",
            "create temporary function f AS 'x'",
            "DECLARE x INT",
            "ADD JAR s3://a/b.jar",
            "CACHE TABLE v AS SELECT 1",
            "BEGIN USE sa; END",
            "EXECUTE IMMEDIATE 'USE sa'",
            "CALL system.p()",
            "something new",
            "",
        ] {
            assert!(may_add_to_session(sql), "{sql}");
            assert!(!only_reads(sql), "{sql}");
        }
        for sql in [
            "SELECT 1",
            "(SELECT 'USE sa')",
            "-- USE sa\nWITH t AS (SELECT 1) SELECT * FROM t",
            "INSERT INTO t SELECT 1",
            "CREATE TABLE t (x INT)",
            "CREATE OR REPLACE VIEW v AS SELECT 1",
            "CREATE DATABASE temp",
            "SET",
            "SET -v",
            "DROP TABLE t",
            "EXPLAIN USE sa",
        ] {
            assert!(!may_add_to_session(sql), "{sql}");
        }
        for sql in [
            "DROP VIEW v",
            "ALTER VIEW v AS SELECT 2",
            "drop temporary variable x",
        ] {
            assert!(may_change_session(sql), "{sql}");
        }
        assert!(!may_change_session("INSERT INTO t SELECT 1"));
    }

    #[test]
    fn statements_that_can_write_are_detected() {
        for (sql, expected) in [
            ("SELECT 1", false),
            ("/* INSERT */ SET a=b", false),
            ("USE sa", false),
            ("CREATE OR REPLACE TEMP VIEW v AS SELECT 1", false),
            ("DROP TEMPORARY FUNCTION f", false),
            ("CREATE DATABASE temp", true),
            ("DROP VIEW v", true),
            ("WITH t AS (SELECT 1) INSERT INTO u SELECT * FROM t", true),
            ("BEGIN SELECT 1; END", true),
            ("EXECUTE IMMEDIATE 'SELECT 1'", true),
            ("something new", true),
        ] {
            assert_eq!(can_write(sql), expected, "{sql}");
        }
    }

    #[test]
    fn read_only_statements_are_detected() {
        for (sql, expected) in [
            ("SELECT 1", true),
            ("(VALUES 1)", true),
            ("SHOW TABLES", true),
            ("WITH t AS (SELECT 1) SELECT * FROM t", true),
            ("FROM t SELECT x", true),
            ("SELECT ${column} FROM t", true),
            ("FROM t ${rest}", false),
            ("${select} 1", false),
            ("WITH t AS (SELECT 1) INSERT INTO u SELECT * FROM t", false),
            ("FROM t INSERT INTO u SELECT x", false),
            ("INSERT INTO t SELECT 1", false),
            ("CREATE TABLE t AS SELECT 1", false),
        ] {
            assert_eq!(only_reads(sql), expected, "{sql}");
        }
    }
}
