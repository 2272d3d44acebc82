//! The capabilities of Spark, in the format of Flight SQL.

use std::collections::BTreeMap;

use arrow_array::RecordBatch;
use arrow_flight::sql::metadata::SqlInfoDataBuilder;
use arrow_flight::sql::{
    CommandGetSqlInfo, SqlInfo, SqlNullOrdering, SqlSupportedCaseSensitivity,
    SqlSupportedTransaction, SqlSupportsConvert as Convert,
};
use libra_service::{NameQuery, ServiceError, client_session_id};
use uuid::Uuid;

use super::call::Call;
use super::vocabulary::Vocabulary;

impl Call {
    /// The response to `GetSqlInfo`.
    pub(super) async fn sql_info(
        &self,
        request: CommandGetSqlInfo,
    ) -> Result<RecordBatch, ServiceError> {
        // The node asks Spark only rarely, so a caller who may not run statements must not use up an attempt.
        if Vocabulary::is_in(&request.info) && self.caller.may_run().is_ok() {
            self.vocabulary.refresh(self.clone().built_in_names()).await;
        }
        sql_info(request, &self.vocabulary)
    }

    /// Spark's keywords and built-in functions, each with its group. Empty if Spark does not tell them.
    async fn built_in_names(self) -> Vec<(String, String)> {
        // All users get the answer, so it must not come from the caller's own session or server. No session has this id.
        let Some(session) = client_session_id(self.caller.user(), &Uuid::new_v4().to_string())
        else {
            return Vec::new();
        };
        let (sessions, caller) = (&self.services.sessions, self.caller_now());
        let names = sessions.names(&caller, &session, &NameQuery::BuiltIn).await;
        names.unwrap_or_else(|error| {
            tracing::debug!(%error, "Spark does not tell its keywords and functions");
            Vec::new()
        })
    }
}

fn sql_info(
    request: CommandGetSqlInfo,
    vocabulary: &Vocabulary,
) -> Result<RecordBatch, ServiceError> {
    let mut info = SqlInfoDataBuilder::new();
    add_texts_and_flags(&mut info);
    add_numbers(&mut info);
    info.append(SqlInfo::SqlSupportsConvert, conversions());
    for (name, list) in vocabulary.lists() {
        info.append(name, list);
    }
    let info = info.build().map_err(ServiceError::internal)?;
    let requested = request.into_builder(&info).build();
    requested.map_err(ServiceError::internal)
}

fn add_texts_and_flags(info: &mut SqlInfoDataBuilder) {
    for (name, value) in [
        (SqlInfo::FlightSqlServerName, "Libra"),
        (SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION")),
        (SqlInfo::SqlIdentifierQuoteChar, "`"),
        (SqlInfo::SqlSearchStringEscape, "\\"),
        (SqlInfo::SqlExtraNameCharacters, ""),
        (SqlInfo::SqlCatalogTerm, "catalog"),
        (SqlInfo::SqlSchemaTerm, "schema"),
        (SqlInfo::SqlProcedureTerm, "procedure"),
    ] {
        info.append(name, value);
    }
    for (name, value) in [
        (SqlInfo::FlightSqlServerReadOnly, false),
        (SqlInfo::FlightSqlServerSql, true),
        (SqlInfo::FlightSqlServerSubstrait, false),
        (SqlInfo::FlightSqlServerCancel, true),
        (SqlInfo::FlightSqlServerBulkIngestion, false),
        (SqlInfo::FlightSqlServerIngestTransactionsSupported, false),
        (SqlInfo::SqlDdlCatalog, false),
        (SqlInfo::SqlDdlSchema, true),
        (SqlInfo::SqlDdlTable, true),
        (SqlInfo::SqlAllTablesAreSelectable, true),
        (SqlInfo::SqlSupportsColumnAliasing, true),
        (SqlInfo::SqlNullPlusNullIsNull, true),
        (SqlInfo::SqlSupportsTableCorrelationNames, true),
        (SqlInfo::SqlSupportsDifferentTableCorrelationNames, false),
        (SqlInfo::SqlSupportsExpressionsInOrderBy, true),
        (SqlInfo::SqlSupportsOrderByUnrelated, true),
        (SqlInfo::SqlSupportsLikeEscapeClause, true),
        (SqlInfo::SqlSupportsNonNullableColumns, true),
        (SqlInfo::SqlSupportsIntegrityEnhancementFacility, false),
        (SqlInfo::SqlCatalogAtStart, true),
        (SqlInfo::SqlSelectForUpdateSupported, false),
        (SqlInfo::SqlStoredProceduresSupported, false),
        (SqlInfo::SqlCorrelatedSubqueriesSupported, true),
        (SqlInfo::SqlDataDefinitionCausesTransactionCommit, false),
        (SqlInfo::SqlDataDefinitionsInTransactionsIgnored, false),
        (SqlInfo::SqlBatchUpdatesSupported, true),
        (SqlInfo::SqlSavepointsSupported, false),
        (SqlInfo::SqlTransactionsSupported, false),
        (SqlInfo::SqlNamedParametersSupported, true),
        (SqlInfo::SqlLocatorsUpdateCopy, false),
        (SqlInfo::SqlStoredFunctionsUsingCallSyntaxSupported, false),
        (SqlInfo::SqlMaxRowSizeIncludesBlobs, true),
    ] {
        info.append(name, value);
    }
}

fn add_numbers(info: &mut SqlInfoDataBuilder) {
    let insensitive = SqlSupportedCaseSensitivity::SqlCaseSensitivityCaseInsensitive as i32;
    for (name, value) in [
        (SqlInfo::SqlIdentifierCase, insensitive),
        (SqlInfo::SqlQuotedIdentifierCase, insensitive),
        (
            SqlInfo::SqlNullOrdering,
            SqlNullOrdering::SqlNullsSortedLow as i32,
        ),
        (
            SqlInfo::FlightSqlServerTransaction,
            SqlSupportedTransaction::None as i32,
        ),
        // 0 = no timeout.
        (SqlInfo::FlightSqlServerStatementTimeout, 0),
        (SqlInfo::FlightSqlServerTransactionTimeout, 0),
        // Bit masks with all bits set: everything is supported.
        (SqlInfo::SqlSupportedGroupBy, 0b11),
        (SqlInfo::SqlSupportedUnions, 0b11),
        (SqlInfo::SqlSupportedGrammar, 0b11),
        // Only the entry level.
        (SqlInfo::SqlAnsi92SupportedLevel, 0b1),
        // In comparisons, EXISTS and IN, but not after ALL or ANY.
        (SqlInfo::SqlSupportedSubqueries, 0b111),
        // Limited and full outer joins. The protocol speaks of a level, but the JDBC and ODBC drivers read a bit mask.
        (SqlInfo::SqlOuterJoinsSupportLevel, 0b110),
        // In calls of procedures, and in grants. There are no indexes.
        (SqlInfo::SqlCatalogsSupportedActions, 0b101),
        (SqlInfo::SqlSchemasSupportedActions, 0b101),
        // The lowest bit means no transactions.
        (SqlInfo::SqlSupportedTransactionsIsolationLevels, 0b1),
        (SqlInfo::SqlSupportedPositionedCommands, 0),
        // Results can only be read, and only forward.
        (SqlInfo::SqlSupportedResultSetTypes, 0b10),
        (
            SqlInfo::SqlSupportedConcurrenciesForResultSetForwardOnly,
            0b10,
        ),
        (SqlInfo::SqlSupportedConcurrenciesForResultSetUnspecified, 0),
        (
            SqlInfo::SqlSupportedConcurrenciesForResultSetScrollSensitive,
            0,
        ),
        (
            SqlInfo::SqlSupportedConcurrenciesForResultSetScrollInsensitive,
            0,
        ),
    ] {
        info.append(name, value);
    }
    // JDBC drivers fail if a number is missing. 0 = no limit.
    for name in [
        SqlInfo::SqlMaxBinaryLiteralLength,
        SqlInfo::SqlMaxCharLiteralLength,
        SqlInfo::SqlMaxColumnNameLength,
        SqlInfo::SqlMaxColumnsInGroupBy,
        SqlInfo::SqlMaxColumnsInIndex,
        SqlInfo::SqlMaxColumnsInOrderBy,
        SqlInfo::SqlMaxColumnsInSelect,
        SqlInfo::SqlMaxColumnsInTable,
        SqlInfo::SqlMaxConnections,
        SqlInfo::SqlMaxCursorNameLength,
        SqlInfo::SqlMaxIndexLength,
        SqlInfo::SqlDbSchemaNameLength,
        SqlInfo::SqlMaxProcedureNameLength,
        SqlInfo::SqlMaxCatalogNameLength,
        SqlInfo::SqlMaxRowSize,
        SqlInfo::SqlMaxStatementLength,
        SqlInfo::SqlMaxStatements,
        SqlInfo::SqlMaxTableNameLength,
        SqlInfo::SqlMaxTablesInSelect,
        SqlInfo::SqlMaxUsernameLength,
        // 0 = no transactions.
        SqlInfo::SqlDefaultTransactionIsolation,
    ] {
        info.append(name, 0_i64);
    }
}

/// For each type, the types to which `CAST` converts it in ANSI mode, which is Spark's default.
#[rustfmt::skip]
fn conversions() -> BTreeMap<i32, Vec<i32>> {
    const EXACT: &[Convert] = &[
        Convert::SqlConvertTinyint, Convert::SqlConvertSmallint, Convert::SqlConvertInteger,
        Convert::SqlConvertBigint, Convert::SqlConvertDecimal, Convert::SqlConvertNumeric,
    ];
    const FLOAT: &[Convert] = &[Convert::SqlConvertReal, Convert::SqlConvertFloat];
    const TEXT: &[Convert] = &[Convert::SqlConvertChar, Convert::SqlConvertVarchar, Convert::SqlConvertLongvarchar];
    const BINARY: &[Convert] = &[Convert::SqlConvertBinary, Convert::SqlConvertVarbinary, Convert::SqlConvertLongvarbinary];
    const BOOLEAN: &[Convert] = &[Convert::SqlConvertBit];
    const DATE: &[Convert] = &[Convert::SqlConvertDate];
    const TIME: &[Convert] = &[Convert::SqlConvertTime];
    const TIMESTAMP: &[Convert] = &[Convert::SqlConvertTimestamp];
    const MONTHS: &[Convert] = &[Convert::SqlConvertIntervalYearMonth];
    const SECONDS: &[Convert] = &[Convert::SqlConvertIntervalDayTime];
    let casts: [(&[Convert], &[&[Convert]]); 10] = [
        (EXACT, &[EXACT, FLOAT, TEXT, BOOLEAN, TIMESTAMP, MONTHS, SECONDS]),
        (FLOAT, &[EXACT, FLOAT, TEXT, BOOLEAN, TIMESTAMP]),
        (TEXT, &[EXACT, FLOAT, TEXT, BINARY, BOOLEAN, DATE, TIME, TIMESTAMP, MONTHS, SECONDS]),
        (BINARY, &[TEXT, BINARY]),
        (BOOLEAN, &[EXACT, FLOAT, TEXT, BOOLEAN]),
        (DATE, &[TEXT, DATE, TIMESTAMP]),
        (TIME, &[EXACT, TEXT, TIME]),
        (TIMESTAMP, &[EXACT, FLOAT, TEXT, DATE, TIMESTAMP]),
        (MONTHS, &[EXACT, TEXT, MONTHS]),
        (SECONDS, &[EXACT, TEXT, SECONDS]),
    ];
    let mut conversions = BTreeMap::new();
    for (sources, targets) in casts {
        let targets: Vec<i32> = targets.concat().into_iter().map(i32::from).collect();
        conversions.extend(sources.iter().map(|&source| (source.into(), targets.clone())));
    }
    conversions
}

#[cfg(test)]
mod tests {
    use arrow_array::cast::AsArray as _;
    use arrow_array::types::UInt32Type;

    use super::*;

    #[test]
    fn each_question_about_sql_has_an_answer_without_spark() {
        let all = sql_info(CommandGetSqlInfo::default(), &Vocabulary::default()).unwrap();
        let answered = all.column(0).as_primitive::<UInt32Type>().values();
        // The codes below 500 are about the server, and some are optional.
        for name in (500..1000).filter_map(|code| SqlInfo::try_from(code).ok()) {
            assert!(answered.contains(&(name as u32)), "{name:?}");
        }
    }

    #[test]
    fn each_type_converts_to_itself_and_from_and_to_text() {
        let (conversions, text) = (conversions(), Convert::SqlConvertVarchar.into());
        for kind in (0..100).filter(|&code| Convert::try_from(code).is_ok()) {
            for (from, to) in [(kind, kind), (kind, text), (text, kind)] {
                assert!(conversions[&from].contains(&to), "{from} to {to}");
            }
        }
    }
}
