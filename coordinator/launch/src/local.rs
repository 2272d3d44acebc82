//! Drivers on the machine of a coordinator: with `local[*]`, `local-cluster[…]` or deploy mode `client`. They continue
//! when the coordinator ends.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use percent_encoding::percent_decode_str;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::host::{Driver, Host, has_argument};
use crate::processes::{entries, members_of};
use crate::programs::{EXEC_SCRIPT, command};
use crate::{
    BATCH_CLASS, BATCH_JAVA_OPTIONS, DriverState, LaunchSpec, Launcher, Program, SubmitError,
    spark_log,
};

/// A submission id is this text, the process id and the machine.
const PROCESS: &str = "process ";

/// Whether a driver runs on the machine of the node that has launched it. Then only that node can see and kill it.
pub fn runs_on_coordinator(submission: &str) -> bool {
    submission.starts_with(PROCESS)
}

pub(super) struct Local {
    host: Arc<Host>,
}

impl Local {
    pub(super) fn new(host: Arc<Host>) -> Self {
        if host.program == Program::Batch {
            remove_leftovers(&host.batch_directory);
        }
        Self { host }
    }

    fn start(&self, driver: &Driver) -> io::Result<String> {
        let process = match driver.program {
            Program::Server => self.host.start_spark_submit(driver)?,
            Program::Batch => self.start_batch(driver)?,
        };
        Ok(format!("{PROCESS}{process} {}", self.host.machine))
    }

    /// The process id in a submission id; `None` if the driver runs on another machine, or this machine has restarted.
    fn process_id(&self, submission: &str) -> Option<i32> {
        let (process, machine) = submission.strip_prefix(PROCESS)?.split_once(' ')?;
        self.host
            .machine
            .sees(machine)
            .then(|| process.parse().ok())?
    }

    fn start_batch(&self, driver: &Driver) -> io::Result<u32> {
        fs::create_dir_all(&self.host.batch_directory)?;
        // A repeated submission gets another directory.
        let name = format!("{}.{}.", driver.spec.id, driver.spec.attempt);
        let directory = tempfile::TempDir::with_prefix_in(name, &self.host.batch_directory)?.keep();
        let output = File::create(directory.join("driver.out"))?;
        // The driver has a working directory of its own, so relative paths would be wrong.
        let jar = driver
            .jar
            .trim_start_matches("file:")
            .trim_start_matches("local:");
        let jar = percent_decode_str(jar).decode_utf8_lossy();
        let jar = std::path::absolute(&*jar)?;
        let java = std::env::var_os("JAVA_HOME").map(|home| PathBuf::from(home).join("bin/java"));
        let class_path = format!(
            "{}:{}/jars/*",
            jar.display(),
            self.host.launch.spark_home.display()
        );
        let mut command = command(&self.host.launch, EXEC_SCRIPT);
        command
            .arg(java.unwrap_or_else(|| "java".into()))
            .args(BATCH_JAVA_OPTIONS)
            .args(["-cp", &class_path, BATCH_CLASS])
            .args(&driver.arguments)
            .current_dir(directory)
            .envs(&driver.environment)
            .stdout(output.try_clone()?)
            .stderr(output);
        Ok(command.spawn()?.id().unwrap_or_default())
    }
}

#[async_trait]
impl Launcher for Local {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        self.start(&self.host.driver(spec).await?).map_err(|error| {
            SubmitError::Refused(format!("cannot start the driver on this machine: {error}"))
        })
    }

    async fn state(&self, id: &str, submission: &str) -> Option<DriverState> {
        let Some(process) = self.process_id(submission) else {
            return Some(DriverState::OutOfSight);
        };
        let reason = || spark_log::reason(&self.host.output(id));
        Some(
            match self.host.exit_status(id).map(|status| status.code()) {
                Some(Some(1..128)) => DriverState::Failed(reason()),
                Some(_) => DriverState::Ended(reason()),
                None if self.host.has_spark_submit(id) || is_driver(process, id) => {
                    DriverState::Running
                }
                None => DriverState::Ended("the driver's process has ended".to_owned()),
            },
        )
    }

    async fn termination_evidence(&self, id: &str, submission: &str) -> Option<String> {
        if self
            .host
            .machine
            .has_rebooted_since(submission.rsplit(' ').next()?)
        {
            return Some("its machine has restarted".to_owned());
        }
        let process = self.process_id(submission)?;
        let members = tokio::task::spawn_blocking(move || members_of(process))
            .await
            .ok()?;
        let has_ended = match (self.host.program, members) {
            // The program, and a process that replaces the driver, are in the driver's process group.
            (Program::Batch, members) => members?.is_empty(),
            (Program::Server, Some(all)) => !all.iter().any(|it| it.ends_with(process.to_string())),
            (Program::Server, None) => self.host.exit_status(id).is_some(),
        };
        has_ended.then(|| format!("process {process} has ended"))
    }

    async fn kill(&self, id: &str, submission: &str) -> bool {
        let process = self
            .process_id(submission)
            .filter(|process| is_driver(*process, id));
        let process = process.and_then(Pid::from_raw);
        process.is_none_or(|process| kill_process_group(process, Signal::KILL).is_err())
    }

    async fn maintain(&self) {
        self.host.maintain().await;
    }
}

/// Whether the process is the driver of this server or batch. Another process may have the driver's id by now.
fn is_driver(process: i32, id: &str) -> bool {
    has_argument(Path::new(&format!("/proc/{process}")), id)
}

/// Removes the directories that killed drivers have left. A directory stays if a process uses it as its working directory.
fn remove_leftovers(directory: &Path) {
    let in_use: Vec<PathBuf> = entries(Path::new("/proc"))
        .filter_map(|process| fs::read_link(process.join("cwd")).ok())
        .collect();
    for entry in entries(directory) {
        let path = entry.canonicalize().unwrap_or_default();
        if !in_use.iter().any(|used| used.starts_with(&path))
            && let Err(error) = fs::remove_dir_all(&path)
        {
            tracing::warn!(%error, directory = %path.display(), "cannot remove the directory of a driver");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_without_a_driver_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let [used, unused] = ["used", "unused"].map(|name| directory.path().join(name));
        fs::create_dir_all(used.join("program")).unwrap();
        fs::create_dir_all(&unused).unwrap();
        let mut driver = std::process::Command::new("sleep")
            .arg("60")
            .current_dir(used.join("program"))
            .spawn()
            .unwrap();
        remove_leftovers(directory.path());
        driver.kill().unwrap();
        driver.wait().unwrap();
        assert!(used.exists() && !unused.exists());
    }

    #[tokio::test]
    async fn termination_is_not_confirmed_while_a_program_outlives_its_driver() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = libra_config::Config::default();
        config.node.data_dir = directory.path().to_owned();
        let local = Local::new(Host::new(
            &config,
            &config.spark.launch,
            Program::Batch,
            None,
        ));
        let mut command = command(&local.host.launch, "exec 3<&0; read -r _ <&3 &");
        let mut driver = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
        let (process, input) = (driver.id().unwrap(), driver.stdin.take());
        driver.wait().await.unwrap();
        let here = format!("process {process} {}", local.host.machine);
        assert_eq!(local.termination_evidence("batch-1", &here).await, None);
        drop(input);
        while local.termination_evidence("batch-1", &here).await.is_none() {
            tokio::task::yield_now().await;
        }
        let elsewhere = format!("process {process} a-b-c");
        assert_eq!(
            local.termination_evidence("batch-1", &elsewhere).await,
            None
        );
    }
}
