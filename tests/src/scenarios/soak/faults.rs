//! The faults of the soak test. Each is healed as a service manager would heal it, or not at all.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{DISTURBED_GROUP, Run, STEADY_NODE};
use crate::harness::{Signal, Standalone};
use crate::rng::Rng;

pub(super) const DRIVER_CLASS: &str = "org.libra.spark.ServerDriver";
pub(super) const EXECUTOR_CLASS: &str = "CoarseGrainedExecutorBackend";

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    /// Its watchdog starts it again.
    CoordinatorCrashed,
    /// Together with its watchdog.
    CoordinatorKilled,
    CoordinatorPaused,
    SparkKilled,
    SparkPaused,
    ExecutorKilled,
    StreamKilled,
    MetastoreKilled,
    MetastorePaused,
}

impl Fault {
    pub(super) const ALL: [Self; 9] = [
        Self::CoordinatorCrashed,
        Self::CoordinatorKilled,
        Self::CoordinatorPaused,
        Self::SparkKilled,
        Self::SparkPaused,
        Self::ExecutorKilled,
        Self::StreamKilled,
        Self::MetastoreKilled,
        Self::MetastorePaused,
    ];

    fn hits_coordinator(self) -> bool {
        matches!(
            self,
            Self::CoordinatorCrashed | Self::CoordinatorKilled | Self::CoordinatorPaused
        )
    }
}

impl Run {
    /// Injects a fault, and returns when it is over.
    pub(super) async fn inject(&mut self, fault: Fault, rng: &mut Rng) -> Result<()> {
        // Both shorter and longer than the 20 s after which a Spark server loses its table locks.
        let outage = Duration::from_secs(rng.between(5, 45).into());
        let node = any_of(&self.site.cluster.others(STEADY_NODE), rng)?;
        // Otherwise the steady node would stay the leader, and no fault would cause an election.
        if fault.hits_coordinator() && rng.once_in(2) {
            self.site.make_leader(node).await?;
        }
        let mut process = |class| any_of(&self.site.processes_of(DISTURBED_GROUP, class)?, rng);
        match fault {
            Fault::CoordinatorCrashed => {
                self.site.cluster.crash(node)?;
                self.site.cluster.until_recovered(node).await
            }
            Fault::CoordinatorKilled => {
                self.site.cluster.kill9(node)?;
                self.wait(outage).await?;
                self.site.cluster.restart(node).await
            }
            Fault::CoordinatorPaused => {
                self.site.cluster.suspend(node)?;
                self.wait(outage).await?;
                self.site.cluster.resume(node)
            }
            Fault::SparkKilled => Standalone::kill(process(DRIVER_CLASS)?),
            Fault::SparkPaused => {
                let driver = process(DRIVER_CLASS)?;
                Standalone::signal(driver, Signal::STOP)?;
                self.wait(outage).await?;
                // Libra may have killed it meanwhile.
                let _ = Standalone::signal(driver, Signal::CONT);
                Ok(())
            }
            Fault::ExecutorKilled => Standalone::kill(process(EXECUTOR_CLASS)?),
            Fault::StreamKilled => {
                Standalone::kill(any_of(&self.site.spark.batch_drivers()?, rng)?.0)
            }
            Fault::MetastoreKilled => {
                self.site.lake.metastore.kill()?;
                self.wait(outage).await?;
                self.site.lake.metastore.restart().await
            }
            Fault::MetastorePaused => {
                self.site.lake.metastore.signal(Signal::STOP)?;
                self.wait(outage).await?;
                self.site.lake.metastore.signal(Signal::CONT)
            }
        }
    }
}

fn any_of<T: Clone>(victims: &[T], rng: &mut Rng) -> Result<T> {
    rng.one_of(victims)
        .cloned()
        .context("there is no such process")
}
