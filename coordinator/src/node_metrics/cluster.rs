//! Metrics of the cluster, read from this node's registry. Also metrics of this node's lease, clock and endpoints.

use std::collections::BTreeMap;

use libra_proto::admin::{LockState, NodeState};
use libra_raft::Handle;
use libra_raft::registry::Registry;
use libra_service::BackgroundService;
use libra_service::clock::now_ms;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, GaugeVec, IntCounter};

use super::LeaseSlot;
use super::gauges::{Gauges, flag, raise, set};

pub(super) struct ClusterMetrics {
    handle: Handle,
    service: BackgroundService,
    lease: LeaseSlot,
    gauges: Gauges,
    nodes: GaugeVec,
    sessions: Gauge,
    slots: Gauge,
    taken: GaugeVec,
    cleanups: Gauge,
    queued_bytes: Gauge,
    statements_kept: Gauge,
    inline_bytes: Gauge,
    clock_behind: Gauge,
    held: Gauge,
    left: Gauge,
    lapses: IntCounter,
    endpoint_up: GaugeVec,
    locks: GaugeVec,
    component_up: GaugeVec,
}

/// The values that the metrics take from the registry, all read at one moment.
struct RegistryValues {
    sessions: u64,
    slots: u64,
    taken: BTreeMap<String, u64>,
    cleanups: u64,
    queued_bytes: u64,
    ended: u64,
    inline_bytes: u64,
    clock_ms: u64,
}

impl ClusterMetrics {
    pub(super) fn new(
        handle: Handle,
        service: BackgroundService,
        lease: LeaseSlot,
    ) -> Result<Self, prometheus::Error> {
        let mut gauges = Gauges::default();
        Ok(Self {
            handle,
            service,
            lease,
            nodes: gauges.by(
                &["state"],
                "libra_cluster_nodes",
                "Registered nodes by state, as this node sees them: up, suspect, down, draining",
            )?,
            sessions: gauges.one(
                "libra_cluster_sessions",
                "Live sessions of the whole cluster; libra_sessions_max is the limit",
            )?,
            slots: gauges.one(
                "libra_scheduler_slots",
                "Statements that may run at once on one Spark endpoint",
            )?,
            taken: gauges.by(
                &["endpoint"],
                "libra_scheduler_slots_taken",
                "Slots of the endpoint that are taken, by running statements and clean-ups",
            )?,
            cleanups: gauges.one(
                "libra_scheduler_cleanups",
                "Slots that Spark operations still hold though their statements have ended",
            )?,
            queued_bytes: gauges.one(
                "libra_scheduler_queued_bytes",
                "Bytes of the texts of all queued statements",
            )?,
            statements_kept: gauges.one(
                "libra_registry_statements_ended",
                "Ended statements that the registry still keeps",
            )?,
            inline_bytes: gauges.one(
                "libra_registry_inline_result_bytes",
                "Bytes of small results that the registry holds itself, in memory",
            )?,
            clock_behind: gauges.one(
                "libra_clock_behind_seconds",
                "How far this node's clock is behind the registry's clock, which follows the \
                 fastest node",
            )?,
            held: gauges.one(
                "libra_lease_held",
                "1 while this node may act for its sessions, else 0; always 1 in a cluster of one",
            )?,
            left: gauges.one(
                "libra_lease_remaining_seconds",
                "Time left of this node's lease; 0 when it has expired, or in a cluster of one",
            )?,
            lapses: gauges.counter(
                "libra_lease_lapses_total",
                "How often this node's lease expired before it was renewed",
            )?,
            endpoint_up: gauges.by(
                &["endpoint"],
                "libra_spark_endpoint_up",
                "1 while this node can connect to the Spark Connect endpoint, else 0",
            )?,
            locks: gauges.by(
                &["state"],
                "libra_table_locks",
                "Locks of tables in the whole cluster by state: waiting, held, publishing, stuck",
            )?,
            component_up: gauges.by(
                &["component"],
                "libra_health_up",
                "1 while this component of /actuator/health is up, else 0",
            )?,
            gauges,
        })
    }

    fn refresh(&self) {
        let values = self.handle.view(read);
        for (state, nodes) in self.nodes_by_state() {
            set(&self.nodes.with_label_values(&[state]), nodes);
        }
        set(&self.sessions, values.sessions);
        set(&self.slots, values.slots);
        set(&self.cleanups, values.cleanups);
        set(&self.queued_bytes, values.queued_bytes);
        set(&self.statements_kept, values.ended);
        set(&self.inline_bytes, values.inline_bytes);
        let behind_ms = values.clock_ms.saturating_sub(now_ms());
        self.clock_behind.set(behind_ms as f64 / 1e3);
        self.taken.reset();
        self.endpoint_up.reset();
        let endpoints = &self.service.options().endpoints;
        for endpoint in endpoints.names() {
            let up = endpoints.is_up(&endpoint) == Some(true);
            flag(&self.endpoint_up.with_label_values(&[&endpoint]), up);
            let taken = values.taken.get(&endpoint).copied().unwrap_or_default();
            set(&self.taken.with_label_values(&[&endpoint]), taken);
        }
        for (state, locks) in self.locks_by_state() {
            set(&self.locks.with_label_values(&[state]), locks);
        }
        self.component_up.reset();
        for (name, health) in self.service.cluster.health().components {
            flag(&self.component_up.with_label_values(&[name]), health.up);
        }
        if let Some(lease) = self.lease.get() {
            let lease = lease.observe();
            flag(&self.held, lease.held);
            self.left.set(lease.left.as_secs_f64());
            raise(&self.lapses, lease.lapses);
        }
    }

    fn locks_by_state(&self) -> [(&'static str, u64); 4] {
        let mut locks = [("waiting", 0), ("held", 0), ("publishing", 0), ("stuck", 0)];
        for lock in self.service.locks_here() {
            let place = match lock.state() {
                _ if lock.is_stuck() => 3,
                LockState::Waiting | LockState::Unspecified => 0,
                LockState::Held => 1,
                LockState::Publishing => 2,
            };
            locks[place].1 += 1;
        }
        locks
    }

    fn nodes_by_state(&self) -> [(&'static str, u64); 4] {
        let mut nodes = [("up", 0), ("suspect", 0), ("down", 0), ("draining", 0)];
        for node in self.service.cluster.cluster().nodes {
            let place = match node.state() {
                NodeState::Up => 0,
                NodeState::Suspect => 1,
                NodeState::Down => 2,
                NodeState::Draining => 3,
                NodeState::Unspecified | NodeState::Unregistered => continue,
            };
            nodes[place].1 += 1;
        }
        nodes
    }
}

impl Collector for ClusterMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.refresh();
        self.gauges.collect()
    }
}

fn read(registry: &Registry) -> RegistryValues {
    let totals = registry.totals();
    let taken = registry.endpoints_in_use().map(|endpoint| {
        let taken = registry.slots_taken(endpoint);
        (endpoint.to_owned(), u64::from(taken))
    });
    RegistryValues {
        sessions: registry.live_session_count() as u64,
        slots: registry.settings().map_or(0, |s| s.slots.into()),
        taken: taken.collect(),
        cleanups: totals.cleanups,
        queued_bytes: totals.queued_bytes,
        ended: totals.ended,
        inline_bytes: totals.inline_bytes,
        clock_ms: registry.clock_ms(),
    }
}
