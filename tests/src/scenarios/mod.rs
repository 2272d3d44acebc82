//! The scenarios of `libra-chaos`. Each injects faults while users work, and then checks Libra's guarantees.
//!
//! A scenario is a struct with its own options that implements [`Scenario`]. It gets the shared [`Options`], runs a
//! [`FaultLoop`] with the common [`steps`], and fills in a [`Report`].
//!
//! **Invariant:** only the report decides the verdict. A scenario that ends with an error does not pass.

pub mod balancer;
pub mod batches;
mod cluster;
mod commits;
mod compare;
mod connect;
pub mod coordinator_cache;
mod exclusive_servers;
pub mod lake;
mod lost_servers;
mod mcp;
pub mod policies;
pub mod preemption;
mod restarts;
mod run_as;
mod serial_order;
pub mod server_groups;
mod soak;
mod steps;
mod thrift;
mod upgrade;

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use futures::future::LocalBoxFuture;

use crate::chaos::{Delay, check};
use crate::fault_loop::FaultLoop;
use crate::report::Report;
use crate::rng::seed;

/// All scenarios. `--help` shows the first paragraph of each struct's comment.
const SCENARIOS: &[Entry] = &[
    entry::<batches::Batches>("batches"),
    entry::<cluster::Cluster>("cluster"),
    entry::<commits::Commits>("commits"),
    entry::<compare::Compare>("compare"),
    entry::<connect::Connect>("connect"),
    entry::<exclusive_servers::ExclusiveServers>("exclusive-servers"),
    entry::<lake::Lake>("lake"),
    entry::<lost_servers::LostServers>("lost-servers"),
    entry::<lake::LostWrites>("lost-writes"),
    entry::<mcp::Mcp>("mcp"),
    entry::<policies::Policies>("policies"),
    entry::<preemption::Preemption>("preemption"),
    entry::<cluster::Prove>("prove"),
    entry::<restarts::Restarts>("restarts"),
    entry::<run_as::RunAs>("run-as"),
    entry::<serial_order::SerialOrder>("serial-order"),
    entry::<server_groups::ServerGroups>("server-groups"),
    entry::<coordinator_cache::CoordinatorCache>("coordinator-cache"),
    entry::<compare::SmallQueries>("small-queries"),
    entry::<soak::Soak>("soak"),
    entry::<thrift::Thrift>("thrift"),
    entry::<upgrade::Upgrade>("upgrade"),
];

const HELP: &str = "\
Exit codes: 0 = all guarantees held, 1 = a guarantee was broken, 2 = the run saw too little or ended early.

Needs `libra` and `stub-spark` beside it: cargo build --workspace --bins";

/// The options of all scenarios.
#[derive(Debug, Args)]
#[group(skip)]
struct Options {
    /// A short run.
    #[arg(long)]
    short: bool,
    /// The seed of an earlier run, to repeat its faults and its work [default: LIBRA_TEST_SEED, or 1].
    #[arg(long, default_value_t = seed(), hide_default_value = true)]
    seed: u64,
    /// The size of the run. The description of the scenario says what is counted.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// Keeps the report in this directory, and the histories and logs that the scenario has.
    #[arg(long)]
    report: Option<PathBuf>,
}

impl Options {
    /// Chooses the value for a short run or for a full one.
    fn pick<T>(&self, short: T, full: T) -> T {
        if self.short { short } else { full }
    }

    /// The value of `--count`, or the default for a short run or for a full one.
    fn count(&self, short: usize, full: usize) -> usize {
        self.count
            .map_or(self.pick(short, full), |count| count as usize)
    }

    /// A loop with [`Self::count`] faults, in bursts of this length.
    fn fault_loop(&self, (short, full): (usize, usize), burst: usize) -> FaultLoop {
        FaultLoop {
            seed: self.seed,
            faults: self.count(short, full),
            burst,
        }
    }
}

/// A run with faults. The fields are its own command-line options.
trait Scenario: Args {
    /// Runs it, and says with [`Report::require`] how much it must have seen. An error makes the run inconclusive.
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()>;
}

type Running<'a> = LocalBoxFuture<'a, Result<()>>;

/// A scenario with its name.
struct Entry {
    name: &'static str,
    arguments: fn(Command) -> Command,
    run: for<'a> fn(&'a ArgMatches, &'a Options, &'a mut Report) -> Running<'a>,
}

const fn entry<S: Scenario>(name: &'static str) -> Entry {
    Entry {
        name,
        arguments: S::augment_args,
        run: |matches, options, report| {
            Box::pin(
                async move { Box::pin(S::from_arg_matches(matches)?.run(options, report)).await },
            )
        },
    }
}

/// The commands that are not scenarios.
#[derive(Debug, Subcommand)]
enum Tool {
    /// Checks a history file of the scenario `cluster` again.
    Check { history: PathBuf },
    /// Starts the Spark servers that tests share on demand, until standard input closes. Prints their variables.
    Spark {
        /// Starts the main server at once, and prints its addresses too.
        #[arg(long)]
        now: bool,
    },
    /// Holds the packets of a queue. The scenario `cluster` starts it.
    #[command(hide = true)]
    Delay(Delay),
}

fn command() -> Command {
    let scenarios = SCENARIOS.iter();
    let scenarios =
        scenarios.map(|it| (it.arguments)(Options::augment_args(Command::new(it.name))));
    Tool::augment_subcommands(Command::new("libra-chaos").subcommands(scenarios))
        .about("Injects faults into real processes of Libra, and checks its guarantees")
        .after_help(HELP)
        .subcommand_value_name("SCENARIO")
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// Runs a scenario for a test, such as `mcp --short`. `cluster` and `prove` need `--loopback`, or they restart the program.
///
/// # Errors
/// If the line names no scenario, or has a wrong option.
pub fn run(line: &str) -> LocalBoxFuture<'_, Result<Report>> {
    Box::pin(async move {
        let words = ["libra-chaos"].into_iter().chain(line.split_whitespace());
        run_scenario(&command().try_get_matches_from(words)?).await
    })
}

async fn run_scenario(matches: &ArgMatches) -> Result<Report> {
    let (name, matches) = matches.subcommand().context("no scenario is named")?;
    let entry = SCENARIOS.iter().find(|entry| entry.name == name);
    let entry = entry.with_context(|| format!("{name} is not a scenario"))?;
    let options = Options::from_arg_matches(matches)?;
    // Now, because a run that hangs or is killed prints no report.
    writeln!(io::stdout(), "libra-chaos {name} --seed {}", options.seed)?;
    let (began, mut report) = (Instant::now(), Report::default());
    if let Err(error) = (entry.run)(matches, &options, &mut report).await {
        report.inconclusive(format!("the run has ended early: {error:#}"));
    }
    report.add_note(format!(
        "seed {}; the run took {:.0?}",
        options.seed,
        began.elapsed()
    ));
    if let Some(directory) = &options.report {
        fs::create_dir_all(directory)?;
        fs::write(directory.join(format!("{name}.txt")), format!("{report}\n"))?;
    }
    Ok(report)
}

/// The program `libra-chaos`.
///
/// # Errors
/// If a report cannot be written, or a command that is not a scenario fails.
#[tokio::main]
pub async fn main() -> Result<ExitCode> {
    let matches = command().get_matches();
    if !matches.subcommand_name().is_some_and(Tool::has_subcommand) {
        let report = run_scenario(&matches).await?;
        writeln!(io::stdout(), "{report}")?;
        return Ok(report.verdict.exit_code().into());
    }
    match Tool::from_arg_matches(&matches)? {
        Tool::Check { history } => {
            let row = check(&history)?;
            writeln!(io::stdout(), "{row}\nverdict: {}", row.verdict)?;
            return Ok(row.verdict.exit_code().into());
        }
        Tool::Spark { now } => crate::harness::serve_sparks(now).await?,
        Tool::Delay(delay) => delay.run().await?,
    }
    Ok(ExitCode::SUCCESS)
}
