//! The places where users read and write: fixed Spark servers, and one that Libra launches. All belong to one cluster,
//! and have the same tables.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use reqwest::Method;
use serde_json::json;

use crate::harness::{
    Cluster, ClusterBuilder, Metastore, ProcessOptions, Profile, SparkBuilder, SparkServer, State,
    Submit,
};

/// The name of the launched server's group, and of the pool that selects it.
const LAUNCHED: &str = "launched";
/// A launched server starts within 25 s on an idle machine with two cores.
const STARTED_WITHIN: Duration = Duration::from_secs(300);

/// What to start.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub spark_servers: u64,
    pub coordinators: u64,
    /// Also lets Libra launch a server.
    pub has_launched_server: bool,
    /// Whether the fixed servers have Libra's plug-in. A launched one always has it.
    pub has_plugin: bool,
}

/// A Spark server, as a client selects it.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) pool: &'static str,
    /// The address of a fixed server. Empty if the pool has only one server.
    pub(super) address: String,
}

/// All places, and the catalog that they share.
#[derive(Debug)]
pub struct Places {
    // Dropped first: coordinators must end before Spark.
    pub cluster: Cluster,
    pub(super) all: Vec<Place>,
    pub servers: Vec<SparkServer>,
    pub metastore: Metastore,
}

impl Places {
    /// Starts all processes and waits until they are ready.
    ///
    /// # Errors
    /// If one of them is not ready in time.
    pub async fn start(setup: Setup) -> Result<Self> {
        Self::start_with(setup, |spark| spark).await
    }

    /// Like [`Self::start`]. `configure` changes the options of each Spark server.
    ///
    /// # Errors
    /// If a process is not ready in time.
    pub async fn start_with(
        setup: Setup,
        configure: impl Fn(SparkBuilder) -> SparkBuilder,
    ) -> Result<Self> {
        let metastore = Metastore::start().await?;
        let servers = (0..setup.spark_servers)
            .map(|_| configure(server(&metastore, setup.has_plugin)).start());
        let servers = try_join_all(servers).await?;
        let addresses = Vec::from_iter(servers.iter().map(SparkServer::address));
        let mut builder = Cluster::on(&addresses.join(","));
        if setup.has_launched_server {
            builder = with_launched_server(builder, &metastore, setup.has_plugin);
        }
        let cluster = start_cluster(builder, setup.coordinators).await?;
        let fixed = |address| Place {
            pool: "default",
            address,
        };
        let mut all = Vec::from_iter(addresses.into_iter().map(fixed));
        if setup.has_launched_server {
            all.push(launched_place(&cluster).await?);
        }
        Ok(Self {
            cluster,
            all,
            servers,
            metastore,
        })
    }
}

fn server(metastore: &Metastore, has_plugin: bool) -> SparkBuilder {
    let spark = SparkServer::builder()
        .cores(4)
        .conf("spark.driver.memory", "2g");
    let mut spark = metastore.spark(spark);
    if !has_plugin {
        spark = spark.without_plugin();
    }
    spark
}

async fn start_cluster(builder: ClusterBuilder, nodes: u64) -> Result<Cluster> {
    let options = ProcessOptions {
        env: vec![("SPARK_LOCAL_IP".to_owned(), "127.0.0.1".to_owned())],
        quiet: true,
        ..ProcessOptions::default()
    };
    let builder = (1..=nodes).fold(builder, |builder, id| {
        builder.process_options(id, options.clone())
    });
    // Patient timings, because Spark and the clients share the processors.
    builder.nodes(nodes).profile(Profile::Patient).start().await
}

fn with_launched_server(
    builder: ClusterBuilder,
    metastore: &Metastore,
    all_writers_use_plugin: bool,
) -> ClusterBuilder {
    let config = format!(
        r#"{{"spark.driver.memory": "1g", "spark.libra.allWritersUsePlugin": "{all_writers_use_plugin}"}}"#
    );
    metastore
        .configure_exclusive_servers(builder)
        .set("spark.launch.config", config)
}

/// Creates a group of one server and its pool, and waits until that server runs statements.
async fn launched_place(cluster: &Cluster) -> Result<Place> {
    let api = cluster.any()?;
    for (collection, body) in [
        ("server-groups", json!({"min": 1, "max": 1})),
        (
            "pools",
            json!({"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "serverGroup": LAUNCHED}),
        ),
    ] {
        let request = api.request(Method::PUT, &format!("{collection}/{LAUNCHED}"));
        request.json(&body).send().await?.error_for_status()?;
    }
    let first = Submit::sql("SELECT 1").pool(LAUNCHED);
    let first = api.run("default", &first, STARTED_WITHIN).await?;
    ensure!(first.state == State::Succeeded, "{:?}", first.error);
    Ok(Place {
        pool: LAUNCHED,
        address: String::new(),
    })
}
