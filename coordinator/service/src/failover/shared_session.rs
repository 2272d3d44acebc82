//! Opens the shared session, and keeps it open.

use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_proto::registry::{CreateSession, RejectionCode, RelocateSession, command};
use libra_proto::types::UserName;
use uuid::Uuid;

use crate::{BackgroundService, ProposalError, RaftRegistry};

/// How often the state of the shared session is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Reopens the shared session after a failure, and moves it away from a server that is drained.
pub async fn run(registry: RaftRegistry, service: BackgroundService) {
    let mut clock = libra_actors::every(CHECK_INTERVAL);
    loop {
        clock.tick().await;
        if !registry.has_shared_session() {
            continue;
        }
        let leaving = registry.shared_session_to_relocate();
        if leaving.is_none() && registry.shared_session_is_live() {
            continue;
        }
        let Ok(server) = service.next_server() else {
            continue;
        };
        if let Some((session_id, epoch)) = leaving {
            let relocate = RelocateSession {
                session_id,
                epoch,
                server,
                spark_session_id: Uuid::new_v4().to_string(),
            };
            let relocate = command::Kind::RelocateSession(relocate);
            let relocated = registry.propose(relocate).await;
            tracing::debug!(?relocated, "shared session leaves a drained server");
            continue;
        }
        match ensure_shared_session(&registry, &server).await {
            Ok(()) => tracing::debug!("shared session reopened"),
            Err(error) => tracing::warn!(%error, "cannot reopen the shared session"),
        }
    }
}

/// Creates the shared session, or opens it again if it is closed or has failed.
pub async fn ensure_shared_session(
    registry: &RaftRegistry,
    server: &str,
) -> Result<(), ProposalError> {
    let create = CreateSession {
        session_id: libra_raft::registry::SHARED_SESSION.to_owned(),
        user: UserName::anonymous().into(),
        server: server.to_owned(),
        spark_session_id: Uuid::new_v4().to_string(),
        reopen: true,
        ..CreateSession::default()
    };
    match registry.propose(command::Kind::CreateSession(create)).await {
        Proposed::Applied(_) => Ok(()),
        // The session exists already, or the sharing level has just been changed to `per-user`.
        Proposed::Rejected(rejection)
            if matches!(
                rejection.code(),
                RejectionCode::SessionTaken | RejectionCode::ModeShared
            ) =>
        {
            Ok(())
        }
        other => ProposalError::check("creating the shared session", other),
    }
}
