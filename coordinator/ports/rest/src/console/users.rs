//! `/users`: the list of users. Also the parts that the pages of a user, of groups and of tokens share with it.

use axum::response::Response;
use libra_proto::admin::User;
use maud::{Markup, html};

use super::listing::Listing;
use super::page::Visit;
use super::parts::{head, state, time};
use super::query::{of_form, path_with};
use crate::problem::Problem;

/// A cell of a table has at most this many links.
const MAX_LINKS: usize = 8;

pub(super) async fn list(visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["search", "page"]);
    let listing = Listing::of(&mut query);
    query.finish()?;
    let mut users = visit.api.services().users.users(&visit.caller).await?;
    users.retain(|it| {
        listing.matches([&it.name, &it.role, user_state(it)])
            || listing.matches(it.groups.iter().chain(&it.external_groups))
    });
    let content = html! {
        h1 { "Users" }
        (authentication_note(&visit))
        p.muted { "Users appear here once they get a token, join a group or send a request." }
        (listing.search_form("/users", "name, group, role or state"))
        (listing.show(visit.head.uri(), "users", &users, table))
    };
    Ok(visit.page("Users", "/users", &content))
}

fn table(users: &[User]) -> Markup {
    html! {
        table.stacked {
            (head(&[("User", ""), ("State", ""), ("Role", ""), ("Groups", ""), ("Tokens", "number"), ("Last request", "")]))
            tbody { @for user in users {
                tr id={ "user-" (user.name) } {
                    td data-label="User" { (user_link(&user.name)) }
                    td data-label="State" { (state(user_state(user))) }
                    td data-label="Role" { (user.role) }
                    td.names data-label="Groups" {
                        (links(&user.groups, group_link))
                        @if !user.external_groups.is_empty() {
                            div { (links(&user.external_groups, group_link)) span.muted { " (" (user.external_source) ", as last seen)" } }
                        }
                    }
                    td.number data-label="Tokens" { (user.token_count) }
                    td data-label="Last request" { (last_use(user.last_used_at_ms)) }
                }
            } }
        }
    }
}

pub(super) fn user_state(user: &User) -> &'static str {
    if user.disabled { "disabled" } else { "active" }
}

pub(super) fn user_link(name: &str) -> Markup {
    html! { a href={ "/users/" (name) } { (name) } }
}

pub(super) fn group_link(name: &str) -> Markup {
    html! { a href=(group_path(name)) { (name) } }
}

pub(super) fn group_path(name: &str) -> String {
    path_with("/groups", "name", name)
}

/// Links to the first names, and the number of the others.
pub(super) fn links(names: &[String], link: fn(&str) -> Markup) -> Markup {
    html! { span {
        @for (position, name) in names.iter().take(MAX_LINKS).enumerate() { @if position > 0 { ", " } (link(name)) }
        @if names.len() > MAX_LINKS { " and " (names.len() - MAX_LINKS) " more" }
    } }
}

/// The time of the last use. Shows "not seen" instead of "never", because uses are recorded with a delay.
pub(super) fn last_use(at_ms: u64) -> Markup {
    html! { @if at_ms == 0 { span.muted { "not seen" } } @else { (time(at_ms)) } }
}

/// Where an external membership comes from.
pub(super) fn last_seen(source: &str, at_ms: u64) -> Markup {
    html! { span { (source) @if at_ms != 0 { ", last seen " (time(at_ms)) } } }
}

pub(super) fn authentication_note(visit: &Visit) -> Markup {
    html! {
        @if visit.caller.identity().is_none() {
            p.waiting {
                "Authentication is off: everybody may do everything here, without a token. "
                "Users, groups and tokens take effect \
                 once " code { "libra.security.authentication" } " has " code { "token" } "."
            }
        }
    }
}

/// What a form has done. `console.js` keeps this part of the page during a refresh.
pub(super) fn outcome(sentences: &[String]) -> Markup {
    html! {
        @if !sentences.is_empty() {
            section.made id={ "outcome-" (libra_service::clock::now_ms()) } data-own="" role="status" {
                @for sentence in sentences { p { (sentence) } }
            }
        }
    }
}
