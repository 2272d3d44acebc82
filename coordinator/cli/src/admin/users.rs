//! `libra admin users …`.

use chrono::{DateTime, Utc};
use clap::Subcommand;
use libra_proto::admin::{
    DisableUserRequest, EnableUserRequest, GetUserRequest, GetUserResponse, ListUsersRequest,
    ListUsersResponse, ReassignOwnedRequest, ReassignOwnedResponse, User, UserWork,
};

use super::arguments::WatchArguments;
use super::client::{Client, change, read};
use super::error::AdminError;
use super::tokens::{ago, with_tokens};
use super::warned::Warned;
use crate::output::{Cell, Change, Page, Printable, Sink, count, utc_time, watch};

#[derive(Debug, Subcommand)]
pub(super) enum UsersCommand {
    /// Lists the users who have a token or a group, or have sent a request.
    List(WatchArguments),
    /// Shows a user's groups, tokens and running work.
    Show {
        /// The user's name.
        user: String,
    },
    /// Locks a user out on all ports, and ends their sessions, statements and batches.
    ///
    /// This applies to all authentication methods. Tokens, groups, grants and tables stay, so `enable` restores access.
    Disable {
        /// The user's name.
        user: String,
        /// Also accepts a user whom Libra has never seen.
        #[arg(long)]
        force: bool,
        /// Has no effect, because the command asks nothing.
        #[arg(long, short, hide = true)]
        yes: bool,
    },
    /// Enables a disabled user again; the user's tokens stay valid.
    Enable {
        /// The user's name.
        user: String,
    },
    /// Transfers the ownership of all tables, views and schemas of a user to another user.
    #[command(after_help = "Example: libra admin users reassign-owned ann --to ben")]
    ReassignOwned {
        /// The present owner.
        user: String,
        /// The new owner.
        #[arg(long, value_name = "USER")]
        to: String,
        /// Has no effect, because the command asks nothing.
        #[arg(long, short, hide = true)]
        yes: bool,
    },
}

/// Runs a command for users.
pub(super) async fn users(
    client: &mut Client,
    sink: &Sink,
    command: UsersCommand,
) -> Result<(), AdminError> {
    match command {
        UsersCommand::List(every) => {
            let read = async || read!(client, "list users", list_users(ListUsersRequest {}));
            watch(sink, every.every, "libra admin users list", read).await
        }
        UsersCommand::Show { user: name } => {
            let action = format!("show user {name}");
            sink.show(&read!(client, &action, get_user(GetUserRequest { name }))?)
        }
        UsersCommand::Disable { user, force, .. } => disable(client, sink, &user, force).await,
        UsersCommand::Enable { user } => enable(client, sink, &user).await,
        UsersCommand::ReassignOwned { user, to, .. } => {
            reassign_owned(client, sink, &user, &to).await
        }
    }
}

async fn disable(
    client: &mut Client,
    sink: &Sink,
    name: &str,
    force: bool,
) -> Result<(), AdminError> {
    let request = DisableUserRequest {
        name: name.to_owned(),
        force,
    };
    let response = change!(client, &format!("disable {name}"), disable_user(request))?;
    let done = match &response.stopped {
        Some(stopped) => format!("{name} is disabled; that ends {}", work(stopped)),
        None => format!("nothing was changed: {name} is already disabled"),
    };
    sink.show(&Change::new(
        done,
        response.changed,
        Warned {
            subject: response.user,
            warnings: response.warnings,
        },
    ))
}

async fn enable(client: &mut Client, sink: &Sink, name: &str) -> Result<(), AdminError> {
    let request = EnableUserRequest {
        name: name.to_owned(),
    };
    let response = change!(client, &format!("enable {name}"), enable_user(request))?;
    let user = response.user.unwrap_or_default();
    let done = if response.changed {
        format!(
            "{name} is enabled, with {}",
            count(user.token_count, "valid token")
        )
    } else {
        format!("nothing was changed: {name} is not disabled")
    };
    sink.show(&Change::new(
        done,
        response.changed,
        Warned {
            subject: user,
            warnings: response.warnings,
        },
    ))
}

async fn reassign_owned(
    client: &mut Client,
    sink: &Sink,
    from: &str,
    to: &str,
) -> Result<(), AdminError> {
    let action = format!("reassign what {from} owns");
    let request = ReassignOwnedRequest {
        from: from.to_owned(),
        to: to.to_owned(),
    };
    let response = change!(client, &action, reassign_owned(request))?;
    let (objects, failures) = (response.objects.len() as u64, response.failures.clone());
    let done = if objects == 0 && failures.is_empty() {
        format!("nothing was changed: {from} owns nothing")
    } else {
        format!("{to} has got {} from {from}", count(objects, "object"))
    };
    sink.show::<AdminError>(&Change::new(done, objects != 0, response))?;
    if failures.is_empty() {
        Ok(())
    } else {
        Err(AdminError::Partial { action, failures })
    }
}

impl Printable for ReassignOwnedResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let mut page = Page::default();
        if !self.objects.is_empty() {
            page = page.grid(
                "",
                self.objects
                    .iter()
                    .map(|it| vec![("OBJECT", Cell::key(it))]),
            );
        }
        self.warnings.iter().fold(page, Page::line)
    }
}

impl Printable for ListUsersResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let row = |user: &User| {
            vec![
                ("USER", Cell::key(&user.name)),
                (
                    "STATE",
                    Cell::key(if user.disabled { "disabled" } else { "active" }),
                ),
                ("ROLE", Cell::text(&user.role)),
                ("GROUPS", Cell::text(user.groups.join(", "))),
                (
                    "GROUPS AS LAST SEEN",
                    Cell::text(external_groups(user, now)),
                ),
                ("TOKENS", Cell::number(user.token_count)),
                ("LAST REQUEST", Cell::text(ago(user.last_used_at_ms, now))),
            ]
        };
        Page::default().grid("no users", self.users.iter().map(row))
    }
}

impl Printable for GetUserResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let user = self.user.clone().unwrap_or_default();
        let state = if user.disabled {
            format!(
                "disabled by {} at {}",
                user.disabled_by,
                utc_time(user.disabled_at_ms)
            )
        } else {
            "active".to_owned()
        };
        let mut page = Page::default().facts([
            ("user", Cell::key(&user.name)),
            ("state", Cell::text(state)),
            ("role", Cell::text(&user.role)),
            ("groups", Cell::text(user.groups.join(", "))),
            (
                "groups as last seen",
                Cell::text(external_groups(&user, now)),
            ),
            ("last request", Cell::text(ago(user.last_used_at_ms, now))),
            ("now", Cell::text(work(&self.work.unwrap_or_default()))),
            ("tokens", Cell::text(user.token_count)),
        ]);
        if !self.tokens.is_empty() {
            page = with_tokens(page, &self.tokens, now);
        }
        page.line(format!(
            "Privileges on tables: libra sql -e 'SHOW GRANTS FOR USER `{}`'",
            user.name
        ))
    }
}

/// Such as `analysts, hr (LDAP 4m 7s ago)`.
fn external_groups(user: &User, now: DateTime<Utc>) -> String {
    if user.external_groups.is_empty() {
        return String::new();
    }
    let origin = format!(
        "{} {}",
        user.external_source,
        ago(user.external_seen_at_ms, now)
    );
    format!(
        "{} ({})",
        user.external_groups.join(", "),
        origin.trim_end()
    )
}

fn work(work: &UserWork) -> String {
    let batches = if work.batches == 1 {
        "batch"
    } else {
        "batches"
    };
    format!(
        "{}, {} and {} {batches}",
        count(work.sessions, "session"),
        count(work.statements, "statement"),
        work.batches
    )
}
