//! Asks Libra's plug-in in Spark (`coordinator/spark-plugin`) which operations have tasks in Spark's scheduler.
//!
//! Spark's generated code can ignore an interrupt. So the tasks of an operation can run for minutes after its end.

use std::collections::BTreeMap;

use super::error::SparkErrorKind;
use super::session::SparkSession;

/// For this key, the plug-in returns the number of running tasks per operation, as JSON. Operations without running
/// tasks are left out.
const TASKS_KEY: &str = "libra.tasks";

impl SparkSession {
    /// Whether Spark may still run tasks of an operation. Also true if Spark does not answer. False if Spark has no
    /// plug-in that could tell.
    ///
    /// # Cancel safety
    /// May be dropped and called again.
    pub async fn may_have_tasks(&self, operation_id: &str) -> bool {
        match self.client().ask_plugin(TASKS_KEY.to_owned()).await {
            Ok(answer) => answer.is_some_and(|answer| has_tasks(&answer, operation_id)),
            Err(error) => matches!(
                error.kind,
                SparkErrorKind::Refused | SparkErrorKind::Unreachable
            ),
        }
    }
}

fn has_tasks(answer: &str, operation_id: &str) -> bool {
    let tasks = serde_json::from_str::<BTreeMap<String, u64>>(answer);
    tasks.is_ok_and(|tasks| tasks.contains_key(operation_id))
}

#[cfg(test)]
mod tests {
    use super::has_tasks;

    #[test]
    fn only_operations_in_the_answer_have_tasks() {
        assert!(has_tasks(r#"{"a": 3, "b": 1}"#, "b"));
        assert!(!has_tasks(r#"{"a": 3}"#, "b"));
        assert!(!has_tasks("{}", "b"));
    }
}
