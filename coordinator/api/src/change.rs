//! Requests that change the settings of a pool or a server group. Their fields come from [`libra_proto::fields`].

use std::collections::BTreeMap;
use std::fmt;

use libra_proto::fields::{Field, FieldTable, IfMissing, Kind, request_schema, text_of};
use libra_proto::registry::{PoolRecord, ServerGroupSettings};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::whole::Whole;
use crate::{Allowed, FieldError};

/// New values of some fields, by their names in JSON. Null sets the default. The values are not checked yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldChanges(pub BTreeMap<String, Value>);

impl FieldChanges {
    /// Reads names and values as a user has typed them. An empty value sets the default.
    pub fn from_texts<M: FieldTable>(texts: impl IntoIterator<Item = (String, String)>) -> Self {
        let values = texts.into_iter().map(|(name, text)| {
            let value = match (M::field(&name), text.trim()) {
                (_, "") => Value::Null,
                (Some(field), text) => field.kind.parse(text),
                (None, text) => text.into(),
            };
            (name, value)
        });
        Self(values.collect())
    }

    /// Adds the new value of a field.
    pub fn with(mut self, name: &str, value: impl Serialize) -> Self {
        self.0.insert(name.to_owned(), json!(value));
        self
    }

    /// Stores the allowed values in `message`. Returns an error for each other value, and for each unknown name.
    #[must_use]
    pub fn apply<M: FieldTable>(&self, message: &mut M) -> Vec<FieldError> {
        let mut errors = Vec::new();
        for field in M::FIELDS {
            match self.0.get(field.name) {
                None => {}
                Some(Value::Null) => field.copy(&message.with_defaults(), message),
                Some(value) if field.kind.allows(value) => (field.set)(message, value.clone()),
                Some(value) => {
                    let allowed = match field.kind {
                        Kind::Choice(words) => Allowed::one_of(words),
                        kind => kind.allowed().into(),
                    };
                    errors.push(FieldError::new(field.name, text_of(value), allowed));
                }
            }
        }
        for (name, value) in self.0.iter().filter(|(name, _)| M::field(name).is_none()) {
            errors.push(FieldError::new(
                name,
                text_of(value),
                Allowed::one_of(&M::field_names()),
            ));
        }
        errors
    }
}

/// Request body that creates or replaces a pool.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct PutPoolRequest(#[serde(deserialize_with = "put::<PoolRecord, _>")] pub FieldChanges);

/// Request body that changes some settings of a pool.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct ChangePoolRequest(
    #[serde(deserialize_with = "patch::<PoolRecord, _>")] pub FieldChanges,
);

/// Request body that creates a server group, or replaces its settings.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct PutServerGroupRequest(
    #[serde(deserialize_with = "put::<ServerGroupSettings, _>")] pub FieldChanges,
);

impl ToSchema for PutPoolRequest {}
impl PartialSchema for PutPoolRequest {
    fn schema() -> RefOr<Schema> {
        request_schema::<PoolRecord>(true)
    }
}

impl ToSchema for ChangePoolRequest {}
impl PartialSchema for ChangePoolRequest {
    fn schema() -> RefOr<Schema> {
        request_schema::<PoolRecord>(false)
    }
}

impl ToSchema for PutServerGroupRequest {}
impl PartialSchema for PutServerGroupRequest {
    fn schema() -> RefOr<Schema> {
        request_schema::<ServerGroupSettings>(true)
    }
}

fn put<'de, M: FieldTable, D: Deserializer<'de>>(body: D) -> Result<FieldChanges, D::Error> {
    body.deserialize_map(BodyVisitor {
        fields: M::FIELDS,
        is_put: true,
    })
}

fn patch<'de, M: FieldTable, D: Deserializer<'de>>(body: D) -> Result<FieldChanges, D::Error> {
    body.deserialize_map(BodyVisitor {
        fields: M::FIELDS,
        is_put: false,
    })
}

/// Reads a body with the same errors as serde has for a struct. The REST port explains these errors.
struct BodyVisitor<M: 'static> {
    fields: &'static [Field<M>],
    is_put: bool,
}

impl<'de, M: FieldTable> Visitor<'de> for BodyVisitor<M> {
    type Value = FieldChanges;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut body: A) -> Result<FieldChanges, A::Error> {
        let mut values = BTreeMap::new();
        while let Some(name) = body.next_key::<String>()? {
            let field = M::field(&name).ok_or_else(|| {
                let known = M::field_names().join("`, `");
                A::Error::custom(format!("unknown field `{name}`, expected one of `{known}`"))
            })?;
            let is_required = self.is_put && field.if_missing == IfMissing::Refuse;
            let value = match field.kind {
                Kind::Whole { .. } | Kind::Limit { .. } | Kind::ByteLimit { .. } => {
                    next::<Whole, _>(&mut body, is_required)
                }
                Kind::Delay | Kind::Duration | Kind::DurationOrZero => {
                    next::<f64, _>(&mut body, is_required)
                }
                Kind::Flag => next::<bool, _>(&mut body, is_required),
                Kind::Choice(_) | Kind::ServerGroup => next::<String, _>(&mut body, is_required),
                Kind::Names => next::<Vec<String>, _>(&mut body, is_required),
                Kind::SparkConfig => next::<BTreeMap<String, String>, _>(&mut body, true),
            };
            if values.insert(name, value?).is_some() {
                return Err(A::Error::duplicate_field(field.name));
            }
        }
        for field in self.fields {
            match (values.get(field.name), field.if_missing) {
                (None, IfMissing::Refuse) if self.is_put => {
                    return Err(A::Error::missing_field(field.name));
                }
                (None, IfMissing::Reset) if self.is_put => {
                    values.insert(field.name.to_owned(), Value::Null)
                }
                (Some(Value::Null), IfMissing::Refuse | IfMissing::Keep) => {
                    values.remove(field.name)
                }
                _ => None,
            };
        }
        Ok(FieldChanges(values))
    }
}

/// Reads a value of the type `T`. If it is not required, it can be null.
fn next<'de, T, A>(body: &mut A, is_required: bool) -> Result<Value, A::Error>
where
    T: Deserialize<'de> + Serialize,
    A: MapAccess<'de>,
{
    let value: Option<T> = if is_required {
        Some(body.next_value()?)
    } else {
        body.next_value()?
    };
    Ok(json!(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patched(pool: &mut PoolRecord, body: Value) -> Vec<String> {
        let ChangePoolRequest(changes) = serde_json::from_value(body).unwrap();
        changes
            .apply(pool)
            .into_iter()
            .map(|error| error.field)
            .collect()
    }

    #[test]
    fn a_pool_patch_leaves_omitted_fields_unchanged() {
        let mut pool = PoolRecord::named("interactive");
        let body = json!({"weight": 3.0, "maxRunning": 5, "maxReadBytes": 7, "reservedSlots": 4, "users": ["ann"]});
        assert_eq!(patched(&mut pool, body), [""; 0]);
        assert_eq!(
            (pool.weight, pool.max_running, pool.reserved_slots),
            (3, 5, 4)
        );
        let expected = PoolRecord {
            max_running: 0,
            reserved_slots: 1,
            ..pool.clone()
        };
        let body =
            json!({"weight": null, "maxRunning": null, "reservedSlots": null, "users": null});
        assert_eq!(patched(&mut pool, body), [""; 0]);
        assert_eq!(pool, expected);
    }

    #[test]
    fn each_invalid_value_gets_an_error() {
        let body = json!({
            "weight": 0, "minShare": 1_000_001, "schedulingMode": "fair", "maxRunning": 0, "maxRunSeconds": 0,
            "maxReadBytes": (1_u64 << 53) + 1, "reservedCores": 1_000_001, "preemptAfterSeconds": -0.5, "groups": [""]
        });
        let mut refused = patched(&mut PoolRecord::named("p"), body.clone());
        refused.sort();
        assert!(body.as_object().unwrap().keys().eq(&refused), "{refused:?}");
    }

    #[test]
    fn an_unknown_field_is_rejected_even_without_a_value() {
        let changes =
            FieldChanges::from_texts::<PoolRecord>([("wieght".to_owned(), String::new())]);
        assert_eq!(
            changes.apply(&mut PoolRecord::named("p"))[0].field,
            "wieght"
        );
    }

    #[test]
    fn a_put_request_must_set_each_required_field_exactly_once() {
        for (body, problem) in [
            (r#"{"weight": 1, "weight": 2}"#, "duplicate field `weight`"),
            (r#"{"weight": null}"#, "expected a whole number"),
            (r#"{"weight": 1}"#, "missing field `minShare`"),
        ] {
            let error = serde_json::from_str::<PutPoolRequest>(body).unwrap_err();
            assert!(error.to_string().contains(problem), "{error}");
        }
    }
}
