//! Message handlers of a session actor. They never wait: slow work runs in the tasks of `connection`, which report
//! back with a message.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use libra_proto::registry::{
    ClientSession, FailSession, Incarnation, OpenSession, OrphanStopped, ResetSession,
    SessionClosed, SessionState, StatementError, StatementRecord, command,
};
use libra_proto::types::{ErrorClass, JobId, NodeId, UserName};
use ractor::ActorRef;
use tokio::sync::watch;
use tracing::{Instrument as _, Span};
use uuid::Uuid;

use crate::failpoint;
use crate::ports::{Proposed, SessionView};
use crate::pump::AbortOnDrop;
use crate::spark::{SparkError, SparkErrorKind};
use crate::statement::machine::Limits;
use crate::statement::{Cleaned, Outcome, Runner, Watcher, spans};

use super::analyses;
use super::connection::{self, Conf};
use super::message::{Message, Opened, Proposal};
use super::state::{Running, State, intents_of};

type Me = ActorRef<Message>;

pub(super) fn handle(me: &Me, message: Message, state: &mut State) {
    match message {
        Message::Reconcile => {
            state.reconcile_pending.store(false, Ordering::Release);
            reconcile(me, state);
        }
        Message::Opened {
            spark_session_id,
            result,
        } => {
            opened(me, state, &spark_session_id, *result);
        }
        Message::UiFound(incarnation) => {
            if let Some(incarnation) = incarnation {
                let found = Opened {
                    incarnation: *incarnation,
                    keeps_state: false,
                    not_restored: String::new(),
                    lacks_only_objects: false,
                };
                propose_incarnation(me, state, Proposal::Ui, found);
            }
        }
        Message::Proposed { what, result } => proposed(me, state, what, result),
        Message::RunnerEnded {
            job,
            spark_session_id,
            outcome,
        } => {
            runner_ended(me, state, job, &spark_session_id, outcome);
        }
        Message::CleanedUp {
            job,
            spark_session_id,
            outcome,
        } => {
            cleaned_up(me, state, job, &spark_session_id, outcome);
        }
        Message::ChannelCheck => state.close_idle_channel(),
        Message::KeepAlive => connection::keep_alive(state, me),
        Message::KeptAlive {
            spark_session_id,
            result,
        } => {
            kept_alive(me, state, &spark_session_id, *result);
        }
        Message::Released => released(me, state),
        Message::NotOurs => {
            me.stop(Some("the session was moved or reassigned".to_owned()));
        }
    }
}

/// Reads the session from the registry. If it has another owner or epoch, stops the actor and returns `None`.
fn ours(me: &Me, state: &State) -> Option<SessionView> {
    let view = state.ports.registry.session(&state.id);
    let view = view.filter(|view| {
        view.session.epoch == state.epoch.0
            && NodeId(view.session.owner_node) == state.ports.registry.node_id()
    });
    if view.is_none() {
        me.stop(Some("the session was moved or reassigned".to_owned()));
    }
    view
}

fn reconcile(me: &Me, state: &mut State) {
    failpoint::hit("session-actor-panic");
    let Some(view) = ours(me, state) else { return };
    let running = view.running.iter().map(|it| JobId(it.job));
    state.sent.update(running.collect());
    match view.session.state() {
        SessionState::Starting => {
            start(me, state, &view);
            // Only statements that were left behind on another server can run now.
            run_statements(me, state, &view);
        }
        SessionState::Open => {
            adopt_incarnation(me, state, &view);
            run_statements(me, state, &view);
            probe_statements(state);
            analyses::watch(state);
        }
        SessionState::Closing => {
            adopt_incarnation(me, state, &view);
            run_statements(me, state, &view);
            let closed = state.proposing.contains(&Proposal::Closed);
            if view.running.is_empty() && state.runners.is_empty() && !closed {
                connection::release(state, me);
            }
        }
        SessionState::Closed | SessionState::Failed | SessionState::Unspecified => {
            clean_up(me, state, &view);
            if view.orphaned_operations.is_empty() {
                me.stop(Some("the session is closed".to_owned()));
            }
        }
    }
}

/// Opens the Spark session that the registry names, unless this is already in progress.
fn start(me: &Me, state: &mut State, view: &SessionView) {
    let wanted = &view.session.spark_session_id;
    if state.opening.as_ref() == Some(wanted) || state.proposing.contains(&Proposal::Open) {
        return;
    }
    state.incarnation = None;
    let mut own = view.session.conf.clone();
    if let Some(launched_with) = &view.launched_with {
        own.retain(|key, _| !launched_with.contains_key(key));
    }
    let client = view.session.client.as_ref();
    if let Some(client) = client {
        state.set_spark_user(&client.spark_user_id);
    }
    // Only the first Spark session is cloned from the parent. After a move, the state comes from the registry.
    let is_first = view.session.resets.is_empty();
    let clone_of = client.filter(|_| is_first).and_then(parent_of);
    let conf = Conf {
        spark_session_id: wanted.clone(),
        own,
        with_defaults: view.launched_with.is_none() && clone_of.is_none(),
        clone_of,
        state: view.state.clone(),
        settings_pool: view.session.settings_pool.clone(),
        user: spark_user_name(&view.session.user),
    };
    connection::open(state, me, conf);
}

/// The user name that Libra sends to Spark with a statement. Empty for an anonymous user.
fn spark_user_name(user: &str) -> String {
    let is_anonymous = user == UserName::anonymous().as_str();
    if is_anonymous {
        String::new()
    } else {
        user.to_owned()
    }
}

/// The Spark session from which a client's session is cloned, if any.
fn parent_of(client: &ClientSession) -> Option<Incarnation> {
    let parent = client.clone_of.as_ref()?;
    Some(Incarnation {
        spark_session_id: parent.spark_session_id.clone(),
        server_side_session_id: parent.server_side_session_id.clone(),
        spark_user_id: client.spark_user_id.clone(),
        ..Incarnation::default()
    })
}

fn adopt_incarnation(me: &Me, state: &mut State, view: &SessionView) {
    let Some(committed) = &view.session.incarnation else {
        return;
    };
    if state.incarnation.as_ref() != Some(committed) {
        state.incarnation = Some(committed.clone());
        state.probes.clear();
        state.analyses.clear();
        connection::pace_keep_alive(state, me);
        connection::find_ui(state, me);
    }
}

fn propose_incarnation(me: &Me, state: &mut State, what: Proposal, opened: Opened) {
    let open = OpenSession {
        session_id: state.id.to_string(),
        epoch: state.epoch.0,
        incarnation: Some(opened.incarnation),
        keeps_state: opened.keeps_state,
        not_restored: opened.not_restored,
        lacks_only_objects: opened.lacks_only_objects,
    };
    connection::propose(state, me, what, command::Kind::OpenSession(open));
}

fn run_statements(me: &Me, state: &mut State, view: &SessionView) {
    state.stop_watching(|job| view.running.iter().all(|it| it.job != job.0));
    for statement in &view.running {
        let job = JobId(statement.job);
        let intents = intents_of(statement);
        match state.runners.get(&job) {
            // A request to stop is never taken back.
            Some(_) if !intents.any() => {}
            Some(running) => {
                running
                    .intents
                    .send_if_modified(|now| std::mem::replace(now, intents) != intents);
            }
            None => run(me, state, view, Arc::clone(statement)),
        }
    }
    clean_up(me, state, view);
}

/// Gives each queued statement without a verdict a task that probes it.
fn probe_statements(state: &mut State) {
    let unprobed = state.ports.registry.unprobed_statements(&state.id);
    // Tasks that remain in `earlier` belong to statements that no longer wait. Dropping them aborts them.
    let mut earlier = std::mem::take(&mut state.probes);
    for statement in unprobed {
        let job = JobId(statement.job);
        let task = earlier.remove(&job).or_else(|| {
            let (spark, prober) = (state.spark()?, state.ports.prober.clone());
            let probe = async move { prober.probe_sql(&spark, &statement).await };
            Some(AbortOnDrop::new(state.tasks.spawn(probe)))
        });
        state.probes.extend(task.map(|task| (job, task)));
    }
}

/// Stops operations in Spark whose statements have ended. Each operation holds a slot until none of its tasks runs any
/// more. The operation keeps the slot even if the session has ended.
fn clean_up(me: &Me, state: &mut State, view: &SessionView) {
    for orphan in &view.orphaned_operations {
        connection::clean(state, me, orphan.clone());
    }
}

fn run(me: &Me, state: &mut State, view: &SessionView, statement: Arc<StatementRecord>) {
    if state.proposing.contains(&Proposal::Reset) {
        // The Spark session is lost, and this actor has proposed to reset the session. The reset decides how the
        // statement continues.
        return;
    }
    let Some(incarnation) = statement.incarnation_in(&view.session) else {
        return;
    };
    let client = match statement.left_behind_in {
        Some(_) => state.client_at(&statement.server),
        None => state.client(),
    };
    let Some(client) = client else { return };
    let spark = state.spark_session(&client, incarnation);
    let spark_session_id = incarnation.spark_session_id.clone();
    let job = JobId(statement.job);
    let (intents, intents_seen) = watch::channel(intents_of(&statement));
    if statement.forwarded.is_some() {
        let me = me.clone();
        let watcher = Watcher {
            ports: state.ports.clone(),
            spark,
            epoch: state.epoch,
            fence: state.fence.clone(),
            intents: intents_seen,
            statement,
        };
        let task = state.tasks.spawn(async move {
            let outcome = watcher.run().await;
            let _ = me.cast(Message::RunnerEnded {
                job,
                spark_session_id,
                outcome,
            });
        });
        let running = Running {
            intents,
            task: task.abort_handle(),
            only_watches: true,
        };
        state.runners.insert(job, running);
        return;
    }
    let runner = Runner {
        ports: state.ports.clone(),
        spark,
        epoch: state.epoch,
        fence: state.fence.clone(),
        fresh: state.sent.is_fresh(job),
        remembers_operations: incarnation.remembers_operations,
        session_continues: view.session.keeps_state,
        intents: intents_seen,
        limits: Limits::default(),
        statement,
    };
    let me = me.clone();
    let span = spans::run(&runner.statement, state.epoch);
    let run = async move {
        let outcome = runner.run().await;
        Span::current().record("outcome", outcome.label());
        let _ = me.cast(Message::RunnerEnded {
            job,
            spark_session_id,
            outcome,
        });
    };
    let task = state.tasks.spawn(run.instrument(span));
    state.sent.insert(job);
    state.never_sent.remove(&job);
    state.runners.insert(
        job,
        Running {
            intents,
            task: task.abort_handle(),
            only_watches: false,
        },
    );
}

fn opened(me: &Me, state: &mut State, spark_session_id: &str, result: Result<Opened, SparkError>) {
    if state.opening.as_deref() == Some(spark_session_id) {
        state.opening = None;
    }
    let Some(view) = ours(me, state) else { return };
    if view.session.spark_session_id != spark_session_id {
        return reconcile(me, state);
    }
    match result {
        Ok(mut opened) => {
            state.failed_attempts = 0;
            opened.incarnation.opened_at_ms = state.ports.registry.now_ms();
            propose_incarnation(me, state, Proposal::Open, opened);
        }
        Err(error) => open_failed(me, state, spark_session_id, error),
    }
}

fn open_failed(me: &Me, state: &mut State, spark_session_id: &str, error: SparkError) {
    match error.kind {
        SparkErrorKind::SessionChanged
        | SparkErrorKind::SessionNotFound
        | SparkErrorKind::SessionClosed => {
            reset(me, state, spark_session_id, &error.error.message);
        }
        SparkErrorKind::Conf { .. } | SparkErrorKind::Statement => {
            fail(me, state, *error.error);
        }
        // An operator can fix a shared server's plug-in, so its sessions retry. An exclusive server cannot be fixed.
        _ if error.unfit_plugin().is_some()
            && ours(me, state).is_some_and(|view| !view.session.exclusive_server_id.is_empty()) =>
        {
            fail(me, state, *error.error);
        }
        _ => {
            if state.failed_attempts == 0 {
                tracing::warn!(session_id = %state.id, %error,
                    "cannot open the Spark session; trying again");
            }
            state.failed_attempts = state.failed_attempts.saturating_add(1);
            reconcile(me, state);
        }
    }
}

/// Marks the session as failed in the registry. This also happens when a Spark Connect client loses its Spark
/// session: the client has chosen the session id, and must learn that its temporary views are gone.
fn fail(me: &Me, state: &mut State, error: StatementError) {
    let fail = FailSession {
        session_id: state.id.to_string(),
        epoch: state.epoch.0,
        error: Some(error),
        never_sent: state.never_sent.iter().map(|job| job.0).collect(),
    };
    connection::propose(state, me, Proposal::Fail, command::Kind::FailSession(fail));
}

/// Commits that the Spark session `lost` is gone, and the id of the new Spark session that replaces it. The
/// outcome of running statements becomes unknown. If `lost` was already replaced, this ends only the statements that were
/// left behind there.
fn reset(me: &Me, state: &mut State, lost: &str, reason: &str) {
    let Some(view) = ours(me, state) else { return };
    let is_present = view.session.spark_session_id == lost;
    if !is_present && view.running.iter().all(|it| it.spark_session_id != lost) {
        return reconcile(me, state);
    }
    let keeps_state = view.session.keeps_state || view.session.state() == SessionState::Closing;
    if is_present && view.session.client.is_some() && !keeps_state {
        return fail(me, state, ErrorClass::SessionReset.error(reason));
    }
    if state.proposing.contains(&Proposal::Reset) {
        return;
    }
    if state.unanswered == 0 {
        tracing::debug!(session_id = %state.id, reason, "Spark session lost");
    }
    let reset = ResetSession {
        session_id: state.id.to_string(),
        epoch: state.epoch.0,
        old_spark_session_id: lost.to_owned(),
        new_spark_session_id: Uuid::new_v4().to_string(),
        reason: reason.to_owned(),
        never_sent: state.never_sent.iter().map(|job| job.0).collect(),
        ..ResetSession::default()
    };
    let what = if is_present {
        Proposal::Reset
    } else {
        Proposal::EarlierLoss
    };
    connection::propose(state, me, what, command::Kind::ResetSession(reset));
}

fn proposed(me: &Me, state: &mut State, what: Proposal, result: Proposed) {
    state.proposing.remove(&what);
    match result {
        Proposed::Applied(_) => state.unanswered = 0,
        Proposed::Rejected(rejection) => {
            state.unanswered = 0;
            tracing::debug!(session_id = %state.id, ?what, ?rejection, "proposal refused");
        }
        Proposed::Unknown(reason) => {
            tracing::debug!(session_id = %state.id, ?what, reason, "no answer to the proposal");
            state.unanswered = state.unanswered.saturating_add(1);
        }
    }
    if what == Proposal::Reset {
        // The runners of the lost Spark session cannot continue.
        for (_, running) in std::mem::take(&mut state.runners) {
            running.task.abort();
        }
        state.cleaning.clear();
        state.never_sent.clear();
    }
    reconcile(me, state);
    if what == Proposal::Open {
        connection::close_channel_soon(state, me);
    }
}

fn runner_ended(me: &Me, state: &mut State, job: JobId, spark_session_id: &str, outcome: Outcome) {
    state.runners.remove(&job);
    match outcome {
        // The change feed will trigger a reconcile. Only the last runner's end needs another one, because a closing
        // session waits for it.
        Outcome::Ended if !state.runners.is_empty() => {}
        Outcome::Ended | Outcome::NotOurs => reconcile(me, state),
        Outcome::Skipped => {
            state.sent.remove(job);
            reconcile(me, state);
        }
        Outcome::SessionLost { reason, never_sent } => {
            if never_sent {
                state.never_sent.insert(job);
            }
            reset(me, state, spark_session_id, &reason);
        }
    }
}

fn cleaned_up(me: &Me, state: &mut State, job: JobId, spark_session_id: &str, outcome: Cleaned) {
    state.cleaning.remove(&job);
    match outcome {
        Cleaned::Done => orphan_stopped(me, state, job),
        Cleaned::SessionLost(reason) => {
            orphan_stopped(me, state, job);
            let Some(view) = ours(me, state) else { return };
            if view.session.spark_session_id == spark_session_id && view.session.state().is_owned()
            {
                reset(me, state, spark_session_id, &reason);
            }
        }
        Cleaned::NotYet => {
            state.failed_attempts = state.failed_attempts.saturating_add(1);
            reconcile(me, state);
        }
    }
}

fn orphan_stopped(me: &Me, state: &mut State, job: JobId) {
    state.failed_attempts = 0;
    let epoch = state.epoch.0;
    let done = command::Kind::OrphanStopped(OrphanStopped { job: job.0, epoch });
    connection::propose(state, me, Proposal::OrphanStopped(job), done);
}

fn kept_alive(me: &Me, state: &mut State, spark_session_id: &str, result: Result<(), SparkError>) {
    state.probing = false;
    state.close_idle_channel();
    let Err(error) = result else { return };
    match error.kind {
        SparkErrorKind::SessionChanged
        | SparkErrorKind::SessionNotFound
        | SparkErrorKind::SessionClosed => reset(me, state, spark_session_id, &error.error.message),
        _ => tracing::debug!(session_id = %state.id, %error, "no answer to the keep-alive"),
    }
}

fn released(me: &Me, state: &mut State) {
    state.releasing = false;
    let closed = SessionClosed {
        session_id: state.id.to_string(),
        epoch: state.epoch.0,
    };
    connection::propose(
        state,
        me,
        Proposal::Closed,
        command::Kind::SessionClosed(closed),
    );
}
