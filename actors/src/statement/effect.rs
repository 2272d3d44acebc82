//! Determines what a statement may have written before Spark stopped it.
//!
//! Only [`Effect::ask_spark`] calls Spark.

use libra_proto::registry::{StatementError, StatementRecord, StatementState};
use libra_proto::sql::{Kind, is_one_of as is, next_token};
use libra_proto::types::ErrorClass;

use crate::spark::{Jobs, SparkSession, WritePhase};

use super::machine::{MAY_HAVE_WRITTEN, Stopped};

/// What is known about an operation that Spark has cancelled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Evidence {
    /// Whether Spark has sent a part of the result. If so, a statement that writes has already run to its end, because
    /// Spark sends the result of a write only after the write has ended.
    pub(super) answered: bool,
    /// How the operation's Spark jobs ended, if known. A write commits its rows after its last job.
    pub(super) jobs: Option<Jobs>,
}

/// What a statement can change, judged by its SQL text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    /// The statement writes rows in Spark jobs and commits them at the end. If it is stopped earlier, it has
    /// written nothing.
    Rows,
    /// Like [`Self::Rows`], but the statement may also delete whole files without a job.
    Deletion,
    /// Anything else: DDL, scripts, writes in several steps, and unknown statements. It may have taken effect
    /// in part. For example, an overwrite deletes the old rows before it writes.
    Anything,
}

const READS: [&str; 7] = [
    "SELECT", "VALUES", "TABLE", "SHOW", "DESCRIBE", "DESC", "EXPLAIN",
];
/// The first of these words after `WITH` or `FROM` says what the statement does.
const VERBS: [&str; 5] = ["SELECT", "INSERT", "MERGE", "UPDATE", "DELETE"];

impl Effect {
    /// The effect that `sql` can have.
    pub(super) fn of(sql: &str) -> Self {
        let mut words = words(sql);
        let mut verb = words.next().unwrap_or_default();
        let is_from = is(verb, &["WITH", "FROM"]);
        if is_from {
            verb = words.find(|word| is(word, &VERBS)).unwrap_or("SELECT");
        }
        if is(verb, &READS) {
            Self::Nothing
        } else if is(verb, &["UPDATE", "MERGE"]) {
            Self::Rows
        } else if is(verb, &["DELETE"]) {
            Self::Deletion
        } else if is(verb, &["INSERT"]) {
            let appends = words.next().is_some_and(|word| is(word, &["INTO"]));
            let has_another = is_from && words.any(|word| is(word, &["INSERT"]));
            if appends && !has_another {
                Self::Rows
            } else {
                Self::Anything
            }
        } else if is(verb, &["CREATE"]) && creates_table_from_query(words) {
            Self::Rows
        } else {
            Self::Anything
        }
    }

    /// Whether the statement writes in Spark jobs and commits at the end.
    pub(super) fn is_by_jobs(self) -> bool {
        matches!(self, Self::Rows | Self::Deletion)
    }

    /// Finds out how far a cancelled operation had come. The plug-in sees the commit, so its word counts before the
    /// text of the statement.
    pub(super) async fn ask_spark(
        mut self,
        spark: &SparkSession,
        operation: &str,
        mut known: Evidence,
    ) -> Stopped {
        if self == Self::Nothing || known.answered {
            return self.when_stopped(known);
        }
        match spark.stopped_write(operation).await.map(|it| it.phase) {
            Some(WritePhase::BeforeCommit) => return Stopped::BeforeAnyEffect,
            Some(WritePhase::MayHaveCommitted) => return Stopped::Unclear,
            Some(WritePhase::CommitsAfterJobs) => self = Self::Deletion,
            None => {}
        }
        if self.is_by_jobs() && known.jobs.is_none() {
            known.jobs = spark.jobs(operation).await;
        }
        self.when_stopped(known)
    }

    /// How far an operation with this effect had come when Spark cancelled it.
    pub(super) fn when_stopped(self, evidence: Evidence) -> Stopped {
        match (self, evidence.jobs) {
            (Self::Nothing, _) => Stopped::BeforeAnyEffect,
            _ if evidence.answered => Stopped::AfterItsEnd,
            (Self::Rows, Some(Jobs::None | Jobs::Failed))
            | (Self::Deletion, Some(Jobs::Failed)) => Stopped::BeforeAnyEffect,
            _ => Stopped::Unclear,
        }
    }
}

/// How a client's statement ends after Spark has cancelled its operation: the state, and the error if there is
/// one. The state is `cancelled` only if the operation has written nothing. `error` is Spark's, if it is known.
pub async fn end_of_cancelled(
    spark: &SparkSession,
    statement: &StatementRecord,
    error: Option<&StatementError>,
) -> (StatementState, Option<StatementError>) {
    let forwarded = statement.forwarded.as_ref();
    let effect = if forwarded.is_some_and(|forwarded| forwarded.only_reads) {
        Effect::Nothing
    } else if forwarded.is_some() && statement.description.is_some() {
        // The client's plan contains more than the SQL text: it may write the selected rows.
        Effect::Anything
    } else {
        Effect::of(&statement.code)
    };
    let has_failed_job = error.is_some_and(|it| it.error_class == "SPARK_JOB_CANCELLED");
    let known = Evidence {
        answered: false,
        jobs: has_failed_job.then_some(Jobs::Failed),
    };
    match effect
        .ask_spark(spark, &statement.operation_id, known)
        .await
    {
        Stopped::BeforeAnyEffect => (StatementState::Cancelled, None),
        Stopped::Unclear | Stopped::AfterItsEnd => {
            let error = ErrorClass::OutcomeUnknown.error(MAY_HAVE_WRITTEN);
            (StatementState::Failed, Some(error))
        }
    }
}

/// Whether a `CREATE` statement makes its table visible only after all rows are written. `words` are the words after
/// `CREATE`. False for Hive tables (`STORED AS`), which exist before their rows, and for partitioned tables, whose
/// partitions are registered later.
fn creates_table_from_query<'a>(mut words: impl Iterator<Item = &'a str>) -> bool {
    let deciding = ["SELECT", "PARTITIONED", "STORED"];
    words.next().is_some_and(|word| is(word, &["TABLE"]))
        && words
            .find(|word| is(word, &deciding))
            .is_some_and(|word| is(word, &["SELECT"]))
}

/// The words outside of strings, comments and parentheses. The first word is included even in parentheses:
/// `(SELECT 1)` is a statement too.
fn words(sql: &str) -> impl Iterator<Item = &str> {
    let (mut at, mut depth, mut is_first) = (0, 0_usize, true);
    std::iter::from_fn(move || {
        loop {
            let token = next_token(sql, at)?;
            at = token.end;
            let text = &sql[token.start..token.end];
            match (token.kind, text) {
                (Kind::Word, _) if is_first || depth == 0 => {
                    is_first = false;
                    return Some(text);
                }
                (Kind::Other, "(") => depth += 1,
                (Kind::Other, ")") => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_tells_what_a_statement_can_change() {
        for (sql, expected) in [
            ("SELECT 1", Effect::Nothing),
            ("  -- INSERT\n /* DROP */ ( select 1 )", Effect::Nothing),
            ("with a as (select 1) select * from a", Effect::Nothing),
            (
                "WITH c AS (SELECT * FROM log WHERE op = 'delete') SELECT update, c.merge FROM c",
                Effect::Nothing,
            ),
            ("WITH c AS (DELETE) SELECT 'INSERT'", Effect::Nothing),
            ("FROM t |> WHERE a = 1", Effect::Nothing),
            (
                "WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a",
                Effect::Rows,
            ),
            (
                r"WITH a AS (SELECT r'\') INSERT INTO t SELECT * FROM a",
                Effect::Rows,
            ),
            ("FROM s INSERT INTO t SELECT *", Effect::Rows),
            (
                "FROM s INSERT INTO t SELECT a INSERT INTO u SELECT b",
                Effect::Anything,
            ),
            ("insert into t values (1)", Effect::Rows),
            ("INSERT OVERWRITE t SELECT 1", Effect::Anything),
            ("MERGE INTO t USING s ON a = b", Effect::Rows),
            ("DELETE FROM t WHERE a = 1", Effect::Deletion),
            ("CREATE TABLE t AS SELECT 1", Effect::Rows),
            (
                "CREATE TABLE t USING parquet PARTITIONED BY (a) AS SELECT 1 AS a",
                Effect::Anything,
            ),
            ("CREATE TABLE t STORED AS orc AS SELECT 1", Effect::Anything),
            ("CREATE OR REPLACE TABLE t AS SELECT 1", Effect::Anything),
            ("CREATE TABLE t (id INT)", Effect::Anything),
            ("CREATE VIEW v AS SELECT 1", Effect::Anything),
            ("DROP TABLE t", Effect::Anything),
            (
                "BEGIN INSERT INTO t VALUES (1); SELECT 1; END",
                Effect::Anything,
            ),
            ("EXECUTE IMMEDIATE 'DROP TABLE t'", Effect::Anything),
            ("-", Effect::Anything),
            ("/* never closed", Effect::Anything),
            ("", Effect::Anything),
        ] {
            assert_eq!(Effect::of(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_write_has_changed_nothing_if_its_last_job_did_not_succeed() {
        let of = |answered, jobs| Evidence { answered, jobs };
        let failed = Some(Jobs::Failed);
        for (effect, evidence, expected) in [
            (Effect::Nothing, of(true, failed), Stopped::BeforeAnyEffect),
            (Effect::Rows, of(false, failed), Stopped::BeforeAnyEffect),
            (
                Effect::Rows,
                of(false, Some(Jobs::None)),
                Stopped::BeforeAnyEffect,
            ),
            (
                Effect::Rows,
                of(false, Some(Jobs::Succeeded)),
                Stopped::Unclear,
            ),
            (Effect::Rows, of(false, None), Stopped::Unclear),
            (Effect::Rows, of(true, failed), Stopped::AfterItsEnd),
            (
                Effect::Deletion,
                of(false, failed),
                Stopped::BeforeAnyEffect,
            ),
            (
                Effect::Deletion,
                of(false, Some(Jobs::None)),
                Stopped::Unclear,
            ),
            (Effect::Anything, of(false, failed), Stopped::Unclear),
        ] {
            assert_eq!(
                effect.when_stopped(evidence),
                expected,
                "{effect:?} {evidence:?}"
            );
        }
    }
}
