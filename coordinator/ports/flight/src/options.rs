//! The settings of a connection's session: its catalog, its schema, and Spark's configuration.

use std::collections::BTreeMap;

use bytes::Bytes;
use libra_api::SubmitRequest;
use libra_middleware::Failure;
use prost::{Message, Oneof};

use super::call::Call;
use super::status::malformed;
use libra_proto::sql::quoted;
use libra_proto::types::why_own_key_is_refused;

/// The request and the result of the actions `SetSessionOptions` and `GetSessionOptions`.
#[derive(Clone, PartialEq, Message)]
struct Options {
    #[prost(btree_map = "string, message", tag = "1")]
    options: BTreeMap<String, OptionValue>,
}

#[derive(Clone, PartialEq, Message)]
struct OptionValue {
    #[prost(oneof = "Value", tags = "1, 2, 3, 4, 5")]
    value: Option<Value>,
}

#[derive(Clone, PartialEq, Oneof)]
enum Value {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(bool, tag = "2")]
    Flag(bool),
    #[prost(sfixed64, tag = "3")]
    Whole(i64),
    #[prost(double, tag = "4")]
    Float(f64),
    /// A list of texts, which no setting of Spark takes. It stays encoded.
    #[prost(bytes = "vec", tag = "5")]
    List(Vec<u8>),
}

#[derive(Clone, PartialEq, Message)]
struct SetResult {
    #[prost(btree_map = "string, message", tag = "1")]
    errors: BTreeMap<String, Outcome>,
}

/// The error of an option, and the result of `CloseSession`.
#[derive(Clone, PartialEq, Message)]
struct Outcome {
    #[prost(int32, tag = "1")]
    code: i32,
}

const CLOSED: Outcome = Outcome { code: 1 };
const INVALID_VALUE: Outcome = Outcome { code: 2 };
const CANNOT_BE_SET: Outcome = Outcome { code: 3 };

/// Sets options: `catalog`, `schema`, or keys of Spark's configuration.
pub(super) async fn set(call: &Call, body: &Bytes) -> Result<Vec<u8>, Failure> {
    let mut result = SetResult::default();
    for (name, option) in Options::decode(body.clone()).map_err(malformed)?.options {
        let value = match option.value {
            Some(Value::Text(text)) => Some(text),
            Some(Value::Flag(flag)) => Some(flag.to_string()),
            Some(Value::Whole(number)) => Some(number.to_string()),
            Some(Value::Float(number)) => Some(number.to_string()),
            Some(Value::List(_)) => {
                result.errors.insert(name, INVALID_VALUE);
                continue;
            }
            None => None,
        };
        let sql = match (name.as_str(), value) {
            // Spark 4.3 would look for a column with the name of the catalog, so the name is sent as text.
            ("catalog", Some(catalog)) => format!("SET CATALOG {}", text(&catalog)),
            ("schema", Some(schema)) => format!("USE SCHEMA {}", quoted(&schema)),
            ("catalog" | "schema", None) => {
                result.errors.insert(name, INVALID_VALUE);
                continue;
            }
            (key, Some(value)) => format!("SET {} = {}", quoted(key), quoted(&value)),
            (key, None) => format!("RESET {}", quoted(key)),
        };
        match call.result(SubmitRequest::sql(sql)).await {
            Ok(_) => {}
            // Spark refuses the option. The result cannot carry a message, so a refused Libra key fails the whole call.
            Err(Failure::Status(_)) if why_own_key_is_refused(&name).is_none() => {
                result.errors.insert(name, CANNOT_BE_SET);
            }
            Err(refused) => return Err(refused),
        }
    }
    Ok(result.encode_to_vec())
}

/// Quotes text for SQL.
fn text(value: &str) -> String {
    format!("'{}'", value.replace('\\', r"\\").replace('\'', r"\'"))
}

/// Returns the session's current catalog and schema.
pub(super) async fn get(call: &Call) -> Result<Vec<u8>, Failure> {
    let query =
        SubmitRequest::sql("SELECT current_catalog() AS catalog, current_schema() AS schema");
    let rows = call.rows(query).await?;
    let values = rows.into_iter().flatten();
    let options = ["catalog", "schema"]
        .into_iter()
        .zip(values)
        .map(|(name, value)| {
            let text = value.as_str().unwrap_or_default().to_owned();
            let value = Some(Value::Text(text));
            (name.to_owned(), OptionValue { value })
        });
    let options = Options {
        options: options.collect(),
    };
    Ok(options.encode_to_vec())
}

/// Closes the session, if any statement has opened it.
pub(super) async fn close(call: &Call) -> Result<Vec<u8>, Failure> {
    let id = call.session_id()?;
    let known = call.services.sessions.client_session(&id);
    if known.is_some_and(|known| known.state().is_live() || known.has_remains()) {
        let caller = call.caller_now();
        call.services.sessions.close_session(&caller, &id).await?;
    }
    Ok(CLOSED.encode_to_vec())
}
