//! Prepared statements. Nothing is stored for them: the handle contains the text and the parameters.

use arrow_flight::sql::{ActionCreatePreparedStatementResult, Any, ProstMessageExt as _};
use arrow_schema::{DataType, Field, Schema};
use bytes::Bytes;
use libra_api::SubmitRequest;
use libra_proto::sql::{Kind, Output, classify, is_one_of, next_token};
use prost::Message;
use serde_json::Value;
use tonic::Status;

use super::parameters::BoundParameters;

impl From<SubmitRequest> for Prepared {
    fn from(query: SubmitRequest) -> Self {
        Self {
            executions: query.parameters.iter().map(Value::to_string).collect(),
            ..Self::new(query.code)
        }
    }
}

/// The content of a prepared statement's handle.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Prepared {
    #[prost(string, tag = "1")]
    pub(super) sql: String,
    /// The parameters of each execution, as JSON.
    #[prost(string, repeated, tag = "2")]
    executions: Vec<String>,
    /// Whether parameters were bound. If so, the statement runs once for each row of parameters, and never if there
    /// are no rows.
    #[prost(bool, tag = "3")]
    is_bound: bool,
}

/// The response to a client that prepares a statement. Defined here because `arrow-flight` lacks the last field.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PrepareResult {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) handle: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) dataset_schema: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) parameter_schema: Bytes,
    /// Whether the client must run the statement as an update. Without this field, the client decides by the columns.
    #[prost(bool, optional, tag = "4")]
    pub(super) is_update: Option<bool>,
}

impl PrepareResult {
    pub(super) fn encoded(&self) -> Vec<u8> {
        let any = Any {
            type_url: ActionCreatePreparedStatementResult::type_url().to_owned(),
            value: self.encode_to_vec().into(),
        };
        any.encode_to_vec()
    }
}

impl Prepared {
    pub(super) fn new(sql: String) -> Self {
        Self {
            sql,
            ..Self::default()
        }
    }

    /// Reads a handle.
    pub(super) fn read(handle: &Bytes) -> Result<Self, Status> {
        let prepared = Self::decode(handle.clone());
        prepared.map_err(|_| Status::invalid_argument("the prepared statement handle is not valid"))
    }

    /// The same statement with bound parameters: one row for each execution.
    pub(super) fn with(self, bound: &BoundParameters) -> Self {
        // Some clients bind the parameters in one call, and run the statement without parameters in the next.
        if self.is_bound && !bound.has_columns {
            return self;
        }
        Self {
            executions: bound.rows.iter().map(Value::to_string).collect(),
            // ADBC omits the columns of a batch without rows. So a statement with parameter markers counts as bound
            // even without columns.
            is_bound: bound.has_columns || self.marker_count() > 0,
            ..self
        }
    }

    pub(super) fn handle(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// The queries to run, one after the other.
    pub(super) fn queries(&self) -> Vec<SubmitRequest> {
        let query = |parameters| SubmitRequest {
            parameters,
            ..SubmitRequest::sql(self.sql.clone())
        };
        if !self.is_bound && self.executions.is_empty() {
            return vec![query(None)];
        }
        let parsed = self
            .executions
            .iter()
            .map(|it| serde_json::from_str(it).ok());
        parsed.map(query).collect()
    }

    /// The query to run, for methods that allow only one.
    pub(super) fn query(&self) -> Result<SubmitRequest, Status> {
        let queries = self.queries();
        let [query] = queries.try_into().map_err(|queries: Vec<_>| {
            let rows = queries.len();
            let message = format!(
                "a query takes one row of parameters, not {rows}: run the query once per row"
            );
            Status::invalid_argument(message)
        })?;
        Ok(query)
    }

    fn tokens(&self) -> impl Iterator<Item = (Kind, &str)> {
        let mut at = 0;
        let tokens = std::iter::from_fn(move || {
            let token = next_token(&self.sql, at)?;
            at = token.end;
            Some((token.kind, &self.sql[token.start..token.end]))
        });
        tokens.filter(|(kind, _)| !matches!(kind, Kind::Comment { .. }))
    }

    /// Number of `?` in the text.
    pub(super) fn marker_count(&self) -> usize {
        self.int_markers().count()
    }

    /// Returns for each `?` whether Spark accepts only an INT in its place.
    fn int_markers(&self) -> impl Iterator<Item = bool> {
        let mut before = "";
        self.tokens().filter_map(move |(kind, text)| {
            let before = std::mem::replace(&mut before, text);
            let is_marker = kind == Kind::Other && text == "?";
            is_marker.then(|| is_one_of(before, &["LIMIT", "OFFSET"]))
        })
    }

    /// Returns a field for each `?`. Most fields are declared as text, because Spark determines their types only from
    /// the values.
    pub(super) fn parameter_schema(&self) -> Schema {
        let fields = self.int_markers().zip(1..).map(|(needs_int, n)| {
            let kind = if needs_int {
                DataType::Int32
            } else {
                DataType::Utf8
            };
            Field::new(n.to_string(), kind, true)
        });
        Schema::new(fields.collect::<Vec<_>>())
    }

    pub(super) fn output(&self) -> Output {
        classify(&self.sql).output
    }

    /// A cheap query with the same schema as this statement. `None` for a command, which must not run twice.
    pub(super) fn for_schema(&self) -> Option<SubmitRequest> {
        let text = self.without_end();
        let sql = match self.output() {
            Output::Query => format!("SELECT * FROM (\n{text}\n) LIMIT 0"),
            Output::Listing => text.to_owned(),
            Output::Count | Output::Unknown => return None,
        };
        let values = self.int_markers().map(|needs_int| {
            if needs_int {
                Value::from(1)
            } else {
                Value::Null
            }
        });
        let values: Vec<_> = values.collect();
        let bound = self.queries().pop().and_then(|query| query.parameters);
        Some(SubmitRequest {
            parameters: bound.or_else(|| (!values.is_empty()).then_some(Value::Array(values))),
            description: Some("Flight SQL: the columns of a prepared statement".to_owned()),
            ..SubmitRequest::sql(sql)
        })
    }

    /// The text without trailing semicolons and comments.
    fn without_end(&self) -> &str {
        let (mut at, mut end) = (0, 0);
        while let Some(token) = next_token(&self.sql, at) {
            at = token.end;
            if !matches!(token.kind, Kind::Comment { .. } | Kind::Semicolon) {
                end = at;
            }
        }
        &self.sql[..end]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn prepared(sql: &str) -> Prepared {
        Prepared::new(sql.to_owned())
    }

    #[test]
    fn question_marks_in_strings_and_comments_are_not_parameters() {
        let markers = |sql: &str| prepared(sql).marker_count();
        assert_eq!(markers("SELECT ?, '?', `?` -- ?\n, ? /* ? */"), 2);
        assert_eq!(markers("SELECT 1"), 0);
    }

    #[test]
    fn only_read_only_statements_get_a_schema_query() {
        let schema_query = |sql: &str| Some(prepared(sql).for_schema()?.code);
        let query = |sql: &str| Some(format!("SELECT * FROM (\n{sql}\n) LIMIT 0"));
        for (sql, expected) in [
            ("-- all\nselect 1", query("-- all\nselect 1")),
            ("SELECT 1; -- done", query("SELECT 1")),
            ("SELECT 1 /* one */ ; ;", query("SELECT 1")),
            (
                "(SELECT 1) UNION ALL (SELECT 2)",
                query("(SELECT 1) UNION ALL (SELECT 2)"),
            ),
            (
                "WITH a AS (SELECT 1) SELECT * FROM a",
                query("WITH a AS (SELECT 1) SELECT * FROM a"),
            ),
            ("FROM t", query("FROM t")),
            ("show tables;", Some("show tables".to_owned())),
            ("INSERT INTO t VALUES (1)", None),
            ("WITH a AS (SELECT 1) INSERT INTO t SELECT * FROM a", None),
            ("FROM a INSERT INTO t SELECT * INSERT INTO u SELECT *", None),
            ("from (select 1) insert overwrite t select *", None),
            ("CALL system.run('SELECT 1')", None),
            ("BEGIN INSERT INTO t SELECT 1; SELECT 2; END", None),
            ("", None),
        ] {
            assert_eq!(schema_query(sql), expected, "{sql}");
        }
    }

    #[test]
    fn limit_and_offset_parameters_are_typed_as_int32() {
        let prepared = prepared("SELECT * FROM t WHERE a = ? LIMIT ? OFFSET /* b */ ?");
        let schema = prepared.parameter_schema();
        let types: Vec<_> = schema.fields().iter().map(|it| it.data_type()).collect();
        assert_eq!(types, [&DataType::Utf8, &DataType::Int32, &DataType::Int32]);
        let parameters = prepared.for_schema().unwrap().parameters;
        assert_eq!(parameters, Some(json!([null, 1, 1])));
    }

    #[test]
    fn bound_parameters_round_trip_through_the_handle() {
        let bound = BoundParameters {
            has_columns: true,
            rows: vec![json!([1, "x"]), json!([2, null])],
        };
        let prepared = prepared("SELECT ?, ?").with(&bound);
        let read = Prepared::read(&prepared.handle()).unwrap();
        let found: Vec<_> = read
            .queries()
            .into_iter()
            .map(|it| it.parameters.unwrap())
            .collect();
        assert_eq!(found, bound.rows);
        assert!(read.query().is_err());
        assert!(Prepared::read(&Bytes::from_static(b"\xff")).is_err());
    }

    #[test]
    fn an_empty_binding_keeps_previously_bound_parameters() {
        let bound = BoundParameters {
            has_columns: true,
            rows: vec![json!(["a"]), json!(["b"])],
        };
        let bound_before = prepared("INSERT INTO t VALUES (?)").with(&bound);
        assert_eq!(
            bound_before
                .with(&BoundParameters::default())
                .queries()
                .len(),
            2
        );
    }

    #[test]
    fn binding_zero_parameter_rows_runs_no_query() {
        let runs = |sql: &str, has_columns| {
            let rows = Vec::new();
            let bound = BoundParameters { has_columns, rows };
            prepared(sql).with(&bound).queries().len()
        };
        assert_eq!(runs("INSERT INTO t SELECT 1", true), 0);
        assert_eq!(runs("INSERT INTO t VALUES (?)", false), 0);
        // A client that has no parameters at all.
        assert_eq!(runs("INSERT INTO t SELECT 1", false), 1);
    }
}
