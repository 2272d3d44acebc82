//! `libra admin settings …`, and the names of the cluster's settings.

use chrono::{DateTime, Utc};
use clap::Subcommand;
use libra_doctor::{SESSION_MODE, setting_name};
use libra_proto::admin::{
    ChangeSettingsRequest, ListSettingsRequest, ListSettingsResponse, Setting, SettingChange,
};

use super::arguments::WatchArguments;
use super::client::{Client, change, read};
use super::error::AdminError;
use crate::output::{Cell, Change, Page, Printable, Sink, Tone, watch};
use crate::tell;

#[derive(Debug, Subcommand)]
pub(super) enum SettingsCommand {
    /// Lists the cluster's settings: value, default, and the value in the contacted node's file.
    List(WatchArguments),
    /// Changes settings on all nodes, without a restart.
    ///
    /// Either all of the given settings are changed or none. Settings of a single node, such as
    /// libra.node.http, are changed in its application.yml.
    #[command(after_help = "Example: libra admin settings set session.max-sessions 50")]
    Set {
        /// A setting and its new value, such as `session.max-sessions 50`; several pairs are allowed.
        #[arg(value_names = ["NAME", "VALUE"], num_args = 1.., required = true)]
        words: Vec<String>,
    },
    /// Resets settings to their defaults; a cluster with only one node uses the values of the
    /// node's file again.
    Reset {
        /// The settings, such as session.max-sessions.
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
}

/// Runs a command for settings.
pub(super) async fn settings(
    client: &mut Client,
    sink: &Sink,
    command: SettingsCommand,
) -> Result<(), AdminError> {
    let changes: Vec<SettingChange> = match command {
        SettingsCommand::List(every) => {
            let request = ListSettingsRequest {};
            let read = async || read!(client, "list settings", list_settings(request));
            return watch(sink, every.every, "libra admin settings list", read).await;
        }
        SettingsCommand::Set { words } => pairs(&words)?,
        SettingsCommand::Reset { names } => {
            let names = names.into_iter();
            names
                .map(|name| SettingChange { name, value: None })
                .collect()
        }
    };
    let names: Vec<String> = changes.iter().map(|change| change.name.clone()).collect();
    let request = ChangeSettingsRequest { changes };
    let mut response = change!(client, "change settings", change_settings(request))?;
    let mode = response.settings.iter().find(|it| it.name == SESSION_MODE);
    let mode = mode.map(|it| it.value.clone()).unwrap_or_default();
    let named = |setting: &Setting| names.iter().any(|name| refers_to(name, &setting.name));
    response.settings.retain(named);
    for Setting { name, .. } in &response.settings {
        if let Some(why) = why_unused(name, &mode) {
            tell(&format!(
                "libra: {name} has no effect in {mode} mode: {why}"
            ));
        }
    }
    let done = if response.changed {
        "changed on all nodes"
    } else {
        "nothing to change"
    };
    let settings = ListSettingsResponse {
        settings: response.settings,
    };
    sink.show(&Change::new(done, response.changed, settings))
}

/// Why the setting does not apply in this session mode; `None` if it applies.
fn why_unused(name: &str, mode: &str) -> Option<&'static str> {
    match (name, mode) {
        ("session.max-sessions", "SHARED") => Some("limits.client-sessions limits the sessions"),
        ("limits.client-sessions", "ISOLATED") => Some("session.max-sessions limits the sessions"),
        _ => None,
    }
}

/// Parses settings and their new values. A setting and its value are two words, or one word `NAME=VALUE`.
fn pairs(words: &[String]) -> Result<Vec<SettingChange>, AdminError> {
    let mut changes = Vec::new();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, value),
            None => {
                let lacks = || AdminError::Arguments {
                    what: format!("{word} has no value"),
                    next: "give each setting a value: libra admin settings set \
                         session.max-sessions 50"
                        .to_owned(),
                };
                (word.as_str(), words.next().ok_or_else(lacks)?.as_str())
            }
        };
        changes.push(SettingChange {
            name: name.to_owned(),
            value: Some(value.to_owned()),
        });
    }
    Ok(changes)
}

impl Printable for ListSettingsResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |setting: &Setting| {
            let differs = setting.differs_from_file();
            let tone = if differs { Tone::Warn } else { Tone::Plain };
            vec![
                ("SETTING", Cell::key(&setting.name)),
                ("VALUE", Cell::text(&setting.value)),
                ("DEFAULT", Cell::text(&setting.default_value)),
                ("FILE", Cell::text(&setting.file).toned(tone)),
                ("MEANING", Cell::text(&setting.description).optional()),
            ]
        };
        Page::default().grid("no settings", self.settings.iter().map(row))
    }
}

/// Whether the typed `name` refers to `setting`. Like the server, accepts kebab, camel and snake case.
pub(super) fn refers_to(name: &str, setting: &str) -> bool {
    let plain = |text: &str| {
        let letters = text.chars().filter(|c| !matches!(c, '-' | '_'));
        letters.collect::<String>().to_ascii_lowercase()
    };
    plain(setting_name(name)) == plain(setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_parsed_as_name_value_pairs() {
        let changes = pairs(&["a=1", "b", "2"].map(str::to_owned)).unwrap();
        let read: Vec<_> = changes
            .iter()
            .map(|it| (it.name.as_str(), it.value.as_deref()))
            .collect();
        assert_eq!(read, [("a", Some("1")), ("b", Some("2"))]);
        let error = pairs(&["a", "1", "b"].map(str::to_owned)).unwrap_err();
        assert_eq!(error.to_string(), "b has no value");
    }

    #[test]
    fn a_setting_name_is_accepted_in_any_case_style() {
        for name in [
            "session.max-sessions",
            "libra.session.maxSessions",
            "session.max_sessions",
        ] {
            assert!(refers_to(name, "session.max-sessions"), "{name}");
        }
        assert!(refers_to(
            "spark.config.spark.scheduler.mode",
            "spark.scheduler.mode"
        ));
        assert!(!refers_to("session.mode", "session.max-sessions"));
    }
}
