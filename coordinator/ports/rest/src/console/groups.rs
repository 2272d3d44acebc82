//! `/groups`: all groups, or with `name` the members of one.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::admin::{ExternalMember, Group};
use libra_proto::types::sorted_names;
use maud::{Markup, html};
use serde::Deserialize;

use super::listing::Listing;
use super::page::{Visit, redirect_to};
use super::parts::{facts, head, hidden};
use super::query::{of_form, path_with};
use super::users::{
    authentication_note, group_link, group_path, last_seen, links, outcome, user_link,
};
use crate::problem::Problem;

/// A user's name, and where the membership comes from unless Libra keeps it.
type Member<'a> = (&'a String, Option<&'a ExternalMember>);

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    page(&visit, &[]).await
}

async fn page(visit: &Visit, sentences: &[String]) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["name", "search", "page"]);
    let (name, listing) = (query.text("name"), Listing::of(&mut query));
    query.finish()?;
    let groups = visit.api.services().users.groups(&visit.caller).await?;
    let title = name
        .as_ref()
        .map_or("Groups".to_owned(), |name| format!("Group {name}"));
    let body = match name {
        None => all(visit, &listing, groups),
        Some(name) => {
            let group = groups.into_iter().find(|it| it.name == name);
            one(
                visit,
                &listing,
                &group.unwrap_or(Group {
                    name,
                    ..Group::default()
                }),
            )
        }
    };
    let content = html! { h1 { (title) } (authentication_note(visit)) (outcome(sentences)) (body) };
    Ok(visit.page(&title, "/groups", &content))
}

fn members(group: &Group) -> impl Iterator<Item = Member<'_>> {
    let external = group.external_members.iter().map(|it| (&it.user, Some(it)));
    group.members.iter().map(|it| (it, None)).chain(external)
}

fn all(visit: &Visit, listing: &Listing, mut groups: Vec<Group>) -> Markup {
    groups.retain(|it| {
        listing.matches([&it.name]) || listing.matches(members(it).map(|(user, _)| user))
    });
    html! {
        (listing.search_form("/groups", "group or member"))
        (listing.show(visit.head.uri(), "groups", &groups, group_table))
        @if visit.is_admin() { (add_form(None)) }
    }
}

fn group_table(groups: &[Group]) -> Markup {
    html! {
        table.stacked {
            (head(&[("Group", ""), ("Members", ""), ("Role", ""), ("Pools", ""), ("Privileges on tables", "")]))
            tbody { @for group in groups {
                @let external = sorted_names(group.external_members.iter().map(|it| &it.user));
                @let sources = sorted_names(group.external_members.iter().map(|it| &it.source));
                tr {
                    td data-label="Group" { (group_link(&group.name)) }
                    td.names data-label="Members" {
                        (links(&group.members, user_link))
                        @if !external.is_empty() {
                            div { (links(&external, user_link)) span.muted { " (" (sources.join(", ")) ", as last seen)" } }
                        } @else if group.members.is_empty() { span.muted { "nobody" } }
                    }
                    td data-label="Role" { (role(group)) }
                    td data-label="Pools" { (pools(group)) }
                    td data-label="Privileges on tables" { (grants(group)) }
                }
            } }
        }
    }
}

fn role(group: &Group) -> Markup {
    html! { @if group.role.is_empty() { "user" } @else { (group.role) } }
}

fn pools(group: &Group) -> Markup {
    html! { @if group.pools.is_empty() { span.muted { "only the open ones" } } @else { (group.pools.join(", ")) } }
}

fn grants(group: &Group) -> Markup {
    html! { a href=(path_with("/privileges", "to", &format!("group:{}", group.name))) { (group.grants) " grant" @if group.grants != 1 { "s" } } }
}

fn one(visit: &Visit, listing: &Listing, group: &Group) -> Markup {
    let mut members: Vec<_> = members(group)
        .filter(|(user, _)| listing.matches([user]))
        .collect();
    members.sort_by_key(|(user, _)| *user);
    html! {
        (facts(&[("Role", role(group)), ("Pools", pools(group)), ("Privileges on tables", grants(group))]))
        h2 { "Members" }
        (listing.show(visit.head.uri(), "members", &members, |it| member_table(visit, &group.name, it)))
        @if !group.external_members.is_empty() {
            p.muted { "Change external memberships at their source, such as LDAP. Libra sees the change at the user's \
                next login." }
        }
        @if visit.is_admin() { (add_form(Some(&group.name))) }
    }
}

fn member_table(visit: &Visit, group: &str, members: &[Member<'_>]) -> Markup {
    html! {
        table {
            (head(&[("User", ""), ("Membership comes from", "")]))
            tbody { @for (user, external) in members {
                tr {
                    td { (user_link(user)) }
                    td {
                        @if let Some(external) = external { (last_seen(&external.source, external.seen_at_ms)) } @else { "Libra " }
                        @if external.is_none() && visit.is_admin() {
                            form.inline method="post" action=(group_path(group)) {
                                (hidden("group", group))
                                (hidden("users", user))
                                (hidden("leaves", "true"))
                                button aria-label={ "Remove " (user) } { "Remove" }
                            }
                        }
                    }
                }
            } }
        }
    }
}

fn add_form(group: Option<&str>) -> Markup {
    html! {
        section { div.card #add-members {
            h2 { "Add members" }
            p.muted { "The change applies from each user's next statement. No new token is needed." }
            form.fields #fields-of-add-members method="post" action=(group.map_or("/groups".to_owned(), group_path)) autocomplete="off" {
                @if let Some(group) = group { (hidden("group", group)) } @else {
                    label { "Group" input name="group" required maxlength="256" placeholder="a new or an existing one"; }
                }
                label { "Users" input name="users" required placeholder="names with commas"; }
                button.primary { "Add" }
            }
        } }
    }
}

/// The form that adds or removes members.
#[derive(Debug, Deserialize)]
pub(super) struct MembersForm {
    group: String,
    users: String,
    #[serde(default)]
    leaves: bool,
}

pub(super) async fn change(
    visit: Visit,
    Form(form): Form<MembersForm>,
) -> Result<Response, Problem> {
    let users: Vec<_> = form
        .users
        .split([',', ' '])
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect();
    let (services, caller) = (visit.api.services(), &visit.caller);
    let mut result = if form.leaves {
        services
            .users
            .remove_members(caller, &form.group, &users)
            .await?
    } else {
        services
            .users
            .add_members(caller, form.group.trim(), &users)
            .await?
    };
    if result.changed && result.warnings.is_empty() {
        return Ok(redirect_to(&group_path(
            &result.group.unwrap_or_default().name,
        )));
    }
    let summary = if result.changed {
        "The group was changed."
    } else {
        "Nothing was changed."
    };
    result.warnings.insert(0, summary.to_owned());
    page(&visit, &result.warnings).await
}
