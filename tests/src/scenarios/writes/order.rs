//! Checks the rows of a table after two users have written it at the same time.
//!
//! **Invariant:** the table is as if the statements had run one after the other, in some order. So whoever heard of
//! success finds their rows, unless the other user has replaced them later, and no statement is done by half.

use std::collections::{BTreeMap, BTreeSet};

use super::user::{Answer, Row};

/// Number of rows that each statement writes, in two files.
const ROWS: u64 = 4;

/// The columns `id` and `day` of a statement's rows. All rows of a statement are equal.
pub(super) type Values = (u64, u64);

/// Whose rows a table has. `None` = there is no such table.
pub(super) type Table = Option<BTreeSet<Values>>;

/// A statement that changes a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Statement {
    Insert(Values),
    Overwrite(Values),
    /// Replaces only the partition of this day.
    OverwritePartition(Values),
    CreateAs(Values),
    /// The number makes the text of the statement unique.
    Drop(u64),
}

impl Statement {
    pub(super) fn sql(self, table: &str) -> String {
        let from = format!("FROM range(0, {ROWS}, 1, 2)");
        match self {
            Self::Insert((id, day)) => format!("INSERT INTO {table} SELECT {id}, {day} {from}"),
            Self::Overwrite((id, day)) => {
                format!("INSERT OVERWRITE {table} SELECT {id}, {day} {from}")
            }
            Self::OverwritePartition((id, day)) => {
                format!("INSERT OVERWRITE {table} PARTITION (day = {day}) SELECT {id} {from}")
            }
            Self::CreateAs((id, day)) => {
                format!(
                    "CREATE TABLE {table} USING parquet AS SELECT {id} AS id, {day} AS day {from}"
                )
            }
            Self::Drop(number) => format!("DROP TABLE IF EXISTS {table} /* {number} */"),
        }
    }

    /// Changes the table as the statement does. False if the statement must fail.
    fn apply(self, table: &mut Table) -> bool {
        match (self, table.as_mut()) {
            (Self::Drop(_), _) => *table = None,
            (Self::CreateAs(values), None) => *table = Some(BTreeSet::from([values])),
            (Self::Insert(values), Some(rows)) => {
                rows.insert(values);
            }
            (Self::Overwrite(values), Some(rows)) => *rows = BTreeSet::from([values]),
            (Self::OverwritePartition(values), Some(rows)) => {
                rows.retain(|(_, day)| *day != values.1);
                rows.insert(values);
            }
            (Self::CreateAs(_), Some(_)) | (_, None) => return false,
        }
        true
    }
}

/// Reads the answer to `SELECT id, day` from a table. `None` if a statement has written only a part of its rows, or has
/// written them twice, or if the query has failed.
pub(super) fn table_of(answer: &Answer) -> Option<Table> {
    match answer {
        Answer::Rows(rows) => {
            let mut counts: BTreeMap<Values, u64> = BTreeMap::new();
            for row in rows {
                *counts.entry(values_of(row)?).or_default() += 1;
            }
            let is_whole = counts.values().all(|count| *count == ROWS);
            is_whole.then(|| Some(counts.into_keys().collect()))
        }
        Answer::Failed(error) if error.contains("TABLE_OR_VIEW_NOT_FOUND") => Some(None),
        Answer::Failed(_) | Answer::Unknown(_) => None,
    }
}

fn values_of(row: &Row) -> Option<Values> {
    Some((row.first()?.as_u64()?, row.get(1)?.as_u64()?))
}

/// Statements of one user, one after the other, and how each has ended.
pub(super) type Ended = [(Statement, Answer)];

/// Whether `before` becomes `after` if the statements of two users run in some order.
pub(super) fn explains(before: &Table, users: [&Ended; 2], after: &Table) -> bool {
    let [one, other] = users;
    if one.is_empty() && other.is_empty() {
        return before == after;
    }
    let begins = |own: &Ended, others: &Ended| {
        let Some(((statement, answer), rest)) = own.split_first() else {
            return false;
        };
        let mut changed = before.clone();
        let is_possible = statement.apply(&mut changed);
        let (may_have_run, may_have_failed) = match answer {
            Answer::Rows(_) => (is_possible, false),
            // No statement fails because of the other user alone.
            Answer::Failed(_) => (false, !is_possible),
            Answer::Unknown(_) => (is_possible, true),
        };
        (may_have_run && explains(&changed, [rest, others], after))
            || (may_have_failed && explains(before, [rest, others], after))
    };
    begins(one, other) || begins(other, one)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ANA: Values = (1, 0);
    const BEN: Values = (2, 0);

    fn ended(statement: Statement, state: &str) -> (Statement, Answer) {
        let answer = match state {
            "ok" => Answer::Rows(Vec::new()),
            "failed" => Answer::Failed(String::new()),
            _ => Answer::Unknown(String::new()),
        };
        (statement, answer)
    }

    fn table<const N: usize>(rows: [Values; N]) -> Table {
        Some(BTreeSet::from(rows))
    }

    /// Checks which of two tables the statements of two users can leave.
    fn check(before: &Table, users: [(Statement, &str); 2], possible: &Table, impossible: &Table) {
        let [ana, ben] = users.map(|(statement, state)| [ended(statement, state)]);
        let explains = |after| explains(before, [&ana, &ben], after);
        assert!(explains(possible), "{ana:?} {ben:?}: {possible:?}");
        assert!(!explains(impossible), "{ana:?} {ben:?}: {impossible:?}");
    }

    #[test]
    fn a_table_has_the_rows_of_some_order() {
        use Statement::{CreateAs, Insert, Overwrite, OverwritePartition};
        let (old, ana, ben) = (table([(0, 0)]), table([ANA]), table([BEN]));
        let all = table([(0, 0), ANA, BEN]);
        let without_ben = table([(0, 0), ANA]);

        let insert = (Insert(ANA), "ok");
        check(&old, [insert, (Insert(BEN), "ok")], &all, &without_ben);
        check(&old, [insert, (Insert(BEN), "unknown")], &all, &ana);
        check(&old, [insert, (Insert(BEN), "unknown")], &without_ben, &old);
        check(
            &None,
            [(Insert(ANA), "failed"), (Insert(BEN), "failed")],
            &None,
            &old,
        );

        let overwrite = (Overwrite(BEN), "ok");
        check(&old, [insert, overwrite], &ben, &without_ben);
        check(&old, [insert, overwrite], &table([ANA, BEN]), &all);
        check(
            &old,
            [(Overwrite(ANA), "ok"), overwrite],
            &ana,
            &table([ANA, BEN]),
        );

        let (day_0, day_1) = (OverwritePartition(ANA), OverwritePartition((2, 1)));
        check(
            &old,
            [(day_0, "ok"), (day_1, "ok")],
            &table([ANA, (2, 1)]),
            &ana,
        );

        let create = (CreateAs(ANA), "ok");
        check(&None, [create, (CreateAs(BEN), "failed")], &ana, &ben);
    }

    #[test]
    fn after_both_drop_and_create_a_table_one_user_has_it() {
        let anew = |values: Values, state| {
            let drop = ended(Statement::Drop(values.0), "ok");
            [drop, ended(Statement::CreateAs(values), state)]
        };
        let (one, other) = (anew(ANA, "ok"), anew(BEN, "failed"));
        assert!(explains(&None, [&one, &other], &table([ANA])));
        assert!(!explains(&None, [&one, &other], &table([BEN])));
        assert!(!explains(&None, [&one, &other], &None));
    }

    #[test]
    fn a_part_of_a_statements_rows_is_refused() {
        let rows = |count: usize| Answer::Rows(vec![vec![json!(1), json!(0)]; count]);
        assert_eq!(table_of(&rows(4)), Some(table([ANA])));
        assert_eq!(table_of(&rows(3)), None);
        assert_eq!(table_of(&rows(8)), None);
    }
}
