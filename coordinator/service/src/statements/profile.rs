//! Explains where a statement spends its time.
//!
//! Libra's plug-in in Spark knows the plans. Spark forgets old ones, and all of them when it restarts. So each node
//! keeps the profiles of long statements in its history.

use std::time::Duration;

use libra_actors::spark::ClientOptions;
use libra_api::Profile;
use libra_profile::{Report, Statement, explain};
use libra_proto::registry::StatementRecord;
use libra_proto::secrets;
use libra_proto::types::{JobId, SessionId};
use libra_storage::history::{profile_of, run_time_ms};

use tokio::time::sleep;

use crate::{BackgroundService, Caller, ErrorCode, ServiceError, StatementService};

/// Minimum run time of a statement whose profile is kept, in milliseconds.
const MIN_RUN_MS: u64 = 1_000;
/// Pause between two searches for statements whose profiles are kept.
const KEEP_INTERVAL: Duration = Duration::from_millis(300);
/// Maximum number of statements that one search returns.
const MAX_FOUND: usize = 500;

impl StatementService {
    /// Explains where a statement spends or has spent its time.
    ///
    /// # Errors
    /// When there is no such statement, nobody has its plan, or there is no leader.
    pub async fn profile(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<Profile, ServiceError> {
        let statement = self.statement(caller, job, session).await?;
        match self.kept_profile(&statement.record).await? {
            Some(profile) => Ok(profile),
            None => {
                let options = ClientOptions::default();
                self.ask_for_profile(&statement.record, options).await
            }
        }
    }

    /// The profile of a statement, if this node has kept it. Does not ask Spark.
    ///
    /// # Errors
    /// When the history cannot be read.
    pub async fn kept_profile(
        &self,
        statement: &StatementRecord,
    ) -> Result<Option<Profile>, ServiceError> {
        if !is_kept(statement) {
            return Ok(None);
        }
        let job = JobId(statement.job);
        let found = self.core.registry.history.find(job).await?;
        Ok(found.as_ref().and_then(profile_of))
    }

    async fn ask_for_profile(
        &self,
        statement: &StatementRecord,
        options: ClientOptions,
    ) -> Result<Profile, ServiceError> {
        let job = JobId(statement.job);
        let unknown = |why: &str| {
            let message = format!("the plan of {job} is not known: {why}");
            ServiceError::new(ErrorCode::ProfileNotFound, message).with("job_id", job)
        };
        if statement.started_at_ms == 0 {
            return Err(unknown("it did not run"));
        }
        let forgotten = "Spark has made none, or no longer has it. Spark discards old plans, and loses all plans when \
            it restarts. Libra keeps the plans of statements that ran for 1 s or longer";
        let address = self.core.options.servers.of_session(&statement.server);
        let Ok(Some(address)) = address else {
            return Err(unknown(forgotten));
        };
        let client = self
            .servers
            .clients
            .get(&address, options)
            .map_err(ServiceError::internal)?;
        let report = client.profile(&statement.operation_id).await;
        let report = report.map_err(|error| {
            tracing::debug!(%error, %job, "Spark does not tell a plan");
            unknown("Spark does not answer")
        })?;
        let report: Report = report.ok_or_else(|| unknown("Spark has no plug-in of Libra"))?;
        if !report.has_plan() || report.is_of_others(&statement.user) {
            return Err(unknown(forgotten));
        }
        let shown = secrets::redact_statement(statement);
        let text = format!("{} {}", shown.code, shown.parameters);
        let known = Statement {
            job,
            text: &text,
            pool: &statement.pool,
            queue_ms: statement
                .started_at_ms
                .saturating_sub(statement.submitted_at_ms),
            time_ms: run_time_ms(statement, self.core.now_ms()),
            has_policies: !statement.policies.is_empty(),
        };
        Ok(explain(&known, report))
    }

    async fn keep_profile(
        &self,
        statement: &StatementRecord,
        options: ClientOptions,
    ) -> Result<(), ServiceError> {
        if self.kept_profile(statement).await?.is_some() {
            return Ok(());
        }
        let profile = self.ask_for_profile(statement, options).await?;
        let history = &self.core.registry.history;
        let kept = history.put_profile(JobId(statement.job), &profile).await;
        kept.map_err(ServiceError::internal)
    }
}

impl BackgroundService {
    /// Keeps the profile of each long statement, until the registry closes.
    pub async fn keep_profiles(self, options: ClientOptions) {
        let mut changes = self.core.registry.handle.subscribe();
        let mut from = (self.now_ms(), JobId(0));
        while changes.changed().await {
            sleep(KEEP_INTERVAL).await;
            loop {
                // The usage is recorded when Spark's numbers no longer change.
                let statements = self.view(|registry| registry.usage_from(from, MAX_FOUND));
                let Some(last) = statements.last() else { break };
                from = (last.usage_at_ms, JobId(last.job + 1));
                for statement in statements.iter().filter(|it| is_kept(it)) {
                    if let Err(error) = self.statements.keep_profile(statement, options).await {
                        tracing::debug!(%error, job = statement.job, "a profile is not kept");
                    }
                }
            }
        }
    }
}

fn is_kept(statement: &StatementRecord) -> bool {
    statement.state().has_ended() && run_time_ms(statement, 0) >= MIN_RUN_MS
}
