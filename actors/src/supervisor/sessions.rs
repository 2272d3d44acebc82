//! The session supervisor: an actor whose children are the session actors of this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use libra_proto::registry::{FailSession, command};
use libra_proto::types::{Change, Epoch, ErrorClass, NodeId, SessionId};
use parking_lot::Mutex;
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use crate::children::{Child, Children};
use crate::ports::{Feed, SessionView};
use crate::pump::{self, AbortOnDrop, Handled};
use crate::restart::RestartPolicy;
use crate::session::{self, FindServer, SessionActor};
use crate::spark::ClientOptions;
use crate::statement::Ports;

type Me = ActorRef<Message>;

/// The supervisor of this node's session actors.
pub(super) struct SessionSupervisor;

pub(super) enum Message {
    /// The registry has changed.
    Feed(Feed, Handled),
    /// A session actor has stopped, and all its tasks have finished. Start a new actor if the session needs one.
    TasksFinished(SessionId),
    /// This node drains. From now on, run only these sessions, and each only while it still has the given epoch. The
    /// sender is dropped as an acknowledgement.
    Drain(Kept, oneshot::Sender<()>),
}

#[derive(Clone)]
pub(super) struct Arguments {
    pub(super) ports: Ports,
    pub(super) find_server: FindServer,
    pub(super) client: ClientOptions,
    pub(super) conf: Arc<session::DefaultConf>,
    pub(super) policy: RestartPolicy,
    pub(super) trackers: Trackers,
    /// The sessions that this node had when draining began. `None` if the node is not being drained.
    pub(super) draining: Option<Kept>,
}

/// Sessions that a draining node keeps until they are moved, each with its epoch.
pub(super) type Kept = Arc<BTreeMap<SessionId, u64>>;

/// The tasks of session actors, by session. The trackers outlive the session supervisor, so that its replacement
/// can wait for the tasks of the previous children.
#[derive(Clone, Default)]
pub(super) struct Trackers(Arc<Mutex<BTreeMap<SessionId, Arc<TaskTracker>>>>);

impl Trackers {
    pub(super) fn put(&self, id: &SessionId, tasks: &Arc<TaskTracker>) {
        self.0.lock().insert(id.clone(), Arc::clone(tasks));
    }

    /// The tasks of the session's last actor, if some of them still run.
    pub(super) fn unfinished(&self, id: &SessionId) -> Option<Arc<TaskTracker>> {
        let mut trackers = self.0.lock();
        let tasks = trackers.get(id).cloned()?;
        if tasks.is_empty() {
            trackers.remove(id);
            return None;
        }
        Some(tasks)
    }

    /// Forgets the tasks of the session's last actor, if all have finished.
    pub(super) fn forget(&self, id: &SessionId) {
        let _ = self.unfinished(id);
    }
}

/// One session actor, as its supervisor sees it.
pub(super) struct SessionChild {
    pub(super) actor: ActorRef<session::Message>,
    pub(super) tasks: Arc<TaskTracker>,
    /// Whether a `Reconcile` message is in the actor's mailbox. A second one would be useless.
    pub(super) reconcile_pending: Arc<AtomicBool>,
}

impl Child for SessionChild {
    fn actor_id(&self) -> ActorId {
        self.actor.get_id()
    }
}

pub(super) struct State {
    pub(super) arguments: Arguments,
    pub(super) children: Children<SessionId, SessionChild>,
    _pump: AbortOnDrop,
}

impl Actor for SessionSupervisor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        me: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let pump = pump::start(arguments.ports.registry.as_ref(), &me, Message::Feed);
        Ok(State {
            children: Children::new(arguments.policy),
            arguments,
            _pump: pump,
        })
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Feed(feed, _handled) => changed(&me, state, feed).await,
            Message::Drain(kept, _acknowledgement) => state.arguments.draining = Some(kept),
            Message::TasksFinished(id) => {
                state.children.release(&id);
                ensure(&me, state, &id).await;
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        me: ActorRef<Message>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(cell, error) => {
                crashed(&me, state, cell.get_id(), &error.to_string());
            }
            SupervisionEvent::ActorTerminated(cell, _, _) => {
                ended(&me, state, cell.get_id());
            }
            SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => {}
        }
        Ok(())
    }
}

async fn changed(me: &Me, state: &mut State, feed: Feed) {
    // Reading the clock keeps its estimate close to the registry's clock.
    let _ = state.arguments.ports.clock.now_ms();
    let touched: BTreeSet<SessionId> = match feed {
        Feed::Changes(changes) => changes
            .iter()
            .filter_map(|change| match change {
                Change::Session(id) | Change::Statement(_, id) => Some(id.clone()),
                Change::Settings | Change::Tokens | Change::Servers | Change::Batch(_) => None,
            })
            .collect(),
        Feed::Lagged => {
            let owned = state.arguments.ports.registry.owned_sessions();
            owned
                .into_iter()
                .chain(state.children.iter().map(|(id, _)| id.clone()))
                .collect()
        }
        Feed::Closed => return me.stop(Some("the registry has stopped".to_owned())),
    };
    for id in touched {
        ensure(me, state, &id).await;
    }
}

/// Notifies the session's actor, or starts one if this node owns the session and no actor runs.
async fn ensure(me: &Me, state: &mut State, id: &SessionId) {
    if let Some(child) = state.children.get(id) {
        if !child.reconcile_pending.swap(true, Ordering::AcqRel) {
            let _ = child.actor.cast(session::Message::Reconcile);
        }
        return;
    }
    if !state.children.is_free(id) {
        return;
    }
    match owned(state, id) {
        Some(view) if may_run(state, id, &view) => start(me, state, id, &view).await,
        Some(_) => tracing::debug!(session_id = %id, "session not taken: this node is draining"),
        None => {
            state.children.forget(id);
            state.arguments.trackers.forget(id);
        }
    }
}

/// Whether this node may run the session. A draining node runs only the sessions that it had when draining began, and
/// only while their epoch is unchanged.
fn may_run(state: &State, id: &SessionId, view: &SessionView) -> bool {
    let kept = state.arguments.draining.as_ref();
    kept.is_none_or(|kept| kept.get(id) == Some(&view.session.epoch))
}

fn owned(state: &State, id: &SessionId) -> Option<SessionView> {
    let registry = &state.arguments.ports.registry;
    registry.session(id).filter(|view| {
        NodeId(view.session.owner_node) == registry.node_id()
            && (view.session.state().is_owned() || !view.orphaned_operations.is_empty())
    })
}

async fn start(me: &Me, state: &mut State, id: &SessionId, view: &SessionView) {
    let address = match (state.arguments.find_server)(&view.session.server) {
        Ok(Some(address)) => address,
        Ok(None) => return,
        Err(reason) if view.session.state().is_owned() => {
            return fail(me, state, id, view.session.epoch, reason);
        }
        Err(reason) => {
            tracing::warn!(session_id = %id, reason, "operations of a closed session were not released in Spark");
            return;
        }
    };
    if let Some(tasks) = state.arguments.trackers.unfinished(id) {
        return free(me, state, id, &tasks, Duration::ZERO);
    }
    let tasks = Arc::new(TaskTracker::new());
    state.arguments.trackers.put(id, &tasks);
    let reconcile_pending = Arc::new(AtomicBool::new(true));
    let arguments = session::Arguments {
        id: id.clone(),
        epoch: Epoch(view.session.epoch),
        address,
        find_server: Arc::clone(&state.arguments.find_server),
        client: state.arguments.client,
        conf: Arc::clone(&state.arguments.conf),
        ports: state.arguments.ports.clone(),
        tasks: Arc::clone(&tasks),
        reconcile_pending: Arc::clone(&reconcile_pending),
    };
    match Actor::spawn_linked(None, SessionActor, arguments, me.get_cell()).await {
        Ok((actor, _)) => {
            state.children.insert(
                id.clone(),
                SessionChild {
                    actor,
                    tasks,
                    reconcile_pending,
                },
            );
        }
        Err(error) => {
            tracing::error!(session_id = %id, %error, "session actor did not start");
            free(me, state, id, &tasks, Duration::from_secs(1));
        }
    }
}

/// Handles a session actor that has stopped: its session is closed, or has another owner.
fn ended(me: &Me, state: &mut State, actor: ActorId) {
    if let Some((id, child)) = state.children.take(actor) {
        free(me, state, &id, &child.tasks, Duration::ZERO);
    }
}

/// Handles the crash of a session actor: restarts it, unless it crashes too often.
fn crashed(me: &Me, state: &mut State, actor: ActorId, error: &str) {
    let Some((id, child)) = state.children.take(actor) else {
        return;
    };
    let restart = state
        .children
        .crashed(&id, &child.tasks, me, Message::TasksFinished);
    if let Some(wait) = restart {
        tracing::error!(session_id = %id, error, ?wait, "session actor crashed; starting it again");
        return;
    }
    tracing::error!(session_id = %id, error, "session actor keeps crashing; giving up");
    let policy = state.arguments.policy;
    let why = format!(
        "Libra's handler for this session crashed more than {} times within {} s; last error: {error}",
        policy.intensity,
        policy.period.as_secs()
    );
    if let Some(view) = owned(state, &id) {
        fail(me, state, &id, view.session.epoch, why);
    }
}

fn free(me: &Me, state: &mut State, id: &SessionId, tasks: &TaskTracker, wait: Duration) {
    state
        .children
        .free(id, tasks, wait, me, Message::TasksFinished);
}

/// Marks the session as failed in the registry. Until this is done, no actor is started for the session.
fn fail(me: &Me, state: &mut State, id: &SessionId, epoch: u64, why: String) {
    let command = command::Kind::FailSession(FailSession {
        session_id: id.to_string(),
        epoch,
        error: Some(ErrorClass::SessionClosed.error(why)),
        ..FailSession::default()
    });
    let ports = &state.arguments.ports;
    let (me, failed, registry) = (me.clone(), id.clone(), Arc::clone(&ports.registry));
    let lease = ports.lease.clone();
    let task = tokio::spawn(async move {
        let _ = lease.until_held().await;
        let result = registry.propose(command).await;
        tracing::debug!(session_id = %failed, ?result, "session marked failed");
        sleep(Duration::from_secs(1)).await;
        let _ = me.cast(Message::TasksFinished(failed));
    });
    state.children.hold(id, task);
}
