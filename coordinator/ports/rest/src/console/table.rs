//! `/table`: the owner of a table, who may read it and why, and who has used it. It also shows a schema or a catalog.

use axum::response::Response;
use http::Uri;
use libra_proto::registry::{Grant, ObjectKind};
use libra_proto::types::RANGER_DECIDES;
use libra_service::{ObjectPrivileges, StatementFilter};
use libra_storage::history::TableUser;
use maud::{Markup, html};

use super::listing::{Listing, PAGE_ROWS};
use super::page::Visit;
use super::parts::{facts, head, hidden, time};
use super::privileges::{grants, new_grant, table_path, unless_enforced};
use super::query::{of_form, path_with, statements_with};
use crate::problem::Problem;

const BATCH_ROWS: usize = 10;

pub(super) async fn show(uri: Uri, visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(&uri, &["name", "user", "page"]);
    let [name, user] = ["name", "user"].map(|it| query.text(it).unwrap_or_default());
    let listing = Listing::of(&mut query);
    query.finish()?;
    let name = match name.trim() {
        name if name.is_empty() || name.contains(['.', ' ']) => name.to_owned(),
        table => format!("default.{table}"),
    };
    let (services, caller) = (visit.api.services(), &visit.caller);
    let privileges = services
        .privileges
        .privileges_on_object(caller, &name)
        .await?;
    let name = privileges.object.object();
    let users = match privileges.object.kind() {
        ObjectKind::Table => Some(services.statements.table_users(caller, &name).await?),
        _ => None,
    };
    let filter = StatementFilter {
        table: users.is_some().then(|| name.clone()),
        ..StatementFilter::default()
    };
    let batches = services
        .batches
        .batches_with_table(caller, &filter, true, BATCH_ROWS)
        .await?
        .batches;
    let content = html! {
        // `data-final` turns off refreshes, which would query Spark's catalog again.
        h1 data-final { (name) }
        (unless_enforced(&visit))
        (owners(&privileges))
        @if privileges.has_ranger {
            p.waiting #ranger { (RANGER_DECIDES) ". See Ranger for this table's readers, row filters and masks." }
        } @else {
            (readers(&privileges, &uri, user.trim(), &listing))
            (grants_on(&privileges, visit.is_admin()))
        }
        @if !privileges.policies.is_empty() { (policies(&privileges)) }
        @if let Some(users) = users { (history(&name, &users, caller.may_observe().is_ok())) }
        @if !batches.is_empty() { section { h2 { "The latest batches that have used it" } (super::batches::table(&batches)) } }
    };
    Ok(visit.page(&name, "/privileges", &content))
}

fn owners(privileges: &ObjectPrivileges) -> Markup {
    let is_object = |owner: &Grant| owner.name == privileges.object.name;
    let named = privileges.owners.iter().map(|owner| {
        let label = if is_object(owner) {
            "Owner"
        } else {
            "Owner of its schema"
        };
        (label, html! { (owner.to) })
    });
    let named: Vec<_> = named.collect();
    let last_part = privileges.object.name.last().map_or("", String::as_str);
    html! {
        section #owner {
            @match privileges.exists {
                None => p.waiting { "No Spark server can report the owner right now. The owner also has read access, \
                    but is not listed below." },
                Some(false) => p.waiting {
                    "Spark has no object with this name. Check the schema name. "
                    a href=(path_with("/privileges", "object", last_part)) { "Search the grants for " (last_part) }
                },
                Some(true) if !privileges.owners.iter().any(is_object) => p.muted { "The catalog records no owner." },
                Some(true) => {}
            }
            @if !named.is_empty() { (facts(&named)) }
        }
    }
}

/// Lists the readers whose names contain `user`.
fn readers(privileges: &ObjectPrivileges, uri: &Uri, user: &str, listing: &Listing) -> Markup {
    let matching: Vec<_> = privileges
        .readers
        .iter()
        .filter(|(name, _)| name.contains(user))
        .collect();
    html! {
        section #readers {
            @if privileges.is_complete {
                h2 { "Who may read it, and why " span.muted { (privileges.readers.len()) } }
                form.search #find-reader method="get" action="/table" {
                    (hidden("name", privileges.object.object()))
                    label { "User" input name="user" value=(user); }
                    button { "Search" }
                }
            } @else { h2 { "May you read it?" } }
            @if matching.is_empty() {
                p.empty { @if privileges.is_complete { "No such user may read it." } @else { "No grant lets you read it. Ask its owner." } }
            } @else {
                table.stacked {
                    (head(&[("User", ""), ("Why", "")]))
                    tbody { @for (name, reasons) in listing.rows(&matching) { tr {
                        td data-label="User" { (name) }
                        td data-label="Why" { div { @for reason in reasons { div { (reason.text) } } } }
                    } } }
                }
            }
            (listing.links(uri, "users", matching.len()))
            @if privileges.is_complete {
                p.muted { "Other users can still read this table through a view, with the CODE privilege, or with the \
                    PATH privilege on its files." }
            }
        }
    }
}

fn grants_on(privileges: &ObjectPrivileges, is_admin: bool) -> Markup {
    let name = privileges.object.object();
    let back = table_path(&name);
    let rows = privileges.grants.iter().take(PAGE_ROWS).map(|record| {
        let is_on_object = record
            .grant
            .as_ref()
            .is_some_and(|it| it.name == privileges.object.name);
        let may_revoke = is_admin || (privileges.may_manage && is_on_object);
        (record, None, may_revoke.then_some(back.as_str()))
    });
    html! {
        section #grants {
            h2 { @if privileges.is_complete { "Grants " } @else { "Your grants " } span.muted { (privileges.grants.len()) } }
            (grants(rows))
            @if privileges.grants.len() > PAGE_ROWS {
                p { "These are the first " (PAGE_ROWS) ". " a href=(path_with("/privileges", "object", &name)) { "Search the grants" } }
            }
        }
        @if privileges.may_manage { section { (new_grant(Some(&privileges.object), &back)) } }
    }
}

fn policies(privileges: &ObjectPrivileges) -> Markup {
    let is_table = privileges.object.kind() == ObjectKind::Table;
    html! {
        section #policies {
            h2 { @if privileges.is_complete { "Policies " } @else { "Policies that concern you " } span.muted { (privileges.policies.len()) } }
            table.stacked {
                (head(&[("Name", ""), ("Rule", ""), ("Applies to", ""), ("Except", ""), ("Author", "")]))
                tbody { @for policy in privileges.policies.iter().take(PAGE_ROWS) { tr {
                    td data-label="Name" { span {
                        (policy.name) @if !is_table { " on " a href=(table_path(&policy.table)) { (policy.table) } }
                    } }
                    td data-label="Rule" { span {
                        (policy.kind.replace('_', " ")) " " (policy.columns.join(", "))
                        @if !policy.expression.is_empty() { " " code { (policy.expression) } }
                    } }
                    td data-label="Applies to" { (policy.to.join(", ")) }
                    td data-label="Except" { (policy.except.join(", ")) }
                    td data-label="Author" { (policy.author) }
                } } }
            }
            p.muted {
                @if privileges.policies.len() > PAGE_ROWS { "These are the first " (PAGE_ROWS) ". SHOW POLICIES lists all. " }
                "Policies do not apply to owners and administrators. Users with the CODE privilege, or the PATH privilege on \
                 the table's files, can bypass policies."
            }
        }
    }
}

fn history(name: &str, users: &[TableUser], sees_all: bool) -> Markup {
    html! {
        section #used {
            h2 { @if sees_all { "Who has read and changed it" } @else { "When you have read and changed it" } }
            @if users.is_empty() { p.empty { "The history has no such statement." } } @else {
                table.stacked {
                    (head(&[("User", ""), ("Did", ""), ("Statements", "number"), ("Last", "")]))
                    tbody { @for user in users.iter().take(PAGE_ROWS) { tr {
                        td data-label="User" { (user.user) }
                        td data-label="Did" { @if user.is_write { "changed" } @else { "read" } }
                        td.number data-label="Statements" { (user.statements) }
                        td data-label="Last" { a href={ "/statements/" (user.last_job) } { (time(user.last_ms)) } }
                    } } }
                }
                p {
                    @if users.len() > PAGE_ROWS { "The latest " (PAGE_ROWS) " of " (users.len()) ". " }
                    a href=(statements_with("table", name)) { "All its statements" }
                }
            }
        }
    }
}
