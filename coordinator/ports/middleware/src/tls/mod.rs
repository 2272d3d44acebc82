//! TLS for all ports, and the identity of the client at the other end of a connection.
//!
//! - `certificates`: the files of `libra.tls`, and the check of client certificates. [`Tls`]: reloads changed files.
//! - [`Connections`]: incoming connections of a port.
//! - [`UnauthenticatedConnections`]: those whose user is not known yet.
//! - [`Tls::channel`]: channels to other nodes.
//!
//! **Invariant:** a user's certificate is valid only while the current CA files trust it. If these files change, the
//! certificate is checked again, even on an open connection. The encryption of an open connection does not change.

mod certificates;
mod connections;
mod dial;
mod peer;
mod unauthenticated;

use std::sync::Arc;
use std::time::Duration;

use libra_raft::Dial;
use libra_service::exit_on_panic;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tonic::transport::Endpoint;

pub use certificates::CertificateError;
use certificates::{Certificates, Files};
pub use connections::{Connection, Connections};
pub use peer::Peer;
pub use unauthenticated::UnauthenticatedConnections;

use libra_config::Config;

/// Interval of the warning that the node's certificate expires soon.
const WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// The current certificates of this node. Changed files are reloaded. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Tls {
    current: watch::Receiver<Arc<Certificates>>,
    /// Whether connections without TLS are accepted too.
    is_optional: bool,
}

/// Reads the files of `libra.tls`. `None` if the node has no certificate.
///
/// # Errors
/// When a file cannot be read, or a certificate does not match its key.
fn read(config: &Config) -> Result<Option<Certificates>, CertificateError> {
    if config.tls.certificate.is_none() {
        return Ok(None);
    }
    Certificates::new(Files::read(&config.tls)?, config).map(Some)
}

/// Checks the files of `libra.tls`.
///
/// # Errors
/// When the files cannot be used.
pub fn check(config: &Config) -> Result<(), CertificateError> {
    read(config).map(|_| ())
}

/// Opens channels to other nodes, with TLS if this node has a certificate.
pub fn to_nodes(tls: Option<Tls>) -> Dial {
    match tls {
        Some(tls) => Arc::new(move |endpoint: &Endpoint| tls.channel(endpoint)),
        None => Arc::new(Endpoint::connect_lazy),
    }
}

impl Tls {
    /// Reads the files of `libra.tls`, and reloads them when they change. Reloading stops when all clones of the result
    /// are dropped. `None` if the node has no certificate.
    ///
    /// # Errors
    /// When a file cannot be read, or a certificate does not match its key.
    pub fn start(config: &Config) -> Result<Option<Self>, CertificateError> {
        let Some(first) = read(config)? else {
            return Ok(None);
        };
        if config.tls.optional {
            tracing::warn!("connections without TLS are accepted too: libra.tls.optional");
        }
        first.warn();
        let (sender, current) = watch::channel(Arc::new(first));
        tokio::spawn(exit_on_panic(
            "certificates",
            reload(sender, config.clone()),
        ));
        Ok(Some(Self {
            current,
            is_optional: config.tls.optional,
        }))
    }

    fn current(&self) -> Arc<Certificates> {
        Arc::clone(&self.current.borrow())
    }
}

/// Reloads the files of `libra.tls` when they have changed. Keeps the old certificates while the new files do not
/// match each other, because somebody may be replacing the files one after the other.
async fn reload(sender: watch::Sender<Arc<Certificates>>, config: Config) {
    let mut last_refused = None;
    let mut warned = Instant::now();
    loop {
        tokio::select! {
            () = sender.closed() => return,
            () = sleep(config.tls.reload) => {}
        }
        if warned.elapsed() >= WARNING_INTERVAL {
            sender.borrow().warn();
            warned = Instant::now();
        }
        let tls = config.tls.clone();
        let Ok(read) = spawn_blocking(move || Files::read(&tls)).await else {
            continue;
        };
        let is_old = |files: &Files| {
            sender.borrow().come_from(files) || last_refused.as_ref() == Some(files)
        };
        if read.as_ref().is_ok_and(is_old) {
            continue;
        }
        let files = read.as_ref().ok().cloned();
        match read.and_then(|files| Certificates::new(files, &config)) {
            Ok(new) => {
                tracing::info!("new certificates are in use");
                new.warn();
                last_refused = None;
                sender.send_replace(Arc::new(new));
            }
            Err(error) => {
                let error: &dyn std::error::Error = &error;
                tracing::error!(
                    error,
                    "cannot use the new certificates; the old ones stay in use"
                );
                last_refused = files;
            }
        }
    }
}
