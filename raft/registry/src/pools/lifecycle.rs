//! Creates, changes, pauses and deletes pools.

use libra_proto::events::{PoolChanged, PoolRemoved, event};
use libra_proto::fields::FieldTable;
use libra_proto::registry::{
    DeletePool, PausePool, PoolRecord, PutPool, Rejection, RejectionCode, SchedulingMode,
    SeedPools, applied,
};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;

/// The pool of statements whose request names no pool.
pub(crate) const DEFAULT_POOL: &str = "default";

impl Step<'_> {
    pub(crate) fn seed_pools(&mut self, command: &SeedPools) -> Outcome {
        command.pools.iter().try_for_each(check)?;
        let mut changed = false;
        for pool in &command.pools {
            if !self.registry.records.pools.contains_key(&pool.name) {
                let mut pool = pool.clone();
                if self.check_group(pool.group()).is_err() {
                    pool.server_group.clear();
                }
                self.set_pool(pool);
                changed = true;
            }
        }
        Ok(done(changed))
    }

    pub(crate) fn put_pool(&mut self, command: &PutPool) -> Outcome {
        let pool = command.pool.clone().ok_or_else(|| malformed("pool"))?;
        check(&pool)?;
        self.check_group(pool.group())?;
        let is_part = !command.changed.is_empty();
        let pool = if is_part {
            let mut present = self.known_pool(&pool.name)?.clone();
            for name in &command.changed {
                let field = PoolRecord::field(name).ok_or_else(|| malformed("changed"))?;
                field.copy(&pool, &mut present);
            }
            present
        } else {
            pool
        };
        let present = self.registry.records.pools.get(&pool.name);
        // A change of a pool's settings does not pause or resume the pool.
        let paused = present.is_some_and(|present| present.paused);
        let pool = PoolRecord { paused, ..pool };
        if present != Some(&pool) {
            self.set_pool(pool.clone());
        }
        Ok(applied::Result::Pool(pool))
    }

    /// Pauses or resumes a pool. While a pool is paused, [`Registry::demand`] does not contain its statements, so none
    /// of them starts. New statements are queued.
    ///
    /// [`Registry::demand`]: crate::Registry::demand
    pub(crate) fn pause_pool(&mut self, command: &PausePool) -> Outcome {
        let pool = self.known_pool(&command.name)?;
        let changed = pool.paused != command.paused;
        if changed {
            let paused = command.paused;
            let pool = PoolRecord {
                paused,
                ..pool.clone()
            };
            self.set_pool(pool);
        }
        Ok(done(changed))
    }

    fn set_pool(&mut self, pool: PoolRecord) {
        let pools = &mut self.registry.records.pools;
        let made = pools.insert(pool.name.clone(), pool.clone()).is_none();
        self.settings_changed();
        self.emit(event::Kind::PoolChanged(PoolChanged {
            pool: Some(pool),
            made,
        }));
    }

    pub(crate) fn delete_pool(&mut self, command: &DeletePool) -> Outcome {
        let name = command.name.as_str();
        self.known_pool(name)?;
        if name == DEFAULT_POOL {
            return Err(reject(RejectionCode::PoolProtected, name));
        }
        // The indexes contain a pool only while the pool has queued or running statements or batches.
        let index = &self.registry.index;
        if index.pools.contains_key(name) || index.batches.has_pool(name) {
            return Err(reject(RejectionCode::PoolInUse, name));
        }
        self.registry.records.pools.remove(name);
        self.settings_changed();
        self.emit(event::Kind::PoolRemoved(PoolRemoved {
            name: name.to_owned(),
        }));
        Ok(done(true))
    }

    /// Returns the pool with this name, or a refusal that lists the names of all pools.
    pub(crate) fn known_pool(&self, name: &str) -> Result<&PoolRecord, Rejection> {
        let pools = &self.registry.records.pools;
        pools.get(name).ok_or_else(|| Rejection {
            allowed: pools.keys().cloned().collect(),
            ..reject(RejectionCode::UnknownPool, name)
        })
    }
}

fn check(pool: &PoolRecord) -> Result<(), Rejection> {
    if pool.name.is_empty() {
        return Err(malformed("name"));
    }
    if pool.weight == 0 {
        return Err(malformed("weight"));
    }
    if pool.scheduling_mode() == SchedulingMode::Unspecified {
        return Err(malformed("scheduling_mode"));
    }
    Ok(())
}
