//! The child actors of a supervisor, by name: which of them run, and when a new actor may replace a stopped one.
//!
//! **Invariant:** a child is replaced only after all its tasks have finished.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use ractor::{ActorId, ActorRef, SupervisionEvent};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use crate::pump::AbortOnDrop;
use crate::restart::{CrashHistory, RestartPolicy, Verdict};

/// Interval at which an error is logged while tasks of a stopped child still run. Normally, aborted tasks end at
/// their next await, but a blocked disk can delay them. Until they have ended, the child is not replaced.
const UNFINISHED_TASKS_LOG_INTERVAL: Duration = Duration::from_secs(30);

/// A child of a supervisor, identified by the id of its actor.
pub(crate) trait Child {
    fn actor_id(&self) -> ActorId;
}

impl<M: ractor::Message> Child for ActorRef<M> {
    fn actor_id(&self) -> ActorId {
        self.get_id()
    }
}

/// The actor that has crashed or stopped, and why. `None` for other events.
pub(crate) fn stopped_child(event: SupervisionEvent) -> Option<(ActorId, String)> {
    match event {
        SupervisionEvent::ActorFailed(cell, error) => Some((cell.get_id(), error.to_string())),
        SupervisionEvent::ActorTerminated(cell, _, why) => {
            Some((cell.get_id(), why.unwrap_or_default()))
        }
        SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => None,
    }
}

/// The children of one supervisor.
pub(crate) struct Children<K, C> {
    running: BTreeMap<K, C>,
    /// Names for which no child may be started now, each with the task that will unblock the name.
    held: BTreeMap<K, AbortOnDrop>,
    histories: BTreeMap<K, CrashHistory>,
    policy: RestartPolicy,
    began: Instant,
}

impl<K: Ord + Clone + Debug + Send + 'static, C: Child> Children<K, C> {
    pub(crate) fn new(policy: RestartPolicy) -> Self {
        Self {
            running: BTreeMap::new(),
            held: BTreeMap::new(),
            histories: BTreeMap::new(),
            policy,
            began: Instant::now(),
        }
    }

    pub(crate) fn get(&self, name: &K) -> Option<&C> {
        self.running.get(name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &C)> {
        self.running.iter()
    }

    /// Whether a child with this name may be started.
    pub(crate) fn is_free<Q: Ord + ?Sized>(&self, name: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        !self.running.contains_key(name) && !self.held.contains_key(name)
    }

    pub(crate) fn insert(&mut self, name: K, child: C) {
        self.running.insert(name, child);
    }

    /// Removes the child with this name, and returns it.
    pub(crate) fn remove(&mut self, name: &K) -> Option<C> {
        self.running.remove(name)
    }

    /// Removes the child whose actor has this id. Returns the child's name and the child.
    pub(crate) fn take(&mut self, actor: ActorId) -> Option<(K, C)> {
        let mut running = self.running.iter();
        let (name, _) = running.find(|(_, child)| child.actor_id() == actor)?;
        let name = name.clone();
        self.running.remove(&name).map(|child| (name, child))
    }

    /// Handles the crash of a child. Returns the delay after which the child may be restarted, or `None` if it
    /// has crashed too often. After the delay, the supervisor gets `message`, see [`Children::free`].
    pub(crate) fn crashed<M: ractor::Message>(
        &mut self,
        name: &K,
        tasks: &TaskTracker,
        supervisor: &ActorRef<M>,
        message: fn(K) -> M,
    ) -> Option<Duration> {
        let now_ms = self.now_ms();
        let history = self.histories.entry(name.clone()).or_default();
        let Verdict::Restart(wait) = history.crashed(&self.policy, now_ms) else {
            tasks.close();
            return None;
        };
        self.free(name, tasks, wait, supervisor, message);
        Some(wait)
    }

    /// Frees the name later: when all `tasks` have finished and then `wait` has passed, the supervisor gets `message`
    /// and must call [`Children::release`]. Until then, no child with this name may be started.
    pub(crate) fn free<M: ractor::Message>(
        &mut self,
        name: &K,
        tasks: &TaskTracker,
        wait: Duration,
        supervisor: &ActorRef<M>,
        message: fn(K) -> M,
    ) {
        tasks.close();
        let (tasks, supervisor, freed) = (tasks.clone(), supervisor.clone(), name.clone());
        let task = tokio::spawn(async move {
            while timeout(UNFINISHED_TASKS_LOG_INTERVAL, tasks.wait())
                .await
                .is_err()
            {
                tracing::error!(name = ?freed, "a component has stopped, but its background tasks are still running");
            }
            sleep(wait).await;
            let _ = supervisor.cast(message(freed));
        });
        self.hold(name, task);
    }

    /// Blocks the name until [`Children::release`] is called. When `task` ends, it must send the supervisor a message.
    /// The supervisor must then call `release`.
    pub(crate) fn hold(&mut self, name: &K, task: JoinHandle<()>) {
        let task = AbortOnDrop::new(task);
        self.held.insert(name.clone(), task);
    }

    /// Unblocks the name, so that a child with this name may be started.
    pub(crate) fn release(&mut self, name: &K) {
        self.held.remove(name);
    }

    /// Forgets the crashes of this child.
    pub(crate) fn forget(&mut self, name: &K) {
        self.histories.remove(name);
    }

    /// Milliseconds since the supervisor was started.
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
