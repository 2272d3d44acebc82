//! Use case: what runs and waits in the cluster at one moment.

use libra_proto::admin::Totals;
use libra_proto::registry::StatementState;
use libra_proto::types::JobId;

use crate::cluster::nodes::totals;
use crate::{Caller, ClusterService, PoolSnapshot, ServiceError, StatementSnapshot};

/// The load of the cluster. All parts show the same moment, so their numbers agree.
#[derive(Debug, Clone)]
pub struct Overview {
    pub totals: Totals,
    pub pools: Vec<PoolSnapshot>,
    /// The newest running statements that the caller may see.
    pub running: Vec<StatementSnapshot>,
    /// The newest queued statements that the caller may see.
    pub queued: Vec<StatementSnapshot>,
}

impl ClusterService {
    /// Returns the load of the cluster, with at most `limit` running and `limit` queued statements.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn overview(&self, caller: &Caller, limit: usize) -> Result<Overview, ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
            let active = registry.newer_than((u64::MAX, JobId(0)));
            let newest = |state: StatementState| {
                let wanted = active.iter().copied();
                let wanted = wanted.filter(|it| it.state() == state && caller.sees(&it.user));
                self.statements.page(registry, wanted, limit).statements
            };
            Overview {
                totals: totals(registry),
                pools: self.pools.pool_snapshots(registry, caller),
                running: newest(StatementState::Running),
                queued: newest(StatementState::Queued),
            }
        }))
    }
}
