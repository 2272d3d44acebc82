//! Changes the settings of the cluster.

use std::collections::BTreeMap;

use libra_proto::events::{SettingsChanged, event};
use libra_proto::registry::{ChosenSettings, Mode, PutSettings, RejectionCode, Settings, applied};
use libra_proto::types::{Change, SECOND_LEVEL, THIRD_LEVEL};

use crate::apply::{Outcome, Step, malformed};
use crate::error::over_limit;
use crate::tables::writer_reads::EVERYTHING;

impl Step<'_> {
    pub(crate) fn settings_changed(&mut self) {
        self.registry.settings_changed_at = (self.now, self.registry.records.applied_index);
        self.registry.raise_revision(EVERYTHING);
        self.changes.push(Change::Settings);
    }

    pub(crate) fn put_settings(&mut self, command: &PutSettings) -> Outcome {
        let wanted = command.settings.ok_or_else(|| malformed("settings"))?;
        if wanted.mode() == Mode::Unspecified {
            return Err(malformed("mode"));
        }
        if wanted.slots == 0 {
            return Err(malformed("slots"));
        }
        let present = self
            .registry
            .records
            .settings
            .map_or(0, |settings| settings.version);
        if present != 0 && present != command.expected_version {
            return Err(over_limit(
                RejectionCode::SettingsVersion,
                "settings",
                present,
            ));
        }
        self.check_authorization_mode(wanted.authorization())?;
        let has_express_slots = self.registry.feature_level() >= THIRD_LEVEL;
        let settings = Settings {
            version: present.saturating_add(1),
            express_slots: wanted.express_slots.filter(|_| has_express_slots),
            ..wanted
        };
        self.registry.records.settings = Some(settings);
        let mut values = BTreeMap::new();
        if let Some(chosen) = &command.chosen
            && let Some(before) = self
                .registry
                .records
                .chosen_settings
                .replace(chosen.clone())
            && self.registry.feature_level() >= SECOND_LEVEL
        {
            values = changed_values(&before, chosen);
        }
        self.settings_changed();
        let version = settings.version;
        self.emit(event::Kind::SettingsChanged(SettingsChanged {
            version,
            values,
        }));
        self.close_other_modes(settings.mode());
        Ok(applied::Result::Settings(settings))
    }

    /// Closes all live sessions whose mode is not `mode`, after the mode of the cluster has changed.
    pub(super) fn close_other_modes(&mut self, mode: Mode) {
        let sessions = self.registry.records.sessions.values();
        let others: Vec<String> = sessions
            .filter(|session| session.state().is_live() && session.mode() != mode)
            .map(|session| session.session_id.clone())
            .collect();
        for id in others {
            self.begin_closing(&id, "the session mode was changed");
        }
    }
}

fn changed_values(before: &ChosenSettings, after: &ChosenSettings) -> BTreeMap<String, String> {
    let value = |of: &ChosenSettings, name: &str| of.values.get(name).map(|it| it.value.clone());
    let names = before.values.keys().chain(after.values.keys());
    names
        .filter(|name| value(before, name) != value(after, name))
        .map(|name| (name.clone(), value(after, name).unwrap_or_default()))
        .collect()
}
