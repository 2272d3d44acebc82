//! Example bodies for all requests and responses.
//!
//! `examples.json` has the hand-written examples, by operation and status (`request` for the request body). Examples of
//! errors are created by the server's own code.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use libra_service::{ErrorCode, Limit, ServiceError};
use serde_json::Value;
use utoipa::openapi::RefOr;
use utoipa::openapi::path::Operation;

use crate::problem::{PROBLEM_JSON, Problem};

/// Bodies by operation, status and media type.
type Bodies = BTreeMap<String, BTreeMap<String, BTreeMap<String, Value>>>;

// If `examples.json` is invalid, the OpenAPI document has no examples. A test checks the file.
static BODIES: LazyLock<Bodies> =
    LazyLock::new(|| serde_json::from_str(include_str!("examples.json")).unwrap_or_default());

/// Adds the examples to an operation.
pub(super) fn put(path: &str, method: &str, operation: &mut Operation) {
    let own = BODIES.get(&format!("{method} {path}"));
    let body = |status: &str, kind: &str| own?.get(status)?.get(kind).cloned();
    if let Some(RefOr::T(request)) = &mut operation.request_body {
        for (kind, content) in &mut request.content {
            if let RefOr::T(content) = content {
                content.example = body("request", kind);
            }
        }
    }
    for (status, response) in &mut operation.responses.responses {
        let RefOr::T(response) = response else {
            continue;
        };
        for (kind, content) in &mut response.content {
            let RefOr::T(content) = content else {
                continue;
            };
            content.example = if kind == PROBLEM_JSON {
                refusal(path, method, status)
            } else {
                body(status, kind)
            };
        }
    }
}

fn refusal(path: &str, method: &str, status: &str) -> Option<Value> {
    let refused = |code: ErrorCode| ServiceError::new(code, code.kind().title);
    let error = match status {
        "404" if path.contains("{jobId}") => ServiceError::unknown_statement("job-17", None),
        "404" if path.contains("{batchId}") => refused(ErrorCode::BatchNotFound),
        "404" if path.contains("{sessionId}") => ServiceError::unknown_session("user-alice"),
        "404" if path.contains("/pools/") => ServiceError::unknown_pool("nightly"),
        "404" if path.contains("/server-groups/") => refused(ErrorCode::ServerGroupNotFound),
        "404" if path.contains("/users/") => refused(ErrorCode::UserNotFound),
        "404" if path.ends_with("{group}") => refused(ErrorCode::GroupNotFound),
        "404" => refused(ErrorCode::NotFound),
        "409" if path.contains("/server-groups/") => refused(ErrorCode::ServerGroupInUse),
        "409" if path.contains("/users") || path.contains("/groups") => refused(match method {
            "DELETE" => ErrorCode::ExternalGroup,
            _ => ErrorCode::OwnAccount,
        }),
        "409" if path.ends_with("/result") => refused(ErrorCode::StatementNotFinished),
        "409" if path.contains("/pools/") => refused(ErrorCode::PoolInUse),
        "409" if path.ends_with("/statements") => refused(ErrorCode::SessionClosed),
        "409" if method == "DELETE" => ServiceError::mode_shared(),
        "429" => ServiceError::quota_exceeded(Limit::Requests, 2_000, 1_000),
        "503" => ServiceError::no_leader(false),
        _ => {
            let mut codes = ErrorCode::ALL.iter();
            let code = codes.find(|code| code.kind().status.to_string() == status);
            refused(*code?)
        }
    };
    let id = "5f1c7a3e-0d0b-4f5e-9a53-0c9f7d8f2b11";
    let path = path.replace("{sessionId}", "user-alice");
    let path = path
        .replace("{jobId}", "job-17")
        .replace("{batchId}", "batch-1")
        .replace("{user}", "ann")
        .replace("{group}", "analysts")
        .replace("{name}", "nightly");
    serde_json::to_value(Problem::from(error).body(&path, Some(id))).ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use libra_api::{CreateSessionRequest, PutPoolRequest, SubmitRequest};

    fn document() -> Value {
        serde_json::to_value(super::super::full_document()).unwrap()
    }

    /// All bodies of the document: location, schema, example.
    fn bodies(document: &Value) -> Vec<(String, Value, Value)> {
        let mut all = Vec::new();
        for (path, item) in document["paths"].as_object().unwrap() {
            for (method, operation) in item.as_object().unwrap() {
                let requests = operation.get("requestBody").map(|body| ("request", body));
                let responses = operation["responses"].as_object().unwrap();
                let responses = responses.iter().map(|(status, r)| (status.as_str(), r));
                for (what, body) in requests.into_iter().chain(responses) {
                    let contents = body.get("content").and_then(Value::as_object);
                    for (kind, content) in contents.into_iter().flatten() {
                        all.push((
                            format!("{method} {path} {what} {kind}"),
                            content["schema"].clone(),
                            content.get("example").cloned().unwrap_or(Value::Null),
                        ));
                    }
                }
            }
        }
        all
    }

    /// Validates a value against a schema, and returns the errors. Supports only the needed parts of JSON Schema.
    fn wrong(document: &Value, schema: &Value, value: &Value, at: &str) -> Vec<String> {
        if let Some(name) = schema["$ref"].as_str() {
            let pointer = name.trim_start_matches('#');
            let target = document.pointer(pointer).unwrap();
            return wrong(document, target, value, at);
        }
        if let Some(choices) = schema["oneOf"].as_array() {
            let fits = |s: &&Value| wrong(document, s, value, at).is_empty();
            return match choices.iter().find(fits) {
                Some(_) => Vec::new(),
                None => vec![format!("{at}: {value} fits none of {schema}")],
            };
        }
        if let Some(parts) = schema["allOf"].as_array()
            && parts.iter().all(|part| part["properties"].is_object())
        {
            let (mut properties, mut required) = (serde_json::Map::new(), Vec::new());
            for part in parts {
                properties.extend(part["properties"].as_object().unwrap().clone());
                required.extend(part["required"].as_array().into_iter().flatten());
            }
            let merged =
                json!({ "type": "object", "properties": properties, "required": required });
            return wrong(document, &merged, value, at);
        }
        let kinds = match &schema["type"] {
            Value::Null => return Vec::new(),
            Value::Array(kinds) => kinds.clone(),
            kind => vec![kind.clone()],
        };
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(n) if n.is_f64() => "number",
            Value::Number(_) => "integer",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        if !kinds
            .iter()
            .any(|k| k == kind || (k == "number" && kind == "integer"))
        {
            return vec![format!("{at}: {value} is {kind}, not {kinds:?}")];
        }
        match value {
            Value::Array(items) => items
                .iter()
                .flat_map(|item| wrong(document, &schema["items"], item, at))
                .collect(),
            Value::Object(fields) => wrong_fields(document, schema, fields, at),
            _ => Vec::new(),
        }
    }

    fn wrong_fields(
        document: &Value,
        schema: &Value,
        fields: &serde_json::Map<String, Value>,
        at: &str,
    ) -> Vec<String> {
        let mut found = Vec::new();
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        for name in required.iter().filter_map(Value::as_str) {
            if !fields.contains_key(name) {
                found.push(format!("{at}: {name} is missing"));
            }
        }
        let Some(properties) = schema["properties"].as_object() else {
            return found;
        };
        for (name, value) in fields {
            match properties.get(name) {
                None => found.push(format!("{at}: {name} is no field")),
                Some(schema) => {
                    found.extend(wrong(document, schema, value, &format!("{at}.{name}")));
                }
            }
        }
        found
    }

    #[test]
    fn every_body_has_an_example_that_fits_its_schema() {
        let document = document();
        let bodies = bodies(&document);
        assert!(bodies.len() > 150, "{}", bodies.len());
        for (place, schema, example) in bodies {
            let binary = place.ends_with("arrow.stream") || place.ends_with(".sheet");
            assert!(binary || !example.is_null(), "no example: {place}");
            if !binary && !place.ends_with("text/event-stream") {
                assert_eq!(wrong(&document, &schema, &example, &place), [""; 0]);
            }
        }
    }

    #[test]
    fn the_statement_schema_allows_parameters_as_list_or_object() {
        let document = document();
        let schema = json!({ "$ref": "#/components/schemas/Statement" });
        let list = &BODIES["GET /api/v1/statements"]["200"]["application/json"];
        let mut statement = list["statements"][0].clone();
        for parameters in [json!([]), json!([1]), json!({ "a": 1 })] {
            statement["parameters"] = parameters;
            assert_eq!(wrong(&document, &schema, &statement, "body"), [""; 0]);
        }
    }

    #[test]
    fn the_schema_validator_reports_invalid_fields() {
        let document = document();
        let schema = json!({ "$ref": "#/components/schemas/PutPoolRequest" });
        for (body, problem) in [
            (
                json!({ "weight": 1, "minShare": 0 }),
                "schedulingMode is missing",
            ),
            (
                json!({ "weight": "1", "minShare": 0, "schedulingMode": "FAIR" }),
                "string",
            ),
            (
                json!({ "weight": 1, "minShare": 0, "schedulingMode": "FAIR", "x": 1 }),
                "x is no field",
            ),
        ] {
            let wrong = wrong(&document, &schema, &body, "body");
            assert!(wrong[0].contains(problem), "{wrong:?}");
        }
    }

    #[test]
    fn request_examples_deserialize_into_the_request_types() {
        let request = |operation: &str| BODIES[operation]["request"]["application/json"].clone();
        let submit = request("POST /api/v1/sessions/{sessionId}/statements");
        serde_json::from_value::<SubmitRequest>(submit).unwrap();
        let create = request("POST /api/v1/sessions");
        serde_json::from_value::<CreateSessionRequest>(create).unwrap();
        let pool = request("PUT /api/v1/pools/{name}");
        serde_json::from_value::<PutPoolRequest>(pool).unwrap();
    }

    #[test]
    fn every_path_parameter_is_documented_once() {
        let document = document();
        for (path, item) in document["paths"].as_object().unwrap() {
            let ids = path
                .split('/')
                .filter_map(|it| it.strip_prefix('{')?.strip_suffix('}'));
            let ids: Vec<_> = ids.collect();
            for operation in item.as_object().unwrap().values() {
                let parameters = operation["parameters"].as_array().into_iter().flatten();
                let described: Vec<_> = parameters
                    .filter(|it| it["in"] == "path")
                    .filter_map(|it| it["name"].as_str())
                    .collect();
                assert_eq!(described, ids, "{path}");
            }
        }
    }

    #[test]
    fn operation_ids_are_unique() {
        let document = document();
        let paths = document["paths"].as_object().unwrap();
        let operations = paths
            .values()
            .flat_map(|item| item.as_object().unwrap().values());
        let ids: Vec<_> = operations.map(|o| o["operationId"].to_string()).collect();
        let unique: BTreeSet<_> = ids.iter().collect();
        assert_eq!(ids.len(), unique.len(), "{ids:?}");
        assert!(ids.len() >= 28, "{ids:?}");
    }
}
