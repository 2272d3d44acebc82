//! Confirms the termination of a program, which frees its locks, and restarts it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::ports::RegistryPort as _;
use libra_launch::{DriverState, runs_on_coordinator};
use libra_proto::registry::BatchRecord;
use libra_proto::types::BatchId;
use libra_raft::registry::Registry;
use tokio::time::{Instant, sleep};

use super::decide::LAST_REPORT_TIMEOUT;
use crate::launches::Launches;

const TERMINATION_CHECK_INTERVAL: Duration = Duration::from_secs(2);
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// Records the termination of programs whose drivers cannot report it. Runs on each node, because a driver on a
/// coordinator's machine is only seen from there. Never returns.
pub(super) async fn confirm_terminations(launches: &Launches) {
    let Launches {
        service,
        registry,
        launcher,
        ..
    } = launches;
    let mut leads_since = None;
    loop {
        sleep(TERMINATION_CHECK_INTERVAL).await;
        let leads = registry.leadership().borrow().is_some();
        leads_since = leads.then(|| leads_since.unwrap_or_else(Instant::now));
        for batch in registry.view(awaiting_termination) {
            let (id, submission) = (
                BatchId(batch.batch),
                batch.launch.clone().unwrap_or_default().submission,
            );
            let name = id.to_string();
            let is_suspect = if runs_on_coordinator(&submission) {
                launcher.state(&name, &submission).await != Some(DriverState::Running)
            } else {
                // Only the leader gets reports. It waits for the driver's last report, which has the exit code.
                let silent_since = service.last_batch_report(id).max(leads_since);
                leads
                    && !submission.is_empty()
                    && silent_since.is_some_and(|it| it.elapsed() > LAST_REPORT_TIMEOUT)
            };
            if is_suspect
                && let Some(evidence) = launcher.termination_evidence(&name, &submission).await
            {
                tracing::info!(
                    batch = name,
                    evidence,
                    "confirmed that the batch's program has ended"
                );
                service.end_lost_batch(&batch, &evidence, true).await;
            }
        }
    }
}

/// The batches whose termination is not confirmed yet: running ones, and ended ones that still hold locks or suspend
/// the coordinator cache.
fn awaiting_termination(registry: &Registry) -> Vec<Arc<BatchRecord>> {
    let owners = registry.lock_owners().map(|it| it.server.as_str());
    let owners: BTreeSet<_> = owners
        .chain(registry.writers_awaiting_termination())
        .collect();
    let owners = owners
        .into_iter()
        .filter_map(|it| registry.batch(it.parse().ok()?));
    let all = registry
        .unfinished_batches()
        .chain(owners.filter(|it| it.state().has_ended()));
    all.filter(|it| it.driver.is_some() && it.termination_evidence.is_empty())
        .cloned()
        .collect()
}

/// Ends the pauses before restarts, while this node is the leader. Never returns.
pub(super) async fn end_pauses(launches: &Launches) {
    let mut rounds = LeaderRounds::new(launches.registry.leadership(), RESTART_INTERVAL);
    loop {
        rounds.next().await;
        let now_ms = launches.service.now_ms();
        let due: Vec<_> = launches.registry.view(|registry| {
            let all = registry.unfinished_batches();
            all.filter(|it| it.restart_at_ms().is_some_and(|at| at <= now_ms))
                .filter(|it| !registry.batch_has_locks(BatchId(it.batch)))
                .cloned()
                .collect()
        });
        for batch in due {
            if let Err(error) = launches.service.restart_batch(&batch).await {
                tracing::warn!(batch = %BatchId(batch.batch), %error, "a batch cannot restart yet");
                sleep(RESTART_INTERVAL).await;
            }
        }
    }
}
