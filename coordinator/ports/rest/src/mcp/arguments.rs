//! Reads the arguments of a tool.
//!
//! **Invariant:** an unknown argument is never dropped in silence, unless it is known to be a client's own. A tool that
//! changes something refuses it, because it could mean "do not write".

use libra_proto::types::JobId;
use libra_service::{AgentWork, Allowed, ServiceError};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::extract::body::parse;

/// Arguments that clients such as n8n add to each call, outside the model's control. Names are compared in lower case,
/// without punctuation.
const CLIENT_ARGUMENTS: [&str; 16] = [
    "action",
    "callid",
    "chatid",
    "chatinput",
    "conversationid",
    "correlationid",
    "executionid",
    "messageid",
    "meta",
    "requestid",
    "runid",
    "sessionid",
    "threadid",
    "tool",
    "toolcallid",
    "traceid",
];
/// All tools refuse an unknown argument whose name contains one of these words: it asks for another user, pool or
/// table.
const REFUSED_PARTS: [&str; 10] = [
    "user", "doas", "runas", "proxy", "role", "tenant", "pool", "catalog", "schema", "database",
];
/// Up to this number, a float holds each whole number exactly.
const MAX_EXACT_FLOAT: f64 = 9e15;

/// The arguments of all tools. `tools.json` says which a tool takes.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Arguments {
    sql: Option<String>,
    parameters: Option<Value>,
    again: Option<Value>,
    pub(super) job_id: Option<Value>,
    pub(super) offset: Option<u64>,
    pub(super) rows: Option<u64>,
    pub(super) wait_seconds: Option<u64>,
    schema: Option<String>,
    like: Option<String>,
    table: Option<String>,
    /// The names of unknown arguments, which the answer must mention.
    #[serde(skip)]
    pub(super) ignored: Vec<String>,
}

impl Arguments {
    pub(super) fn parse(tool: &str, given: &Value) -> Result<Self, ServiceError> {
        let tools = all_tools();
        let Some(described) = tools.iter().find(|it| it["name"] == tool) else {
            let names: Vec<&str> = tools.iter().filter_map(|it| it["name"].as_str()).collect();
            return Err(ServiceError::invalid("name", tool, Allowed::one_of(&names)));
        };
        if !given.is_object() && !given.is_null() {
            return Err(ServiceError::invalid(
                "arguments",
                given.to_string(),
                "an object",
            ));
        }
        let known = &described["inputSchema"]["properties"];
        let only_reads = described["annotations"]["readOnlyHint"] == true;
        let (mut taken, mut ignored) = (Map::new(), Vec::new());
        for (name, value) in given.as_object().into_iter().flatten() {
            let plain = name
                .replace(|it: char| !it.is_alphanumeric(), "")
                .to_lowercase();
            if let Some(schema) = known.get(name) {
                let number = whole_number(value).filter(|_| schema["type"] == "integer");
                taken.insert(
                    name.clone(),
                    number.map_or_else(|| value.clone(), Value::from),
                );
            } else if CLIENT_ARGUMENTS.contains(&plain.as_str()) {
                tracing::trace!(name, "ignoring a client-specific argument");
            } else if only_reads && !REFUSED_PARTS.iter().any(|it| plain.contains(it)) {
                ignored.push(name.clone());
            } else {
                let names = known.as_object().into_iter().flat_map(Map::keys);
                let names: Vec<&str> = names.map(String::as_str).collect();
                return Err(ServiceError::invalid(
                    "argument",
                    name,
                    Allowed::one_of(&names),
                ));
            }
        }
        let parsed = parse(Value::from(taken).to_string().as_bytes());
        let parsed: Self = parsed.map_err(|it| it.error().clone())?.value;
        Ok(Self { ignored, ..parsed })
    }

    pub(super) fn into_work(self, tool: &str) -> Result<AgentWork, ServiceError> {
        let Self {
            sql,
            parameters,
            schema,
            like,
            ..
        } = self;
        Ok(match tool {
            "tables" => AgentWork::Tables { schema, like },
            "describe" => AgentWork::Describe {
                table: required("table", self.table)?,
            },
            "execute" => {
                // Some models fill in every argument, so `""` and `false` mean unset.
                let again = self.again.filter(|it| *it != "" && *it != false);
                let again = again.map(|it| job_id("again", Some(it))).transpose()?;
                AgentWork::Execute {
                    sql: required("sql", sql)?,
                    parameters,
                    again,
                }
            }
            _ => AgentWork::Query {
                sql: required("sql", sql)?,
                parameters,
            },
        })
    }
}

pub(super) fn all_tools() -> Vec<Value> {
    serde_json::from_str(include_str!("tools.json")).unwrap_or_default()
}

/// Models also write 100 as `100.0` and as `"100"`.
fn whole_number(value: &Value) -> Option<u64> {
    let number = value
        .as_f64()
        .or_else(|| value.as_str()?.trim().parse().ok())?;
    let exact = Some(number).filter(|it| *it <= MAX_EXACT_FLOAT)?;
    // A float without a fraction is printed as a whole number.
    exact.to_string().parse().ok()
}

fn required<T>(name: &str, value: Option<T>) -> Result<T, ServiceError> {
    value.ok_or_else(|| {
        ServiceError::invalid(name, "(missing)", "a value: this argument is required")
    })
}

pub(super) fn job_id(name: &str, value: Option<Value>) -> Result<JobId, ServiceError> {
    let value = required(name, value)?;
    let job = value.as_str().and_then(|it| it.parse().ok());
    job.ok_or_else(|| {
        ServiceError::invalid(
            name,
            value.to_string(),
            "the id in an earlier answer, such as \"job-17\"",
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_whole_number_may_be_a_string_or_a_float() {
        let rows =
            |rows: Value| Arguments::parse("query", &json!({"rows": rows})).map(|it| it.rows);
        for given in [json!(100), json!(100.0), json!("100"), json!(" 100.0")] {
            assert_eq!(rows(given).unwrap(), Some(100));
        }
        for given in [
            json!(1.5),
            json!("1.5"),
            json!(-1),
            json!("true"),
            json!(1e300),
        ] {
            let message = rows(given.clone()).unwrap_err().message;
            assert!(
                message.contains(&format!("`rows` is `{given}`")),
                "{message}"
            );
        }
    }

    #[test]
    fn only_harmless_unknown_arguments_are_ignored() {
        let ignored = |tool, name: &str| {
            Arguments::parse(tool, &json!({name: "a"}))
                .ok()
                .map(|it| it.ignored.join(","))
        };
        for tool in ["query", "execute", "result", "cancel", "tables", "describe"] {
            for name in [
                "sessionId",
                "chatInput",
                "action",
                "toolCallId",
                "run_id",
                "_meta",
            ] {
                assert_eq!(ignored(tool, name).as_deref(), Some(""), "{tool} {name}");
            }
            for name in ["pool", "userId", "do_as"] {
                assert_eq!(ignored(tool, name), None, "{tool} {name}");
            }
        }
        assert_eq!(ignored("query", "limit").as_deref(), Some("limit"));
        assert_eq!(ignored("execute", "dryRun"), None);
    }
}
