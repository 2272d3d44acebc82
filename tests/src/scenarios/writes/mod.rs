//! Users write and read the same tables, through REST, PySpark and Flight SQL, and through several Spark servers.
//!
//! Counts silent errors: reads that miss the last write of another user, lost rows of successful statements, tables
//! with a part of a statement's rows, and cached views that show one user's rows to another.
//!
//! - [`places`]: the Spark servers and coordinators. [`user`]: a process with all clients of one user.
//! - [`reads`]: one user writes, and another one reads at once. [`cached_views`]: reads of cached views.
//! - [`pairs`]: two users write one table at the same time. [`order`]: which rows the table can then have.

mod cached_views;
mod group;
mod order;
mod pairs;
mod places;
mod reads;
mod user;

use std::cell::RefCell;
use std::iter;

use anyhow::Result;
use futures::future::{LocalBoxFuture, try_join_all};

use super::{Options, Scenario};
use crate::report::Report;
use group::Group;
pub use places::{Places, Setup};
use user::Port;

/// Users of several Spark servers write and read the same tables: 1,000 writes (short: 12).
#[derive(Debug, clap::Args)]
pub(super) struct Writes {
    /// Two users of one Spark server. The default is two fixed servers and a launched one.
    #[arg(long)]
    one_server: bool,
    /// Two Spark servers without a launched one, as in a short run.
    #[arg(long, conflicts_with = "one_server")]
    two_servers: bool,
    /// Starts the Spark servers without Libra's plug-in: this has to find faults.
    #[arg(long)]
    without_plug_in: bool,
    /// Number of times that two users write one table at the same time.
    #[arg(long)]
    pairs: Option<usize>,
    /// Number of coordinators that are killed while users write one table.
    #[arg(long)]
    kills: Option<usize>,
}

impl Scenario for Writes {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let full = if self.one_server {
            Size::ONE_SERVER
        } else {
            Size::FULL
        };
        let mut size = options.pick(Size::SHORT, full);
        size.writes = options.count(size.writes, size.writes);
        size.pairs = self.pairs.unwrap_or(size.pairs);
        size.kills = self.kills.unwrap_or(size.kills);
        let setup = Setup {
            spark_servers: if self.one_server { 1 } else { 2 },
            // A cluster of three goes on when one of them is killed.
            coordinators: if size.kills > 0 { 3 } else { 1 },
            has_launched_server: !(self.one_server || self.two_servers || options.short),
            has_plugin: !self.without_plug_in,
        };
        *report = run(&Places::start(setup).await?, size).await;
        Ok(())
    }
}

/// The size of a run.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Number of writes. After each, another user reads.
    pub writes: usize,
    /// Number of times that two users write one table at the same time.
    pub pairs: usize,
    /// Number of coordinators that are killed meanwhile.
    pub kills: usize,
    /// Number of times that an OVERWRITE is measured, alone and beside other writers.
    pub measurements: u64,
    /// Number of groups that share the work and run at the same time, each with users and tables of its own.
    pub groups: usize,
}

impl Size {
    /// Less than a minute, after all processes have started.
    pub const SHORT: Self = Self {
        writes: 12,
        pairs: 6,
        kills: 0,
        measurements: 0,
        groups: 1,
    };
    /// 10 minutes, for two users of one Spark server.
    pub const ONE_SERVER: Self = Self {
        writes: 300,
        pairs: 600,
        kills: 0,
        measurements: 10,
        groups: 1,
    };
    /// 15 minutes, for several servers.
    pub const FULL: Self = Self {
        writes: 1_000,
        pairs: 500,
        kills: 20,
        measurements: 10,
        groups: 2,
    };
}

/// Lets users write and read, and counts the errors. If a client hangs or a process does not come back, the run ends
/// early, and the report says so.
pub fn run(places: &Places, size: Size) -> LocalBoxFuture<'_, Report> {
    Box::pin(async move {
        let report = RefCell::default();
        let result = Box::pin(run_groups(places, size, &report)).await;
        let mut report: Report = report.into_inner();
        if let Err(error) = result {
            report.inconclusive(format!("the run has ended early: {error:#}"));
        }
        report.require("statements of pairs: succeeded", size.pairs.min(1));
        report
    })
}

async fn run_groups(places: &Places, size: Size, report: &RefCell<Report>) -> Result<()> {
    let groups = (0..size.groups).map(|number| Group::open(number, places, report));
    let mut groups: Vec<Group<'_>> = groups.collect::<Result<_>>()?;
    // A user answers once its sessions are open. Until then, load would keep them from the user's server.
    for user in groups.iter_mut().flat_map(|group| &mut group.users) {
        user.read(Port::Rest, "SELECT 1").await?;
    }
    let reads = groups.iter_mut().map(async |group| {
        let writes = size.writes / size.groups;
        group.write_and_read(writes).await?;
        group.read_cached_views().await
    });
    try_join_all(reads).await?;
    // Only the first group kills, so that the cluster keeps its majority.
    let kills = iter::once(size.kills).chain(iter::repeat(0));
    let pairs = groups.iter_mut().zip(kills);
    let pairs = pairs.map(|(group, kills)| group.write_at_once(size.pairs / size.groups, kills));
    try_join_all(pairs).await?;
    match groups.first_mut() {
        Some(group) => group.measure_times(size.measurements).await,
        None => Ok(()),
    }
}
