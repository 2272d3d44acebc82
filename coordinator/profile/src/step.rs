//! A step of a plan, with the stages that compute it. PURE: no runtime, no clock.

use libra_api::{PlanOperator, PlanStep, SparkStage, StageTask, readable_count, readable_duration};

use super::plan::{Operator, Plan};

/// Minimum delay that gets a remark, in milliseconds.
pub(super) const MIN_DELAY_MS: u64 = 500;
/// A task stands out if it exceeds a typical task's run time or input by this factor.
pub(super) const MUCH: u64 = 3;

/// Operators that Spark computes together.
pub(super) struct Step<'a> {
    pub(super) plan: &'a Plan,
    pub(super) operators: Vec<&'a Operator>,
    pub(super) stages: Vec<&'a SparkStage>,
}

impl Step<'_> {
    /// `total_ms` is how long the whole statement has run.
    pub(super) fn shown(&self, depth: u32, total_ms: u64) -> PlanStep {
        let shown = |operator: &&Operator| {
            Some(PlanOperator {
                what: self.plan.what(operator)?,
                detail: self.plan.detail(operator),
                name: Some(operator.name.clone()),
                rows: operator.rows,
            })
        };
        let mut operators: Vec<_> = self.operators.iter().filter_map(shown).collect();
        if operators.is_empty() {
            operators.push(PlanOperator {
                what: "passing rows on".to_owned(),
                detail: None,
                name: self.operators.first().map(|it| it.name.clone()),
                rows: None,
            });
        }
        PlanStep {
            depth,
            time_ms: self.stages.iter().map(|stage| stage.time_ms).sum(),
            stage_ids: self.stages.iter().map(|stage| stage.stage_id).collect(),
            operators,
            remarks: self
                .longest_stage()
                .map_or_else(Vec::new, |it| remarks(it, total_ms)),
        }
    }

    pub(super) fn longest_stage(&self) -> Option<&SparkStage> {
        self.stages.iter().copied().max_by_key(|it| it.time_ms)
    }
}

/// Describes what the operators of a step do, in the order in which they run.
pub(super) fn what_it_does(step: &PlanStep) -> String {
    let mut all: Vec<&str> = step.operators.iter().map(|it| it.what.as_str()).collect();
    all.reverse();
    all.dedup();
    match all.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => all.concat(),
    }
}

pub(super) fn reads_much_more(task: StageTask, typical: StageTask) -> bool {
    task.rows > MUCH * typical.rows || task.bytes > MUCH * typical.bytes
}

fn remarks(stage: &SparkStage, total_ms: u64) -> Vec<String> {
    let matters = |ms: u64| ms >= MIN_DELAY_MS && ms.saturating_mul(4) >= total_ms;
    let mut remarks = Vec::new();
    if matters(stage.wait_ms) {
        let waited = readable_duration(stage.wait_ms);
        remarks.push(format!("It waited {waited} for a free core."));
    }
    if stage.tasks == 1 && matters(stage.time_ms) {
        remarks.push("It ran as a single task, so it used only one core.".to_owned());
    }
    // A task that also reads much more input is reported as skew instead.
    if let Some((longest, typical)) = stage.longest_task.zip(stage.typical_task)
        && longest.time_ms >= MUCH * typical.time_ms
        && matters(longest.time_ms - typical.time_ms)
        && !reads_much_more(longest, typical)
    {
        let tasks = readable_count(stage.tasks);
        let [long, short] = [longest, typical].map(|task| readable_duration(task.time_ms));
        remarks.push(format!(
            "One of its {tasks} tasks took {long}, a typical one {short}. It did not read much more than the others."
        ));
    }
    remarks
}
