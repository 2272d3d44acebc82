//! Ends a statement: completes its result, commits its end, and releases its operation in Spark.
//!
//! **Invariant:** an operation is released in Spark only after the statement's end is applied. If the session
//! has another owner, nothing is done.

use std::time::Duration;

use libra_proto::registry::{
    Finish, RejectionCode, ResultManifest, StatementError, StatementState, Written, command,
};
use libra_proto::sql::classify;
use libra_proto::types::ErrorClass;
use tokio::time::{sleep, timeout};
use tracing::{Instrument as _, Span};

use crate::failpoint;
use crate::lease::Owner;
use crate::ports::{Proposed, ResultWriter, StoreError};
use crate::spark::{EndPart, EndQuestions, EndReport, unknown_changes};

use super::effect::{end_of_failed, parts_of_failed};
use super::machine::End;
use super::runner::{CONTESTED_PAUSE, InSpark, Outcome, Runner};
use super::spans;

/// How long the release of an operation may take.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);

impl Runner {
    /// Commits the end of the statement, with retries until this succeeds. Then releases the operation in Spark.
    pub(super) async fn finish(
        &self,
        end: End,
        writer: Option<&mut dyn ResultWriter>,
        in_spark: InSpark,
    ) -> Outcome {
        let span = spans::finish(&self.statement, self.epoch);
        let mut leaves_orphan = in_spark == InSpark::MayRun;
        let committed = async {
            if self.fence.pass().await == Owner::Another {
                return Outcome::NotOurs;
            }
            let is_whole = writer.as_ref().is_some_and(|it| !it.stored().truncated);
            let parts = self.parts_of(&end, is_whole, in_spark);
            let report = Box::pin(self.end_report(parts.clone())).await;
            leaves_orphan |= parts.contains(&EndPart::Tasks) && report.may_have_tasks();
            Box::pin(self.commit_end(end, writer, (report, &parts), leaves_orphan)).await
        };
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
        (mut report, parts): (EndReport, &[EndPart]),
        leaves_orphan: bool,
    ) -> Outcome {
        let (end, session_state) = match report.take_changes() {
            Ok(changes) => (end, changes),
            Err(error) => {
                let reason = error.error.message;
                tracing::debug!(job_id = %self.job(), reason, "cannot read the session's state from Spark");
                match end {
                    End::Succeeded => (
                        End::Failed(unknown_changes(&reason), Written::Unknown),
                        None,
                    ),
                    other => (other, None),
                }
            }
        };
        let has = |part| end == End::Succeeded && parts.contains(&part);
        let cache = has(EndPart::Cache).then(|| Box::new(report.cache()));
        let notes = has(EndPart::Notes).then(|| report.notes());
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
                let end = end_of_failed(&report, &self.statement, error);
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
            notes: notes.unwrap_or_default(),
            usage: report.usage(),
            written: written.into(),
            ..Finish::default()
        };
        self.commit(command::Kind::Finish(finish), sealed).await
    }

    /// Whether rows are neither stored nor delivered, although the client wants all (invariant I39).
    fn lacks_wanted_rows(&self, result: &ResultManifest) -> bool {
        result.truncated && result.streamed_rows == 0 && self.statement.max_rows == 0
    }

    /// What the plug-in must report about this end. `is_whole` tells whether all rows are stored.
    fn parts_of(&self, end: &End, is_whole: bool, in_spark: InSpark) -> Vec<EndPart> {
        let mut parts = match end {
            End::Succeeded => vec![EndPart::Usage],
            End::FailedInSpark(error) => parts_of_failed(&self.statement, Some(error)),
            End::Cancelled | End::Failed(..) => parts_of_failed(&self.statement, None),
        };
        if *end == End::Succeeded {
            let is_cacheable = is_whole && self.statement.active_lookup().is_some();
            parts.extend(is_cacheable.then_some(EndPart::Cache));
            parts.extend(self.names_staged_file().then_some(EndPart::Notes));
        }
        if in_spark != InSpark::Ended {
            parts.retain(|it| !matches!(it, EndPart::Tasks | EndPart::Usage));
        }
        parts
    }

    /// Also asks for the changes of the session, if the statement can make any and a plug-in records them.
    async fn end_report(&self, parts: Vec<EndPart>) -> EndReport {
        let statement = &self.statement;
        let id = statement.session_id.parse().ok();
        let id = id.filter(|_| classify(&statement.code).may_change_session());
        let view = id.and_then(|id| self.ports.registry.session(&id));
        let view = view.filter(|view| view.session.keeps_state);
        let questions = EndQuestions {
            wants_changes: view.is_some(),
            known_state: view.as_ref().and_then(|it| it.state.as_deref()),
            ..EndQuestions::new(&statement.user, &statement.operation_id, parts)
        };
        self.spark.end_report(questions).await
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
