//! `libra admin pools …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    ListPoolsRequest, Names, PausePoolRequest, Pool, RemovePoolRequest, ResumePoolRequest,
    SchedulingMode, SetPoolRequest,
};
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments, one_of};
use super::client::{Client, call};
use super::confirm::confirm;
use super::error::AdminError;
use crate::output::{
    Cell, Change, Fields, Page, Printable, Sink, bytes, json_name, or_empty, state, watch,
};

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one command")]
pub(super) enum PoolsCommand {
    /// Lists the pools, by name.
    List(WatchArguments),
    /// Creates a pool, or changes the given values of an existing one.
    Set {
        #[command(flatten)]
        pool: PoolArguments,
        /// The pool's share relative to other pools, from 1 [new pools: 1].
        #[arg(long, value_name = "NUMBER")]
        weight: Option<u32>,
        /// The slots the pool gets before other pools get more than their own minimum [new pools: 0].
        #[arg(long, value_name = "NUMBER")]
        min_share: Option<u32>,
        /// The order of statements inside the pool [new pools: FAIR]. FIFO: as accepted. FAIR:
        /// evenly between users, then between sessions.
        #[arg(long, value_parser = one_of::<SchedulingMode>(), ignore_case = true)]
        scheduling_mode: Option<SchedulingMode>,
        /// The most statements of the pool that run at once; 0 = no limit.
        #[arg(long, value_name = "NUMBER")]
        max_running: Option<u32>,
        /// The longest time that each statement may run; 0 = no limit.
        #[arg(long, value_name = "SECONDS")]
        max_run_seconds: Option<u32>,
        /// The most bytes that each statement may read; 0 = no limit.
        #[arg(long, value_name = "BYTES")]
        max_read_bytes: Option<u64>,
        /// The slots of each Spark server that no other pool takes [new pools: 0; interactive: 1].
        #[arg(long, value_name = "NUMBER")]
        reserved_slots: Option<u32>,
        /// The cores of each Spark server that no other pool takes [new pools: 0; interactive: 1].
        #[arg(long, value_name = "NUMBER")]
        reserved_cores: Option<u32>,
        /// How long the pool waits for cores before tasks of other pools are killed, or `never`.
        #[arg(long, value_name = "SECONDS", value_parser = seconds_or_never)]
        preempt_after_seconds: Option<f64>,
        /// The server group in which the pool's statements run [new pools: default].
        #[arg(long, value_name = "SERVER_GROUP")]
        server_group: Option<String>,
        /// The users who may use the pool, separated by commas. Without users and groups: everybody.
        #[arg(long, value_name = "USERS", value_delimiter = ',')]
        users: Option<Vec<String>>,
        /// The groups that may use the pool, separated by commas.
        #[arg(long, value_name = "GROUPS", value_delimiter = ',')]
        groups: Option<Vec<String>>,
        /// The users whose statements run in this pool if they select none.
        #[arg(long, value_name = "USERS", value_delimiter = ',')]
        default_for_users: Option<Vec<String>>,
        /// The groups whose statements run in this pool if they select none.
        #[arg(long, value_name = "GROUPS", value_delimiter = ',')]
        default_for_groups: Option<Vec<String>>,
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
                let response = call!(client, "list pools", list_pools(ListPoolsRequest {}))?;
                let pools = response.pools.into_iter().map(PoolView::from).collect();
                Ok(Pools { pools })
            };
            return watch(sink, every.every, "libra admin pools list", read).await;
        }
        PoolsCommand::Set {
            pool: PoolArguments { name },
            weight,
            min_share,
            scheduling_mode,
            max_running,
            max_run_seconds,
            max_read_bytes,
            reserved_slots,
            reserved_cores,
            preempt_after_seconds,
            server_group,
            users,
            groups,
            default_for_users,
            default_for_groups,
        } => {
            let request = SetPoolRequest {
                name: name.clone(),
                weight,
                min_share,
                scheduling_mode: scheduling_mode.map(Into::into),
                max_running,
                max_run_seconds,
                max_read_bytes,
                reserved_slots,
                reserved_cores,
                preempt_after_seconds,
                server_group,
                users: users.map(names),
                groups: groups.map(names),
                default_for_users: default_for_users.map(names),
                default_for_groups: default_for_groups.map(names),
            };
            let response = call!(client, &format!("set pool {name}"), set_pool(request))?;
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
                "Connected clients that use it go on in the pool `default`; other new statements for it are refused.",
            )?;
            let done = format!("pool {name} was removed");
            call!(client, &action, remove_pool(RemovePoolRequest { name }))?;
            return sink.show(&Change::new(done, true, ()));
        }
        PoolsCommand::Pause(PoolArguments { name }) => {
            let request = PausePoolRequest { name: name.clone() };
            let response = call!(client, &format!("pause pool {name}"), pause_pool(request))?;
            let already = if response.changed { "" } else { " already" };
            let done = "it queues statements, but starts none";
            (
                format!("pool {name} is paused{already}: {done}"),
                response.pool,
            )
        }
        PoolsCommand::Resume(PoolArguments { name }) => {
            let request = ResumePoolRequest { name: name.clone() };
            let response = call!(client, &format!("resume pool {name}"), resume_pool(request))?;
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

fn seconds_or_never(text: &str) -> Result<f64, &'static str> {
    match text {
        "never" => Ok(f64::INFINITY),
        _ => text
            .parse()
            .map_err(|_| "allowed: a number of seconds, or `never`"),
    }
}

/// Converts the value of an argument. An empty argument removes all names.
fn names(list: Vec<String>) -> Names {
    let names = list.into_iter().filter(|name| !name.is_empty());
    Names {
        names: names.collect(),
    }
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
        let state = if pool.paused { "paused" } else { "active" };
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

fn row(PoolView { state: words, pool }: &PoolView) -> Fields {
    let limit = (pool.max_running != 0).then_some(pool.max_running);
    let seconds = (pool.max_run_seconds != 0).then(|| format!("{} s", pool.max_run_seconds));
    let read = (pool.max_read_bytes != 0).then(|| bytes(pool.max_read_bytes));
    let reserved = (pool.reserved_slots + pool.reserved_cores > 0).then(|| {
        format!(
            "slots {}, cores {}",
            pool.reserved_slots, pool.reserved_cores
        )
    });
    let preempts = pool.preempt_after_seconds.map(|it| format!("after {it} s"));
    let open_to = members(&pool.users, &pool.groups);
    let default_for = members(&pool.default_for_users, &pool.default_for_groups);
    vec![
        ("POOL", Cell::key(&pool.name)),
        ("STATE", state(words)),
        ("RUNNING", Cell::number(pool.running)),
        ("QUEUED", Cell::number(pool.queued)),
        ("WEIGHT", Cell::number(pool.weight)),
        ("MINSHARE", Cell::number(pool.min_share)),
        ("MAX", Cell::number(or_empty(limit))),
        ("ORDER", Cell::text(json_name(pool.scheduling_mode()))),
        ("SERVERGROUP", Cell::text(&pool.server_group).optional()),
        ("MAXTIME", Cell::number(or_empty(seconds)).optional()),
        ("MAXREAD", Cell::number(or_empty(read)).optional()),
        ("OPENTO", Cell::text(open_to).optional()),
        ("DEFAULTFOR", Cell::text(default_for).optional()),
        ("RESERVED", Cell::text(or_empty(reserved)).optional()),
        ("PREEMPTS", Cell::text(or_empty(preempts)).optional()),
    ]
}

/// Lists users, then groups: `alice, group:analysts`.
fn members(users: &[String], groups: &[String]) -> String {
    let groups = groups.iter().map(|group| format!("group:{group}"));
    let all: Vec<String> = users.iter().cloned().chain(groups).collect();
    all.join(", ")
}
