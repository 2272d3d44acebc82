//! `libra-bench console`: how long each page takes with many users, grants and ended statements.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{Grant, GrantRecord, ObjectKind, Right, TokenRecord, UserRecord};
use libra_storage::history::History;
use libra_tests::figures::median;
use libra_tests::harness::{Libra, restore_past};
use libra_tests::scene::stub;

use super::history::last_month;
use super::process;
use super::report::{Goal, Report};

const USERS: usize = 1_000;
const GROUPS: usize = 50;
const GRANTS: usize = 10_000;
const MAX_PAGE_MS: Goal = Goal::AtMost(300.0);
/// `user-0` has a tenth of all statements, and a fifth has the tag `dbt`. Filters that match nothing read the most.
const PAGES: &str = "
    / /?period=day /sessions /sessions/default /batches /sql /pools /pools?change=default /servers /settings /statements?show=faults
    /users /users/user-0 /groups /tokens /rights /rights?user=user-0 /table?name=spark_catalog.shop.orders_eu
    /usage /usage?by=group /usage?by=pool /usage?by=tag /usage?since=2020-01-01 /usage?by=tag&since=2020-01-01
    /statements /statements/job-5000 /statements?after=job-5000 /statements?user=user-300&state=failed
    /statements?user=user-0&state=cancelled /statements?pool=none /statements?until=2021-01-01 /statements?longer-than=100
    /statements?tag=dbt /statements?tag=none /statements?tag=dbt&state=cancelled /statements?tag=dbt&user=user-300
    /statements?table=orders_eu /statements?table=none /statements?table=orders_eu&tag=dbt:stock
    /statements?text=orders_2024 /statements?text=999999 /statements?text=no+such+text /statements?text=select&pool=none
    /statements?show=longest /statements?show=longest&tag=dbt /statements?show=longest&text=999999
    /statements?show=users /statements?show=users&pool=interactive /statements?show=users&tag=dbt";

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Ended statements in the history.
    #[arg(long, default_value_t = 1_000_000)]
    pub statements: u64,
    /// How often each page is read.
    #[arg(long, default_value_t = 5)]
    pub repeats: u32,
    /// Keeps the generated history in this file, or takes it from there. It is good for three days.
    #[arg(long)]
    pub history: Option<PathBuf>,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a request fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("console")?;
    let (stub, folder) = (stub().await?, tempfile::tempdir()?);
    let mut node = Libra::on(stub.connection_string()).start().await?;
    let records = (0..USERS).flat_map(user).chain((0..GRANTS).map(grant));
    Box::pin(restore_past(&node, None, options.statements, records)).await?;
    node.stop().await?;
    let history = options
        .history
        .clone()
        .unwrap_or_else(|| folder.path().join("history"));
    if !history.exists() {
        write_history(&history, options.statements).await?;
    }
    for log in ["history.sqlite-wal", "history.sqlite-shm"] {
        let _ = std::fs::remove_file(node.data_dir().join(log));
    }
    std::fs::copy(&history, node.data_dir().join("history.sqlite"))?;
    node.start().await?;
    for path in PAGES.split_whitespace() {
        measure(&node, path, options.repeats, &mut report).await?;
    }
    report.end()
}

async fn measure(node: &Libra, path: &str, repeats: u32, report: &mut Report) -> Result<()> {
    let pid = node.pid().context("the node has ended")?;
    let (mut times, cpu_before) = (Vec::new(), process::cpu_seconds(pid)?);
    for _ in 0..repeats {
        let begun = Instant::now();
        node.api.get_as(path, "text/html").await?.expect(&[200])?;
        times.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    let cpu_ms = (process::cpu_seconds(pid)? - cpu_before) * 1e3 / f64::from(repeats);
    report.judge(
        format!("{path} (processor {cpu_ms:.0} ms), p50"),
        median(&times),
        "ms",
        MAX_PAGE_MS,
    );
    Ok(())
}

/// Writes the file directly, because a restore would write each statement twice.
async fn write_history(file: &Path, statements: u64) -> Result<()> {
    let history = History::open(file.to_owned()).await?;
    let mut statements = last_month(statements).map(Arc::new).peekable();
    while statements.peek().is_some() {
        history
            .write(statements.by_ref().take(10_000).collect())
            .await?;
    }
    Ok(())
}

fn user(number: usize) -> [Entity; 2] {
    let user = format!("user-{number}");
    let token = TokenRecord {
        id: format!("{number:012x}"),
        hash: vec![0; 32],
        user: user.clone(),
        ..TokenRecord::default()
    };
    let own_groups = vec![format!("team-{}", number % GROUPS)];
    [
        Entity::Token(token),
        Entity::User(UserRecord {
            user,
            own_groups,
            ..UserRecord::default()
        }),
    ]
}

/// Each group may read the table whose page is measured. The other grants are for single users.
fn grant(number: usize) -> Entity {
    let (table, to) = if number < GROUPS {
        ("orders_eu".to_owned(), format!("group team-{number}"))
    } else {
        (
            format!("table_{}", number / 5),
            format!("user-{}", number % USERS),
        )
    };
    let name = vec!["spark_catalog".to_owned(), "shop".to_owned(), table];
    let grant = Grant {
        right: Right::Select.into(),
        kind: ObjectKind::Table.into(),
        name,
        to,
    };
    Entity::Grant(GrantRecord {
        grant: Some(grant),
        ..GrantRecord::default()
    })
}
