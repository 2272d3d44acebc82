//! The client at the other end of a connection.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use libra_proto::types::NodeId;
use libra_service::{Claims, Held, ServiceError};
use rustls::pki_types::CertificateDer;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::Tls;
use super::certificates::{Certificates, Holder};
use super::unauthenticated::ConnectionPermit;

/// The client of a connection: a user's program or another node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Peer {
    pub address: Option<SocketAddr>,
    /// Whether the connection has TLS.
    pub has_tls: bool,
    /// Unique id of the connection.
    pub connection: Uuid,
    /// Cancelled once the connection is closed.
    pub closed: CancellationToken,
    /// The outcome of a login with Kerberos: that of one HTTP request, or of a whole connection with SASL.
    pub kerberos: Option<Arc<Result<Claims, ServiceError>>>,
    /// Whether [`Peer::record_greeting`] was called.
    has_greeted: Arc<AtomicBool>,
    /// `None` without TLS or without a client certificate.
    certificate: Option<Arc<PeerCertificate>>,
    /// Weak, because a request can outlast its connection.
    permit: Weak<ConnectionPermit>,
}

#[derive(Debug)]
struct PeerCertificate {
    tls: Tls,
    chain: Vec<CertificateDer<'static>>,
    holder: Option<Holder>,
    /// This node's certificates and trusted CAs when `holder` was determined. If the files have changed since then,
    /// the holder is determined again.
    checked_with: Arc<Certificates>,
}

impl Peer {
    /// The client that has sent a request.
    pub fn of(request: &http::request::Parts) -> Self {
        request
            .extensions
            .get::<Self>()
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn new(
        address: SocketAddr,
        tls: Option<&Tls>,
        chain: Option<&[CertificateDer<'_>]>,
        permit: &Arc<ConnectionPermit>,
    ) -> Self {
        let certificate = tls.zip(chain).map(|(tls, chain)| {
            let checked_with = tls.current();
            Arc::new(PeerCertificate {
                tls: tls.clone(),
                holder: checked_with.holder(chain),
                checked_with,
                chain: chain.iter().map(|it| it.clone().into_owned()).collect(),
            })
        });
        Self {
            address: Some(address),
            has_tls: tls.is_some(),
            connection: Uuid::new_v4(),
            certificate,
            permit: Arc::downgrade(permit),
            ..Self::default()
        }
    }

    /// Must be called for each request, once its headers have arrived. A connection without a request is closed soon.
    pub fn record_request(&self) {
        if let Some(permit) = self.permit.upgrade() {
            permit.record_request();
        }
    }

    /// Counts the connection for the sender of its first authenticated request. `hold` takes one connection from the
    /// sender's share of the connection limit.
    pub(crate) fn count_connection(
        &self,
        hold: impl FnOnce() -> Result<Option<Held>, ServiceError>,
    ) -> Result<(), ServiceError> {
        self.permit
            .upgrade()
            .map_or(Ok(()), |permit| permit.settle(hold))
    }

    /// Marks the connection as coming from another node. Such connections have no limit.
    pub fn mark_as_node(&self) {
        let _ = self.count_connection(|| Ok(None));
    }

    /// Records that the client has sent its greeting. A greeting is a request that clients send only after their start,
    /// and not when they reconnect.
    pub fn record_greeting(&self) {
        self.has_greeted.store(true, Ordering::Relaxed);
    }

    pub fn has_greeted(&self) -> bool {
        self.has_greeted.load(Ordering::Relaxed)
    }

    /// The user of the client certificate, if the current CA files still trust it.
    pub fn user(&self) -> Option<Claims> {
        let certificate = self.certificate.as_ref()?;
        let current = certificate.tls.current();
        let holder = if Arc::ptr_eq(&current, &certificate.checked_with) {
            certificate.holder.clone()
        } else {
            current.holder(&certificate.chain)
        };
        match holder? {
            Holder::User(claims) => Some(claims),
            Holder::Node(_) => None,
        }
    }

    /// The node that the certificate names. `None` if the client is not a node.
    pub fn node(&self) -> Option<NodeId> {
        match self.certificate.as_ref()?.holder {
            Some(Holder::Node(node)) => Some(node),
            _ => None,
        }
    }
}
