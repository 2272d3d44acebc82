//! The form that makes, changes or removes a pool.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::registry::{PoolRecord, SchedulingMode};
use libra_service::{Allowed, FieldError, PoolChange, PoolName, PoolSnapshot};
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

/// A pool's numeric form fields. Each has a name, a label, a minimum, a default for an empty field, and a help text.
const NUMBERS: [(&str, &str, &str, &str, &str); 8] = [
    (
        "weight",
        "Weight",
        "1",
        "1",
        "Share of Spark, relative to other pools",
    ),
    (
        "minShare",
        "Minimum share",
        "0",
        "0",
        "Slots that it gets first, before others get more than theirs",
    ),
    (
        "maxRunning",
        "Most statements at once",
        "1",
        "no limit",
        "Further statements wait",
    ),
    (
        "maxRunSeconds",
        "Longest run time (seconds)",
        "1",
        "no limit",
        "A statement that runs longer is stopped; a streaming query is not",
    ),
    (
        "maxReadBytes",
        "Most bytes read",
        "1",
        "no limit",
        "A statement that reads more is stopped; needs Libra's plug-in in Spark",
    ),
    (
        "reservedSlots",
        "Reserved slots",
        "0",
        "0",
        "Slots of each Spark server that no other pool takes",
    ),
    (
        "reservedCores",
        "Reserved cores",
        "0",
        "0",
        "Cores of each Spark server that no other pool takes",
    ),
    (
        PREEMPT_AFTER,
        "Take cores after (seconds)",
        "0",
        "never",
        "How long it waits for cores before tasks of other pools are killed",
    ),
];

/// The only number that may have a fraction.
const PREEMPT_AFTER: &str = "preemptAfterSeconds";

/// A pool's form fields that hold lists of names. Each has a name, a label, and a default for an empty field.
const LISTS: [(&str, &str, &str); 4] = [
    ("users", "Users who may use it", "everybody"),
    ("groups", "Groups that may use it", "everybody"),
    ("defaultForUsers", "Default pool of these users", "nobody"),
    ("defaultForGroups", "Default pool of these groups", "nobody"),
];

/// Each choice has a value and a label.
const ORDERS: [(&str, &str); 2] = [
    ("FAIR", "users take turns"),
    ("FIFO", "first come, first served"),
];
const STATES: [(&str, &str); 2] = [("active", "active"), ("paused", "paused: nothing starts")];

/// The form fields of a pool.
fn fields(pool: &PoolRecord, server_groups: &[&str]) -> Markup {
    let limit = |max: u64| {
        if max == 0 {
            String::new()
        } else {
            max.to_string()
        }
    };
    let values = [
        pool.weight.to_string(),
        pool.min_share.to_string(),
        limit(pool.max_running.into()),
        limit(pool.max_run_seconds.into()),
        limit(pool.max_read_bytes),
        pool.reserved_slots.to_string(),
        pool.reserved_cores.to_string(),
        pool.preempt_after_seconds()
            .map(|it| it.to_string())
            .unwrap_or_default(),
    ];
    let server_groups: Vec<_> = server_groups.iter().map(|it| (*it, *it)).collect();
    let open_to = pool.open_to.clone().unwrap_or_default();
    let default_for = pool.default_for.clone().unwrap_or_default();
    let lists = [
        open_to.users,
        open_to.groups,
        default_for.users,
        default_for.groups,
    ];
    html! {
        @for ((name, label, least, empty, help), value) in NUMBERS.into_iter().zip(&values) {
            label {
                (label)
                input type="number" name=(name) min=(least) placeholder=(empty) value=(value)
                    step=[(name == PREEMPT_AFTER).then_some("any")];
                small { (help) }
            }
            (original_value(name, value))
        }
        (choice("schedulingMode", "Order inside the pool", &ORDERS, order(pool)))
        @if server_groups.len() > 1 { (choice("serverGroup", "Server group", &server_groups, pool.group())) }
        @for ((name, label, empty), names) in LISTS.into_iter().zip(&lists) {
            label {
                (label)
                input name=(name) placeholder=(empty) value=(names.join(", "))
                    title="Names, separated by commas" autocomplete="off";
            }
            (original_value(name, &names.join(", ")))
        }
    }
}

fn order(pool: &PoolRecord) -> &'static str {
    match pool.scheduling_mode() {
        SchedulingMode::Fifo => "FIFO",
        SchedulingMode::Unspecified | SchedulingMode::Fair => "FAIR",
    }
}

fn choice(name: &str, label: &str, choices: &[(&str, &str)], chosen: &str) -> Markup {
    html! {
        label {
            (label)
            select name=(name) {
                @for (value, text) in choices { option value=(value) selected[*value == chosen] { (text) } }
            }
        }
        (original_value(name, chosen))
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
                (choice("state", "State", &STATES, state))
                div.whole.actions { button.primary { "Save" } a.button href="/pools" { "Close" } }
            }
        }
    }
}

pub(super) fn of_new_pool(server_groups: &[&str]) -> Markup {
    let usual = PoolRecord {
        weight: 1,
        ..PoolRecord::default()
    };
    html! {
        section.card #new-pool {
            div.title { h2 { "New pool" } }
            form.fields.explained #fields-of-new-pool method="post" action="/pools" {
                label { "Name" input name="name" required maxlength="128" autocomplete="off"; }
                (fields(&usual, server_groups))
                div.whole.actions { button.primary { "Make" } a.button href="/pools" { "Close" } }
            }
        }
    }
}

type Fields = Form<Vec<(String, String)>>;

/// Converts the edited fields of a form to a change of a pool. Also returns whether the pool is to be paused; `None`
/// if this field was not edited.
fn change_of(fields: Vec<(String, String)>) -> Result<(PoolChange, Option<bool>), Problem> {
    let (mut change, mut paused) = (PoolChange::default(), None);
    for (name, value) in edited_fields(fields) {
        let number = |usual| match value.trim() {
            "" => Ok(usual),
            text => {
                let wrong =
                    |_| Problem::invalid(vec![FieldError::new(&*name, text, "a whole number")]);
                text.parse().map(Some).map_err(wrong)
            }
        };
        let names = || {
            let names = value.split(',').map(str::trim);
            let names = names.filter(|name| !name.is_empty());
            Some(names.map(str::to_owned).collect())
        };
        match name.as_str() {
            "weight" => change.weight = number(Some(1))?,
            "minShare" => change.min_share = number(Some(0))?,
            "maxRunning" => change.max_running = Some(number(None)?),
            "maxRunSeconds" => change.max_run_seconds = Some(number(None)?),
            "maxReadBytes" => change.max_read_bytes = Some(number(None)?),
            "reservedSlots" => change.reserved_slots = Some(number(Some(0))?),
            "reservedCores" => change.reserved_cores = Some(number(Some(0))?),
            PREEMPT_AFTER => {
                let text = Some(value.trim()).filter(|it| !it.is_empty());
                let wrong =
                    |_| Problem::invalid(vec![FieldError::new(&*name, &*value, "a number")]);
                change.preempt_after_seconds =
                    Some(text.map(str::parse).transpose().map_err(wrong)?);
            }
            "users" => change.users = names(),
            "groups" => change.groups = names(),
            "defaultForUsers" => change.default_for_users = names(),
            "defaultForGroups" => change.default_for_groups = names(),
            "schedulingMode" => change.scheduling_mode = Some(value),
            "serverGroup" => change.server_group = Some(value),
            "state" => paused = Some(value == "paused"),
            _ => {
                let numbers = NUMBERS.iter().map(|field| field.0);
                let lists = LISTS.iter().map(|field| field.0);
                let others = ["schedulingMode", "serverGroup", "state"];
                let all: Vec<&str> = numbers.chain(lists).chain(others).collect();
                let error = FieldError::new(name, value, Allowed::one_of(&all));
                return Err(Problem::invalid(vec![error]));
            }
        }
    }
    Ok((change, paused))
}

pub(super) async fn change(
    PoolPath(name): PoolPath,
    visit: Visit,
    Form(fields): Fields,
) -> Result<Response, Problem> {
    let (change, paused) = change_of(fields)?;
    let (service, caller) = (visit.api.service(), &visit.caller);
    if change != PoolChange::default() {
        service.put_pool(caller, &name, &change).await?;
    }
    if let Some(paused) = paused {
        service.pause_pool(caller, &name, paused).await?;
    }
    Ok(redirect_to("/pools"))
}

pub(super) async fn make(visit: Visit, Form(mut fields): Fields) -> Result<Response, Problem> {
    let name = fields.iter().position(|(name, _)| name == "name");
    let name = name.map(|at| fields.swap_remove(at).1).unwrap_or_default();
    let (service, caller) = (visit.api.service(), &visit.caller);
    let refused = |allowed: &str| {
        let error = FieldError::new("name", name.as_str(), allowed);
        Problem::invalid(vec![error])
    };
    let pool = name.trim().parse::<PoolName>();
    let pool = pool.map_err(|error| refused(error.allowed))?;
    let pools = service.pools(caller).await?;
    if pools.iter().any(|known| known.record.name == pool.as_str()) {
        return Err(refused("a name that no other pool has"));
    }
    let (change, _) = change_of(fields)?;
    service.put_pool(caller, &pool, &change).await?;
    Ok(redirect_to("/pools"))
}

pub(super) async fn remove(PoolPath(name): PoolPath, visit: Visit) -> Result<Response, Problem> {
    let service = visit.api.service();
    service.delete_pool(&visit.caller, &name).await?;
    Ok(redirect_to("/pools"))
}
