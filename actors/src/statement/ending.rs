//! Ends a statement: completes its result, commits its end, and releases its operation in Spark.
//!
//! **Invariant:** an operation is released in Spark only after the statement's end is applied. If the session
//! has another owner, nothing is done.

use std::time::Duration;

use libra_proto::registry::{
    Finish, RejectionCode, ResultManifest, SessionStateChange, StatementError, StatementState,
    Written, command,
};
use libra_proto::sql::classify;
use libra_proto::types::ErrorClass;
use tokio::time::{sleep, timeout};
use tracing::{Instrument as _, Span};

use crate::failpoint;
use crate::lease::Owner;
use crate::ports::{Proposed, ResultWriter, StoreError};
use crate::spark::unknown_changes;

use super::effect::end_of_failed;
use super::machine::End;
use super::runner::{CONTESTED_PAUSE, Outcome, Runner};
use super::spans;

/// How long the release of an operation may take.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);

impl Runner {
    /// Commits the end of the statement, with retries until this succeeds. Then releases the operation in Spark.
    pub(super) async fn finish(
        &self,
        end: End,
        writer: Option<&mut dyn ResultWriter>,
        leaves_orphan: bool,
    ) -> Outcome {
        let span = spans::finish(&self.statement, self.epoch);
        let committed = self.commit_end(end, writer, leaves_orphan);
        let outcome = committed.instrument(span).await;
        failpoint::hit("committed-not-released");
        // The registry's answer may arrive long after the commit, when the session may have another owner. So check
        // the fence again before the operation is released.
        let ended = outcome == Outcome::Ended && !leaves_orphan;
        if ended && self.fence.pass().await == Owner::This {
            self.release().await;
        }
        outcome
    }

    async fn commit_end(
        &self,
        end: End,
        mut writer: Option<&mut dyn ResultWriter>,
        leaves_orphan: bool,
    ) -> Outcome {
        if self.fence.pass().await == Owner::Another {
            return Outcome::NotOurs;
        }
        let (end, session_state) = match self.session_changes().await {
            Ok(changes) => (end, changes),
            Err(_) if end != End::Succeeded => (end, None),
            Err(reason) => (
                End::Failed(unknown_changes(&reason), Written::Unknown),
                None,
            ),
        };
        let is_whole =
            end == End::Succeeded && writer.as_ref().is_some_and(|it| !it.stored().truncated);
        let mut cache = None;
        if is_whole && self.statement.active_lookup().is_some() {
            let report = Box::pin(self.spark.cache_report(&self.statement.operation_id));
            cache = Some(Box::new(report.await));
        }
        let mut notes = Vec::new();
        if end == End::Succeeded && self.names_staged_file() {
            notes = Box::pin(self.spark.load_notes(&self.statement.operation_id)).await;
        }
        // A statement that has succeeded in Spark has written, even if its result is lost here.
        let mut written = Written::Yes;
        let (state, result, error) = match (end, &mut writer) {
            (End::Succeeded, Some(writer)) => match writer.seal().await {
                Ok(manifest) if self.lacks_wanted_rows(&manifest) => {
                    (StatementState::Failed, None, Some(too_large(manifest.rows)))
                }
                Ok(manifest) => (StatementState::Succeeded, Some(manifest), None),
                Err(StoreError::Superseded { .. }) => {
                    // Another writer stores the result. If this node turns out to be still the owner, the
                    // session actor starts a new runner, which continues the statement.
                    let _ = self.read_owner().await;
                    sleep(CONTESTED_PAUSE).await;
                    return Outcome::NotOurs;
                }
                Err(error) => {
                    let cause = error.to_string();
                    if matches!(error, StoreError::Io { .. })
                        && let Some(outcome) = self.move_session_away(&cause).await
                    {
                        return outcome;
                    }
                    let error = ErrorClass::ResultLost.error(cause);
                    (StatementState::Failed, None, Some(error))
                }
            },
            (End::Succeeded, None) => {
                let error = ErrorClass::ResultLost.error("its result was never stored");
                (StatementState::Failed, None, Some(error))
            }
            (End::Cancelled, _) => {
                written = Written::No;
                (StatementState::Cancelled, None, None)
            }
            (End::Failed(error, known), _) => {
                written = known;
                (StatementState::Failed, None, Some(error))
            }
            (End::FailedInSpark(error), _) => {
                let end = Box::pin(end_of_failed(&self.spark, &self.statement, error)).await;
                written = end.0;
                (StatementState::Failed, None, Some(end.1))
            }
        };
        failpoint::hit("stored-not-committed");
        Span::current().record("state", state.label());
        // Until the statement's end is committed, a small result is on no disk. So `commit` writes it to this node's
        // disk if the commit takes long.
        let inline = result.as_ref().is_some_and(|it| !it.inline.is_empty());
        let sealed = writer.filter(|_| inline);
        let finish = Finish {
            job: self.statement.job,
            epoch: self.epoch.0,
            state: state.into(),
            result,
            error,
            leaves_orphan,
            session_state,
            cache,
            notes,
            written: written.into(),
            ..Finish::default()
        };
        self.commit(command::Kind::Finish(finish), sealed).await
    }

    /// Whether rows are neither stored nor delivered, although the client wants all (invariant I39).
    fn lacks_wanted_rows(&self, result: &ResultManifest) -> bool {
        result.truncated && result.streamed_rows == 0 && self.statement.max_rows == 0
    }

    /// What the statement has changed in its session. `None` if the statement cannot change the session, or if no
    /// plug-in records the changes. An error says why Spark did not report the changes.
    async fn session_changes(&self) -> Result<Option<SessionStateChange>, String> {
        if !classify(&self.statement.code).may_change_session() {
            return Ok(None);
        }
        let id = self.statement.session_id.parse().ok();
        let view = id.and_then(|id| self.ports.registry.session(&id));
        let Some(view) = view.filter(|view| view.session.keeps_state) else {
            return Ok(None);
        };
        let changes = self.spark.state_changes(view.state.as_deref());
        let changes = changes.await.map_err(|error| error.error.message);
        if let Err(reason) = &changes {
            tracing::debug!(job_id = %self.job(), reason, "cannot read the session's state from Spark");
        }
        changes.map(Some)
    }

    /// Proposes a command about this statement until the registry answers.
    pub(super) async fn commit(
        &self,
        command: command::Kind,
        mut sealed: Option<&mut dyn ResultWriter>,
    ) -> Outcome {
        let mut backoff = Duration::from_millis(20);
        loop {
            if self.fence.pass().await == Owner::Another {
                return Outcome::NotOurs;
            }
            match self.ports.registry.propose(command.clone()).await {
                Proposed::Applied(_) => return Outcome::Ended,
                Proposed::Rejected(rejection) => {
                    return match rejection.code() {
                        RejectionCode::AlreadyEnded => Outcome::Ended,
                        code => {
                            tracing::warn!(job_id = %self.job(), ?code,
                                "the registry refused to record the statement's outcome");
                            Outcome::NotOurs
                        }
                    };
                }
                Proposed::Unknown(reason) => {
                    tracing::debug!(job_id = %self.job(), reason,
                        "the statement's outcome is not recorded yet");
                    if let Some(writer) = sealed.take()
                        && let Err(error) = writer.keep().await
                    {
                        tracing::warn!(job_id = %self.job(), %error,
                            "cannot keep the result while waiting for the statement's outcome to be recorded");
                    }
                    sleep(backoff).await;
                    backoff = (backoff * 2).min(Duration::from_secs(1));
                }
            }
        }
    }

    pub(super) async fn release(&self) {
        let call = self.spark.release(&self.statement.operation_id);
        let call = call.instrument(spans::release(&self.statement));
        if let Ok(Err(error)) = timeout(RELEASE_LIMIT, call).await {
            tracing::debug!(job_id = %self.job(), %error,
                "cannot release the operation; Spark removes it by itself");
        }
    }
}

fn too_large(stored_rows: u64) -> StatementError {
    ErrorClass::LimitExceeded.error(format!(
        "the result exceeds libra.results.max-bytes or max-rows after {stored_rows} rows, and no client has read it to \
         its end. Read it while it runs: with libra sql, Flight SQL, Thrift, or follow=true over REST. Or ask for fewer \
         rows, with LIMIT or maxRows"
    ))
}
