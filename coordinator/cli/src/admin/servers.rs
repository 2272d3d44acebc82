//! `libra admin servers …`.

use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    AddServerRequest, ChangeServerRequest, ChangeServerResponse, Guarantee, ListGuaranteesRequest,
    ListServersRequest, ListServersResponse, RemoveServerRequest, ServerState,
};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use super::server_groups::{notes, server_row};
use super::warned::Warned;
use crate::output::{Cell, Change, Fields, Page, Printable, Sink, state, watch};

/// How long the start of a server and its warm-up may take.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(600);
/// For this long after its last statement, Libra still reads usage and profiles from a server, and releases its locks.
const AFTER_LAST_STATEMENT: Duration = Duration::from_secs(7);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Subcommand)]
pub(super) enum ServersCommand {
    /// Lists the servers of all groups.
    List(WatchArguments),
    /// Shows which guarantees hold on each Spark server. `libra admin doctor` says what to do about the others.
    Guarantees,
    /// Adds a server: new sessions can be placed there at once.
    ///
    /// The cluster stores no secrets. If the server needs a token or headers, first add it to
    /// the file of every node, and restart the nodes one after the other.
    Add {
        /// The connection string, such as `sc://spark:15002` or `sc://spark:443/;use_ssl=true`.
        #[arg(value_name = "CONNECTION")]
        connection: String,
        /// A server group whose source is `addresses`.
        #[arg(long, default_value = "default")]
        server_group: String,
        /// Maximum number of concurrent statements on this server [default: that of its group].
        #[arg(
            long,
            value_name = "NUMBER",
            default_value = "0",
            hide_default_value = true
        )]
        slots: u32,
    },
    /// Changes how many statements run at once on a server.
    Set {
        #[command(flatten)]
        server: ServerArguments,
        /// Maximum number of concurrent statements on this server; 0 = that of its group.
        #[arg(long, value_name = "NUMBER")]
        slots: u32,
    },
    /// Places no new sessions on a server, and moves those that are there to other servers.
    ///
    /// Running queries and writes finish on this server. Sessions that would lose state stay, such as those
    /// with checkpoints.
    Drain {
        #[command(flatten)]
        server: ServerArguments,
        /// Then waits until the server has no sessions and no statements, so that you can stop it.
        #[arg(long)]
        wait: bool,
    },
    /// Places new sessions on a server again.
    Undrain {
        #[command(flatten)]
        server: ServerArguments,
        /// First waits up to 10 minutes until the server answers, and warms it up. If that fails, it stays drained.
        #[arg(long)]
        wait: bool,
    },
    /// Removes a server that has no live sessions.
    Remove {
        #[command(flatten)]
        server: ServerArguments,
        /// Also removes a server with live sessions. These sessions fail.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        sure: SureArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct ServerArguments {
    /// The server's id, such as sc://spark:15002.
    #[arg(value_name = "SERVER")]
    id: String,
}

/// Runs a command for servers.
pub(super) async fn servers(
    client: &mut Client,
    sink: &Sink,
    command: ServersCommand,
) -> Result<(), AdminError> {
    let warm_up = matches!(command, ServersCommand::Undrain { wait: true, .. });
    let waits_until_empty = matches!(command, ServersCommand::Drain { wait: true, .. });
    let (id, slots, draining, done) = match command {
        ServersCommand::List(every) => {
            let request = ListServersRequest {};
            let read = async || read!(client, "list servers", list_servers(request));
            return watch(sink, every.every, "libra admin servers list", read).await;
        }
        ServersCommand::Guarantees => {
            let request = ListGuaranteesRequest::default();
            let guarantees = read!(client, "list guarantees", list_guarantees(request))?.guarantees;
            return sink.show(&Guarantees { guarantees });
        }
        ServersCommand::Add {
            connection,
            slots,
            server_group,
        } => {
            let request = AddServerRequest {
                connection,
                slots,
                server_group,
            };
            let response = change!(client, "add a server", add_server(request))?;
            let done = if response.changed {
                "was added"
            } else {
                "was already there"
            };
            return show(sink, response, done);
        }
        ServersCommand::Remove {
            server: ServerArguments { id },
            force,
            sure,
        } => {
            let action = format!("remove server {id}");
            let consequence = if force {
                "Its live sessions will fail, and their running statements end with an unknown \
                 outcome."
            } else {
                "No new sessions will be placed there."
            };
            confirm(sure.yes, &action, consequence)?;
            let done = format!("server {id} was removed");
            let request = RemoveServerRequest { id, force };
            let warnings = change!(client, &action, remove_server(request))?.warnings;
            return sink.show(&Change::new(
                done,
                true,
                Warned {
                    subject: (),
                    warnings,
                },
            ));
        }
        ServersCommand::Set { server, slots } => {
            let done = match slots {
                0 => "has the slots of its group".to_owned(),
                slots => format!("runs up to {slots} statements at once"),
            };
            (server.id, Some(slots), None, done)
        }
        ServersCommand::Drain { server, .. } => (
            server.id,
            None,
            Some(true),
            "takes no new sessions".to_owned(),
        ),
        ServersCommand::Undrain { server, .. } => (
            server.id,
            None,
            Some(false),
            "takes new sessions".to_owned(),
        ),
    };
    let action = format!("change server {id}");
    let request = ChangeServerRequest {
        id: id.clone(),
        slots,
        draining,
        warm_up,
    };
    if warm_up {
        client.extend_timeout(WARM_UP_TIMEOUT);
    }
    let response = change!(client, &action, change_server(request))?;
    show(sink, response, &done)?;
    if waits_until_empty {
        until_empty(client, &id).await?;
    }
    Ok(())
}

/// Waits until a drained server can be stopped, or is gone.
async fn until_empty(client: &mut Client, id: &str) -> Result<(), AdminError> {
    let action = format!("drain server {id}");
    let mut used_at = Instant::now();
    while used_at.elapsed() < AFTER_LAST_STATEMENT {
        sleep(POLL_INTERVAL).await;
        // The server is draining already, so the error must not say that nothing was changed.
        let servers = read!(client, "watch it", list_servers(ListServersRequest {}))
            .map_err(|error| AdminError::Partial {
                action: action.clone(),
                failures: vec![format!("the server is draining, but this command {error}")],
            })?
            .servers;
        let Some(server) = servers.iter().find(|it| it.id == id) else {
            break;
        };
        if !matches!(server.state(), ServerState::Draining | ServerState::Ending) {
            let failures = vec!["somebody has undrained it".to_owned()];
            return Err(AdminError::Partial { action, failures });
        }
        if server.sessions > 0 || server.running > 0 {
            used_at = Instant::now();
        }
    }
    Ok(())
}

fn show(sink: &Sink, response: ChangeServerResponse, done: &str) -> Result<(), AdminError> {
    let server = response.server.unwrap_or_default();
    let done = format!("server {} {done}", server.id);
    let servers = vec![server];
    sink.show(&Change::new(
        done,
        response.changed,
        ListServersResponse { servers },
    ))
}

#[derive(Debug, Clone, Serialize)]
struct Guarantees {
    guarantees: Vec<Guarantee>,
}

impl Printable for Guarantees {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("no servers", self.guarantees.iter().map(guarantee_row))
    }
}

pub(super) fn guarantee_row(guarantee: &Guarantee) -> Fields {
    vec![
        ("SERVER", Cell::key(&guarantee.server)),
        ("GUARANTEE", Cell::text(&guarantee.guarantee)),
        ("STATE", state(guarantee.state())),
    ]
}

impl Printable for ListServersResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let rows = self.servers.iter().map(|it| {
            let mut row = server_row(it, now);
            row.insert(1, ("SERVERGROUP", Cell::key(&it.server_group)));
            row
        });
        let page = Page::default().grid("no servers", rows);
        let draining = self
            .servers
            .iter()
            .filter(|it| it.state() == ServerState::Draining);
        let notes: Vec<_> = draining.flat_map(notes).collect();
        if notes.is_empty() {
            page
        } else {
            page.facts(notes)
        }
    }
}
