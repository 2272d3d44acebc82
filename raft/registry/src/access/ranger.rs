//! Stores the downloads from Ranger, and tracks which Ranger service the nodes are configured with.

use libra_proto::events::{RangerChanged, event};
use libra_proto::registry::{NoteRangerPoll, RangerCopy, RangerPolls, RangerSource, applied};

use crate::apply::{Step, done};

impl Step<'_> {
    pub(crate) fn record_ranger_poll(&mut self, command: &NoteRangerPoll) -> applied::Result {
        let known_at_ms = self.registry.ranger_copy().map_or(0, |it| it.stored_at_ms);
        let source = command.source.as_ref();
        // A slow poll of an earlier leader must not bring old policies back.
        let Some(source) = source
            .filter(|_| source == self.registry.ranger() && known_at_ms == command.known_at_ms)
        else {
            return done(false);
        };
        let polls = &mut self.registry.records.ranger_polls;
        polls.error.clone_from(&command.error);
        if command.error.is_empty() {
            polls.succeeded_at_ms = self.now;
        }
        if let Some(copy) = command.copy.as_deref() {
            self.registry.records.ranger_copy = Some(RangerCopy {
                source: Some(source.clone()),
                stored_at_ms: self.now.max(known_at_ms.saturating_add(1)),
                ..copy.clone()
            });
            self.settings_changed();
            self.emit(event::Kind::RangerChanged(RangerChanged {
                policy_version: copy.policies.as_ref().map(|it| it.version),
                role_version: copy.roles.as_ref().map(|it| it.version),
                tag_version: copy.tags.as_ref().map(|it| it.version),
                ..ranger_event("downloaded", source)
            }));
        }
        done(true)
    }

    /// Must be called after a node has registered or was removed. `before` is the Ranger source before that change.
    pub(crate) fn follow_ranger_source(&mut self, before: Option<RangerSource>) {
        let event = match (self.registry.ranger(), &before) {
            (Some(source), _) if Some(source) != before.as_ref() => ranger_event("on", source),
            (None, Some(source)) => ranger_event("off", source),
            _ => return,
        };
        // No node updates the copy any more, so the copy must not become valid again later.
        if self.registry.ranger_copy().is_none() {
            self.registry.records.ranger_copy = None;
            self.registry.records.ranger_polls = RangerPolls::default();
        }
        self.settings_changed();
        self.emit(event::Kind::RangerChanged(event));
    }
}

fn ranger_event(action: &str, source: &RangerSource) -> RangerChanged {
    RangerChanged {
        action: action.to_owned(),
        url: source.url.clone(),
        service: source.service.clone(),
        ..RangerChanged::default()
    }
}
