//! `/pools`: the pools, and their shares of Spark.

use axum::extract::Form;
use axum::response::Response;
use libra_proto::registry::{Members, PoolRecord, SchedulingMode};
use libra_service::clock::now_ms;
use libra_service::{Allowed, FieldError, PoolChange, PoolName, PoolSnapshot};
use maud::{Markup, html};

use super::edited::{edited_fields, original_value};
use super::page::{Visit, redirect_to};
use super::parts::{bar, head, percent, state};
use super::query::statements_with;
use crate::extract::PoolPath;
use crate::problem::Problem;
use crate::routes::pools::view;

/// Name of the pool that cannot be removed.
const DEFAULT: &str = "default";

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    visit.head.read_query(&[]).finish()?;
    let service = visit.api.service();
    let pools = service.pools(&visit.caller).await?;
    let slots = service
        .cluster()
        .totals
        .unwrap_or_default()
        .slots_per_endpoint;
    let groups = if visit.is_admin() {
        service.server_groups(&visit.caller).await?
    } else {
        Vec::new()
    };
    let groups: Vec<&str> = groups.iter().map(|it| it.name.as_str()).collect();
    let content = html! {
        h1 { "Pools" }
        section { (table(&pools, slots)) }
        p.muted {
            "When Spark is busy, pools share it by weight. A pool that runs fewer statements than its minShare goes first, and "
            "none runs more than its maxRunning. Inside a pool FAIR takes turns between users, and FIFO goes by acceptance. "
            "A statement that exceeds maxRunSeconds or maxReadBytes of its pool is stopped; streaming queries are not."
        }
        @if visit.is_admin() {
            h2 { "Change" }
            div.cards {
                @for pool in &pools { (form(pool, &groups)) }
                (new(&groups))
            }
        }
    };
    Ok(visit.page("Pools", "/pools", &content))
}

/// A table of the pools: used slots, waiting statements, and settings.
pub(super) fn table(pools: &[PoolSnapshot], slots: u64) -> Markup {
    let running: u64 = pools.iter().map(|pool| pool.load.running).sum();
    // A pool shares servers only with the pools of its server group.
    let share = |pool: &PoolRecord| {
        let rivals = pools.iter().filter(|it| it.record.group() == pool.group());
        percent(
            pool.weight.into(),
            rivals.map(|it| u64::from(it.record.weight)).sum(),
        )
    };
    let slots = slots.max(running);
    html! {
        table.pools {
            (head(&[
                ("Pool", ""), ("Slots", "wide"), ("Running", "number"), ("Waiting", "number"),
                ("minShare", "number"), ("Weight", "number"),
            ]))
            tbody {
                @for PoolSnapshot { record, load, waiting_for_core, .. } in pools {
                    tr id={ "pool-" (record.name) } {
                        td {
                            a href=(statements_with("pool", &record.name)) { (record.name) }
                            @if record.paused { " " (state("paused")) }
                            @for fact in facts(record) { div.muted { (fact) } }
                        }
                        td.wide {
                            (bar(
                                &format!("{} running and {} waiting, for {slots} slots", load.running, load.queued),
                                &[("running", percent(load.running, slots)), ("queued", percent(load.queued, slots))],
                                &[("share", percent(record.min_share.into(), slots))],
                            ))
                        }
                        td.number {
                            (load.running)
                            @if record.max_running != 0 { span.muted { " of " (record.max_running) } }
                        }
                        td.number {
                            (load.queued)
                            @if *waiting_for_core > 0 { div { "and " (waiting_for_core) " for a core" } }
                        }
                        td.number { (record.min_share) }
                        td.number {
                            (record.weight)
                            span.muted { " (" (format!("{:.0}", share(record))) " %)" }
                        }
                    }
                }
            }
        }
        p.legend {
            span.key data-key="running" { "running" }
            span.key data-key="queued" { "waiting" }
            span.key data-key="share" { "minShare" }
            span.muted { "of " (slots) " slots" }
        }
    }
}

/// Describes a pool's limits per statement, and its users and groups. Leaves out values that are not set.
fn facts(pool: &PoolRecord) -> Vec<String> {
    let none = Members::default();
    let open_to = pool.open_to.as_ref().unwrap_or(&none);
    let default_for = pool.default_for.as_ref().unwrap_or(&none);
    let limit = |name: &str, value: u64| (value != 0).then(|| format!("{name} {value}"));
    let listed = |what: &str, names: &[String]| {
        (!names.is_empty()).then(|| format!("{what} {}", names.join(", ")))
    };
    let facts = [
        (!pool.server_group.is_empty()).then(|| format!("server group {}", pool.group())),
        limit("maxRunSeconds", pool.max_run_seconds.into()),
        limit("maxReadBytes", pool.max_read_bytes),
        limit("reservedSlots", pool.reserved_slots.into()),
        limit("reservedCores", pool.reserved_cores.into()),
        pool.preempt_after_seconds()
            .map(|it| format!("preemptAfterSeconds {it}")),
        listed("for users", &open_to.users),
        listed("for groups", &open_to.groups),
        listed("default of users", &default_for.users),
        listed("default of groups", &default_for.groups),
    ];
    facts.into_iter().flatten().collect()
}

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
        "minShare",
        "0",
        "0",
        "Slots that it gets first, before others get more than theirs",
    ),
    (
        "maxRunning",
        "maxRunning",
        "1",
        "no limit",
        "Statements that run at once at most",
    ),
    (
        "maxRunSeconds",
        "maxRunSeconds",
        "1",
        "no limit",
        "Longest run time of each statement",
    ),
    (
        "maxReadBytes",
        "maxReadBytes",
        "1",
        "no limit",
        "Bytes that each statement reads at most; needs Libra's plug-in in Spark",
    ),
    (
        "reservedSlots",
        "reservedSlots",
        "0",
        "0",
        "Slots of each Spark server that no other pool takes",
    ),
    (
        "reservedCores",
        "reservedCores",
        "0",
        "0",
        "Cores of each Spark server that no other pool takes",
    ),
    (
        PREEMPT_AFTER,
        PREEMPT_AFTER,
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

const ORDERS: [&str; 2] = ["FAIR", "FIFO"];
const STATES: [&str; 2] = ["active", "paused"];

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
            label title=(help) {
                (label)
                input type="number" name=(name) min=(least) placeholder=(empty) value=(value)
                    step=[(name == PREEMPT_AFTER).then_some("any")];
            }
            (original_value(name, value))
        }
        (choice("schedulingMode", "Order inside", &ORDERS, order(pool)))
        @if server_groups.len() > 1 { (choice("serverGroup", "Server group", server_groups, pool.group())) }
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

fn choice(name: &str, label: &str, choices: &[&str], chosen: &str) -> Markup {
    html! {
        label {
            (label)
            select name=(name) {
                @for choice in choices { option selected[*choice == chosen] { (choice) } }
            }
        }
        (original_value(name, chosen))
    }
}

fn form(pool: &PoolSnapshot, server_groups: &[&str]) -> Markup {
    let record = &pool.record;
    let name = record.name.as_str();
    let state = if record.paused { "paused" } else { "active" };
    html! {
        div.card id={ "change-" (name) } {
            div.title {
                h3 { (name) }
                @if name != DEFAULT {
                    form method="post" action={ (path(name)) "/remove" } {
                        button.danger.quiet data-confirm={ "Remove the pool " (name) "? New statements for it will be refused." } { "Remove" }
                    }
                }
            }
            form.fields id={ "fields-" (name) } method="post" action=(path(name)) {
                (fields(record, server_groups))
                (choice("state", "State", &STATES, state))
                button { "Save" }
            }
        }
    }
}

fn new(server_groups: &[&str]) -> Markup {
    let usual = PoolRecord {
        weight: 1,
        ..PoolRecord::default()
    };
    html! {
        div.card #new-pool {
            div.title { h3 { "New pool" } }
            form.fields #fields-of-new-pool method="post" action="/pools" {
                label.whole { "Name" input name="name" required maxlength="128" autocomplete="off"; }
                (fields(&usual, server_groups))
                button.primary { "Make" }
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

/// Summary of the running statements of all users. `None` if nothing runs.
pub(super) fn running_summary(pools: &[PoolSnapshot]) -> Option<String> {
    let pools: Vec<_> = pools.iter().map(view).collect();
    libra_api::running_summary(&pools, now_ms())
}
