//! Use cases: users and their groups.

mod disable;
mod groups;
mod last_use;
mod lists;

use libra_proto::types::USERS_LEVEL;
use libra_raft::registry::Registry;

pub(crate) use last_use::RecentUses;

use crate::{Caller, ErrorCode, Service, ServiceError};

impl Service {
    /// Catches up with the leader. Fails while a node of an older version is in the cluster.
    pub(crate) async fn check_users_level(&self, caller: &Caller) -> Result<(), ServiceError> {
        self.catch_up(caller).await?;
        if self.view(Registry::feature_level) >= USERS_LEVEL {
            return Ok(());
        }
        let message = "Libra keeps users, groups and names of tokens once all nodes are upgraded. Until then, each token has its own groups";
        Err(ServiceError::new(ErrorCode::FeatureLevel, message))
    }
}
