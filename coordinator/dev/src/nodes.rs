//! Runs each coordinator as a process. A coordinator that dies is reported but not restarted, so that the user can
//! watch the failover.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use crate::options::Options;
use crate::ports::Ports;
use crate::settings::{Settings, add_configuration};
use crate::watchdog::{self, Watched, describe};
use crate::{catalog, lock_file, say};

/// How long a coordinator may take to hand off its sessions and stop.
const STOP_GRACE: Duration = Duration::from_secs(15);
/// Log level of the coordinators. It is quiet, because routine log lines would bury the commands to paste.
const QUIET_LOG_LEVEL: &str = "warn,ractor=error,openraft=error,sled=error";

/// Configuration key of the port for other coordinators.
const GRPC: &str = "libra.node.grpc";

pub(crate) struct Nodes {
    all: Vec<Node>,
}

pub(crate) struct Node {
    pub(crate) id: u8,
    /// The coordinator's REST address, such as `http://127.0.0.1:8080`.
    pub(crate) url: String,
    /// The coordinator's port for Spark Connect clients.
    pub(crate) connect: u16,
    /// The coordinator's port for `libra admin` and for other coordinators.
    pub(crate) grpc: u16,
    pub(crate) data_dir: PathBuf,
    pub(crate) pid: Option<u32>,
    /// The coordinator's process; `None` once it has ended.
    process: Option<Watched>,
}

impl Nodes {
    /// Starts the coordinators without waiting until they are ready.
    ///
    /// # Errors
    /// When another program uses the gRPC port that a coordinator had at an earlier start. The coordinators of a
    /// cluster know each other by these ports, so they cannot use others.
    pub(crate) fn start(
        libra: &Path,
        options: &Options,
        settings: &Settings,
        environment: &[(&'static str, String)],
        ports: &mut Ports,
    ) -> Result<Self> {
        let data = &settings.data_dir;
        let count = options.nodes.get();
        // Clusters of different sizes have different directories.
        let directory = match count {
            1 => data.clone(),
            count => data.join(format!("{count}-nodes")),
        };
        let ports = select_ports(&directory, count, settings, ports)?;
        let mut all = Vec::new();
        for (id, own) in (1..).zip(&ports) {
            let mut command = Command::new(libra);
            command.arg("serve");
            add_configuration(&mut command, options);
            if settings.has_own_catalog && options.warehouse.is_none() {
                command.arg("--default=libra.tables.writers=cluster");
            } else if settings.has_own_catalog {
                command.arg("--default=libra.tables.writers=plugin");
            }
            if let Some(first) = ports.first().filter(|_| settings.has_user_catalog) {
                command.args(catalog::issuer_defaults(
                    data,
                    port(first, "libra.node.http"),
                ));
            }
            let mut set = |key: &str, value: String| {
                command.arg("--set").arg(format!("{key}={value}"));
            };
            for (key, port) in own {
                set(key, format!("127.0.0.1:{port}"));
            }
            let data_dir = match count {
                1 => directory.clone(),
                _ => directory.join(format!("node-{id}")),
            };
            if count > 1 {
                set("libra.node.id", id.to_string());
                set("libra.node.data-dir", data_dir.display().to_string());
                for (peer, of_peer) in (1..).zip(&ports) {
                    let address = format!("127.0.0.1:{}", port(of_peer, GRPC));
                    set(&format!("libra.cluster.peers.{peer}"), address);
                }
            }
            // Batches and launched servers need the extension of the table format too.
            for (key, value) in &settings.conf {
                if options.table_format.is_some() && key == crate::lake::EXTENSIONS_KEY {
                    set(&format!("spark.config.{key}"), value.clone());
                }
            }
            let sets_level = |setting: &std::ffi::OsString| {
                setting.to_string_lossy().starts_with("libra.log.level=")
            };
            if !options.set.iter().any(sets_level) {
                set("libra.log.level", QUIET_LOG_LEVEL.to_owned());
            }
            let environment = environment.iter();
            command.envs(environment.map(|(name, value)| (*name, value)));
            crate::lake::environment(&mut command, options);
            let mut process = watchdog::start(&command, STOP_GRACE, None, Some(&lock_file(data)))?;
            print_output(id, count, &mut process);
            all.push(Node {
                id,
                url: format!("http://127.0.0.1:{}", port(own, "libra.node.http")),
                connect: port(own, "libra.node.connect"),
                grpc: port(own, GRPC),
                data_dir,
                pid: process.pid,
                process: Some(process),
            });
        }
        Ok(Self { all })
    }

    pub(crate) fn all(&self) -> &[Node] {
        &self.all
    }

    /// Reports coordinators that have ended.
    ///
    /// # Errors
    /// When no coordinator is left. If `needed` is true, all coordinators must still run, so one that has ended is an
    /// error too.
    pub(crate) fn report_ended(&mut self, needed: bool) -> Result<()> {
        let count = self.all.len();
        let mut left = self
            .all
            .iter()
            .filter(|node| node.process.is_some())
            .count();
        for node in &mut self.all {
            let Some(process) = &mut node.process else {
                continue;
            };
            if let Some(status) = process.exit_status()? {
                node.process = None;
                left -= 1;
                let status = describe(status);
                if needed {
                    bail!("node {} exited during startup ({status})", node.id);
                }
                if left == 0 {
                    bail!("the last coordinator has ended ({status})");
                }
                say(&format!(
                    "node {} has exited ({status}); {left} of {count} are still running",
                    node.id
                ));
            }
        }
        Ok(())
    }

    /// Stops all coordinators and waits until they have ended.
    pub(crate) fn stop(mut self) {
        // Dropping alone would stop one after the other.
        let processes = self.all.iter_mut().filter_map(|node| node.process.as_mut());
        processes.for_each(Watched::request_stop);
    }
}

/// Copies the log lines of a coordinator to standard error, with the node's number if there are several.
fn print_output(id: u8, count: u8, process: &mut Watched) {
    let Some(output) = process.take_output() else {
        return;
    };
    std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            match count {
                1 => say(&line),
                _ => say(&format!("[{id}] {line}")),
            }
        }
    });
}

/// Selects consecutive ports for each coordinator, beginning with the configured ports. Returns each coordinator's
/// ports by configuration key. Coordinators know each other by their gRPC ports, so a cluster keeps the gRPC ports of
/// its first start.
fn select_ports(
    directory: &Path,
    count: u8,
    settings: &Settings,
    ports: &mut Ports,
) -> Result<Vec<BTreeMap<String, u16>>> {
    fs::create_dir_all(directory)?;
    let file = directory.join("ports");
    let text = fs::read_to_string(&file).unwrap_or_default();
    let last = text.lines().filter_map(|line| line.parse().ok());
    let last: Vec<u16> = last.filter(|_| count > 1).collect();
    for (id, port) in (1..).zip(&last) {
        ensure!(
            ports.take_exactly(*port),
            "port {port} is taken, and node {id} in {} must keep its port from the previous run; free the port, or \
             select another directory with --data-dir",
            directory.display()
        );
    }
    let mut nodes = Vec::new();
    for id in 1..=count {
        let mut own = BTreeMap::new();
        for (key, first) in &settings.ports {
            let known = last.get(usize::from(id) - 1).filter(|_| key == GRPC);
            // 0 stays 0, which selects any free port.
            let next = first.checked_sub(1);
            let next = next.map_or(0, |port| port.saturating_add(id.into()));
            let port = known.copied();
            let port = port.unwrap_or_else(|| ports.take(next, &format!("{key} of node {id}")));
            own.insert(key.clone(), port);
        }
        nodes.push(own);
    }
    let lines = nodes.iter().map(|own| port(own, GRPC).to_string());
    fs::write(file, lines.collect::<Vec<_>>().join("\n"))?;
    Ok(nodes)
}

fn port(ports: &BTreeMap<String, u16>, key: &str) -> u16 {
    ports.get(key).copied().unwrap_or_default()
}
