//! `/tokens`: the API tokens.

use std::time::Duration;

use axum::extract::{Form, Path};
use axum::response::{IntoResponse, Response};
use http::header;
use libra_proto::admin::Token;
use libra_service::{NewToken, READER, Role};
use maud::{Markup, html};
use serde::Deserialize;

use super::listing::Listing;
use super::page::{Visit, redirect_to};
use super::parts::{head, state, time};
use super::query::of_form;
use super::users::{authentication_note, last_use, links, outcome, user_link};
use crate::problem::Problem;

const DAY_SECONDS: u64 = 86_400;
/// The lifetimes that the form offers, each as a label and a number of days. 0 = the token never expires.
const LIFETIMES: [(&str, u64); 5] = [
    ("in 7 days", 7),
    ("in 30 days", 30),
    ("in 90 days", 90),
    ("in a year", 365),
    ("never", 0),
];
const DEFAULT_DAYS: u64 = 90;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    page(&visit, None).await
}

async fn page(visit: &Visit, made: Option<Markup>) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["search", "page"]);
    let listing = Listing::of(&mut query);
    query.finish()?;
    let mut tokens = visit.api.services().users.tokens(&visit.caller).await?;
    tokens.retain(|it| listing.matches([&it.user, &it.name, &it.id, &it.role, &it.state]));
    tokens.sort_by_key(|it| it.state != "valid");
    let content = html! {
        h1 { "Tokens" }
        (authentication_note(visit))
        (made.unwrap_or_default())
        section { (form()) }
        (listing.search_form("/tokens", "user, name, id, role or state"))
        (listing.show(visit.head.uri(), "tokens", &tokens, |it| table(visit, it)))
    };
    Ok(visit.page("Tokens", "/tokens", &content))
}

fn form() -> Markup {
    html! {
        div.card #new-token {
            div.title { h2 { "New token" } }
            form.fields #fields-of-new-token method="post" action="/tokens" autocomplete="off" {
                label { "User" input name="user" required maxlength="128" placeholder="who sends requests with it"; }
                label { "Name" input name="name" maxlength="256" placeholder="what it is for, such as laptop"; }
                label { "Groups that the user joins" input name="groups" placeholder="none, or names with commas"; }
                label {
                    "Role"
                    select name="role" {
                        option value="" { "user: own statements" }
                        option value=(Role::Viewer.label()) { "viewer: sees all, runs nothing" }
                        option value=(READER) { "reader: only reads the user's tables" }
                        option value=(Role::Admin.label()) { "admin: may do everything" }
                    }
                }
                label {
                    "Expires"
                    select name="days" {
                        @for (text, days) in LIFETIMES { option value=(days) selected[days == DEFAULT_DAYS] { (text) } }
                    }
                }
                button.primary { "Make" }
            }
        }
    }
}

pub(super) fn table(visit: &Visit, tokens: &[Token]) -> Markup {
    html! {
        table.stacked {
            (head(&[
                ("User", ""), ("Name", ""), ("Groups", ""), ("Role", ""), ("Last used", ""), ("Created", ""),
                ("Expires", ""), ("State", ""),
            ]))
            tbody { @for token in tokens { (row(token, visit.is_admin())) } }
        }
    }
}

fn row(token: &Token, may_revoke: bool) -> Markup {
    html! {
        tr id={ "token-" (token.id) } {
            td data-label="User" { (user_link(&token.user)) }
            td.names data-label="Name" { (token.name) " " code.muted { (token.id) } }
            td.names data-label="Groups" {
                (links(&token.groups, |name| html! { (name) }))
            }
            td data-label="Role" { (token.role) }
            td data-label="Last used" { (last_use(token.last_used_at_ms)) }
            td data-label="Created" { (time(token.created_at_ms)) " by " (token.created_by) }
            td data-label="Expires" { @if token.expires_at_ms == 0 { "never" } @else { (time(token.expires_at_ms)) } }
            td data-label="State" {
                (state(&token.state)) " "
                @if may_revoke && matches!(token.state.as_str(), "valid" | "disabled") {
                    form.inline method="post" action={ "/tokens/" (token.id) "/revoke" } {
                        button.danger data-confirm={ "Revoke the token of " (token.user) "? The statements and batches that were submitted with it are cancelled." } { "Revoke" }
                    }
                }
            }
        }
    }
}

/// The form for a new token.
#[derive(Debug, Deserialize)]
pub(super) struct NewTokenForm {
    user: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    groups: String,
    #[serde(default)]
    role: String,
    /// Lifetime in days. 0 = the token never expires.
    #[serde(default)]
    days: u64,
}

pub(super) async fn make(visit: Visit, Form(new): Form<NewTokenForm>) -> Result<Response, Problem> {
    let groups = new.groups.split(',').map(str::trim);
    let groups = groups.filter(|group| !group.is_empty());
    let new = NewToken {
        user: new.user.trim().to_owned(),
        name: new.name.trim().to_owned(),
        groups: groups.map(str::to_owned).collect(),
        role: new.role,
        lifetime: (new.days != 0)
            .then(|| Duration::from_secs(new.days.saturating_mul(DAY_SECONDS))),
    };
    let services = visit.api.services();
    let (secret, token) = services.users.create_token(&visit.caller, new).await?;
    let response = page(&visit, Some(made(&token, &secret))).await?;
    // Browsers must not store this page, because it contains the secret.
    Ok(([(header::CACHE_CONTROL, "no-store")], response).into_response())
}

/// Shows a new token and how to use it. `console.js` keeps this part of the page during a refresh.
fn made(token: &Token, secret: &str) -> Markup {
    html! {
        section.made id={ "made-" (token.id) } data-own="" {
            h2 { "The token of " (token.user) }
            p { "Copy it now: it is not shown again." }
            pre.secret tabindex="0" { (secret) }
            dl {
                dt { "Commands" } dd { code { "export LIBRA_TOKEN=" (secret) } }
                dt { "REST" } dd { code { "Authorization: Bearer " (secret) } }
                dt { "PySpark" } dd { code { "sc://host:15003/;token=" (secret) } }
                dt { "This console" } dd { "the field " i { "Token" } " of the login" }
            }
        }
    }
}

pub(super) async fn revoke(
    Path(id): Path<String>,
    visit: Visit,
    Form(()): Form<()>,
) -> Result<Response, Problem> {
    let warnings = visit
        .api
        .services()
        .users
        .revoke_token(&visit.caller, &id)
        .await?
        .warnings;
    if warnings.is_empty() {
        return Ok(redirect_to("/tokens"));
    }
    page(&visit, Some(outcome(&warnings))).await
}
