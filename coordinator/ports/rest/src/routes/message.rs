//! Messages of the gRPC service as response bodies. `proto/build.rs` derives their JSON and their OpenAPI schemas.

use axum::Json;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::{Value, json};

/// Schema and name of each field that REST does not show. No other message of REST may have a field with such a name.
pub(crate) const GRPC_ONLY: [(&str, &str); 5] = [
    ("Server", "location"),
    ("ServerGroup", "forgetsOperations"),
    ("ServerGroup", "lacksSharedCatalog"),
    ("ServerGroup", "lacksSharedDirectory"),
    ("UserChange", "stopped"),
];

/// The response with a message. Unlike `libra admin`, REST leaves out the fields that have no value.
pub(super) fn respond(message: impl Serialize) -> Response {
    let mut body = json!(message);
    remove_hidden_fields(&mut body);
    Json(body).into_response()
}

fn remove_hidden_fields(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| {
                !value.is_null() && GRPC_ONLY.iter().all(|(_, it)| it != name)
            });
            fields.values_mut().for_each(remove_hidden_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_hidden_fields),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::admin::{Server, ServerGroup};

    use super::*;

    #[test]
    fn a_json_response_omits_fields_meant_only_for_grpc() {
        let server = Server {
            location: "host a".to_owned(),
            ..Server::default()
        };
        let mut body = json!(ServerGroup {
            servers: vec![server],
            ..ServerGroup::default()
        });
        remove_hidden_fields(&mut body);
        let server = json!({
            "id": "", "state": "unknown", "sessions": 0, "running": 0, "waiting": 0, "unreachable": false, "pinnedBy": [],
            "executors": 0, "serverGroup": "", "slots": 0
        });
        let expected = json!({
            "name": "", "kind": "unknown", "pools": [], "desiredServers": 0, "why": "", "servers": [server],
            "suspendedSessions": 0, "changes": [], "samples": []
        });
        assert_eq!(body, expected);
    }
}
