//! Shows that the generator finds faults: they are put into a copy of the plug-in. Users have reported the first three.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::{Check, Servers};
use crate::harness::Catalog;
use crate::report::Report;

const PLUGIN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../coordinator/spark-plugin");

/// A file of the package `org.libra.spark`, a text in it, and what replaces the text.
pub(crate) type Edit = [&'static str; 3];

/// A fault, and how to undo its fix.
struct Fault {
    name: &'static str,
    found_by: Check,
    /// The sequence that shows this fault has this text. The generator is not told.
    shown_with: &'static str,
    edits: &'static [Edit],
}

const FAULTS: [Fault; 4] = [
    Fault {
        name: "an OVERWRITE empties its table",
        found_by: Check::Writes,
        shown_with: "mapreduce.fileoutputcommitter.algorithm.version",
        edits: &[[
            "JobDirectoryCommitProtocol.java",
            "conf.setInt(FileOutputCommitter.FILEOUTPUTCOMMITTER_ALGORITHM_VERSION, 1);",
            "",
        ]],
    },
    Fault {
        name: "a cached table misses the write of another server",
        found_by: Check::Reads,
        shown_with: "cache",
        edits: &[[
            "cache/tables/RefreshStaleCacheEntries.java",
            "cache.isEmpty() || isRebuilding()",
            "cache != null || isRebuilding()",
        ]],
    },
    Fault {
        name: "a view that builds on its earlier definition has other rows after a move",
        found_by: Check::Moves,
        shown_with: "createorreplacetempview",
        edits: &[
            [
                "session/SessionCalls.java",
                "readsPredecessor |= view.equalsIgnoreCase(name);",
                "",
            ],
            [
                "session/SessionState.java",
                "objects.compare(entry.kind(), entry.name(), call.fingerprint());",
                "",
            ],
        ],
    },
    Fault {
        name: "a result key without the list of files misses the write of another program",
        found_by: Check::ResultCache,
        shown_with: "program.",
        edits: &[[
            "resultcache/TableStates.java",
            "return files;",
            "return Set.of();",
        ]],
    },
];

/// Runs each check until its first difference, at most as long as in a full run.
pub(super) async fn find_each(seed: u64, checks: &[Check], report: &mut Report) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let jar = directory.path().join("libra-spark.jar");
    build_with_edits(directory.path(), &jar, &FAULTS.map(|it| it.edits).concat())?;
    let mut servers = Servers::start("any", Some(&jar), Catalog::start(false).await?).await?;
    for fault in FAULTS.iter().filter(|it| checks.contains(&it.found_by)) {
        let (counted, count) = fault.found_by.size();
        let arguments = format!("--seed {seed} --count {count} --first-difference");
        let outcome = servers.run(fault.found_by, &arguments).await?;
        let needed = outcome.counts.get(counted).copied().unwrap_or_default();
        let mut differences = outcome.differences.iter();
        match differences.find(|it| it.to_lowercase().contains(fault.shown_with)) {
            Some(found) => report.add_note(format!(
                "found after {needed} {counted}: {}\n{found}\n",
                fault.name
            )),
            None => report.broken(format!(
                "not found: {}; but {:?}",
                fault.name, outcome.differences
            )),
        }
    }
    Ok(())
}

/// Builds a changed copy of the plug-in in `directory`.
pub(crate) fn build_with_edits(directory: &Path, jar: &Path, edits: &[Edit]) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.args([
        "-r",
        &format!("{PLUGIN}/src"),
        &format!("{PLUGIN}/build.sh"),
    ]);
    ensure!(
        copy.arg(directory).status()?.success(),
        "the plug-in was not copied"
    );
    for [file, fix, fault] in edits {
        let file = directory.join("src/main/java/org/libra/spark").join(file);
        let source = std::fs::read_to_string(&file)?;
        ensure!(
            source.contains(fix),
            "{} no longer has `{fix}`",
            file.display()
        );
        std::fs::write(&file, source.replace(fix, fault))?;
    }
    let built = Command::new("sh")
        .arg(directory.join("build.sh"))
        .arg(jar)
        .status()?;
    ensure!(built.success(), "the plug-in was not built: {built}");
    Ok(())
}
