//! The root supervisor: an actor that starts the node's main actors, and restarts them after crashes. The
//! leader's actors run only while this node leads.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;

use crate::background::Background;
use crate::children::{Child, Children};
use crate::leader::LeaderHandle;
use crate::lease::{self, DetectorHandle, Lease};
use crate::panic_exit::spawn_task;
use crate::ports::RegistryPort;
use crate::probes::Prober;
use crate::pump::AbortOnDrop;
use crate::reaper::reap;
use crate::registry_clock::RegistryClock;
use crate::restart::RestartPolicy;
use crate::scheduler::{self, Scheduler};
use crate::statement::Ports;

use super::options::NodeOptions;
use super::roster::{Part, Roster, Step};
use super::sessions::{self, SessionSupervisor};

pub(super) struct Root;

pub(super) struct Arguments {
    pub(super) options: NodeOptions,
    pub(super) detector: DetectorHandle,
    pub(super) lease: Lease,
}

#[derive(Debug)]
pub(super) enum Message {
    /// The term in which this node leads now; `None` = it does not lead.
    Leadership(Option<u64>),
    /// An actor has stopped, and all its tasks have finished.
    TasksFinished(Part),
    /// Take no more sessions. The sender is dropped as an acknowledgement.
    Drain(oneshot::Sender<()>),
}

/// A running actor, and the tracker of its tasks.
struct Instance {
    actor: ActorCell,
    tasks: TaskTracker,
}

impl Child for Instance {
    fn actor_id(&self) -> ActorId {
        self.actor.get_id()
    }
}

pub(super) struct State {
    options: sessions::Arguments,
    lease: Option<lease::Setup>,
    detector: DetectorHandle,
    policy: RestartPolicy,
    roster: Roster,
    instances: Children<Part, Instance>,
    _leadership: AbortOnDrop,
}

impl Actor for Root {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        me: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let options = arguments.options;
        let ports = Ports {
            clock: Arc::new(RegistryClock::new(Arc::clone(&options.registry))),
            prober: Prober::new(Arc::clone(&options.registry)),
            lease: arguments.lease,
            registry: options.registry,
            results: options.results,
            live: options.live,
        };
        Ok(State {
            _leadership: follow_leadership(ports.registry.as_ref(), &me),
            options: sessions::Arguments {
                ports,
                find_server: options.find_server,
                client: options.client,
                conf: Arc::new(options.conf),
                policy: options.restart,
                trackers: sessions::Trackers::default(),
                draining: None,
            },
            roster: Roster::new(parts(options.lease.is_some())),
            lease: options.lease,
            detector: arguments.detector,
            policy: options.restart,
            instances: Children::new(options.restart),
        })
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Leadership(term) => {
                for step in state.roster.lead(term) {
                    perform(&me, state, step).await;
                }
            }
            Message::TasksFinished(part) => {
                state.instances.release(&part);
                if let Some(step) = state.roster.tasks_finished(part) {
                    perform(&me, state, step).await;
                }
            }
            Message::Drain(acknowledgement) => drain(state, acknowledgement),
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
                if let Some((part, instance)) = state.instances.take(cell.get_id()) {
                    crashed(&me, state, part, &instance.tasks, &error.to_string());
                }
            }
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                if let Some((part, instance)) = state.instances.take(cell.get_id()) {
                    tracing::info!(?part, reason, "actor stopped");
                    state.roster.ended(part);
                    let tasks = &instance.tasks;
                    state
                        .instances
                        .free(&part, tasks, Duration::ZERO, &me, Message::TasksFinished);
                }
            }
            SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => {}
        }
        Ok(())
    }
}

/// Starts a task that tells the root actor in which term this node leads: once at the start, and after each
/// change.
fn follow_leadership(registry: &dyn RegistryPort, me: &ActorRef<Message>) -> AbortOnDrop {
    let (mut leadership, me) = (registry.leadership(), me.clone());
    spawn_task("leadership", async move {
        loop {
            let term = *leadership.borrow_and_update();
            if me.cast(Message::Leadership(term)).is_err() {
                return;
            }
            if leadership.changed().await.is_err() {
                // The registry has stopped, so this node no longer leads.
                let _ = me.cast(Message::Leadership(None));
                return;
            }
        }
    })
}

/// The main actors of a node. A node without leases needs neither the lease renewer nor the failure detector.
fn parts(leased: bool) -> &'static [Part] {
    if leased {
        &[
            Part::Sessions,
            Part::Scheduler,
            Part::Reaper,
            Part::Renewer,
            Part::Detector,
        ]
    } else {
        &[Part::Sessions, Part::Scheduler, Part::Reaper]
    }
}

/// Makes the session supervisor take no more sessions. Also changes the options with which the session
/// supervisor is restarted after a crash.
fn drain(state: &mut State, acknowledgement: oneshot::Sender<()>) {
    if state.options.draining.is_some() {
        return;
    }
    let registry = &state.options.ports.registry;
    let owned = registry.owned_sessions().into_iter().filter_map(|id| {
        let view = registry.session(&id)?;
        Some((id, view.session.epoch))
    });
    let kept: sessions::Kept = Arc::new(owned.collect());
    state.options.draining = Some(Arc::clone(&kept));
    if let Some(instance) = state.instances.get(&Part::Sessions) {
        // This fails if the session supervisor has stopped. Then it gets the new options at its restart.
        let _ = instance
            .actor
            .send_message(sessions::Message::Drain(kept, acknowledgement));
    }
}

async fn perform(me: &ActorRef<Message>, state: &mut State, step: Step) {
    match step {
        Step::Stop(part) => {
            if let Some(instance) = state.instances.get(&part) {
                instance
                    .actor
                    .stop(Some("this node's term as leader has ended".to_owned()));
            }
        }
        Step::Start(part, term) => {
            let tasks = TaskTracker::new();
            let leader = LeaderHandle::new(Arc::clone(&state.options.ports.registry), term, &tasks);
            match start(me, state, part, leader).await {
                Ok(actor) => {
                    if part.runs_on_leader() {
                        tracing::debug!(?part, term, "started as the leader");
                    }
                    state.instances.insert(part, Instance { actor, tasks });
                }
                Err(error) => crashed(me, state, part, &tasks, &error.to_string()),
            }
        }
    }
}

async fn start(
    me: &ActorRef<Message>,
    state: &State,
    part: Part,
    leader: LeaderHandle,
) -> Result<ActorCell, SpawnErr> {
    let root = me.get_cell();
    match part {
        Part::Sessions => spawn(SessionSupervisor, state.options.clone(), root).await,
        Part::Scheduler => {
            let policy = state.policy;
            spawn(Scheduler, scheduler::Arguments { leader, policy }, root).await
        }
        Part::Reaper => {
            let work = reap(leader, Arc::clone(&state.options.ports.clock)).boxed();
            spawn(Background("the reaper's loop has ended"), work, root).await
        }
        Part::Renewer => {
            let work = lease::keep(leases(state)?, state.options.ports.lease.clone()).boxed();
            spawn(Background("the lease renewal has ended"), work, root).await
        }
        Part::Detector => {
            let options = leases(state)?.options;
            let work = lease::detect(leader, state.detector.clone(), options).boxed();
            spawn(Background("the detector's loop has ended"), work, root).await
        }
    }
}

async fn spawn<A: Actor>(
    actor: A,
    arguments: A::Arguments,
    root: ActorCell,
) -> Result<ActorCell, SpawnErr> {
    let (actor, _) = Actor::spawn_linked(None, actor, arguments, root).await?;
    Ok(actor.get_cell())
}

fn leases(state: &State) -> Result<lease::Setup, SpawnErr> {
    let missing = || SpawnErr::StartupFailed("this node has no leases".into());
    state.lease.clone().ok_or_else(missing)
}

fn crashed(
    me: &ActorRef<Message>,
    state: &mut State,
    part: Part,
    tasks: &TaskTracker,
    error: &str,
) {
    state.roster.crashed(part);
    match state
        .instances
        .crashed(&part, tasks, me, Message::TasksFinished)
    {
        Some(wait) => tracing::error!(?part, error, ?wait, "actor crashed; starting it again"),
        None => {
            tracing::error!(?part, error, "actor keeps crashing; stopping this node");
            me.stop(Some(format!("{part:?} keeps crashing")));
        }
    }
}
