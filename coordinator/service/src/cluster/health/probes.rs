//! Health of the Spark servers, their catalogs and the disk, for `/actuator/health`. New sessions go only to healthy servers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use libra_actors::Dial;
use libra_actors::panic_exit::spawn_task;
use libra_actors::spark::{Client, ClientOptions, ServerAddress};
use libra_config::Config;
use libra_proto::secrets;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{ComponentHealth, Defect, HealthProbe, PortState, ServerDirectory};

/// Time between two connection attempts to a server.
const PORT_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum duration of a connection attempt.
const PORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often [`Probes::first_round`] checks whether all servers have been probed.
const FIRST_ROUND_PAUSE: Duration = Duration::from_millis(20);
/// Time between two calls that check whether the SparkContext of a server runs.
const CONTEXT_INTERVAL: Duration = Duration::from_secs(3);
/// Maximum duration of a call that checks whether the SparkContext of a server runs.
const CONTEXT_TIMEOUT: Duration = Duration::from_secs(3);
/// A server that has not answered for this long counts as down, even if its port is open. A full garbage collection
/// in Spark takes less time than this limit.
const MAX_SILENCE: Duration = Duration::from_secs(60);
const STOPPED: &str = "its SparkContext has stopped";
const SILENT: &str = "Spark takes connections and answers nothing";
/// With less free space, the disk is shown as down, and the registry refuses writes.
const MIN_FREE_BYTES: u64 = 64 << 20;

/// Tries to connect to a port of a host.
pub type PortProbe = fn(String, u16) -> BoxFuture<'static, PortState>;

/// Checks the health of the Spark servers and of the disk in the background, until this value is dropped.
pub struct Probes {
    /// The components that `/actuator/health` shows.
    pub health: Vec<Arc<dyn HealthProbe>>,
    servers: ServerDirectory,
    _tasks: [AbortOnDropHandle<()>; 2],
}

impl Probes {
    /// Starts to probe the servers.
    pub fn start(
        config: &Config,
        servers: ServerDirectory,
        port_probe: PortProbe,
        dial: Dial,
    ) -> Self {
        let disk = DiskProbe {
            data_dir: config.node.data_dir.clone(),
        };
        let spark = SparkProbe {
            servers: servers.clone(),
        };
        let ports = probe_ports(servers.clone(), port_probe);
        let ports = spawn_task("port-probe", ports);
        let [metastore, catalogs] = ["metastore", "catalogs"].map(CatalogProbe::new);
        let contexts = check_contexts(
            servers.clone(),
            dial,
            Arc::clone(&metastore),
            Arc::clone(&catalogs),
        );
        let contexts = spawn_task("spark-probe", contexts);
        Self {
            health: vec![Arc::new(spark), Arc::new(disk), metastore, catalogs],
            servers,
            _tasks: [ports, contexts],
        }
    }

    /// Waits until each server has been probed once, but not longer than [`PORT_TIMEOUT`].
    pub async fn first_round(&self) {
        let deadline = Instant::now() + PORT_TIMEOUT;
        let is_known = |name: &String| self.servers.is_up(name).is_some();
        while !self.servers.names().iter().all(is_known) && Instant::now() < deadline {
            sleep(FIRST_ROUND_PAUSE).await;
        }
    }
}

/// Shows which servers accept connections and run statements.
struct SparkProbe {
    servers: ServerDirectory,
}

impl HealthProbe for SparkProbe {
    fn name(&self) -> &'static str {
        "spark"
    }

    /// Up if at least one server is up, or if Libra can launch a server when one is needed.
    fn check(&self) -> Option<ComponentHealth> {
        let mut health = ComponentHealth {
            up: self.servers.can_launch(),
            ..ComponentHealth::default()
        };
        if let Some([total, ready, spares]) = self.servers.exclusive_servers() {
            health = health
                .with("exclusiveServers", total)
                .with("exclusiveServersReady", ready)
                .with("sparesReady", spares);
        }
        for name in self.servers.names() {
            let up = self.servers.is_up(&name) == Some(true);
            health.up |= up;
            health = health.with(&name, if up { "UP" } else { "DOWN" });
        }
        Some(health)
    }
}

/// Shows whether the shared Spark servers can use their remote metastores, or their other catalogs. Only Spark needs to
/// reach those.
struct CatalogProbe {
    name: &'static str,
    /// What the servers have reported, by `SERVER` or `SERVER/CATALOG`; an empty text if it works.
    problems: Mutex<BTreeMap<String, String>>,
}

impl CatalogProbe {
    fn new(name: &'static str) -> Arc<Self> {
        let problems = Mutex::default();
        Arc::new(Self { name, problems })
    }
}

impl HealthProbe for CatalogProbe {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self) -> Option<ComponentHealth> {
        let problems = self.problems.lock();
        let mut health = ComponentHealth {
            up: problems.values().all(String::is_empty),
            ..ComponentHealth::default()
        };
        for (name, problem) in &*problems {
            health = health.with(
                name,
                if problem.is_empty() {
                    "UP"
                } else {
                    problem.as_str()
                },
            );
        }
        (!problems.is_empty()).then_some(health)
    }
}

async fn probe_ports(servers: ServerDirectory, port_probe: PortProbe) {
    let mut clock = libra_actors::every(PORT_INTERVAL);
    loop {
        clock.tick().await;
        let names = servers.names();
        servers.retain(&names);
        let probes = names
            .iter()
            .map(|name| probe_port(&servers, name, port_probe));
        join_all(probes).await;
    }
}

async fn probe_port(servers: &ServerDirectory, name: &str, port_probe: PortProbe) {
    let (port, reason) = match servers.find(name) {
        Ok(address) => {
            let probed = port_probe(address.host().to_owned(), address.port());
            let port = timeout(PORT_TIMEOUT, probed).await;
            (port.unwrap_or(PortState::Unreachable), None)
        }
        Err(reason) => (PortState::Unreachable, Some(reason)),
    };
    if servers.set_port(name, port) {
        let up = port == PortState::Open;
        tracing::info!(server = name, up, reason, "Spark Connect server");
    }
}

/// Checks whether the SparkContext runs, on all servers that accept connections. Never returns.
async fn check_contexts(
    servers: ServerDirectory,
    dial: Dial,
    metastore: Arc<CatalogProbe>,
    catalogs: Arc<CatalogProbe>,
) {
    let mut contexts: BTreeMap<String, ContextCheck> = BTreeMap::new();
    let mut clock = libra_actors::every(CONTEXT_INTERVAL);
    loop {
        clock.tick().await;
        let names = servers.names();
        contexts.retain(|name, _| names.contains(name));
        for name in names {
            let connects = servers.accepts_connections(&name);
            match servers.find(&name) {
                Ok(address) if connects => {
                    let known = contexts.remove(&name);
                    let known = known.filter(|it| it.client.address() == address.as_ref());
                    let check = known.or_else(|| ContextCheck::new(&address, dial));
                    contexts.extend(check.map(|it| (name, it)));
                }
                _ => {
                    // The Spark server has stopped or is restarting, so earlier checks of its SparkContext no longer
                    // count.
                    contexts.remove(&name);
                    servers.set_dead(&name, None);
                    servers.set_catalog(&name, None);
                }
            }
        }
        let checks = contexts.iter_mut();
        join_all(checks.map(|(name, check)| check_context(&servers, name, check))).await;
        let reported = contexts
            .iter()
            .filter_map(|(name, it)| Some((name.clone(), it.metastore_problem.clone()?)));
        *metastore.problems.lock() = reported.collect();
        let reported = contexts.iter().flat_map(|(server, it)| {
            it.catalog_problems.iter().map(move |(catalog, problem)| {
                (
                    format!("{server}/{catalog}"),
                    secrets::redact(problem).into_owned(),
                )
            })
        });
        *catalogs.problems.lock() = reported.collect();
    }
}

async fn check_context(servers: &ServerDirectory, name: &str, check: &mut ContextCheck) {
    let defect = check.defect().await;
    servers.set_catalog(name, check.catalog_id.as_deref());
    if servers.set_dead(name, defect.as_ref()) {
        match &defect {
            Some(defect) => tracing::warn!(server = name, "{}", defect.describe(name)),
            None => tracing::info!(server = name, up = true, "Spark Connect server"),
        }
    }
    if defect.is_some() {
        check.metastore_problem = None;
        check.catalog_problems.clear();
        return;
    }
    if check.usable_id.is_some()
        && check.catalog_id.is_some()
        && let Ok(problems) = check.client.catalog_problems().await
    {
        check.catalog_problems = problems;
    }
    if check.usable_id.is_some()
        && check.catalog_id.as_ref().is_some_and(|it| !it.is_empty())
        && let Ok(problem) = check.client.metastore_problem().await
    {
        check.metastore_problem = problem;
    }
}

/// Checks whether the SparkContext of one server runs, and whether Libra can use the server.
struct ContextCheck {
    client: Client,
    answered_at: Instant,
    /// The id of the server on which sessions could be opened. Only a server with another id is checked again.
    usable_id: Option<String>,
    /// Why sessions could not be opened at the last check.
    unusable: Option<Defect>,
    /// See [`Client::catalog_id`].
    catalog_id: Option<String>,
    /// Why the metastore is unavailable, as [`Client::metastore_problem`] reports it.
    metastore_problem: Option<String>,
    /// See [`Client::catalog_problems`].
    catalog_problems: BTreeMap<String, String>,
}

impl ContextCheck {
    fn new(address: &ServerAddress, dial: Dial) -> Option<Self> {
        let options = ClientOptions {
            dial,
            ..ClientOptions::default()
        };
        Some(Self {
            client: Client::new(address, options).ok()?,
            answered_at: Instant::now(),
            usable_id: None,
            unusable: None,
            catalog_id: None,
            metastore_problem: None,
            catalog_problems: BTreeMap::new(),
        })
    }

    /// Returns why the server cannot run statements; `None` if it can.
    async fn defect(&mut self) -> Option<Defect> {
        let id = match self.client.context_id(CONTEXT_TIMEOUT).await {
            Ok(id) => id,
            Err(error) => {
                self.usable_id = None;
                let is_silent = self.answered_at.elapsed() > MAX_SILENCE;
                let silent = is_silent.then(|| Defect::stopped(SILENT));
                let tls = self.client.tls_problem(&error).map(Defect::from);
                return tls.or(silent).or_else(|| self.unusable.clone());
            }
        };
        self.answered_at = Instant::now();
        if id.is_none() {
            return Some(Defect::stopped(STOPPED));
        }
        if self.usable_id != id
            && let Ok(unusable) = self.client.why_unusable(CONTEXT_TIMEOUT).await
        {
            let catalog_id = self.client.catalog_id().await;
            self.usable_id = id.filter(|_| unusable.is_none() && catalog_id.is_ok());
            self.catalog_id = catalog_id.ok().flatten();
            self.unusable = unusable.map(Defect::from);
        }
        self.unusable.clone()
    }
}

/// Shows the free space of the disk that holds the data directory.
struct DiskProbe {
    data_dir: PathBuf,
}

impl HealthProbe for DiskProbe {
    fn name(&self) -> &'static str {
        "disk"
    }

    fn check(&self) -> Option<ComponentHealth> {
        let path = self.data_dir.display().to_string();
        Some(match rustix::fs::statvfs(&self.data_dir) {
            Ok(stat) => {
                let free = stat.f_bavail.saturating_mul(stat.f_frsize);
                let total = stat.f_blocks.saturating_mul(stat.f_frsize);
                let health = ComponentHealth {
                    up: free >= MIN_FREE_BYTES,
                    ..Default::default()
                };
                health
                    .with("path", path)
                    .with("free", free)
                    .with("total", total)
                    .with("threshold", MIN_FREE_BYTES)
            }
            Err(error) => ComponentHealth::default()
                .with("path", path)
                .with("error", error.to_string()),
        })
    }
}
