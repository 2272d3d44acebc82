//! What has made a statement slow, and what its user can do. PURE: no runtime, no clock.
//!
//! **Invariant:** a message states only what Spark or Libra has measured. A likely cause belongs in the advice.

use std::cmp::Reverse;

use libra_api::{Insight, PlanStep, SparkStage, readable_bytes, readable_count, readable_duration};
use serde::Deserialize;

use super::plan::Operator;
use super::step::{MUCH, Step, reads_much_more, what_it_does};

/// A finding is shown if it concerns this much time, and this share of the statement's time.
const MIN_TIME_MS: u64 = 1_000;
const MIN_PERCENT: u64 = 20;
const MAX_INSIGHTS: usize = 10;
/// A join explodes if it multiplies its input rows by this factor, and returns this many.
const MIN_JOIN_FACTOR: u64 = 10;
const MIN_JOIN_ROWS: u64 = 1_000_000;
/// A spill counts if it exceeds this size, and this share of a stage's input.
const MIN_SPILL_BYTES: u64 = 32 << 20;
const MIN_SPILL_PERCENT: u64 = 10;
const MIN_FILES: u64 = 100;
const SMALL_FILE_BYTES: u64 = 1 << 20;
/// Upper estimate of the time to open a file in an object store, so that a few small files are not blamed for a long
/// computation.
const MAX_MS_PER_FILE: u64 = 100;
const MIN_PARTITIONS: u64 = 10;
const FEWER_PARTITIONS: &str =
    "Rewrite the table with fewer partitions, for example by month instead of by day.";

/// The files that one write has created.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Write {
    files: u64,
    bytes: u64,
    /// 0 if the table has none. `None` for Iceberg, which does not count them.
    partitions: Option<u64>,
}

/// An insight, with the time that it concerns. The time may be an estimate, so it is only used to filter and sort.
pub(super) struct Finding {
    time_ms: u64,
    insight: Insight,
}

impl Finding {
    fn new(kind: &str, time_ms: u64, message: String, advice: &str) -> Self {
        let insight = Insight {
            kind: kind.to_owned(),
            message,
            advice: advice.to_owned(),
        };
        Self { time_ms, insight }
    }
}

/// The findings that matter in a statement of `total_ms`, the largest first. Equal ones keep their order.
pub(super) fn largest_first(mut findings: Vec<Finding>, total_ms: u64) -> Vec<Insight> {
    let min_ms = MIN_TIME_MS.max(total_ms / 100 * MIN_PERCENT);
    findings.retain(|it| it.time_ms >= min_ms);
    findings.sort_by_key(|it| Reverse(it.time_ms));
    let mut insights = Vec::new();
    for Finding { insight, .. } in findings {
        // A query can scan one table several times.
        if insights.len() < MAX_INSIGHTS && !insights.contains(&insight) {
            insights.push(insight);
        }
    }
    insights
}

pub(super) fn queue_wait(time_ms: u64, pool: &str) -> Finding {
    let time = readable_duration(time_ms);
    let message = format!("The statement waited {time} in the pool `{pool}` before it started.");
    let advice = "If the pool was busy, use another one, or ask an administrator for more slots. If Spark had to \
        start, ask for a spare server.";
    Finding::new("queue-wait", time_ms, message, advice)
}

pub(super) fn core_wait(time_ms: u64) -> Finding {
    let time = readable_duration(time_ms);
    let message = format!("For {time}, Spark had no free core for the statement.");
    let advice = "Send short queries to a pool with reserved cores, or ask an administrator for more executors.";
    Finding::new("core-wait", time_ms, message, advice)
}

pub(super) fn lock_wait(time_ms: u64) -> Finding {
    let time = readable_duration(time_ms);
    let message = format!("The statement waited {time} for table locks.");
    let advice = "Run writes to one table at different times, or let each overwrite name its partition with \
        `PARTITION (column = value)`.";
    Finding::new("lock-wait", time_ms, message, advice)
}

pub(super) fn shared_work(time_ms: u64) -> Finding {
    let time = readable_duration(time_ms);
    let message = format!("The statement waited {time} for work that another statement had begun.");
    let advice = "Such work is the replay of a Delta log, or filling a cache. Let it end before the short queries \
        begin, or run it in a pool with a higher weight.";
    Finding::new("shared-work", time_ms, message, advice)
}

pub(super) fn planning(time_ms: u64) -> Finding {
    let time = readable_duration(time_ms);
    let message = format!("Spark prepared the statement for {time} before it ran the first step.");
    let advice = "If a second run is as slow, use fewer unions, joins and nested views, or select fewer partitions \
        and files.";
    Finding::new("planning", time_ms, message, advice)
}

/// The findings in one step. A cause comes before its likely effects.
pub(super) fn of_step(step: &Step<'_>, shown: &PlanStep) -> Vec<Finding> {
    let Some(stage) = step.longest_stage() else {
        return Vec::new();
    };
    let what = what_it_does(shown);
    let skew = skew(step, stage, &what);
    // Leave out the time due to skew, which smaller tasks or larger files would not shorten.
    let even_ms = shown
        .time_ms
        .saturating_sub(skew.as_ref().map_or(0, |it| it.time_ms));
    let operators = || step.operators.iter();
    operators()
        .filter_map(|it| exploding_join(step, it, shown.time_ms))
        .chain(skew)
        .chain(spill(step, stage, &what, even_ms))
        .chain(operators().filter_map(|it| all_partitions(it, even_ms)))
        .chain(operators().filter_map(|it| small_files(it, even_ms)))
        .collect()
}

fn exploding_join(step: &Step<'_>, join: &Operator, time_ms: u64) -> Option<Finding> {
    let made = join
        .rows
        .filter(|it| join.joins() && *it >= MIN_JOIN_ROWS)?;
    let given = step
        .plan
        .rows_into(join)
        .filter(|it| *it <= made / MIN_JOIN_FACTOR)?;
    let (what, made, given) = (
        step.plan.what(join)?,
        readable_count(made),
        readable_count(given),
    );
    let message = format!("While {what}, Spark made {made} rows out of {given}.");
    let advice = match join.spark_name() {
        "CartesianProduct" | "BroadcastNestedLoopJoin" => {
            "Add an equality between the two sides to the join condition, or filter them before the join."
        }
        _ => {
            "Check whether the join condition lacks a column. If not, aggregate one side by the key before the join."
        }
    };
    Some(Finding::new("exploding-join", time_ms, message, advice))
}

fn skew(step: &Step<'_>, stage: &SparkStage, what: &str) -> Option<Finding> {
    let (longest, typical) = stage.longest_task.zip(stage.typical_task)?;
    let delay_ms = longest.time_ms.saturating_sub(typical.time_ms);
    if !reads_much_more(longest, typical) || delay_ms < typical.time_ms / 2 {
        return None;
    }
    let [more, less] = [longest, typical].map(|task| {
        let amount = match longest.rows > MUCH * typical.rows {
            true => format!("{} rows", readable_count(task.rows)),
            false => readable_bytes(task.bytes),
        };
        format!("{amount} in {}", readable_duration(task.time_ms))
    });
    let tasks = readable_count(stage.tasks);
    let mut message =
        format!("While {what}, one of {tasks} tasks read {more}, a typical one {less}.");
    let shuffles = step.plan.shuffles_into(&step.operators);
    let has = |name| {
        step.operators
            .iter()
            .any(|it| !it.reads() && it.name.contains(name))
    };
    // After a union, it is unknown from which input the long task got its rows.
    let is_by_key = !shuffles.is_empty() && !has("Union");
    let keys: Option<Vec<_>> = shuffles
        .iter()
        .map(|it| step.plan.shuffle_key(it))
        .collect();
    if let Some(mut keys) = keys.filter(|_| is_by_key) {
        keys.dedup();
        message = format!(
            "{message} Spark divided the rows by `{}`.",
            keys.join("` and `")
        );
    }
    let advice = if !is_by_key {
        "Divide the input evenly: split large files (Spark cannot split gzip), or use the hint `REPARTITION` before \
         the costly work."
    } else if has("SortMergeJoin") || shuffles.len() > 1 {
        "If one side of the join is small, use the hint `BROADCAST` on it. Otherwise, filter out the most frequent \
         keys, or join them separately."
    } else if has("Window") {
        "Add a column to `PARTITION BY`, filter out the most frequent keys, or replace the window with `GROUP BY`."
    } else {
        "Filter out the most frequent keys, such as NULL, or add a column to the key. For a write, use the hint \
         `REBALANCE` with the partition columns."
    };
    Some(Finding::new("skew", delay_ms, message, advice))
}

fn spill(step: &Step<'_>, stage: &SparkStage, what: &str, time_ms: u64) -> Option<Finding> {
    let input_bytes = stage.typical_task?.bytes.saturating_mul(stage.tasks);
    if stage.spill_bytes <= MIN_SPILL_BYTES.max(input_bytes / 100 * MIN_SPILL_PERCENT) {
        return None;
    }
    let spilled = readable_bytes(stage.spill_bytes);
    let message = format!("While {what}, Spark spilled {spilled} from memory to disk.");
    let shuffles = step.plan.shuffles_into(&step.operators);
    let advice = if shuffles
        .iter()
        .any(|it| it.description.contains("Exchange SinglePartition"))
    {
        "All rows go to one task. Give each window a `PARTITION BY`, or pass fewer rows and columns to this step."
    } else if !shuffles.is_empty() {
        "Make the tasks smaller: raise `spark.sql.shuffle.partitions`, and lower \
         `spark.sql.adaptive.advisoryPartitionSizeInBytes`."
    } else if step.operators.iter().any(|it| it.reads()) {
        "Make the tasks smaller: lower `spark.sql.files.maxPartitionBytes` (in Iceberg, `read.split.target-size`), \
         or select fewer columns."
    } else {
        "Make the tasks smaller: divide their input with the hint `REPARTITION`, or select fewer columns."
    };
    Some(Finding::new("spill", time_ms, message, advice))
}

fn all_partitions(operator: &Operator, time_ms: u64) -> Option<Finding> {
    let scan = operator.scan.as_ref()?;
    let partitions = scan
        .partitions
        .as_ref()
        .filter(|it| !it.is_filtered && it.count >= MIN_PARTITIONS)?;
    let message = format!(
        "{} has no partition filter. It covers {} partitions with {}.",
        scan_title(operator),
        readable_count(partitions.count),
        readable_bytes(scan.bytes)
    );
    let columns = partitions.columns.join("` or `");
    let advice =
        format!("If you need only some partitions, add a condition on `{columns}` to `WHERE`.");
    Some(Finding::new("all-partitions", time_ms, message, &advice))
}

fn small_files(operator: &Operator, time_ms: u64) -> Option<Finding> {
    let scan = operator.scan.as_ref();
    let scan = scan.filter(|it| are_many_and_small(it.files, it.bytes))?;
    let message = format!(
        "{} covers {} files of {} on average.",
        scan_title(operator),
        readable_count(scan.files),
        readable_bytes(scan.bytes / scan.files)
    );
    let advice = match &scan.partitions {
        // Compaction would barely help, because each partition keeps at least one file.
        Some(it) if it.count > scan.files / 2 => FEWER_PARTITIONS.to_owned(),
        // Without the partition columns, the hint would give each task a file in each partition.
        Some(it) => compact(&format!("REBALANCE({})", it.columns.join(", "))),
        None => compact("REBALANCE"),
    };
    let time_ms = time_ms.min(scan.files.saturating_mul(MAX_MS_PER_FILE));
    Some(Finding::new("small-files", time_ms, message, &advice))
}

fn compact(hint: &str) -> String {
    format!(
        "Compact the files: use `OPTIMIZE` in Delta Lake, or `rewrite_data_files` in Iceberg. Copy any other table \
         into a new one, with the hint `{hint}`."
    )
}

/// Many small files slow down each later reader, so this insight does not depend on the statement's own time.
pub(super) fn small_files_written(write: Write) -> Option<Insight> {
    if !are_many_and_small(write.files, write.bytes) {
        return None;
    }
    let message = format!(
        "A write created {} files of {} on average.",
        readable_count(write.files),
        readable_bytes(write.bytes / write.files)
    );
    let advice = match write.partitions {
        None => {
            "If the table has partitions, set its `write.distribution-mode` to `hash`, or give it fewer partitions. \
             Otherwise, use the hint `REBALANCE`."
        }
        Some(0 | 1) => "Use the hint `REBALANCE` in the query that writes.",
        Some(count) if count > write.files / 2 => FEWER_PARTITIONS,
        Some(_) => {
            "Run `SET spark.libra.write.rebalance = true` before the write. If the query sorts or repartitions its \
             rows, or the table has buckets, repartition by the partition columns yourself."
        }
    };
    Some(Finding::new("small-files-written", 0, message, advice).insight)
}

fn are_many_and_small(files: u64, bytes: u64) -> bool {
    files >= MIN_FILES && bytes / files < SMALL_FILE_BYTES
}

fn scan_title(scan: &Operator) -> String {
    scan.table().map_or_else(
        || "A scan".to_owned(),
        |table| format!("The scan of `{table}`"),
    )
}
