//! Use cases: read and change pools.

pub(crate) mod members;
mod spark_settings;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_api::UserCores;
use libra_proto::registry::{DeletePool, PausePool, PoolRecord, PutPool, SeedPools, command};
use libra_proto::secrets::redact_pool;
use libra_proto::types::FOURTH_LEVEL;
use libra_raft::registry::{PoolLoad, Registry};
use serde_json::Value;

use crate::clock::now_ms;
use crate::{
    Allowed, Caller, ErrorCode, FieldChanges, FieldError, PoolName, PoolService, ServiceError,
};

/// A pool and its load.
#[derive(Debug, Clone)]
pub struct PoolSnapshot {
    pub record: PoolRecord,
    pub load: PoolLoad,
    /// Start of the statement that has been running longest, in milliseconds since the Unix epoch; 0 = none is
    /// running.
    pub running_since_ms: u64,
    /// Number of running statements whose tasks all wait for cores.
    pub waiting_for_core: u64,
    /// The cores that each user's statements hold now, the most first. Only what the caller may see.
    pub user_cores: Vec<UserCores>,
    /// What counts against the pool's daily budget. `None` without a budget, or if the caller may not see it.
    pub core_ms_today: Option<u64>,
    /// Only in the result of a change: what the administrator must know about it.
    pub warning: Option<String>,
}

impl PoolSnapshot {
    /// [`Self::core_ms_today`] in seconds.
    pub fn core_seconds_today(&self) -> Option<f64> {
        self.core_ms_today.map(|it| it as f64 / 1_000.0)
    }
}

impl PoolService {
    /// Returns all pools with their load, sorted by name. Only administrators and viewers see the members and
    /// the Spark settings.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn pools(&self, caller: &Caller) -> Result<Vec<PoolSnapshot>, ServiceError> {
        self.core.catch_up(caller).await?;
        Ok(self
            .core
            .view(|registry| self.pool_snapshots(registry, caller)))
    }

    pub(crate) fn pool_snapshots(&self, registry: &Registry, caller: &Caller) -> Vec<PoolSnapshot> {
        let sees_members = caller.may_observe().is_ok();
        let (since, core_waits) = (registry.running_since(), self.count_core_waits(registry));
        let mut user_cores = self.user_cores(registry, caller);
        let pools = registry.pools().map(|pool| {
            let mut found = self.pool_snapshot(registry, pool, &since, &core_waits);
            found.user_cores = user_cores.remove(pool.name.as_str()).unwrap_or_default();
            if !sees_members {
                if !members::is_open_to(&found.record, caller) {
                    found.core_ms_today = None;
                }
                (found.record.open_to, found.record.default_for) = (None, None);
                found.record.conf.clear();
            }
            found
        });
        pools.collect()
    }

    /// Creates a pool or changes its settings. Returns the pool, and whether this call has created it. If several
    /// calls create a pool at the same time, exactly one of them gets true.
    ///
    /// # Errors
    /// When a value is not allowed, or there is no leader.
    pub async fn put_pool(
        &self,
        caller: &Caller,
        name: &PoolName,
        change: &FieldChanges,
    ) -> Result<(PoolSnapshot, bool), ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        let present = self
            .core
            .view(|registry| registry.pool(name.as_str()).cloned());
        let present = present.unwrap_or_else(|| PoolRecord::named(name.as_str()));
        let (pool, changed) = self.changed_pool(present, change)?;
        let warning = self.check_in_spark(&pool).await?;
        // `SeedPools` adds the pool only if it is missing, and says whether it has done so. A check of the registry
        // before the commit would not suffice, because two callers could both find the pool missing.
        let seed = command::Kind::SeedPools(SeedPools {
            pools: vec![pool.clone()],
        });
        let created = self.core.change(caller, seed).await?;
        // `SeedPools` drops a server group that has just been removed. The second command reports that.
        if !created
            || self
                .core
                .view(|it| it.group_of_pool(name.as_str()) != pool.group())
        {
            self.commit_change(caller, pool, changed).await?;
        }
        let pool = self.pool_here(name)?;
        Ok((PoolSnapshot { warning, ..pool }, created))
    }

    /// Changes the given settings of a pool that exists.
    ///
    /// # Errors
    /// When there is no such pool, a value is not allowed, or there is no leader.
    pub async fn change_pool(
        &self,
        caller: &Caller,
        name: &PoolName,
        change: &FieldChanges,
    ) -> Result<PoolSnapshot, ServiceError> {
        caller.may_administer()?;
        self.core.read_index(caller).await?;
        let present = self
            .core
            .view(|registry| registry.pool(name.as_str()).cloned());
        let present = present.ok_or_else(|| ServiceError::unknown_pool(name.as_str()))?;
        let (pool, changed) = self.changed_pool(present, change)?;
        let warning = self.check_in_spark(&pool).await?;
        self.commit_change(caller, pool, changed).await?;
        let pool = self.pool_here(name)?;
        Ok(PoolSnapshot { warning, ..pool })
    }

    /// Returns the pool with the change applied, and the names of the changed fields. The error names all invalid values.
    pub(crate) fn changed_pool(
        &self,
        mut pool: PoolRecord,
        change: &FieldChanges,
    ) -> Result<(PoolRecord, Vec<String>), ServiceError> {
        let mut change = self.with_members_of_file(&pool, change.clone());
        let stored = pool.conf.clone();
        let mut errors = change.apply(&mut pool);
        errors.extend(self.check_settings(&mut pool, &stored));
        if self.core.view(Registry::feature_level) < FOURTH_LEVEL {
            // An older node would drop these fields from its copy of the registry.
            for name in ["maxScanBytes", "maxScanPartitions"] {
                let value = change
                    .0
                    .remove(name)
                    .filter(|_| pool.scan_limit().is_some());
                let allowed = "no limit, until all coordinators are upgraded";
                errors.extend(value.map(|it| FieldError::new(name, it.to_string(), allowed)));
            }
        }
        ServiceError::check_fields(errors)?;
        if let Some(Value::String(group)) = change.0.get("serverGroup") {
            let names: Vec<String> = self
                .core
                .view(|it| it.server_group_names().map(str::to_owned).collect());
            if !names.contains(group) {
                return Err(ServiceError::invalid(
                    "serverGroup",
                    group,
                    Allowed::OneOf(names),
                ));
            }
        }
        Ok((pool, change.0.into_keys().collect()))
    }

    /// Commits only the changed fields, so that other callers can change the other fields at the same time.
    async fn commit_change(
        &self,
        caller: &Caller,
        pool: PoolRecord,
        changed: Vec<String>,
    ) -> Result<(), ServiceError> {
        if changed.is_empty() {
            return Ok(());
        }
        let name = pool.name.clone();
        let pool = Some(pool);
        let put = command::Kind::PutPool(PutPool { pool, changed });
        let put = self.core.propose(caller, put).await;
        put.map(drop).map_err(|error| not_found(error, &name))
    }

    /// Pauses a pool, or resumes it. Returns the pool, and whether the call has changed anything.
    ///
    /// # Errors
    /// When there is no such pool, or no leader.
    pub async fn pause_pool(
        &self,
        caller: &Caller,
        name: &PoolName,
        paused: bool,
    ) -> Result<(PoolSnapshot, bool), ServiceError> {
        caller.may_administer()?;
        let pause = PausePool {
            name: name.as_str().to_owned(),
            paused,
        };
        let changed = self
            .core
            .change(caller, command::Kind::PausePool(pause))
            .await;
        let changed = changed.map_err(|error| not_found(error, name.as_str()))?;
        Ok((self.pool_here(name)?, changed))
    }

    /// Deletes a pool, which must not have any statements.
    ///
    /// # Errors
    /// When there is no such pool, the pool is protected or has statements, or there is no leader.
    pub async fn delete_pool(&self, caller: &Caller, name: &PoolName) -> Result<(), ServiceError> {
        caller.may_administer()?;
        self.core.read_index(caller).await?;
        self.pool_here(name)?;
        let delete = DeletePool {
            name: name.as_str().to_owned(),
        };
        let delete = command::Kind::DeletePool(delete);
        match self.core.propose(caller, delete).await {
            // The pool existed a moment ago, so this or another request has deleted it.
            Err(error)
                if matches!(
                    error.code,
                    ErrorCode::PoolNotFound | ErrorCode::InvalidRequest
                ) =>
            {
                Ok(())
            }
            other => other.map(drop),
        }
    }

    fn pool_here(&self, name: &PoolName) -> Result<PoolSnapshot, ServiceError> {
        let found = self.core.view(|registry| {
            let pool = registry.pool(name.as_str())?;
            Some(self.pool_snapshot(
                registry,
                pool,
                &registry.running_since(),
                &self.count_core_waits(registry),
            ))
        });
        found.ok_or_else(|| ServiceError::unknown_pool(name.as_str()))
    }

    fn pool_snapshot(
        &self,
        registry: &Registry,
        pool: &PoolRecord,
        running_since: &BTreeMap<&str, u64>,
        core_waits: &BTreeMap<String, u64>,
    ) -> PoolSnapshot {
        PoolSnapshot {
            record: redact_pool(&self.with_members(pool)),
            waiting_for_core: core_waits.get(&pool.name).copied().unwrap_or_default(),
            load: registry.pool_load(&pool.name),
            user_cores: Vec::new(),
            warning: None,
            core_ms_today: registry
                .budget(&pool.name)
                .map(|_| registry.core_ms_today(&pool.name, now_ms().max(registry.clock_ms()))),
            running_since_ms: running_since.get(&*pool.name).copied().unwrap_or_default(),
        }
    }

    /// The cores of the users whose statements the caller may see, by pool. A user whose statements hold no core is
    /// listed with 0, because that is what a starved user looks like.
    fn user_cores<'a>(
        &self,
        registry: &'a Registry,
        caller: &Caller,
    ) -> BTreeMap<&'a str, Vec<UserCores>> {
        let sees_hidden_counts = caller.may_administer().is_ok();
        let mut sums: BTreeMap<(&str, &str), UserCores> = BTreeMap::new();
        let visible = registry.running_statements();
        for statement in visible.filter(|it| caller.sees(&it.user)) {
            let operation = self
                .servers
                .spark_operation(&statement.server, &statement.operation_id);
            let sum = sums.entry((&statement.pool, &statement.user)).or_default();
            sum.statements += 1;
            // The number of tasks can tell the size of what a policy hides (I23).
            sum.cores += operation
                .filter(|it| sees_hidden_counts || it.policies.is_empty())
                .map_or(0, |it| it.running_tasks);
        }
        let mut by_pool: BTreeMap<&str, Vec<UserCores>> = BTreeMap::new();
        for ((pool, user), sum) in sums {
            let user = user.to_owned();
            by_pool
                .entry(pool)
                .or_default()
                .push(UserCores { user, ..sum });
        }
        for users in by_pool.values_mut() {
            users.sort_by_key(|it| Reverse(it.cores));
        }
        by_pool
    }

    /// The number of running statements whose tasks all wait for cores, by pool.
    pub(crate) fn count_core_waits(&self, registry: &Registry) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for statement in registry.running_statements() {
            let operation = self
                .servers
                .spark_operation(&statement.server, &statement.operation_id);
            if operation.is_some_and(|it| it.core_wait.is_some()) {
                *counts.entry(statement.pool.clone()).or_default() += 1;
            }
        }
        counts
    }
}

/// Converts the registry's error for a request that changes a pool. If the pool does not exist, the registry reports an
/// invalid field `pool`. That error makes sense only for statements, so it is replaced by "no such pool".
fn not_found(error: ServiceError, pool: &str) -> ServiceError {
    if error.code == ErrorCode::InvalidRequest {
        ServiceError::unknown_pool(pool)
    } else {
        error
    }
}
