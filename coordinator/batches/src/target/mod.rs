//! What differs between the places where drivers of batches run.
//!
//! A new cluster manager needs a file in this folder, and a line in [`of`].

mod kubernetes;
mod local;
mod standalone;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use libra_config::{Launch, Manager, quantity};
use libra_proto::types::BatchId;

/// The main class of a driver, in Libra's plug-in.
const CLASS: &str = "org.libra.spark.BatchDriver";
/// The driver only starts the user's program and copies its output, so it needs little memory. But Java keeps the
/// index of each of Spark's jars in the heap: with Amazon's SDK among them, a driver begins with 80 MB.
const JAVA_OPTIONS: [&str; 3] = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Everything that the driver of a batch needs.
pub(crate) struct LaunchSpec {
    /// The id of the batch, such as `batch-1`.
    pub(crate) batch: String,
    /// Number of the launch. It is part of names that must differ between launches.
    pub(crate) attempt: u32,
    /// Hex digits that identify the launch, even across clusters. A repeated submission of the same launch has the same
    /// tag.
    pub(crate) tag: String,
    /// Environment variables of the driver. They contain its secret.
    pub(crate) environment: BTreeMap<String, String>,
    /// REST URLs of the coordinators.
    pub(crate) coordinators: Vec<String>,
    /// Path or URL of the plug-in's jar.
    pub(crate) jar: String,
    /// Spark settings of the user's program. The cluster manager reserves the memory that these settings ask for.
    pub(crate) conf: BTreeMap<String, String>,
}

impl LaunchSpec {
    /// The arguments of [`CLASS`].
    fn arguments(&self) -> [String; 2] {
        [self.batch.clone(), self.coordinators.join(",")]
    }
}

/// Why a driver was not submitted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SubmitError {
    /// The cluster manager refuses the driver, and would do so again.
    Refused(String),
    /// The cluster manager refuses the driver now, but may take it later. The text says what the driver waits for.
    NotYet(String),
    /// The cluster manager has not answered. The driver may exist. The same order can be submitted again, because Libra
    /// admits only one driver.
    Unknown(String),
}

/// What the cluster manager knows of a driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DriverState {
    /// It has not started yet. The text says what it waits for.
    Waiting(String),
    Running,
    /// The process that the cluster manager started has ended. On its machine, another process can replace it. The text
    /// says how the process ended, if known.
    Ended(String),
    /// The driver's machine or pod is gone, so nothing can replace the driver. The text says why.
    Gone(String),
    /// An earlier leader has started the driver on its own machine, or this machine has restarted since. So nobody can
    /// be asked about the driver.
    OutOfSight,
}

/// A driver that the cluster manager has a record of.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ListedDriver {
    pub(crate) submission: String,
    pub(crate) batch: BatchId,
    /// The id of its Spark application.
    pub(crate) application: String,
}

/// A place where drivers run.
#[async_trait]
pub(crate) trait Target: Send + Sync {
    /// Starts a driver. Returns the id that the cluster manager has given to it.
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError>;

    /// The state of a driver; `None` if the cluster manager does not answer.
    async fn state(&self, submission: &str) -> Option<DriverState>;

    /// Asks the cluster manager to end a driver.
    async fn kill(&self, submission: &str);

    /// Removes the cluster manager's record of a driver that has done its work.
    async fn forget(&self, _submission: &str) {}

    /// The drivers whose records stay until [`Self::forget`] removes them. Some may belong to another Libra cluster.
    async fn list_drivers(&self) -> Vec<ListedDriver> {
        Vec::new()
    }

    /// The memory of each machine that drivers share with executors, in MiB. Empty if that is not known.
    async fn machines(&self) -> Vec<u64> {
        Vec::new()
    }
}

/// The place that `spark.launch` names. `folder` is for the files of drivers on this machine.
pub(crate) fn of(launch: &Launch, folder: &Path) -> Result<Box<dyn Target>, String> {
    Ok(match launch.manager() {
        _ if launch.runs_batches_on_coordinator() => Box::new(local::Local::new(launch, folder)),
        Some(Manager::Kubernetes) => Box::new(kubernetes::Kubernetes::new(launch)?),
        _ => Box::new(standalone::Standalone::new(launch)?),
    })
}

/// The value of one of Spark's memory settings, in MiB. `None` if the value is invalid.
pub(crate) fn mebibytes(key: &str, value: &str) -> Option<u64> {
    Some(quantity(key, value)? >> 20)
}
