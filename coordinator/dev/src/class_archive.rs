//! Lets Spark start faster, with an archive of its classes. `deploy/spark/class_archive.py` does the work.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::install::cache_directory;
use crate::programs::Pyspark;
use crate::say;
use crate::watchdog::{self, Watched};

const SCRIPT: &str = include_str!("../../../deploy/spark/class_archive.py");
const ARCHIVE: &str = "spark.jsa";
/// Lets the user's statements come first. Linux may share the processor by session, and then `nice` alone does nothing.
const LOW_PRIORITY: &str = r#"echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 "$@""#;
const WITHOUT: &str = "Spark starts more slowly, without a class archive";

/// An archive that the cache lacks. Dropping it ends the work on it at once.
pub(crate) struct MissingArchive {
    command: Command,
    log: PathBuf,
    process: Option<Watched>,
}

/// Gives `pyspark` the Java that uses the archive as soon as it exists. Spark also runs without it, so a failure is
/// only reported. `data` is the data directory.
pub(crate) fn prepare(pyspark: &mut Pyspark, plugin: &Path, data: &Path) -> Option<MissingArchive> {
    let cache = cache_directory().ok()?;
    let arguments = [
        Path::new("-I"),
        Path::new("-c"),
        Path::new(SCRIPT),
        &pyspark.home,
        plugin,
        &cache,
    ];
    let home = java_home(&arguments)
        .inspect_err(|error| say(&format!("{WITHOUT}: {error:#}")))
        .ok()?;
    let is_missing = !home.join(ARCHIVE).exists();
    pyspark.java_home = Some(home);
    let mut command = Command::new("sh");
    command
        .args(["-c", LOW_PRIORITY, "sh", "python3"])
        .args(arguments);
    is_missing.then(|| MissingArchive {
        command,
        log: data.join("class-archive.log"),
        process: None,
    })
}

fn java_home(arguments: &[&Path]) -> Result<PathBuf> {
    let output = Command::new("python3")
        .args(arguments)
        .arg("--home-only")
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}

impl MissingArchive {
    /// Makes the archive in the background. Does not wait: call it until it returns true. A failure is only reported.
    pub(crate) fn make(&mut self) -> bool {
        self.try_make().unwrap_or_else(|error| {
            say(&format!("{WITHOUT}: {error:#}"));
            true
        })
    }

    fn try_make(&mut self) -> Result<bool> {
        let Some(process) = &mut self.process else {
            File::create(&self.log)?;
            self.process = Some(watchdog::start(
                &self.command,
                Duration::ZERO,
                Some(&self.log),
                None,
            )?);
            return Ok(false);
        };
        let Some(status) = process.exit_status()? else {
            return Ok(false);
        };
        ensure!(status.success(), "see {}", self.log.display());
        say("cached a JVM class archive: Spark will start faster next time");
        Ok(true)
    }
}
