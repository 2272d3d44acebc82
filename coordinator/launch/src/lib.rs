//! Starts, watches and kills the drivers of Spark servers and of batches, behind one trait: [`Launcher`].
//!
//! `local`, `standalone`, `kubernetes` and `yarn` each have all the code for one place where drivers run. A new cluster
//! manager needs such a file, and a line in `launcher`.
//!
//! The callers decide when a driver starts and ends. This crate does not know the registry.

mod groups;
mod host;
mod kubernetes;
mod local;
mod plugin;
mod processes;
mod programs;
mod settings;
mod spark_log;
mod spark_submit;
mod standalone;
mod token_issuer;
mod yarn;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use groups::ByGroup;
use host::Host;
use kubernetes::Kubernetes;
use libra_config::{Config, Launch, Manager, Spark};
use libra_proto::text::hex;
use local::Local;
pub use local::runs_on_coordinator;
pub use settings::mebibytes;
use sha2::{Digest as _, Sha256};
use spark_submit::SparkSubmit;
use standalone::Standalone;
pub use token_issuer::TokenIssuer;
use uuid::Uuid;

/// The main classes of drivers, in Libra's plug-in.
const SERVER_CLASS: &str = "org.libra.spark.ServerDriver";
const BATCH_CLASS: &str = "org.libra.spark.BatchDriver";
/// The driver of a batch only starts the user's program and copies its output, so it needs little memory. But Java keeps
/// the index of each of Spark's jars in the heap: with Amazon's SDK among them, a driver begins with 80 MB.
const BATCH_JAVA_OPTIONS: [&str; 3] = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Settings of Spark, or environment variables, by name.
pub type Conf = BTreeMap<String, String>;

/// What a driver runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Program {
    /// A Spark Connect server.
    Server,
    /// The process that starts and watches the program of a batch.
    Batch,
}

/// Everything that differs between two launches.
#[derive(Clone)]
pub struct LaunchSpec {
    /// The id of the server or of the batch.
    pub id: String,
    /// Number of the launch. It is part of names that must differ between launches.
    pub attempt: u32,
    /// `None` for a batch.
    pub server_group: Option<String>,
    /// The user of the batch, or of the server's session. `None` for a shared or spare server.
    pub user: Option<String>,
    /// With this text from [`new_secret`], the driver proves that Libra has launched it.
    pub secret: String,
    /// REST URLs of the coordinators. The first one belongs to this node.
    pub coordinators: Vec<String>,
    /// Spark settings of the server or of the batch's program. They also decide the size of the driver.
    pub conf: Conf,
}

/// Returns a random secret for a launch, and its hash for the registry.
pub fn new_secret() -> (String, Vec<u8>) {
    let secret = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    let hash = Sha256::digest(&secret).to_vec();
    (secret, hash)
}

/// Returns a hash of the plug-in and of this node's settings that affect a server. `GROUP=HASH` is appended for each
/// group with its own launch settings.
pub fn launch_hash(config: &Config) -> String {
    let spark = &config.spark;
    let groups = spark.group_launches.iter().map(|(name, own)| {
        let hash = hash_of(spark, &spark.launch_of(name), own.spark_home.as_deref());
        format!("{name}={hash}")
    });
    // The main Spark may be in another directory on each node.
    let common = hash_of(spark, &spark.launch, None);
    Vec::from_iter(std::iter::once(common).chain(groups)).join(" ")
}

fn hash_of(spark: &Spark, launch: &Launch, spark_home: Option<&Path>) -> String {
    let settings = (
        &spark.conf,
        &spark.catalog,
        &launch.master,
        &launch.jar,
        &launch.conf,
        &launch.limits,
        launch.hadoop.run_as,
        spark_home,
    );
    let mut hash = Sha256::new_with_prefix(format!("{settings:?}"));
    for (_, source) in libra_spark_plugin::sources() {
        hash.update(source);
    }
    hex(&hash.finalize())
}

/// Why a driver was not submitted.
#[derive(Debug, PartialEq, Eq)]
pub enum SubmitError {
    /// The cluster manager refuses the driver, and would do so again.
    Refused(String),
    /// The cluster manager refuses the driver now, but may take it later. The text says what the driver waits for.
    NotYet(String),
    /// The cluster manager has not answered. The driver may exist. The same order can be submitted again, because Libra
    /// admits only one driver.
    Unknown(String),
}

/// What the cluster manager knows of a driver. No state proves that it is dead: see [`Launcher::termination_evidence`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DriverState {
    /// It has not started yet. The text says what it waits for.
    Waiting(String),
    Running,
    /// The process that the cluster manager started has ended. On its machine, another process can replace it. The text
    /// says how the process ended, if known.
    Ended(String),
    /// `spark-submit` has ended with an error, for example because of a wrong setting. The text is Spark's reason.
    Failed(String),
    /// The driver's machine or pod is gone, so nothing can replace the driver. The text says why.
    Gone(String),
    /// An earlier leader has started the driver on its own machine, or this machine has restarted since. So nobody can
    /// be asked about the driver.
    OutOfSight,
}

/// The driver of a batch that the cluster manager has a record of.
#[derive(Debug, PartialEq, Eq)]
pub struct ListedDriver {
    pub submission: String,
    /// The id of its batch.
    pub id: String,
    /// The id of its Spark application.
    pub application: String,
}

/// A place where drivers run. In all methods, `id` is [`LaunchSpec::id`], and `submission` is what [`Self::submit`] has
/// returned, possibly on another node.
#[async_trait]
pub trait Launcher: Send + Sync {
    /// Starts a driver. Returns the id that the cluster manager has given to it.
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError>;

    /// The state of a driver; `None` if the cluster manager does not answer.
    async fn state(&self, id: &str, submission: &str) -> Option<DriverState>;

    /// Returns the evidence, as a text for people, if a driver has certainly ended. For a batch, this includes its
    /// program. `None` if the driver runs, its machine is only lost, or nobody answers: ask again later.
    ///
    /// Any node can ask. But a driver that [runs on a coordinator](runs_on_coordinator) is only seen from its machine.
    /// On YARN, a call is slow, because it can start a JVM.
    async fn termination_evidence(&self, _id: &str, _submission: &str) -> Option<String> {
        None
    }

    /// Asks the cluster manager to end a driver. Returns true if the caller need not ask again.
    async fn kill(&self, id: &str, submission: &str) -> bool;

    /// Removes the cluster manager's record of a driver that nobody needs any more.
    async fn forget(&self, _submission: &str) {}

    /// Builds the plug-in before the first driver needs it. A launcher of servers then keeps cleaning up their files on
    /// this machine, and never returns.
    async fn maintain(&self) {}

    /// The drivers whose records stay until [`Self::forget`] removes them. Some may belong to another Libra cluster.
    async fn list_drivers(&self) -> Vec<ListedDriver> {
        Vec::new()
    }

    /// The memory of each machine that drivers share with executors, in MiB. Empty if that is not known.
    async fn machines(&self) -> Vec<u64> {
        Vec::new()
    }
}

/// Returns the launcher of the servers of all groups. With an issuer, each server runs as its user.
pub fn for_servers(config: &Config, issuer: Option<TokenIssuer>) -> Arc<dyn Launcher> {
    let common = Host::new(config, &config.spark.launch, Program::Server, issuer);
    let local = Arc::new(Local::new(Arc::clone(&common)));
    let mut all = ByGroup::new(common.master(), launcher(Arc::clone(&common)), local);
    for group in config.spark.group_launches.keys() {
        if let Some(host) = Host::of_group(config, group, common.issuer.clone()) {
            all.add(group, host.master(), launcher(Arc::clone(&host)));
        }
    }
    Arc::new(all)
}

/// Returns the launcher of batches. `launch` says where they run. With an issuer, each batch runs as its user.
pub fn for_batches(
    config: &Config,
    launch: &Launch,
    issuer: Option<TokenIssuer>,
) -> Arc<dyn Launcher> {
    launcher(Host::new(config, launch, Program::Batch, issuer))
}

fn launcher(host: Arc<Host>) -> Arc<dyn Launcher> {
    match host.launch.manager().filter(|_| host.is_cluster_mode()) {
        Some(Manager::Standalone) => Arc::new(Standalone::new(host)),
        Some(Manager::Kubernetes) => Arc::new(Kubernetes::new(host)),
        Some(Manager::Yarn) if host.program == Program::Server => {
            Arc::new(SparkSubmit::new(host, &yarn::DIALECT))
        }
        Some(Manager::Yarn | Manager::Local | Manager::LocalCluster) | None => {
            Arc::new(Local::new(host))
        }
    }
}

/// Formats an error with its causes. The outermost message alone does not say why a connection failed.
fn causes(error: &dyn std::error::Error) -> String {
    let all = std::iter::successors(Some(error), |error| error.source());
    all.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
