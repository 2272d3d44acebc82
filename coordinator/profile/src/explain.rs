//! Finds the slowest step of a statement, and what made it slow. PURE: no runtime, no clock.

use std::collections::BTreeSet;

use libra_api::{
    PlanOperator, PlanStep, Profile, SparkStage, StageTask, readable_bytes, readable_count,
    readable_duration,
};
use libra_proto::types::JobId;
use serde::Deserialize;

use super::details::VisibleWords;
use super::plan::{Operator, Plan};

/// Minimum delay that gets an explanation, in milliseconds.
const MIN_DELAY_MS: u64 = 500;
/// A task stands out if it exceeds a typical task's run time or input by this factor.
const MUCH: u64 = 3;
/// A join stands out if it multiplies its input rows by at least this factor, and returns `MIN_MATCHES` rows or more.
const MANY_MATCHES: u64 = 10;
const MIN_MATCHES: u64 = 1_000_000;
const NO_NUMBERS: &str = "A policy applies to this statement. Row counts and times are not shown, because they could \
    reveal information about hidden rows.";

/// What Libra's plug-in in Spark reports about a statement.
#[derive(Debug, Deserialize)]
pub struct Report {
    plans: Vec<Vec<Operator>>,
    #[serde(default)]
    stages: Vec<SparkStage>,
    /// How long all its tasks have waited for cores.
    #[serde(rename = "coreWaitMs")]
    core_wait_ms: u64,
}

impl Report {
    /// Whether Spark knows a plan of the statement.
    pub fn has_plan(&self) -> bool {
        !self.plans.is_empty()
    }
}

/// Explains where a statement spends its time. `time_ms` is how long the statement has run. `text` is the
/// statement without its secrets.
pub fn explain(job: JobId, text: &str, time_ms: u64, report: Report) -> Profile {
    let Report {
        mut plans,
        mut stages,
        core_wait_ms,
    } = report;
    // The plug-in leaves descriptions and stages out if a policy has applied.
    let mut operators = plans.iter().flatten().peekable();
    let is_bound = stages.is_empty()
        && operators.peek().is_some()
        && operators.all(|it| it.description.is_empty());
    for stage in &mut stages {
        stage.skew = skew(stage);
    }
    // A command such as INSERT has more than one plan. Only one of them has tasks.
    let has_tasks = |plan: &Vec<Operator>| plan.iter().any(|it| !it.stages.is_empty());
    if plans.iter().any(has_tasks) {
        plans.retain(has_tasks);
    }
    let mut steps = Vec::new();
    for plan in plans.into_iter().map(Plan::new) {
        let visible = VisibleWords::new(text, plan.operators());
        for (depth, operators) in plan.steps() {
            let ids: BTreeSet<u64> = operators.iter().flat_map(|it| it.stages.clone()).collect();
            let step = Step {
                plan: &plan,
                operators,
                stages: stages
                    .iter()
                    .filter(|it| ids.contains(&it.stage_id))
                    .collect(),
                total_ms: time_ms,
            };
            steps.push(step.shown(depth, &visible));
        }
    }
    steps.extend(outside_plan(&steps, &stages));
    Profile {
        job_id: job.to_string(),
        time_ms,
        slowest_step: match is_bound {
            true => NO_NUMBERS.to_owned(),
            false => slowest_step(&steps, &stages, core_wait_ms, time_ms),
        },
        plan: steps,
        stages,
    }
}

fn skew(stage: &SparkStage) -> f64 {
    let time = |task: Option<StageTask>| task.map_or(1, |task| task.time_ms.max(1)) as f64;
    time(stage.longest_task) / time(stage.typical_task)
}

/// Returns an extra step for the work that belongs to no operator.
fn outside_plan(steps: &[PlanStep], stages: &[SparkStage]) -> Option<PlanStep> {
    let others = stages.iter().filter(|stage| {
        !steps
            .iter()
            .any(|it| it.stage_ids.contains(&stage.stage_id))
    });
    let time_ms: u64 = others.clone().map(|stage| stage.time_ms).sum();
    let operator = PlanOperator {
        what: "preparing the query, such as listing files".to_owned(),
        detail: None,
        name: None,
        rows: None,
    };
    (time_ms >= MIN_DELAY_MS).then(|| PlanStep {
        depth: 0,
        time_ms,
        stage_ids: others.map(|stage| stage.stage_id).collect(),
        operators: vec![operator],
        remarks: Vec::new(),
    })
}

fn slowest_step(
    steps: &[PlanStep],
    stages: &[SparkStage],
    core_wait_ms: u64,
    total_ms: u64,
) -> String {
    let slowest = steps.iter().max_by_key(|step| step.time_ms);
    let Some(slowest) = slowest.filter(|_| !stages.is_empty()) else {
        return "Spark needed no tasks for this statement.".to_owned();
    };
    let part = |ms| {
        format!(
            "{} of {}",
            readable_duration(ms),
            readable_duration(total_ms)
        )
    };
    let is_most = |ms: u64| ms > 0 && ms.saturating_mul(2) >= total_ms;
    let waited_ms = stages
        .iter()
        .map(|stage| stage.wait_ms)
        .fold(core_wait_ms, u64::max)
        .min(total_ms);
    let computed_ms: u64 = steps.iter().map(|step| step.time_ms).sum();
    let what = what_it_does(slowest);
    if is_most(waited_ms) {
        let waited = part(waited_ms);
        return format!("Most of the time ({waited}), Spark had no free core for this statement.");
    }
    let first = if is_most(slowest.time_ms) {
        format!(
            "Most of the time ({}) went into {what}.",
            part(slowest.time_ms)
        )
    } else if is_most(computed_ms) {
        let longest = part(slowest.time_ms);
        format!("No step stands out. The longest one took {longest}: {what}.")
    } else if waited_ms >= MIN_DELAY_MS && is_most(waited_ms + computed_ms) {
        let (computed, waited) = (part(computed_ms), readable_duration(waited_ms));
        format!(
            "Spark's tasks took {computed}. For {waited}, Spark had no free core for this statement."
        )
    } else {
        let computed = part(computed_ms);
        format!(
            "Spark's tasks took only {computed}. In the rest of the time, Spark planned the query or waited for a \
             table, or the client read the result."
        )
    };
    let sentences = [vec![first], slowest.remarks.clone()].concat();
    sentences.join(" ")
}

/// Describes what the operators of a step do, in the order in which they run.
fn what_it_does(step: &PlanStep) -> String {
    let mut all: Vec<&str> = step.operators.iter().map(|it| it.what.as_str()).collect();
    all.reverse();
    all.dedup();
    match all.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => all.concat(),
    }
}

/// Operators that Spark computes together.
struct Step<'a> {
    plan: &'a Plan,
    operators: Vec<&'a Operator>,
    stages: Vec<&'a SparkStage>,
    /// How long the whole statement has run.
    total_ms: u64,
}

impl Step<'_> {
    fn shown(&self, depth: u32, visible: &VisibleWords) -> PlanStep {
        let shown = |operator: &&Operator| {
            Some(PlanOperator {
                what: self.plan.what(operator)?,
                detail: visible.detail(operator),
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
        let longest = self.stages.iter().max_by_key(|stage| stage.time_ms);
        PlanStep {
            depth,
            time_ms: self.stages.iter().map(|stage| stage.time_ms).sum(),
            stage_ids: self.stages.iter().map(|stage| stage.stage_id).collect(),
            operators,
            remarks: longest.map_or_else(Vec::new, |stage| self.remarks(stage)),
        }
    }

    /// Whether the statement would have been much faster without this delay.
    fn matters(&self, delay_ms: u64) -> bool {
        delay_ms >= MIN_DELAY_MS && delay_ms.saturating_mul(4) >= self.total_ms
    }

    /// Explains what has made the step slow. `stage` is the stage that took longest.
    fn remarks(&self, stage: &SparkStage) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.matters(stage.wait_ms) {
            let waited = readable_duration(stage.wait_ms);
            remarks.push(format!("It waited {waited} for a free core."));
        }
        if !self.matters(stage.time_ms) {
            return remarks;
        }
        if stage.tasks == 1 {
            remarks.push("It ran as a single task, so it used only one core.".to_owned());
        }
        remarks.extend(self.uneven_tasks(stage));
        remarks.extend(self.many_matches());
        if stage.spill_bytes > 0 {
            let spilled = readable_bytes(stage.spill_bytes);
            remarks.push(format!(
                "{spilled} did not fit into memory, and spilled to disk."
            ));
        }
        remarks
    }

    fn uneven_tasks(&self, stage: &SparkStage) -> Option<String> {
        let (longest, typical) = (stage.longest_task?, stage.typical_task?);
        let delay_ms = longest.time_ms.saturating_sub(typical.time_ms);
        let is_much_longer = longest.time_ms >= MUCH * typical.time_ms && self.matters(delay_ms);
        // If there are only a few tasks, even the typical task can be long. So the tasks' input is compared, too.
        let reads_much_more =
            longest.rows > MUCH * typical.rows || longest.bytes > MUCH * typical.bytes;
        let is_longer = delay_ms * 2 >= typical.time_ms && self.matters(longest.time_ms);
        if !(is_much_longer || reads_much_more && is_longer) {
            return None;
        }
        let tasks = readable_count(stage.tasks);
        let [long, short] = [longest, typical].map(|task| readable_duration(task.time_ms));
        let times = format!("One of its {tasks} tasks took {long}, a typical one {short}.");
        let amounts = if longest.rows > MUCH * typical.rows {
            [longest, typical].map(|task| format!("{} rows", readable_count(task.rows)))
        } else if longest.bytes > MUCH * typical.bytes {
            [longest, typical].map(|task| readable_bytes(task.bytes))
        } else {
            return Some(format!(
                "{times} The slow task read no more than the others: its rows need more work, or its machine was slow."
            ));
        };
        // Only a step that reads no table gets distributed rows. The first operator to run receives them.
        let is_distributed = !self.operators.iter().any(|it| it.reads());
        let first = self.operators.iter().rev();
        let key = first
            .filter(|_| is_distributed)
            .find_map(|it| it.distributed_by());
        let reason = key.map(|key| format!(": many rows have the same `{key}`"));
        let [more, less] = amounts;
        Some(format!(
            "{times} It read {more}, a typical one {less}{}.",
            reason.unwrap_or_default()
        ))
    }

    /// Returns a remark if the step has a join in which each row has many matches.
    fn many_matches(&self) -> Option<String> {
        let joins = self.operators.iter().filter(|it| it.joins());
        let mut rows = joins.filter_map(|join| Some((self.plan.rows_into(join)?, join.rows?)));
        let (given, made) = rows.find(|(given, made)| {
            *made >= MIN_MATCHES && *made >= given.saturating_mul(MANY_MATCHES)
        })?;
        let (given, made) = (readable_count(given), readable_count(made));
        Some(format!("The join made {made} rows out of {given}."))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const JOB: JobId = JobId(17);

    fn operator(
        id: u64,
        name: &str,
        rest: &str,
        rows: Option<u64>,
        stages: &[u64],
        inputs: &[u64],
    ) -> Value {
        json!({"id": id, "name": name, "description": format!("{name}{rest}"), "rows": rows, "stages": stages,
            "inputs": inputs})
    }

    /// A join of two tables, with the answer sorted. Stage 3 computes the join.
    fn join() -> Value {
        json!([
            operator(0, "AdaptiveSparkPlan", " isFinalPlan=true", None, &[], &[1]),
            operator(
                1,
                "Sort",
                " [total#9 DESC NULLS LAST], true, 0",
                None,
                &[4],
                &[2]
            ),
            operator(
                2,
                "Exchange",
                " rangepartitioning(total#9, 200)",
                None,
                &[3, 4],
                &[3]
            ),
            operator(
                3,
                "HashAggregate",
                "(keys=[region#5], functions=[sum(price#3)])",
                Some(5),
                &[3],
                &[4]
            ),
            operator(
                4,
                "SortMergeJoin",
                " [customer_id#2L], [id#4L], Inner",
                Some(9_000),
                &[3],
                &[5, 8]
            ),
            operator(
                5,
                "Sort",
                " [customer_id#2L ASC NULLS FIRST], false, 0",
                None,
                &[3],
                &[6]
            ),
            operator(
                6,
                "Exchange",
                " hashpartitioning(customer_id#2L, 200)",
                None,
                &[1, 3],
                &[7]
            ),
            operator(
                7,
                "Scan parquet spark_catalog.default.orders",
                " [customer_id#2L]",
                Some(9_000),
                &[1],
                &[]
            ),
            operator(
                8,
                "Exchange",
                " hashpartitioning(id#4L, 200)",
                None,
                &[2, 3],
                &[9]
            ),
            operator(
                9,
                "Scan parquet spark_catalog.default.customers",
                " [id#4L]",
                Some(100),
                &[2],
                &[]
            ),
        ])
    }

    fn stage(id: u64, time_ms: u64) -> Value {
        let task = json!({"timeMs": time_ms, "rows": 10, "bytes": 100});
        json!({"stageId": id, "waitMs": 0, "timeMs": time_ms, "tasks": 8, "spillBytes": 0, "longestTask": task,
            "typicalTask": task})
    }

    #[test]
    fn a_redacted_plan_still_lists_its_steps() {
        let mut plan = join();
        for operator in plan.as_array_mut().unwrap() {
            *operator = with(
                operator.clone(),
                json!({"description": "", "rows": null, "stages": []}),
            );
        }
        let report = json!({"plans": [plan], "stages": [], "coreWaitMs": 0});
        let profile = explain(JOB, "", 5_000, serde_json::from_value(report).unwrap());
        assert_eq!(profile.slowest_step, NO_NUMBERS);
        let words: Vec<_> = profile.plan.iter().map(what_it_does).collect();
        assert!(words.contains(&"reading `orders`".to_owned()), "{words:?}");
        assert!(words.iter().any(|it| it.contains("joining")), "{words:?}");
    }

    /// Changes fields of a stage.
    fn with(mut stage: Value, changes: Value) -> Value {
        for (name, value) in changes.as_object().unwrap() {
            stage[name] = value.clone();
        }
        stage
    }

    fn profile(time_ms: u64, plan: &Value, stages: &[Value]) -> Profile {
        let report = json!({"plans": [[], plan], "stages": stages, "coreWaitMs": 0});
        explain(JOB, "", time_ms, serde_json::from_value(report).unwrap())
    }

    /// The plug-in's tests read the same file.
    #[test]
    fn the_profile_report_matches_the_example_file() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../proto/plugin/profile.json"
        );
        let mut example: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        let report = Report::deserialize(&example).unwrap();
        assert_eq!(report.plans[0][0].rows, Some(94));
        example["stages"][0]["skew"] = json!(0.0);
        assert_eq!(json!(report.stages), example["stages"]);
    }

    #[test]
    fn the_plan_is_an_indented_list_of_steps() {
        let stages = [stage(1, 500), stage(2, 100), stage(3, 9_000), stage(4, 50)];
        let profile = profile(10_000, &join(), &stages);
        let steps = profile.plan.iter().map(|step| {
            let operators = step.operators.iter().map(|it| (it.what.as_str(), it.rows));
            (step.depth, step.time_ms, operators.collect::<Vec<_>>())
        });
        let joined = "joining `orders` with `customers` on `customer_id`";
        let expected = [
            (0, 50, vec![("sorting by `total DESC`", None)]),
            (
                1,
                9_000,
                vec![("grouping by `region`", Some(5)), (joined, Some(9_000))],
            ),
            (2, 500, vec![("reading `orders`", Some(9_000))]),
            (2, 100, vec![("reading `customers`", Some(100))]),
        ];
        assert_eq!(steps.collect::<Vec<_>>(), expected);
        assert_eq!(profile.plan[1].stage_ids, [3]);
    }

    #[test]
    fn the_summary_names_the_slowest_step_and_its_cause() {
        let uneven = json!({
            "tasks": 200,
            "longestTask": {"timeMs": 40_000, "rows": 9_000_000, "bytes": 90_000_000},
            "typicalTask": {"timeMs": 200, "rows": 1_000, "bytes": 10_000},
        });
        let half = json!({
            "tasks": 2,
            "longestTask": {"timeMs": 40_000, "rows": 8_000_000, "bytes": 80_000_000},
            "typicalTask": {"timeMs": 26_000, "rows": 1_000_000, "bytes": 10_000_000},
        });
        let slow = json!({
            "longestTask": {"timeMs": 40_000, "rows": 10, "bytes": 100},
            "typicalTask": {"timeMs": 200, "rows": 10, "bytes": 100},
        });
        let went_into_join = "Most of the time (41.0 s of 45.0 s) went into joining `orders` with `customers` on \
            `customer_id` and grouping by `region`.";
        let cases = [
            (vec![stage(3, 41_000)], went_into_join.to_owned()),
            (
                vec![with(stage(3, 41_000), uneven)],
                format!(
                    "{went_into_join} One of its 200 tasks took 40.0 s, a typical one 200 ms. It read 9,000,000 rows, a \
                     typical one 1,000 rows: many rows have the same `customer_id`."
                ),
            ),
            (
                vec![with(stage(3, 41_000), half)],
                format!(
                    "{went_into_join} One of its 2 tasks took 40.0 s, a typical one 26.0 s. It read 8,000,000 rows, a \
                     typical one 1,000,000 rows: many rows have the same `customer_id`."
                ),
            ),
            (
                vec![with(stage(3, 41_000), slow)],
                format!(
                    "{went_into_join} One of its 8 tasks took 40.0 s, a typical one 200 ms. The slow task read no \
                     more than the others: its rows need more work, or its machine was slow."
                ),
            ),
            (
                vec![with(stage(3, 41_000), json!({"tasks": 1, "spillBytes": 3_u64 << 30}))],
                format!(
                    "{went_into_join} It ran as a single task, so it used only one core. 3.0 GiB did not fit into \
                     memory, and spilled to disk."
                ),
            ),
            (
                vec![with(stage(1, 5_000), json!({"waitMs": 30_000}))],
                "Most of the time (30.0 s of 45.0 s), Spark had no free core for this statement.".to_owned(),
            ),
            (
                vec![stage(1, 9_000), stage(2, 8_000), stage(3, 10_000)],
                "No step stands out. The longest one took 10.0 s of 45.0 s: joining `orders` with `customers` on \
                 `customer_id` and grouping by `region`."
                    .to_owned(),
            ),
            (
                vec![stage(1, 2_000)],
                "Spark's tasks took only 2.0 s of 45.0 s. In the rest of the time, Spark planned the query or waited \
                 for a table, or the client read the result."
                    .to_owned(),
            ),
            (
                vec![stage(1, 2_000), stage(7, 30_000)],
                "Most of the time (30.0 s of 45.0 s) went into preparing the query, such as listing files.".to_owned(),
            ),
            (vec![], "Spark needed no tasks for this statement.".to_owned()),
        ];
        for (stages, expected) in cases {
            assert_eq!(profile(45_000, &join(), &stages).slowest_step, expected);
        }
    }

    #[test]
    fn a_join_that_multiplies_rows_gets_a_remark() {
        let mut plan = join();
        plan[4]["rows"] = json!(400_000_000);
        let profile = profile(10_000, &plan, &[stage(3, 9_000)]);
        assert_eq!(
            profile.plan[1].remarks,
            ["The join made 400,000,000 rows out of 9,100."]
        );
    }

    #[test]
    fn spark_operators_are_described_in_plain_words() {
        let cases = [
            ("Scan csv ", "", "reading rows"),
            ("Filter", " (price#3 > 5)", "filtering"),
            (
                "Window",
                " [rank() AS r#1], [shop#2], [day#3 ASC NULLS FIRST]",
                "computing window functions for each `shop`",
            ),
            (
                "HashAggregate",
                "(keys=[], functions=[count(1)])",
                "computing totals",
            ),
            (
                "BroadcastNestedLoopJoin",
                " BuildRight, Cross",
                "comparing all rows of two inputs",
            ),
            (
                "ArrowEvalPython",
                " [f(x#1)#2], [pythonUDF0#3]",
                "running Python functions",
            ),
            (
                "Execute InsertIntoHadoopFsRelationCommand",
                " file:/t, false, Parquet",
                "writing",
            ),
            ("Project", " [a#1]", "passing rows on"),
            ("Sample", " 0.0, 0.5", "running `Sample`"),
        ];
        for (name, rest, expected) in cases {
            let plan = json!([operator(0, name, rest, None, &[1], &[])]);
            let profile = profile(1_000, &plan, &[stage(1, 900)]);
            assert_eq!(profile.plan[0].operators[0].what, expected);
        }
    }
}
