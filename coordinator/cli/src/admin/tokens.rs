//! `libra admin tokens …`.

use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand, ValueEnum};
use libra_proto::admin::{
    CreateTokenRequest, ListTokensRequest, ListTokensResponse, RevokeTokenRequest, Token,
};
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use super::warned::Warned;
use crate::output::{Cell, Change, Page, Printable, Sink, age, utc_time, watch};
use crate::time::lifetime;

#[derive(Debug, Subcommand)]
pub(super) enum TokensCommand {
    /// Lists the tokens, without their secrets; expired and revoked tokens are kept for 90 days.
    List(WatchArguments),
    /// Creates a token, and prints it as the last word of the output. It cannot be shown again.
    #[command(
        after_help = "Example: libra admin tokens create --user alice --name laptop --group analysts --expires 30d"
    )]
    Create(CreateArguments),
    /// Revokes a token. When the command ends, no node accepts the token any more.
    Revoke {
        /// The token's id; `libra admin tokens list` shows it.
        #[arg(value_name = "ID")]
        id: String,
        #[command(flatten)]
        sure: SureArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct CreateArguments {
    /// The user who sends requests with the token.
    #[arg(long, value_name = "NAME")]
    user: String,
    /// What the token is for, such as `laptop` or `superset`.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// Adds the user to this group, with all their tokens; may be given several times.
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// A role for this token, in addition to the roles that libra.security.roles gives to the user.
    #[arg(long, value_enum)]
    role: Option<TokenRole>,
    /// When the token expires, such as 12h, 30d or 2027-01-01 [default: never].
    #[arg(long, value_name = "TIME", value_parser = lifetime)]
    expires: Option<Duration>,
}

/// A role that a token can give.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum TokenRole {
    /// May do everything.
    Admin,
    /// Sees all statements, but no results, and runs nothing.
    Viewer,
    /// Only reads the tables that its user may read.
    Reader,
}

/// Shown with a new token while authentication is off.
const WARNING_NO_AUTHENTICATION: &str = "Authentication is off: requests need no token, so this token protects \
    nothing. To turn it on, set libra.security.authentication: [token].";

/// Runs a command for tokens.
pub(super) async fn tokens(
    client: &mut Client,
    sink: &Sink,
    command: TokensCommand,
) -> Result<(), AdminError> {
    match command {
        TokensCommand::List(every) => {
            let request = ListTokensRequest {};
            let read = async || read!(client, "list tokens", list_tokens(request));
            watch(sink, every.every, "libra admin tokens list", read).await
        }
        TokensCommand::Create(arguments) => {
            let lifetime = arguments.expires.unwrap_or_default().as_millis();
            let request = CreateTokenRequest {
                user: arguments.user,
                name: arguments.name.unwrap_or_default(),
                groups: arguments.group,
                role: arguments
                    .role
                    .map(crate::output::json_name)
                    .unwrap_or_default(),
                lifetime_ms: u64::try_from(lifetime).unwrap_or(u64::MAX),
            };
            let response = change!(client, "create a token", create_token(request))?;
            let token = response.token.unwrap_or_default();
            sink.show(&Created {
                token,
                secret: response.secret,
                protects_nothing: response.protects_nothing,
            })
        }
        TokensCommand::Revoke { id, sure } => {
            let action = format!("revoke token {id}");
            confirm(
                sure.yes,
                &action,
                "Requests with this token will be refused. If it is the user's last admin token, SQL views that the \
                 user owns can stop working: transfer them first with `libra admin users reassign-owned`.",
            )?;
            let request = RevokeTokenRequest { id: id.clone() };
            let response = change!(client, &action, revoke_token(request))?;
            let done = if response.changed {
                format!("token {id} was revoked")
            } else {
                format!("token {id} had been revoked before")
            };
            sink.show(&Change::new(
                done,
                response.changed,
                Warned {
                    subject: (),
                    warnings: response.warnings,
                },
            ))
        }
    }
}

/// A new token, with its secret.
#[derive(Debug, Clone, Serialize)]
struct Created {
    #[serde(flatten)]
    token: Token,
    #[serde(rename = "token")]
    secret: String,
    protects_nothing: bool,
}

impl Printable for Created {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let Token { id, user, .. } = &self.token;
        let line = format!("token {id} for {user}; keep it, it is not shown again:");
        let page = if self.protects_nothing {
            Page::default().line(WARNING_NO_AUTHENTICATION)
        } else {
            Page::default()
        };
        let page = match self.token.groups.join(", ").as_str() {
            "" => page,
            groups => page.line(format!("groups of {user}: {groups}")),
        };
        page.line(line).line(&self.secret)
    }
}

impl Printable for ListTokensResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        with_tokens(Page::default(), &self.tokens, now)
    }
}

/// Adds a table of tokens.
pub(super) fn with_tokens(page: Page, tokens: &[Token], now: DateTime<Utc>) -> Page {
    let row = |token: &Token| {
        vec![
            ("TOKEN", Cell::key(&token.id)),
            ("USER", Cell::text(&token.user)),
            ("NAME", Cell::text(&token.name)),
            ("STATE", Cell::key(&token.state)),
            ("ROLE", Cell::text(&token.role)),
            ("GROUPS", Cell::text(token.groups.join(", "))),
            ("LAST USED", Cell::text(ago(token.last_used_at_ms, now))),
            (
                "CREATED",
                Cell::text(utc_time(token.created_at_ms)).optional(),
            ),
            ("BY", Cell::text(&token.created_by).optional()),
            ("EXPIRES", Cell::text(utc_time(token.expires_at_ms))),
        ]
    };
    page.grid("no tokens", tokens.iter().map(row))
}

/// Such as `4m 7s ago`; empty for 0.
pub(super) fn ago(at_ms: u64, now: DateTime<Utc>) -> String {
    if at_ms == 0 {
        String::new()
    } else {
        format!("{} ago", age(at_ms, now))
    }
}
