//! A node's actors in a fake environment.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::lease;
use libra_actors::session::DefaultConf;
use libra_actors::spark::{ClientOptions, ServerAddress};
use libra_actors::supervisor::{Node, NodeOptions, RestartPolicy};

use crate::cluster::registry::FakeRegistry;
use crate::cluster::spark::Spark;
use crate::cluster::store::{Board, Store};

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
