//! Metrics of the cluster, read from this node's registry. Also metrics of this node's lease, clock and servers.

use libra_actors::lease::Lease;
use libra_proto::admin::{LockState, NodeState};
use libra_raft::registry::Registry;
use libra_service::BackgroundService;
use libra_service::clock::now_ms;

use super::scrape::Scrape;

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService) {
    service.view(|registry| collect_registry(scrape, registry));
    collect_nodes(scrape, service);
    collect_locks(scrape, service);
    let servers = &service.options().servers;
    for server in servers.names() {
        scrape
            .gauge(
                "libra_spark_server_up",
                "1 while this node can connect to the Spark Connect server, else 0",
            )
            .label("server", &server)
            .set(servers.is_up(&server) == Some(true));
        scrape
            .gauge(
                "libra_scheduler_slots_taken",
                "Server slots in use by running statements and orphaned operations",
            )
            .label("server", &server)
            .set(service.view(|registry| registry.slots_taken(&server)));
        let express = service.view(|registry| registry.express_usage(&server));
        scrape
            .gauge(
                "libra_scheduler_express_slots_taken",
                "Express slots in use by running statements and orphaned operations",
            )
            .label("server", &server)
            .set(express.holders().count() as u64);
    }
    for (name, health) in service.cluster.health().components {
        scrape
            .gauge(
                "libra_health_up",
                "1 while this component of /actuator/health is up, else 0",
            )
            .label("component", name)
            .set(health.up);
    }
}

fn collect_registry(scrape: &mut Scrape, registry: &Registry) {
    let totals = registry.totals();
    let lost = registry.unfinished_batches().filter(|batch| {
        batch.driver.is_some()
            && batch
                .launch
                .as_ref()
                .is_some_and(|it| !it.waits_for.is_empty())
    });
    scrape
        .gauge(
            "libra_batches_awaiting_termination",
            "Batches that cannot restart because their lost driver may still be running",
        )
        .set(lost.count() as u64);
    scrape
        .gauge(
            "libra_cluster_sessions",
            "Live sessions of the whole cluster; libra_sessions_max is the limit",
        )
        .set(registry.live_session_count() as u64);
    scrape
        .gauge(
            "libra_scheduler_slots",
            "Statements that may run at once on one Spark server",
        )
        .set(registry.settings().map_or(0, |it| it.slots));
    scrape
        .gauge(
            "libra_scheduler_orphaned_operations",
            "Slots that Spark operations still hold though their statements have ended",
        )
        .set(totals.orphaned_operations);
    scrape
        .gauge(
            "libra_scheduler_queued_bytes",
            "Total text size of all queued statements, in bytes",
        )
        .set(totals.queued_bytes);
    scrape
        .gauge(
            "libra_registry_statements_ended",
            "Ended statements that the registry still keeps",
        )
        .set(totals.ended);
    scrape
        .gauge(
            "libra_registry_inline_result_bytes",
            "Bytes of small results stored inline in the registry's memory",
        )
        .set(totals.inline_bytes);
    scrape
        .gauge(
            "libra_clock_behind_seconds",
            "How far this node's clock is behind the registry's clock, which follows the \
                 fastest node",
        )
        .set_float(registry.clock_ms().saturating_sub(now_ms()) as f64 / 1e3);
}

fn collect_nodes(scrape: &mut Scrape, service: &BackgroundService) {
    let nodes = service.cluster.cluster().nodes;
    for (label, state) in [
        ("up", NodeState::Up),
        ("suspect", NodeState::Suspect),
        ("down", NodeState::Down),
        ("draining", NodeState::Draining),
    ] {
        scrape
            .gauge(
                "libra_cluster_nodes",
                "Registered nodes by state, as this node sees them: up, suspect, down, draining",
            )
            .label("state", label)
            .set(nodes.iter().filter(|it| it.state() == state).count() as u64);
    }
}

fn collect_locks(scrape: &mut Scrape, service: &BackgroundService) {
    let locks = service.locks_here();
    let states = locks.iter().map(|lock| match lock.state() {
        _ if lock.is_stuck() => "stuck",
        LockState::Waiting | LockState::Unspecified => "waiting",
        LockState::Held => "held",
        LockState::Granted => "granted",
        LockState::Streaming => "streaming",
        LockState::Incomplete => "incomplete",
    });
    for state in [
        "waiting",
        "held",
        "granted",
        "streaming",
        "stuck",
        "incomplete",
    ] {
        scrape
            .gauge(
                "libra_table_locks",
                "Table locks in the whole cluster by state: waiting, held, granted, streaming, stuck, incomplete",
            )
            .label("state", state)
            .set(states.clone().filter(|it| *it == state).count() as u64);
    }
}

/// `lease` is `None` until the actors run.
pub(super) fn collect_lease(scrape: &mut Scrape, lease: Option<&Lease>) {
    let lease = lease.map(Lease::observe);
    let (held, left, expirations) = lease
        .map(|it| (it.held, it.left, it.expirations))
        .unwrap_or_default();
    scrape
        .gauge(
            "libra_lease_held",
            "1 while this node holds the lease for its sessions, else 0; always 1 in a single-node cluster",
        )
        .set(held);
    scrape
        .gauge(
            "libra_lease_remaining_seconds",
            "Time until this node's lease expires; 0 if expired, or in a single-node cluster",
        )
        .set_float(left.as_secs_f64());
    scrape.counter(
        "libra_lease_expirations_total",
        "How often this node's lease expired before it was renewed",
        expirations,
    );
}
