//! Drivers that run on the machine of the leader. Like the drivers of applications, they continue when the coordinator
//! ends.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use async_trait::async_trait;
use libra_applications::{inherited_environment, kill_driver};
use libra_config::Launch;
use libra_config::data_folder::original_umask;
use percent_encoding::percent_decode_str;
use tokio::process::Command;

use super::{CLASS, DriverState, JAVA_OPTIONS, LaunchSpec, SubmitError, Target};

/// A submission id is this word, the process id, and [`machine`].
const PROCESS: &str = "process";

pub(super) struct Local {
    spark_home: PathBuf,
    /// The parent of the drivers' folders. Each driver deletes its own folder when it ends.
    folder: PathBuf,
}

impl Local {
    pub(super) fn new(launch: &Launch, folder: &Path) -> Self {
        remove_leftovers(folder);
        Self {
            spark_home: launch.spark_home.clone(),
            folder: folder.to_owned(),
        }
    }

    fn start(&self, spec: &LaunchSpec) -> io::Result<Option<u32>> {
        fs::create_dir_all(&self.folder)?;
        // A repeated submission gets another folder.
        let name = format!("{}.{}.", spec.batch, spec.attempt);
        let folder = tempfile::Builder::new()
            .prefix(&name)
            .tempdir_in(&self.folder)?
            .keep();
        let output = File::create(folder.join("driver.out"))?;
        // The driver has a working directory of its own, so relative paths would be wrong.
        let jar = spec.jar.strip_prefix("file:").unwrap_or(&spec.jar);
        let jar = percent_decode_str(jar).decode_utf8_lossy();
        let jar = std::path::absolute(&*jar)?;
        let java = std::env::var_os("JAVA_HOME").map(|home| PathBuf::from(home).join("bin/java"));
        let class_path = format!("{}:{}/jars/*", jar.display(), self.spark_home.display());
        let script = format!("umask {}\nexec \"$@\"", original_umask());
        let mut command = Command::new("sh");
        command
            .args(["-c", &script, "libra"])
            .arg(java.unwrap_or_else(|| "java".into()))
            .args(JAVA_OPTIONS)
            .args(["-cp", &class_path, CLASS])
            .args(spec.arguments())
            .current_dir(folder)
            .env_clear()
            .envs(inherited_environment())
            .env("SPARK_HOME", &self.spark_home)
            .envs(&spec.environment)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            // Signals for the coordinator, such as Ctrl-C, must not reach the driver.
            .process_group(0);
        Ok(command.spawn()?.id())
    }
}

#[async_trait]
impl Target for Local {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        let process = self.start(spec).map_err(|error| {
            SubmitError::Refused(format!("cannot start the driver on this machine: {error}"))
        })?;
        let process = process.unwrap_or_default();
        Ok(format!("{PROCESS} {process} {}", machine()))
    }

    async fn state(&self, submission: &str) -> Option<DriverState> {
        let Some(process) = process_id(submission) else {
            return Some(DriverState::OutOfSight);
        };
        let command = fs::read(format!("/proc/{process}/cmdline")).unwrap_or_default();
        // Another process may have this id by now.
        let is_driver = String::from_utf8_lossy(&command).contains(CLASS);
        Some(if is_driver {
            DriverState::Running
        } else {
            DriverState::Ended("the driver's process has ended".to_owned())
        })
    }

    async fn kill(&self, submission: &str) {
        if let Some(process) = process_id(submission) {
            kill_driver(process, CLASS);
        }
    }
}

/// Removes the folders that killed drivers have left. A folder stays if a process uses it as its working directory.
fn remove_leftovers(folder: &Path) {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let in_use: Vec<PathBuf> = entries(Path::new("/proc"))
        .filter_map(|process| fs::read_link(process.path().join("cwd")).ok())
        .collect();
    for entry in entries(folder) {
        let path = entry.path().canonicalize().unwrap_or_default();
        if !in_use.iter().any(|used| used.starts_with(&path))
            && let Err(error) = fs::remove_dir_all(&path)
        {
            tracing::warn!(%error, folder = %path.display(), "cannot remove the folder of a driver");
        }
    }
}

/// The process id in a submission id; `None` if the driver runs on another machine, or this machine has restarted.
fn process_id(submission: &str) -> Option<u32> {
    let rest = submission.strip_prefix(PROCESS)?.trim_start();
    let (process, on) = rest.split_once(' ')?;
    (on == machine()).then(|| process.parse().ok())?
}

/// An id of this machine that changes with each reboot.
fn machine() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_folders_without_a_driver_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        let [used, unused] = ["used", "unused"].map(|name| folder.path().join(name));
        fs::create_dir_all(used.join("program")).unwrap();
        fs::create_dir_all(&unused).unwrap();
        let mut driver = std::process::Command::new("sleep")
            .arg("60")
            .current_dir(used.join("program"))
            .spawn()
            .unwrap();
        remove_leftovers(folder.path());
        driver.kill().unwrap();
        driver.wait().unwrap();
        assert!(used.exists() && !unused.exists());
    }

    #[test]
    fn a_process_is_only_known_on_its_own_machine() {
        assert_eq!(process_id(&format!("process 17 {}", machine())), Some(17));
        assert_eq!(process_id("process 17 another"), None);
        assert_eq!(process_id("driver-2026-0000"), None);
    }
}
