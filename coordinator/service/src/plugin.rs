//! Builds Libra's plug-in for Spark from the plug-in's sources, which this binary contains.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use libra_config::Config;
use tokio::process::Command;
use xxhash_rust::xxh3::xxh3_64;

const BUILD: &str = include_str!("../../spark-plugin/build.sh");
const SOURCES: &[(&str, &str)] = &include!("../../spark-plugin/sources.rs");

/// URL path under which the REST port offers the plug-in's jar.
pub const JAR_PATH: &str = "/spark/libra-spark-pools.jar";
/// Path of the plug-in's jar in the container images.
const IMAGE_JAR: &str = "/opt/libra/libra-spark-pools.jar";

/// Returns the folder for the output of drivers and for the plug-in's jar.
pub fn folder(config: &Config) -> PathBuf {
    config.node.data_dir.join("applications")
}

/// Returns the path of the plug-in's jar for the Spark installation in `spark_home`. The file may not exist yet:
/// [`build`] creates it.
pub fn path(folder: &Path, spark_home: &Path) -> PathBuf {
    let in_image = Path::new(IMAGE_JAR);
    if in_image.is_file() {
        return in_image.to_owned();
    }
    let sources: String = SOURCES.iter().map(|(_, text)| *text).collect();
    // Uses the real path, because `/opt/spark` is often a symbolic link, which points to another version after an
    // upgrade.
    let home = spark_home.canonicalize();
    let home = home.unwrap_or_else(|_| spark_home.to_owned());
    let hash = xxh3_64(format!("{sources}{}", home.display()).as_bytes());
    folder.join(format!("libra-spark-pools-{hash:016x}.jar"))
}

/// Builds the plug-in's jar if it does not exist yet, and returns its path.
///
/// # Errors
/// A message for users. The most frequent reason is a missing JDK.
pub async fn build(folder: &Path, spark_home: &Path) -> Result<PathBuf, String> {
    let jar = path(folder, spark_home);
    if jar.is_file() {
        return Ok(jar);
    }
    let work = write_sources(folder).map_err(|error| error.to_string())?;
    let mut command = Command::new("sh");
    command
        .arg(work.path().join("build.sh"))
        .arg(&jar)
        .env("SPARK_HOME", spark_home)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = command.output().await.map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(jar);
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(format!(
        "cannot build libra-spark-pools.jar, which needs a JDK and the Spark of spark.launch.spark-home: {said}; or build it \
         with coordinator/spark-plugin/build.sh and name it in spark.launch.jar"
    ))
}

fn write_sources(folder: &Path) -> std::io::Result<tempfile::TempDir> {
    let work = tempfile::Builder::new()
        .prefix("build-")
        .tempdir_in(folder)?;
    fs::write(work.path().join("build.sh"), BUILD)?;
    for (name, text) in SOURCES {
        let file = work.path().join(name);
        fs::create_dir_all(file.parent().unwrap_or(folder))?;
        fs::write(file, text)?;
    }
    Ok(work)
}
