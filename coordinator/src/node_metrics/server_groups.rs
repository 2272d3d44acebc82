//! Metrics of server groups, read from this node's registry.

use libra_proto::admin::ServerState;
use libra_service::BackgroundService;

use super::scrape::Scrape;

const STATES: [ServerState; 5] = [
    ServerState::Starting,
    ServerState::Warming,
    ServerState::Ready,
    ServerState::Draining,
    ServerState::Ending,
];

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService) {
    for group in service.server_groups_here() {
        let name = &group.name;
        for state in STATES {
            let servers = group.servers.iter().filter(|it| it.state() == state);
            scrape
                .gauge(
                    "libra_server_group_servers",
                    "Spark servers by state: starting, warming, ready, draining, ending",
                )
                .label("server_group", name)
                .label("state", state.label())
                .set(servers.count() as u64);
        }
        scrape
            .gauge(
                "libra_server_group_desired_servers",
                "Spark servers needed for the server group's load",
            )
            .label("server_group", name)
            .set(group.desired_servers);
        scrape
            .gauge(
                "libra_server_group_suspended_sessions",
                "Live sessions that have no Spark server",
            )
            .label("server_group", name)
            .set(group.suspended_sessions);
        scrape
            .gauge(
                "libra_server_group_failed_starts",
                "Consecutive failed starts of Spark servers",
            )
            .label("server_group", name)
            .set(group.failed_starts.map_or(0, |it| it.count));
    }
}
