//! Decides how guarded writes continue after the loss of their Spark server, while this node is the leader.
//!
//! A write without a commit grant has changed nothing. For one with a grant, the new server of its session looks the receipt
//! up in the table's log. Each step can be repeated, so the next leader begins again.
//!
//! **Invariant:** "not found" counts only if it was read after the commit had become impossible.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions, SparkError};
use libra_proto::registry::resolve_write::Outcome;
use libra_proto::registry::{
    ResolveWrite, SessionState, StatementAccess, StatementRecord, command,
};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{CommitLookup, CommitQuery, JobId};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::{BackgroundService, RaftRegistry};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const LOOKUP_PAUSE: Duration = Duration::from_secs(2);
/// A commit's outcome is declared unknown if it is unresolved this long after both the loss and any confirmed
/// termination.
const MAX_DOUBT_MS: u64 = 300_000;

/// Recovers each lost write in a task of its own. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut tasks: BTreeMap<u64, AbortOnDropHandle<()>> = BTreeMap::new();
    let mut rounds = LeaderRounds::new(registry.leadership(), CHECK_INTERVAL);
    loop {
        rounds.next_with(&mut tasks).await;
        let lost: Vec<_> = service.view(|it| it.lost_writes().cloned().collect());
        tasks.retain(|job, task| !task.is_finished() && lost.iter().any(|it| it.job == *job));
        for statement in lost {
            tasks.entry(statement.job).or_insert_with(|| {
                let recovery = Recovery {
                    service: service.clone(),
                    options,
                    statement,
                };
                spawn_task("write-recovery", recovery.run(registry.clone()))
            });
        }
    }
}

struct Recovery {
    service: BackgroundService,
    options: ClientOptions,
    statement: Arc<StatementRecord>,
}

impl Recovery {
    async fn run(self, registry: RaftRegistry) {
        let job = JobId(self.statement.job);
        let CommitLookup { is_found, doubt } = self.until_decided().await;
        tracing::info!(job_id = %job, is_found, doubt, "checked whether a write was committed before its \
            Spark server was lost");
        let outcome = if !doubt.is_empty() {
            Outcome::Unknown(doubt)
        } else if is_found {
            Outcome::Found(libra_storage::empty_result(job))
        } else {
            let access = self.service.access_for_second_attempt(&self.statement);
            access.map_or_else(Outcome::Refused, Outcome::Repeat)
        };
        let resolve = ResolveWrite {
            job: job.0,
            attempts: self.statement.attempts,
            outcome: Some(outcome),
        };
        // After a failure the next round starts another task.
        let _ = registry.propose(command::Kind::ResolveWrite(resolve)).await;
    }

    async fn until_decided(&self) -> CommitLookup {
        let Some(write) = self.statement.lost_write().filter(|it| it.has_grant) else {
            return CommitLookup::default();
        };
        // Safety depends on this time, so it is not taken from the registry's clock, which can jump.
        let mut dead_since = None;
        loop {
            let termination = self
                .service
                .view(|it| it.lock_owner(&write.process)?.termination.clone());
            dead_since = termination
                .as_ref()
                .map(|_| dead_since.unwrap_or_else(Instant::now));
            let doubt = match self.query(&write.receipt, dead_since) {
                None => "its session has no Spark server".to_owned(),
                Some((client, query)) => match decide(&client, &query).await {
                    Ok(Some(lookup)) => return lookup,
                    Ok(None) if termination.is_some() => "a commit sent by the dead server may still take effect".to_owned(),
                    Ok(None) => "the commit is not in the table's log, but there is no confirmation that the server is dead".to_owned(),
                    Err(error) => format!("the table's log is unavailable: {}", error.error.message),
                },
            };
            tracing::debug!(
                job = self.statement.job,
                doubt,
                "the outcome of a commit is still unknown"
            );
            let since_ms = write.lost_at_ms.max(termination.map_or(0, |it| it.at_ms));
            if self.service.now_ms().saturating_sub(since_ms) > MAX_DOUBT_MS {
                return CommitLookup {
                    is_found: false,
                    doubt,
                };
            }
            sleep(LOOKUP_PAUSE).await;
        }
    }

    /// The present server of the statement's session, and the question for it. `None` while the session is not open.
    fn query(&self, receipt: &str, dead_since: Option<Instant>) -> Option<(Client, CommitQuery)> {
        let id = self.statement.session_id.parse().ok()?;
        let (server, query) = self.service.view(|registry| {
            let session = registry
                .session(&id)
                .filter(|it| it.state() == SessionState::Open)?;
            let incarnation = session.incarnation.as_ref()?;
            let query = CommitQuery {
                user: incarnation.spark_user_id.clone(),
                session: incarnation.spark_session_id.clone(),
                registry_id: registry.registry_id()?.to_owned(),
                receipt: receipt.to_owned(),
                dead_for_ms: dead_since.and_then(|it| it.elapsed().as_millis().try_into().ok()),
            };
            Some((session.server.clone(), query))
        })?;
        let address = self.service.options().servers.of_session(&server).ok()??;
        let client = Client::new(&address, self.options).ok()?;
        // If the catalog no longer lets this user in, the calls fail, and the outcome is unknown.
        let user = &self.statement.user;
        let client = match &self.statement.access {
            Some(access) => client.for_user(user, access),
            None => client.for_absent_user(user),
        };
        Some((client, query))
    }
}

/// Finds out whether the commit happened. `None` if it was not found, but could still happen.
async fn decide(client: &Client, query: &CommitQuery) -> Result<Option<CommitLookup>, SparkError> {
    let first = client.find_commit(query).await?;
    let skips_barrier = safety::is_off(Safety::CommitBarrier) && query.dead_for_ms.is_some();
    if first.is_found || !first.doubt.is_empty() || skips_barrier {
        Ok(Some(first))
    } else if client.block_commit(query).await? {
        client.find_commit(query).await.map(Some)
    } else {
        Ok(None)
    }
}

impl BackgroundService {
    /// Checks the second attempt of a write like a new statement. Spark checks the privileges on tables.
    /// Returns what the statement's user may do now. It is never more than at the acceptance.
    ///
    /// # Errors
    /// The reason, if the user could no longer submit the statement.
    pub fn access_for_second_attempt(
        &self,
        statement: &StatementRecord,
    ) -> Result<StatementAccess, String> {
        let mut access = statement.access.as_deref().cloned().unwrap_or_default();
        // The Spark Connect port checks its client when it sends the request again.
        if !self.auth.requires_authentication() || statement.forwarded.is_some() {
            return Ok(access);
        }
        let (user, pool) = (&statement.user, &statement.pool);
        let now = self.privileges.access_of(user);
        access.groups.retain(|it| now.groups.contains(it));
        access.is_admin &= now.is_admin;
        if !access.is_admin {
            self.pools
                .check_member(pool, user, &access.groups)
                .map_err(|it| it.message)?;
        }
        Ok(access)
    }
}
