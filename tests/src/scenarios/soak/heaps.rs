//! Measures the heaps of a Spark server after a full collection, and checks that Libra does not let them grow.
//!
//! Resident memory cannot show that, because a JVM grows towards its heap limit by design.

use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use super::resources::{CHECKED_FROM_MINUTES, MAX_GROWTH, compared_quarters};
use crate::figures::median;
use crate::harness::sleep_for;
use crate::report::Report;

const JVMS: [&str; 2] = ["driver", "executor"];
const FILE: &str = "heaps.json";
const INTERVAL: Duration = Duration::from_secs(170);
/// The time for Spark's cleaner and for finalizers, which release more objects after a collection.
const CLEANING: Duration = Duration::from_secs(3);
const JCMD_WITHIN: Duration = Duration::from_secs(100);
/// With fewer samples in a quarter, running queries could decide its median.
const MIN_SAMPLES: usize = 5;

/// The measurements of one run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Heaps {
    /// The planned length of the run.
    pub(super) length: Duration,
    /// The minute of each sample, and the megabytes of each of the [`JVMS`].
    samples: Vec<(f64, [f64; 2])>,
    errors: Vec<String>,
}

impl Heaps {
    pub(super) fn new(length: Duration) -> Self {
        Self {
            length,
            ..Self::default()
        }
    }

    /// Reads the measurements in the report of an earlier run.
    pub(super) fn load(directory: &Path) -> Result<Self> {
        let file = directory.join(FILE);
        let json = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        Ok(serde_json::from_slice(&json)?)
    }

    /// Measures the [`JVMS`] with these ids while `work` runs. Keeps the samples and their class histograms in `directory`.
    pub(super) async fn measure_during(
        &mut self,
        pids: [u32; 2],
        directory: &Path,
        work: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        fs::create_dir_all(directory.join("histograms"))?;
        // Without a working `jcmd`, the run should end now, and not after hours.
        self.sample(0.0, pids, directory).await?;
        tokio::select! {
            outcome = work => outcome,
            never = self.keep_sampling(pids, directory) => match never {},
        }
    }

    async fn keep_sampling(&mut self, pids: [u32; 2], directory: &Path) -> Infallible {
        let began = Instant::now();
        loop {
            sleep_for(INTERVAL).await;
            let minute = began.elapsed().as_secs_f64() / 60.0;
            if let Err(error) = self.sample(minute, pids, directory).await {
                self.errors
                    .push(format!("no heap sample in minute {minute:.0}: {error:#}"));
            }
        }
    }

    async fn sample(&mut self, minute: f64, pids: [u32; 2], directory: &Path) -> Result<()> {
        let mut megabytes = [0.0; 2];
        for (at, name) in JVMS.into_iter().enumerate() {
            jcmd(pids[at], "GC.run").await?;
            sleep_for(CLEANING).await;
            // It collects again, and counts in the same pause.
            let histogram = jcmd(pids[at], "GC.class_histogram").await?;
            megabytes[at] = total_megabytes(&histogram)
                .with_context(|| format!("not a histogram: {histogram:.300}"))?;
            fs::write(
                directory.join(format!("histograms/{name}-{minute:03.0}.txt")),
                histogram,
            )?;
        }
        self.samples.push((minute, megabytes));
        Ok(fs::write(
            directory.join(FILE),
            serde_json::to_vec(&*self)?,
        )?)
    }

    fn minutes(&self) -> f64 {
        self.length.as_secs_f64() / 60.0
    }

    /// The medians of one of the [`JVMS`] in the second and the last quarter. `None` if one has too few samples.
    fn medians(&self, jvm: usize) -> Option<[f64; 2]> {
        let [early, late] = compared_quarters(self.minutes()).map(|quarter| {
            let samples = self
                .samples
                .iter()
                .filter(|(minute, _)| quarter.contains(minute));
            let values: Vec<_> = samples.map(|(_, it)| it[jvm]).collect();
            (values.len() >= MIN_SAMPLES).then(|| median(&values))
        });
        Some([early?, late?])
    }

    /// Adds the samples to the report, without a verdict.
    pub(super) fn describe(&self, report: &mut Report) {
        for (_, megabytes) in &self.samples {
            for (name, value) in JVMS.into_iter().zip(megabytes) {
                report.sample(format!("heap of the Spark {name}, MB"), *value);
            }
        }
        for error in &self.errors {
            report.add_note(error.clone());
        }
    }

    /// Checks a run with Libra. Growth beyond the limit is decided only by a run on `plain` Spark.
    pub(super) fn check(&self, plain: Option<&Self>, report: &mut Report) {
        if self.minutes() < CHECKED_FROM_MINUTES {
            return;
        }
        for (at, name) in JVMS.into_iter().enumerate() {
            let Some([early, late]) = self.medians(at) else {
                report.inconclusive(format!("the heap of the {name} has too few samples"));
                continue;
            };
            report.add_note(format!("Spark {name} with Libra, heap, MB: {early:.1} in the second quarter, {late:.1} in the last"));
            let excess = late - MAX_GROWTH * early;
            if let Some([before, after]) = plain.and_then(|it| it.medians(at)) {
                report.add_note(format!("plain Spark {name}, heap, MB: {before:.1} in the second quarter, {after:.1} in the last"));
                if excess > (after - before).max(0.0) {
                    report.broken(format!("the heap of the {name} grows too much, also without the growth of plain Spark"));
                }
            } else if excess > 0.0 {
                report.inconclusive(format!("the heap of the {name} has grown beyond the limit: a complete run with --plain must decide"));
            }
        }
    }
}

async fn jcmd(pid: u32, operation: &str) -> Result<String> {
    let mut command = Command::new("jcmd");
    command
        .arg(pid.to_string())
        .arg(operation)
        .kill_on_drop(true);
    let output = Box::pin(tokio::time::timeout(JCMD_WITHIN, command.output())).await?;
    let output = output.context("cannot run jcmd, a program of the JDK")?;
    ensure!(output.status.success(), "jcmd {operation}: {output:?}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Reads the line `Total INSTANCES BYTES` of a class histogram.
fn total_megabytes(histogram: &str) -> Option<f64> {
    let total = histogram.lines().rfind(|it| it.starts_with("Total"))?;
    Some(total.split_whitespace().nth(2)?.parse::<f64>().ok()? / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The executor's heap grows from 200 MB by `growth`. One late sample has a large query.
    fn heaps(growth: f64) -> Heaps {
        let mut heaps = Heaps::new(Duration::from_hours(2));
        for minute in (0..120).step_by(3) {
            let more = match minute {
                0..60 => 0.0,
                99 => 500.0,
                _ => growth,
            };
            heaps
                .samples
                .push((f64::from(minute), [300.0, 200.0 + more]));
        }
        heaps
    }

    #[test]
    fn only_heap_growth_beyond_that_of_plain_spark_is_a_violation() {
        let without_samples = || Heaps::new(Duration::from_hours(2));
        for (with_libra, plain, exit_code) in [
            (heaps(19.0), None, 0),
            (heaps(19.0), Some(heaps(-9.0)), 0),
            (heaps(30.0), None, 2),
            (heaps(30.0), Some(heaps(11.0)), 0),
            (heaps(30.0), Some(heaps(9.0)), 1),
            (heaps(30.0), Some(without_samples()), 2),
            (without_samples(), None, 2),
        ] {
            let mut report = Report::default();
            with_libra.check(plain.as_ref(), &mut report);
            assert_eq!(report.verdict.exit_code(), exit_code, "{report}");
        }
    }
}
