//! What the text of a statement says about caching its result.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Kind, is_one_of, next_token, words};

/// Maximum length of a setup statement. Clients send nothing longer when they connect.
const MAX_SETUP_BYTES: usize = 1_024;

/// Whether a query may name a table. False for a query such as `SELECT 1`.
pub fn may_name_table(sql: &str) -> bool {
    words(sql).any(|word| is_one_of(word, &["FROM", "TABLE", "JOIN"]))
}

/// Whether the statement selects a schema, changes a setting or tests a connection, and depends on no rows and no clock.
pub fn is_connection_setup(sql: &str) -> bool {
    if sql.len() > MAX_SETUP_BYTES {
        return false;
    }
    let mut words = words(sql);
    let mut next = || words.next().unwrap_or_default().to_ascii_uppercase();
    // Parentheses are excluded, because they could compute a name.
    match (next().as_str(), next().as_str()) {
        ("SELECT", _) => is_connection_test(sql),
        ("SET", "VAR" | "VARIABLE") => false,
        ("USE", _) | ("SET", "CATALOG" | "TIME") => !sql.contains('('),
        ("SET", _) => sql.contains('=') && !sql.contains('('),
        _ => false,
    }
}

fn is_connection_test(sql: &str) -> bool {
    let sql = sql.to_ascii_uppercase();
    let tokens = std::iter::successors(next_token(&sql, 0), |it| next_token(&sql, it.end));
    let tokens = tokens.filter(|it| !matches!(it.kind, Kind::Comment { .. } | Kind::Semicolon));
    let tokens: Vec<_> = tokens.map(|it| &sql[it.start..it.end]).collect();
    let query = match tokens.as_slice() {
        // Flight SQL wraps a prepared statement in this way to get its columns.
        ["SELECT", "*", "FROM", "(", query @ .., ")", "LIMIT", "0"] | query => query,
    };
    match query {
        ["SELECT", number] | ["SELECT", number, "AS", _] => {
            number.bytes().all(|it| it.is_ascii_digit())
        }
        ["SELECT", name, "(", ")"] => is_one_of(
            name,
            &["CURRENT_CATALOG", "CURRENT_DATABASE", "CURRENT_SCHEMA"],
        ),
        _ => false,
    }
}

/// See [`crate::types::CacheRequest::query`]. A comment counts as white space.
pub fn query_hash(sql: &str, context: &Value) -> String {
    let (mut plain, mut hinted) = (String::new(), String::new());
    let (mut at, mut last_end, mut is_in_hint) = (0, 0, false);
    while let Some(token) = next_token(sql, at) {
        at = token.end;
        if token.kind == (Kind::Comment { closed: true }) {
            continue;
        }
        let add = |text: &mut String| {
            if token.start > last_end && !text.is_empty() {
                text.push(' ');
            }
            text.push_str(&sql[token.start..token.end]);
        };
        is_in_hint |= token.kind == Kind::HintStart;
        add(&mut hinted);
        if !is_in_hint {
            add(&mut plain);
        }
        is_in_hint &= token.kind != Kind::HintEnd;
        last_end = token.end;
    }
    let hash = |text: &str| {
        let hash = Sha256::digest(json!([text, context]).to_string());
        format!(
            "{:032x}",
            hash.first_chunk().map_or(0, |it| u128::from_be_bytes(*it))
        )
    };
    if hinted == plain {
        hash(&plain)
    } else {
        format!("{}-{}", hash(&plain), hash(&hinted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_hash_ignores_comments_but_not_hints_or_strings() {
        let hash = |sql| query_hash(sql, &Value::Null);
        let plain = hash("SELECT a, '-- b' FROM t");
        for sql in [
            "-- Metabase:: userID: 7\nSELECT a, '-- b' FROM t",
            "SELECT/* it's /* nested */ */a,\n  '-- b' FROM t -- end",
        ] {
            assert_eq!(hash(sql), plain, "{sql}");
        }
        for sql in [
            "SELECT a, '-- c' FROM t",
            "SELECT a, '--  b' FROM t",
            "SELECT a, '-- b' FROM t/**/u",
            "SELECT a, '-- b' FROM t /* open",
        ] {
            assert!(!hash(sql).starts_with(&plain), "{sql}");
        }
        let hinted = [
            "SELECT /*+ COALESCE(1) */ a, '-- b' FROM t",
            "SELECT /*+ COALESCE(2) */ a, '-- b' FROM t",
        ]
        .map(hash);
        assert_ne!(hinted[0], hinted[1]);
        assert!(hinted.iter().all(|it| it.starts_with(&format!("{plain}-"))));
    }

    #[test]
    fn sql_is_not_connection_setup_if_it_reads_tables_or_the_clock() {
        for sql in [
            "USE `a`.`b`",
            "set a.b = 1",
            "SET TIME ZONE 'UTC'",
            "/* ping */ select 1;",
            "SELECT 1 AS one",
            "SELECT * FROM (\nSELECT 1\n) LIMIT 0",
            "SELECT current_database()",
        ] {
            assert!(is_connection_setup(sql), "{sql}");
        }
        for sql in [
            "USE IDENTIFIER(f())",
            "SET VAR a = current_date",
            "SET spark.app.id",
            "SET",
            "SELECT now()",
            "SELECT current_date",
            "SELECT 1 FROM t",
            "SELECT * FROM (TABLE t) LIMIT 0",
            "",
        ] {
            assert!(!is_connection_setup(sql), "{sql}");
        }
    }
}
