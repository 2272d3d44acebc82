//! The form that makes, changes or removes a pool.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::fields::{Field, FieldTable, Kind};
use libra_proto::registry::PoolRecord;
use libra_service::{FieldChanges, PoolName, PoolSnapshot};
use maud::{Markup, html};

use super::edited::{edited_fields, original_value};
use super::page::{Visit, redirect_to};
use crate::extract::PoolPath;
use crate::problem::Problem;

/// Name of the pool that cannot be removed.
const DEFAULT: &str = "default";

fn path(pool: &str) -> String {
    let name = percent_encoding::utf8_percent_encode(pool, percent_encoding::NON_ALPHANUMERIC);
    format!("/pools/{name}")
}

/// The form fields of a pool.
fn fields(pool: &PoolRecord, server_groups: &[&str]) -> Markup {
    html! {
        @for field in PoolRecord::FIELDS {
            @if field.kind != Kind::ServerGroup || server_groups.len() > 1 {
                label { (field.label) (input(field, pool, server_groups)) small { (field.help) } }
                (original_value(field.name, &field.text(pool)))
            }
        }
    }
}

fn input(field: &Field<PoolRecord>, pool: &PoolRecord, server_groups: &[&str]) -> Markup {
    let (name, value) = (field.name, field.text(pool));
    let default = field.text(&pool.with_defaults());
    let if_empty = field.kind.without_value().unwrap_or(&default);
    let number = |min: u64, step: &str| html! { input type="number" name=(name) min=(min) step=(step) placeholder=(if_empty) value=(value); };
    match field.kind {
        Kind::Whole { min, .. } => number(min, "1"),
        Kind::Limit { .. } => number(1, "1"),
        Kind::ByteLimit { .. } => html! {
            input name=(name) placeholder=(if_empty) value=(value) title="Bytes, or a size such as 10GiB" autocomplete="off";
        },
        Kind::Delay | Kind::Duration | Kind::DurationOrZero => number(0, "any"),
        Kind::Flag => select(name, &["false", "true"], &value),
        Kind::Choice(words) => select(name, words, &value),
        Kind::ServerGroup => select(name, server_groups, &value),
        Kind::SparkConfig => html! {
            textarea name=(name) rows="4" wrap="off" placeholder="KEY=VALUE, one in each line" spellcheck="false" { (value) }
        },
        Kind::Names => html! {
            input name=(name) value=(value) title="Names, separated by commas" autocomplete="off";
        },
    }
}

fn select(name: &str, choices: &[&str], chosen: &str) -> Markup {
    html! {
        select name=(name) {
            @for choice in choices { option value=(choice) selected[*choice == chosen] { (choice) } }
        }
    }
}

pub(super) fn of_pool(pool: &PoolSnapshot, server_groups: &[&str]) -> Markup {
    let record = &pool.record;
    let name = record.name.as_str();
    let state = if record.paused { "paused" } else { "active" };
    html! {
        section.card id={ "change-" (name) } {
            div.title {
                h2 { "Change the pool " (name) }
                @if name != DEFAULT {
                    form method="post" action={ (path(name)) "/remove" } {
                        button.danger.quiet data-confirm={ "Remove the pool " (name) "? New statements for it will be refused." } { "Remove" }
                    }
                }
            }
            form.fields.explained id={ "fields-" (name) } method="post" action=(path(name)) {
                (fields(record, server_groups))
                label { "State" (select("state", &["active", "paused"], state)) small { "A paused pool starts no statements" } }
                (original_value("state", state))
                div.whole.actions { button.primary { "Save" } a.button href="/pools" { "Close" } }
            }
        }
    }
}

pub(super) fn of_new_pool(server_groups: &[&str]) -> Markup {
    html! {
        section.card #new-pool {
            div.title { h2 { "New pool" } }
            form.fields.explained #fields-of-new-pool method="post" action="/pools" {
                label { "Name" input name="name" required maxlength="128" autocomplete="off"; }
                (fields(&PoolRecord::named(""), server_groups))
                div.whole.actions { button.primary { "Make" } a.button href="/pools" { "Close" } }
            }
        }
    }
}

type Fields = Form<Vec<(String, String)>>;

/// Converts the edited fields of a form to a change of a pool. Also returns whether the pool is to be paused; `None`
/// if this field was not edited.
fn change_of(fields: Vec<(String, String)>) -> (FieldChanges, Option<bool>) {
    let mut change = FieldChanges::from_texts::<PoolRecord>(edited_fields(fields));
    let paused = change.0.remove("state").map(|state| state == "paused");
    (change, paused)
}

pub(super) async fn change(
    PoolPath(name): PoolPath,
    visit: Visit,
    Form(fields): Fields,
) -> Result<Response, Problem> {
    let (change, paused) = change_of(fields);
    let (services, caller) = (visit.api.services(), &visit.caller);
    let warning = if change.0.is_empty() {
        None
    } else {
        let (pool, _) = services.pools.put_pool(caller, &name, &change).await?;
        pool.warning
    };
    if let Some(paused) = paused {
        services.pools.pause_pool(caller, &name, paused).await?;
    }
    Ok(saved(&visit, warning))
}

pub(super) async fn make(visit: Visit, Form(mut fields): Fields) -> Result<Response, Problem> {
    let name = fields.iter().position(|(name, _)| name == "name");
    let name = name.map(|at| fields.swap_remove(at).1).unwrap_or_default();
    let (services, caller) = (visit.api.services(), &visit.caller);
    let refused = |allowed: &str| Problem::invalid("name", name.as_str(), allowed);
    let pool = name.trim().parse::<PoolName>();
    let pool = pool.map_err(|error| refused(error.allowed))?;
    let pools = services.pools.pools(caller).await?;
    if pools.iter().any(|known| known.record.name == pool.as_str()) {
        return Err(refused("a name that no other pool has"));
    }
    let (change, _) = change_of(fields);
    let (pool, _) = services.pools.put_pool(caller, &pool, &change).await?;
    Ok(saved(&visit, pool.warning))
}

fn saved(visit: &Visit, warning: Option<String>) -> Response {
    let Some(warning) = warning else {
        return redirect_to("/pools");
    };
    let title = "Saved, with a warning";
    let content = html! {
        h1 data-final { (title) }
        p.waiting { (warning) }
        p { a.button href="/pools" { "Back" } }
    };
    visit.page(title, "/pools", &content)
}

pub(super) async fn remove(PoolPath(name): PoolPath, visit: Visit) -> Result<Response, Problem> {
    let services = visit.api.services();
    services.pools.delete_pool(&visit.caller, &name).await?;
    Ok(redirect_to("/pools"))
}
