//! Runs Java programs with an unmodified JDBC driver for HiveServer2.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use super::variables::required;

/// A driver for addresses that begin with `jdbc:hive2:`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HiveDriver {
    /// The one in Spark's directory.
    Hive2,
    Hive4,
}

impl HiveDriver {
    /// Its class path. Maven downloads a jar once.
    ///
    /// # Errors
    /// If `SPARK_HOME` is not set, or the download fails.
    pub fn class_path(self) -> Result<String> {
        let spark = format!("{}/jars/*", required("SPARK_HOME")?);
        let artifact = match self {
            Self::Hive2 => return Ok(spark),
            Self::Hive4 => "org.apache.hive:hive-jdbc:4.1.0:jar:standalone",
        };
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/jar.sh");
        let found = Command::new(script)
            .arg(artifact)
            .stderr(Stdio::inherit())
            .output()?;
        ensure!(found.status.success(), "{artifact} was not downloaded");
        // Spark's jars have the logging that the drivers need.
        Ok(format!(
            "{}:{spark}",
            String::from_utf8(found.stdout)?.trim()
        ))
    }

    /// A command that runs a Java source file of the directory `tests`.
    ///
    /// # Errors
    /// As [`Self::class_path`].
    pub fn java(self, source: &str) -> Result<Command> {
        let mut command = Command::new("java");
        command.args(["-cp", &self.class_path()?]);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(source));
        Ok(command)
    }
}
