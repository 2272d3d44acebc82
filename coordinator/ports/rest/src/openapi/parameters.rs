//! Common parameters, and the formats of parameters. An id has the same format in all operations.

use libra_api::BatchState;
use libra_storage::history::{CONDITIONS, Condition, STATES, Values};
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{KnownFormat, Object, ObjectBuilder, Schema, SchemaFormat, Type};
use utoipa::openapi::{RefOr, Required};

use crate::routes::usage;

const SESSION_ID: &str = "^[A-Za-z0-9][A-Za-z0-9._@-]{0,127}$";
const JOB_ID: &str = "^job-[1-9][0-9]{0,18}$";
const BATCH_ID: &str = "^batch-[1-9][0-9]{0,18}$";
const FILE_NAME: &str = r"^(?![. -])([A-Za-z0-9 ._@+=~()&!'-]|[^\x00-\x7f]){1,255}(?<! )$";
const USER: &str = "^[A-Za-z0-9._@-]{1,128}$";
const POOL: &str = "^[!-.0-~]([ -.0-~]{0,126}[!-.0-~])?$";
const SERVER_GROUP: &str = "^[a-z][a-z0-9-]{0,23}$";
const KEY: &str = "^[!-~]{1,255}$";
const EVENT_ID: &str = "^[1-4]:[01]:[0-9]{1,19}:[0-9]{1,19}$";
/// The ids in the paths of the API: the collection before the id, a description, and an example.
const PATH_IDS: [(&str, &str, &str); 9] = [
    ("sessions", "The session's id", "default"),
    ("statements", "The statement's id", "job-17"),
    ("batches", "The batch's id", "batch-1"),
    ("files", "The file's name", "job.py"),
    ("pools", "The pool's name", "nightly"),
    ("server-groups", "The server group's name", "bi"),
    ("users", "The user's name", "ann"),
    ("groups", "The group's name", "analysts"),
    ("members", "The user's name", "ann"),
];

/// Adds the ids in the path, and `stale` to each GET of the API.
pub(super) fn add_common(path: &str, method: &str, operation: &mut Operation) {
    if !path.starts_with("/api/") {
        return;
    }
    let parameters = operation.parameters.get_or_insert_default();
    let ids = PATH_IDS
        .into_iter()
        .filter_map(|(collection, description, example)| {
            let (_, rest) = path.split_once(&format!("/{collection}/{{"))?;
            let id = ParameterBuilder::new()
                .name(rest.split_once('}')?.0)
                .parameter_in(ParameterIn::Path)
                .required(Required::True)
                .description(Some(description))
                .example(Some(example.into()))
                .schema(Some(Schema::Object(Object::with_type(Type::String))));
            Some(RefOr::T(id.build()))
        });
    parameters.splice(..0, ids);
    if method == "GET" {
        let description = "Answer from this node's own data, which may be out of date";
        parameters.push(RefOr::T(in_query(
            "stale",
            description,
            Object::with_type(Type::Boolean),
        )));
    }
}

/// Adds the filter parameters to the operations that list statements.
pub(super) fn add_conditions(path: &str, method: &str, operation: &mut Operation) {
    if method != "GET" || !path.ends_with("/statements") {
        return;
    }
    let is_of_session = path.contains("{sessionId}");
    let conditions = CONDITIONS.iter();
    let conditions = conditions.filter(|it| !is_of_session || it.name != "session");
    let parameters = operation.parameters.get_or_insert_default();
    parameters.extend(conditions.map(|condition| RefOr::T(parameter(condition))));
}

fn parameter(condition: &Condition) -> Parameter {
    let schema = match condition.values {
        Values::Text(_) | Values::State => ObjectBuilder::new().schema_type(Type::String),
        Values::Time => ObjectBuilder::new()
            .schema_type(Type::String)
            .format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime)))
            .description(Some(condition.allowed().to_string())),
        Values::Milliseconds => ObjectBuilder::new()
            .schema_type(Type::Integer)
            .minimum(Some(0)),
    };
    in_query(condition.name, condition.description, schema.build())
}

fn in_query(name: &str, description: &str, schema: Object) -> Parameter {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some(description))
        .schema(Some(Schema::Object(schema)))
        .build()
}

/// Adds the format to each parameter of an operation.
pub(super) fn constrain(path: &str, operation: &mut Operation) {
    for parameter in operation.parameters.iter_mut().flatten() {
        if let RefOr::T(parameter) = parameter
            && let Some(format) = format_of(path, &parameter.name)
        {
            parameter.schema = Some(RefOr::T(Schema::Object(format.build())));
        }
    }
    // All fields of a new session are optional, so the request may have no body.
    if path.ends_with("/sessions")
        && let Some(RefOr::T(body)) = &mut operation.request_body
    {
        body.required = Some(Required::False);
    }
}

/// The pattern or the words that a parameter allows. `None` if it has no special format.
fn format_of(path: &str, parameter: &str) -> Option<ObjectBuilder> {
    let text = ObjectBuilder::new().schema_type(Type::String);
    let pattern = match parameter {
        "sessionId" | "session" => SESSION_ID,
        "after" if path.ends_with("/sessions") => SESSION_ID,
        "batchId" => BATCH_ID,
        "after" if path.ends_with("/batches") => BATCH_ID,
        "state" if path.ends_with("/batches") => {
            return Some(text.enum_values(Some(BatchState::ALL.map(|it| it.label()))));
        }
        "jobId" | "after" => JOB_ID,
        "pool" => POOL,
        "name" if path.contains("/pools/") => POOL,
        "name" if path.contains("/server-groups/") => SERVER_GROUP,
        "name" if path.contains("/files/") => FILE_NAME,
        "Idempotency-Key" => KEY,
        "X-Libra-User" => USER,
        "user" if !path.contains("/privileges") => USER,
        "Last-Event-ID" => EVENT_ID,
        "state" => return Some(text.enum_values(Some(STATES.map(|(word, _)| word)))),
        "bigint" => return Some(text.enum_values(Some(["number", "string"]))),
        "by" => return Some(text.enum_values(Some(usage::BY.map(|(word, _)| word)))),
        _ => return None,
    };
    Some(text.pattern(Some(pattern)))
}
