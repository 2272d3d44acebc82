//! The scenarios `cluster` and `prove`. [`crate::chaos`] injects their faults.

use super::{Options, Scenario};
use crate::chaos::{self, Session};
use crate::report::Report;

/// Injects all kinds of faults into a cluster, each 30 times (short: 19 kinds, twice).
#[derive(Debug, clap::Args)]
pub(super) struct Cluster {
    #[command(flatten)]
    own: chaos::Options,
}

impl Scenario for Cluster {
    async fn run(&self, options: &Options, report: &mut Report) -> anyhow::Result<()> {
        let options = complete(&self.own, options);
        Session::open(&options).await?.run(&options, report).await
    }
}

/// Turns off one safety check after the other: the scenario `cluster` must detect each.
#[derive(Debug, clap::Args)]
pub(super) struct Prove {
    /// Safety checks to turn off, by name, and `fsync` [default: all].
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Within how many runs each must be detected [default: as in the table].
    #[arg(long)]
    runs: Option<usize>,
    #[command(flatten)]
    own: chaos::Options,
}

impl Scenario for Prove {
    async fn run(&self, options: &Options, report: &mut Report) -> anyhow::Result<()> {
        let options = complete(&self.own, options);
        let session = Session::open(&options).await?;
        session.prove(&options, &self.only, self.runs, report).await
    }
}

fn complete(own: &chaos::Options, shared: &Options) -> chaos::Options {
    chaos::Options {
        injections: shared.count(2, 30),
        seed: shared.seed,
        short: shared.short,
        report: shared.report.clone().unwrap_or("chaos-report".into()),
        ..own.clone()
    }
}
