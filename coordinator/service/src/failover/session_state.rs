//! Records changes of a session's state that no statement of the session reports.

use std::time::Duration;

use futures::future::join_all;
use libra_actors::ports::{Proposed, RegistryPort, SessionView};
use libra_actors::spark::{Client, ClientOptions};
use libra_proto::registry::{NoteSessionState, SessionStateChange, command};
use libra_proto::types::CACHE_OBJECT;

use crate::{RaftRegistry, ServerDirectory};

/// How often Spark is asked whether a session still has cached data.
const CACHE_INTERVAL: Duration = Duration::from_secs(5);

/// Records the end of the caches of this node's sessions. A cache can end without a statement of its session: another
/// user clears it, or it stays behind in a move. Never returns.
pub async fn watch_caches(
    registry: RaftRegistry,
    servers: ServerDirectory,
    options: ClientOptions,
) {
    let mut clock = libra_actors::every(CACHE_INTERVAL);
    loop {
        clock.tick().await;
        let mut sessions = registry.owned_sessions();
        registry.view(|it| {
            sessions.retain(|id| {
                it.session_state(id)
                    .is_some_and(|state| state.objects.iter().any(|it| it.kind == CACHE_OBJECT))
            })
        });
        let (registry, servers) = (&registry, &servers);
        join_all(sessions.into_iter().map(|id| async move {
            let view = registry.session(&id)?;
            let address = servers.of_session(&view.session.server).ok()??;
            let spark = Client::new(&address, options)
                .ok()?
                .session(view.session.incarnation.as_ref()?);
            let change = spark.state_changes(view.state.as_deref()).await.ok()?;
            Some(record_change(registry, &view, change).await)
        }))
        .await;
    }
}

/// Returns whether the registry has the change now.
pub(super) async fn record_change(
    registry: &RaftRegistry,
    view: &SessionView,
    change: SessionStateChange,
) -> bool {
    if change.last == view.state.as_ref().map_or(0, |state| state.last) {
        return true;
    }
    let proposal = command::Kind::NoteSessionState(NoteSessionState {
        session_id: view.session.session_id.clone(),
        change: Some(change),
    });
    matches!(registry.propose(proposal).await, Proposed::Applied(_))
}
