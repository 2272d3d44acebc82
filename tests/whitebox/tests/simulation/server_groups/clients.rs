//! A user's session with a setting and a temporary view.
//!
//! **Invariants:** each accepted statement ends. It fails only because of a fault of the script. The session keeps its
//! state. No write runs twice, and each successful write has run.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::future::try_join_all;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::{ErrorClass, JobId};
use libra_tests::stub::engine::Execution;
use tokio::time::{Instant, sleep};

use super::groups::{Groups, SECOND};
use crate::spark_cluster::START_ERROR;
use crate::work::submission;
use crate::world::{NODES, World};

/// Longer than the longest day, in which the cluster can be full, and the longest pause after failed starts.
const MAX_WAIT: Duration = Duration::from_mins(25);
/// A node that starts again answers after this time.
const NODE_START: Duration = Duration::from_secs(10);
const QUERIES: [&str; 2] = ["SET user.value", "SELECT * FROM mine"];

pub(super) struct Client<'a> {
    groups: &'a Groups,
    user: &'static str,
    pool: &'static str,
    pub(super) session: String,
    /// The values that the setting and the view can have. More than one only after an unknown outcome.
    values: [Vec<String>; 2],
    writes: Vec<(String, Outcome)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// With the rows as Arrow has them, if they are in the registry.
    Succeeded(String),
    Unknown,
    /// No server could start.
    NotRun,
}

impl<'a> Client<'a> {
    pub(super) fn new(groups: &'a Groups, number: usize, pool: &'static str) -> Self {
        let user = ["ann", "bob"][number % 2];
        Self {
            groups,
            user,
            pool,
            session: format!("{user}-{number}"),
            values: Default::default(),
            writes: Vec::new(),
        }
    }

    /// Changes the setting (0) or the view (1).
    pub(super) async fn change_state(&mut self, object: usize) -> Result<()> {
        let value = format!("{}-{}.", self.session, World::now().as_millis());
        let changes = [
            format!("SET user.value = {value}"),
            format!("CREATE OR REPLACE TEMP VIEW mine AS SELECT '{value}'"),
        ];
        match self.run(&changes[object]).await? {
            Outcome::Succeeded(_) => self.values[object] = vec![value],
            // If the outcome of the first change is unknown, there may be nothing to read.
            Outcome::Unknown if !self.values[object].is_empty() => self.values[object].push(value),
            Outcome::Unknown | Outcome::NotRun => {}
        }
        Ok(())
    }

    /// Reads the setting and the view. Returns how many of them it has seen.
    pub(super) async fn check_state(&self) -> Result<usize> {
        let mut seen = 0;
        for (values, query) in self
            .values
            .iter()
            .zip(QUERIES)
            .filter(|it| !it.0.is_empty())
        {
            // After a crash, the rows are on the disk of a node.
            if let Outcome::Succeeded(rows) = self.run(query).await?
                && !rows.is_empty()
            {
                ensure!(
                    values.iter().any(|it| rows.contains(it)),
                    "{query}: {rows:?}, not {values:?}"
                );
                seen += 1;
            }
        }
        Ok(seen)
    }

    /// Runs so many writes at once.
    pub(super) async fn write(&mut self, count: usize, duration: Duration) -> Result<()> {
        let (ms, session, now) = (duration.as_millis(), &self.session, World::now());
        let write = |n| {
            format!(
                "/* stub: writes=1 delay_ms={ms} */ INSERT INTO t SELECT '{session} {now:?} {n}'"
            )
        };
        let writes: Vec<_> = (0..count).map(write).collect();
        let outcomes = try_join_all(writes.iter().map(|it| self.run(it))).await?;
        self.writes.extend(writes.into_iter().zip(outcomes));
        Ok(())
    }

    /// Compares the writes since the last call with what Spark has run. Returns their number.
    pub(super) fn check_writes(&mut self, executions: &[Execution]) -> Result<usize> {
        for (write, outcome) in &self.writes {
            let runs: Vec<_> = executions
                .iter()
                .filter(|it| it.code.contains(write))
                .collect();
            let is_right = match outcome {
                Outcome::Succeeded(_) => runs.len() == 1 && runs[0].written.is_some(),
                Outcome::Unknown => runs.len() <= 1,
                Outcome::NotRun => runs.is_empty(),
            };
            ensure!(
                is_right,
                "`{write}` is {outcome:?}, but Spark has run {runs:?}"
            );
        }
        Ok(std::mem::take(&mut self.writes).len())
    }

    pub(super) async fn run(&self, code: &str) -> Result<Outcome> {
        self.outcome(self.submit(code).await?).await
    }

    pub(super) async fn submit(&self, code: &str) -> Result<JobId> {
        let world = &self.groups.world;
        // The answer of a node that crashes is lost. The key lets the next one find the statement.
        let key = uuid::Uuid::new_v4().to_string();
        let submit = async || {
            let mut submission = submission(&self.session, code, &key)?;
            submission.request.pool = Some(self.pool.to_owned());
            let user = self.user.parse()?;
            let submitted = world.call(world.one_of(&NODES), |service, caller| async move {
                let caller = caller.with_unchecked_name(Some(user));
                Box::pin(service.statements.submit(&caller, submission)).await
            });
            Ok(JobId(submitted.await??.statement.record.job))
        };
        self.repeat_while_node_is_down(submit).await
    }

    pub(super) async fn outcome(&self, job: JobId) -> Result<Outcome> {
        let record = self.until_ended(job).await?;
        let error = record.error.clone().unwrap_or_default();
        if record.state() == StatementState::Succeeded {
            let rows = record
                .result
                .as_ref()
                .map(|it| String::from_utf8_lossy(&it.inline).into_owned());
            return Ok(Outcome::Succeeded(rows.unwrap_or_default()));
        }
        self.groups
            .world
            .tell(format!("{job} on {}: {}", record.server, error.message));
        if error.error_class == ErrorClass::OutcomeUnknown.name()
            && self.groups.killed.borrow().contains(&record.server)
        {
            return Ok(Outcome::Unknown);
        }
        let names_kill = self
            .groups
            .killed
            .borrow()
            .iter()
            .any(|it| it.starts_with(self.pool))
            && [
                "its driver has died",
                "it was killed",
                "its driver has stopped reporting",
            ]
            .iter()
            .any(|it| error.message.contains(it));
        if error.message.contains("have failed to start")
            && (error.message.contains(START_ERROR) || names_kill)
        {
            return Ok(Outcome::NotRun);
        }
        bail!("no fault explains the end of {record:?}")
    }

    async fn until_ended(&self, job: JobId) -> Result<Arc<StatementRecord>> {
        let (world, deadline) = (&self.groups.world, Instant::now() + MAX_WAIT);
        let poll = async || {
            let found = world.call(world.one_of(&NODES), move |service, caller| async move {
                service
                    .statements
                    .await_statement(&caller, job, None, Instant::now() + 8 * SECOND)
                    .await
            });
            Ok(found.await??)
        };
        loop {
            let found = self.repeat_while_node_is_down(poll).await?;
            if found.record.state().has_ended() {
                return Ok(found.record);
            }
            ensure!(
                Instant::now() < deadline,
                "a statement does not end: {found:?}"
            );
        }
    }

    async fn repeat_while_node_is_down<T>(&self, call: impl AsyncFn() -> Result<T>) -> Result<T> {
        loop {
            let began_at = World::now();
            let answer = call().await;
            if answer.is_ok()
                || self
                    .groups
                    .node_down_until
                    .get()
                    .is_none_or(|it| began_at > it + NODE_START)
            {
                return answer;
            }
            sleep(SECOND).await;
        }
    }
}
