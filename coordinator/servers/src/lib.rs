//! The Spark servers that Libra launches itself: the elastic and the exclusive servers of its server groups.
//!
//! A server is in the registry before it is launched. Its controller is the node that looks after it: the owner of its
//! session, or the node that its record names, or else the leader. If another node becomes the controller, it can safely
//! repeat each step: the registry accepts only one driver for a server, and refuses changes that are based on an old
//! revision.
//!
//! - `controller` collects what this node observes, and carries out the next step. [`decide`] chooses the step.
//! - [`libra_launch`] talks to the cluster manager. Drivers report to [`libra_service`].
//!
//! **Invariant:** the controller uses no file, process or socket of its own, so that it can run in a simulation.

mod controller;
mod decide;

pub use controller::run;
use libra_config::{Config, DeployMode};

/// Warns if drivers run on this machine, but would end with Libra's container or service. `main_process` is the id of
/// Libra's first process.
pub fn warn_of_short_lived_drivers(config: &Config, main_process: u32) {
    // systemd sets this variable for the main process of a service.
    let is_service =
        std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|it| it == main_process.to_string());
    let has_servers = config.launches() && config.spark.launch.deploy_mode() == DeployMode::Client;
    let has_batches = config
        .batch_launch()
        .is_some_and(|it| it.runs_batches_on_coordinator());
    if (has_servers || has_batches) && (is_service || main_process == 1) {
        tracing::warn!(
            "drivers run on this machine, and would end with this container or service; for systemd, install \
             deploy/systemd/drivers.conf"
        );
    }
}
