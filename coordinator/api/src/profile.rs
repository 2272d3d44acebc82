//! API types that explain why a statement takes its time.

use serde::{Deserialize, Serialize};

/// Why a statement takes its time: its plan, with the time and the rows of each step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Profile {
    /// The statement's id.
    #[schema(example = "job-17")]
    pub job_id: String,
    /// How long the statement has run, in milliseconds.
    pub time_ms: u64,
    /// Where most of the time went, in words. Column and table names are in backticks.
    pub slowest_step: String,
    /// Which path the query took, and why. Missing if Spark planned no query, or if a policy applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<QueryPath>,
    /// What has made the statement slow, each with advice. The one that concerns the most time comes first.
    #[serde(default)]
    pub insights: Vec<Insight>,
    /// The steps of the plan, as an indented list. The last step of a query comes first.
    pub plan: Vec<PlanStep>,
    /// The stages that compute the steps in Spark.
    pub stages: Vec<SparkStage>,
}

impl Profile {
    /// The slowest step, the path and the insights, as lines of plain text.
    pub fn summary(&self) -> Vec<String> {
        let mut lines = vec![self.slowest_step.clone()];
        lines.extend(self.path.as_ref().map(QueryPath::in_words));
        for insight in &self.insights {
            lines.push(format!("{}: {}", insight.kind, insight.message));
            lines.push(format!("Advice: {}", insight.advice));
        }
        lines
    }
}

/// Whether a query ran as one task on the small path, or with Spark's normal plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueryPath {
    /// True for the small path.
    pub is_small: bool,
    /// Why the query took this path, as a sentence.
    pub reason: String,
}

impl QueryPath {
    /// The path and its reason, as sentences.
    pub fn in_words(&self) -> String {
        let path = if self.is_small { "small" } else { "normal" };
        format!("The query took the {path} path. {}", self.reason)
    }
}

/// Something that has made a statement slow. Names and SQL in its texts are in backticks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Insight {
    /// `skew`, `spill`, `small-files`, `small-files-written`, `all-partitions`, `exploding-join`, `queue-wait`, `core-wait`,
    /// `lock-wait`, `shared-work` or `planning`. Later versions can add kinds.
    #[schema(example = "skew")]
    pub kind: String,
    /// What was measured.
    pub message: String,
    /// What the user can do about it, in one line.
    pub advice: String,
}

/// A step of a plan. Spark computes all operators of a step together, so they have only a common time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlanStep {
    /// The indentation. A step gets its rows from the steps below it that are indented by one more.
    pub depth: u32,
    /// How long Spark has computed the step, in milliseconds. Several steps can run at the same time.
    pub time_ms: u64,
    /// The ids of the stages that compute the step.
    pub stage_ids: Vec<u64>,
    /// The operators, the last one first.
    pub operators: Vec<PlanOperator>,
    /// What stands out in the step, but has no advice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

/// An operator of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlanOperator {
    /// What the operator does, in words.
    #[schema(example = "joining `orders` with `customers` on `customer_id`")]
    pub what: String,
    /// The condition of a filter, the strategy of a join, or the files of a scan. `…` stands for a value
    /// that is not in the statement's text.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "sort-merge join (inner): both sides are shuffled and sorted")]
    pub detail: Option<String>,
    /// The operator's name in Spark, as `EXPLAIN` shows it. Missing for work that is not in the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "SortMergeJoin")]
    pub name: Option<String>,
    /// The number of rows that the operator returned. Missing if Spark does not count them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
}

/// A stage: tasks that do the same with different parts of the data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SparkStage {
    /// The stage's id in Spark.
    pub stage_id: u64,
    /// How long the stage waited for its first processor core, in milliseconds.
    pub wait_ms: u64,
    /// How long the stage has run since then, in milliseconds.
    pub time_ms: u64,
    /// Number of tasks.
    pub tasks: u64,
    /// Bytes that were written to disk because they did not fit into memory.
    pub spill_bytes: u64,
    /// The duration of the longest task, divided by that of a typical one. 1 = all tasks take the same time.
    #[serde(default)]
    pub skew: f64,
    /// The task that takes longest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_task: Option<StageTask>,
    /// A typical task: half of the tasks take longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typical_task: Option<StageTask>,
}

/// A task of a stage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct StageTask {
    /// How long the task has run, in milliseconds.
    pub time_ms: u64,
    /// Number of rows that the task has read.
    pub rows: u64,
    /// Number of bytes that the task has read.
    pub bytes: u64,
}
