//! Proposes commands: on this node if it leads, otherwise through the leader.

use std::sync::Arc;

use futures::future::BoxFuture;
use libra_proto::registry::{Applied, Command};
use libra_proto::trace;
use libra_proto::types::NodeId;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::impls::ProgressResponder;
use prost::Message;
use tokio::time::{Instant, timeout_at};
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use super::{Handle, Inner, pause};
use crate::error::ProposeError;
use crate::network::forward::{self, Attempt};
use crate::type_config::{self, CommittedLeaderId, Proposal};

/// The result of a command, and the index of its log entry.
pub(crate) type Written = (Applied, u64);

impl Handle {
    /// Proposes a command, through the leader if that is another node, and waits until this node has applied the
    /// command. So the caller can read the effect at once. While no leader can be reached, tries again within the
    /// node's timeout. The caller sets the command's time and proposer.
    ///
    /// # Errors
    /// See [`ProposeError`]. [`ProposeError::outcome`] says whether the command may be proposed again. The outcome is
    /// unknown if the leader received the command but did not answer.
    ///
    /// # Cancel safety
    /// If the future is dropped, the outcome is unknown: the command may still be applied.
    pub async fn propose(&self, command: Command) -> Result<Applied, ProposeError> {
        let deadline = Instant::now() + self.inner.limit;
        self.propose_by(command, deadline).await
    }

    /// Like [`Handle::propose`], with a deadline. If the deadline passes, the error says whether the command may have
    /// been applied. A caller who only drops the future of [`Handle::propose`] cannot know that.
    pub fn propose_by(
        &self,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>> {
        Box::pin(async move {
            let inner = self.inner();
            inner.check_acceptable(&command)?;
            let command = Arc::new(command);
            loop {
                let leader = inner.other_leader();
                let attempt = match leader {
                    Some(leader) => {
                        let span = trace::child(|| forward_span(leader));
                        let forwarded = forward::propose(
                            &inner.peers,
                            &inner.command_stream,
                            leader,
                            &command,
                            deadline,
                        );
                        Box::pin(forwarded.instrument(span)).await?
                    }
                    None => inner.write(&command, deadline).await?,
                };
                match attempt {
                    Attempt::Answer((applied, index)) => {
                        let span = trace::child(|| apply_span(index));
                        let here = inner.wait_applied_by(index, deadline);
                        return match here.instrument(span).await {
                            Ok(()) => Ok(applied),
                            Err(error) => Err(ProposeError::unknown(format!(
                                "applied by the leader, but not yet on this node: {error}"
                            ))),
                        };
                    }
                    Attempt::NotLeading(_) if pause(deadline).await => inner.check_running()?,
                    Attempt::NotLeading(elsewhere) => {
                        let leader = elsewhere.or(leader);
                        return Err(ProposeError::NotLeader { leader });
                    }
                }
            }
        })
    }

    /// Proposes a command as the leader of `term`. This node appends the command to its log in that term, or not at
    /// all. The command is never forwarded, and there is no second attempt.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`] if this node does not lead that term; otherwise like [`Handle::propose`].
    pub fn propose_as_leader(
        &self,
        term: u64,
        mut command: Command,
    ) -> BoxFuture<'_, Result<Applied, ProposeError>> {
        Box::pin(async move {
            let inner = self.inner();
            command.leader_term = term;
            inner.check_acceptable(&command)?;
            let deadline = Instant::now() + inner.limit;
            let (responder, answer) = ProgressResponder::complete_only();
            let write = inner
                .raft
                .write(Proposal::from(command))
                .with_leader(CommittedLeaderId::new(term))
                .responder(responder);
            let written = async {
                write.await.map_err(ProposeError::unknown)?;
                let stopped = |_closed| ProposeError::unknown("the registry has stopped");
                answer.await.map_err(stopped)
            };
            let span = trace::child(commit_span);
            let written = timeout_at(deadline, Box::pin(written)).instrument(span.clone());
            match written.await.map_err(|_elapsed| inner.too_late())?? {
                Ok(written) => {
                    record_log_id(&span, written.log_id.index, term);
                    let applied = written.data.into_iter().next();
                    applied.ok_or_else(|| ProposeError::unknown("the entry carried no command"))
                }
                Err(error) => Err(ProposeError::NotLeader {
                    leader: inner.detour_of_write(error)?,
                }),
            }
        })
    }
}

impl Inner {
    /// Proposes a command that another node has forwarded to this one. Never forwards the command further.
    pub(crate) async fn propose_for(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<Attempt<Written>, ProposeError> {
        self.check_acceptable(&command)?;
        let command = Arc::new(command);
        loop {
            match self.write(&command, deadline).await? {
                // The node was just elected, or has just lost leadership. The next attempt shows which is the case.
                Attempt::NotLeading(None) if self.leads() && pause(deadline).await => {
                    self.check_running()?;
                }
                attempt @ (Attempt::Answer(_) | Attempt::NotLeading(_)) => return Ok(attempt),
            }
        }
    }

    fn leads(&self) -> bool {
        self.named_leader() == Some(self.me())
    }

    /// Whether this node leads, but no quorum has answered within the lease.
    fn is_alone(&self) -> bool {
        self.leads() && self.leader().is_none()
    }

    /// Tries once to append a command as the leader, and waits until the command is applied. Without a quorum nothing
    /// is appended, because the outcome would stay unknown for a long time.
    async fn write(
        &self,
        command: &Arc<Command>,
        deadline: Instant,
    ) -> Result<Attempt<Written>, ProposeError> {
        if self.is_alone() {
            return Ok(Attempt::NotLeading(None));
        }
        // The writer of a former leader can wait long for its last entry. Commands must not queue behind that entry.
        if !self.leads() {
            return Ok(Attempt::NotLeading(self.named_leader()));
        }
        let span = trace::child(commit_span);
        let appending = self.writer.append(Arc::clone(command));
        let written = timeout_at(deadline, appending).instrument(span.clone());
        match written.await {
            Err(_elapsed) => Err(self.too_late()),
            Ok(Ok((applied, log_id))) => {
                record_log_id(&span, log_id.index, log_id.committed_leader_id().term);
                Ok(Attempt::Answer((applied, log_id.index)))
            }
            Ok(Err(RaftError::APIError(error))) => {
                Ok(Attempt::NotLeading(self.detour_of_write(error)?))
            }
            Ok(Err(RaftError::Fatal(error))) => Err(ProposeError::unknown(error)),
        }
    }

    fn too_late(&self) -> ProposeError {
        ProposeError::unknown(format!("no answer within {:?}", self.limit))
    }

    fn check_acceptable(&self, command: &Command) -> Result<(), ProposeError> {
        self.check_running()?;
        let bytes = command.encoded_len();
        let limit = self.max_command_bytes;
        if bytes > limit {
            return Err(ProposeError::TooLarge { bytes, limit });
        }
        let space = &self.space;
        if space.is_full() {
            return Err(ProposeError::DiskFull {
                path: space.data_dir().to_owned(),
                free_bytes: space.free(),
                needed_bytes: space.policy().min_free_bytes,
            });
        }
        Ok(())
    }

    fn check_running(&self) -> Result<(), ProposeError> {
        if self.is_stopped() {
            return Err(ProposeError::Stopped);
        }
        Ok(())
    }

    fn detour_of_write(
        &self,
        error: type_config::ClientWriteError,
    ) -> Result<Option<NodeId>, ProposeError> {
        match error {
            // Nothing was appended to the log.
            ClientWriteError::ForwardToLeader(forward) => {
                Ok(forward.leader_id.map(NodeId).filter(|it| *it != self.me()))
            }
            ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => Err(ProposeError::unknown(error)),
        }
    }
}

/// Trace span from sending a command to the leader until the leader's response.
fn forward_span(leader: NodeId) -> Span {
    tracing::debug_span!(target: trace::TARGET, "raft.forward", otel.kind = "client", node_id = leader.0)
}

/// Trace span from appending a command until the leader has applied it.
fn commit_span() -> Span {
    tracing::debug_span!(target: trace::TARGET, "raft.commit", log_index = Empty, term = Empty)
}

/// Trace span for the wait until this node has applied a command.
fn apply_span(index: u64) -> Span {
    tracing::debug_span!(target: trace::TARGET, "raft.apply", log_index = index)
}

fn record_log_id(span: &Span, index: u64, term: u64) {
    span.record("log_index", index);
    span.record("term", term);
}
