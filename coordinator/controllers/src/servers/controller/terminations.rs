//! Confirms the termination of launched servers that have left locks or commits behind.
//! A closed port is not enough: a stopping JVM closes its port first, and can still commit.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{LockOwner, ServerState};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::super::decide::END_TIMEOUT;
use super::{Controller, INTERVAL};
use crate::launches::Launches;

const MAX_PAUSE: Duration = Duration::from_secs(30);

impl Controller {
    /// Every node asks, because some drivers can be seen only by the node that has launched them.
    pub(super) fn confirm_terminations(&mut self) {
        let owners: Vec<LockOwner> = self.launches.registry.view(|registry| {
            let is_given_up = |owner: &LockOwner| {
                let server = registry.server(&owner.server_id);
                !owner.submission.is_empty()
                    && server.is_none_or(|it| it.state() == ServerState::Ending)
            };
            let owners = registry.lock_owners().filter(|it| it.termination.is_none());
            owners
                .filter(|it| is_given_up(it) && registry.is_needed(it))
                .cloned()
                .collect()
        });
        self.termination_checks.retain(|process, task| {
            !task.is_finished() && owners.iter().any(|it| it.process == *process)
        });
        for owner in owners {
            self.termination_checks
                .entry(owner.process.clone())
                .or_insert_with(|| {
                    AbortOnDropHandle::new(tokio::spawn(confirm_termination(
                        Arc::clone(&self.launches),
                        owner,
                    )))
                });
        }
    }
}

async fn confirm_termination(launches: Arc<Launches>, owner: LockOwner) {
    let (id, submission) = (&owner.server_id, &owner.submission);
    let (began, mut is_killed) = (Instant::now(), false);
    loop {
        if let Some(evidence) = launches.launcher.termination_evidence(id, submission).await
            && launches
                .service
                .record_termination(&owner, &evidence)
                .await
                .is_ok()
        {
            return;
        }
        if !is_killed && began.elapsed() > END_TIMEOUT {
            is_killed = launches.launcher.kill(id, submission).await;
        }
        sleep((began.elapsed() / 4).clamp(INTERVAL, MAX_PAUSE)).await;
    }
}
