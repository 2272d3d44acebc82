//! Measures memory, open files, threads and disk of coordinators and Spark, draws them, and checks that they do not grow.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;

use super::faults::{DRIVER_CLASS, EXECUTOR_CLASS};
use super::servers::scratch_of;
use super::{DISTURBED_GROUP, STEADY_GROUP, STEADY_NODE, Site};
use crate::report::Report;

const INTERVAL: Duration = Duration::from_secs(20);
const MEMORY: &str = "memory, MB";
const FIGURES: [&str; 4] = [MEMORY, "open files", "threads", "disk, MB"];
/// The largest allowed ratio of resource usage: the last quarter of a run, divided by the second.
pub(super) const MAX_GROWTH: f64 = 1.1;
/// In a shorter run, the processes still warm up in the second quarter.
pub(super) const CHECKED_FROM_MINUTES: f64 = 100.0;
/// Logs grow until their own limits, which hours do not reach.
const LOGS: [&str; 3] = ["audit", "stdout", "stderr"];
const COLOURS: [&str; 6] = [
    "#0072b2", "#e69f00", "#009e73", "#cc79a7", "#d55e00", "#56b4e9",
];

/// One measurement: the minutes since the start of the run, and a value for each of the [`FIGURES`].
type Sample = (f64, [f64; 4]);

/// The samples of each kind of process.
#[derive(Debug, Default)]
pub(super) struct Resources {
    series: BTreeMap<String, Series>,
    /// The times of the first sample and of the latest one.
    period: Option<Range<Instant>>,
}

#[derive(Debug, Default)]
struct Series {
    samples: Vec<Sample>,
    /// The processes that were seen, if no fault may end them.
    steady: Vec<u32>,
}

impl Resources {
    /// Takes a sample, unless the last one is recent.
    pub(super) fn sample(&mut self, site: &Site) -> Result<()> {
        let now = Instant::now();
        if self
            .period
            .as_ref()
            .is_some_and(|it| now - it.end < INTERVAL)
        {
            return Ok(());
        }
        let began = self.period.as_ref().map_or(now, |it| it.start);
        self.period = Some(began..now);
        let mut add =
            |name: String, is_steady: bool, processes: Vec<u32>, directory: Option<PathBuf>| {
                let mut figures = [
                    0.0,
                    0.0,
                    0.0,
                    directory.map_or(0.0, |it| megabytes_below(&it)),
                ];
                for pid in &processes {
                    for (sum, more) in figures.iter_mut().zip(figures_of(*pid)) {
                        *sum += more;
                    }
                }
                let series = self.series.entry(name).or_default();
                series
                    .samples
                    .push(((now - began).as_secs_f64() / 60.0, figures));
                series
                    .steady
                    .extend(processes.into_iter().filter(|_| is_steady));
                series.steady.dedup();
            };
        for id in site.cluster.ids() {
            let node = site.cluster.node(id)?;
            let processes = node.coordinator().into_iter().collect();
            add(
                format!("coordinator {id}"),
                id == STEADY_NODE,
                processes,
                Some(node.data_dir()),
            );
        }
        for (name, group, class) in [
            ("driver", STEADY_GROUP, DRIVER_CLASS),
            ("executor", STEADY_GROUP, EXECUTOR_CLASS),
            ("drivers", DISTURBED_GROUP, DRIVER_CLASS),
        ] {
            let scratch = (class == DRIVER_CLASS).then(|| scratch_of(site.directory.path(), group));
            let processes = site.processes_of(group, class)?;
            add(
                format!("Spark {name} of {group}"),
                group == STEADY_GROUP,
                processes,
                scratch,
            );
        }
        Ok(())
    }

    fn minutes(&self) -> f64 {
        let period = self.period.as_ref();
        period.map_or(0.0, |it| (it.end - it.start).as_secs_f64() / 60.0)
    }

    /// Compares the last quarter of the run with the second one, for the processes that no fault hits.
    pub(super) fn check(&self, report: &mut Report) {
        let minutes = self.minutes();
        for (name, series) in self.series.iter().filter(|(_, it)| !it.steady.is_empty()) {
            if series.steady.len() > 1 {
                report.broken(format!(
                    "the {name} was replaced without a fault: {:?}",
                    series.steady
                ));
            }
            for (at, figure) in FIGURES.into_iter().enumerate() {
                let [early, late] = compared_quarters(minutes).map(|it| series.mean(at, it));
                let text = format!(
                    "{name}, {figure}: {early:.1} in the second quarter, {late:.1} in the last"
                );
                // For a JVM, the module `heaps` checks the memory.
                let has_limit = figure != MEMORY || !name.starts_with("Spark");
                if has_limit && minutes >= CHECKED_FROM_MINUTES && late > MAX_GROWTH * early {
                    report.broken(text);
                } else {
                    report.add_note(text);
                }
            }
        }
        if minutes < CHECKED_FROM_MINUTES {
            report.add_note(format!(
                "growth is checked only in runs of at least {CHECKED_FROM_MINUTES} minutes"
            ));
        }
    }

    /// Writes `soak.csv` with all samples, and the chart `soak.svg`.
    pub(super) fn save(&self, directory: &Path) -> Result<()> {
        let mut table = format!("process;minute;{}\n", FIGURES.join(";"));
        for (name, series) in &self.series {
            for (minute, figures) in &series.samples {
                let figures = figures.map(|it| format!("{it:.2}"));
                writeln!(table, "{name};{minute:.2};{}", figures.join(";"))?;
            }
        }
        fs::write(directory.join("soak.csv"), table)?;
        Ok(fs::write(directory.join("soak.svg"), self.chart()?)?)
    }

    /// A row for each figure, with the coordinators on the left and Spark on the right. Each point is the mean of a minute.
    fn chart(&self) -> Result<String> {
        let minutes = self.minutes().ceil().max(1.0);
        let mut svg = r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 720" font-family="sans-serif" font-size="12">
<rect width="900" height="720" fill="white"/>"#.to_owned();
        for (column, kind) in ["coordinator", "Spark"].into_iter().enumerate() {
            let all = self.series.iter().zip(COLOURS);
            let shown: Vec<_> = all
                .filter(|((name, _), _)| name.starts_with(kind))
                .collect();
            let left = 55 + 450 * column;
            for (line, ((name, series), colour)) in shown.iter().enumerate() {
                let remark = if series.steady.is_empty() {
                    ""
                } else {
                    " (never killed)"
                };
                writeln!(
                    svg,
                    r#"<text x="{left}" y="{}" fill="{colour}">{name}{remark}</text>"#,
                    16 + 15 * line
                )?;
            }
            for (at, figure) in FIGURES.into_iter().enumerate() {
                let samples = shown.iter().flat_map(|((_, series), _)| &series.samples);
                let top = samples.map(|(_, it)| it[at]).fold(1.0, f64::max).ceil();
                writeln!(
                    svg,
                    r##"<g transform="translate({left} {})"><rect width="380" height="120" fill="none" stroke="#999"/>
<text y="-5">{figure}</text><g text-anchor="end"><text x="-4" y="9">{top}</text><text x="-4" y="120">0</text>
<text x="380" y="134">{minutes} minutes</text></g>"##,
                    80 + 160 * at
                )?;
                for ((_, series), colour) in &shown {
                    let means = (0..minutes as u32)
                        .map(f64::from)
                        .map(|it| (it, series.mean(at, it..it + 1.0)));
                    let points =
                        means
                            .filter(|(_, mean)| mean.is_finite())
                            .map(|(minute, mean)| {
                                format!(
                                    "{:.0},{:.0}",
                                    (minute + 0.5) / minutes * 380.0,
                                    120.0 - mean / top * 120.0
                                )
                            });
                    let points = points.collect::<Vec<_>>().join(" ");
                    writeln!(
                        svg,
                        r#"<polyline fill="none" stroke="{colour}" stroke-width="1.5" points="{points}"/>"#
                    )?;
                }
                svg.push_str("</g>\n");
            }
        }
        Ok(svg + "</svg>\n")
    }
}

impl Series {
    /// The mean of one of the [`FIGURES`]. Not a number if the period has no sample.
    fn mean(&self, figure: usize, minutes: Range<f64>) -> f64 {
        let samples = self
            .samples
            .iter()
            .filter(|(minute, _)| minutes.contains(minute));
        let values: Vec<_> = samples.map(|(_, figures)| figures[figure]).collect();
        values.iter().sum::<f64>() / values.len() as f64
    }
}

/// The second and the last quarter of a run of this length.
pub(super) fn compared_quarters(minutes: f64) -> [Range<f64>; 2] {
    [0.25, 0.75].map(|from| from * minutes..(from + 0.25) * minutes)
}

/// The [`FIGURES`] of a process. Its disk is that of an executor's own directories. All are 0 if the process has ended.
fn figures_of(pid: u32) -> [f64; 4] {
    let read = |file| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (status, environment) = (read("status"), read("environ"));
    let field = |name| {
        let rest = status.lines().find_map(|line| line.strip_prefix(name));
        rest.and_then(|it| it.split_whitespace().next()?.parse().ok())
            .unwrap_or(0.0)
    };
    let files = fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count);
    let scratch = environment
        .split('\0')
        .find_map(|it| it.strip_prefix("SPARK_EXECUTOR_DIRS="));
    let disk = scratch.map_or(0.0, |it| megabytes_below(Path::new(it)));
    [
        // `VmRSS` includes the pages of the program file. Their eviction can hide a leak.
        field("RssAnon:") * 1024.0 / 1e6,
        files as f64,
        field("Threads:"),
        disk,
    ]
}

/// The size of a directory without its [`LOGS`]. Files can vanish meanwhile.
fn megabytes_below(directory: &Path) -> f64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let kept = entries.filter(|entry| {
        !LOGS
            .iter()
            .any(|it| entry.file_name().to_string_lossy().starts_with(it))
    });
    kept.fold(0.0, |sum, entry| match entry.metadata() {
        Ok(file) if file.is_dir() => sum + megabytes_below(&entry.path()),
        Ok(file) => sum + file.len() as f64 / 1e6,
        Err(_) => sum,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::Verdict;

    fn verdict(memory_at: fn(f64) -> f64, steady: &[u32]) -> Verdict {
        let samples = (0..120)
            .map(f64::from)
            .map(|it| (it, [memory_at(it), 9.0, 9.0, 0.0]));
        let series = Series {
            samples: samples.collect(),
            steady: steady.to_vec(),
        };
        let (began, mut report) = (Instant::now(), Report::default());
        let resources = Resources {
            series: [("coordinator 1".to_owned(), series)].into(),
            period: Some(began..began + Duration::from_hours(2)),
        };
        resources.check(&mut report);
        report.verdict
    }

    #[test]
    fn resource_growth_is_a_violation_only_after_the_warm_up() {
        assert_eq!(verdict(|minute| minute.min(30.0), &[7]), Verdict::Pass);
        assert_eq!(
            verdict(|minute| 100.0 + minute / 5.0, &[7]),
            Verdict::Violated
        );
        assert_eq!(verdict(|_| 100.0, &[7, 8]), Verdict::Violated);
    }
}
