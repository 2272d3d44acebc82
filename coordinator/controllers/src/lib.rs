//! Launches, watches and ends the drivers of Spark servers and of batches.
//!
//! `launches` has the steps that are the same for all drivers. [`servers`] and [`batches`] decide when to take them: a
//! lost server is replaced, but a batch runs at most once, unless it asks for restarts.
//! [`libra_launch`] talks to the cluster manager, and drivers
//! report to [`libra_service`].
//!
//! **Invariant:** this crate uses no file, process or socket of its own, so that it can run in a simulation.

pub mod batches;
mod launches;
pub mod servers;

use libra_config::{Config, DeployMode};

/// Warns if drivers run on this machine, but would end with Libra's container or service. `main_process` is the id of
/// Libra's first process.
pub fn warn_of_short_lived_drivers(config: &Config, main_process: u32) {
    // systemd sets this variable for the main process of a service.
    let is_service =
        std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|it| it == main_process.to_string());
    let mut launches = config.spark.server_launches();
    let has_servers =
        config.launches() && launches.any(|it| it.deploy_mode() == DeployMode::Client);
    let has_batches = config
        .batch_launch()
        .is_some_and(|it| it.runs_batches_on_coordinator());
    if (has_servers || has_batches) && (is_service || main_process == 1) {
        tracing::warn!(
            "Spark drivers run on this machine and will be killed when Libra's container or service stops; to prevent \
             this with systemd, install deploy/systemd/drivers.conf"
        );
    }
}
