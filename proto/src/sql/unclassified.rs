//! What `apply` assumes about a statement whose record has no [`SqlEffects`], which exist from feature level 4.
//!
//! **Invariant:** these answers never change, because old logs must replay alike. All other code uses [`super::classify`].

use super::{is_one_of, words};
use crate::registry::SqlEffects;

const READS: [&str; 8] = [
    "SELECT", "VALUES", "TABLE", "SHOW", "DESCRIBE", "DESC", "EXPLAIN", "LIST",
];
const NOT_IN_SESSION: [&str; 18] = [
    "MAP", "REDUCE", "INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "ANALYZE", "COMMENT",
    "MSCK", "REFRESH", "LOAD", "GRANT", "REVOKE", "OPTIMIZE", "VACUUM", "RESTORE", "REASSIGN",
];
const ONLY_IN_SESSION: [&str; 9] = [
    "USE", "SET", "RESET", "DECLARE", "ADD", "CACHE", "UNCACHE", "CLEAR", "REFRESH",
];

/// The effects according to the first words. Variables are ignored.
pub(crate) fn effects(sql: &str) -> SqlEffects {
    let mut words = words(sql);
    let first = words.next().unwrap_or_default();
    let is = |options: &[&str]| is_one_of(first, options);
    let (can_write, may_change_session) = if is(&READS) {
        (false, false)
    } else if is(&["WITH", "FROM"]) {
        let verbs = ["INSERT", "MERGE", "UPDATE", "DELETE"];
        (words.any(|word| is_one_of(word, &verbs)), false)
    } else if is(&["SET"]) {
        (false, words.next().is_some_and(|it| !is_one_of(it, &["V"])))
    } else if is(&["CREATE", "DROP"]) {
        let kind = words.find(|word| !is_one_of(word, &["OR", "REPLACE", "GLOBAL"]));
        let is_temporary = kind.is_some_and(|it| is_one_of(it, &["TEMP", "TEMPORARY"]));
        (
            !is_temporary,
            is_temporary || kind.is_none() || is(&["DROP"]),
        )
    } else {
        (!is(&ONLY_IN_SESSION), !is(&NOT_IN_SESSION))
    };
    SqlEffects {
        can_write,
        may_change_session,
    }
}

/// The value of `StatementRecord.has_unknown_kind`: whether a `${…}` can turn the text into a write.
pub fn has_unknown_kind(sql: &str) -> bool {
    sql.split_once("${").is_some_and(|(before, _)| {
        let first = words(before).next();
        first.is_none_or(|first| is_one_of(first, &["WITH", "FROM"]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answers_are_those_of_the_first_three_feature_levels() {
        for (sql, expected) in [
            ("EXPLAIN EXECUTE IMMEDIATE 'DROP TABLE t'", (false, false)),
            ("WITH a AS (SELECT 1) SELECT update", (true, false)),
            ("FROM t ${rest}", (false, false)),
            ("SET ${v}", (false, false)),
            ("SET a=b", (false, true)),
            ("CREATE ${temp} VIEW v", (false, true)),
            ("CREATE TABLE t", (true, false)),
            ("CREATE", (true, true)),
            ("DROP TEMPORARY VIEW v", (false, true)),
            ("DROP TABLE t", (true, true)),
            ("ALTER TABLE t", (true, true)),
            ("REFRESH TABLE t", (false, false)),
            ("REPLACE TABLE t", (true, true)),
            ("INSERT INTO t", (true, false)),
            ("", (true, true)),
        ] {
            let found = effects(sql);
            let found = (found.can_write, found.may_change_session);
            assert_eq!(found, expected, "{sql}");
        }
    }
}
