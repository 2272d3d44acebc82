//! Kills the coordinator that a notebook is connected to, in a cluster of three nodes with a real
//! Spark.
//!
//! Notebooks are PySpark processes that run cells all the time: queries, inserts, downloads,
//! uploads, actions on data frames. Each kill waits until a notebook runs a certain kind of cell.
//! At the end, no cell may have failed or run twice.
//!
//! - [`notebook`]: the processes, and the output about their cells. [`peers`]: finds the
//!   coordinator that a notebook is connected to.
//! - [`checks`]: checks all promises at the end. [`phase`]: finds what a notebook did when its
//!   coordinator was killed.
//!
//! **Invariant:** executions are counted in Spark's own record, by a number that is unique to the
//! plan of each cell.

mod checks;
mod notebook;
mod peers;
mod phase;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::steps::{kill_and_restart, pause};
use super::{Options, Scenario};
use crate::dice::Dice;
use crate::harness::{Cluster, Profile, SparkServer, sleep_for, until, until_some};
use crate::report::Report;
use notebook::{Notebook, now_ms};
use phase::Kill;

/// Fewer slots than notebooks, so that some always wait.
const SLOTS: u32 = 3;
/// Time limit for the first cell of a notebook. All notebooks import pandas and pyarrow at the same
/// time.
const FIRST_CELL_WITHIN: Duration = Duration::from_secs(120);
/// Time limit of the wait for a moment. After it, the kill happens anyway.
const MOMENT_WITHIN: Duration = Duration::from_secs(20);
/// Maximum downtime of a killed coordinator, and maximum pause after its restart, in ms.
const MAX_DOWNTIME_MS: u64 = 2_000;
/// Time limit of a cell.
const CELL_WITHIN: Duration = Duration::from_secs(180);

/// Kills the coordinator that a PySpark notebook is connected to: 100 kills (short: 10).
#[derive(Debug, clap::Args)]
pub(super) struct Connect {
    /// Kills at these moments only [default: all].
    #[arg(long, value_delimiter = ',', value_parser = MOMENTS.map(|(name, _)| name))]
    at: Vec<String>,
    /// Number of notebooks.
    #[arg(long, default_value_t = 5)]
    notebooks: u32,
}

/// A moment to kill at: the kind of cell that a notebook runs, and the maximum time after the
/// beginning of the cell, in ms.
type Moment = (&'static str, u64);

/// The moments, used in turn. `queued` stands for any cell that waits for a slot, `any` for any
/// cell.
const MOMENTS: [Moment; 10] = [
    ("queued", 1_000),
    ("download", 3_000),
    ("insert", 1_000),
    ("slow", 3_000),
    ("upload", 600),
    ("long", 3_000),
    ("short", 100),
    ("action", 200),
    ("frame", 100),
    ("any", 2_000),
];

impl Scenario for Connect {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let spark = SparkServer::builder()
            .cores(16)
            .runs_python()
            .conf("spark.driver.memory", "3g")
            // On a busy machine, a slow reader can lag by more than the default of 10 MB.
            .conf(
                "spark.connect.execute.reattachable.observerRetryBufferSize",
                "64m",
            )
            .conf("spark.sql.ui.retainedExecutions", "1000000")
            .start()
            .await?;
        let cluster = Cluster::on(&spark.address())
            // One more is reserved for `interactive`.
            .set("libra.scheduler.slots", SLOTS + 1)
            // Patient timings, because Spark and the notebooks share the processors.
            .profile(Profile::Patient);
        let mut run = Run {
            cluster: cluster.start().await?,
            notebooks: Vec::new(),
            dice: Dice::new(options.seed, 0),
            folder: tempfile::tempdir()?,
        };
        run.open_notebooks(self.notebooks, options.seed).await?;
        let chosen =
            |(name, _): &&Moment| self.at.is_empty() || self.at.iter().any(|at| at == name);
        let moments = MOMENTS.iter().filter(chosen).cycle();
        let mut kills = Vec::new();
        for moment in moments.take(options.count(10, 100)) {
            kills.push(run.kill_at(*moment).await?);
        }
        let outcome = async {
            run.close_notebooks().await?;
            checks::check(&run.cluster, &spark.rest()?, &run.notebooks, &kills, report).await
        }
        .await;
        if let Some(folder) = &options.report {
            run.keep_logs(folder)?;
        }
        outcome
    }
}

struct Run {
    cluster: Cluster,
    notebooks: Vec<Notebook>,
    dice: Dice,
    folder: tempfile::TempDir,
}

impl Run {
    async fn open_notebooks(&mut self, count: u32, seed: u64) -> Result<()> {
        let ids = self.cluster.ids();
        let ports = ids.iter().map(|id| Ok(self.cluster.node(*id)?.connect()));
        let mut ports: Vec<u16> = ports.collect::<Result<_>>()?;
        for number in 1..=count {
            // Like DNS round robin: each client gets another address first.
            ports.rotate_left(1);
            let notebook = Notebook::open(seed, number, &ports, self.folder.path())?;
            self.notebooks.push(notebook);
        }
        for notebook in &mut self.notebooks {
            until("the first cell of a notebook", FIRST_CELL_WITHIN, || {
                let begun = notebook.has_begun();
                async { begun }
            })
            .await?;
        }
        Ok(())
    }

    /// Waits for the moment, kills the coordinator that the notebook is connected to, and restarts
    /// it.
    async fn kill_at(&mut self, (what, longest): Moment) -> Result<Kill> {
        if !["queued", "any"].contains(&what) {
            let folder = self.folder.path();
            std::fs::write(folder.join("wanted.new"), what)?;
            std::fs::rename(folder.join("wanted.new"), folder.join("wanted"))?;
        }
        let limit = Instant::now() + MOMENT_WITHIN;
        let mut chosen = None;
        while chosen.is_none() && Instant::now() < limit {
            chosen = self.notebook_in(what).await?;
            sleep_for(Duration::from_millis(20)).await;
        }
        let came = chosen.is_some();
        let any = self.dice.below(self.notebooks.len() as u64);
        let chosen = chosen.unwrap_or(usize::try_from(any)?);
        pause(&mut self.dice, longest).await;
        let mut connected = self.connections()?;
        let node = match connected.get(&chosen) {
            Some(node) => *node,
            // The notebook is not connected right now.
            None => self.dice.below(3) + 1,
        };
        connected.retain(|_, other| *other == node);
        let leader = self.cluster.any()?.cluster().await?.leader;
        let at_ms = now_ms()?;
        kill_and_restart(&mut self.cluster, node, &mut self.dice, MAX_DOWNTIME_MS).await?;
        pause(&mut self.dice, MAX_DOWNTIME_MS).await;
        Ok(Kill {
            at_ms,
            wanted: came.then_some(what),
            was_leader: leader == Some(node),
            notebooks: connected.into_keys().collect(),
        })
    }

    /// Finds a notebook that is at this moment now.
    async fn notebook_in(&mut self, what: &str) -> Result<Option<usize>> {
        let mut order: Vec<usize> = (0..self.notebooks.len()).collect();
        self.dice.shuffle(&mut order);
        if what == "queued" {
            let queued = self.cluster.any()?.statements("state=queued").await;
            let queued = queued.map(|list| list.statements).unwrap_or_default();
            order.retain(|at| {
                let session = self.notebooks[*at].session();
                queued.iter().any(|it| it.session_id.starts_with(session))
            });
            return Ok(order.first().copied());
        }
        for at in order {
            let notebook = &mut self.notebooks[at];
            notebook.read()?;
            let is_it = notebook.current().is_some_and(|cell| cell.kind == what);
            if is_it || what == "any" {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// The coordinator of each notebook that is connected.
    fn connections(&self) -> Result<BTreeMap<usize, u64>> {
        let mut found = BTreeMap::new();
        for (at, notebook) in self.notebooks.iter().enumerate() {
            let ports = peers::ports_of(notebook.process.pid())?;
            for id in self.cluster.ids() {
                if ports.contains(&self.cluster.node(id)?.connect()) {
                    found.insert(at, id);
                }
            }
        }
        Ok(found)
    }

    /// Ends the notebooks after their current cells.
    async fn close_notebooks(&mut self) -> Result<()> {
        std::fs::write(self.folder.path().join("stop"), "")?;
        for notebook in &mut self.notebooks {
            let ended = until_some("the end of a notebook", CELL_WITHIN, || {
                let ended = notebook.process.exited();
                async { ended }
            });
            // The checks report notebooks that have not ended.
            let _ = ended.await;
            notebook.read()?;
        }
        Ok(())
    }

    fn keep_logs(&self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        for id in self.cluster.ids() {
            let log = self.cluster.node(id)?.log()?;
            std::fs::write(folder.join(format!("node-{id}.log")), log)?;
        }
        for (number, notebook) in (1..).zip(&self.notebooks) {
            let printed = notebook.process.printed()?;
            std::fs::write(folder.join(format!("notebook-{number}.log")), printed)?;
        }
        Ok(())
    }
}
