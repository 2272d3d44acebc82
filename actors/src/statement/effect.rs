//! Determines what a statement may have written before it failed, or before Spark stopped it.
//!
//! **Invariant:** "nothing was written" needs evidence. The plug-in sees the commits, so its report takes precedence.
//! If it does not know the operation, the evidence is the statement's text and its error. A server without the plug-in
//! gives no evidence.

use libra_proto::registry::{StatementError, StatementRecord, StatementState, Written};
use libra_proto::sql::{Effects, Steps, Writes, classify};
use libra_proto::types::ErrorClass;

use crate::spark::{EndPart, EndReport, SparkSession, VisibleChanges};

use super::machine::{MAY_HAVE_WRITTEN, Stopped};

/// What is known about an operation that Spark has cancelled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Evidence {
    /// Whether Spark has sent a part of the result. If so, a statement that writes has already run to its end, because
    /// Spark sends the result of a write only after the write has ended.
    pub(super) answered: bool,
    /// Whether the operation has ended because one of its jobs was cancelled. A write commits its rows after its last job.
    pub(super) has_failed_job: bool,
}

/// Finds out how far a cancelled operation had come.
pub(super) async fn ask_spark(
    effects: Effects,
    spark: &SparkSession,
    operation: &str,
    known: Evidence,
) -> Stopped {
    if effects.only_reads() || known.answered {
        return when_stopped(effects, known);
    }
    let Ok(Some(write)) = spark.stopped_write(operation).await else {
        return Stopped::Unclear;
    };
    match write.map(|it| it.changes) {
        Some(VisibleChanges::None) => Stopped::BeforeAnyEffect,
        // The operation's own thread has reported the failed job, so it has ended and can change nothing more.
        Some(VisibleChanges::NoneSoFar) if known.has_failed_job => Stopped::BeforeAnyEffect,
        Some(_) => Stopped::Unclear,
        None => when_stopped(effects, known),
    }
}

/// How far an operation with these effects had come when Spark cancelled it.
pub(super) fn when_stopped(effects: Effects, evidence: Evidence) -> Stopped {
    match effects.writes {
        _ if effects.only_reads() => Stopped::BeforeAnyEffect,
        _ if evidence.answered => Stopped::AfterItsEnd,
        Writes::Rows | Writes::Deletion if evidence.has_failed_job => Stopped::BeforeAnyEffect,
        _ => Stopped::Unclear,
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
    let effects = if forwarded.is_some_and(|forwarded| forwarded.only_reads) {
        Effects::QUERY
    } else if statement.has_plan_around_sql() {
        Effects::UNKNOWN
    } else {
        classify(&statement.code)
    };
    let has_failed_job = error.is_some_and(|it| it.error_class == "SPARK_JOB_CANCELLED");
    let known = Evidence {
        answered: false,
        has_failed_job,
    };
    match ask_spark(effects, spark, &statement.operation_id, known).await {
        Stopped::BeforeAnyEffect => (StatementState::Cancelled, None),
        Stopped::Unclear | Stopped::AfterItsEnd => {
            let error = ErrorClass::OutcomeUnknown.error(MAY_HAVE_WRITTEN);
            (StatementState::Failed, Some(error))
        }
    }
}

/// What the plug-in must report about a statement that has not succeeded. `error` is absent after a cancellation.
#[must_use]
pub fn parts_of_failed(
    statement: &StatementRecord,
    error: Option<&StatementError>,
) -> Vec<EndPart> {
    let mut parts = vec![EndPart::Tasks];
    if let Some(error) = error {
        parts.extend(has_causes(error).then_some(EndPart::Causes));
        parts.extend(evident_outcome(statement, error).map_or(Some(EndPart::Write), |_| None));
    }
    parts
}

fn has_causes(error: &StatementError) -> bool {
    ErrorClass::of_name(&error.error_class).is_none() || !error.causes.is_empty()
}

/// What a failed statement has written, if that is known without the plug-in.
fn evident_outcome(statement: &StatementRecord, error: &StatementError) -> Option<Written> {
    match ErrorClass::of_name(&error.error_class) {
        _ if !statement.can_write() => Some(Written::Unspecified),
        Some(ErrorClass::OutcomeUnknown) => Some(Written::Unknown),
        Some(ErrorClass::ClientLost | ErrorClass::Interrupted) => Some(Written::No),
        _ => None,
    }
}

/// What a failed statement has written, and the error with its causes. `report` has the [`parts_of_failed`], and was
/// requested after the operation had ended in Spark.
///
/// After a failure in the middle of a commit the error becomes `LIBRA_OUTCOME_UNKNOWN`, because Spark's own error would
/// invite a retry.
#[must_use]
pub fn end_of_failed(
    report: &EndReport,
    statement: &StatementRecord,
    mut error: StatementError,
) -> (Written, StatementError) {
    let fetched = has_causes(&error).then(|| std::mem::take(&mut error.causes));
    let (written, mut error) = outcome_of_failed(report, statement, error);
    if let Some(fetched) = fetched {
        error.causes = report.visible_causes(fetched);
    }
    (written, error)
}

fn outcome_of_failed(
    report: &EndReport,
    statement: &StatementRecord,
    error: StatementError,
) -> (Written, StatementError) {
    if let Some(written) = evident_outcome(statement, &error) {
        return (written, error);
    }
    if !report.is_answered() {
        return (Written::Unknown, error);
    }
    let changes = report.write().map(|it| it.changes);
    if changes == Some(VisibleChanges::InCommit) {
        let message = format!(
            "the write failed after its commit had begun: {}",
            error.full_message()
        );
        return (Written::Unknown, ErrorClass::OutcomeUnknown.error(message));
    }
    if has_failed_before_changes(statement, &error, changes) {
        (Written::No, error)
    } else {
        (Written::Unknown, error)
    }
}

/// Whether the statement certainly failed before it changed anything. `changes` is the plug-in's report, if any.
fn has_failed_before_changes(
    statement: &StatementRecord,
    error: &StatementError,
    changes: Option<VisibleChanges>,
) -> bool {
    let class = error.error_class.as_str();
    let effects = classify(&statement.code);
    // In a script or a procedure, a later step can fail with any error.
    let has_steps = matches!(effects.steps, Steps::Script | Steps::Procedure);
    let is_unknown_procedure =
        effects.steps == Steps::Procedure && class == "FAILED_TO_LOAD_ROUTINE";
    match changes {
        Some(VisibleChanges::None | VisibleChanges::NoneSoFar) => true,
        Some(VisibleChanges::InCommand) => {
            let is_stream = statement
                .forwarded
                .as_ref()
                .is_some_and(|it| it.starts_stream);
            is_refusal(error) && (is_stream || !statement.has_plan_around_sql())
        }
        Some(VisibleChanges::Possible | VisibleChanges::InCommit) => is_unknown_procedure,
        None if has_steps => {
            // A script is parsed completely before it runs, except for SQL text that it computes at run time.
            let code = statement.code.to_ascii_uppercase();
            let computes_text = ["IMMEDIATE", "IDENTIFIER", "${"]
                .iter()
                .any(|it| code.contains(it));
            is_unknown_procedure || (class == "PARSE_SYNTAX_ERROR" && !computes_text)
        }
        None => {
            // A client's plan around a query is analyzed before anything runs. A command inside such a plan can run
            // earlier.
            let runs_command = statement.has_plan_around_sql() && effects.can_write();
            !runs_command && effects.steps == Steps::One && is_of_analysis(error)
        }
    }
}

/// Whether a DDL command has refused its input. Spark's commands check their input before they change anything.
fn is_refusal(error: &StatementError) -> bool {
    let class = error.error_class.as_str();
    // The SQLSTATEs of: syntax or access error, unsupported feature, invalid grant, wrong number of columns, invalid
    // value, schema not empty, checkpoint in use.
    let states = ["42", "0A", "0L", "21", "22", "2B", "55006"];
    // Legacy parser and analyzer errors have no SQLSTATE. The prefixes exclude Hive's metastore errors (above 3000).
    let old_classes = ["_LEGACY_ERROR_TEMP_0", "_LEGACY_ERROR_TEMP_1"];
    // File system errors, such as `FAILED_RENAME_PATH`, are not refusals. Error 1268 can end a TRUNCATE halfway.
    let is_of_files = class.contains("FAILED")
        || ["RENAME_SRC_PATH_NOT_FOUND", "_LEGACY_ERROR_TEMP_1268"].contains(&class);
    !is_of_files
        && (states.iter().any(|it| error.sql_state.starts_with(it))
            || old_classes.iter().any(|it| class.starts_with(it)))
}

/// Whether the error can only come from the parser or the analyzer. This is stricter than [`is_refusal`], because a
/// plain OVERWRITE deletes the old files before Spark has checked everything.
fn is_of_analysis(error: &StatementError) -> bool {
    const PREFIXES: [&str; 10] = [
        "PARSE_",
        "_LEGACY_ERROR_TEMP_0",
        "INVALID_SQL_SYNTAX",
        "UNRESOLVED_",
        "AMBIGUOUS_",
        "INSERT_COLUMN_ARITY_MISMATCH",
        "INCOMPATIBLE_DATA_FOR_TABLE",
        "WRONG_NUM_ARGS",
        "UNBOUND_SQL_PARAMETER",
        "LIBRA_PERMISSION_DENIED",
    ];
    const CLASSES: [&str; 10] = [
        "SCHEMA_NOT_FOUND",
        "SCHEMA_ALREADY_EXISTS",
        "SCHEMA_NOT_EMPTY",
        "TABLE_OR_VIEW_NOT_FOUND",
        "TABLE_OR_VIEW_ALREADY_EXISTS",
        "VIEW_NOT_FOUND",
        "ROUTINE_NOT_FOUND",
        "ROUTINE_ALREADY_EXISTS",
        "PATH_NOT_FOUND",
        "LIBRA_HOOKS_UNPROVEN",
    ];
    let class = error.error_class.as_str();
    // Analyzer errors have a position in the SQL text. So do errors of expressions, but their SQLSTATE begins with 22.
    let points_into_text = error.sql_state.starts_with("42") && !error.query_context.is_empty();
    points_into_text || CLASSES.contains(&class) || PREFIXES.iter().any(|it| class.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_statement_is_assumed_to_have_effects_unless_proven_otherwise() {
        use VisibleChanges::{InCommand, Possible};
        let (missing, hive) = (
            ("SCHEMA_NOT_FOUND", "42704"),
            ("_LEGACY_ERROR_TEMP_3065", ""),
        );
        let (syntax, zero) = (("PARSE_SYNTAX_ERROR", "42601"), ("DIVIDE_BY_ZERO", "22012"));
        let script = "BEGIN DROP TABLE t; DROP SCHEMA s; END";
        let overwrite = "INSERT OVERWRITE t SELECT 1 / 0";
        let evolving = "INSERT WITH SCHEMA EVOLUTION INTO t TABLE s";
        let cannot_cast = ("INCOMPATIBLE_DATA_FOR_TABLE.CANNOT_SAFELY_CAST", "KD000");
        for (sql, (class, state), changes, expected) in [
            ("INSERT INTO t TABLE s", cannot_cast, None, true),
            (evolving, cannot_cast, None, false),
            (evolving, cannot_cast, Some(VisibleChanges::None), true),
            (overwrite, zero, Some(VisibleChanges::None), true),
            (overwrite, zero, None, false),
            (
                overwrite,
                ("NOT_NULL_ASSERT_VIOLATION", "42000"),
                None,
                false,
            ),
            ("CREATE TABLE s.t (a INT)", missing, None, true),
            ("DROP SCHEMA s", missing, Some(InCommand), true),
            ("DROP SCHEMA s", hive, Some(InCommand), false),
            (
                "ALTER TABLE t RENAME TO u",
                ("FAILED_RENAME_PATH", "42K04"),
                Some(InCommand),
                false,
            ),
            (
                "TRUNCATE TABLE t",
                ("_LEGACY_ERROR_TEMP_1268", ""),
                Some(InCommand),
                false,
            ),
            (script, missing, Some(Possible), false),
            (script, missing, None, false),
            (script, syntax, None, true),
            (
                "BEGIN DROP TABLE t; EXECUTE IMMEDIATE 'x'; END",
                syntax,
                None,
                false,
            ),
        ] {
            let statement = StatementRecord {
                code: sql.to_owned(),
                ..StatementRecord::default()
            };
            let error = StatementError {
                error_class: class.to_owned(),
                sql_state: state.to_owned(),
                ..StatementError::default()
            };
            let found = has_failed_before_changes(&statement, &error, changes);
            assert_eq!(found, expected, "{sql} {class} {changes:?}");
        }
    }

    #[test]
    fn a_write_has_changed_nothing_if_its_last_job_did_not_succeed() {
        let of = |answered, has_failed_job| Evidence {
            answered,
            has_failed_job,
        };
        let (insert, delete) = ("INSERT INTO t TABLE s", "DELETE FROM t");
        for (sql, evidence, expected) in [
            ("SELECT 1", of(true, true), Stopped::BeforeAnyEffect),
            (insert, of(false, true), Stopped::BeforeAnyEffect),
            (insert, of(false, false), Stopped::Unclear),
            (insert, of(true, true), Stopped::AfterItsEnd),
            (delete, of(false, true), Stopped::BeforeAnyEffect),
            (delete, of(false, false), Stopped::Unclear),
            ("DROP TABLE t", of(false, true), Stopped::Unclear),
            ("FROM t ${rest}", of(false, true), Stopped::Unclear),
            ("USE s", of(false, false), Stopped::Unclear),
        ] {
            let found = when_stopped(classify(sql), evidence);
            assert_eq!(found, expected, "{sql} {evidence:?}");
        }
    }
}
