//! What the runs with and without Libra share: Nessie, and the settings and processes of Spark's servers.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use libra_dev::programs::Conf;
use serde::Deserialize;

use super::{STEADY_GROUP, STEP_WITHIN};
use crate::harness::{GroupProcess, Lake, Standalone, lakehouse_script, pyspark, until_some};

/// A full collection then leaves no dead objects as padding, and clears soft references after about a minute without use.
const JAVA_OPTIONS: &str = "-XX:MarkSweepDeadRatio=0 -XX:SoftRefLRUPolicyMSPerMB=100";
const SETTINGS: [(&str, &str); 13] = [
    ("spark.cores.max", "3"),
    ("spark.executor.cores", "3"),
    ("spark.executor.instances", "1"),
    ("spark.driver.memory", "1g"),
    ("spark.executor.memory", "1g"),
    ("spark.libra.python.sandbox", "true"),
    // The default pools grow and shrink by over a hundred threads, which could hide a leak or look like one.
    ("spark.hadoop.fs.s3a.threads.max", "8"),
    // Otherwise a listing has one task for each partition.
    (
        "spark.sql.sources.parallelPartitionDiscovery.parallelism",
        "2",
    ),
    // Spark drops old jobs and shuffle files early, and Delta its tombstones, so that none looks like a leak.
    ("spark.ui.retainedJobs", "200"),
    ("spark.ui.retainedStages", "200"),
    ("spark.sql.ui.retainedExecutions", "100"),
    ("spark.cleaner.periodicGC.interval", "5min"),
    (
        "spark.databricks.delta.properties.defaults.deletedFileRetentionDuration",
        "interval 10 minutes",
    ),
];

/// The REST catalog `lake`, with an object store of its own.
pub(super) struct Nessie {
    pub(super) client: ClientSetup,
    _process: GroupProcess,
}

/// What `catalog.py` prints.
#[derive(Deserialize)]
pub(super) struct ClientSetup {
    pub(super) uri: String,
    pub(super) jars: String,
    settings: Conf,
}

impl Nessie {
    /// Starts it, and writes the issuer's key files into `directory`. Without an issuer, it has no logins.
    pub(super) async fn start(directory: &Path, issuer: Option<&str>) -> Result<Self> {
        let mut command = lakehouse_script("src/scenarios/soak/catalog.py", directory)?;
        command.args(issuer);
        let mut process = GroupProcess::start("Nessie", command, &directory.join("catalog.log"))?;
        let client = until_some("Nessie to be ready", STEP_WITHIN, || {
            let seen = printed_setup(&mut process);
            async move { seen }
        })
        .await?;
        Ok(Self {
            client,
            _process: process,
        })
    }
}

fn printed_setup(process: &mut GroupProcess) -> Result<Option<ClientSetup>> {
    ensure!(process.exited()?.is_none(), "{}", process.tail(40));
    let printed = process.printed()?;
    Ok(printed.lines().find_map(|it| serde_json::from_str(it).ok()))
}

/// Creates the scratch directory of a server group, and returns the group's Spark settings.
pub(super) fn prepare_group(
    directory: &Path,
    group: &str,
    lake: &Lake,
    nessie: &Nessie,
) -> Result<Conf> {
    let scratch = scratch_of(directory, group).display().to_string();
    fs::create_dir(&scratch)?;
    // Both have Amazon's SDK. That of s3a must come first, so that Iceberg's bundle adds only its HTTP client.
    let jars = format!("{}:{}", lake.jars, nessie.client.jars);
    let python = pyspark()?.get_program().to_string_lossy().into_owned();
    let executor_options = format!("{JAVA_OPTIONS} -Djava.io.tmpdir={scratch}");
    let mut settings = vec![
        ("spark.local.dir", scratch.as_str()),
        ("spark.pyspark.python", python.as_str()),
        ("spark.driver.extraClassPath", jars.as_str()),
        ("spark.executor.extraClassPath", jars.as_str()),
        ("spark.driver.extraJavaOptions", JAVA_OPTIONS),
        ("spark.executor.extraJavaOptions", executor_options.as_str()),
    ];
    settings.extend(SETTINGS);
    if group == STEADY_GROUP {
        // Each session adds entries. The cache should be full before the heap is compared.
        settings.push(("spark.sql.codegen.cache.maxEntries", "500"));
    }
    let owned = settings
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    Ok(owned.chain(nessie.client.settings.clone()).collect())
}

/// The directory for the temporary files of a server group. Its name marks the command lines of the group's processes.
pub(super) fn scratch_of(directory: &Path, group: &str) -> PathBuf {
    directory.join(format!("scratch-{group}"))
}

/// The JVMs whose command line has this scratch directory and this class.
pub(super) fn jvms(spark: &Standalone, scratch: &Path, class: &str) -> Result<Vec<u32>> {
    let mut found = spark.processes(&scratch.display().to_string())?;
    found.retain(|_, command| command.contains(class));
    // A new child, such as Python, has the command line of its parent for a moment.
    let is_jvm = |pid: &u32| parent_of(*pid).is_some_and(|it| !found.contains_key(&it));
    Ok(found.keys().copied().filter(is_jvm).collect())
}

fn parent_of(pid: u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|it| it.strip_prefix("PPid:"))?;
    parent.trim().parse().ok()
}
