//! Failover of three nodes with a real Spark. Spark itself counts what it ran.
//!
//! Needs what `tests/run` provides.
//!
//! **Invariant:** all tests share one real Spark. Markers in the plans distinguish their executions.

mod kills;

use std::time::Duration;

use libra_tests::harness::{Cluster, ClusterBuilder, Profile, SharedSpark};
use libra_tests::scene::{session_owned_by, succeeded};

/// Time limit for a statement of 20 s, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(90);

/// Options of a cluster of three nodes in ISOLATED mode. They are patient, because Spark takes the processors.
fn three_nodes(spark: &SharedSpark) -> ClusterBuilder {
    Cluster::on(&spark.address)
        .isolated(40)
        .profile(Profile::Patient)
}
