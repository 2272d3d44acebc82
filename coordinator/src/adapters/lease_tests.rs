//! Tests when a node does not renew its lease, and when it does not rejoin the cluster.

use libra_config::Port;
use libra_raft::{DiskPolicy, Node, Options};
use libra_storage::history::History;
use libra_storage::peer::{PeerIdentity, PeerOptions};
use tempfile::TempDir;
use tokio::time::Instant;

use super::*;

const LIMIT: Duration = Duration::from_secs(20);

/// A cluster of one node, with a lease.
struct SingleNode {
    node: Node,
    registry: RaftRegistry,
    identity: NodeIdentity,
    lease: RaftLease,
    _dir: TempDir,
}

impl SingleNode {
    async fn start(min_free_bytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::new("c", NodeId(1), dir.path().join("raft"));
        options.disk = DiskPolicy {
            min_free_bytes,
            reserve_bytes: 0,
        };
        let node = Node::start(options).await.unwrap();
        let handle = node.handle();
        assert!(handle.wait_leader(LIMIT).await.is_some());
        let history = History::open(dir.path().join("history.sqlite"))
            .await
            .unwrap();
        let registry = RaftRegistry::new(node.handle(), NodeId(1), history);
        let addresses = [
            (Port::Http, "h:1".to_owned()),
            (Port::Grpc, "g:1".to_owned()),
        ];
        let identity = NodeIdentity::new(addresses.into(), "s".to_owned());
        let peer_identity = PeerIdentity {
            cluster_name: "c".to_owned(),
            node_id: NodeId(1),
        };
        let context = RenewalContext {
            handle: node.handle(),
            registry: registry.clone(),
            peers: Peers::new(PeerOptions::new(peer_identity), node.handle()),
            leases: NodeLeases::new(node.handle()),
            identity: identity.clone(),
            servers: ServerDirectory::new(
                node.handle(),
                Vec::new(),
                &libra_config::Config::default(),
                None,
                None,
            ),
            timeout: LIMIT,
        };
        Self {
            lease: RaftLease::open(context, dir.path(), Threads::Own).unwrap(),
            node,
            registry,
            identity,
            _dir: dir,
        }
    }

    /// The node's boot id in the registry.
    fn registered_boot_id(&self) -> Option<String> {
        let mut nodes = self.registry.nodes().into_iter();
        nodes.next().map(|node| node.boot_id)
    }
}

fn reason(answer: Result<(), RenewError>) -> String {
    match answer {
        Err(RenewError::Unanswered { reason }) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn lease_renewal_fails_when_the_disk_is_full() {
    let single = SingleNode::start(u64::MAX).await;
    let deadline = Instant::now() + LIMIT;
    while !single.node.handle().is_disk_full() {
        assert!(Instant::now() < deadline, "the disk is not looked at");
        tokio::task::yield_now().await;
    }
    let reason = reason(single.lease.renew().await);
    assert!(reason.contains("disk is full"), "{reason}");

    let single = SingleNode::start(0).await;
    let reason = self::reason(single.lease.renew().await);
    assert!(!reason.contains("disk"), "{reason}");
}

#[tokio::test]
async fn an_unregistered_or_leaving_node_cannot_rejoin() {
    let single = SingleNode::start(0).await;
    let (lease, identity) = (&single.lease, &single.identity);
    let first = identity.boot_id();
    reason(lease.rejoin().await);
    assert_eq!(
        single.registered_boot_id(),
        None,
        "what was removed stays removed"
    );
    assert_eq!(identity.boot_id(), first);

    bootstrap::register_node(&single.registry, identity)
        .await
        .unwrap();
    assert_eq!(single.registered_boot_id(), Some(first.clone()));
    lease.rejoin().await.unwrap();
    let second = identity.boot_id();
    assert_ne!(second, first);
    assert_eq!(single.registered_boot_id(), Some(second.clone()));

    identity.leave();
    reason(lease.rejoin().await);
    assert_eq!(identity.boot_id(), second);
    assert_eq!(single.registered_boot_id(), Some(second));
    assert!(!identity.renew_boot());
}

#[tokio::test]
async fn a_node_stores_the_unreachable_servers_reported_by_the_leader() {
    let single = SingleNode::start(0).await;
    let leases = NodeLeases::new(single.node.handle());
    assert_eq!(leases.unreachable(), []);
    let answer = vec![libra_proto::registry::Unreachable {
        node_id: 2,
        server: "spark-1".to_owned(),
    }];
    leases.clone().set_unreachable(answer.clone());
    assert_eq!(leases.unreachable(), answer);
}
