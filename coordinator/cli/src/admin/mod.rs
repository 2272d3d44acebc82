//! `libra admin`: commands for operators of a cluster, over gRPC, through any of its nodes.
//!
//! Exit codes: 0 success; 1 the command failed or was refused; 2 wrong arguments, or no terminal to ask for
//! confirmation; 3 no coordinator or no leader can be reached; 4 timed out or no answer, the outcome is
//! unknown; 5 `apply --dry-run` found differences. `doctor`: 0 no problems, 1 problems found, 2 the check failed.
//!
//! - Each group of commands ([`nodes`], [`sessions`], …) is one file: arguments, gRPC calls and output tables.
//! - [`client`] sends a request to one node after the other; [`error`] and [`explain`] describe errors.
//! - [`doctor`] checks a cluster.
//!
//! **Invariant:** commands that cannot be undone need `--yes` or a confirmation on the terminal. Standard output
//! contains only the result.

mod arguments;
mod backup;
mod certificates;
mod client;
mod confirm;
mod diagnosis;
mod doctor;
mod error;
mod events;
#[cfg(test)]
mod every_call_tests;
mod explain;
mod field_options;
mod groups;
mod locks;
mod nodes;
mod pools;
mod privileges;
mod server_groups;
mod servers;
mod sessions;
mod settings;
mod setup;
mod statements;
mod tokens;
mod users;
mod warned;

use std::time::Duration;

use clap::{Args, Subcommand};
use libra_proto::types::Address;

use super::report::Failure;
use crate::output::{OutputFormat, Sink};
use crate::time::length;
use crate::token::TokenArguments;
use arguments::WatchArguments;
pub use backup::BackUpDirectory;
use client::{Client, Security};
use error::AdminError;

const ABOUT_EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  the command failed or was refused
  2  wrong arguments, or the command needs --yes because there is no terminal for a prompt
  3  no coordinator or no leader can be reached; nothing was changed
  4  timed out, or the answer was lost; the change may have taken effect
  5  `apply --dry-run` found differences

`libra admin doctor` has its own exit codes: 0 no problems, 1 problems found, 2 the check failed.";

#[derive(Debug, Args)]
#[command(
    arg_required_else_help = true,
    after_long_help = ABOUT_EXIT_CODES,
    long_about = "\
Manages a cluster over gRPC, through any of its nodes.

Nodes forward leader-only requests to the leader. Every command is safe to repeat, but each `tokens create` makes a new token. \
Commands that cannot be undone ask for confirmation; without a terminal they need --yes."
)]
pub struct AdminArguments {
    #[command(subcommand)]
    command: AdminCommand,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Connection and output")]
struct ConnectionArguments {
    /// The gRPC address of a coordinator (libra.node.grpc). Several addresses, separated by commas,
    /// are tried in order.
    #[arg(
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "LIBRA_ADMIN_ENDPOINT",
        value_delimiter = ',',
        value_parser = address,
        default_value = "127.0.0.1:9090"
    )]
    endpoint: Vec<Address>,
    /// How long to wait for an answer, such as 30s or 2m; during a backup, for more data
    /// [default: 30s; apply and reassign-owned: 10m].
    #[arg(
        long,
        global = true,
        value_name = "TIME",
        value_parser = length
    )]
    timeout: Option<Duration>,
    /// The output format: tables for people, JSON or YAML for programs.
    #[arg(long, short, global = true, value_enum, default_value = "table")]
    output: OutputFormat,
    #[command(flatten)]
    token: TokenArguments,
}

/// Default port of `libra.node.grpc`.
const DEFAULT_GRPC_PORT: u16 = 9090;

/// Parses `host:port`. Also accepts a URL, or a host without a port, which gets the default port.
fn address(text: &str) -> Result<Address, String> {
    let text = text.trim();
    let host = text.split_once("://").map_or(text, |(_, rest)| rest);
    let host = host.trim_end_matches('/');
    let address = host.parse::<Address>();
    let with_port = || {
        format!("{host}:{DEFAULT_GRPC_PORT}")
            .parse::<Address>()
            .ok()
    };
    address.or_else(|error| with_port().ok_or_else(|| error.to_string()))
}

#[derive(Debug, Subcommand)]
enum AdminCommand {
    /// Shows the leader, the state of the nodes, and how many sessions and statements there are.
    Status(nodes::StatusArguments),
    /// The nodes: list, show, add, promote, remove, drain, undrain, transfer leadership.
    #[command(subcommand)]
    Nodes(nodes::NodesCommand),
    /// The sessions: list, show, move, rebalance, close.
    #[command(subcommand)]
    Sessions(sessions::SessionsCommand),
    /// The statements: list, show, cancel.
    #[command(subcommand)]
    Statements(statements::StatementsCommand),
    /// The pools: list, set, remove, pause, resume.
    #[command(subcommand)]
    Pools(pools::PoolsCommand),
    /// The groups of Spark servers: list, show, set, replace, remove.
    #[command(subcommand)]
    ServerGroups(server_groups::ServerGroupsCommand),
    /// The Spark servers: list, guarantees, add, set, drain, undrain, remove.
    #[command(subcommand)]
    Servers(servers::ServersCommand),
    /// The locks of tables: list, release, accept.
    #[command(subcommand)]
    Locks(locks::LocksCommand),
    /// The settings of the cluster: list, set, reset.
    #[command(subcommand)]
    Settings(settings::SettingsCommand),
    /// The users: list, show, disable, enable, reassign-owned.
    #[command(subcommand)]
    Users(users::UsersCommand),
    /// The groups of users: list, add, remove.
    #[command(subcommand)]
    Groups(groups::GroupsCommand),
    /// The tokens: list, create, revoke.
    #[command(subcommand)]
    Tokens(tokens::TokensCommand),
    /// The privileges on tables: list, missing, grant, revoke.
    #[command(subcommand)]
    Privileges(privileges::PrivilegesCommand),
    /// Prints settings, server groups, pools, groups, grants and policies as one YAML document.
    ///
    /// The order is stable, and secrets are left out. `libra admin apply` takes the document.
    Export,
    /// Changes the cluster to match a file, and prints the differences.
    ///
    /// The file has the format of `libra admin export`, or a part of it. All changes take effect at once. A file with a
    /// mistake changes nothing.
    Apply(setup::ApplyArguments),
    /// The certificates of nodes and users: create.
    #[command(subcommand)]
    Certificates(certificates::CertificatesCommand),
    /// Makes a node write a snapshot of its registry now.
    Snapshot(nodes::SnapshotArguments),
    /// Shows events: elections, failovers, ended statements, changes of nodes, sessions and pools.
    Events(events::EventsArguments),
    /// Writes a consistent backup of the registry to a file.
    ///
    /// The file contains sessions, statements, pools, users, groups and settings, but not the rows of results. A
    /// backup that fails leaves no file.
    Backup(backup::BackupArguments),
    /// Restores a backup into a new cluster that has not accepted any statement yet.
    ///
    /// Sessions are reopened with new Spark sessions. Statements that had not ended become `failed`
    /// with LIBRA_OUTCOME_UNKNOWN, so that nothing runs twice. The rows of results are
    /// lost.
    Restore(backup::RestoreArguments),
    /// Checks every node of a running cluster, and explains each problem and what to do about it.
    ///
    /// It checks nodes, quorum, leader, replication lag, leases, disk space and sync times, clocks,
    /// versions, Spark servers, server groups, the plug-in, the guarantees and locks of tables, differing
    /// settings, and limits that are nearly reached or can be avoided.
    ///
    /// Exit codes: 0 no problems, 1 problems found, 2 the check failed.
    Doctor(DoctorArguments),
}

#[derive(Debug, Args)]
struct DoctorArguments {
    /// Skips these checks, separated by commas.
    #[arg(long, value_enum, value_name = "CHECK", value_delimiter = ',')]
    ignore: Vec<doctor::Check>,
    #[command(flatten)]
    watch: WatchArguments,
}

/// Runs a command of `libra admin`.
pub(super) async fn admin(
    arguments: AdminArguments,
    back_up: BackUpDirectory,
) -> Result<(), Failure> {
    let AdminArguments {
        connection,
        command,
    } = arguments;
    let sink = Sink::new(connection.output);
    if let AdminCommand::Certificates(command) = command {
        // Runs before the user's certificate files are read: this command needs no connection, and may have to create
        // the files.
        return certificates::certificates(&sink, command).map_err(Failure::from);
    }
    if let AdminCommand::Backup(arguments) = &command
        && let Some(data_dir) = &arguments.data_dir
    {
        return Ok(backup::of_stopped_node(
            &sink, arguments, data_dir, back_up,
        )?);
    }
    let security = Security::new(&connection.token.credential()?);
    let timeout = connection.timeout.unwrap_or(match command {
        AdminCommand::Apply(_) | AdminCommand::Users(users::UsersCommand::ReassignOwned { .. }) => {
            Duration::from_secs(600)
        }
        _ => Duration::from_secs(30),
    });
    let mut client = Client::new(connection.endpoint, timeout, security);
    if let AdminCommand::Doctor(arguments) = command {
        let every = arguments.watch.every;
        return doctor::doctor(&mut client, &sink, &arguments.ignore, every).await;
    }
    match dispatch(&mut client, &sink, command).await {
        Err(error) if error.is_broken_pipe() => Ok(()),
        Err(drift @ AdminError::Drift) => Err(Failure::silent(drift.exit_code())),
        other => other.map_err(Failure::from),
    }
}

async fn dispatch(
    client: &mut Client,
    sink: &Sink,
    command: AdminCommand,
) -> Result<(), AdminError> {
    match command {
        AdminCommand::Status(arguments) => nodes::status(client, sink, arguments).await,
        AdminCommand::Nodes(command) => nodes::nodes(client, sink, command).await,
        AdminCommand::Sessions(command) => sessions::sessions(client, sink, command).await,
        AdminCommand::Statements(command) => statements::statements(client, sink, command).await,
        AdminCommand::Pools(command) => pools::pools(client, sink, command).await,
        AdminCommand::ServerGroups(command) => {
            server_groups::server_groups(client, sink, command).await
        }
        AdminCommand::Servers(command) => servers::servers(client, sink, command).await,
        AdminCommand::Locks(command) => locks::locks(client, sink, command).await,
        AdminCommand::Settings(command) => settings::settings(client, sink, command).await,
        AdminCommand::Users(command) => users::users(client, sink, command).await,
        AdminCommand::Groups(command) => groups::groups(client, sink, command).await,
        AdminCommand::Tokens(command) => tokens::tokens(client, sink, command).await,
        AdminCommand::Privileges(command) => privileges::privileges(client, sink, command).await,
        AdminCommand::Export => setup::export(client, sink).await,
        AdminCommand::Apply(arguments) => setup::apply(client, sink, arguments).await,
        AdminCommand::Snapshot(arguments) => nodes::snapshot(client, sink, arguments).await,
        AdminCommand::Events(arguments) => events::events(client, sink, arguments).await,
        AdminCommand::Backup(arguments) => backup::backup(client, sink, arguments).await,
        AdminCommand::Restore(arguments) => backup::restore(client, sink, arguments).await,
        // The function `admin` has already handled these commands.
        AdminCommand::Doctor(_) | AdminCommand::Certificates(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::arguments::{Cli, ClientCommand};

    fn parsed(line: &str) -> Result<AdminArguments, clap::Error> {
        let words = ["libra", "admin"].into_iter().chain(line.split(' '));
        let cli = Cli::try_parse_from(words)?;
        let ClientCommand::Admin(arguments) = cli.command else {
            panic!("it is admin");
        };
        Ok(*arguments)
    }

    #[test]
    fn endpoints_can_be_repeated_or_comma_separated() {
        let of = |line| -> Vec<String> {
            let arguments = parsed(line).unwrap().connection.endpoint;
            arguments.iter().map(ToString::to_string).collect()
        };
        assert_eq!(of("status --endpoint a:1,b:2"), ["a:1", "b:2"]);
        assert_eq!(of("--endpoint a:1 --endpoint b:2 status"), ["a:1", "b:2"]);
        assert_eq!(of("status --endpoint http://a:1/"), ["a:1"]);
        assert_eq!(of("status --endpoint a,[::1]"), ["a:9090", "[::1]:9090"]);
        let error = parsed("status --endpoint a:b").unwrap_err();
        assert!(
            error.to_string().contains("such as 127.0.0.1:8080"),
            "{error}"
        );
    }

    #[test]
    fn watch_takes_an_optional_interval_that_defaults_to_two_seconds() {
        let of = |line| {
            let AdminCommand::Status(arguments) = parsed(line).unwrap().command else {
                panic!("it is status");
            };
            arguments.watch.every.map(|every| every.as_secs())
        };
        assert_eq!(of("status"), None);
        assert_eq!(of("status --watch"), Some(2));
        assert_eq!(of("status --watch 5"), Some(5));
        assert_eq!(of("status --watch 1m"), Some(60));
        assert!(parsed("status --watch 0").is_err());
    }
}
