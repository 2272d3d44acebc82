//! The bodies, paths and queries of requests. Unknown fields are refused, as in Livy.
//!
//! PURE: no I/O and no clock.

use std::collections::BTreeMap;
use std::fmt;

use libra_middleware::gateway_keys::{Meaning, check_same_user, plain_key};
use libra_service::{ErrorCode, ServiceError};
use serde::Deserialize;
use serde_json::{Number, Value, json};

/// A text, a number or a boolean. Airflow sends what its user wrote, for example `"executorCores": "2"` beside
/// `"driverCores": 1`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(untagged)]
pub(crate) enum Scalar {
    Text(String),
    Number(Number),
    Boolean(bool),
}

impl fmt::Display for Scalar {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => formatter.write_str(text),
            Self::Number(number) => number.fmt(formatter),
            Self::Boolean(boolean) => boolean.fmt(formatter),
        }
    }
}

/// A session or a batch in a path. As in Livy, digits are an id, and all else is a name.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub(crate) enum IdOrName {
    Id(u64),
    Name(String),
}

impl From<String> for IdOrName {
    fn from(text: String) -> Self {
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        let id = text.parse().ok().filter(|_| is_number);
        id.map_or(Self::Name(text), Self::Id)
    }
}

impl IdOrName {
    /// Livy's message if there is no such session or batch.
    pub(crate) fn not_found(&self) -> String {
        match self {
            Self::Id(id) => format!("Session '{id}' not found."),
            Self::Name(name) => format!("Session '{name}' not found."),
        }
    }
}

/// The part of a list or a log that a client wants.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Window {
    from: Option<i64>,
    size: Option<i64>,
}

impl Window {
    /// The size of a page if the request has none. Also Livy's default.
    const DEFAULT_SIZE: i64 = 100;

    /// The first position, from 0; `None` if the request has none, or a negative one.
    pub(crate) fn start(self) -> Option<u64> {
        self.from.and_then(|from| from.try_into().ok())
    }

    pub(crate) fn size(self) -> i64 {
        self.size.unwrap_or(Self::DEFAULT_SIZE)
    }

    /// The response to a request for a list. Livy calls batches sessions too.
    pub(crate) fn list<T>(self, all: Vec<T>, view: impl Fn(&T) -> Value) -> Value {
        let total = all.len();
        let views: Vec<_> = self
            .of(all, Self::DEFAULT_SIZE)
            .map(|it| view(&it))
            .collect();
        json!({"from": self.start().unwrap_or(0), "total": total, "sessions": views})
    }

    /// The wanted items of a list. A negative size means all.
    pub(crate) fn of<T>(self, items: Vec<T>, default_size: i64) -> impl Iterator<Item = T> {
        let from = usize::try_from(self.start().unwrap_or(0)).unwrap_or(usize::MAX);
        let size = usize::try_from(self.size.unwrap_or(default_size)).unwrap_or(usize::MAX);
        items.into_iter().skip(from).take(size)
    }
}

pub(crate) fn invalid_request(message: impl Into<String>) -> ServiceError {
    ServiceError::new(ErrorCode::InvalidRequest, message)
}

/// The fields that sessions and batches have in common.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Resources {
    pub(crate) proxy_user: Option<String>,
    pub(crate) queue: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) jars: Option<Vec<String>>,
    pub(crate) py_files: Option<Vec<String>>,
    pub(crate) files: Option<Vec<String>>,
    pub(crate) archives: Option<Vec<String>>,
    conf: Option<BTreeMap<String, Option<Scalar>>>,
    driver_memory: Option<Scalar>,
    driver_cores: Option<Scalar>,
    executor_memory: Option<Scalar>,
    executor_cores: Option<Scalar>,
    num_executors: Option<Scalar>,
}

impl Resources {
    /// The Spark settings that the request asks for. `meaning` classifies each one. `user` is the user of the session
    /// or batch.
    ///
    /// # Errors
    /// When a setting is refused.
    pub(crate) fn conf(
        &self,
        user: &str,
        meaning: fn(&str, &str) -> Result<Meaning, ServiceError>,
    ) -> Result<BTreeMap<String, String>, ServiceError> {
        let mut conf = BTreeMap::new();
        for (key, value) in self.conf.iter().flatten() {
            let Some(value) = value.as_ref().map(ToString::to_string) else {
                continue;
            };
            match meaning(key, &value)? {
                // Only Livy's keys are dropped, because a program may read those of other gateways.
                Meaning::Ignored if plain_key(key).starts_with("livy.") => {}
                Meaning::User => check_same_user(key, &value, user)?,
                _ => drop(conf.insert(key.clone(), value)),
            }
        }
        let fields = [
            ("spark.driver.memory", &self.driver_memory),
            ("spark.driver.cores", &self.driver_cores),
            ("spark.executor.memory", &self.executor_memory),
            ("spark.executor.cores", &self.executor_cores),
            ("spark.executor.instances", &self.num_executors),
        ];
        let fields = fields.into_iter().filter_map(|(key, value)| {
            let value = value.as_ref()?.to_string();
            Some((key.to_owned(), value))
        });
        conf.extend(fields);
        Ok(conf)
    }
}

/// The fields of a body that Libra does not read.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub(crate) struct OtherFields(BTreeMap<String, Value>);

impl OtherFields {
    /// Refuses any non-null field that is not in `harmless`, because it may be a misspelled `proxyUser`.
    pub(crate) fn check(&self, harmless: &[&str]) -> Result<(), ServiceError> {
        let mut fields = self.0.iter();
        let Some((name, _)) =
            fields.find(|(name, value)| !value.is_null() && !harmless.contains(&name.as_str()))
        else {
            return Ok(());
        };
        let name: String = name.chars().take(120).collect();
        let message = format!(
            "the body has the field `{name}`, but Livy's API does not define it for this request"
        );
        Err(invalid_request(message))
    }
}

/// The body of `POST /batches`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NewBatch {
    pub(crate) file: Option<String>,
    pub(crate) class_name: Option<String>,
    pub(crate) args: Option<Vec<Scalar>>,
    #[serde(flatten)]
    pub(crate) resources: Resources,
    #[serde(flatten)]
    pub(crate) other: OtherFields,
}

/// The body of `POST /sessions`.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub(crate) struct NewSession {
    pub(crate) kind: Option<String>,
    #[serde(flatten)]
    pub(crate) resources: Resources,
    #[serde(flatten)]
    pub(crate) other: OtherFields,
}

/// The body of `POST /sessions/{session}/statements`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct NewStatement {
    pub(crate) code: String,
    pub(crate) kind: Option<String>,
    #[serde(flatten)]
    pub(crate) other: OtherFields,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_settings_are_accepted_as_numbers_or_strings() {
        let body = r#"{
            "kind": "sql", "name": null, "driverCores": 1, "executorCores": "2", "numExecutors": 3,
            "conf": {"spark.a": 1, "spark.b": true, "spark.c": "x", "spark.d": null, "livy.rsc.rpc.threads": "1"},
            "heartbeatTimeoutInSecond": 60, "unknown": {}
        }"#;
        let session: NewSession = serde_json::from_str(body).unwrap();
        assert_eq!(session.kind.as_deref(), Some("sql"));
        assert!(
            session
                .other
                .check(&["heartbeatTimeoutInSecond", "unknown"])
                .is_ok()
        );
        assert!(session.other.check(&["heartbeatTimeoutInSecond"]).is_err());
        let conf = session
            .resources
            .conf("ann", libra_middleware::gateway_keys::meaning)
            .unwrap();
        let conf: Vec<_> = conf.iter().map(|(k, v)| format!("{k}={v}")).collect();
        assert_eq!(
            conf,
            [
                "spark.a=1",
                "spark.b=true",
                "spark.c=x",
                "spark.driver.cores=1",
                "spark.executor.cores=2",
                "spark.executor.instances=3"
            ]
        );
        assert_eq!(
            serde_json::from_str::<NewSession>("{}").unwrap(),
            NewSession::default()
        );
    }
}
