//! The standard gRPC health service. It shows whether clients should use this node.
//!
//! **Invariant:** the status is NOT_SERVING until the node is ready, and as soon as it drains or shuts down.

use std::sync::Arc;
use std::time::Duration;

use libra_service::{ClusterService, Core};
use tokio::time::{Instant, MissedTickBehavior, interval};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

/// The service names of health checks: `""` is the whole node.
const SERVICE_NAMES: [&str; 2] = ["", "libra.admin.v1.Admin"];
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Reports NOT_SERVING. To be called before the port accepts connections.
pub async fn report_not_ready(reporter: &HealthReporter) {
    report(reporter, false).await;
}

/// Reports each change of the node's readiness, until the future is dropped. Starts with "not ready".
pub async fn serve_health(reporter: HealthReporter, core: Arc<Core>, cluster: Arc<ClusterService>) {
    let mut clock = interval(CHECK_INTERVAL);
    clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut reported = false;
    loop {
        clock.tick().await;
        let caller = core.caller(Instant::now());
        let ready = tokio::select! {
            ready = cluster.ready(&caller) => ready.is_ok(),
            () = core.drained() => false,
        };
        if ready != reported {
            report(&reporter, ready).await;
            reported = ready;
        }
    }
}

async fn report(reporter: &HealthReporter, ready: bool) {
    let status = if ready {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    };
    for name in SERVICE_NAMES {
        reporter.set_service_status(name, status).await;
    }
}
