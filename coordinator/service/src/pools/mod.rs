//! Use cases: read and change pools.

mod avoidable;
pub(crate) mod members;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use libra_proto::registry::{
    DeletePool, PausePool, PoolField, PoolRecord, PutPool, SchedulingMode, SeedPools, applied,
    command,
};
use libra_proto::types::{
    PREEMPT_AFTER_ALLOWED, RESERVES_LEVEL, default_reserve, preempt_after_ms, stored_group,
};
use libra_raft::registry::{PoolLoad, Registry};

use crate::{Allowed, Caller, ErrorCode, FieldError, PoolName, Service, ServiceError};

/// Maximum of each number in a pool's settings, except `maxReadBytes`.
const MAX_VALUE: u64 = 1_000_000;
/// Maximum of `maxReadBytes`. Up to this value, a JSON number stays exact when a program reads it as floating point.
const MAX_BYTES: u64 = 1 << 53;
/// Maximum length of each list of members.
const MAX_MEMBERS: usize = 1_000;
const MAX_NAME_CHARS: usize = 256;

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
}

/// New settings of a pool. For an existing pool, `None` keeps the current value. For a new pool, `None` means weight
/// 1, `minShare` 0, FAIR, no limits, the default reserves, and the members that the configuration files name.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PoolChange {
    /// Share of the slots relative to other pools, at least 1.
    pub weight: Option<u64>,
    /// Guaranteed number of slots.
    pub min_share: Option<u64>,
    /// Order of the statements in the pool: `FIFO` or `FAIR`.
    pub scheduling_mode: Option<String>,
    /// Maximum number of running statements, at least 1; `Some(None)` = no limit.
    pub max_running: Option<Option<u64>>,
    /// Maximum run time of each statement, at least 1; `Some(None)` = no limit.
    pub max_run_seconds: Option<Option<u64>>,
    /// Maximum number of bytes that each statement may read, at least 1; `Some(None)` = no limit.
    pub max_read_bytes: Option<Option<u64>>,
    /// Slots of each server that no other pool takes; `Some(None)` = the default for the pool's name.
    pub reserved_slots: Option<Option<u64>>,
    /// The same for cores.
    pub reserved_cores: Option<Option<u64>>,
    /// How long the pool waits for cores before tasks of other pools are killed; `Some(None)` = never.
    pub preempt_after_seconds: Option<Option<f64>>,
    /// The server group in which the pool's statements run.
    pub server_group: Option<String>,
    /// The users who may use the pool. If no user and no group is listed, everybody may.
    pub users: Option<Vec<String>>,
    /// The groups whose members may use the pool.
    pub groups: Option<Vec<String>>,
    /// The users whose default pool this is.
    pub default_for_users: Option<Vec<String>>,
    /// The groups whose members have this default pool.
    pub default_for_groups: Option<Vec<String>>,
}

impl Service {
    /// Returns all pools with their load, sorted by name. Only administrators and viewers see the members.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn pools(&self, caller: &Caller) -> Result<Vec<PoolSnapshot>, ServiceError> {
        self.catch_up(caller).await?;
        Ok(self.view(|registry| self.pool_snapshots(registry, caller)))
    }

    pub(crate) fn pool_snapshots(&self, registry: &Registry, caller: &Caller) -> Vec<PoolSnapshot> {
        let sees_members = caller.may_observe().is_ok();
        let (since, core_waits) = (registry.running_since(), self.count_core_waits(registry));
        let pools = registry.pools().map(|pool| {
            let mut found = self.pool_snapshot(registry, pool, &since, &core_waits);
            if !sees_members {
                (found.record.open_to, found.record.default_for) = (None, None);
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
        change: &PoolChange,
    ) -> Result<(PoolSnapshot, bool), ServiceError> {
        caller.may_administer()?;
        self.catch_up(caller).await?;
        let present = self.view(|registry| registry.pool(name.as_str()).cloned());
        let pool = self.changed_pool(name, present, change)?;
        // `SeedPools` adds the pool only if it is missing, and says whether it has done so. A check of the registry
        // before the commit would not suffice, because two callers could both find the pool missing.
        let seed = command::Kind::SeedPools(SeedPools {
            pools: vec![pool.clone()],
        });
        let created = match self.propose(caller, seed).await? {
            applied::Result::Done(done) => done.changed,
            _ => false,
        };
        // `SeedPools` drops a server group that has just been removed. The second command reports that.
        if !created || self.view(|it| it.group_of_pool(name.as_str()) != pool.group()) {
            self.commit_change(caller, pool, change).await?;
        }
        Ok((self.pool_here(name)?, created))
    }

    /// Changes the given settings of a pool that exists.
    ///
    /// # Errors
    /// When there is no such pool, a value is not allowed, or there is no leader.
    pub async fn change_pool(
        &self,
        caller: &Caller,
        name: &PoolName,
        change: &PoolChange,
    ) -> Result<PoolSnapshot, ServiceError> {
        caller.may_administer()?;
        self.read_index(caller).await?;
        let present = self.view(|registry| registry.pool(name.as_str()).cloned());
        let present = present.ok_or_else(|| ServiceError::unknown_pool(name.as_str()))?;
        let pool = self.changed_pool(name, Some(present), change)?;
        self.commit_change(caller, pool, change).await?;
        self.pool_here(name)
    }

    /// Returns the pool with the change applied to it. `present` is the existing pool; `None` = a new one.
    fn changed_pool(
        &self,
        name: &PoolName,
        present: Option<PoolRecord>,
        change: &PoolChange,
    ) -> Result<PoolRecord, ServiceError> {
        let mut pool = apply_change(name, present, change)?;
        if self.view(Registry::feature_level) < RESERVES_LEVEL {
            change.refuse_reserves()?;
        }
        if let Some(group) = &change.server_group {
            let names: Vec<String> =
                self.view(|it| it.server_group_names().map(str::to_owned).collect());
            if !names.contains(group) {
                return Err(ServiceError::invalid(
                    "serverGroup",
                    group,
                    Allowed::OneOf(names),
                ));
            }
            pool.server_group = stored_group(group);
        }
        self.change_members(&mut pool, change);
        Ok(pool)
    }

    /// Commits only the changed fields, so that other callers can change the other fields at the same time.
    async fn commit_change(
        &self,
        caller: &Caller,
        pool: PoolRecord,
        change: &PoolChange,
    ) -> Result<(), ServiceError> {
        let changed = change.fields();
        if changed.is_empty() {
            return Ok(());
        }
        let name = pool.name.clone();
        let pool = Some(pool);
        let put = command::Kind::PutPool(PutPool { pool, changed });
        let put = self.propose(caller, put).await;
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
        let applied = self.propose(caller, command::Kind::PausePool(pause)).await;
        let applied = applied.map_err(|error| not_found(error, name.as_str()))?;
        let changed = matches!(applied, applied::Result::Done(done) if done.changed);
        Ok((self.pool_here(name)?, changed))
    }

    /// Deletes a pool, which must not have any statements.
    ///
    /// # Errors
    /// When there is no such pool, the pool is protected or has statements, or there is no leader.
    pub async fn delete_pool(&self, caller: &Caller, name: &PoolName) -> Result<(), ServiceError> {
        caller.may_administer()?;
        self.read_index(caller).await?;
        self.pool_here(name)?;
        let delete = DeletePool {
            name: name.as_str().to_owned(),
        };
        let delete = command::Kind::DeletePool(delete);
        match self.propose(caller, delete).await {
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
        let found = self.view(|registry| {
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
            record: self.with_members(pool),
            waiting_for_core: core_waits.get(&pool.name).copied().unwrap_or_default(),
            load: registry.pool_load(&pool.name),
            running_since_ms: running_since.get(&*pool.name).copied().unwrap_or_default(),
        }
    }
}

impl PoolChange {
    fn fields(&self) -> Vec<i32> {
        let open_to = self.users.is_some() || self.groups.is_some();
        let default_for = self.default_for_users.is_some() || self.default_for_groups.is_some();
        let fields = [
            self.weight.map(|_| PoolField::Weight),
            self.min_share.map(|_| PoolField::MinShare),
            self.scheduling_mode
                .as_ref()
                .map(|_| PoolField::SchedulingMode),
            self.max_running.map(|_| PoolField::MaxRunning),
            self.max_run_seconds.map(|_| PoolField::MaxRunSeconds),
            self.max_read_bytes.map(|_| PoolField::MaxReadBytes),
            self.reserved_slots.map(|_| PoolField::ReservedSlots),
            self.reserved_cores.map(|_| PoolField::ReservedCores),
            self.preempt_after_seconds.map(|_| PoolField::PreemptAfter),
            self.server_group.as_ref().map(|_| PoolField::ServerGroup),
            open_to.then_some(PoolField::OpenTo),
            default_for.then_some(PoolField::DefaultFor),
        ];
        fields.into_iter().flatten().map(i32::from).collect()
    }

    /// Refuses the settings that the registry would drop during an upgrade.
    fn refuse_reserves(&self) -> Result<(), ServiceError> {
        let reserve = |value: Option<Option<u64>>| Some(value?.filter(|it| *it > 0)?.to_string());
        let values = [
            ("reservedSlots", reserve(self.reserved_slots)),
            ("reservedCores", reserve(self.reserved_cores)),
            (
                "preemptAfterSeconds",
                self.preempt_after_seconds
                    .flatten()
                    .map(|it| it.to_string()),
            ),
        ];
        let allowed = "no change until all nodes run this version of Libra";
        let first = values
            .into_iter()
            .find_map(|(field, value)| Some((field, value?)));
        first.map_or(Ok(()), |(field, value)| {
            Err(ServiceError::invalid(field, value, allowed))
        })
    }

    /// An error for each list of members that contains an invalid name.
    fn wrong_members(&self) -> impl Iterator<Item = FieldError> {
        let is_name = |name: &String| {
            let is_short = (1..=MAX_NAME_CHARS).contains(&name.chars().count());
            is_short && !name.contains(char::is_control)
        };
        let lists = [
            ("users", &self.users),
            ("groups", &self.groups),
            ("defaultForUsers", &self.default_for_users),
            ("defaultForGroups", &self.default_for_groups),
        ];
        lists.into_iter().filter_map(move |(field, names)| {
            let names = names.as_ref()?;
            let is_valid = names.len() <= MAX_MEMBERS && names.iter().all(is_name);
            let allowed =
                format!("at most {MAX_MEMBERS} names, each of 1 to {MAX_NAME_CHARS} characters");
            (!is_valid).then(|| FieldError::new(field, names.join(", "), allowed))
        })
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

/// Returns the pool with the change applied, but leaves the members unchanged. `present` is the existing pool; `None` =
/// a new pool. The error names all invalid values, including invalid members.
fn apply_change(
    name: &PoolName,
    present: Option<PoolRecord>,
    change: &PoolChange,
) -> Result<PoolRecord, ServiceError> {
    let mut errors = Vec::new();
    let mut checked = |field: &str, value: u64, range: RangeInclusive<u64>| {
        if !range.contains(&value) {
            let (least, max) = range.into_inner();
            let allowed = format!("a whole number from {least} to {max}");
            errors.push(FieldError::new(field, value.to_string(), allowed));
        }
        value
    };
    let mut bounded = |field: &str, value: u64, least: u64| {
        let value = checked(field, value, least..=MAX_VALUE);
        u32::try_from(value).unwrap_or(u32::MAX)
    };
    let usual_reserve = default_reserve(name.as_str());
    let mut pool = present.unwrap_or(PoolRecord {
        reserved_slots: usual_reserve,
        reserved_cores: usual_reserve,
        name: name.as_str().to_owned(),
        weight: 1,
        scheduling_mode: SchedulingMode::Fair.into(),
        ..PoolRecord::default()
    });
    if let Some(weight) = change.weight {
        pool.weight = bounded("weight", weight, 1);
    }
    if let Some(min_share) = change.min_share {
        pool.min_share = bounded("minShare", min_share, 0);
    }
    if let Some(max) = change.max_running {
        pool.max_running = max.map_or(0, |max| bounded("maxRunning", max, 1));
    }
    if let Some(max) = change.max_run_seconds {
        pool.max_run_seconds = max.map_or(0, |max| bounded("maxRunSeconds", max, 1));
    }
    if let Some(slots) = change.reserved_slots {
        pool.reserved_slots = slots.map_or(usual_reserve, |it| bounded("reservedSlots", it, 0));
    }
    if let Some(cores) = change.reserved_cores {
        pool.reserved_cores = cores.map_or(usual_reserve, |it| bounded("reservedCores", it, 0));
    }
    if let Some(max) = change.max_read_bytes {
        let max = max.map(|max| checked("maxReadBytes", max, 1..=MAX_BYTES));
        pool.max_read_bytes = max.unwrap_or_default();
    }
    if let Some(seconds) = change.preempt_after_seconds {
        pool.preempt_after_ms = seconds.and_then(preempt_after_ms);
        let wrong = seconds.filter(|_| pool.preempt_after_ms.is_none());
        errors.extend(wrong.map(|it| {
            FieldError::new(
                "preemptAfterSeconds",
                format!("{it:?}"),
                PREEMPT_AFTER_ALLOWED,
            )
        }));
    }
    match change.scheduling_mode.as_deref() {
        None => {}
        Some("FIFO") => pool.set_scheduling_mode(SchedulingMode::Fifo),
        Some("FAIR") => pool.set_scheduling_mode(SchedulingMode::Fair),
        Some(other) => {
            let allowed = Allowed::one_of(&["FIFO", "FAIR"]);
            errors.push(FieldError::new("schedulingMode", other, allowed));
        }
    }
    errors.extend(change.wrong_members());
    if errors.is_empty() {
        Ok(pool)
    } else {
        Err(ServiceError::invalid_fields(errors))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name() -> PoolName {
        "p".parse().unwrap()
    }

    #[test]
    fn what_is_left_out_stays_as_it_is() {
        let present = PoolRecord {
            name: "p".to_owned(),
            weight: 3,
            min_share: 4,
            scheduling_mode: SchedulingMode::Fifo.into(),
            max_running: 5,
            paused: true,
            max_run_seconds: 6,
            max_read_bytes: 7,
            ..PoolRecord::default()
        };
        let same = apply_change(&name(), Some(present.clone()), &PoolChange::default());
        assert_eq!(same.unwrap(), present);
        let new = apply_change(&name(), None, &PoolChange::default()).unwrap();
        assert_eq!((new.weight, new.min_share, new.max_running), (1, 0, 0));
        let some = PoolChange {
            weight: Some(9),
            max_running: Some(None),
            max_run_seconds: Some(Some(60)),
            ..PoolChange::default()
        };
        let pool = apply_change(&name(), Some(present), &some).unwrap();
        assert_eq!((pool.weight, pool.min_share, pool.max_running), (9, 4, 0));
        assert_eq!((pool.max_run_seconds, pool.max_read_bytes), (60, 7));
    }

    #[test]
    fn all_values_that_are_not_allowed_are_named() {
        let wrong = PoolChange {
            weight: Some(0),
            min_share: Some(MAX_VALUE + 1),
            scheduling_mode: Some("fair".to_owned()),
            max_running: Some(Some(0)),
            max_run_seconds: Some(Some(0)),
            max_read_bytes: Some(Some(MAX_BYTES + 1)),
            reserved_cores: Some(Some(MAX_VALUE + 1)),
            preempt_after_seconds: Some(Some(-0.5)),
            groups: Some(vec![String::new()]),
            ..PoolChange::default()
        };
        let refused = apply_change(&name(), None, &wrong).unwrap_err();
        let fields: Vec<_> = refused
            .fields
            .iter()
            .map(|error| error.field.as_str())
            .collect();
        assert_eq!(
            fields,
            [
                "weight",
                "minShare",
                "maxRunning",
                "maxRunSeconds",
                "reservedCores",
                "maxReadBytes",
                "preemptAfterSeconds",
                "schedulingMode",
                "groups"
            ]
        );
    }
}
