//! Injects each [`Fault`] into a cluster of real processes, and reports
//! what users saw.
//!
//! - [`place`]: where the nodes run, with their own network namespaces, loop devices and clocks.
//! - [`testbed`]: the cluster under test. [`act`]: possible actions on it. [`draw`]: chooses them.
//!   [`nemesis`]: performs and undoes them.
//! - [`clients`]: generate load and record what they see.
//! - [`row`]: runs one fault repeatedly, for one row of the report. [`closing`]: collects the final
//!   state. [`log`]: reads the registry's log. [`spark_history`]: reads what Spark ran.
//! - [`report`]: the table. [`prove`]: proves that the checkers detect broken
//!   safety checks.
//!
//! **Invariant:** a fault that could not be injected or observed is reported, and never counts as a
//! pass.

mod act;
mod clients;
pub(crate) mod closing;
mod delay;
mod draw;
mod fault;
mod log;
mod nemesis;
mod options;
mod place;
mod prove;
mod report;
mod row;
mod spark_history;
mod testbed;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use anyhow::{Context, Result};

pub use delay::Delay;
pub use draw::FAIL_POINTS;
pub use fault::Fault;
pub use options::Options;
pub use report::Row;

use crate::checkers::Verdict;
use crate::evidence::Evidence;
use crate::evidence::file::{self, Head};
use crate::report::Report;
use place::Place;
use place::hosts::Hosts;
use report::{Table, machine};

/// One run of the program.
#[derive(Debug)]
pub struct Session {
    place: Place,
}

impl Session {
    /// Sets up the network for the nodes. If this machine allows namespaces, first restarts the
    /// program in its own namespaces.
    ///
    /// # Errors
    /// If the program cannot be restarted, or a tool fails.
    pub async fn open(options: &Options) -> Result<Self> {
        let place = place::inside::enter(options.loopback())?;
        if place == Place::Namespaces {
            place::inside::settle().await?;
            Hosts::create_bridge().await?;
        }
        Ok(Self { place })
    }

    /// Runs all chosen faults. Prints and writes the table after each fault.
    ///
    /// # Errors
    /// If the report cannot be written.
    pub async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let real = options.spark.is_some();
        let spark = if real {
            "a real Spark"
        } else {
            "a stub of Spark Connect with a ledger"
        };
        let mut table = Table {
            setup: format!(
                "{} nodes, {}; {spark}. {}.\n\n`{}`",
                options.nodes,
                self.place,
                machine(),
                command(options)
            ),
            rows: Vec::new(),
            not_run: BTreeMap::new(),
        };
        for fault in options.chosen() {
            if let Some(why) = draw::hindrance(fault, &self.place, real) {
                report.inconclusive(format!("{fault} cannot be injected: {why}"));
                table.not_run.insert(fault.to_string(), why);
                continue;
            }
            let row = match self.row(fault, options, options.seed).await {
                Ok(row) => row,
                Err(error) => not_begun(fault, options, &error),
            };
            writeln!(io::stdout(), "{row}")?;
            match &row.verdict {
                Verdict::Pass => {}
                Verdict::Violated => report.broken(format!("{fault}: see the table")),
                Verdict::Unknown(why) => report.inconclusive(format!("{fault}: {why}")),
            }
            if options.strict && row.in_time == Some(false) {
                report.broken(format!("{fault}: a time limit was missed"));
            }
            report.add("faults injected", row.injections);
            table.rows.push(row);
            write(&options.report, &table)?;
        }
        report.add_note(table.to_string());
        report.require("faults injected", 1);
        write(&options.report, &table)
    }

    /// Runs one fault and writes its history. If the fault is not passed in time, also writes the
    /// logs of the nodes.
    async fn row(&self, fault: Fault, options: &Options, seed: u64) -> Result<Row> {
        let done = row::run(fault, options, &self.place, seed).await?;
        let dir = &options.report;
        fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
        file::write(
            &dir.join(format!("{fault}.json")),
            &done.head,
            &done.evidence,
        )?;
        let row = Row::of(&done.head, &done.evidence);
        if row.verdict != Verdict::Pass || row.in_time == Some(false) {
            for (node, log) in &done.logs {
                fs::write(dir.join(format!("{fault}-node-{node}.log")), log)?;
            }
        }
        Ok(row)
    }
}

/// The row of a fault whose cluster did not start. Its verdict is "unknown".
fn not_begun(fault: Fault, options: &Options, why: &anyhow::Error) -> Row {
    let head = Head {
        fault: fault.to_string(),
        seed: options.seed,
        wanted: options.injections,
        broken: Some(format!("not begun: {why:#}")),
    };
    Row::of(&head, &Evidence::default())
}

fn command(options: &Options) -> String {
    let faults: Vec<String> = options.chosen().iter().map(Fault::to_string).collect();
    format!(
        "libra-chaos cluster --faults {} --count {} --nodes {} --seed {}",
        faults.join(","),
        options.injections,
        options.nodes,
        options.seed
    )
}

fn write(dir: &Path, table: &Table) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    fs::write(dir.join("report.md"), table.to_string())?;
    Ok(())
}

/// Checks a history file again and returns its row of the report.
///
/// # Errors
/// If the file is not a valid history.
pub fn check(path: &Path) -> Result<Row> {
    let (head, evidence) = file::read(path)?;
    Ok(Row::of(&head, &evidence))
}
