//! `/tokens`: the API tokens.

use std::time::Duration;

use axum::extract::{Form, Path};
use axum::response::Response;
use http::{HeaderValue, header};
use libra_proto::registry::TokenRecord;
use libra_service::clock::now_ms;
use libra_service::{NewToken, READER, Role};
use maud::{Markup, html};
use serde::Deserialize;

use super::page::{Visit, redirect_to};
use super::parts::{head, state, time};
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
    visit.head.read_query(&[]).finish()?;
    page(&visit, None).await
}

async fn page(visit: &Visit, made: Option<Markup>) -> Result<Response, Problem> {
    let tokens = visit.api.service().tokens(&visit.caller).await?;
    // The caller has no identity if authentication is off.
    let is_open = visit.caller.identity().is_none();
    let content = html! {
        h1 { "Tokens" }
        @if is_open {
            p.waiting {
                "Authentication is off: everybody may do everything here, without a token. "
                "Tokens count once " code { "libra.security.authentication" } " has " code { "token" } "."
            }
        }
        (made.unwrap_or_default())
        section { (form()) }
        @if tokens.is_empty() { p.empty { "No tokens." } } @else {
            section { table {
                (head(&[
                    ("User", ""), ("Groups", ""), ("Role", ""), ("Created", ""), ("Expires", ""),
                    ("State", ""), ("Id", ""),
                ]))
                tbody { @for token in &tokens { (row(token)) } }
            } }
        }
    };
    Ok(visit.page("Tokens", "/tokens", &content))
}

fn form() -> Markup {
    html! {
        div.card #new-token {
            div.title { h3 { "New token" } }
            form.fields #fields-of-new-token method="post" action="/tokens" autocomplete="off" {
                label { "User" input name="user" required maxlength="128" placeholder="who sends requests with it"; }
                label { "Groups" input name="groups" placeholder="none, or names with commas"; }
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

fn row(token: &TokenRecord) -> Markup {
    let has_expired = token.expires_at_ms != 0 && token.expires_at_ms <= now_ms();
    html! {
        tr id={ "token-" (token.id) } {
            td { (token.user) }
            td { (token.groups.join(", ")) }
            td { (token.role) }
            td { (time(token.created_at_ms)) " by " (token.created_by) }
            td { @if token.expires_at_ms == 0 { "never" } @else { (time(token.expires_at_ms)) } }
            td {
                @if token.revoked_at_ms != 0 { (state("revoked")) }
                @else if has_expired { (state("expired")) }
                @else {
                    form.inline method="post" action={ "/tokens/" (token.id) "/revoke" } {
                        button.danger data-confirm={ "Revoke the token of " (token.user) "?" } { "Revoke" }
                    }
                }
            }
            td { code { (token.id) } }
        }
    }
}

/// The form for a new token.
#[derive(Debug, Deserialize)]
pub(super) struct NewTokenForm {
    user: String,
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
        groups: groups.map(str::to_owned).collect(),
        role: new.role,
        lifetime: (new.days != 0)
            .then(|| Duration::from_secs(new.days.saturating_mul(DAY_SECONDS))),
    };
    let service = visit.api.service();
    let (secret, token) = service.create_token(&visit.caller, new).await?;
    let mut response = page(&visit, Some(made(&token, &secret))).await?;
    // Browsers must not store this page, because it contains the secret.
    let never = HeaderValue::from_static("no-store");
    response.headers_mut().insert(header::CACHE_CONTROL, never);
    Ok(response)
}

/// Shows a new token and how to use it. `console.js` keeps this part of the page during a refresh.
fn made(token: &TokenRecord, secret: &str) -> Markup {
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
    visit.api.service().revoke_token(&visit.caller, &id).await?;
    Ok(redirect_to("/tokens"))
}
