//! Use case: what runs and waits in the cluster at one moment.

use libra_proto::admin::{Totals, WaitReason, WaitingFor};
use libra_proto::registry::StatementState;
use libra_proto::types::JobId;
use libra_raft::registry::holds_slot;

use crate::cluster::nodes::totals;
use crate::{Caller, ClusterService, PoolSnapshot, ServiceError, StatementSnapshot};

/// The load of the cluster. All parts show the same moment, so their numbers agree.
#[derive(Debug, Clone)]
pub struct Overview {
    pub totals: Totals,
    /// The load of each pool. A statement that waits for a core or a lock counts as queued, not as running.
    pub pools: Vec<PoolSnapshot>,
    /// One reason for each started statement that waits.
    pub blocked: Vec<WaitReason>,
    pub running: Vec<StatementSnapshot>,
    pub waiting: Vec<StatementSnapshot>,
}

impl ClusterService {
    /// Returns the load, with the oldest `limit` running and `limit` waiting statements that the caller may see.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn overview(&self, caller: &Caller, limit: usize) -> Result<Overview, ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
            let started = registry.running_statements().map(AsRef::as_ref);
            let blocked = self.statements.waiting_for(registry, started);
            let active = registry.newer_than((u64::MAX, JobId(0))).into_iter().rev();
            let (waiting, mut running): (Vec<_>, Vec<_>) = active.partition(|it| {
                it.state() == StatementState::Queued || blocked.contains_key(&JobId(it.job))
            });
            running.retain(|it| holds_slot(it));
            let mut pools = self.pools.pool_snapshots(registry, caller);
            for PoolSnapshot { record, load, .. } in &mut pools {
                load.running = running.iter().filter(|it| it.pool == record.name).count() as u64;
                load.queued = waiting.iter().filter(|it| it.pool == record.name).count() as u64;
            }
            let [running, waiting] = [running, waiting].map(|all| {
                let visible = all.into_iter().filter(|it| caller.sees(&it.user));
                self.statements.page(registry, visible, limit).statements
            });
            Overview {
                totals: totals(registry),
                pools,
                blocked: blocked.values().map(WaitingFor::reason).collect(),
                running,
                waiting,
            }
        }))
    }
}
