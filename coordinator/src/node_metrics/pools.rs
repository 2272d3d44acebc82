//! Gauges of pools, read from the registry when Prometheus asks for them.

use libra_actors::fair::model::SchedulingOrder;
use libra_proto::registry::PoolRecord;
use libra_proto::types::{PoolShare, shares};
use libra_raft::registry::Registry;
use libra_service::BackgroundService;
use libra_service::clock::now_ms;

use super::scrape::Scrape;

/// The current values of a pool.
#[derive(Debug, PartialEq, Eq)]
struct PoolValues {
    name: String,
    running: u64,
    queued: u64,
    /// Slots of one server that the pool gets when all pools are busy. `None` if the cluster schedules FIFO, without
    /// shares.
    share: Option<u32>,
}

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService) {
    service.view(|registry| collect_budgets(scrape, registry));
    let waiting = service.statements_waiting_for_core();
    for pool in service.view(read) {
        let name = &pool.name;
        scrape
            .gauge(
                "libra_pool_running",
                "Running statements of the pool, whole cluster",
            )
            .label("pool", name)
            .set(pool.running);
        scrape
            .gauge(
                "libra_pool_queued",
                "Queued statements of the pool, whole cluster",
            )
            .label("pool", name)
            .set(pool.queued);
        scrape
            .gauge(
                "libra_pool_waiting_for_core",
                "Running statements of the pool whose tasks all wait for cores, whole cluster",
            )
            .label("pool", name)
            .set(waiting.get(name).copied().unwrap_or(0));
        if let Some(share) = pool.share {
            scrape
                .gauge(
                    "libra_pool_share",
                    "Statement slots per server that the pool gets when all pools are busy",
                )
                .label("pool", name)
                .set(share);
        }
    }
}

fn collect_budgets(scrape: &mut Scrape, registry: &Registry) {
    let now_ms = now_ms().max(registry.clock_ms());
    for pool in registry.pools() {
        scrape
            .gauge(
                "libra_pool_budget_core_seconds",
                "Daily budget of the pool; 0 if it has none",
            )
            .label("pool", &pool.name)
            .set(pool.max_core_seconds_per_day);
        scrape
            .gauge(
                "libra_pool_budget_used_core_seconds",
                "Core time that the pool has used today (UTC), whole cluster",
            )
            .label("pool", &pool.name)
            .set_float(registry.core_ms_today(&pool.name, now_ms) as f64 / 1_000.0);
    }
}

fn read(registry: &Registry) -> Vec<PoolValues> {
    let groups = registry.server_group_names();
    groups.flat_map(|it| read_group(registry, it)).collect()
}

/// A pool shares servers only with the pools of its server group.
fn read_group(registry: &Registry, group: &str) -> Vec<PoolValues> {
    let settings = registry.settings().copied().unwrap_or_default();
    let pools: Vec<&PoolRecord> = registry.pools().filter(|it| it.group() == group).collect();
    let terms: Vec<PoolShare> = pools.iter().copied().map(PoolShare::from).collect();
    let shares = match SchedulingOrder::from(settings.scheduler_mode()) {
        SchedulingOrder::Fair => shares(registry.slots_of_group(group), &terms)
            .into_iter()
            .map(Some)
            .collect(),
        SchedulingOrder::Fifo => vec![None; pools.len()],
    };
    let values = |(pool, share): (&PoolRecord, Option<u32>)| {
        let load = registry.pool_load(&pool.name);
        PoolValues {
            name: pool.name.clone(),
            running: load.running,
            queued: load.queued,
            share,
        }
    };
    pools.into_iter().zip(shares).map(values).collect()
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::{Command, PutSettings, SeedPools, Settings, command};

    use super::*;
    use libra_config::default_pools;

    #[test]
    fn the_default_pools_split_ten_slots_into_the_documented_shares() {
        let mut registry = Registry::default();
        let settings = Settings {
            slots: 10,
            mode: 1,
            scheduler_mode: 2,
            ..Settings::default()
        };
        let kinds = [
            command::Kind::PutSettings(PutSettings {
                settings: Some(settings),
                expected_version: 0,
                chosen: None,
            }),
            command::Kind::SeedPools(SeedPools {
                pools: default_pools(),
            }),
        ];
        for (index, kind) in (1..).zip(kinds) {
            let command = Command {
                kind: Some(kind),
                ..Command::default()
            };
            registry.apply(index, 1, &command, &mut Vec::new());
        }
        let shares: Vec<_> = read(&registry)
            .into_iter()
            .map(|pool| (pool.name, pool.share.unwrap()))
            .collect();
        let expected = [
            ("default", 2),
            ("high-priority", 4),
            ("interactive", 3),
            ("low-priority", 1),
        ];
        assert_eq!(
            shares,
            expected.map(|(pool, share)| (pool.to_owned(), share))
        );
    }
}
