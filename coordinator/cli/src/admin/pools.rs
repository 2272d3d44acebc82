//! `libra admin pools …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    ListPoolsRequest, PausePoolRequest, Pool, RemovePoolRequest, ResumePoolRequest, SetPoolRequest,
};
use libra_proto::registry::{Members, PoolRecord};
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, Effect, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use super::field_options::{FieldOptions, key_and_value};
use super::setup::warn;
use crate::output::{
    Cell, Change, Fields, Page, Printable, Sink, bytes, json_name, or_empty, state, watch,
};

#[derive(Debug, Subcommand)]
pub(super) enum PoolsCommand {
    /// Lists the pools, by name.
    List(WatchArguments),
    /// Creates a pool, or changes the given values of an existing one.
    Set {
        #[command(flatten)]
        pool: PoolArguments,
        #[command(flatten)]
        settings: FieldOptions<PoolRecord>,
        /// A Spark setting for the users whose default pool this is, such as spark.sql.ansi.enabled=true. Can be repeated.
        #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
        config: Vec<(String, String)>,
        /// Removes a Spark setting. Can be repeated.
        #[arg(long, value_name = "KEY")]
        remove_config: Vec<String>,
    },
    /// Removes a pool that holds no statements.
    Remove {
        #[command(flatten)]
        pool: PoolArguments,
        #[command(flatten)]
        sure: SureArguments,
    },
    /// Stops a pool from starting statements; it still queues them, and running ones continue.
    Pause(PoolArguments),
    /// Lets a pool start statements again.
    Resume(PoolArguments),
}

#[derive(Debug, Args)]
pub(super) struct PoolArguments {
    /// The pool's name.
    #[arg(value_name = "POOL")]
    name: String,
}

/// Runs a command for pools.
pub(super) async fn pools(
    client: &mut Client,
    sink: &Sink,
    command: PoolsCommand,
) -> Result<(), AdminError> {
    let (done, pool) = match command {
        PoolsCommand::List(every) => {
            let read = async || {
                let response = read!(client, "list pools", list_pools(ListPoolsRequest {}))?;
                let pools = response.pools.into_iter().map(PoolView::from).collect();
                Ok(Pools { pools })
            };
            return watch(sink, every.every, "libra admin pools list", read).await;
        }
        PoolsCommand::Set {
            pool: PoolArguments { name },
            settings,
            config,
            remove_config,
        } => {
            let request = SetPoolRequest {
                name: name.clone(),
                settings: settings.texts,
                config: config.into_iter().collect(),
                remove_config,
            };
            let action = format!("set pool {name}");
            let setting = client.call(Effect::Changes, &action, request, async |admin, request| {
                let response = admin.set_pool(request).await?;
                if let Some(warning) = response.metadata().get("libra-warning") {
                    warn(&[warning.to_str().unwrap_or_default().to_owned()]);
                }
                Ok(response)
            });
            let response = setting.await?;
            let how = if response.made {
                "was created"
            } else {
                "is set"
            };
            (format!("pool {name} {how}"), response.pool)
        }
        PoolsCommand::Remove {
            pool: PoolArguments { name },
            sure,
        } => {
            let action = format!("remove pool {name}");
            confirm(
                sure.yes,
                &action,
                "Connected clients that use this pool continue in the pool `default`. Any other new statement that \
                 names this pool is refused.",
            )?;
            let done = format!("pool {name} was removed");
            change!(client, &action, remove_pool(RemovePoolRequest { name }))?;
            return sink.show(&Change::new(done, true, ()));
        }
        PoolsCommand::Pause(PoolArguments { name }) => {
            let request = PausePoolRequest { name: name.clone() };
            let response = change!(client, &format!("pause pool {name}"), pause_pool(request))?;
            let already = if response.changed { "" } else { " already" };
            let done = "it queues statements, but starts none";
            (
                format!("pool {name} is paused{already}: {done}"),
                response.pool,
            )
        }
        PoolsCommand::Resume(PoolArguments { name }) => {
            let request = ResumePoolRequest { name: name.clone() };
            let response = change!(client, &format!("resume pool {name}"), resume_pool(request))?;
            let done = if response.changed {
                "starts statements again"
            } else {
                "was not paused"
            };
            (format!("pool {name} {done}"), response.pool)
        }
    };
    let pool = pool.map(PoolView::from);
    sink.show(&Change::new(done, None, ChangedPool { pool }))
}

#[derive(Debug, Clone, Serialize)]
struct Pools {
    pools: Vec<PoolView>,
}

#[derive(Debug, Clone, Serialize)]
struct ChangedPool {
    pool: Option<PoolView>,
}

#[derive(Debug, Clone, Serialize)]
struct PoolView {
    /// `active` or `paused`; a paused pool starts no statements.
    state: &'static str,
    #[serde(flatten)]
    pool: Pool,
}

impl From<Pool> for PoolView {
    fn from(pool: Pool) -> Self {
        let is_paused = pool.record.as_ref().is_some_and(|it| it.paused);
        let state = if is_paused { "paused" } else { "active" };
        Self { state, pool }
    }
}

impl Printable for Pools {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("no pools", self.pools.iter().map(row))
    }
}

impl Printable for ChangedPool {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default().grid("", self.pool.iter().map(row))
    }
}

fn row(view: &PoolView) -> Fields {
    let pool = view.pool.record.clone().unwrap_or_default();
    let limit = (pool.max_running != 0).then_some(pool.max_running);
    let seconds = |limit: u32| Cell::number(or_empty((limit != 0).then(|| format!("{limit} s"))));
    let read = (pool.max_read_bytes != 0).then(|| bytes(pool.max_read_bytes));
    let scan = [
        (pool.max_scan_bytes != 0).then(|| bytes(pool.max_scan_bytes)),
        (pool.max_scan_partitions != 0).then(|| format!("{} partitions", pool.max_scan_partitions)),
    ];
    let scan: Vec<_> = scan.into_iter().flatten().collect();
    let reserved = (pool.reserved_slots + pool.reserved_cores > 0).then(|| {
        format!(
            "slots {}, cores {}",
            pool.reserved_slots, pool.reserved_cores
        )
    });
    let preempts = pool
        .preempt_after_seconds()
        .map(|it| format!("after {it} s"));
    let budget = view
        .pool
        .core_seconds_today
        .map(|used| format!("{} of {} s", used.floor(), pool.max_core_seconds_per_day));
    let open_to = members(pool.open_to.as_ref());
    let default_for = members(pool.default_for.as_ref());
    let config: Vec<_> = pool
        .conf
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    vec![
        ("POOL", Cell::key(&pool.name)),
        ("STATE", state(view.state)),
        ("RUNNING", Cell::number(view.pool.running)),
        ("QUEUED", Cell::number(view.pool.queued)),
        ("WEIGHT", Cell::number(pool.weight)),
        ("MINSHARE", Cell::number(pool.min_share)),
        ("MAX", Cell::number(or_empty(limit))),
        ("ORDER", Cell::text(json_name(pool.scheduling_mode()))),
        ("SERVERGROUP", Cell::text(pool.group()).optional()),
        ("MAXQUEUE", seconds(pool.max_queue_seconds).optional()),
        ("MAXTIME", seconds(pool.max_run_seconds).optional()),
        ("MAXREAD", Cell::number(or_empty(read)).optional()),
        ("BUDGET", Cell::number(or_empty(budget)).optional()),
        ("OPENTO", Cell::text(open_to).optional()),
        ("DEFAULTFOR", Cell::text(default_for).optional()),
        ("RESERVED", Cell::text(or_empty(reserved)).optional()),
        ("PREEMPTS", Cell::text(or_empty(preempts)).optional()),
        ("CONFIG", Cell::text(config.join(", ")).optional()),
        ("LOCKED", Cell::text(pool.locked.join(", ")).optional()),
        ("MAXSCAN", Cell::text(scan.join(", ")).optional()),
    ]
}

/// Lists users, then groups: `alice, group:analysts`.
fn members(members: Option<&Members>) -> String {
    let Members { users, groups } = members.cloned().unwrap_or_default();
    let groups = groups.iter().map(|group| format!("group:{group}"));
    let all: Vec<String> = users.into_iter().chain(groups).collect();
    all.join(", ")
}
