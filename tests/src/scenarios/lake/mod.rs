//! Libra's guarantees on an object store, for Parquet, Delta Lake and Iceberg.
//!
//! The store is behind a proxy that can hold a request back. So a fault hits a commit at a chosen step, not by luck.

mod cancels;
mod extensions;
mod locks;
mod lost_writes;
mod pairs;
mod site;
mod store;

use anyhow::Result;
use clap::ValueEnum;

use super::{Options, Scenario};
use crate::report::Report;
use crate::rng::Rng;
pub use cancels::cancel_inserts;
pub use extensions::stop_writes_of_an_extension;
pub(super) use lost_writes::LostWrites;
pub use lost_writes::recover_commits;
use site::Site;

/// Two servers and a batch write tables on s3a: 100 pairs of writes and 100 cancels for each format (short: 4 and 6).
#[derive(Debug, clap::Args)]
pub(super) struct Lake {
    /// Runs only these parts.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// How many requests the store gets, and for which directories.
    Requests,
    /// The committers of s3a.
    Committers,
    /// Cancels and time limits around a commit.
    Cancels,
    /// Two writes at once, with kills.
    Pairs,
    /// The owner of a lock is paused or killed, or the quorum is lost.
    Locks,
}

impl Scenario for Lake {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let site = &mut Site::start(&[("spark.libra.lateRequestSeconds", "5")], &[], None).await?;
        let (pairs, cancels) = (options.count(4, 100), options.count(6, 100));
        let rng = &mut Rng::new(options.seed, 0);
        for part in Part::value_variants() {
            let ended = match part {
                _ if !self.only.is_empty() && !self.only.contains(part) => continue,
                Part::Requests => Box::pin(store::requests(site, report)).await,
                Part::Committers => Box::pin(store::committers(site, report)).await,
                Part::Cancels => Box::pin(cancels::run(site, cancels, rng, report)).await,
                Part::Pairs => Box::pin(pairs::run(site, pairs, rng, report)).await,
                Part::Locks => Box::pin(locks::run(site, report)).await,
            };
            if let Err(error) = ended {
                report.inconclusive(format!("{part:?}: {error:#}"));
                report.add_note(format!("{part:?} has ended early: {error:#}"));
            }
        }
        Ok(())
    }
}
