//! The server that the scenarios test.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::Mutex;

use crate::harness::{Marker, SparkServer, until};
use crate::stub::engine::Settings;
use crate::stub::server::StubSpark;

use super::probe::Probe;

/// Maximum delay of the server's record of executions.
const RECORDED_WITHIN: Duration = Duration::from_secs(30);
/// Time limit for a restarted server to respond.
const BACK_WITHIN: Duration = Duration::from_secs(180);

/// Settings of a real server for [`super::Needs::ShortTimeouts`].
pub const SHORT_CONFS: &[(&str, &str)] = &[
    (
        "spark.connect.execute.reattachable.senderMaxStreamDuration",
        "4s",
    ),
    (
        "spark.connect.execute.reattachable.senderMaxStreamSize",
        "20m",
    ),
    ("spark.connect.execute.manager.detachedTimeout", "3s"),
    ("spark.connect.execute.manager.maintenanceInterval", "1s"),
    ("spark.connect.session.manager.defaultSessionTimeout", "12s"),
    ("spark.connect.session.manager.maintenanceInterval", "1s"),
];

/// The equivalent of [`SHORT_CONFS`] for the stub.
#[must_use]
pub fn short_settings() -> Settings {
    Settings {
        sender_max_stream_ms: 4_000,
        sender_max_stream_bytes: 20 << 20,
        detached_timeout_ms: 3_000,
        maintenance_interval_ms: 1_000,
        session_timeout_ms: 12_000,
        ..Settings::default()
    }
}

#[derive(Debug)]
enum Server {
    Stub(StubSpark),
    Own(Box<Mutex<SparkServer>>),
}

/// A server under test.
#[derive(Debug)]
pub struct Target {
    endpoint: String,
    server: Server,
}

impl Target {
    /// Tests a stub.
    #[must_use]
    pub fn stub(stub: StubSpark) -> Self {
        Self {
            endpoint: stub.endpoint(),
            server: Server::Stub(stub),
        }
    }

    /// Tests a real Spark that no other test uses.
    #[must_use]
    pub fn own(spark: SparkServer) -> Self {
        Self {
            endpoint: spark.address().replacen("sc://", "http://", 1),
            server: Server::Own(Box::new(Mutex::new(spark))),
        }
    }

    /// Address of the server, `http://host:port`.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// A new session over a new channel.
    pub(super) async fn probe(&self) -> Result<Probe> {
        Probe::at(&self.endpoint).await
    }

    /// Number of times that the statement with this marker ran, from the server's own record.
    async fn recorded(&self, marker: Marker) -> Result<usize> {
        match &self.server {
            Server::Stub(stub) => {
                Ok(stub.ledger(|ledger| ledger.count_containing(&marker.to_string())))
            }
            Server::Own(server) => server.lock().await.rest()?.executions(marker).await,
        }
    }

    /// Checks that the number of runs of the statement with this marker is in `allowed`.
    pub(super) async fn check_runs(&self, marker: Marker, allowed: &[usize]) -> Result<()> {
        // The server's record lags behind. It is complete once it has a later statement.
        let later_marker = Marker::new();
        let probe = self.probe().await?;
        let sql = format!("SELECT id FROM {}", later_marker.relation());
        let read = probe.run(&sql).await?;
        ensure!(read.is_complete(), "the fence statement failed");
        until("the record to catch up", RECORDED_WITHIN, || async {
            Ok(self.recorded(later_marker).await? > 0)
        })
        .await?;
        let counted = self.recorded(marker).await?;
        ensure!(
            allowed.contains(&counted),
            "ran {counted} times instead of {allowed:?}"
        );
        Ok(())
    }

    /// Kills the driver and waits until a new one responds.
    pub(super) async fn restart(&self) -> Result<()> {
        match &self.server {
            Server::Stub(stub) => stub.restart_driver(),
            Server::Own(server) => {
                let mut server = server.lock().await;
                server.kill()?;
                server.restart().await?;
            }
        }
        until("the server to be back", BACK_WITHIN, || async {
            let Ok(probe) = self.probe().await else {
                return Ok(false);
            };
            Ok(probe.spark_version().await.is_ok())
        })
        .await
        .context("after the restart")
    }
}
