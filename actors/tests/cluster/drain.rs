//! Tests of a node that drains: its sessions move to other nodes.

use std::time::Duration;

use libra_actors::supervisor::Drained;

use crate::cluster::node::Fixture;

#[tokio::test]
async fn a_drain_waits_until_all_sessions_have_moved() {
    let fixture = Fixture::with_session(1).await;
    let node = fixture.start(None).await;
    fixture.run(1).await;
    let timed_out = node.drain(Duration::from_millis(100)).await;
    assert_eq!(timed_out, Drained { left: 1 });

    let drained = node.drain(Duration::from_secs(20));
    let moved = async {
        // The session keeps running until it is moved.
        fixture.run(2).await;
        fixture.registry.move_to(2);
    };
    let (drained, ()) = tokio::join!(drained, moved);
    assert_eq!(drained, Drained { left: 0 });
    fixture.until_detached(1).await;
}

#[tokio::test]
async fn a_draining_node_serves_no_new_session() {
    let fixture = Fixture::with_session(2).await;
    fixture.registry.run(1);
    fixture.spark.know(1);
    let node = fixture.start(None).await;
    assert_eq!(
        node.drain(Duration::from_secs(20)).await,
        Drained { left: 0 }
    );
    fixture.registry.move_to(1);
    let drained = node.drain(Duration::from_millis(300)).await;
    assert_eq!(drained, Drained { left: 1 });
    assert_eq!(fixture.spark.calls(), []);
}
