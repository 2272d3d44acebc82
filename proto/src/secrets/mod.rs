//! Hides passwords, keys and tokens in texts and settings. Everything that is shown, logged or stored for later passes
//! through this module: lists of statements and sessions, error messages, the audit log and the history.
//!
//! **Invariant:** a text without secrets stays as it is.

mod names;
mod statement;
mod text;
mod values;

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::events::{BatchAccepted, Event, PolicyChanged, PoolChanged, ServerGroupChanged, event};
use crate::registry::{BatchProgram, PoolRecord, StatementRecord};
use statement::StatementSecrets;

pub use names::{add_pattern, check_pattern, is_secret};
pub use text::{REDACTED, redact};
pub use values::without_values;

/// Returns the value of the setting `name`, with its secrets replaced.
pub fn redact_setting<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    if is_secret(name) {
        Cow::Borrowed(REDACTED)
    } else {
        redact(value)
    }
}

/// Returns the settings with all secrets replaced.
pub fn redact_conf(conf: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let shown =
        |(key, value): (&String, &String)| (key.clone(), redact_setting(key, value).into_owned());
    conf.iter().map(shown).collect()
}

/// Returns the pool with the secrets in its Spark settings replaced.
pub fn redact_pool(pool: &PoolRecord) -> PoolRecord {
    PoolRecord {
        conf: redact_conf(&pool.conf),
        ..pool.clone()
    }
}

/// Returns the arguments of a program with all secrets replaced. The value after an option such as `--password` is a
/// secret too.
pub fn redact_arguments(arguments: &[String]) -> Vec<String> {
    let previous = std::iter::once("").chain(arguments.iter().map(String::as_str));
    let shown = |(previous, argument): (&str, &String)| {
        let is_value = previous.starts_with('-') && !previous.contains('=') && is_secret(previous);
        if is_value {
            REDACTED.to_owned()
        } else {
            redact(argument).into_owned()
        }
    };
    previous.zip(arguments).map(shown).collect()
}

/// Returns the program of a batch with all secrets replaced. The URL of a file can contain a password.
pub fn redact_program(program: &BatchProgram) -> BatchProgram {
    let hidden = |text: &String| redact(text).into_owned();
    let all_hidden = |texts: &[String]| texts.iter().map(hidden).collect();
    BatchProgram {
        file: hidden(&program.file),
        class_name: program.class_name.clone(),
        args: redact_arguments(&program.args),
        conf: redact_conf(&program.conf),
        pool_conf: BTreeMap::new(),
        py_files: all_hidden(&program.py_files),
        jars: all_hidden(&program.jars),
        files: all_hidden(&program.files),
        archives: all_hidden(&program.archives),
    }
}

/// Returns the event with the secrets in its texts replaced.
pub fn redact_event(event: &Event) -> Cow<'_, Event> {
    let kind = match &event.kind {
        Some(event::Kind::BatchAccepted(it)) => changed(&it.file)
            .map(|file| event::Kind::BatchAccepted(BatchAccepted { file, ..it.clone() })),
        Some(event::Kind::PolicyChanged(it)) => changed(&it.policy).map(|policy| {
            event::Kind::PolicyChanged(PolicyChanged {
                policy,
                ..it.clone()
            })
        }),
        Some(event::Kind::PoolChanged(it)) => Some(event::Kind::PoolChanged(PoolChanged {
            pool: it.pool.as_ref().map(redact_pool),
            made: it.made,
        })),
        // The reason of a failed start quotes Spark's log.
        Some(event::Kind::ServerGroupChanged(it)) => changed(&it.reason).map(|reason| {
            event::Kind::ServerGroupChanged(ServerGroupChanged {
                reason,
                ..it.clone()
            })
        }),
        _ => None,
    };
    match kind {
        None => Cow::Borrowed(event),
        kind => Cow::Owned(Event {
            kind,
            ..event.clone()
        }),
    }
}

/// Returns the statement with its secrets replaced: in its text, description and parameters, and where Spark repeats them,
/// which is in the error and in the names of the result's columns.
pub fn redact_statement(record: &StatementRecord) -> Cow<'_, StatementRecord> {
    let mut secrets = StatementSecrets::default();
    let code = secrets.hide_in_code(&record.code);
    let parameters = secrets.hide_in_parameters(&record.parameters, &record.code);
    let description = record.description.as_deref().and_then(changed);
    let error = record
        .error
        .as_ref()
        .and_then(|it| secrets.hide_in_error(it));
    let schema = record
        .result
        .as_ref()
        .and_then(|it| secrets.hide_in_schema(&it.schema));
    if code.is_none()
        && description.is_none()
        && parameters.is_none()
        && error.is_none()
        && schema.is_none()
    {
        return Cow::Borrowed(record);
    }
    let mut shown = record.clone();
    shown.code = code.unwrap_or(shown.code);
    shown.description = description.or(shown.description);
    shown.parameters = parameters.unwrap_or(shown.parameters);
    shown.error = error.or(shown.error);
    if let Some((result, schema)) = shown.result.as_mut().zip(schema) {
        result.schema = schema.into();
    }
    Cow::Owned(shown)
}

/// Returns a function that redacts any text from Spark, including the secrets of this statement.
pub fn redactor_of(record: &StatementRecord) -> impl Fn(&str) -> String {
    let mut secrets = StatementSecrets::default();
    secrets.hide_in_code(&record.code);
    secrets.hide_in_parameters(&record.parameters, &record.code);
    move |text| secrets.hide_in_message(text)
}

/// Returns the text with its secrets replaced; `None` if the text has no secrets.
fn changed(text: &str) -> Option<String> {
    match redact(text) {
        Cow::Borrowed(_) => None,
        Cow::Owned(text) => Some(text),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use serde_json::{Value, json};

    use super::*;
    use crate::registry::{ErrorCause, QueryContext, ResultManifest, StatementError};
    use crate::spark::{DataType, data_type};

    #[test]
    fn settings_are_shown_without_their_secrets() {
        let conf = [
            ("spark.hadoop.fs.s3a.secret.key", "x"),
            ("spark.sql.ansi.enabled", "true"),
            ("spark.my.url", "https://ann:x1@host/a"),
        ];
        let conf = conf.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let shown = redact_conf(&conf);
        assert_eq!(shown["spark.hadoop.fs.s3a.secret.key"], REDACTED);
        assert_eq!(shown["spark.sql.ansi.enabled"], "true");
        assert_eq!(
            shown["spark.my.url"],
            format!("https://ann:{REDACTED}@host/a")
        );
    }

    #[test]
    fn arguments_are_shown_without_their_secrets() {
        let arguments = [
            "--day",
            "2026-12-01",
            "--db-password",
            "hunter2",
            "token=hunter2",
        ];
        let shown = redact_arguments(&arguments.map(str::to_owned));
        assert_eq!(
            shown[..4],
            ["--day", "2026-12-01", "--db-password", REDACTED]
        );
        assert!(!shown[4].contains("hunter2"), "{shown:?}");
    }

    #[test]
    fn a_batch_is_shown_without_the_passwords_in_its_urls() {
        let url = |file: &str| format!("https://ann:hunter2@host/{file}");
        let program = BatchProgram {
            file: url("job.py"),
            py_files: vec![url("a.py")],
            jars: vec![url("a.jar")],
            files: vec![url("a.csv")],
            archives: vec!["s3a://b/env.zip".to_owned(), url("a.zip")],
            ..BatchProgram::default()
        };
        let shown = redact_program(&program);
        assert!(!format!("{shown:?}").contains("hunter2"), "{shown:?}");
        assert_eq!(shown.archives[0], "s3a://b/env.zip");
        let accepted = |file: String| Event {
            user: "ann".to_owned(),
            kind: Some(event::Kind::BatchAccepted(BatchAccepted {
                file,
                ..BatchAccepted::default()
            })),
            ..Event::default()
        };
        let event = accepted(program.file);
        assert_eq!(*redact_event(&event), accepted(shown.file));
        let harmless = accepted("s3a://b/job.py".to_owned());
        assert!(matches!(redact_event(&harmless), Cow::Borrowed(_)));
    }

    #[test]
    fn a_statement_is_shown_without_the_secrets_in_any_of_its_fields() {
        let record = StatementRecord {
            code: "SELECT 1".to_owned(),
            parameters: r#"{"id": 7}"#.to_owned(),
            ..StatementRecord::default()
        };
        assert!(matches!(redact_statement(&record), Cow::Borrowed(_)));
        let set = "SET spark.x.password=hunter2";
        let record = StatementRecord {
            code: set.to_owned(),
            description: Some("with token=hunter2".to_owned()),
            parameters: r#"{"id": 7, "api_key": "hunter2"}"#.to_owned(),
            error: Some(StatementError {
                message: format!("syntax error\n== SQL ==\n{set}\n^^^"),
                query_context: vec![QueryContext {
                    fragment: set.to_owned(),
                    ..QueryContext::default()
                }],
                ..StatementError::default()
            }),
            ..StatementRecord::default()
        };
        let shown = format!("{:?}", redact_statement(&record));
        assert!(!shown.contains("hunter2"), "{shown}");
        assert!(
            shown.contains("spark.x.password=") && shown.contains("7"),
            "{shown}"
        );
    }

    fn schema(names: &[&str], inner: Option<&DataType>) -> DataType {
        let field = |name: &&str| data_type::StructField {
            name: (*name).to_owned(),
            data_type: inner.map(DataType::to_nested).unwrap_or_default(),
            ..data_type::StructField::default()
        };
        let fields = names.iter().map(field).collect();
        DataType {
            kind: Some(data_type::Kind::Struct(data_type::Struct { fields })),
        }
    }

    /// `X1` is the secret. The last text is what Spark makes of it.
    #[test]
    fn a_secret_is_redacted_if_spark_echoes_it() {
        let url = "jdbc:postgresql://db/x?user=u&password=X1";
        for (code, parameters, repeated) in [
            ("SELECT length(?)", json!([url]), &*format!("length({url})")),
            ("SELECT :password", json!({"password": "X1"}), "X1"),
            (
                "SELECT upper(:pwd)",
                json!({"pwd": "a'X1!"}),
                "upper(a\\'X1!)",
            ),
            (
                "SELECT :token",
                json!({"token": {"type": "STRING", "value": "X1"}}),
                "X1",
            ),
            (
                "SELECT ?, password = ?",
                json!([1, "X1"]),
                "(password = X1)",
            ),
            (
                "SELECT password = :p",
                json!({"p": "X1"}),
                "(password = X1)",
            ),
            ("SELECT password = 'X1'", Value::Null, "(password = X1)"),
            (
                "SELECT url",
                Value::Null,
                &format!("variablereference(url='{url}')"),
            ),
            // In the JSON text of these lists, escapes stand between the name and the value.
            ("SELECT ?", json!(["password:\n'X1'"]), "X1"),
            ("SELECT ?", json!(["Authorization: Bearer\tX1"]), "X1"),
            ("SELECT ?", json!(["a\npwd=X1"]), "X1"),
        ] {
            let nested = schema(&[repeated], None);
            let record = StatementRecord {
                code: code.to_owned(),
                parameters: parameters.to_string(),
                result: Some(ResultManifest {
                    schema: schema(&[repeated, "harmless"], Some(&nested)).encode_to_vec(),
                    ..ResultManifest::default()
                }),
                error: Some(StatementError {
                    message: format!("The value {repeated} cannot be cast"),
                    causes: vec![ErrorCause {
                        r#type: "java.io.IOException".to_owned(),
                        message: repeated.to_owned(),
                    }],
                    ..StatementError::default()
                }),
                ..StatementRecord::default()
            };
            let shown = redact_statement(&record);
            let stored = String::from_utf8_lossy(&shown.encode_to_vec()).into_owned();
            assert!(!stored.contains("X1"), "{code}: {stored}");
            assert!(!redactor_of(&record)(repeated).contains("X1"), "{code}");
            assert!(
                stored.contains("harmless") && stored.contains(" cannot be cast"),
                "{stored}"
            );
            assert!(serde_json::from_str::<Value>(&shown.parameters).is_ok());
        }
    }

    #[test]
    fn column_names_are_hidden_only_if_the_statement_has_secrets() {
        for (code, is_hidden) in [
            ("SELECT count(1), token", false),
            ("SELECT '${my.token}'", true),
        ] {
            let record = StatementRecord {
                code: code.to_owned(),
                result: Some(ResultManifest {
                    schema: schema(&["count(1)", "token"], None).encode_to_vec(),
                    ..ResultManifest::default()
                }),
                ..StatementRecord::default()
            };
            assert_eq!(*redact_statement(&record) != record, is_hidden, "{code}");
        }
    }
}
