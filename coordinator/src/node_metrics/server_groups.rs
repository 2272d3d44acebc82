//! Metrics of server groups, read from this node's registry.

use libra_proto::admin::ServerState;
use libra_service::BackgroundService;
use prometheus::GaugeVec;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;

use super::gauges::{Gauges, set};

const STATES: [ServerState; 5] = [
    ServerState::Starting,
    ServerState::Warming,
    ServerState::Ready,
    ServerState::Draining,
    ServerState::Ending,
];

pub(super) struct ServerGroupMetrics {
    service: BackgroundService,
    gauges: Gauges,
    servers: GaugeVec,
    need: GaugeVec,
    parked: GaugeVec,
    failed_starts: GaugeVec,
}

impl ServerGroupMetrics {
    pub(super) fn new(service: BackgroundService) -> Result<Self, prometheus::Error> {
        let mut gauges = Gauges::default();
        Ok(Self {
            service,
            servers: gauges.by(
                &["server_group", "state"],
                "libra_server_group_servers",
                "Spark servers by state: starting, warming, ready, draining, ending",
            )?,
            need: gauges.by(
                &["server_group"],
                "libra_server_group_needed_servers",
                "Spark servers that the load of the server group needs",
            )?,
            parked: gauges.by(
                &["server_group"],
                "libra_server_group_parked_sessions",
                "Live sessions that have no Spark server",
            )?,
            failed_starts: gauges.by(
                &["server_group"],
                "libra_server_group_failed_starts",
                "Starts of Spark servers that have failed in a row",
            )?,
            gauges,
        })
    }
}

impl Collector for ServerGroupMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let groups = self.service.server_groups_here();
        for gauge in [&self.servers, &self.need, &self.parked, &self.failed_starts] {
            // Removes the values of removed groups.
            gauge.reset();
        }
        for group in groups {
            let name = &group.name;
            for state in STATES {
                let count = group
                    .servers
                    .iter()
                    .filter(|it| it.state() == state)
                    .count();
                set(
                    &self.servers.with_label_values(&[name, &state.label()]),
                    count as u64,
                );
            }
            let failed = group.failed_starts.map_or(0, |it| it.count);
            set(&self.need.with_label_values(&[name]), group.need.into());
            set(
                &self.parked.with_label_values(&[name]),
                group.parked_sessions,
            );
            set(
                &self.failed_starts.with_label_values(&[name]),
                failed.into(),
            );
        }
        self.gauges.collect()
    }
}
