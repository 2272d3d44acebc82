//! `libra admin server-groups …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    GetServerGroupRequest, ListServerGroupsRequest, ListServerGroupsResponse,
    RemoveServerGroupRequest, ReplaceServersRequest, Server, ServerGroup, ServerGroupChange,
    ServerGroupKind, ServerGroupSettings, ServerState, SetServerGroupRequest,
};
use libra_proto::types::DEFAULT_GROUP;
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use super::field_options::{FieldOptions, key_and_value};
use crate::output::{
    Cell, Change, Fields, Page, Printable, Sink, age, json_name, or_empty, state, utc_time, watch,
};

/// The table of `show` has this many changes. JSON has all.
const SHOWN_CHANGES: usize = 20;

#[derive(Debug, Subcommand)]
pub(super) enum ServerGroupsCommand {
    /// Lists the server groups, with the number of servers that their load needs.
    List(WatchArguments),
    /// Shows a server group: its settings, its servers, and the reasons for autoscaling.
    Show {
        #[command(flatten)]
        group: GroupArguments,
        #[command(flatten)]
        watch: WatchArguments,
    },
    /// Creates a server group, or changes the given values of an existing one.
    ///
    /// Servers with other Spark settings are replaced.
    Set(SetArguments),
    /// Replaces the shared and spare servers of a group with new ones.
    Replace {
        #[command(flatten)]
        group: GroupArguments,
        /// Moves sessions off the old servers even if they lose state, and streaming queries are cancelled.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        sure: SureArguments,
    },
    /// Removes a server group that no pool names. `default` gets the settings of the node's file instead.
    Remove {
        #[command(flatten)]
        group: GroupArguments,
        #[command(flatten)]
        sure: SureArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct GroupArguments {
    /// The server group's name.
    #[arg(value_name = "SERVER_GROUP")]
    name: String,
}

#[derive(Debug, Args)]
pub(super) struct SetArguments {
    #[command(flatten)]
    group: GroupArguments,
    #[command(flatten)]
    settings: FieldOptions<ServerGroupSettings>,
    /// A Spark setting of the servers, such as spark.executor.memory=8g. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    config: Vec<(String, String)>,
    /// Removes a Spark setting. Can be repeated.
    #[arg(long, value_name = "KEY")]
    remove_config: Vec<String>,
}

/// Runs a command for server groups.
pub(super) async fn server_groups(
    client: &mut Client,
    sink: &Sink,
    command: ServerGroupsCommand,
) -> Result<(), AdminError> {
    match command {
        ServerGroupsCommand::List(every) => {
            let request = ListServerGroupsRequest {};
            let read = async || read!(client, "list server groups", list_server_groups(request));
            watch(sink, every.every, "libra admin server-groups list", read).await
        }
        ServerGroupsCommand::Show {
            group: GroupArguments { name },
            watch: every,
        } => {
            let action = format!("show server group {name}");
            let title = format!("libra admin server-groups show {name}");
            let read = async || {
                let request = GetServerGroupRequest { name: name.clone() };
                let response = read!(client, &action, get_server_group(request))?;
                Ok(response.server_group.unwrap_or_default())
            };
            watch(sink, every.every, &title, read).await
        }
        ServerGroupsCommand::Set(arguments) => set(client, sink, arguments).await,
        ServerGroupsCommand::Replace { group, force, sure } => {
            replace(client, sink, &group.name, force, sure.yes).await
        }
        ServerGroupsCommand::Remove {
            group: GroupArguments { name },
            sure,
        } => {
            let action = format!("remove server group {name}");
            confirm(
                sure.yes,
                &action,
                "Its sessions are closed, and its servers are stopped.",
            )?;
            let request = RemoveServerGroupRequest { name: name.clone() };
            let changed = change!(client, &action, remove_server_group(request))?.changed;
            let done = match (changed, name == DEFAULT_GROUP) {
                (false, _) => {
                    "already has the settings of the configuration file: nothing has changed"
                }
                (true, true) => "was reset to the settings of the configuration file",
                (true, false) => "was removed",
            };
            sink.show(&Change::new(
                format!("server group {name} {done}"),
                changed,
                (),
            ))
        }
    }
}

async fn set(client: &mut Client, sink: &Sink, arguments: SetArguments) -> Result<(), AdminError> {
    let name = arguments.group.name;
    let request = SetServerGroupRequest {
        name: name.clone(),
        settings: arguments.settings.texts,
        config: arguments.config.into_iter().collect(),
        remove_config: arguments.remove_config,
    };
    let response = change!(
        client,
        &format!("set server group {name}"),
        set_server_group(request)
    )?;
    let done = match (response.made, response.changed) {
        (true, _) => {
            &format!("was created; to use it: libra admin pools set POOL --server-group {name}")
        }
        (false, true) => "is set",
        (false, false) => "already has these settings: nothing has changed",
    };
    let server_group = response.server_group.unwrap_or_default();
    sink.show(&Change::new(
        format!("server group {name} {done}"),
        response.changed,
        ChangedGroup { server_group },
    ))
}

async fn replace(
    client: &mut Client,
    sink: &Sink,
    name: &str,
    force: bool,
    yes: bool,
) -> Result<(), AdminError> {
    let action = format!("replace the servers of {name}");
    let consequence =
        "Sessions lose any state that cannot be moved, and streaming queries are cancelled.";
    confirm(yes || !force, &action, consequence)?;
    let request = ReplaceServersRequest {
        name: name.to_owned(),
        force,
    };
    let response = change!(client, &action, replace_servers(request))?;
    let server_group = response.server_group.unwrap_or_default();
    let done = if response.changed {
        format!(
            "the servers of {name} will be replaced; to see the progress: libra admin server-groups show {name} --watch"
        )
    } else if server_group.kind() == ServerGroupKind::Fixed {
        format!(
            "nothing has changed: Libra replaces only servers that it launches, and {name} has fixed servers"
        )
    } else if server_group
        .servers
        .iter()
        .any(|it| !it.outdated.is_empty())
    {
        format!("the servers of {name} are being replaced already: nothing has changed")
    } else {
        format!(
            "nothing has changed: this command replaces only shared and spare servers, and {name} has none"
        )
    };
    sink.show(&Change::new(
        done,
        response.changed,
        ChangedGroup { server_group },
    ))
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct ChangedGroup {
    server_group: ServerGroup,
}

impl Printable for ChangedGroup {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().facts(facts(&self.server_group))
    }
}

impl Printable for ListServerGroupsResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("", self.server_groups.iter().map(group_row))
    }
}

impl Printable for ServerGroup {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let servers = self.servers.iter().map(|it| server_row(it, now));
        let mut page = Page::default()
            .facts(facts(self))
            .grid("no servers", servers);
        let notes: Vec<_> = self.servers.iter().flat_map(notes).collect();
        if !notes.is_empty() {
            page = page.facts(notes);
        }
        let skipped = self.changes.len().saturating_sub(SHOWN_CHANGES);
        page.grid(
            "no changes",
            self.changes.iter().skip(skipped).map(change_row),
        )
    }
}

fn group_row(group: &ServerGroup) -> Fields {
    let ready = group
        .servers
        .iter()
        .filter(|it| it.state() == ServerState::Ready && !it.unreachable);
    let settings = group.settings.as_ref().filter(|it| !it.has_addresses);
    let failed = group.failed_starts.as_ref().map(|it| it.count);
    vec![
        ("SERVERGROUP", Cell::key(&group.name)),
        ("KIND", Cell::key(json_name(group.kind()))),
        ("DESIRED", Cell::number(group.desired_servers)),
        ("SERVERS", Cell::number(group.servers.len())),
        ("READY", Cell::number(ready.count())),
        ("MIN", Cell::number(or_empty(settings.map(|it| it.min)))),
        ("MAX", Cell::number(or_empty(settings.map(|it| it.max)))),
        ("SUSPENDED", Cell::number(group.suspended_sessions)),
        ("FAILEDSTARTS", Cell::number(or_empty(failed)).optional()),
        ("WHY", Cell::text(&group.why).optional()),
    ]
}

fn facts(group: &ServerGroup) -> Vec<(&'static str, Cell)> {
    let mut facts = vec![
        ("server group", Cell::text(&group.name)),
        ("kind", Cell::text(json_name(group.kind()))),
        ("pools", Cell::text(group.pools.join(", "))),
        (
            "desired servers",
            Cell::text(format!("{}: {}", group.desired_servers, group.why)),
        ),
    ];
    if let Some(it) = &group.settings {
        facts.push(("suspended sessions", Cell::text(group.suspended_sessions)));
        facts.extend(
            it.shown_fields()
                .map(|field| (field.label, Cell::text(field.text(it)))),
        );
        facts.extend(
            it.conf
                .iter()
                .map(|(key, value)| ("config", Cell::text(format!("{key} = {value}")))),
        );
    }
    if let Some(it) = &group.failed_starts {
        let text = format!(
            "{}, the last at {}: {}",
            it.count,
            utc_time(it.at_ms),
            it.reason
        );
        facts.push(("failed starts", Cell::text(text)));
    }
    facts
}

pub(super) fn server_row(server: &Server, now: DateTime<Utc>) -> Fields {
    vec![
        ("SERVER", Cell::key(&server.id)),
        (
            "STATE",
            if server.unreachable {
                state("unreachable")
            } else {
                state(server.state())
            },
        ),
        ("SINCE", Cell::number(age(server.since_ms, now))),
        ("SESSIONS", Cell::number(server.sessions)),
        ("RUNNING", Cell::number(server.running)),
        ("SLOTS", Cell::number(server.slots)),
        ("WAITING", Cell::number(server.waiting)),
        ("REASON", Cell::text(&server.reason).optional()),
        ("LOCATION", Cell::text(&server.location).optional()),
    ]
}

/// What holds a server up, each with the server's id.
pub(super) fn notes(server: &Server) -> impl Iterator<Item = (&String, Cell)> {
    let own = [
        ("waits for", &server.waits_for),
        ("will be replaced:", &server.outdated),
    ];
    let own = own.into_iter().filter(|(_, text)| !text.is_empty());
    let own = own.map(|(what, text)| format!("{what} {text}"));
    let pins = server.pinned_by.iter().map(|it| {
        format!(
            "is kept running for session {}, which would lose {} if moved: {}",
            it.session_id, it.loses, it.reason
        )
    });
    own.chain(pins).map(|it| (&server.id, Cell::text(it)))
}

fn change_row(change: &ServerGroupChange) -> Fields {
    vec![
        ("TIME", Cell::key(utc_time(change.at_ms))),
        ("CHANGE", Cell::key(&change.action)),
        ("SERVER", Cell::key(&change.server)),
        ("DESIRED", Cell::number(change.desired_servers).optional()),
        ("SERVERS", Cell::number(change.servers).optional()),
        ("REASON", Cell::text(&change.reason)),
    ]
}
