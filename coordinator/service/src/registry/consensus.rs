//! Sends commands and linearizable reads to the leader, and repeats them until the deadline of the request.

use std::future::Future;
use std::time::Duration;

use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{Command, Rejection, RejectionCode, Unreachable, applied, command};
use libra_proto::types::NodeId;
use libra_raft::registry::Registry;
use libra_raft::{Outcome, ProposeError};
use tokio::time::{Instant, sleep, timeout_at};
use uuid::Uuid;

use crate::error::rejection::refused;
use crate::{Caller, Core, ErrorCode, ServiceError};

// Pause between two attempts to reach a leader. An election takes ten times as long.
const RETRY_EVERY: Duration = Duration::from_millis(25);

// Pause before a command is proposed again because the registry did not answer.
const COMMIT_AGAIN_AFTER: Duration = Duration::from_millis(200);

// A proposal may run this long past its deadline, because the registry waits until the deadline before it reports what
// it knows about the outcome.
const GRACE: Duration = Duration::from_millis(100);

/// Waits for a condition that needs a leader. At the deadline `until`, fails with an error that lets the client retry.
pub(crate) async fn wait_for_leader(
    until: Instant,
    condition: impl Fn() -> bool,
) -> Result<(), ServiceError> {
    while !condition() {
        if Instant::now() + RETRY_EVERY >= until {
            return Err(ServiceError::no_leader(false));
        }
        sleep(RETRY_EVERY).await;
    }
    Ok(())
}

impl Core {
    /// Returns a caller without a name, for a request that arrived at `arrival`. The deadline is counted from this
    /// time.
    pub fn caller(&self, arrival: Instant) -> Caller {
        Caller::anonymous(arrival + self.options.leader_wait)
    }

    /// Returns the same caller with a new deadline, counted from now. For calls that had to wait for something else
    /// before they needed the leader.
    pub fn with_new_deadline(&self, caller: &Caller) -> Caller {
        caller
            .clone()
            .with_leader_deadline(Instant::now() + self.options.leader_wait)
    }

    /// Index of the newest log entry that this node has applied.
    pub fn applied_index(&self) -> u64 {
        self.view(Registry::applied_index)
    }

    /// Current registry time, in milliseconds since the Unix epoch. It also advances while nothing is committed,
    /// unlike the clock inside the registry.
    pub fn now_ms(&self) -> u64 {
        self.registry.now_ms()
    }

    pub(crate) fn view<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        self.registry.view(read)
    }

    /// Waits until this node has applied every change that any node acknowledged before. Returns at once if the
    /// caller accepts stale data.
    pub async fn catch_up(&self, caller: &Caller) -> Result<(), ServiceError> {
        if caller.accepts_stale {
            return Ok(());
        }
        self.read_index(caller).await
    }

    pub async fn read_index(&self, caller: &Caller) -> Result<(), ServiceError> {
        let until = caller.leader_deadline();
        wait_for_leader(until, || !self.awaits_ranger()).await?;
        let attempt = || self.registry.handle.read_index();
        let reached = repeat_until(until, Duration::ZERO, attempt, |_| true).await;
        match reached {
            Some(Ok(_)) => Ok(()),
            Some(Err(_)) | None => Err(self.no_answer(false)),
        }
    }

    /// Proposes a command, if necessary several times, until its outcome is known or the deadline has passed. Returns
    /// the registry's result. If the registry refuses the command, that is an error.
    pub(crate) async fn propose(
        &self,
        caller: &Caller,
        kind: command::Kind,
    ) -> Result<applied::Result, ServiceError> {
        let outcome = self.try_propose(caller, kind).await?;
        outcome.map_err(|rejection| refused(&rejection))
    }

    /// Proposes a command again and again until the registry answers. If the registry refuses the command because its
    /// epoch is too old, returns the session's current epoch.
    pub(crate) async fn commit(&self, kind: command::Kind) -> Option<u64> {
        loop {
            let caller = self.caller(Instant::now());
            match self.try_propose(&caller, kind.clone()).await {
                Ok(Err(refusal)) if refusal.code() == RejectionCode::StaleEpoch => {
                    return Some(refusal.limit);
                }
                Ok(_) => return None,
                Err(_) => sleep(COMMIT_AGAIN_AFTER).await,
            }
        }
    }

    /// Proposes a change of tokens, users or groups, and waits up to 3 s for all live nodes to apply it. Returns
    /// whether anything has changed.
    pub(crate) async fn change_on_all_nodes(
        &self,
        caller: &Caller,
        kind: command::Kind,
    ) -> Result<bool, ServiceError> {
        let changed = self.change(caller, kind).await?;
        self.registry.handle.wait_applied_by_all().await;
        Ok(changed)
    }

    /// Does the same as `propose`, and returns whether the command has changed something.
    pub(crate) async fn change(
        &self,
        caller: &Caller,
        kind: command::Kind,
    ) -> Result<bool, ServiceError> {
        let applied = self.propose(caller, kind).await?;
        Ok(matches!(applied, applied::Result::Done(done) if done.changed))
    }

    /// Does the same as `propose`, but if the registry refuses the command, returns `Ok(Err(..))`. Repeated proposals
    /// are safe: the registry recognizes the command by its request id or by an id inside it, and applies it once.
    pub(crate) async fn try_propose(
        &self,
        caller: &Caller,
        kind: command::Kind,
    ) -> Result<Result<applied::Result, Rejection>, ServiceError> {
        let until = caller.leader_deadline();
        // Without a leader nothing is proposed, so the error can say that nothing has changed.
        wait_for_leader(until, || self.leader().is_some() && !self.awaits_ranger()).await?;
        // Reads record these on the side. They are not what the client has asked for.
        if !matches!(
            kind,
            command::Kind::TouchSession(_) | command::Kind::NoteAnswer(_)
        ) {
            caller.record_proposal();
        }
        let mut in_doubt = false;
        let command = self.command(caller, kind);
        let attempt = || self.registry.handle.propose_by(command.clone(), until);
        let answered = repeat_until(until, GRACE, attempt, |error: &ProposeError| {
            match error.outcome() {
                Outcome::Rejected => false,
                // If only the leader's disk is full, another node leads in a moment.
                Outcome::Retryable => !self.registry.handle.is_disk_full(),
                Outcome::Unknown => {
                    in_doubt = true;
                    true
                }
            }
        })
        .await;
        match answered {
            Some(Ok(applied)) => match applied.result {
                Some(applied::Result::Rejected(rejection)) => Ok(Err(rejection)),
                Some(result) => {
                    caller.record_change();
                    Ok(Ok(result))
                }
                None => Err(ServiceError::internal(
                    "the registry applied a command, but returned no result",
                )),
            },
            Some(Err(ProposeError::TooLarge { bytes, limit })) => {
                Err(ServiceError::code_too_large(bytes, limit))
            }
            Some(Err(ProposeError::DiskFull { .. })) if !in_doubt => {
                let message = match self.registry.handle.is_disk_full() {
                    true => "the node's disk is full",
                    false => "the leader's disk is full, and no other node has taken over yet",
                };
                Err(ServiceError::new(ErrorCode::DiskFull, message))
            }
            Some(Err(_)) => Err(self.no_answer(in_doubt)),
            // The last attempt was interrupted: the command may be in the log.
            None => Err(self.no_answer(true)),
        }
    }

    /// The error of a request that the registry has not answered by its deadline.
    pub(crate) fn no_answer(&self, outcome_unknown: bool) -> ServiceError {
        let status = self.registry.handle.status();
        let cause = why_unanswered(status.node_id, status.leader, status.members.len());
        ServiceError::unanswered(&cause, outcome_unknown)
    }

    fn command(&self, caller: &Caller, kind: command::Kind) -> Command {
        let request_id = match &kind {
            command::Kind::SetOwner(change) => change.request_id.clone(),
            command::Kind::NoteObjects(change) => change.request_id.clone(),
            command::Kind::ChangePolicy(change) => change.request_id.clone(),
            kind if is_repeatable(kind) => Vec::new(),
            _ => Uuid::new_v4().into_bytes().to_vec(),
        };
        Command {
            request_id,
            user: caller.user.to_string(),
            client: caller.client.clone(),
            proxy: caller.proxy().map_or_else(String::new, ToString::to_string),
            may_use_reserve: caller.may_use_reserve(),
            ..self.registry.command(kind)
        }
    }

    /// Whether this node is configured with `libra.ranger`, but the registry does not know that yet. The ports are
    /// already open then, so requests must wait. Otherwise Libra's own grants would decide instead of Ranger.
    pub(crate) fn awaits_ranger(&self) -> bool {
        self.options.config.ranger.url.is_some() && self.view(|it| it.ranger().is_none())
    }

    /// The leader of the cluster, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.registry.handle.leader()
    }

    /// Returns the Spark servers that some node cannot reach, according to the nodes' own reports.
    pub(crate) fn unreachable(&self) -> Vec<Unreachable> {
        let watch = self.options.watch.as_ref();
        watch.map(|watch| watch.unreachable()).unwrap_or_default()
    }
}

fn why_unanswered(node: NodeId, leader: Option<NodeId>, members: usize) -> String {
    match leader {
        None => "no leader answered".to_owned(),
        Some(leader) if leader == node && members == 1 => {
            "this node was too slow to answer in time: its processor or its disk is overloaded"
                .to_owned()
        }
        Some(NodeId(leader)) => format!(
            "the leader, node {leader}, has not answered in time: it is overloaded, is down, or reaches no majority"
        ),
    }
}

/// Whether a command needs no request id. A command needs none if it can take effect only once, or if it contains an id
/// by which the registry recognizes a repetition.
fn is_repeatable(kind: &command::Kind) -> bool {
    matches!(
        kind,
        command::Kind::Submit(_)
            | command::Kind::CreateSession(_)
            | command::Kind::Cancel(_)
            | command::Kind::PausePool(_)
            | command::Kind::RestoreBegin(_)
            | command::Kind::RestorePart(_)
    )
}

/// Repeats `attempt` until it succeeds, fails with an error that `is_retryable` rejects, or `until` has passed. No
/// attempt starts after `until`. An attempt that is running at that time may take up to `grace` longer. Returns the
/// last result, or `None` if the last attempt did not end in time.
async fn repeat_until<T, E, F: Future<Output = Result<T, E>>>(
    until: Instant,
    grace: Duration,
    mut attempt: impl FnMut() -> F,
    mut is_retryable: impl FnMut(&E) -> bool,
) -> Option<Result<T, E>> {
    loop {
        let answered = timeout_at(until + grace, attempt()).await.ok()?;
        match answered {
            Err(error) if is_retryable(&error) && Instant::now() + RETRY_EVERY < until => {
                sleep(RETRY_EVERY).await;
            }
            last => return Some(last),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_without_a_leader_says_that_there_is_none() {
        let why =
            |leader: Option<u64>, members| why_unanswered(NodeId(1), leader.map(NodeId), members);
        assert_eq!(why(None, 3), "no leader answered");
        assert!(why(Some(1), 1).starts_with("this node was too slow"));
        assert!(why(Some(1), 3).contains("reaches no majority"));
        assert!(why(Some(2), 3).starts_with("the leader, node 2,"));
    }

    async fn attempts(answers: Vec<Result<u8, bool>>) -> (Option<Result<u8, bool>>, usize) {
        let until = Instant::now() + Duration::from_secs(2);
        let mut left = answers.into_iter();
        let mut made = 0;
        let attempt = || {
            made += 1;
            let answer = left.next();
            async move {
                match answer {
                    Some(answer) => answer,
                    None => std::future::pending().await,
                }
            }
        };
        let last = repeat_until(until, Duration::ZERO, attempt, |again| *again).await;
        (last, made)
    }

    #[tokio::test(start_paused = true)]
    async fn only_retryable_errors_are_retried() {
        assert_eq!(attempts(vec![Ok(1)]).await, (Some(Ok(1)), 1));
        assert_eq!(attempts(vec![Err(true), Ok(2)]).await, (Some(Ok(2)), 2));
        assert_eq!(
            attempts(vec![Err(false), Ok(2)]).await,
            (Some(Err(false)), 1)
        );
        assert_eq!(
            attempts(vec![Err(true)]).await,
            (None, 2),
            "still under way at the end"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn retries_stop_at_the_deadline() {
        let start = Instant::now();
        let (last, _) = attempts(vec![Err(true); 1_000]).await;
        assert_eq!(last, Some(Err(true)));
        assert!(start.elapsed() <= Duration::from_secs(2));
    }

    /// The outcome of an attempt that starts after the deadline would be unknown.
    #[tokio::test(start_paused = true)]
    async fn no_attempt_starts_during_the_grace_period() {
        let until = Instant::now() + Duration::from_secs(2);
        let grace = Duration::from_millis(100);
        let mut begun = Vec::new();
        let attempt = || {
            begun.push(Instant::now());
            async move {
                tokio::time::sleep_until(until).await;
                Err::<(), _>(true)
            }
        };
        let last = repeat_until(until, grace, attempt, |again| *again).await;
        assert_eq!((last, begun.len()), (Some(Err(true)), 1));

        let late = || async move {
            tokio::time::sleep_until(until + grace / 2).await;
            Ok::<_, bool>(1)
        };
        let last = repeat_until(until, grace, late, |again| *again).await;
        assert_eq!(last, Some(Ok(1)), "one that is under way is waited for");
    }
}
