//! The places where users read and write: Spark servers, and an application of a session. All have the same tables, and
//! each is behind coordinators of its own. Clusters that share tables need `table-locks: files`.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use crate::harness::{
    Cluster, ClusterBuilder, Metastore, ProcessOptions, Profile, SparkBuilder, SparkServer, State,
    Submit,
};
use crate::scene::NOWHERE;

/// The session whose application all users of that place share.
const APPLICATION: &str = "writers";
/// Limit of sessions beside the application. Each client has one of its own.
const MAX_SESSIONS: usize = 20;
/// An application starts within 25 s on an idle machine with two cores.
const STARTED_WITHIN: Duration = Duration::from_secs(300);

/// What to start.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub spark_servers: u64,
    /// Number of coordinators in front of each Spark server.
    pub coordinators: u64,
    /// Also starts a Spark application for one session.
    pub has_application: bool,
    /// Whether the Spark servers have Libra's plug-in. Applications always have it.
    pub has_plugin: bool,
}

/// Coordinators and their Spark.
#[derive(Debug)]
pub struct Place {
    pub cluster: Cluster,
    /// The session of REST clients.
    pub(super) session: &'static str,
}

/// All places, and the catalog that they share.
#[derive(Debug)]
pub struct Places {
    // Dropped first: coordinators must end before Spark.
    pub all: Vec<Place>,
    /// In the order of `all`.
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
        let mut all = Vec::new();
        for server in &servers {
            let cluster = Cluster::on(&server.endpoint());
            all.push(Place {
                cluster: start_cluster(cluster, setup.coordinators).await?,
                session: "default",
            });
        }
        if setup.has_application {
            all.push(start_application(&metastore, setup.has_plugin).await?);
        }
        Ok(Self {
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
    let builder = builder.set("libra.table-locks", "files");
    // Patient timings, because Spark and the clients share the processors.
    builder.nodes(nodes).profile(Profile::Patient).start().await
}

async fn start_application(metastore: &Metastore, all_writers_use_plugin: bool) -> Result<Place> {
    let config = format!(
        r#"{{"spark.driver.memory": "1g", "spark.libra.allWritersUsePlugin": "{all_writers_use_plugin}"}}"#
    );
    let builder = metastore
        .configure_applications(Cluster::on(NOWHERE).isolated(MAX_SESSIONS))
        .set("spark.launch.config", config);
    let place = Place {
        cluster: start_cluster(builder, 1).await?,
        session: APPLICATION,
    };
    let first = Submit::sql("SELECT 1");
    let first = place
        .cluster
        .any()?
        .run(APPLICATION, &first, STARTED_WITHIN);
    let first = first.await?;
    ensure!(first.state == State::Succeeded, "{:?}", first.error);
    Ok(place)
}
