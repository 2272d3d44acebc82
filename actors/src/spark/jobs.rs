//! Reads the jobs of an operation from Spark's REST API, which belongs to its web UI.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::ui;

/// Spark's REST API reports the start and the end of a job this long after they happen.
const DELAY: Duration = Duration::from_millis(100);

/// How the jobs of an operation have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Jobs {
    /// The operation had no jobs.
    None,
    /// The last job has failed, or was cancelled.
    Failed,
    /// All jobs have succeeded.
    Succeeded,
}

/// How the jobs of an ended operation have ended; `None` if this is still unknown after `limit`.
pub(super) async fn of_operation(
    ui_url: &str,
    app_id: &str,
    operation_id: &str,
    limit: Duration,
) -> Option<Jobs> {
    let authority = ui_url.strip_prefix("http://")?;
    let path = format!("/api/v1/applications/{app_id}/jobs");
    let deadline = Instant::now() + limit;
    loop {
        sleep(DELAY).await;
        let left = deadline.saturating_duration_since(Instant::now());
        let body = ui::get(authority, &path, left).await?;
        let jobs: Vec<Value> = serde_json::from_slice(&body).ok()?;
        if let Some(jobs) = ended(&jobs, operation_id) {
            return Some(jobs);
        }
    }
}

/// How the jobs of an operation have ended; `None` while one of them runs. Spark Connect gives each job a tag
/// with the id of its operation.
fn ended(jobs: &[Value], operation_id: &str) -> Option<Jobs> {
    let tag = format!("_Operation_{operation_id}");
    let has_tag = |job: &&Value| {
        let mut tags = job["jobTags"].as_array().into_iter().flatten();
        tags.any(|it| it.as_str().is_some_and(|it| it.ends_with(&tag)))
    };
    let last = jobs
        .iter()
        .filter(has_tag)
        .max_by_key(|job| job["jobId"].as_u64());
    match last.map(|job| job["status"].as_str().unwrap_or_default()) {
        None => Some(Jobs::None),
        Some("SUCCEEDED") => Some(Jobs::Succeeded),
        Some("FAILED") => Some(Jobs::Failed),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_job_of_the_operation_tells() {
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
        for (operation, expected) in [
            ("a", Some(Jobs::Failed)),
            ("b", Some(Jobs::Succeeded)),
            ("c", None),
            ("d", Some(Jobs::None)),
        ] {
            assert_eq!(ended(&jobs, operation), expected, "{operation}");
        }
    }
}
