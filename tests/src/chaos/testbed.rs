//! The cluster under test: its nodes, their environment, and the Spark server behind them.
//!
//! **Invariant:** each fault gets its own testbed. Dropping it ends every process.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail};

use super::Fault;
use super::options::Options;
use super::place::Place;
use super::place::ground::Ground;
use super::place::hosts::Hosts;
use super::spark_history::SparkHistory;
use crate::evidence::Share;
use crate::harness::{Cluster, SharedSpark, SparkRest, Timings, built_binary};
use crate::stub::engine::Settings;
use crate::stub::process::StubProcess;

/// Number of probed sessions for each node.
const PROBED_PER_NODE: u64 = 2;
/// Session limit of the cluster.
const MAX_SESSIONS: usize = 40;
/// Default number of slots.
const DEFAULT_SLOTS: usize = 24;
/// Fewer slots than clients, so that statements are queued and probed at each crash.
const CRASH_SLOTS: usize = 5;
/// Number of slots when pools are tested: few enough to keep them all busy.
const POOL_TEST_SLOTS: usize = 10;
/// Pools of the example in the guide, each with its share of [`POOL_TEST_SLOTS`].
const POOL_SHARES: [(&str, u64); 3] = [
    ("low-priority", 2),
    ("interactive", 3),
    ("high-priority", 5),
];

/// The Spark server behind the cluster.
#[derive(Debug)]
enum SparkBackend {
    Stub(Arc<StubProcess>),
    Spark(SharedSpark),
}

/// The cluster under test, with its environment.
#[derive(Debug)]
pub(super) struct Testbed {
    // Dropped first: nodes must end before their environment goes away.
    pub(super) cluster: Cluster,
    pub(super) ground: Ground,
    backend: SparkBackend,
    pub(super) sessions: Vec<String>,
    pub(super) slots: usize,
    pub(super) shares: Vec<Share>,
}

impl Testbed {
    /// Starts everything and waits until all nodes are ready.
    ///
    /// # Errors
    /// If something does not start.
    pub(super) async fn start(fault: Fault, options: &Options, place: &Place) -> Result<Self> {
        let backend = SparkBackend::start(options, place).await?;
        let nodes = if fault == Fault::FailPoints {
            1
        } else {
            options.nodes
        };
        let pools = fault == Fault::Pools;
        let slots = match options.slots {
            _ if pools => POOL_TEST_SLOTS,
            Some(slots) => usize::try_from(slots)?,
            None if matches!(fault, Fault::FailPoints | Fault::SparkKill) => CRASH_SLOTS,
            None => DEFAULT_SLOTS,
        };
        let mut ground = Ground::new(fault, options, place)?;
        let mut builder = Cluster::on(backend.address())
            .timings(Timings::Production)
            .nodes(nodes)
            .isolated(MAX_SESSIONS)
            .set("libra.scheduler.slots", slots);
        if fault == Fault::Membership {
            // A removed node takes its replicas of results with it, and the next node is removed soon
            // after.
            builder = builder.set("libra.results.replicas", 3);
        }
        if *place != Place::Namespaces {
            builder = builder.proxied();
        }
        for id in 1..=nodes {
            builder = builder.process_options(id, ground.process_options(id).await?);
        }
        let cluster = builder.start().await?;
        let sessions = (1..=nodes * PROBED_PER_NODE).map(|n| format!("probe-{n}"));
        Ok(Self {
            cluster,
            ground,
            backend,
            sessions: sessions.collect(),
            slots,
            shares: if pools { shares() } else { Vec::new() },
        })
    }

    /// Returns the stub.
    ///
    /// # Errors
    /// If the cluster uses a real Spark.
    pub(super) fn stub(&self) -> Result<&Arc<StubProcess>> {
        match &self.backend {
            SparkBackend::Stub(stub) => Ok(stub),
            SparkBackend::Spark(_) => bail!("there is no stub"),
        }
    }

    /// Returns the record of what Spark ran.
    pub(super) fn spark_history(&self) -> SparkHistory {
        match &self.backend {
            SparkBackend::Stub(stub) => SparkHistory::Stub(Arc::clone(stub)),
            SparkBackend::Spark(spark) => SparkHistory::Spark {
                rest: spark.rest.clone(),
                known: BTreeMap::new(),
            },
        }
    }

    /// Returns the stub's port.
    ///
    /// # Errors
    /// If the cluster uses a real Spark.
    pub(super) fn spark_port(&self) -> Result<u16> {
        let address = self.stub()?.connection_string();
        let (_, port) = address.rsplit_once(':').context("no port")?;
        Ok(port.parse()?)
    }

    /// Ends all nodes.
    pub(super) async fn end(mut self) {
        for id in self.cluster.running() {
            // The node may have ended already.
            let _ = self.cluster.kill9(id);
        }
        if let Some(disks) = &self.ground.disks {
            disks.close().await;
        }
    }
}

impl SparkBackend {
    async fn start(options: &Options, place: &Place) -> Result<Self> {
        if let (Some(address), Some(ui)) = (&options.spark, &options.spark_ui) {
            return Ok(Self::Spark(SharedSpark {
                ui: ui.clone(),
                address: address.clone(),
                rest: SparkRest::new(ui)?,
            }));
        }
        let listen = match place {
            Place::Namespaces => format!("{}:0", Hosts::here()),
            Place::Loopback(_) => "127.0.0.1:0".to_owned(),
        };
        let binary = built_binary("stub-spark")?;
        let settings = Settings {
            keeps_state: true,
            ..Settings::default()
        };
        let stub = StubProcess::start_at(&binary, &settings, &listen).await?;
        Ok(Self::Stub(Arc::new(stub)))
    }

    fn address(&self) -> &str {
        match self {
            Self::Stub(stub) => stub.connection_string(),
            Self::Spark(spark) => &spark.address,
        }
    }
}

fn shares() -> Vec<Share> {
    let shares = POOL_SHARES.iter().map(|(pool, slots)| Share {
        pool: (*pool).to_owned(),
        slots: *slots,
    });
    shares.collect()
}
