//! Finds out what sessions would lose if their Spark server went away.

use std::sync::Arc;

use libra_api::MoveBlocker;
use libra_config::Config;
use libra_config::server_groups::has_shared_directory;
use libra_proto::admin::BlockedSession;
use libra_proto::registry::{SessionRecord, SessionStateRecord, StatementRecord};
use libra_proto::types::{CACHE_OBJECT, JobId, LOST_OBJECT};
use libra_raft::registry::Registry;

/// What a session with this state and these running statements would lose if its Spark server went away.
pub fn losses<'a>(
    session: &SessionRecord,
    state: Option<&SessionStateRecord>,
    statements: impl IntoIterator<Item = &'a Arc<StatementRecord>>,
) -> Vec<MoveBlocker> {
    let streams = statements
        .into_iter()
        .filter(|it| it.forwarded.as_ref().is_some_and(|it| it.starts_stream));
    let mut losses = lost_state(session, state);
    losses.extend(streams.map(|stream| MoveBlocker {
        what: format!("the streaming query {}", JobId(stream.job)),
        why: "it cannot move while it runs; stop it, and restart it after the move".to_owned(),
    }));
    losses
}

fn lost_state(session: &SessionRecord, state: Option<&SessionStateRecord>) -> Vec<MoveBlocker> {
    if !session.keeps_state && session.incarnation.is_some() {
        return vec![MoveBlocker {
            what: "its settings, views, functions and variables".to_owned(),
            why: "Libra cannot copy them: this Spark server has no compatible Libra plug-in"
                .to_owned(),
        }];
    }
    let Some(state) = state else {
        return Vec::new();
    };
    if state.too_large {
        return vec![MoveBlocker {
            what: "all settings, views, functions and variables".to_owned(),
            why: "together they are too large".to_owned(),
        }];
    }
    let lost = state
        .objects
        .iter()
        .filter(|object| object.kind == LOST_OBJECT);
    let lost = lost.map(|object| MoveBlocker {
        what: object.name.clone(),
        why: serde_json::from_str(&object.value).unwrap_or_default(),
    });
    lost.collect()
}

/// Why the session does not leave its server, neither for load nor for a drain. Empty if it can leave.
pub fn move_blockers(
    registry: &Registry,
    config: &Config,
    session: &SessionRecord,
) -> Vec<MoveBlocker> {
    let (Ok(id), Some(server)) = (session.session_id.parse(), registry.server(&session.server))
    else {
        return Vec::new();
    };
    if server.is_forced && server.draining {
        return Vec::new();
    }
    let state = registry.session_state(&id).map(AsRef::as_ref);
    let mut reasons = losses(session, state, registry.running_of(&id));
    let mut add = |what: String, why: &str| {
        reasons.push(MoveBlocker {
            what,
            why: why.to_owned(),
        })
    };
    let mut objects = state
        .into_iter()
        .flat_map(|it| &it.objects)
        .filter(|it| !it.value.is_empty());
    // Cached data can be recomputed, so it does not block the drain of a fixed server, which operators cannot empty
    // otherwise.
    let is_emptied = server.is_fixed() && registry.is_being_emptied(server);
    if !is_emptied && objects.clone().any(|it| it.kind == CACHE_OBJECT) {
        add(
            "its cached data".to_owned(),
            "only this server has it; uncache it",
        );
    }
    if server.is_elastic()
        && objects.any(|it| it.is_encrypted())
        && !has_shared_directory(config, &server.conf)
    {
        add(
            "its uploads and secrets".to_owned(),
            "they may be lost when this server stops; set spark.catalog.warehouse or spark.libra.sharedDirectory to shared storage",
        );
    }
    reasons
}

/// The sessions that do not leave a server, once for each thing that they would lose.
pub(crate) fn blocked_sessions(
    registry: &Registry,
    config: &Config,
    server: &str,
) -> Vec<BlockedSession> {
    let blocked = registry.live_sessions_at(server).flat_map(|session| {
        let reasons = move_blockers(registry, config, session).into_iter();
        reasons.map(|it| BlockedSession {
            session_id: session.session_id.clone(),
            loses: it.what,
            reason: it.why,
        })
    });
    blocked.collect()
}
