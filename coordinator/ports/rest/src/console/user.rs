//! `/users/{user}`: a user's groups, privileges and tokens.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::admin::{ReassignOwnedResponse, User, UserWork};
use libra_service::Role;
use maud::{Markup, html};
use serde::Deserialize;

use super::listing::Listing;
use super::page::{Visit, redirect_to};
use super::parts::{facts, head, hidden, state, time};
use super::query::{of_form, statements_with};
use super::users::{authentication_note, group_link, last_seen, last_use, outcome, user_state};
use super::{privileges, tokens};
use crate::extract::UserPath;
use crate::problem::Problem;

pub(super) async fn show(UserPath(name): UserPath, visit: Visit) -> Result<Response, Problem> {
    page(&visit, name.as_str(), &[]).await
}

async fn page(visit: &Visit, name: &str, sentences: &[String]) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["page"]);
    let listing = Listing::of(&mut query);
    query.finish()?;
    let details = visit.api.services().users.user(&visit.caller, name).await?;
    let user = details.user.unwrap_or_default();
    let privileges = privileges::of_user(visit, name).await?;
    let content = html! {
        h1 { "User " (name) " " (state(user_state(&user))) }
        (authentication_note(visit))
        (outcome(sentences))
        @if user.disabled {
            p.verdict { (user.disabled_by) " has disabled " (name) " at " (time(user.disabled_at_ms)) ". No token or login of " (name) " works." }
        }
        (summary(&user, &details.work.unwrap_or_default()))
        (groups(visit, &user))
        (privileges)
        @if !details.tokens.is_empty() {
            h2 { "Tokens" }
            (listing.show(visit.head.uri(), "tokens", &details.tokens, |it| tokens::table(visit, it)))
        }
        @if visit.is_admin() { (leaving(visit, &user)) }
    };
    Ok(visit.page(name, "/users", &content))
}

fn summary(user: &User, work: &UserWork) -> Markup {
    facts(&[
        ("Role", html! { (user.role) }),
        ("Last request", last_use(user.last_used_at_ms)),
        ("Open sessions", html! { (work.sessions) }),
        (
            "Statements now",
            html! { (work.statements) " · " a href=(statements_with("user", &user.name)) { "history" } },
        ),
        ("Batches now", html! { (work.batches) }),
    ])
}

fn groups(visit: &Visit, user: &User) -> Markup {
    let name = |group: &str| html! { @if visit.role() == Role::User { (group) } @else { (group_link(group)) } };
    let remove = |group: &str| html! { (hidden("group", group)) button aria-label={ "Remove from " (group) } { "Remove" } };
    let add = html! { label { "Group" input name="group" required maxlength="256"; } button { "Add to group" } };
    html! {
        section #groups {
            h2 { "Groups" }
            @if user.groups.is_empty() && user.external_groups.is_empty() { p.empty { "No groups." } } @else {
                table {
                    (head(&[("Group", ""), ("Membership comes from", "")]))
                    tbody {
                        @for group in &user.groups {
                            tr { td { (name(group)) } td { "Libra " @if visit.is_admin() { (form(user, "leave", "inline", &remove(group))) } } }
                        }
                        @for group in &user.external_groups {
                            tr { td { (name(group)) } td { (last_seen(&user.external_source, user.external_seen_at_ms)) } }
                        }
                    }
                }
            }
            @if visit.is_admin() { (form(user, "join", "search", &add)) }
        }
    }
}

fn leaving(visit: &Visit, user: &User) -> Markup {
    let name = &user.name;
    let disable = html! { button.danger data-confirm={ "Disable " (name) "? Their sessions, statements and batches end now." } { "Disable" } };
    let reassign_owned = html! {
        label { "New owner of all tables, views and schemas" input name="to" required maxlength="128"; }
        button data-confirm={ "Reassign all that " (name) " owns?" } { "Reassign" }
    };
    html! {
        section #leaving {
            h2 { "When " (name) " leaves" }
            @if user.disabled {
                (form(user, "enable", "search", &html! { button { "Enable again, with the same tokens" } }))
            } @else if visit.caller.user().as_str() != name {
                (form(user, "disable", "search", &disable))
            }
            (form(user, "reassign-owned", "search", &reassign_owned))
        }
    }
}

fn form(user: &User, change: &str, class: &str, fields: &Markup) -> Markup {
    html! {
        form class=(class) method="post" action={ "/users/" (user.name) } autocomplete="off" {
            (hidden("change", change))
            (fields)
        }
    }
}

/// The forms of the page.
#[derive(Debug, Deserialize)]
#[serde(tag = "change", rename_all = "kebab-case")]
pub(super) enum UserForm {
    Join { group: String },
    Leave { group: String },
    Disable,
    Enable,
    ReassignOwned { to: String },
}

pub(super) async fn change(
    UserPath(name): UserPath,
    visit: Visit,
    Form(form): Form<UserForm>,
) -> Result<Response, Problem> {
    let (services, caller, name) = (visit.api.services(), &visit.caller, name.as_str());
    let users = [name.to_owned()];
    let has_changed = match form {
        UserForm::Join { group } => {
            services
                .users
                .add_members(caller, group.trim(), &users)
                .await?
                .changed
        }
        UserForm::Leave { group } => {
            services
                .users
                .remove_members(caller, &group, &users)
                .await?
                .changed
        }
        UserForm::Disable => {
            services
                .users
                .disable_user(caller, name, false)
                .await?
                .changed
        }
        UserForm::Enable => services.users.enable_user(caller, name).await?.changed,
        UserForm::ReassignOwned { to } => {
            let reassigned = services
                .privileges
                .reassign_owned(&visit.head.patient_caller(&visit.api), name, to.trim())
                .await?;
            return page(&visit, name, &describe(reassigned, name, to.trim())).await;
        }
    };
    if !has_changed {
        return page(&visit, name, &["Nothing was changed.".to_owned()]).await;
    }
    // A user who was known only as a group member no longer exists after leaving the group.
    Ok(match services.users.user(caller, name).await {
        Ok(_) => redirect_to(&format!("/users/{name}")),
        Err(_) => redirect_to("/users"),
    })
}

fn describe(reassigned: ReassignOwnedResponse, from: &str, to: &str) -> Vec<String> {
    let mut sentences = reassigned.failures;
    if !reassigned.objects.is_empty() {
        sentences.push(format!("{to} has got: {}.", reassigned.objects.join(", ")));
    } else if sentences.is_empty() {
        sentences.push(format!("Nothing was changed: {from} owns nothing."));
    }
    sentences.extend(reassigned.warnings);
    sentences
}
