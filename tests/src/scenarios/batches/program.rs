//! The program that the batches run. It records each of its runs, so a second run is found.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use libra_api::SubmitBatchRequest;
use tempfile::TempDir;

const SOURCE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/scenarios/batches/Once.java"
);
const SCRIPT: &str = include_str!("counts.py");
const CLASS: &str = "Once";

/// A jar and a Python file with the program, and the directory with the records of its runs.
#[derive(Debug)]
pub struct Program {
    jar: PathBuf,
    script: PathBuf,
    records: PathBuf,
    _directory: TempDir,
}

impl Program {
    /// Compiles the program.
    ///
    /// # Errors
    /// If there is no JDK.
    pub fn compile() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let (classes, records) = (
            directory.path().join("classes"),
            directory.path().join("records"),
        );
        let jar = directory.path().join("once.jar");
        fs::create_dir_all(&records)?;
        let script = directory.path().join("counts.py");
        fs::write(&script, SCRIPT)?;
        run(Command::new("javac")
            .args(["--release", "17", "-d"])
            .arg(&classes)
            .arg(SOURCE))?;
        run(Command::new("jar")
            .args(["--create", "--file"])
            .arg(&jar)
            .arg("-C")
            .arg(&classes)
            .arg("."))?;
        Ok(Self {
            jar,
            script,
            records,
            _directory: directory,
        })
    }

    /// A batch that runs the program once. `name` must be new.
    #[must_use]
    pub fn batch(&self, name: &str, lines: u64, run_ms: u64) -> SubmitBatchRequest {
        SubmitBatchRequest {
            file: self.jar.display().to_string(),
            class_name: Some(CLASS.to_owned()),
            args: vec![
                self.records.display().to_string(),
                name.to_owned(),
                lines.to_string(),
                run_ms.to_string(),
            ],
            ..SubmitBatchRequest::default()
        }
    }

    /// Like [`Program::batch`], but the program has a SparkContext and executors.
    #[must_use]
    pub fn batch_with_context(&self, name: &str, lines: u64, run_ms: u64) -> SubmitBatchRequest {
        SubmitBatchRequest {
            file: self.script.display().to_string(),
            class_name: None,
            ..self.batch(name, lines, run_ms)
        }
    }

    /// How often the program has run, by the name of the batch.
    ///
    /// # Errors
    /// If the records cannot be read.
    pub fn runs(&self) -> Result<BTreeMap<String, u64>> {
        let count =
            |path: &Path| -> Result<u64> { Ok(fs::read_to_string(path)?.lines().count() as u64) };
        let mut runs = BTreeMap::new();
        for record in fs::read_dir(&self.records)? {
            let record = record?;
            let name = record.file_name().to_string_lossy().into_owned();
            runs.insert(name, count(&record.path())?);
        }
        Ok(runs)
    }
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output();
    let output = output.with_context(|| format!("{command:?} needs a JDK"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {errors}");
    Ok(())
}

/// The first of the program's lines that the log lacks; `None` if the log is complete.
#[must_use]
pub fn missing_line(log: &str, name: &str, lines: u64) -> Option<String> {
    let mut written = log.lines();
    (1..=lines)
        .map(|line| format!("line {line} of {name}"))
        .find(|line| !written.any(|it| it == line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_missing_and_reordered_lines_in_a_log() {
        let log = "WARNING: x\nline 1 of a\nline 2 of a\n";
        assert_eq!(missing_line(log, "a", 2), None);
        assert_eq!(missing_line(log, "a", 3).as_deref(), Some("line 3 of a"));
        let turned = "line 2 of a\nline 1 of a\n";
        assert_eq!(missing_line(turned, "a", 2).as_deref(), Some("line 2 of a"));
    }
}
