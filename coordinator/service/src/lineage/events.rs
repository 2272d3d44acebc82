//! Makes the events of a run: START, and the event of its outcome. `deploy/docs/lineage.md` describes them.
//!
//! **Invariant:** an event has no message of an error, and no count of rows or bytes. These could tell what a policy hides.

use std::collections::{BTreeMap, BTreeSet};

use libra_config::{AuditedSql, Config};
use libra_proto::json::rfc3339;
use libra_proto::registry::{
    BatchRecord, LifecycleChange, StatementRecord, StatementState, Written,
};
use libra_proto::secrets;
use libra_proto::text::truncated;
use libra_proto::types::{BatchId, JobId, LineageRun, ParentRun};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

const PRODUCER: &str = concat!("urn:libra:", env!("CARGO_PKG_VERSION"));
const SPEC: &str = "https://openlineage.io/spec";
const CORE_SCHEMA: &str = "2-0-2/OpenLineage.json";
/// Texts and names are cut. Otherwise a user could pad a statement until the receiver rejects its run.
const MAX_TEXT_CHARS: usize = 32_000;
const MAX_NAME_CHARS: usize = 250;

/// The settings that decide what events look like.
pub(super) struct Events {
    namespace: String,
    /// The namespace of the tables in `spark_catalog`. `None` if the configuration does not say where they are.
    catalog: Option<String>,
    sql: AuditedSql,
}

/// A written table, and what has happened to it as a whole.
type Output<'a> = (&'a str, Option<&'a LifecycleChange>);

/// What statements and batches have in common.
struct Work<'a> {
    id: String,
    /// `QUERY` or `JOB`, as OpenLineage calls them.
    job_type: &'static str,
    /// The job's name after the user's.
    name: String,
    user: &'a str,
    state: StatementState,
    error_class: Option<&'a str>,
    text: Option<String>,
    /// The times of acceptance, start and end, in milliseconds since the Unix epoch. The start may be 0.
    times_ms: [u64; 3],
    tags: &'a [String],
    reads: &'a [String],
    outputs: Vec<Output<'a>>,
    /// Further fields of Libra's own facet. Empty ones are left out.
    details: Vec<(&'static str, &'a str)>,
}

impl Events {
    pub(super) fn new(config: &Config) -> Self {
        let catalog = &config.spark.catalog;
        Self {
            namespace: config.lineage.namespace.clone(),
            catalog: catalog_namespace(catalog.metastore.as_deref(), catalog.warehouse.as_deref()),
            sql: config.audit.sql,
        }
    }

    /// Returns the id of the statement or batch, and its events as JSON.
    pub(super) fn of(&self, run: &LineageRun) -> (String, Vec<String>) {
        let work = match run {
            LineageRun::Statement(it) => self.statement(it),
            LineageRun::Batch(it) => batch(it),
        };
        let [submitted_ms, started_ms, ended_ms] = work.times_ms;
        let mut event = self.common_fields(&work);
        event["eventType"] = json!("START");
        event["eventTime"] = json!(rfc3339(started_ms.max(submitted_ms)));
        let start = event.to_string();

        event["eventType"] = json!(match work.state {
            StatementState::Succeeded => "COMPLETE",
            StatementState::Cancelled => "ABORT",
            _ => "FAIL",
        });
        event["eventTime"] = json!(rfc3339(ended_ms));
        if let Some(class) = work.error_class {
            let error =
                json!({"message": shown(class, MAX_NAME_CHARS), "programmingLanguage": "SQL"});
            event["run"]["facets"]["errorMessage"] = facet("1-0-1", "ErrorMessageRunFacet", error);
        }
        (work.id, vec![start, event.to_string()])
    }

    fn common_fields(&self, work: &Work<'_>) -> Value {
        let mut own = json!({
            "_producer": PRODUCER,
            "_schemaURL": format!("{SPEC}/{CORE_SCHEMA}#/$defs/RunFacet"),
            "id": work.id,
            "user": work.user,
        });
        for (name, value) in work.details.iter().filter(|(_, it)| !it.is_empty()) {
            own[name] = json!(shown(value, MAX_NAME_CHARS));
        }
        let job_type =
            json!({"processingType": "BATCH", "integration": "LIBRA", "jobType": work.job_type});
        let inputs = work.reads.iter().map(|it| self.dataset(it));
        let outputs = work.outputs.iter().map(|it| self.output(*it));
        let mut event = json!({
            "producer": PRODUCER,
            "schemaURL": format!("{SPEC}/{CORE_SCHEMA}#/$defs/RunEvent"),
            "run": {"runId": run_id(work).to_string(), "facets": {"libra_run": own}},
            "job": {
                "namespace": self.namespace,
                "name": shown(&format!("{}:{}", work.user, work.name), MAX_NAME_CHARS),
                "facets": {"jobType": facet("2-0-3", "JobTypeJobFacet", job_type)},
            },
            "inputs": inputs.collect::<Value>(),
            "outputs": outputs.collect::<Value>(),
        });
        if let Some(text) = &work.text {
            let sql = json!({"query": shown(text, MAX_TEXT_CHARS)});
            event["job"]["facets"]["sql"] = facet("1-1-0", "SQLJobFacet", sql);
        }
        if let Some(parent) = work.tags.iter().find_map(|it| ParentRun::of_tag(it)) {
            let parent = json!({
                "run": {"runId": parent.run_id},
                "job": {"namespace": parent.namespace, "name": parent.job},
            });
            event["run"]["facets"]["parent"] = facet("1-1-0", "ParentRunFacet", parent);
        }
        event
    }

    fn statement<'a>(&self, record: &'a StatementRecord) -> Work<'a> {
        let outputs = outputs(&record.writes, &record.lifecycle_changes, record.state());
        let name = match (outputs.first(), record.reads.first()) {
            (Some((table, _)), _) => format!("write:{}", short_name(table).unwrap_or(table)),
            (_, Some(table)) => format!("read:{}", short_name(table).unwrap_or(table)),
            _ => "statement".to_owned(),
        };
        let written = Some(record.written()).filter(|it| *it != Written::Unspecified);
        Work {
            id: JobId(record.job).to_string(),
            job_type: "QUERY",
            name,
            user: &record.user,
            state: record.state(),
            error_class: record.error.as_ref().map(|it| it.error_class.as_str()),
            text: self.sql.of(&record.code),
            times_ms: [
                record.submitted_at_ms,
                record.started_at_ms,
                record.completed_at_ms,
            ],
            tags: &record.tags,
            reads: &record.reads,
            outputs,
            details: vec![
                ("proxy", &record.proxy),
                ("pool", &record.pool),
                ("source", record.source().label()),
                ("operationId", &record.operation_id),
                ("written", written.map_or("", Written::label)),
            ],
        }
    }

    fn output(&self, (table, change): Output<'_>) -> Value {
        let mut dataset = self.dataset(table);
        if let Some(change) = change {
            let mut fields = json!({"lifecycleStateChange": change.kind});
            if !change.previous_name.is_empty() {
                fields["previousIdentifier"] = self.dataset(&change.previous_name);
            }
            dataset["facets"]["lifecycleStateChange"] =
                facet("1-0-1", "LifecycleStateChangeDatasetFacet", fields);
        }
        dataset
    }

    fn dataset(&self, table: &str) -> Value {
        let known = self.catalog.as_deref().zip(short_name(table));
        let (namespace, name) = match known {
            // Backticks are removed to match Spark's OpenLineage listener, which does not quote names.
            Some((namespace, name)) => (namespace, name.replace('`', "")),
            None => (self.namespace.as_str(), table.to_owned()),
        };
        json!({"namespace": namespace, "name": shown(&name, MAX_TEXT_CHARS)})
    }
}

/// Pairs the written tables with their changes. A renamed table appears only under its new name.
fn outputs<'a>(
    writes: &'a [String],
    changes: &'a [LifecycleChange],
    state: StatementState,
) -> Vec<Output<'a>> {
    // Only successful runs report changes, because a receiver also acts on those of failed runs: a DROP may hide the
    // table.
    let changes = changes
        .iter()
        .filter(|_| state == StatementState::Succeeded);
    let changes: BTreeMap<_, _> = changes.map(|it| (&it.table, it)).collect();
    let renamed: BTreeSet<_> = changes.values().map(|it| &it.previous_name).collect();
    let is_old_name = |it: &LifecycleChange| it.kind == "DROP" && renamed.contains(&it.table);
    writes
        .iter()
        .map(|it| (it.as_str(), changes.get(it).copied()))
        .filter(|(_, change)| !change.is_some_and(is_old_name))
        .collect()
}

fn batch(record: &BatchRecord) -> Work<'_> {
    let file = record.program.as_ref().map_or("", |it| &it.file);
    let name = match record.name.as_str() {
        "" => {
            let file = secrets::redact(file);
            let path = file.split(['?', '#']).next().unwrap_or_default();
            path.rsplit(['/', ':'])
                .next()
                .unwrap_or_default()
                .to_owned()
        }
        name => name.to_owned(),
    };
    let state = libra_api::BatchState::from(record.state()).of_statement();
    let application = record.driver.as_ref().map_or("", |it| &it.application_id);
    Work {
        id: BatchId(record.batch).to_string(),
        job_type: "JOB",
        name: format!("batch:{name}"),
        user: &record.user,
        state,
        error_class: record.error.as_ref().map(|it| it.error_class.as_str()),
        text: None,
        times_ms: [
            record.submitted_at_ms,
            record.started_at_ms,
            record.completed_at_ms,
        ],
        tags: &record.tags,
        reads: &record.reads,
        outputs: outputs(&record.writes, &record.lifecycle_changes, state),
        details: vec![
            ("proxy", &record.proxy),
            ("pool", &record.pool),
            ("applicationId", application),
        ],
    }
}

/// A UUID of version 7 that each node derives from the record. The id of the operation would not do: a client can choose
/// it, and so could add events to the run of another user.
fn run_id(work: &Work<'_>) -> Uuid {
    let [submitted_ms, _, ended_ms] = work.times_ms;
    let hash = Sha256::digest(format!("{} {ended_ms} {}", work.id, work.user));
    let bytes = std::array::from_fn(|it| hash[it]);
    uuid::Builder::from_unix_timestamp_millis(submitted_ms, &bytes).into_uuid()
}

/// Adds the fields that each standard facet has.
fn facet(version: &str, schema: &str, mut fields: Value) -> Value {
    fields["_producer"] = json!(PRODUCER);
    fields["_schemaURL"] = json!(format!(
        "{SPEC}/facets/{version}/{schema}.json#/$defs/{schema}"
    ));
    fields
}

/// Truncates a user's text, and replaces NUL, which receivers that use PostgreSQL cannot store.
fn shown(text: &str, max_chars: usize) -> String {
    truncated(text, max_chars).replace('\0', "\u{fffd}")
}

/// `schema.table`, if the table is in Spark's own catalog.
fn short_name(table: &str) -> Option<&str> {
    table.strip_prefix("spark_catalog.")
}

/// The namespace of the symlink that Spark's stock listener adds to a table of `spark_catalog`.
fn catalog_namespace(metastore: Option<&str>, warehouse: Option<&str>) -> Option<String> {
    if let Some(first) = metastore.and_then(|it| it.split(',').next()) {
        return Some(first.replacen("thrift://", "hive://", 1));
    }
    let warehouse = secrets::redact(warehouse?.trim_end_matches('/'));
    let (scheme, rest) = warehouse.split_once(':').unwrap_or(("file", &warehouse));
    Some(match scheme {
        // Only Spark knows the directory that a relative path means.
        "file" => format!("file:/{}", rest.strip_prefix('/')?.trim_start_matches('/')),
        "s3a" | "s3n" => format!("s3:{rest}"),
        "abfs" | "wasb" => format!("{scheme}s:{rest}"),
        _ => format!("{scheme}:{rest}"),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn lineage_catalog_namespaces_match_the_openlineage_listener() {
        let hive = catalog_namespace(Some("thrift://a:9083,thrift://b:9083"), Some("/w"));
        assert_eq!(hive.unwrap(), "hive://a:9083");
        for (warehouse, expected) in [
            ("/data/tables/", Some("file:/data/tables")),
            ("file:///data/tables", Some("file:/data/tables")),
            ("s3a://bucket/tables", Some("s3://bucket/tables")),
            ("abfs://c@account/tables", Some("abfss://c@account/tables")),
            ("hdfs://name:8020/tables", Some("hdfs://name:8020/tables")),
            ("tables", None),
        ] {
            assert_eq!(
                catalog_namespace(None, Some(warehouse)).as_deref(),
                expected
            );
        }
    }

    #[test]
    fn lineage_sql_is_redacted_according_to_the_audit_setting() {
        let text = |sql, code: &str| {
            let events = Events {
                sql,
                ..Events::new(&Config::default())
            };
            let record = StatementRecord {
                code: code.to_owned(),
                ..StatementRecord::default()
            };
            let (_, events) = events.of(&LineageRun::Statement(Arc::new(record)));
            let event: Value = serde_json::from_str(&events[1]).unwrap();
            let query = event["job"]["facets"]["sql"]["query"].as_str();
            query.map(str::to_owned)
        };
        let code = "CREATE TABLE t USING jdbc OPTIONS (user 'carol', password 'hunter2')";
        let shows = |sql| text(sql, code).map(|it| (it.contains("carol"), it.contains("hunter2")));
        assert_eq!(shows(AuditedSql::Redacted), Some((false, false)));
        assert_eq!(shows(AuditedSql::Full), Some((true, false)));
        assert_eq!(shows(AuditedSql::None), None);
        let long = text(AuditedSql::Full, &"a\0".repeat(MAX_TEXT_CHARS)).unwrap();
        assert!(long.chars().count() == MAX_TEXT_CHARS + 1 && !long.contains('\0'));
    }

    #[test]
    fn lifecycle_changes_are_sent_only_for_a_run_that_has_succeeded() {
        let outputs = |state: StatementState| {
            let changes = [
                ("fin", "RENAME", "tmp"),
                ("old", "DROP", ""),
                ("tmp", "DROP", ""),
            ];
            let changes = changes.map(|(table, kind, previous)| LifecycleChange {
                table: table.to_owned(),
                kind: kind.to_owned(),
                previous_name: previous.to_owned(),
            });
            let record = StatementRecord {
                state: state.into(),
                writes: ["fin", "log", "old", "tmp"].map(str::to_owned).into(),
                lifecycle_changes: changes.into(),
                ..StatementRecord::default()
            };
            let (_, events) =
                Events::new(&Config::default()).of(&LineageRun::Statement(Arc::new(record)));
            let event: Value = serde_json::from_str(&events[1]).unwrap();
            let outputs = event["outputs"].as_array().unwrap().iter().map(|it| {
                let facet = &it["facets"]["lifecycleStateChange"];
                let parts = [
                    &it["name"],
                    &facet["lifecycleStateChange"],
                    &facet["previousIdentifier"]["name"],
                ];
                parts
                    .into_iter()
                    .filter_map(Value::as_str)
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            outputs.collect::<Vec<_>>()
        };
        assert_eq!(
            outputs(StatementState::Succeeded),
            ["fin RENAME tmp", "log", "old DROP"]
        );
        assert_eq!(
            outputs(StatementState::Failed),
            ["fin", "log", "old", "tmp"]
        );
    }
}
