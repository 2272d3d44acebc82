//! A node's actors in a fake environment.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::lease;
use libra_actors::session::DefaultConf;
use libra_actors::spark::{ClientOptions, ServerAddress};
use libra_actors::supervisor::{Node, NodeOptions, RestartPolicy};
use libra_proto::registry::Finish;
use libra_proto::registry::command::Kind;

use crate::cluster::registry::FakeRegistry;
use crate::cluster::spark::Spark;
use crate::cluster::store::{Board, Store};
use crate::cluster::until;

pub(crate) struct Fixture {
    pub(crate) registry: Arc<FakeRegistry>,
    pub(crate) spark: Spark,
    pub(crate) store: Store,
    pub(crate) board: Arc<Board>,
    pub(crate) server: String,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        let spark = Spark::start().await;
        let address = ServerAddress::parse(&spark.remote()).unwrap();
        Self {
            registry: FakeRegistry::new(),
            store: Store::default(),
            board: Arc::default(),
            server: address.name().to_owned(),
            spark,
        }
    }

    /// Creates an open session with this owner.
    pub(crate) async fn with_session(owner: u64) -> Self {
        let fixture = Self::new().await;
        fixture.registry.open_session(&fixture.server, owner);
        fixture
    }

    pub(crate) async fn start(&self, lease: Option<lease::Setup>) -> Node {
        let address = ServerAddress::parse(&self.spark.remote()).unwrap();
        let mut options = options(&self.registry, lease);
        let address = Arc::new(address);
        options.find_server = Arc::new(move |_| Ok(Some(Arc::clone(&address))));
        options.results = Arc::new(self.store.clone());
        options.live = Arc::clone(&self.board) as _;
        Node::start(options).await.unwrap()
    }

    /// Starts a statement, and waits until the node reads its responses.
    pub(crate) async fn run(&self, job: u64) {
        self.registry.run(job);
        self.until_attached(job).await;
    }

    pub(crate) async fn until_attached(&self, job: u64) {
        until("it is attached", || self.spark.is_attached(job)).await;
    }

    pub(crate) async fn until_detached(&self, job: u64) {
        until("nobody is attached", || !self.spark.is_attached(job)).await;
    }

    pub(crate) async fn until_owner_reads_exceed(&self, count: usize) {
        until("the owner is read", || self.registry.confirmed() > count).await;
    }

    /// Returns the first end that is proposed.
    pub(crate) async fn until_ended(&self) -> Finish {
        until("an end is proposed", || !self.ends().is_empty()).await;
        self.ends().remove(0)
    }

    pub(crate) fn ends(&self) -> Vec<Finish> {
        self.registry.proposed(|kind| match kind {
            Kind::Finish(finish) => Some(finish.clone()),
            _ => None,
        })
    }
}

/// A node without servers.
pub(crate) fn options(registry: &Arc<FakeRegistry>, lease: Option<lease::Setup>) -> NodeOptions {
    NodeOptions {
        registry: Arc::clone(registry) as _,
        results: Arc::new(Store::default()),
        live: Arc::new(Board::default()),
        find_server: Arc::new(|name| Err(format!("no token for {name}"))),
        client: ClientOptions::default(),
        conf: DefaultConf::default(),
        restart: RestartPolicy {
            intensity: 5,
            period: Duration::from_secs(60),
            first_backoff: Duration::from_millis(1),
            max_backoff: Duration::from_millis(1),
        },
        lease,
    }
}
