//! Runs the Python scripts that start Nessie, Spark and the coordinators themselves.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::libra::libra_binary;
use super::pyspark::pyspark;
use super::spark::build_plugin;

/// A command for a script of the directory `tests` that starts its own servers with `libra_kit.lakehouse`. Its first
/// argument is `directory`, for their files.
///
/// # Errors
/// As [`pyspark()`], or if `libra` is missing, or the plug-in cannot be built.
pub fn lakehouse_script(script: &str, directory: &Path) -> Result<Command> {
    let mut command = pyspark()?;
    command
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(script))
        .arg(directory)
        .env("LIBRA_TEST_BIN", libra_binary()?)
        .env("LIBRA_TEST_PLUGIN", build_plugin(directory)?);
    Ok(command)
}
