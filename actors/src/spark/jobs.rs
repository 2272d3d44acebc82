//! Reads the jobs of an operation from Spark's REST API, which belongs to its web UI.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::ui;

/// Spark's REST API reports the start and the end of a job this long after they happen.
const DELAY: Duration = Duration::from_millis(100);

/// The nodes of a physical plan whose rows become visible only after the last job. The tasks of other writers, such as
/// JDBC, commit their own rows.
const WRITERS_THAT_COMMIT_LAST: [&str; 3] = [
    "Execute InsertIntoHadoopFsRelationCommand",
    "Execute InsertIntoHiveTable",
    "WriteFiles",
];

/// How the jobs of an operation have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Jobs {
    /// The operation had no jobs.
    None,
    /// The last job has failed, or was cancelled, and its rows were not committed.
    Failed,
    /// All jobs have succeeded, or the tasks of the last one may have committed rows.
    MayHaveCommitted,
}

/// How the jobs of an ended operation have ended; `None` if this is still unknown after `limit`.
pub(super) async fn of_operation(
    ui_url: &str,
    app_id: &str,
    operation_id: &str,
    limit: Duration,
) -> Option<Jobs> {
    let authority = ui_url.strip_prefix("http://")?;
    let deadline = Instant::now() + limit;
    let get = |resource: String| async move {
        let path = format!("/api/v1/applications/{app_id}/{resource}");
        let left = deadline.saturating_duration_since(Instant::now());
        serde_json::from_slice::<Value>(&ui::get(authority, &path, left).await?).ok()
    };
    let failed_job = loop {
        sleep(DELAY).await;
        let jobs = get("jobs".to_owned()).await?;
        let Some(job) = last_job(jobs.as_array()?, operation_id) else {
            return Some(Jobs::None);
        };
        match job["status"].as_str()? {
            "SUCCEEDED" => return Some(Jobs::MayHaveCommitted),
            "FAILED" => break job["jobId"].clone(),
            _ => {}
        }
    };
    let executions =
        get("sql?details=false&planDescription=false&length=100000".to_owned()).await?;
    let id = execution_of(executions.as_array()?, &failed_job)?;
    let execution = get(format!("sql/{id}?planDescription=false")).await?;
    let mut nodes = execution["nodes"].as_array()?.iter();
    if nodes.any(|node| {
        WRITERS_THAT_COMMIT_LAST
            .iter()
            .any(|it| node["nodeName"] == *it)
    }) {
        Some(Jobs::Failed)
    } else {
        Some(Jobs::MayHaveCommitted)
    }
}

/// The operation's last job. Spark Connect tags each job with the id of its operation.
fn last_job<'a>(jobs: &'a [Value], operation_id: &str) -> Option<&'a Value> {
    let tag = format!("_Operation_{operation_id}");
    let has_tag = |job: &&Value| {
        let mut tags = job["jobTags"].as_array().into_iter().flatten();
        tags.any(|it| it.as_str().is_some_and(|it| it.ends_with(&tag)))
    };
    let own = jobs.iter().filter(has_tag);
    own.max_by_key(|job| job["jobId"].as_u64())
}

/// The id of the SQL execution that a failed job belongs to. Spark's list of executions may still show the job as running.
fn execution_of(executions: &[Value], job_id: &Value) -> Option<u64> {
    let has_job = |execution: &&Value| {
        let lists = ["failedJobIds", "runningJobIds"].map(|name| execution[name].as_array());
        lists.into_iter().flatten().any(|ids| ids.contains(job_id))
    };
    executions.iter().find(has_job)?["id"].as_u64()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_the_last_job_of_an_operation() {
        let job = |id: u64, operation: &str, status: &str| {
            let tag = format!("SparkConnect_OperationTag_User_u_Session_s_Operation_{operation}");
            json!({"jobId": id, "status": status, "jobTags": ["other", tag]})
        };
        let jobs = [
            job(5, "a", "FAILED"),
            job(4, "b", "SUCCEEDED"),
            job(3, "a", "SUCCEEDED"),
            job(6, "c", "RUNNING"),
            json!({"jobId": 9, "status": "SUCCEEDED"}),
        ];
        for (operation, expected) in [("a", Some(5)), ("b", Some(4)), ("c", Some(6)), ("d", None)] {
            let found = last_job(&jobs, operation).and_then(|job| job["jobId"].as_u64());
            assert_eq!(found, expected, "{operation}");
        }
    }
}
