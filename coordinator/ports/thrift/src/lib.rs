//! The port for clients of HiveServer2's Thrift protocol: beeline, Hive JDBC, PyHive, impyla and dbt.
//!
//! A Thrift session is a Spark session of its own, and an operation is a normal statement. So are the metadata calls,
//! which Libra's plug-in answers.
//!
//! - `codec`: Thrift's binary protocol. `binary`, `http`: the transports. The first bytes of a connection select one.
//! - `sasl`: the protection of a binary connection after a login with Kerberos.
//! - `hive`: the names of all field ids and enum values.
//! - `call`: the sender of a call, and its errors. `methods`: the table of methods.
//! - `sessions`, `operations`, `fetch`: the methods. `pages`: reads rows. `columns`: writes them.
//! - `settings`: the settings that Libra obeys itself, and those that it refuses.
//!
//! **Invariant:** sessions, statements and cursors are in the registry, so any node can answer the next call. Only a
//! result that is too large to be stored must be read through one node. A statement that was sent over a binary
//! connection ends with that connection.

mod binary;
mod call;
pub mod codec;
mod columns;
mod fetch;
mod hive;
mod http;
mod methods;
mod operations;
mod pages;
pub mod sasl;
mod sessions;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::channel::mpsc;
use libra_middleware::tls::Connections;
use libra_middleware::{HttpServerOptions, Middleware, PortServer, serve_http};
use libra_service::{
    AuthService, Core, PoolService, ResultService, SessionService, StatementService,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use call::Thrift;

/// Time for open calls to finish when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// The services that this port uses.
#[derive(Clone)]
pub struct Services {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub pools: Arc<PoolService>,
    pub sessions: Arc<SessionService>,
    pub statements: Arc<StatementService>,
    pub results: Arc<ResultService>,
}

/// Serves clients until `closing` is cancelled.
pub fn start(
    mut connections: Connections,
    middleware: Middleware,
    services: Services,
    closing: CancellationToken,
) -> PortServer {
    let limits = &services.core.options().config.limits;
    let options = HttpServerOptions {
        header_bytes: limits.header_bytes.min(binary::MAX_LOGIN_BYTES),
        stalled_reader: limits.stalled_reader,
        shutdown_grace: SHUTDOWN_GRACE,
    };
    let thrift = Thrift {
        middleware,
        services,
        readers: Arc::default(),
        sent_logs: Arc::default(),
    };
    let (to_http, for_http) = mpsc::unbounded();
    let http = serve_http(
        for_http.boxed().into(),
        http::router(thrift.clone()),
        options,
        closing.clone(),
    );
    let closed = closing.clone();
    let accept = async move {
        let (mut tasks, mut clock) = (JoinSet::new(), tokio::time::interval(pages::IDLE_TIMEOUT));
        loop {
            tokio::select! {
                () = closed.cancelled() => break,
                _ = clock.tick() => thrift.readers.remove_idle(options.stalled_reader),
                Some(_) = tasks.join_next() => {}
                Some(Ok(connection)) = connections.next() => {
                    let (thrift, to_http) = (thrift.clone(), to_http.clone());
                    tasks.spawn(async move {
                        match connection.peek().await {
                            // HTTP/2 would let a client without a login hold the headers of many requests.
                            Err(_) | Ok((_, [b'P', b'R'])) => {}
                            Ok((connection, [b'A'..=b'Z', _])) => drop(to_http.unbounded_send(connection)),
                            Ok((connection, [first, _])) => binary::serve(thrift, connection, first).await,
                        }
                    });
                }
            }
        }
        drop(connections);
        while tasks.join_next().await.is_some() {}
    };
    PortServer::start(closing, SHUTDOWN_GRACE, async {
        tokio::join!(http, accept);
    })
}
