//! Tests of the actors of one node, with a fake registry, result store and Spark server: what they do when
//! leadership, sessions and leases come and go.

#![expect(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod detector;
mod drain;
mod full;
mod leadership;
mod leases;
mod moves;
mod node;
mod registry;
mod renewer;
mod runaways;
mod spark;
mod store;

use std::time::{Duration, Instant};

/// Waits until the condition is true. Fails after 20 s.
async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !is_so() {
        assert!(Instant::now() < deadline, "waited in vain: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
