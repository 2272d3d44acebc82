//! Background tasks of a session actor. Each task makes one slow call and reports its result to the actor as a
//! message.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{Incarnation, OrphanedOperationRecord, SessionStateRecord, command};
use libra_proto::types::JobId;
use ractor::ActorRef;
use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use crate::lease::Owner;
use crate::spark::until_ui_answers;
use crate::statement::clean_up;

use super::message::{Message, Opened, Proposal};
use super::state::State;

/// Maximum interval between keep-alive calls for an idle session.
const MAX_KEEP_ALIVE_PERIOD: Duration = Duration::from_secs(600);
/// Interval at which the actor closes its connection to Spark if that is idle.
const CHANNEL_CHECK_PERIOD: Duration = Duration::from_secs(60);
/// How long a new session keeps its connection to Spark for its first statement.
const FIRST_STATEMENT_WAIT: Duration = Duration::from_secs(1);
/// How long a closing session waits for Spark to release it.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);

/// Spawns a task that does `work` after `delay`, and sends the result to the actor as one message. All calls to
/// Spark and all proposals of the actor start here. The fence is checked after the delay, because the lease may
/// expire during the delay.
fn spawn<F>(state: &State, to: &ActorRef<Message>, delay: Duration, work: F) -> AbortHandle
where
    F: Future<Output = Message> + Send + 'static,
{
    let (to, fence) = (to.clone(), state.fence.clone());
    let task = state.tasks.spawn(async move {
        sleep(delay).await;
        let report = match fence.pass().await {
            Owner::This => work.await,
            Owner::Another => Message::NotOurs,
        };
        // This fails if the actor has stopped. Then nobody needs the result.
        let _ = to.cast(report);
    });
    task.abort_handle()
}

/// Starts the actor's timers.
pub(super) fn start(state: &mut State, to: &ActorRef<Message>) {
    let task = tick(state, to, CHANNEL_CHECK_PERIOD, || Message::ChannelCheck);
    track(state, task);
    pace_keep_alive(state, to);
}

/// Closes the connection of a session that has just been opened, unless a statement follows. Thousands of sessions may be
/// opened at the same time and then stay idle.
pub(super) fn close_channel_soon(state: &mut State, to: &ActorRef<Message>) {
    let to = to.clone();
    let task = state.tasks.spawn(async move {
        sleep(FIRST_STATEMENT_WAIT).await;
        let _ = to.cast(Message::ChannelCheck);
    });
    track(state, task.abort_handle());
}

/// Sets the interval of keep-alive calls, which depends on Spark's session timeout.
pub(super) fn pace_keep_alive(state: &mut State, to: &ActorRef<Message>) {
    let timeout_ms = state.incarnation.as_ref().map(|i| i.session_timeout_ms);
    let period = keep_alive_period(MAX_KEEP_ALIVE_PERIOD, timeout_ms.unwrap_or(0));
    if state.keep_alive.as_ref().is_some_and(|(p, _)| *p == period) {
        return;
    }
    let task = tick(state, to, period, || Message::KeepAlive);
    if let Some((_, earlier)) = state.keep_alive.replace((period, task)) {
        earlier.abort();
    }
}

/// Interval of keep-alive calls, at most `longest`. It is a sixth of Spark's session timeout, so that a few
/// calls may fail. `timeout_ms`: 0 = no timeout.
fn keep_alive_period(longest: Duration, timeout_ms: u64) -> Duration {
    const SHORTEST: Duration = Duration::from_millis(200);
    if timeout_ms == 0 {
        return longest;
    }
    Duration::from_millis(timeout_ms / 6).clamp(SHORTEST.min(longest), longest)
}

fn tick(
    state: &State,
    to: &ActorRef<Message>,
    period: Duration,
    message: fn() -> Message,
) -> AbortHandle {
    let to = to.clone();
    let task = state.tasks.spawn(async move {
        let mut clock = interval_at(Instant::now() + period, period);
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            clock.tick().await;
            if to.cast(message()).is_err() {
                return;
            }
        }
    });
    task.abort_handle()
}

pub(super) fn open(state: &mut State, to: &ActorRef<Message>, conf: Conf) {
    let Some(client) = state.client() else { return };
    let defaults = if conf.with_defaults {
        Arc::clone(&state.conf)
    } else {
        Arc::default()
    };
    let spark_session_id = conf.spark_session_id;
    state.opening = Some(spark_session_id.clone());
    let parent = conf.clone_of.map(|parent| client.session(&parent));
    let task = spawn(state, to, state.backoff(), async move {
        let is_clone = parent.is_some();
        let cloned = match parent {
            Some(parent) => parent.clone_to(&spark_session_id).await,
            None => Ok(()),
        };
        let opened = async {
            cloned?;
            let mut incarnation = defaults.open(&client, &spark_session_id, &conf.own).await?;
            let session = client.session(&incarnation);
            let restored = session.restore_state(
                &conf.user,
                conf.state.as_deref(),
                is_clone,
                &conf.settings_pool,
            );
            let restored = restored.await?;
            // An incomplete restore leaves `environment` empty, which disables the coordinator cache: the registry may
            // then list objects that the Spark session lacks.
            if let Some(whole) = restored
                .as_ref()
                .filter(|it| it.losses.is_empty() && !it.environment.is_empty())
            {
                incarnation.environment =
                    format!("{}-{:x}", whole.environment, defaults.fingerprint());
            }
            Ok(Opened {
                incarnation,
                keeps_state: restored.is_some(),
                lacks_only_objects: restored.as_ref().is_some_and(|it| it.lacks_only_objects),
                not_restored: restored.unwrap_or_default().losses,
            })
        };
        let result = opened.await;
        Message::Opened {
            spark_session_id,
            result: Box::new(result),
        }
    });
    track(state, task);
}

/// Parameters of a new Spark session.
pub(super) struct Conf {
    pub(super) spark_session_id: String,
    /// The session's own settings, which override the defaults.
    pub(super) own: BTreeMap<String, String>,
    /// The Spark session to clone. `None` = create a new one.
    pub(super) clone_of: Option<Incarnation>,
    /// The state of the previous Spark session.
    pub(super) state: Option<Arc<SessionStateRecord>>,
    /// The user who owns the views and functions in `state`. Empty = the user that Spark runs as.
    pub(super) user: String,
    /// The pool under whose Spark settings `state` is restored. Empty = none.
    pub(super) settings_pool: String,
    /// Whether to apply the default settings. False if Spark was launched with them, and for a clone.
    pub(super) with_defaults: bool,
}

/// Proposes a command, unless a proposal of the same kind is pending.
pub(super) fn propose(
    state: &mut State,
    to: &ActorRef<Message>,
    what: Proposal,
    command: command::Kind,
) {
    if !state.proposing.insert(what) {
        return;
    }
    let registry = state.ports.registry.clone();
    let task = spawn(state, to, state.proposal_backoff(), async move {
        let result = registry.propose(command).await;
        Message::Proposed { what, result }
    });
    track(state, task);
}

/// Stops one operation in Spark, releases it, and waits for the end of its tasks.
pub(super) fn clean(state: &mut State, to: &ActorRef<Message>, record: OrphanedOperationRecord) {
    let job = JobId(record.job);
    let Some(incarnation) = &record.incarnation else {
        return;
    };
    let Some(client) = state.client_at(&record.server) else {
        return;
    };
    let spark_session_id = incarnation.spark_session_id.clone();
    let spark = state.spark_session(&client, incarnation);
    if !state.cleaning.insert(job) {
        return;
    }
    let task = spawn(state, to, state.backoff(), async move {
        Message::CleanedUp {
            job,
            spark_session_id,
            outcome: clean_up(&spark, &record).await,
        }
    });
    track(state, task);
}

/// Makes a keep-alive call, so that Spark keeps the session.
pub(super) fn keep_alive(state: &mut State, to: &ActorRef<Message>) {
    let spark_session_id = state.spark_session_id();
    let Some(spark) = state.spark() else { return };
    if std::mem::replace(&mut state.probing, true) {
        return;
    }
    let task = spawn(state, to, Duration::ZERO, async move {
        let result = Box::new(spark.keep_alive().await);
        Message::KeptAlive {
            spark_session_id,
            result,
        }
    });
    track(state, task);
}

/// Looks for Spark's web UI, unless its URL is already known.
pub(super) fn find_ui(state: &mut State, to: &ActorRef<Message>) {
    let incarnation = state.incarnation.clone();
    let Some(incarnation) = incarnation.filter(|it| !it.silent_ui.is_empty()) else {
        return;
    };
    let task = spawn(state, to, Duration::ZERO, async move {
        Message::UiFound(until_ui_answers(incarnation).await.map(Box::new))
    });
    track(state, task);
}

/// Releases the Spark session. Waits at most [`RELEASE_LIMIT`] for Spark's answer.
pub(super) fn release(state: &mut State, to: &ActorRef<Message>) {
    if std::mem::replace(&mut state.releasing, true) {
        return;
    }
    let spark = state.spark();
    let task = spawn(state, to, Duration::ZERO, async move {
        if let Some(spark) = spark {
            match timeout(RELEASE_LIMIT, spark.release_session()).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "cannot release the Spark session"),
                Err(_) => tracing::warn!("timed out releasing the Spark session"),
            }
        }
        Message::Released
    });
    track(state, task);
}

fn track(state: &mut State, task: AbortHandle) {
    state.helpers.retain(|helper| !helper.is_finished());
    state.helpers.push(task);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keep_alive_period_is_derived_from_the_timeout() {
        let longest = Duration::from_secs(600);
        for (timeout_ms, expected_ms) in [
            (0, 600_000),
            (3_600_000, 600_000),
            (u64::MAX, 600_000),
            (60_000, 10_000),
            (1, 200),
        ] {
            let period = keep_alive_period(longest, timeout_ms);
            assert_eq!(period, Duration::from_millis(expected_ms), "{timeout_ms}");
        }
        let short = Duration::from_millis(50);
        assert_eq!(keep_alive_period(short, 1), short);
    }
}
