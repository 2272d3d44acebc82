//! The kind of client behind a statement or a session, in words.

use libra_proto::registry::{SessionRecord, StatementRecord, StatementSource};
use libra_proto::types::SessionId;
use libra_raft::registry::Registry;

/// The tag of all statements of dbt.
pub(crate) const DBT_TAG: &str = "dbt";
/// The tag that the console's SQL editor gives its statements.
const EDITOR_TAG: &str = "editor";
/// How the UUID in the id of each Livy session begins: `Livy` in ASCII. Its statements have the source REST.
const LIVY_UUID_START: &str = "4c697679-";

/// The kind of client that has sent a statement.
pub fn client_of_statement(record: &StatementRecord) -> &'static str {
    match record.source() {
        _ if record.tags.iter().any(|tag| tag == DBT_TAG) => "dbt",
        StatementSource::Cli => "libra sql",
        StatementSource::Connect => "Spark Connect",
        StatementSource::Flight => "Flight SQL",
        StatementSource::Thrift => "Thrift",
        StatementSource::Mcp => "MCP",
        StatementSource::Rest if record.session_id.starts_with(LIVY_UUID_START) => "Livy",
        StatementSource::Rest if record.tags.iter().any(|tag| tag == EDITOR_TAG) => "SQL editor",
        StatementSource::Rest | StatementSource::Unspecified => "REST",
    }
}

/// The client that sent the session's last statement. Without a statement, it is derived from the session's record, if
/// possible.
pub(crate) fn client_of_session(registry: &Registry, session: &SessionRecord) -> &'static str {
    let id = session.session_id.parse::<SessionId>().ok();
    if let Some(last) = id.and_then(|id| registry.statements_before(None, Some(&id)).next()) {
        return client_of_statement(last);
    }
    match &session.client {
        None => "REST",
        Some(client) if client.livy.is_some() => "Livy",
        Some(client) if client.thrift.is_some() => "Thrift",
        Some(client) if client.connection.is_some() => "Flight SQL",
        Some(_) => "unknown",
    }
}
