//! The live status of running statements, shown to users: completed tasks, and whether the connection to Spark is
//! lost. This node's actors report the status of its own statements, and other nodes send the status of theirs.
//! Statuses exist only in memory.
//!
//! **Invariant:** the number of live statuses is limited; further statements have none. Statuses from other nodes are
//! never forwarded.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use libra_actors::ports::ProgressReporter;
pub use libra_api::Progress;
use libra_proto::types::{JobId, NodeId};
use parking_lot::Mutex;
use tokio::sync::broadcast;

/// The live status of one statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LiveStatus {
    /// Completed tasks. `None` until Spark reports them.
    pub progress: Option<Progress>,
    /// Whether the connection to Spark is lost.
    pub reconnecting: bool,
    /// Whether the statement waits until a client reads the rows beyond the size limit, which are not stored.
    pub waits_for_reader: bool,
}

/// Maximum number of statements with a live status. Only running statements have a live status, and no Spark server
/// has this many slots.
const MAX_STATEMENTS: usize = 10_000;
const SIGNAL_BUFFER: usize = 1_024;

/// The live statuses of all statements in the cluster. Actors and other nodes write the statuses, the API reads them.
#[derive(Debug, Clone)]
pub struct LiveStatuses {
    statuses: Arc<Mutex<Statuses>>,
    changed: broadcast::Sender<JobId>,
    own_changed: broadcast::Sender<JobId>,
}

#[derive(Debug, Default)]
struct Statuses {
    /// Statements that run on this node.
    own: HashMap<JobId, LiveStatus>,
    /// Statements that run on other nodes, each with its node and status.
    others: HashMap<JobId, (NodeId, LiveStatus)>,
}

impl Default for LiveStatuses {
    fn default() -> Self {
        Self {
            statuses: Arc::default(),
            changed: broadcast::Sender::new(SIGNAL_BUFFER),
            own_changed: broadcast::Sender::new(SIGNAL_BUFFER),
        }
    }
}

impl LiveStatuses {
    /// Returns the live status of a statement, on whichever node it runs. Without a known status, returns the default.
    pub fn status(&self, job: JobId) -> LiveStatus {
        let statuses = self.statuses.lock();
        let own = statuses.own.get(&job);
        let others = || statuses.others.get(&job).map(|(_, status)| status);
        own.or_else(others).copied().unwrap_or_default()
    }

    /// Returns a receiver for the id of each statement whose status changes. If the receiver lags, ids are missing,
    /// and the caller must read all statuses again.
    pub fn subscribe(&self) -> broadcast::Receiver<JobId> {
        self.changed.subscribe()
    }

    /// Like [`Self::subscribe`], only for the statements that run on this node. Also sends the id if a status is
    /// removed.
    pub(crate) fn subscribe_own(&self) -> broadcast::Receiver<JobId> {
        self.own_changed.subscribe()
    }

    /// The live status of each statement that runs on this node.
    pub fn own(&self) -> Vec<(JobId, LiveStatus)> {
        let statuses = self.statuses.lock();
        statuses.own.iter().map(|(job, own)| (*job, *own)).collect()
    }

    /// The live status of a statement that runs on this node. `None` = no status is known.
    pub(crate) fn own_status(&self, job: JobId) -> Option<LiveStatus> {
        self.statuses.lock().own.get(&job).copied()
    }

    /// Applies the `updates` that the node `from` has sent. The status `None` removes a statement. If `whole` is true,
    /// also removes all statements of that node that are not in `updates`.
    pub(crate) fn apply_update(
        &self,
        from: NodeId,
        whole: bool,
        updates: impl IntoIterator<Item = (JobId, Option<LiveStatus>)>,
    ) {
        let updates: HashMap<JobId, Option<LiveStatus>> = updates.into_iter().collect();
        let mut changed = HashSet::new();
        {
            let mut statuses = self.statuses.lock();
            if whole {
                changed.extend(statuses.remove_others(from, |job| !updates.contains_key(&job)));
            }
            for (job, now) in updates {
                if statuses.set(from, job, now) {
                    changed.insert(job);
                }
            }
        }
        self.notify(changed);
    }

    /// Removes the live status of all statements that run on the node `from`.
    pub fn forget(&self, from: NodeId) {
        let dropped = self.statuses.lock().remove_others(from, |_| true);
        self.notify(dropped);
    }

    /// Sends the ids of these statements to the subscribers, because something about them has changed.
    pub fn notify(&self, jobs: impl IntoIterator<Item = JobId>) {
        for job in jobs {
            // An error only means that there are no receivers.
            let _ = self.changed.send(job);
        }
    }

    fn change(&self, job: JobId, change: impl FnOnce(&mut LiveStatus)) {
        {
            let own = &mut self.statuses.lock().own;
            if own.len() >= MAX_STATEMENTS && !own.contains_key(&job) {
                return;
            }
            let entry = own.entry(job).or_default();
            let before = *entry;
            change(entry);
            if *entry == before {
                return;
            }
        }
        let _ = self.own_changed.send(job);
        self.notify([job]);
    }
}

impl Statuses {
    /// Sets the status that the node `from` reports for a statement, or removes the status if `now` is `None`. Returns
    /// whether this changed anything.
    fn set(&mut self, from: NodeId, job: JobId, now: Option<LiveStatus>) -> bool {
        let Some(now) = now else {
            let theirs = self.others.get(&job).is_some_and(|(node, _)| *node == from);
            return theirs && self.others.remove(&job).is_some();
        };
        if self.others.len() >= MAX_STATEMENTS && !self.others.contains_key(&job) {
            return false;
        }
        // The statement has moved to the node `from`, so this node's own status is outdated.
        let ours = self.own.remove(&job);
        let before = self.others.insert(job, (from, now));
        ours.or(before.map(|(_, status)| status)) != Some(now)
    }

    fn remove_others(&mut self, from: NodeId, which: impl Fn(JobId) -> bool) -> Vec<JobId> {
        let theirs = self.others.iter();
        let gone = theirs.filter(|(job, (node, _))| *node == from && which(**job));
        let gone: Vec<JobId> = gone.map(|(job, _)| *job).collect();
        for job in &gone {
            self.others.remove(job);
        }
        gone
    }
}

impl ProgressReporter for LiveStatuses {
    fn progress(&self, job: JobId, completed_tasks: u64, total_tasks: u64) {
        let progress = Progress {
            completed_tasks,
            total_tasks,
        };
        self.change(job, |status| status.progress = Some(progress));
    }

    fn reconnecting(&self, job: JobId, reconnecting: bool) {
        self.change(job, |status| status.reconnecting = reconnecting);
    }

    fn waits_for_reader(&self, job: JobId) {
        self.change(job, |status| status.waits_for_reader = true);
    }

    fn clear(&self, job: JobId) {
        if self.statuses.lock().own.remove(&job).is_some() {
            let _ = self.own_changed.send(job);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscriber_is_notified_once_per_status_change() {
        let live = LiveStatuses::default();
        let mut changed = live.subscribe();
        let job = JobId(1);
        live.progress(job, 1, 2);
        live.progress(job, 1, 2);
        live.reconnecting(job, true);
        assert_eq!(changed.try_recv(), Ok(job));
        assert_eq!(changed.try_recv(), Ok(job));
        assert!(changed.try_recv().is_err(), "an equal sign is no change");
        let progress = Some(Progress {
            completed_tasks: 1,
            total_tasks: 2,
        });
        assert_eq!(
            live.status(job),
            LiveStatus {
                progress,
                reconnecting: true,
                waits_for_reader: false,
            }
        );
        live.clear(job);
        assert_eq!(live.status(job), LiveStatus::default());
    }

    #[test]
    fn the_number_of_live_statuses_is_bounded() {
        let live = LiveStatuses::default();
        for job in 0..=MAX_STATEMENTS as u64 {
            live.progress(JobId(job), 1, 2);
        }
        assert_eq!(
            live.status(JobId(MAX_STATEMENTS as u64)),
            LiveStatus::default()
        );
        assert_ne!(live.status(JobId(0)), LiveStatus::default());
    }

    fn with_tasks(completed_tasks: u64) -> LiveStatus {
        LiveStatus {
            progress: Some(Progress {
                completed_tasks,
                total_tasks: 9,
            }),
            reconnecting: false,
            waits_for_reader: false,
        }
    }

    #[test]
    fn statuses_from_peers_are_visible_but_not_forwarded() {
        let live = LiveStatuses::default();
        let (mut changed, mut own) = (live.subscribe(), live.subscribe_own());
        let apply = |whole, updates: &[(u64, Option<LiveStatus>)]| {
            let updates = updates.iter().map(|(job, now)| (JobId(*job), *now));
            live.apply_update(NodeId(2), whole, updates);
        };
        apply(true, &[(1, Some(with_tasks(1))), (2, Some(with_tasks(2)))]);
        assert!(changed.try_recv().is_ok() && changed.try_recv().is_ok());
        assert_eq!(live.status(JobId(1)), with_tasks(1));
        apply(false, &[(1, Some(with_tasks(1)))]);
        assert!(changed.try_recv().is_err(), "an equal sign is no change");
        apply(false, &[(1, None)]);
        assert_eq!(changed.try_recv(), Ok(JobId(1)));
        assert_eq!(live.status(JobId(1)), LiveStatus::default());
        apply(true, &[(3, Some(with_tasks(3)))]);
        assert_eq!(
            live.status(JobId(2)),
            LiveStatus::default(),
            "the whole says nothing of it"
        );
        live.forget(NodeId(3));
        assert_eq!(live.status(JobId(3)), with_tasks(3));
        live.forget(NodeId(2));
        assert_eq!(live.status(JobId(3)), LiveStatus::default());
        assert!(own.try_recv().is_err() && live.own().is_empty());
    }

    #[test]
    fn a_moved_statement_shows_the_status_from_its_current_node() {
        let live = LiveStatuses::default();
        let job = JobId(1);
        live.progress(job, 1, 9);
        live.apply_update(NodeId(2), false, [(job, Some(with_tasks(2)))]);
        assert_eq!(live.status(job), with_tasks(2), "it went to node 2");
        live.apply_update(NodeId(3), false, [(job, Some(with_tasks(3)))]);
        live.apply_update(NodeId(2), true, []);
        assert_eq!(live.status(job), with_tasks(3), "node 2 lost it before");
        live.progress(job, 4, 9);
        assert_eq!(live.status(job), with_tasks(4), "it came back");
    }
}
