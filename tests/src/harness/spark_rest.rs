//! Reads Spark's own record of what it ran, through the REST API of its UI.
//!
//! **Invariant:** this module only reads. Executions are identified by a literal in the plan, not
//! by the description, which Spark truncates.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::marker::Marker;
use super::wait::{sleep_for, until, until_some};

/// Maximum delay of Spark's record.
const RECORDED_WITHIN: Duration = Duration::from_secs(30);
/// Pause between two reads of all executions. Each read costs Spark much processor time.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// One SQL execution in Spark's own list.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Execution {
    /// Spark's id of the execution.
    pub id: u64,
    /// `RUNNING`, `COMPLETED` or `FAILED`.
    pub status: String,
    /// The physical plan, with its literals.
    #[serde(default)]
    pub plan_description: String,
    /// Ids of its successful Spark jobs.
    #[serde(default)]
    pub success_job_ids: Vec<u64>,
}

#[derive(Debug, Deserialize)]
struct Application {
    id: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Job {
    job_id: u64,
    stage_ids: Vec<u64>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stage {
    stage_id: u64,
    #[serde(default)]
    scheduling_pool: String,
    #[serde(default)]
    num_tasks: u64,
    #[serde(default)]
    num_active_tasks: u64,
    #[serde(default)]
    num_complete_tasks: u64,
    /// Milliseconds.
    #[serde(default)]
    executor_run_time: u64,
    #[serde(rename = "firstTaskLaunchedTime")]
    launched: Option<String>,
}

/// Statistics of a statement's tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Work {
    /// Number of tasks.
    pub tasks: u64,
    /// Total time that the tasks occupied a core.
    pub run: Duration,
}

/// A reader of one Spark UI.
#[derive(Debug, Clone)]
pub struct SparkRest {
    base: String,
    http: reqwest::Client,
}

impl SparkRest {
    /// For the UI at `base`, such as `http://127.0.0.1:4040`.
    ///
    /// # Errors
    /// If no HTTP client can be made.
    pub fn new(base: &str) -> Result<Self> {
        let base = format!("{}/api/v1/applications", base.trim_end_matches('/'));
        Ok(Self {
            base,
            http: super::api::http_client()?,
        })
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let url = format!("{}{path}", self.base);
        // Spark answers 404 if it evicts a record while it lists them. Once a shared server has a thousand executions, each
        // new one of any test can cause that.
        let response = until_some(&url, RECORDED_WITHIN, || async {
            let response = self.http.get(&url).send().await?;
            Ok((response.status() != StatusCode::NOT_FOUND).then_some(response))
        });
        let response = response.await?.error_for_status()?;
        response
            .json()
            .await
            .with_context(|| format!("answer to {url}"))
    }

    async fn application(&self) -> Result<String> {
        let all: Vec<Application> = self.get("").await?;
        let first = all
            .into_iter()
            .next()
            .context("Spark's UI knows no application")?;
        Ok(first.id)
    }

    /// All SQL executions whose plan holds the marker.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn executions_of(&self, marker: Marker) -> Result<Vec<Execution>> {
        let literal = marker.to_string();
        let all = self.all_executions().await?;
        Ok(all
            .into_iter()
            .filter(|e| e.plan_description.contains(&literal))
            .collect())
    }

    /// All SQL executions that Spark still lists: the last thousand, by default.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn all_executions(&self) -> Result<Vec<Execution>> {
        let app = self.application().await?;
        // With the details of each plan, the response would have 140 MB.
        let query = "details=false&planDescription=true&offset=0&length=100000";
        self.get(&format!("/{app}/sql?{query}")).await
    }

    /// Number of times that Spark began to run the statement with this marker.
    ///
    /// # Errors
    /// As [`SparkRest::executions_of`].
    pub async fn executions(&self, marker: Marker) -> Result<usize> {
        Ok(self.executions_of(marker).await?.len())
    }

    /// Waits until Spark runs the statement with this marker.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn until_running(&self, marker: Marker, limit: Duration) -> Result<()> {
        self.until_running_is(true, marker, limit).await
    }

    /// Waits until Spark no longer runs the statement with this marker.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn until_stopped(&self, marker: Marker, limit: Duration) -> Result<()> {
        self.until_running_is(false, marker, limit).await
    }

    async fn until_running_is(&self, wanted: bool, marker: Marker, limit: Duration) -> Result<()> {
        let verb = if wanted { "run" } else { "stop" };
        until(&format!("Spark to {verb} {marker}"), limit, || async {
            sleep_for(POLL_PAUSE).await;
            let all = self.executions_of(marker).await?;
            Ok(all.iter().any(|it| it.status == "RUNNING") == wanted)
        })
        .await
    }

    /// Checks that Spark ran the statement with this marker exactly `times` times. Spark's record
    /// lags behind its responses, so this waits until there are enough executions, then checks that
    /// there are not more.
    ///
    /// # Errors
    /// If there are fewer after 30 s, or more.
    pub async fn ran(&self, marker: Marker, times: usize) -> Result<()> {
        until(
            "Spark's record of the statement",
            RECORDED_WITHIN,
            || async { Ok(self.executions(marker).await? >= times) },
        )
        .await?;
        let counted = self.executions(marker).await?;
        ensure!(
            counted == times,
            "Spark ran {marker} {counted} times, not {times}"
        );
        Ok(())
    }

    /// Scheduling pools of the stages of the ended statement with this marker.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn pools_of(&self, marker: Marker) -> Result<BTreeSet<String>> {
        let stages = self.stages_of(marker).await?.into_iter();
        Ok(stages.map(|stage| stage.scheduling_pool).collect())
    }

    /// Statistics of all tasks that this Spark has run in a pool. `None` if it has no record of any.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn work_in(&self, pool: &str) -> Result<Option<Work>> {
        let app = self.application().await?;
        let mut stages: Vec<Stage> = self.get(&format!("/{app}/stages")).await?;
        // Spark also lists stages that it has skipped.
        stages.retain(|stage| stage.launched.is_some() && stage.scheduling_pool == pool);
        Ok((!stages.is_empty()).then(|| Work {
            tasks: stages.iter().map(|stage| stage.num_tasks).sum(),
            run: Duration::from_millis(stages.iter().map(|stage| stage.executor_run_time).sum()),
        }))
    }

    async fn stages_of(&self, marker: Marker) -> Result<Vec<Stage>> {
        let app = self.application().await?;
        let executions = self.executions_of(marker).await?;
        let jobs: Vec<Job> = self.get(&format!("/{app}/jobs")).await?;
        let stages: Vec<Stage> = self.get(&format!("/{app}/stages")).await?;
        let is_of = |job: &Job| {
            let mut ids = executions.iter().flat_map(|e| &e.success_job_ids);
            ids.any(|id| *id == job.job_id)
        };
        let stage_ids: BTreeSet<u64> = jobs
            .into_iter()
            .filter(is_of)
            .flat_map(|job| job.stage_ids)
            .collect();
        Ok(stages
            .into_iter()
            .filter(|stage| stage_ids.contains(&stage.stage_id))
            .collect())
    }

    /// Number of tasks that run now in a pool.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn running_tasks(&self, pool: &str) -> Result<u64> {
        let stages = self.active_stages().await?.into_iter();
        let of_pool = stages.filter(|stage| stage.scheduling_pool == pool);
        Ok(of_pool.map(|stage| stage.num_active_tasks).sum())
    }

    /// Whether a stage that still runs has completed a task.
    ///
    /// # Errors
    /// If the UI does not respond, or returns something else.
    pub async fn has_partly_completed_stage(&self) -> Result<bool> {
        let stages = self.active_stages().await?;
        Ok(stages
            .iter()
            .any(|it| it.num_complete_tasks > 0 && it.num_active_tasks > 0))
    }

    pub(super) async fn is_idle(&self) -> Result<bool> {
        Ok(self.active_stages().await?.is_empty())
    }

    async fn active_stages(&self) -> Result<Vec<Stage>> {
        let app = self.application().await?;
        self.get(&format!("/{app}/stages?status=active")).await
    }
}
