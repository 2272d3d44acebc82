//! Spark applications that Libra launches itself: one for each ISOLATED session, if `spark.launch.master` is set.
//!
//! An application is in the registry before it is launched. Its controller is the node that looks after it: the owner
//! of the session, or the leader while the application has no session. If another node becomes the controller, it can
//! safely repeat each step: the registry accepts only one driver for an application, and refuses changes that are based
//! on an old revision.
//!
//! - `controller` collects what this node observes, and carries out the next step. [`decide`] chooses the step.
//! - `manager` has one file for each cluster manager.
//! - [`command`] has the command lines and settings, [`attempt`] runs spark-submit, [`spark_log`] reads its output.
//! - The functions that this crate exports launch the drivers of batches too, in `libra-batches`.
//! - [`plugin_jar`] finds or builds the plug-in that drivers need. Drivers report to [`libra_service`].

mod attempt;
mod command;
mod controller;
mod decide;
mod manager;
mod plugin;
mod spark_log;

use libra_config::{Config, DeployMode};

pub use attempt::{inherited_environment, kill_driver};
pub use command::{driver_environment, jar};
pub use controller::{certificates, new_secret, run};
pub use plugin::plugin_jar;

/// Warns if drivers run on this machine, but would end with Libra's container or service. `main_process` is the id of
/// Libra's first process.
pub fn warn_of_short_lived_drivers(config: &Config, main_process: u32) {
    // systemd sets this variable for the main process of a service.
    let is_service =
        std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|it| it == main_process.to_string());
    let has_applications =
        config.launches() && config.spark.launch.deploy_mode() == DeployMode::Client;
    let has_batches = config
        .batch_launch()
        .is_some_and(|it| it.runs_batches_on_coordinator());
    if (has_applications || has_batches) && (is_service || main_process == 1) {
        tracing::warn!(
            "drivers run on this machine, and would end with this container or service; for systemd, install \
             deploy/systemd/drivers.conf"
        );
    }
}
