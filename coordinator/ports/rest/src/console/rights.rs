//! `/rights`: the grants and the missing rights. Other pages show parts of this one.

use axum::extract::Form;
use axum::response::Response;
use http::Uri;
use libra_api::RightsOfUser;
use libra_proto::registry::{Grant, GrantChange, GrantRecord, ObjectKind, StatementRecord};
use libra_proto::types::{JobId, Naming, RIGHTS, folded_name};
use libra_service::{ALL, GrantFilter, ListedGrant, RightsQuestion, ServiceError, parse_grants};
use maud::{Markup, html};

use super::listing::{Listing, PAGE_ROWS};
use super::page::{Visit, redirect_to};
use super::parts::{head, hidden, time};
use super::query::{of_form, path_with, with_parameters};
use crate::problem::Problem;

/// Number of missing rights on the page. The latest come first, and the search finds the others.
const MISSING_ROWS: usize = 10;

/// The path of the page of a table. `name` is as in SQL after `ON`.
pub(super) fn table_path(name: &str) -> String {
    path_with("/table", "name", name)
}

pub(super) async fn show(uri: Uri, visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(&uri, &["user", "to", "object", "page"]);
    let [user, to, object] = ["user", "to", "object"].map(|name| query.text(name));
    let listing = Listing::of(&mut query);
    query.finish()?;
    let part = object.as_ref().map(|it| folded_name(it.trim()));
    let matches = |grant: &Grant| {
        to.as_ref()
            .is_none_or(|to| grant.principal() == *to || grant.group().unwrap_or(&grant.to) == to)
            && part
                .as_ref()
                .is_none_or(|it| grant.folded().object().to_lowercase().contains(it))
    };
    let (mut granted, mut missing) = (
        list(&visit, user.as_deref(), false).await?,
        list(&visit, user.as_deref(), true).await?,
    );
    for grants in [&mut granted, &mut missing] {
        grants.retain(|it| it.record.grant.as_ref().is_some_and(matches));
    }
    missing.sort_by_key(|it| std::cmp::Reverse(it.record.at_ms));
    let here = format!("/rights{}", with_parameters(&uri, &[]));
    let back = visit.is_admin().then_some(here.as_str());
    let shown = listing.rows(&granted).iter();
    let content = html! {
        h1 { "Rights" }
        (unless_enforced(&visit))
        form.search #find-table method="get" action="/table" {
            label { "Who may read this table?" input name="name" required placeholder="schema.table"; }
            button { "Show" }
        }
        @if !missing.is_empty() { (missing_rights(&missing, back)) }
        section #grants {
            h2 { "Grants " span.muted { (granted.len()) } }
            p.muted { "Owners and administrators need no grant. A table's page shows who has access to it." }
            form.search #find-grants method="get" action="/rights" {
                label { "Object" input name="object" value=[&object] placeholder="part of a name"; }
                label { "Granted to" input name="to" value=[&to] placeholder="user or group"; }
                label { "User, with groups" input name="user" value=[&user]; }
                button { "Search" }
            }
            (grants(shown.map(|it| (&it.record, it.warning.as_deref(), back))))
            (listing.links(&uri, "grants", granted.len()))
        }
        @if let Some(back) = back { section { (new_grant(None, back)) } }
    };
    Ok(visit.page("Rights", "/rights", &content))
}

async fn list(
    visit: &Visit,
    user: Option<&str>,
    missing: bool,
) -> Result<Vec<ListedGrant>, ServiceError> {
    let filter = GrantFilter {
        missing,
        user,
        object: None,
    };
    visit
        .api
        .services()
        .rights
        .grants(&visit.caller, filter)
        .await
}

/// Warns if grants protect nothing.
pub(super) fn unless_enforced(visit: &Visit) -> Markup {
    html! {
        @if !visit.api.services().rights.checks_rights(&visit.caller) {
            p.waiting {
                "Rights are not enforced: everybody may read and change all tables. Grants take effect once the \
                 setting "
                code { "rights" } " is " code { "on" } "."
            }
        }
    }
}

/// A table of grants. Each has a warning, and the path to return to if the user may revoke it.
pub(super) fn grants<'a>(
    rows: impl Iterator<Item = (&'a GrantRecord, Option<&'a str>, Option<&'a str>)>,
) -> Markup {
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() {
        return html! { p.empty { "No grants." } };
    }
    let has_buttons = rows.iter().any(|(_, _, back)| back.is_some());
    let columns = [
        ("Right", ""),
        ("On", ""),
        ("To", ""),
        ("Granted", ""),
        ("Action", ""),
    ];
    html! {
        table.stacked {
            (head(&columns[..4 + usize::from(has_buttons)]))
            tbody { @for (record, warning, back) in rows { @if let Some(grant) = &record.grant {
                tr {
                    (right_and_object(grant))
                    td data-label="To" { (grant.to) @if let Some(warning) = warning { " " span.error { (warning) } } }
                    td data-label="Granted" { span { (time(record.at_ms)) " by " (record.by) } }
                    @if has_buttons { td { @if let Some(back) = back {
                        form.inline method="post" action="/rights/revoke" {
                            (hidden_fields(&[grant], back))
                            button.danger data-confirm={ "Revoke " (grant.text()) "?" } { "Revoke" }
                        }
                    } } }
                }
            } } }
        }
    }
}

fn right_and_object(grant: &Grant) -> Markup {
    let object = grant.object();
    html! {
        td data-label="Right" { (grant.right().label()) }
        td data-label="On" { @match grant.kind() {
            ObjectKind::Code => "own programs, which can read all data",
            ObjectKind::Path => code { (grant.full_name()) },
            _ => a href=(table_path(&object)) { code { (object) } },
        } }
    }
}

fn missing_rights(missing: &[ListedGrant], back: Option<&str>) -> Markup {
    let columns = [
        ("User", ""),
        ("Right", ""),
        ("On", ""),
        ("First missed", ""),
        ("Action", ""),
    ];
    html! {
        section #missing {
            h2 { "Missing rights " span.muted { (missing.len()) } }
            p.muted {
                "Statements needed these rights, but their users do not have them. Review each right before you \
                 grant it."
                @if missing.len() > MISSING_ROWS { " Only the latest are shown. Use the search below to find the \
                    others." }
            }
            table.stacked {
                (head(&columns[..4 + usize::from(back.is_some())]))
                tbody { @for listed in missing.iter().take(MISSING_ROWS) { @if let Some(grant) = &listed.record.grant {
                    tr {
                        td data-label="User" { (grant.to) }
                        (right_and_object(grant))
                        td data-label="First missed" { (time(listed.record.at_ms)) }
                        @if let Some(back) = back { td { (grant_button(&[grant], back)) } }
                    }
                } } }
            }
        }
    }
}

fn grant_button(grants: &[&Grant], back: &str) -> Markup {
    html! {
        form.inline method="post" action="/rights" {
            (hidden_fields(grants, back))
            button.primary { "Grant" @if grants.len() > 1 { " these " (grants.len()) " rights" } }
        }
    }
}

fn hidden_fields(grants: &[&Grant], back: &str) -> Markup {
    html! {
        @for grant in grants {
            (hidden("right", grant.right().label()))
            (hidden("object", grant.object()))
            (hidden("to", grant.principal()))
        }
        (hidden("back", back))
    }
}

/// The form for a grant on this object, or on any.
pub(super) fn new_grant(object: Option<&Grant>, back: &str) -> Markup {
    let rights: Vec<_> = match object {
        Some(object) => object
            .kind()
            .all_rights()
            .iter()
            .map(|it| it.label())
            .chain(["OWN"])
            .collect(),
        None => RIGHTS.map(|(label, _)| label).to_vec(),
    };
    html! {
        div.card #new-grant {
            div.title { h3 { "New grant" } }
            form.fields #fields-of-new-grant method="post" action="/rights" autocomplete="off" {
                label { "Right" select name="right" { @for right in rights { option { (right) } } option { (ALL) } } }
                @if let Some(object) = object { (hidden("object", object.object())) } @else {
                    label { "On" input name="object" placeholder="schema.table or SCHEMA name"; }
                }
                label { "To" input name="to" required placeholder="bob, group:hr or everyone"; }
                (hidden("back", back))
                button.primary { "Grant" }
            }
        }
    }
}

/// The section of a statement's page with the rights that it lacked. Empty unless it was refused.
pub(super) async fn missing_of(visit: &Visit, statement: &StatementRecord) -> Markup {
    let back = &format!("/statements/{}", JobId(statement.job));
    let lacked = visit
        .api
        .services()
        .rights
        .lacked_rights(&visit.caller, statement)
        .await;
    let open: Vec<_> = lacked
        .iter()
        .filter(|it| !it.is_granted)
        .map(|it| &it.grant)
        .collect();
    html! {
        @if !lacked.is_empty() {
            section #missing {
                h2 { "Rights that it lacked" }
                table.stacked {
                    (head(&[("User", ""), ("Right", ""), ("On", ""), ("Now", "")]))
                    tbody { @for right in &lacked { tr {
                        td data-label="User" { (right.grant.to) }
                        (right_and_object(&right.grant))
                        td data-label="Now" { @if right.is_granted { "granted" } @else { "not granted" } }
                    } } }
                }
                @if open.is_empty() { p { "These rights are granted now. The user can send the statement again." } }
                @else if visit.is_admin() { (grant_button(&open, back)) }
            }
        }
    }
}

/// The section of a user's page. It does not wait for Spark's search for what the user owns.
pub(super) async fn of_user(visit: &Visit, user: &str) -> Result<Markup, Problem> {
    let question = RightsQuestion {
        user,
        skips_search: true,
        ..RightsQuestion::default()
    };
    let rights = visit
        .api
        .services()
        .rights
        .rights_of_user(&visit.caller, question)
        .await?;
    Ok(html! {
        section #rights {
            h2 { "Rights " span.muted { "by role and grants" } }
            (reasons(&rights, &Listing::default()))
            p {
                @if rights.reasons.len() > PAGE_ROWS { "The first " (PAGE_ROWS) " of " (rights.reasons.len()) ". " }
                a href=(path_with("/rights/reasons", "user", user)) { "All rights, with the tables that " (user) " owns" }
            }
        }
    })
}

/// `/rights/reasons`: the same as `SHOW GRANTS FOR USER`.
pub(super) async fn show_user(uri: Uri, visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(&uri, &["user", "page"]);
    let user = query
        .text("user")
        .unwrap_or_else(|| visit.caller.user().to_string());
    let listing = Listing::of(&mut query);
    query.finish()?;
    let question = RightsQuestion {
        user: &user,
        ..RightsQuestion::default()
    };
    let rights = visit
        .api
        .services()
        .rights
        .rights_of_user(&visit.caller, question)
        .await?;
    let title = format!("Rights of {user}");
    let content = html! {
        // Each refresh would search all catalogs again.
        h1 data-final { (title) }
        section { (reasons(&rights, &listing)) (listing.links(&uri, "rights", rights.reasons.len())) }
    };
    Ok(visit.page(&title, "/rights", &content))
}

fn reasons(rights: &RightsOfUser, listing: &Listing) -> Markup {
    html! {
        @for warning in &rights.warnings { p.waiting { (warning) "." } }
        @if rights.reasons.is_empty() { p.empty { "None." } } @else {
            table.stacked {
                (head(&[("Right", ""), ("On", ""), ("Why", "")]))
                tbody { @for reason in listing.rows(&rights.reasons) { tr {
                    @if let Ok(grant) = Grant::parse(&reason.right, &reason.object, &rights.user, Naming::Full) {
                        (right_and_object(&grant))
                    } @else {
                        td data-label="Right" { (reason.right) }
                        td data-label="On" { @if reason.right == ALL { "everything" } @else { (reason.object) } }
                    }
                    td data-label="Why" { (reason.text) }
                } } }
            }
        }
    }
}

/// `right`, `object` and `to` once for each grant, and `back`.
type Fields = Vec<(String, String)>;

pub(super) async fn grant(visit: Visit, Form(fields): Form<Fields>) -> Result<Response, Problem> {
    apply(&visit, &fields, GrantChange::Grant).await
}

pub(super) async fn revoke(visit: Visit, Form(fields): Form<Fields>) -> Result<Response, Problem> {
    apply(&visit, &fields, GrantChange::Revoke).await
}

fn values<'a>(fields: &'a Fields, name: &str) -> Vec<&'a str> {
    fields
        .iter()
        .filter(|it| it.0 == name)
        .map(|it| it.1.as_str())
        .collect()
}

async fn apply(visit: &Visit, fields: &Fields, change: GrantChange) -> Result<Response, Problem> {
    let [rights, objects, names, back] =
        ["right", "object", "to", "back"].map(|name| values(fields, name));
    let (mut has_changed, mut warnings) = (false, Vec::new());
    for ((right, object), to) in rights.into_iter().zip(objects).zip(names) {
        let grants = parse_grants(right, object, to, Naming::Sql)?;
        let outcome = visit
            .api
            .services()
            .rights
            .change_rights(&visit.caller, grants, change)
            .await?;
        has_changed |= outcome.changed;
        warnings.extend(outcome.warnings);
    }
    let back = back
        .into_iter()
        .find(|it| is_own_page(it))
        .unwrap_or("/rights");
    let title = match change {
        _ if !has_changed => "Nothing was changed",
        _ if warnings.is_empty() => return Ok(redirect_to(back)),
        GrantChange::Revoke => "Revoked, with a warning",
        _ => "Granted, with a warning",
    };
    let content = html! {
        h1 data-final { (title) }
        @for warning in warnings { p.waiting { (warning) } }
        p { a.button href=(back) { "Back" } }
    };
    Ok(visit.page(title, "/rights", &content))
}

/// A form must not lead to another site.
fn is_own_page(path: &str) -> bool {
    ["/rights?", "/table?", "/statements/job-"]
        .iter()
        .any(|it| path.starts_with(it))
        && path.bytes().all(|it| it.is_ascii_graphic())
}
