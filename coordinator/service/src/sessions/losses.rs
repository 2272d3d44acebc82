//! Finds out what sessions would lose if their Spark server went away.

use libra_api::MoveBlocker;
use libra_proto::admin::BlockedSession;
use libra_proto::registry::{SessionRecord, SessionStateRecord};
use libra_proto::types::{JobId, LOST_OBJECT};

use crate::Service;

/// What a session with this state would lose if its Spark server went away.
pub fn losses(session: &SessionRecord, state: Option<&SessionStateRecord>) -> Vec<MoveBlocker> {
    if !session.keeps_state && session.incarnation.is_some() {
        return vec![MoveBlocker {
            what: "its settings, views, functions and variables".to_owned(),
            why: "its Spark server has no plug-in of Libra that reports them".to_owned(),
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

impl Service {
    /// The sessions that do not leave a drained endpoint, because they would lose something.
    pub fn blocked_sessions(&self, endpoint: &str) -> Vec<BlockedSession> {
        self.view(|registry| {
            let stays = |session: &SessionRecord| {
                let id = session.session_id.parse().ok();
                let state = id.as_ref().and_then(|id| registry.session_state(id));
                let mut losses = losses(session, state.map(AsRef::as_ref));
                let active = id.iter().flat_map(|id| registry.active_of(id));
                let streams =
                    active.filter(|it| it.forwarded.as_ref().is_some_and(|it| it.starts_stream));
                losses.extend(streams.map(|stream| MoveBlocker {
                    what: format!("the streaming query {}", JobId(stream.job)),
                    why: "it runs on this server; stop it, and start it again".to_owned(),
                }));
                let id = session.session_id.clone();
                let stays = losses.into_iter().map(move |loss| BlockedSession {
                    session_id: id.clone(),
                    loses: loss.what,
                    reason: loss.why,
                });
                stays.collect::<Vec<_>>()
            };
            registry
                .live_sessions_at(endpoint)
                .flat_map(stays)
                .collect()
        })
    }
}
