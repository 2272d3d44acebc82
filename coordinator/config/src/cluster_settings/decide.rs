//! Decides which commands to propose to the registry when a node starts, and when a user changes settings.
//!
//! PURE: the functions get the configuration and the state of the registry, and return commands.

use std::collections::BTreeMap;

use libra_proto::registry::{
    ChosenSetting, ChosenSettings, DefaultSession, Mode, PutSettings, RaiseFeatureLevel, Settings,
    command,
};
use libra_raft::registry::{DEFAULT_SESSION_LEVEL, FEATURE_LEVEL, Registry};

use super::table::{DEFAULT_SESSION, MODE, SETTINGS, Setting, apply_settings, settings_of};
use crate::{Config, Key};

/// The settings that the registry stores.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RegistrySettings {
    /// The feature level in use.
    pub(super) level: u32,
    /// The highest feature level that all nodes support.
    pub(super) level_of_nodes: u32,
    pub(super) settings: Option<Settings>,
    pub(super) chosen: Option<ChosenSettings>,
}

/// An invalid change of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    pub name: String,
    pub value: String,
    pub allowed: String,
}

impl RegistrySettings {
    pub fn of(registry: &Registry) -> Self {
        Self {
            level: registry.feature_level(),
            level_of_nodes: registry.level_of_nodes().unwrap_or_default(),
            settings: registry.settings().copied(),
            chosen: registry.chosen_settings().cloned(),
        }
    }

    /// Returns the configuration that a node uses: `own`, overridden by the settings of the cluster.
    pub fn effective_config(&self, own: &Config) -> Config {
        let mut config = match &self.chosen {
            Some(chosen) => with_chosen(own, chosen),
            None => own.clone(),
        };
        if let Some(settings) = &self.settings {
            apply_settings(&mut config, settings);
        }
        config
    }

    /// The recorded value of `session.default`, or the value for a new cluster.
    fn default_session(&self, own: &Config) -> DefaultSession {
        let recorded = self.settings.map(|settings| settings.default_session());
        recorded.unwrap_or_else(|| own.usual_default_session())
    }

    /// Returns the command that raises the feature level, if all nodes support a higher one.
    fn raise(&self) -> Option<command::Kind> {
        let level = self.level_of_nodes.min(FEATURE_LEVEL);
        let raise = command::Kind::RaiseFeatureLevel(RaiseFeatureLevel { level });
        (self.level < level).then_some(raise)
    }

    /// Returns the command that stores `chosen` in the registry, if this changes anything. `default_session` applies
    /// unless `chosen` has a value for `session.default`.
    fn put(
        &self,
        own: &Config,
        chosen: ChosenSettings,
        mode: Mode,
        default_session: DefaultSession,
    ) -> Option<command::Kind> {
        let version = self.settings.map_or(0, |settings| settings.version);
        let mut settings = Settings {
            version,
            mode: mode.into(),
            ..settings_of(&with_chosen(own, &chosen))
        };
        if self.level < DEFAULT_SESSION_LEVEL {
            // The registry does not store this setting yet. The comparison below must not find a difference.
            settings.set_default_session(DefaultSession::Unspecified);
        } else if !chosen.values.contains_key(DEFAULT_SESSION) {
            settings.set_default_session(default_session);
        }
        let is_new = self.settings != Some(settings) || self.chosen.as_ref() != Some(&chosen);
        let put = PutSettings {
            settings: Some(settings),
            expected_version: version,
            chosen: Some(chosen),
        };
        is_new.then_some(command::Kind::PutSettings(put))
    }

    /// Returns the cluster's chosen settings, completed with values from this node's file. A new cluster takes all
    /// settings from the file. An existing cluster takes only the settings that are new in this version of Libra. A
    /// cluster of one node always takes from the file all settings that no command has set.
    fn seeded(&self, own: &Config) -> ChosenSettings {
        let alone = is_alone(own);
        let mut chosen = self.chosen.clone().unwrap_or_default();
        if alone {
            chosen.values.retain(|_, setting| !setting.from_file);
            chosen.seeded_level = 0;
        }
        let usual = Config::default();
        let seeded_level = chosen.seeded_level;
        let new = SETTINGS
            .iter()
            .filter(|setting| setting.since > seeded_level && setting.name != MODE);
        for Setting { name, read, .. } in new {
            let value = read(own);
            let is_in_file = match *name {
                DEFAULT_SESSION => own.session.default != DefaultSession::Unspecified,
                _ => value != read(&usual),
            };
            if is_in_file {
                let from_file = true;
                let setting = ChosenSetting { value, from_file };
                chosen.values.entry((*name).to_owned()).or_insert(setting);
            }
        }
        chosen.seeded_level = self.level;
        chosen
    }
}

fn is_alone(own: &Config) -> bool {
    own.cluster.peers.is_empty()
}

/// Returns `own`, overridden by the cluster's chosen settings. Cluster settings that nobody chose get their defaults.
fn with_chosen(own: &Config, chosen: &ChosenSettings) -> Config {
    let mut config = own.clone();
    for setting in SETTINGS.iter().filter(|setting| setting.name != MODE) {
        let Some(key) = Key::find(setting.name) else {
            continue;
        };
        let values = chosen.values.get(setting.name);
        let values = values.map(|setting| setting.value.as_str());
        // A newer version of Libra may have stored a value that this version does not accept. Then the default
        // applies.
        let mut values = values.into_iter().chain(key.default);
        values.find(|value| key.put(&mut config, value).is_ok());
    }
    config
}

/// Returns the next command that a starting node must propose. Call this again after each command, until it returns
/// `None`.
pub fn next_startup_command(own: &Config, known: &RegistrySettings) -> Option<command::Kind> {
    if let Some(raise) = known.raise() {
        return Some(raise);
    }
    let mode = match known.settings {
        Some(settings) if !is_alone(own) => settings.mode(),
        Some(_) | None => own.session.mode,
    };
    known.put(own, known.seeded(own), mode, known.default_session(own))
}

/// Returns the next command for these changes of settings. Call this again after each command, until it returns `None`.
/// A change whose value is `None` resets the setting to its default. In a cluster of one node, the setting gets the
/// value from the node's file instead.
///
/// # Errors
/// All mistakes in the changes. Then nothing is changed.
pub fn next_change_command(
    own: &Config,
    known: &RegistrySettings,
    changes: &[(String, Option<String>)],
) -> Result<Option<command::Kind>, Vec<Mistake>> {
    let mut mistakes = Vec::new();
    let mut values = BTreeMap::new();
    for (name, value) in changes {
        match checked(name, value.as_deref()) {
            Ok((setting, value)) => {
                if values.insert(setting, value).is_some() {
                    mistakes.push(mistake(name, value_of(changes, name), "each setting once"));
                }
            }
            Err(allowed) => mistakes.push(mistake(name, value.as_deref(), allowed)),
        }
    }
    if !mistakes.is_empty() {
        return Err(mistakes);
    }
    if let Some(raise) = known.raise() {
        return Ok(Some(raise));
    }
    let too_new = SETTINGS
        .iter()
        .filter(|it| it.since > known.level && values.contains_key(it.name));
    let allowed = "no change until all nodes run this version of Libra";
    mistakes.extend(too_new.map(|it| mistake(it.name, value_of(changes, it.name), allowed)));
    if !mistakes.is_empty() {
        return Err(mistakes);
    }
    let mode = known
        .settings
        .map_or(own.session.mode, |settings| settings.mode());
    let mut chosen = known.seeded(own);
    for (setting, value) in &values {
        chosen.values.remove(*setting);
        if let Some(value) = value {
            let setting = (*setting).to_owned();
            let (value, from_file) = (value.clone(), false);
            let chosen_setting = ChosenSetting { value, from_file };
            chosen.values.insert(setting, chosen_setting);
        }
    }
    if is_alone(own) {
        let known = RegistrySettings {
            chosen: Some(chosen),
            ..known.clone()
        };
        chosen = known.seeded(own);
    }
    let contradiction = with_chosen(own, &chosen).contradicting_limits();
    if let Some((paths, problem)) = contradiction {
        let (why, allowed) = problem.split_once("; allowed: ").unwrap_or(("", &problem));
        let allowed = format!("{allowed} ({why})");
        let names = paths.iter().filter_map(|path| Key::find(path));
        let changed = names.filter(|key| values.contains_key(key.name()));
        let mistakes: Vec<Mistake> = changed
            .map(|key| mistake(key.name(), value_of(changes, key.name()), allowed.as_str()))
            .collect();
        // A contradiction is a mistake only if it involves a changed setting. So a user can still change an unrelated
        // setting while the existing settings contradict each other.
        if !mistakes.is_empty() {
            return Err(mistakes);
        }
    }
    let default_session = if values.contains_key(DEFAULT_SESSION) {
        own.usual_default_session()
    } else {
        known.default_session(own)
    };
    Ok(known.put(own, chosen, mode, default_session))
}

fn mistake(name: &str, value: Option<&str>, allowed: impl Into<String>) -> Mistake {
    Mistake {
        name: name.to_owned(),
        value: value.unwrap_or("the default").to_owned(),
        allowed: allowed.into(),
    }
}

fn value_of<'a>(changes: &'a [(String, Option<String>)], name: &str) -> Option<&'a str> {
    let mut changes = changes.iter().rev();
    let is_meant = |it: &str| it == name || Key::find(it).is_some_and(|key| key.name() == name);
    let (_, value) = changes.find(|(it, _)| is_meant(it))?;
    value.as_deref()
}

/// Checks the change of one setting. Returns the setting's name and its formatted value, or describes what is allowed.
fn checked(name: &str, value: Option<&str>) -> Result<(&'static str, Option<String>), String> {
    let Some(key) = Key::find(name) else {
        let nearest = Key::nearest(name).map(|key| format!("; did you mean {}?", key.name()));
        let nearest = nearest.unwrap_or_default();
        return Err(format!(
            "a name that `libra admin settings list` shows{nearest}"
        ));
    };
    let setting = SETTINGS.iter().find(|setting| setting.name == key.name());
    let Some(setting) = setting else {
        return Err(format!(
            "settings of the cluster only. Set {} in application.yml of each node, and restart it",
            key.path
        ));
    };
    if setting.name == MODE {
        return Err(
            "the mode that the cluster was created with; a cluster of one takes it from its \
             application.yml at the next start, and closes the sessions of the other mode"
                .to_owned(),
        );
    }
    let Some(value) = value else {
        return Ok((setting.name, None));
    };
    let mut config = Config::default();
    key.put(&mut config, value)?;
    Ok((setting.name, Some((setting.read)(&config))))
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::{Command, NodeRecord, RegisterNode, applied};
    use libra_proto::types::NodeId;
    use libra_raft::registry::OLDEST_LEVEL;

    use super::*;
    use crate::Authentication;

    /// A registry that applies commands at once.
    #[derive(Default)]
    struct Cluster(Registry);

    impl Cluster {
        fn apply(&mut self, kind: command::Kind) {
            let index = self.0.applied_index() + 1;
            let command = Command {
                kind: Some(kind),
                ..Command::default()
            };
            let applied = self.0.apply(index, 1, &command, &mut Vec::new());
            let refused = matches!(applied.result, Some(applied::Result::Rejected(_)));
            assert!(!refused, "{command:?}: {applied:?}");
        }

        fn register(&mut self, node_id: u64, feature_level: u32) {
            let node = NodeRecord {
                node_id,
                feature_level,
                boot_id: feature_level.to_string(),
                ..NodeRecord::default()
            };
            self.apply(command::Kind::RegisterNode(RegisterNode {
                node: Some(node),
            }));
        }

        /// Starts a node of this version.
        fn start(&mut self, own: &Config) {
            self.register(own.node.id.0, FEATURE_LEVEL);
            let mut commands = 0;
            while let Some(command) = next_startup_command(own, &RegistrySettings::of(&self.0)) {
                self.apply(command);
                commands += 1;
                assert!(commands < 10, "a start changes the settings for ever");
            }
        }

        fn change(&mut self, own: &Config, changes: &[(&str, Option<&str>)]) -> Vec<Mistake> {
            let text = |text: &str| text.to_owned();
            let changes: Vec<_> = changes
                .iter()
                .map(|(name, value)| (text(name), value.map(text)))
                .collect();
            loop {
                match next_change_command(own, &RegistrySettings::of(&self.0), &changes) {
                    Ok(Some(command)) => self.apply(command),
                    Ok(None) => return Vec::new(),
                    Err(mistakes) => return mistakes,
                }
            }
        }

        fn effective_config(&self, own: &Config) -> Config {
            RegistrySettings::of(&self.0).effective_config(own)
        }
    }

    fn node(id: u64) -> Config {
        let mut config = Config::default();
        config.node.id = NodeId(id);
        for peer in 1..=3 {
            let address = format!("host-{peer}:9090").parse().unwrap();
            config.cluster.peers.insert(NodeId(peer), address);
        }
        config
    }

    #[test]
    fn the_file_seeds_a_new_cluster_and_a_command_changes_it_later() {
        let mut cluster = Cluster::default();
        let mut first = node(1);
        first.session.max_sessions = 50;
        first.results.max_rows = 7;
        cluster.start(&first);
        let second = node(2);
        cluster.start(&second);
        let effective_config = cluster.effective_config(&second);
        assert_eq!(effective_config.session.max_sessions, 50);
        assert_eq!(effective_config.results.max_rows, 7);
        assert_eq!(effective_config.node.id, NodeId(2), "the rest is its own");

        let changes = [("session.max-sessions", Some("60")), ("maxRows", None)];
        let mistakes = cluster.change(&second, &changes);
        assert_eq!(mistakes.len(), 1, "{mistakes:?}");
        let changes = [
            ("session.max-sessions", Some("60")),
            ("libra.results.maxRows", None),
        ];
        assert_eq!(cluster.change(&second, &changes), []);
        // The first node's file still has 50, which no longer applies.
        cluster.start(&first);
        let effective_config = cluster.effective_config(&first);
        assert_eq!(effective_config.session.max_sessions, 60);
        assert_eq!(effective_config.results.max_rows, 1_000_000);
        assert_eq!(cluster.0.settings().unwrap().max_sessions, 60);
    }

    #[test]
    fn a_cluster_of_one_follows_its_file_in_what_no_command_has_set() {
        let mut cluster = Cluster::default();
        let mut alone = Config::default();
        cluster.start(&alone);
        alone.session.max_sessions = 50;
        alone.scheduler.slots = 5;
        alone.session.mode = Mode::Isolated;
        alone.session.default = DefaultSession::PerUser;
        cluster.start(&alone);
        assert_eq!(
            settings_of(&cluster.effective_config(&alone)),
            settings_of(&alone)
        );

        assert_eq!(
            cluster.change(&alone, &[("scheduler.slots", Some("6"))]),
            []
        );
        alone.scheduler.slots = 7;
        alone.session.max_sessions = 10;
        cluster.start(&alone);
        let effective_config = cluster.effective_config(&alone);
        assert_eq!(
            (
                effective_config.scheduler.slots,
                effective_config.session.max_sessions
            ),
            (6, 10)
        );
        assert_eq!(cluster.change(&alone, &[("scheduler.slots", None)]), []);
        assert_eq!(cluster.effective_config(&alone).scheduler.slots, 7);
    }

    #[test]
    fn a_node_starts_beside_each_older_build() {
        for level in OLDEST_LEVEL..FEATURE_LEVEL {
            let mut cluster = Cluster::default();
            cluster.register(2, level);
            cluster.start(&node(1));
            assert_eq!(cluster.0.feature_level(), level);
            cluster.register(2, FEATURE_LEVEL);
            cluster.start(&node(1));
            let settings = cluster.0.settings().unwrap();
            assert_eq!(settings.client_sessions, 1_000);
            assert_eq!(settings.key_retention_ms, 86_400_000);
        }
    }

    #[test]
    fn a_new_cluster_has_a_default_session_for_each_user_if_users_log_in() {
        use DefaultSession::{PerUser, Shared};
        let recorded = |cluster: &Cluster| cluster.0.default_session();
        for open in [node(1), Config::default()] {
            let mut with_login = open.clone();
            with_login.security.authentication = Some(vec![Authentication::Token]);
            let mut cluster = Cluster::default();
            cluster.start(&open);
            assert_eq!(recorded(&cluster), Shared);
            cluster.start(&with_login);
            assert_eq!(recorded(&cluster), Shared, "it is recorded, not derived");
            assert_eq!(cluster.change(&with_login, &[(DEFAULT_SESSION, None)]), []);
            assert_eq!(recorded(&cluster), PerUser);

            let mut cluster = Cluster::default();
            cluster.start(&with_login);
            assert_eq!(recorded(&cluster), PerUser);
            assert_eq!(cluster.change(&open, &[("scheduler.slots", Some("3"))]), []);
            assert_eq!(recorded(&cluster), PerUser);
            assert_eq!(
                cluster.change(&open, &[(DEFAULT_SESSION, Some("shared"))]),
                []
            );
            cluster.start(&with_login);
            assert_eq!(recorded(&cluster), Shared);

            with_login.session.default = Shared;
            let mut cluster = Cluster::default();
            cluster.start(&with_login);
            assert_eq!(recorded(&cluster), Shared, "the file says so");
        }
    }

    #[test]
    fn an_upgraded_cluster_shares_its_default_session_until_somebody_chooses() {
        let per_user = [(DEFAULT_SESSION, Some("per-user"))];
        for mut own in [node(1), Config::default()] {
            own.security.authentication = Some(vec![Authentication::Token]);
            let mut cluster = Cluster::default();
            cluster.register(2, OLDEST_LEVEL);
            cluster.start(&own);
            let mistakes = cluster.change(&own, &per_user);
            assert!(
                mistakes[0]
                    .allowed
                    .contains("until all nodes run this version")
            );
            cluster.register(2, FEATURE_LEVEL);
            for _ in 0..2 {
                cluster.start(&own);
                assert_eq!(cluster.0.default_session(), DefaultSession::Unspecified);
            }
            assert_eq!(
                cluster.effective_config(&own).session.default,
                DefaultSession::Shared
            );
            assert_eq!(cluster.change(&own, &per_user), []);
            assert_eq!(cluster.0.default_session(), DefaultSession::PerUser);
        }
    }

    #[test]
    fn everything_that_is_wrong_is_said_at_once_and_nothing_is_changed() {
        let mut cluster = Cluster::default();
        let own = node(1);
        cluster.start(&own);
        let before = cluster.0.state_hash();
        let mistakes = cluster.change(
            &own,
            &[
                ("session.max-sessions", Some("0")),
                ("scheduler.slots", Some("20")),
                ("scheduler.slot", Some("20")),
                ("node.http", Some("127.0.0.1:1")),
                ("session.mode", Some("ISOLATED")),
                ("libra.scheduler.slots", Some("30")),
                ("spark.scheduler.mode", Some("FARE")),
            ],
        );
        let said: Vec<_> = mistakes
            .iter()
            .map(|it| (it.name.as_str(), it.allowed.as_str()))
            .collect();
        for (name, part) in [
            ("session.max-sessions", "a whole number from 1"),
            ("scheduler.slot", "did you mean scheduler.slots?"),
            ("node.http", "in application.yml of each node"),
            ("session.mode", "the mode that the cluster was created with"),
            ("libra.scheduler.slots", "each setting once"),
            ("spark.scheduler.mode", "FAIR or FIFO"),
        ] {
            let is_said = |(it, allowed): &(&str, &str)| *it == name && allowed.contains(part);
            assert!(said.iter().any(is_said), "{name}: {said:?}");
        }
        assert_eq!(said.len(), 6, "{said:?}");
        let larger = (own.limits.body_bytes + 1).to_string();
        let mistakes = cluster.change(&own, &[("limits.code-bytes", Some(&larger))]);
        assert_eq!(mistakes[0].name, "limits.code-bytes");
        assert!(mistakes[0].allowed.contains("to 8MiB"), "{mistakes:?}");
        assert_eq!(cluster.0.state_hash(), before);
    }
}
