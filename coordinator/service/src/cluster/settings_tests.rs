//! The rules of `libra_config::cluster_settings`, together with a registry that applies their commands.

use libra_config::cluster_settings::{
    InvalidSetting, next_change_command, next_startup_command, settings_of,
};
use libra_config::{Authentication, Config, Port};
use libra_proto::registry::AuthorizationMode::{self, Off, On, Report, Unspecified};
use libra_proto::registry::{
    ChangePolicy, Command, Mode, NodeRecord, Policy, PolicyAction, PolicyKind, RegisterNode,
    applied, command,
};
use libra_proto::types::{FEATURE_LEVEL, NodeId, SECOND_LEVEL, THIRD_LEVEL};
use libra_raft::registry::Registry;

use crate::registry::stored_settings;

/// A registry that applies commands at once.
#[derive(Default)]
struct Cluster(Registry);

impl Cluster {
    fn apply(&mut self, kind: command::Kind) {
        let index = self.0.applied_index() + 1;
        let command = Command {
            kind: Some(crate::with_new_secrets(kind)),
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
            ..NodeRecord::default()
        };
        self.apply(command::Kind::RegisterNode(RegisterNode {
            node: Some(node),
        }));
    }

    fn start(&mut self, own: &Config) {
        self.register(own.node.id.0, FEATURE_LEVEL);
        let mut commands = 0;
        while let Some(command) = next_startup_command(own, &stored_settings(&self.0)) {
            self.apply(command);
            commands += 1;
            assert!(commands < 10, "a start changes the settings for ever");
        }
    }

    fn change(&mut self, own: &Config, changes: &[(&str, Option<&str>)]) -> Vec<InvalidSetting> {
        let text = |text: &str| text.to_owned();
        let changes: Vec<_> = changes
            .iter()
            .map(|(name, value)| (text(name), value.map(text)))
            .collect();
        loop {
            match next_change_command(own, &stored_settings(&self.0), &changes) {
                Ok(Some(command)) => self.apply(command),
                Ok(None) => return Vec::new(),
                Err(mistakes) => return mistakes,
            }
        }
    }

    fn effective_config(&self, own: &Config) -> Config {
        stored_settings(&self.0).effective_config(own)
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
fn a_new_cluster_takes_its_settings_from_the_first_node() {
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
    assert!(cluster.0.caches_results() && cluster.0.registry_id().is_some());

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
    assert_eq!(effective_config.results.max_rows, 0);
    assert_eq!(cluster.0.settings().unwrap().max_sessions, 60);
}

#[test]
fn a_single_node_uses_its_config_file_unless_a_command_overrides_it() {
    let mut cluster = Cluster::default();
    let mut alone = Config::default();
    cluster.start(&alone);
    alone.session.max_sessions = 50;
    alone.scheduler.slots = 5;
    alone.session.mode = Mode::Isolated;
    alone.results.cache = false;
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
fn an_invalid_settings_change_is_rejected_as_a_whole() {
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

fn with_logins(mut config: Config, authorization: AuthorizationMode) -> Config {
    config.security.authentication = Some(vec![Authentication::Token]);
    config.security.authorization = authorization;
    config
}

impl Cluster {
    /// A cluster whose node 3 is not upgraded yet. Nobody has chosen a setting.
    fn during_upgrade() -> Self {
        let mut cluster = Self::default();
        cluster.register(3, THIRD_LEVEL);
        cluster.start(&node(1));
        cluster
    }

    /// The value of `authorization`, and whether it is an `off` that only a file has chosen.
    fn authorization(&self) -> (AuthorizationMode, bool) {
        let by_file = stored_settings(&self.0).is_authorization_off_by_file();
        (self.0.authorization_mode(), by_file)
    }
}

#[test]
fn a_new_cluster_has_authorization_if_users_log_in_and_its_file_has_no_value() {
    let mut public = Config::default();
    let address = "0.0.0.0:8080".parse().unwrap();
    public.node.listen.insert(Port::Http, address);
    let mut open = public.clone();
    open.security.authentication = Some(Vec::new());
    for (own, expected) in [
        (Config::default(), (Off, false)),
        (public, (On, false)),
        (open, (Off, false)),
        (with_logins(node(1), Unspecified), (On, false)),
        (with_logins(node(1), Report), (Report, false)),
        (with_logins(node(1), Off), (Off, true)),
    ] {
        let mut cluster = Cluster::default();
        cluster.start(&own);
        assert_eq!(cluster.authorization(), expected, "{:?}", own.security);
        assert_eq!(cluster.effective_config(&own).authorization(), expected.0);
    }
}

#[test]
fn an_upgrade_turns_authorization_on_with_its_last_node_unless_somebody_has_chosen() {
    for (in_file, by_command, expected) in [
        (Unspecified, None, (On, false)),
        (Off, None, (Off, true)),
        (Report, None, (Report, false)),
        (Unspecified, Some("off"), (Off, false)),
        (Off, Some("report"), (Report, false)),
    ] {
        let mut cluster = Cluster::during_upgrade();
        let own = |id| with_logins(node(id), in_file);
        cluster.start(&own(2));
        assert_eq!(cluster.authorization(), (Off, false));
        assert_eq!(
            cluster.change(&own(2), &[("authorization", by_command)]),
            []
        );
        cluster.start(&own(3));
        assert_eq!(
            cluster.authorization(),
            expected,
            "{in_file:?} {by_command:?}"
        );
    }
}

#[test]
fn later_logins_turn_authorization_on_and_a_node_without_them_does_not_turn_it_off() {
    let mut cluster = Cluster::default();
    cluster.start(&node(1));
    cluster.start(&with_logins(node(2), Unspecified));
    cluster.start(&node(1));
    assert_eq!(cluster.change(&node(1), &[("history.days", Some("7"))]), []);
    cluster.start(&with_logins(node(3), Off));
    assert_eq!(cluster.authorization(), (On, false));

    let mut alone = Cluster::default();
    for (own, expected) in [
        (Config::default(), Off),
        (with_logins(Config::default(), Unspecified), On),
        (Config::default(), Off),
    ] {
        alone.start(&own);
        assert_eq!(alone.authorization(), (expected, false));
    }
}

#[test]
fn a_command_confirms_an_off_from_a_file_and_a_reset_forgets_it() {
    for (own, after_reset) in [(node(1), (On, false)), (Config::default(), (Off, true))] {
        let (mut cluster, own) = (Cluster::default(), with_logins(own, Off));
        cluster.start(&own);
        for (value, expected) in [(Some("off"), (Off, false)), (None, after_reset)] {
            assert_eq!(cluster.change(&own, &[("authorization", value)]), []);
            cluster.start(&own);
            assert_eq!(cluster.authorization(), expected, "{value:?}");
        }
    }
}

#[test]
fn a_single_node_with_policies_starts_with_authorization_whatever_its_file_says() {
    for in_file in [Unspecified, Off, Report] {
        let (mut cluster, mut own) = (Cluster::default(), Config::default());
        own.security.authorization = On;
        cluster.start(&own);
        let policy = Policy {
            table: ["c", "s", "t"].map(str::to_owned).into(),
            name: "eu".to_owned(),
            kind: PolicyKind::RowFilter.into(),
            expression: "region = 'eu'".to_owned(),
            to: vec!["everyone".to_owned()],
            author: "ann".to_owned(),
            ..Policy::default()
        };
        cluster.apply(command::Kind::ChangePolicy(ChangePolicy {
            action: PolicyAction::Create.into(),
            policy: Some(policy),
            request_id: Vec::new(),
        }));
        own.security.authorization = in_file;
        cluster.start(&own);
        assert_eq!(cluster.change(&own, &[("history.days", Some("7"))]), []);
        assert_eq!(cluster.authorization(), (On, false), "{in_file:?}");
    }
}

#[test]
fn a_node_stores_no_settings_beside_one_below_the_third_level() {
    let mut cluster = Cluster::default();
    cluster.register(3, SECOND_LEVEL);
    cluster.start(&node(1));
    assert!(!stored_settings(&cluster.0).is_level_supported());
    assert_eq!(cluster.0.settings(), None);
    cluster.start(&node(3));
    assert!(stored_settings(&cluster.0).is_level_supported());
    assert!(cluster.0.settings().is_some());
}
