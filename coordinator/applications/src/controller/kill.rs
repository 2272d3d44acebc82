//! Makes the cluster manager kill drivers.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use libra_config::{Config, Launch};
use tempfile::NamedTempFile;
use tokio::process::Command;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::command::{self, properties};
use crate::decide::KILL_TIMEOUT;
use crate::{attempt, manager, spark_log};

/// Minimum time between two attempts to kill the same driver.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// The attempts to kill one driver.
#[derive(Default)]
pub(super) struct Killing {
    last_start: Option<Instant>,
    task: Option<AbortOnDropHandle<bool>>,
}

impl Killing {
    /// Starts the next attempt to kill the driver, unless the previous attempt still runs or began less than
    /// [`RETRY_INTERVAL`] ago. Returns true when the driver is gone.
    pub(super) async fn has_killed(&mut self, config: &Config, submission: String) -> bool {
        match self.task.take() {
            Some(task) if task.is_finished() => return task.await.unwrap_or(false),
            Some(task) => self.task = Some(task),
            None if self
                .last_start
                .is_none_or(|start| start.elapsed() > RETRY_INTERVAL) =>
            {
                let task = tokio::spawn(kill(config.spark.launch.clone(), submission));
                self.task = Some(AbortOnDropHandle::new(task));
                self.last_start = Some(Instant::now());
            }
            None => {}
        }
        false
    }
}

/// Runs the command that kills a driver. Returns true if the driver is gone.
async fn kill(launch: Launch, submission: String) -> bool {
    let manager = manager::of(&launch);
    let settings = NamedTempFile::new().and_then(|mut file| {
        file.write_all(properties(&manager.kill_conf(&launch)).as_bytes())?;
        Ok(file)
    });
    let settings = match settings {
        Ok(settings) => settings,
        Err(error) => {
            tracing::warn!(submission, %error, "cannot write the settings that end a driver");
            return false;
        }
    };
    let command = command::kill(&launch, &submission, settings.path());
    let Some((program, arguments)) = command.split_first() else {
        return true;
    };
    let home = &launch.spark_home;
    let program = if program.contains('/') {
        home.join(program)
    } else {
        PathBuf::from(program)
    };
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_clear()
        .envs(attempt::inherited_environment())
        .env("SPARK_HOME", home)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    match timeout(KILL_TIMEOUT, command.output()).await {
        Ok(Ok(output)) => {
            let said = spark_log::reason(&String::from_utf8_lossy(&output.stderr));
            tracing::info!(submission, status = %output.status, said, "asked the cluster manager to end a driver");
            manager.is_gone(output.status.success(), &said)
        }
        Ok(Err(error)) => {
            tracing::warn!(submission, %error, "cannot ask the cluster manager to end a driver");
            false
        }
        Err(_) => false,
    }
}
