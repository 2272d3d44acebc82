//! `libra admin groups …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{ChangeGroupRequest, Group, ListGroupsRequest, ListGroupsResponse};

use super::arguments::WatchArguments;
use super::client::{Client, change, read};
use super::error::AdminError;
use super::warned::Warned;
use crate::output::{Cell, Change, Page, Printable, Sink, watch};

#[derive(Debug, Subcommand)]
pub(super) enum GroupsCommand {
    /// Lists the groups and their members. Those of an identity provider, LDAP or certificates are shown as last seen.
    List(WatchArguments),
    /// Adds users to a new or existing group. The change applies to their next statement, and needs no new token.
    #[command(after_help = "Example: libra admin groups add analysts alice bob")]
    Add(Members),
    /// Removes users from a group. The change applies to their next statement.
    Remove(Members),
}

#[derive(Debug, Args)]
pub(super) struct Members {
    /// The group's name.
    group: String,
    /// The users' names.
    #[arg(required = true, value_name = "USER", value_delimiter = ',')]
    users: Vec<String>,
}

/// Runs a command for groups.
pub(super) async fn groups(
    client: &mut Client,
    sink: &Sink,
    command: GroupsCommand,
) -> Result<(), AdminError> {
    match command {
        GroupsCommand::List(every) => {
            let read = async || read!(client, "list groups", list_groups(ListGroupsRequest {}));
            watch(sink, every.every, "libra admin groups list", read).await
        }
        GroupsCommand::Add(members) => change(client, sink, members, false).await,
        GroupsCommand::Remove(members) => change(client, sink, members, true).await,
    }
}

async fn change(
    client: &mut Client,
    sink: &Sink,
    members: Members,
    remove: bool,
) -> Result<(), AdminError> {
    let Members { group, users } = members;
    let subject = format!(
        "{} {}",
        users.join(", "),
        if users.len() == 1 { "is" } else { "are" }
    );
    let request = ChangeGroupRequest {
        name: group.clone(),
        users,
        remove,
    };
    let response = change!(
        client,
        &format!("change the group {group}"),
        change_group(request)
    )?;
    let done = match (response.changed, remove) {
        (true, false) => format!("{subject} now in {group}"),
        (true, true) => format!("{subject} no longer in {group}"),
        (false, false) => format!("nothing was changed: {subject} already in {group}"),
        (false, true) => format!("nothing was changed in {group}"),
    };
    sink.show(&Change::new(
        done,
        response.changed,
        Warned {
            subject: response.group,
            warnings: response.warnings,
        },
    ))
}

impl Printable for ListGroupsResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |group: &Group| {
            let external: Vec<_> = group
                .external_members
                .iter()
                .map(|it| format!("{} ({})", it.user, it.source))
                .collect();
            vec![
                ("GROUP", Cell::key(&group.name)),
                ("MEMBERS", Cell::text(group.members.join(", "))),
                ("MEMBERS AS LAST SEEN", Cell::text(external.join(", "))),
                ("ROLE", Cell::text(&group.role)),
                ("POOLS", Cell::text(group.pools.join(", "))),
                ("GRANTS", Cell::number(group.grants)),
            ]
        };
        Page::default().grid("no groups", self.groups.iter().map(row))
    }
}
