//! Runs a coordinator from start to stop: creates its parts, connects them, and stops them.
//!
//! - [`Environment`]: the coordinator's listeners and its connections to other processes.
//! - `options`: the options of each part, from the configuration. `parts`: creates the parts.
//! - `open_files`: how many connections the process can have. `tasks`: the list of background tasks.
//! - `takeover`: locks the data directory, which an earlier process of the node may still use.
//! - `start`: brings the node into its cluster. `leave`: hands off its sessions at shutdown.

mod environment;
mod leave;
mod open_files;
mod options;
mod parts;
mod start;
mod takeover;
mod tasks;

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use libra_actors::panic_exit::spawn_task;
use libra_actors::spark::{AddressError, ClientError};
use libra_config::{Config, Port, data_directory};
use libra_middleware::Middleware;
use libra_raft::FormError;
use libra_service::{BackgroundService, ProposalError};
use thiserror::Error;
use tokio_util::sync::CancellationToken;

use crate::{grpc, port_services};
use libra_middleware::tls::CertificateError;
use libra_rest::Metrics;
use libra_storage::history::HistoryError;
use libra_storage::peer;

use crate::event_log::EventLog;
use crate::telemetry::TraceError;
pub use environment::{Environment, SimulatedDisk};
use parts::Parts;
use start::Start;

/// Maximum time for the actors to stop.
const ACTORS_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a coordinator did not start, or stopped by itself.
#[derive(Debug, Error)]
pub enum RunError {
    /// An address cannot be bound.
    #[error("{key}: cannot listen at {address}")]
    Listen {
        key: &'static str,
        address: String,
        #[source]
        source: std::io::Error,
    },
    /// The node's certificates cannot be used.
    #[error(transparent)]
    Certificates(#[from] CertificateError),
    /// The library or the keytab of Kerberos cannot be used.
    #[error("libra.security.kerberos")]
    Kerberos(#[from] libra_identity::kerberos::Error),
    /// A key file of the issuer cannot be used.
    #[error("{0}")]
    IssuerKeys(String),
    /// A server of `spark.remote` cannot be used.
    #[error("spark.remote")]
    ServerAddress(#[from] AddressError),
    /// The client of a server cannot be created.
    #[error("spark.remote")]
    Client(#[from] ClientError),
    /// No server is configured.
    #[error("spark.remote: no server; at least one is needed")]
    NoServer,
    /// The traces cannot be exported.
    #[error("traces")]
    Traces(#[from] TraceError),
    /// Two metrics have the same name.
    #[error("metrics")]
    Metrics(#[from] prometheus::Error),
    /// The registry did not start.
    #[error("cannot start the registry")]
    Registry(#[from] libra_raft::StartError),
    /// A node without peers did not become ready in time.
    #[error("still waiting after {limit:?} for {what}: {reason}")]
    NotReady {
        limit: Duration,
        what: &'static str,
        reason: String,
    },
    /// The cluster refuses this node, or has removed it.
    #[error("cannot join the cluster")]
    Form(#[from] FormError),
    /// The directory of the results cannot be created.
    #[error("cannot open the result store")]
    Results(#[source] std::io::Error),
    /// The history file cannot be used.
    #[error("cannot open the history")]
    History(#[from] HistoryError),
    /// The file that is written before each renewal of this node's lease cannot be opened.
    #[error("cannot open the lease file")]
    Lease(#[source] std::io::Error),
    /// The registry did not accept the first commands of this node.
    #[error("cannot start")]
    Bootstrap(#[from] ProposalError),
    /// The actors did not start.
    #[error("cannot start the actors")]
    Actors(#[from] libra_actors::supervisor::StartError),
    /// The node's actors have crashed too often.
    #[error("the node's actors keep crashing; see the log")]
    ActorsGaveUp,
    /// A background task has returned, although it must run as long as the node.
    #[error("the background task `{0}` has ended")]
    TaskEnded(&'static str),
}

/// Runs a coordinator until `shutdown` completes. Then the coordinator refuses new requests, finishes the open ones,
/// stops its actors and flushes the registry. Running statements go on in Spark.
///
/// `started` is called with the registry and the service of the node before the node is ready.
///
/// # Errors
/// If the coordinator cannot start, or cannot go on.
///
/// # Cancel safety
/// Dropping the future is like killing the process: acknowledged data is not lost.
pub async fn run(
    mut config: Config,
    warnings: Vec<String>,
    started: impl FnOnce(libra_raft::Handle, BackgroundService),
    shutdown: impl Future<Output = ()>,
) -> Result<(), RunError> {
    libra_actors::failpoint::configure();
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    open_files::prepare(&mut config);
    let mut shutdown = pin!(shutdown);
    let data_dir = options::raft_dir(&config);
    let lock = tokio::select! {
        biased;
        // If this process is asked to stop while it waits for the lock, it exits. A newer process may be waiting for
        // the same lock.
        () = &mut shutdown => return Ok(()),
        lock = takeover::lock(&data_dir) => lock?,
    };
    let environment = Environment::bind(&config, lock).await?;
    let directory = config.node.data_dir.clone();
    let started = |raft, service| {
        // Only now is it certain that the directory belongs to Libra.
        data_directory::restrict_access(&directory);
        started(raft, service);
    };
    Box::pin(run_in(config, environment, started, shutdown)).await
}

/// Runs a coordinator like [`run`], in the given environment.
///
/// # Errors
/// See [`run`].
///
/// # Cancel safety
/// See [`run`].
pub async fn run_in(
    config: Config,
    environment: Environment,
    started: impl FnOnce(libra_raft::Handle, BackgroundService),
    shutdown: impl Future<Output = ()>,
) -> Result<(), RunError> {
    let address = environment.addresses.get(&Port::Grpc).cloned();
    let options = options::raft(&config, address.unwrap_or_default());
    let raft = environment.start_raft(options).await?;
    let served = serve(&config, environment, &raft, started, shutdown).await;
    if let Err(error) = raft.shutdown().await {
        tracing::error!(%error, "cannot flush the registry at shutdown");
    }
    tracing::info!("stopped");
    served
}

async fn serve(
    config: &Config,
    environment: Environment,
    raft: &libra_raft::Node,
    started: impl FnOnce(libra_raft::Handle, BackgroundService),
    shutdown: impl Future<Output = ()>,
) -> Result<(), RunError> {
    let mut shutdown = pin!(shutdown);
    let (parts, conf) = Parts::new(config, &environment, raft).await?;
    let (threads, to_spark) = (environment.threads(), environment.to_spark);
    started(raft.handle(), parts.service.clone());
    let metrics = prometheus::Registry::new();
    let event_log = EventLog::new(
        &metrics,
        parts.service.clone(),
        raft.handle(),
        config.node.id,
    )?;
    let lease = parts.register_metrics(&metrics)?;
    let all = &parts.service;
    let acceptor = parts.kerberos.as_ref().map(|it| it.acceptor.clone());
    let middleware =
        Middleware::new(all.core.clone(), all.auth.clone(), &metrics).with_kerberos(acceptor);
    let closing = CancellationToken::new();
    let services = parts.grpc_services(raft, &middleware, closing.clone());
    let mut ports = environment.ports;
    let (grpc, admin) = (ports.remove(&Port::Grpc), ports.remove(&Port::Admin));
    let grpc = grpc.map(|connections| grpc::start(connections, admin, services, closing));
    let metrics = Metrics::new(metrics);
    let http = ports.remove(&Port::Http).map(|connections| {
        libra_rest::start(
            connections,
            middleware.clone(),
            port_services::rest(all),
            options::http(config),
            metrics,
        )
    });

    let clients_closing = CancellationToken::new();
    let flight = ports.remove(&Port::Flight).map(|connections| {
        libra_flight::start(
            connections,
            middleware.clone(),
            port_services::flight(all),
            clients_closing.clone(),
        )
    });
    let livy = ports.remove(&Port::Livy).map(|connections| {
        libra_livy::start(
            connections,
            middleware.clone(),
            port_services::livy(all),
            clients_closing.clone(),
        )
    });
    let thrift = ports.remove(&Port::Thrift).map(|connections| {
        libra_thrift::start(
            connections,
            middleware.clone(),
            port_services::thrift(all),
            clients_closing.clone(),
        )
    });
    let connect = ports.remove(&Port::Connect).map(|connections| {
        let live = parts.live.clone();
        libra_connect::start(
            connections,
            middleware,
            port_services::connect(all),
            live,
            to_spark,
            clients_closing.clone(),
        )
    });

    // Connects to the other nodes before this node is ready: while it waits for its cluster, operators must be able to
    // see which nodes it reaches.
    let contacts = parts.leases.contacts().clone();
    let relay = peer::relay(parts.peers.clone(), parts.live.clone(), contacts);
    let _relay = spawn_task("progress-relay", relay);
    let mut outcome = Ok(());
    let mut running = None;
    if Start::new(config, raft, &parts)
        .run_until(shutdown.as_mut())
        .await?
    {
        let mut tasks = tasks::start(&parts, event_log, to_spark);
        let mut actors = parts.start_actors(config, conf, to_spark, threads).await?;
        // An error is impossible: the actors are started once.
        let _ = lease.set(actors.lease());
        tracing::info!(
            node_id = config.node.id.0,
            http = parts.identity.address(Port::Http),
            grpc = parts.identity.address(Port::Grpc),
            "ready"
        );
        outcome = tokio::select! {
            () = shutdown => Ok(()),
            _ = actors.ended() => Err(RunError::ActorsGaveUp),
            task = tasks.ended() => Err(RunError::TaskEnded(task)),
            error = raft.excluded() => Err(error.into()),
        };
        running = Some((tasks, actors));
    }
    tracing::info!("stopping");
    parts.service.drain();
    // Closes the ports of database drivers and of Livy first, because these clients reconnect at once, and must then
    // reach another node.
    clients_closing.cancel();
    if let Some((_, actors)) = &running
        && outcome.is_ok()
        && !config.cluster.peers.is_empty()
    {
        leave::leave(&parts, actors).await;
    }
    for server in [connect, flight, livy, thrift].into_iter().flatten() {
        server.end().await;
    }
    if let Some(http) = http {
        http.end().await;
    }
    if let Some((tasks, actors)) = running {
        drop(tasks);
        if outcome.is_ok() {
            actors.stop(ACTORS_TIMEOUT).await;
        }
    }
    if let Some(grpc) = grpc {
        grpc.end().await;
    }
    outcome
}
