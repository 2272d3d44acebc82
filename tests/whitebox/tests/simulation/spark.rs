//! The simulated host of Spark. It runs two stubs, each at a port of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use libra_tests::stub::engine::Settings;
use libra_tests::stub::net::Listener as _;
use libra_tests::stub::server::StubSpark;

use super::net::SparkPort;
use super::world::World;

pub(crate) const HOST: &str = "spark";
pub(crate) const PORT: u16 = 15002;
/// Only scripts that add this server use the second server.
pub(crate) const SECOND_PORT: u16 = 15003;

pub(crate) async fn run(world: World) -> turmoil::Result {
    for (port, seed) in [(PORT, world.seed()), (SECOND_PORT, !world.seed())] {
        let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port));
        let listener = SparkPort::bind(address).await?;
        let stub = StubSpark::start_over(listener, address, Settings::default(), seed);
        world.add_spark(Arc::new(world.with_lake(stub)));
    }
    std::future::pending().await
}
