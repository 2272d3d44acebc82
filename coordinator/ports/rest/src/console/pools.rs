//! `/pools`: the pools, and their shares of Spark.

use axum::response::Response;
use http::Uri;
use libra_api::readable_bytes;
use libra_proto::registry::{Members, PoolRecord};
use libra_service::clock::now_ms;
use libra_service::{PoolName, PoolSnapshot};
use maud::{Markup, html};

use super::page::Visit;
use super::parts::{bar, duration, head, percent, state};
use super::pool_form;
use super::query::{of_form, statements_with, with_parameters};
use crate::problem::Problem;
use crate::routes::pools::view;

/// From this share of a budget on, its bar has the colour of a warning. The alert `LibraBudgetLow` has the same value.
const BUDGET_WARNING_PERCENT: f64 = 80.0;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["change", "new"]);
    let changed = query.parsed::<PoolName>("change", "the name of a pool");
    let is_new = query.flag("new");
    query.finish()?;
    // The overview counts a statement without a core as waiting, and this page must agree with it.
    let pools = visit
        .api
        .services()
        .cluster
        .overview(&visit.caller, 0)
        .await?
        .pools;
    let content = html! {
        div.title {
            h1 { "Pools" }
            @if visit.is_admin() { a.button href="/pools?new=true" { "New pool" } }
        }
        p.muted {
            "Each statement belongs to a pool. When Spark is busy, the pools share it by weight. A pool that runs fewer "
            "statements than its minimum share goes first."
        }
        @if visit.is_admin() && (is_new || changed.is_some()) { (form(&visit, &pools, changed).await?) }
        section #pools { (table(&pools, visit.is_admin())) (user_cores(&pools)) }
    };
    Ok(visit.page("Pools", "/pools", &content))
}

/// The form of the pool `changed`, or of a new pool.
async fn form(
    visit: &Visit,
    pools: &[PoolSnapshot],
    changed: Option<PoolName>,
) -> Result<Markup, Problem> {
    let groups = visit
        .api
        .services()
        .servers
        .server_groups(&visit.caller)
        .await?;
    let groups: Vec<&str> = groups.iter().map(|it| it.name.as_str()).collect();
    let Some(name) = changed else {
        return Ok(pool_form::of_new_pool(&groups));
    };
    Ok(
        match pools.iter().find(|it| it.record.name == name.as_str()) {
            Some(pool) => pool_form::of_pool(pool, &groups),
            None => html! { p.verdict { "There is no pool " (name) "." } },
        },
    )
}

fn table(pools: &[PoolSnapshot], may_change: bool) -> Markup {
    let mut columns = vec![
        ("Pool", ""),
        ("Running", "number"),
        ("Waiting", "number"),
        ("Weight", "number"),
        ("Minimum share", "number"),
        ("Limits and reservations", ""),
        ("Open to", ""),
    ];
    columns.extend(may_change.then_some(("Action", "")));
    html! {
        table.stacked {
            (head(&columns))
            tbody {
                @for pool in pools {
                    @let record = &pool.record;
                    tr id={ "pool-" (record.name) } {
                        (name_and_load(pool))
                        td.number data-label="Weight" { (record.weight) span.muted { (format!(" ({:.0} %)", share(record, pools))) } }
                        td.number data-label="Minimum share" { (record.min_share) }
                        td.long { (budget(pool)) @for limit in limits(record) { div { (limit) } } }
                        td.long data-label="Open to" {
                            (members(record.open_to.as_ref()).as_deref().unwrap_or("everybody"))
                            @if let Some(names) = members(record.default_for.as_ref()) { " " small { "default pool of " (names) } }
                        }
                        @if may_change {
                            td { a href=(with_parameters(&Uri::default(), &[("change", &record.name)])) { "Change" } }
                        }
                    }
                }
            }
        }
    }
}

/// The cores of each user, for each pool that runs statements.
fn user_cores(pools: &[PoolSnapshot]) -> Markup {
    let columns = [
        ("User", ""),
        ("Running", "number"),
        ("Cores", "number"),
        ("Share of the pool's cores", ""),
    ];
    html! {
        @for pool in pools.iter().filter(|it| !it.user_cores.is_empty()) {
            @let total: u64 = pool.user_cores.iter().map(|it| it.cores).sum();
            // A user who sees only their own statements cannot know the pool's total.
            @let is_complete = pool.user_cores.iter().map(|it| it.statements).sum::<u64>() == pool.load.running;
            h2 { "Cores in the pool " (pool.record.name) }
            table.stacked id={ "cores-" (pool.record.name) } {
                (head(&columns[..if is_complete { 4 } else { 3 }]))
                tbody {
                    @for user in &pool.user_cores {
                        @let share = percent(user.cores, total).round();
                        @let text = format!("{share} %");
                        tr {
                            th scope="row" { a href=(statements_with("user", &user.user)) { (user.user) } }
                            td.number data-label="Running" { (user.statements) }
                            td.number data-label="Cores" { (user.cores) }
                            @if is_complete { td { span.meter { (bar(&text, &[("running", share)])) (text) } } }
                        }
                    }
                }
            }
        }
    }
}

fn name_and_load(
    PoolSnapshot {
        record,
        load,
        waiting_for_core,
        ..
    }: &PoolSnapshot,
) -> Markup {
    html! {
        th scope="row" {
            a href=(statements_with("pool", &record.name)) { (record.name) }
            @if record.paused { " " (state("paused")) }
            @if !record.server_group.is_empty() { " " small { "server group " (record.group()) } }
        }
        td.number data-label="Running" {
            (load.running)
            @if record.max_running != 0 { span.muted { " of " (record.max_running) } }
        }
        td.number data-label="Waiting" {
            (load.queued)
            @if *waiting_for_core > 0 { " " small { (waiting_for_core) " for a core" } }
        }
    }
}

/// A pool's weight in percent. It shares servers only with the pools of its server group.
fn share(pool: &PoolRecord, pools: &[PoolSnapshot]) -> f64 {
    let rivals = pools.iter().filter(|it| it.record.group() == pool.group());
    percent(
        pool.weight.into(),
        rivals.map(|it| u64::from(it.record.weight)).sum(),
    )
}

/// The pool's daily budget, and how much of it is used.
fn budget(pool: &PoolSnapshot) -> Markup {
    let seconds = pool.record.max_core_seconds_per_day;
    html! {
        @if seconds != 0 { div { "daily budget: " (seconds) " core seconds" } }
        @if let Some(used_ms) = pool.core_ms_today {
            @let share = percent(used_ms, seconds.saturating_mul(1_000)).floor();
            @let text = format!("{share} % used");
            @let colour = if share < BUDGET_WARNING_PERCENT { "running" } else { "queued" };
            div { span.meter { (bar(&text, &[(colour, share)])) (text) } }
            @if used_ms / 1_000 >= seconds { div { strong { "refuses new work until 00:00 UTC" } } }
        }
    }
}

/// The limits and reservations that are set, in words.
fn limits(pool: &PoolRecord) -> Vec<String> {
    let count = |name: &str, value: u32| (value != 0).then(|| format!("{name}: {value}"));
    let time = |name: &str, seconds: u32| {
        (seconds != 0).then(|| format!("{name}: {}", duration(u64::from(seconds) * 1_000)))
    };
    let limits = [
        count("most statements at once", pool.max_running),
        time("longest queue time", pool.max_queue_seconds),
        time("longest run time", pool.max_run_seconds),
        (pool.max_read_bytes != 0)
            .then(|| format!("most bytes read: {}", readable_bytes(pool.max_read_bytes))),
        (pool.max_scan_bytes != 0)
            .then(|| format!("largest scan: {}", readable_bytes(pool.max_scan_bytes))),
        count("most partitions of a scan", pool.max_scan_partitions),
        count("reserved slots", pool.reserved_slots),
        count("reserved cores", pool.reserved_cores),
        pool.preempt_after_seconds()
            .map(|it| format!("takes cores from others after {it} s")),
        (!pool.conf.is_empty()).then(|| format!("Spark settings: {}", pool.conf.len())),
        (!pool.locked.is_empty()).then(|| format!("locked: {}", pool.locked.join(", "))),
    ];
    limits.into_iter().flatten().collect()
}

/// The names of users and groups; `None` if there are none.
fn members(members: Option<&Members>) -> Option<String> {
    let Members { users, groups } = members?;
    let groups = groups.iter().map(|it| format!("group {it}"));
    let names: Vec<String> = groups.chain(users.iter().cloned()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Summary of the running statements of all users. `None` if nothing runs.
pub(super) fn running_summary(pools: &[PoolSnapshot]) -> Option<String> {
    let pools: Vec<_> = pools.iter().map(view).collect();
    libra_api::running_summary(&pools, now_ms())
}
