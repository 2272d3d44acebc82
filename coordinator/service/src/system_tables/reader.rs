//! Finds out who reads a system table.

use libra_actors::spark::RowsRequest;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_raft::registry::Registry;
use tokio::time::Instant;

use crate::caller::credential_number;
use crate::{BackgroundService, Caller, Identity, READER, Role, ServiceError};

/// Returns the caller as whom a request reads: the user of the statement that runs as its operation on `server`.
/// `None` if no such statement runs. It may start later, because a query can reach Spark before its statement is
/// committed or has a slot.
///
/// The user and the role come from the registry, because the code of a user can run in Spark. The request can only
/// lower the role.
pub(super) async fn caller_of(
    service: &BackgroundService,
    server: &str,
    request: &RowsRequest,
) -> Result<Option<Caller>, ServiceError> {
    let node = service.caller(Instant::now());
    service.catch_up(&node).await?;
    let found = service.view(|registry| {
        let statement = registry
            .statements_of_operation(&request.operation)
            .find(|it| it.state() == StatementState::Running && it.server == server)?;
        Some((statement.clone(), has_reader_token(registry, statement)))
    });
    let Some((statement, has_reader_token)) = found else {
        return Ok(None);
    };
    if !service.auth.requires_authentication() {
        return Ok(Some(node));
    }
    // The registry keeps no access of an operation that a client has sent to Spark itself.
    let access = statement.access.as_deref().cloned();
    let access = access.unwrap_or_else(|| service.privileges.access_of(&statement.user));
    let is_admin = request.is_admin && access.is_admin && !has_reader_token;
    let identity = Identity::of_absent_user(
        statement.user.parse().map_err(ServiceError::internal)?,
        if is_admin { Role::Admin } else { Role::User },
        access.groups,
    );
    Ok(Some(node.with_identity(Some(identity))))
}

/// With a reader's token, an administrator may read all tables, but has only the role of a user.
fn has_reader_token(registry: &Registry, statement: &StatementRecord) -> bool {
    registry
        .tokens()
        .any(|token| token.role == READER && credential_number(&token.hash) == statement.credential)
}
