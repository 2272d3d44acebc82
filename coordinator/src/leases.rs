//! Renewals of node leases: the call of a node, and the answer of the leader.
//!
//! **Invariant:** a renewal counts only on the leader, and only after a quorum has confirmed the leader. This
//! confirmation must have begun after the request for the renewal arrived.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use libra_actors::lease::{DetectorHandle, Lease, LeaseView, NodeLiveness, Refusal, Renewal};
use libra_actors::ports::RenewError;
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::peer::leases_server::{Leases, LeasesServer};
use libra_proto::peer::{
    CutOff, RenewLeaseRequest, RenewLeaseResponse, ReportCrashRequest, ReportCrashResponse,
};
use libra_proto::registry::Unreachable;
use libra_proto::safety::{self, Safety};
use libra_proto::types::NodeId;
use libra_raft::{Handle, Sender};
use libra_service::NodeWatch;
use libra_storage::peer::{Contacts, PeerIdentity, Peers, Silence};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

/// The leases of all nodes, as far as this node knows them. Only the leader can renew them. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct NodeLeases {
    handle: Handle,
    detector: Arc<OnceLock<DetectorHandle>>,
    lease: Arc<OnceLock<Lease>>,
    /// Which nodes cannot reach which Spark servers, according to the leader's last answer.
    unreachable: Arc<Mutex<Vec<Unreachable>>>,
    contacts: Contacts,
}

impl NodeLeases {
    /// Renewals fail until [`NodeLeases::set_actors`] is called.
    pub(crate) fn new(handle: Handle) -> Self {
        Self {
            handle,
            detector: Arc::default(),
            lease: Arc::default(),
            unreachable: Arc::default(),
            contacts: Contacts::default(),
        }
    }

    /// When this node last heard from each of the other nodes.
    pub(crate) fn contacts(&self) -> &Contacts {
        &self.contacts
    }

    /// Sets the failure detector and the lease, which exist only once this node's actors run.
    pub(crate) fn set_actors(&self, detector: DetectorHandle, lease: Lease) {
        // An error is impossible: a process starts its actors once.
        let _ = self.detector.set(detector);
        let _ = self.lease.set(lease);
    }

    /// The failure detector. `None` until the actors run.
    pub(crate) fn detector(&self) -> Option<&DetectorHandle> {
        self.detector.get()
    }

    /// Returns which nodes cannot reach which Spark servers. A node that is not the leader knows this from the
    /// leader's last answer.
    pub(crate) fn unreachable(&self) -> Vec<Unreachable> {
        let leading = self.detector().filter(|it| it.observe().is_some());
        let last_answer = || self.unreachable.lock().clone();
        leading.map_or_else(last_answer, DetectorHandle::unreachable)
    }

    /// Stores which nodes cannot reach which Spark servers, according to the leader's last answer.
    pub(crate) fn set_unreachable(&self, unreachable: Vec<Unreachable>) {
        *self.unreachable.lock() = unreachable;
    }

    /// Renews the lease of the node in `renewal`, if this node is the leader.
    ///
    /// Before that, a quorum must confirm that this node is still the leader. A test can turn this check off with
    /// [`Safety::QuorumRenewal`].
    pub(crate) async fn renew(&self, renewal: Renewal) -> Result<(), RenewError> {
        let received = Instant::now();
        if self.handle.leadership().borrow().is_none() {
            return Err(unanswered(Refusal::NotLeading));
        }
        let detector = self.detector();
        let detector = detector.ok_or_else(|| unanswered("the leader has just started"))?;
        if !safety::is_off(Safety::QuorumRenewal) {
            self.handle.quorum_round().await.map_err(unanswered)?;
        }
        match detector.renewed(renewal, received) {
            Ok(()) => Ok(()),
            Err(refusal @ Refusal::NotLeading) => Err(unanswered(refusal)),
            Err(refusal @ (Refusal::NotRegistered | Refusal::Expired)) => {
                let reason = refusal.to_string();
                Err(RenewError::Refused { reason })
            }
        }
    }

    /// Handles the crash report of a node's watchdog: moves the node's sessions at once, if that is safe, and elects
    /// another leader if the crashed node was the leader.
    pub(crate) async fn on_crash(
        &self,
        node_id: NodeId,
        report: ReportCrashRequest,
    ) -> Result<(), Status> {
        let hash = Sha256::digest(&report.secret);
        let (is_known, has_untracked) = self.handle.view(|registry| {
            let mut nodes = registry.nodes();
            let is_known = nodes.any(|node| {
                node.node_id == node_id.0
                    && node.boot_id == report.boot_id
                    && node.crash_secret_hash == hash.as_slice()
            });
            (is_known, registry.has_untracked_operations(node_id))
        });
        if !is_known {
            let reason = "the crash report's boot id and secret do not match the registered node";
            return Err(Status::permission_denied(reason));
        }
        tracing::warn!(node_id = node_id.0, "a node has crashed");
        if let Some(detector) = self.detector().filter(|_| !has_untracked) {
            detector.ended(node_id, report.boot_id);
        }
        self.handle.replace_leader(node_id).await;
        Ok(())
    }
}

impl NodeWatch for NodeLeases {
    fn observe(&self) -> Option<Vec<NodeLiveness>> {
        self.detector()?.observe()
    }

    fn silence(&self, node: NodeId) -> Option<Silence> {
        self.contacts.silence(node)
    }

    fn lease(&self) -> Option<LeaseView> {
        self.lease.get().map(Lease::observe)
    }

    fn unreachable(&self) -> Vec<Unreachable> {
        self.unreachable()
    }
}

fn unanswered(reason: impl ToString) -> RenewError {
    RenewError::Unanswered {
        reason: reason.to_string(),
    }
}

/// The gRPC service at which other nodes renew their leases and report crashes.
#[derive(Debug, Clone)]
pub(crate) struct LeaseService {
    peer_identity: PeerIdentity,
    leases: NodeLeases,
}

impl LeaseService {
    pub(crate) fn new(peer_identity: PeerIdentity, leases: NodeLeases) -> Self {
        Self {
            peer_identity,
            leases,
        }
    }

    /// The service in the form that a tonic server takes.
    pub(crate) fn into_server(self) -> LeasesServer<Self> {
        LeasesServer::new(self)
    }
}

#[tonic::async_trait]
impl Leases for LeaseService {
    async fn renew_lease(
        &self,
        request: Request<RenewLeaseRequest>,
    ) -> Result<Response<RenewLeaseResponse>, Status> {
        let sender = Sender::of(&request);
        let request = request.into_inner();
        let node_id = self.peer_identity.check(sender, request.call.as_ref())?;
        let renewal = Renewal {
            node_id,
            boot_id: request.boot_id,
            unreachable: request.unreachable.into_iter().collect(),
        };
        let refused = match self.leases.renew(renewal).await {
            Ok(()) => String::new(),
            Err(RenewError::Refused { reason }) => reason,
            Err(error @ RenewError::Unanswered { .. }) => {
                return Err(Status::unavailable(error.to_string()));
            }
        };
        let cut_off = self.leases.unreachable().into_iter().map(to_wire).collect();
        Ok(Response::new(RenewLeaseResponse { refused, cut_off }))
    }

    async fn report_crash(
        &self,
        request: Request<ReportCrashRequest>,
    ) -> Result<Response<ReportCrashResponse>, Status> {
        let sender = Sender::of(&request);
        let report = request.into_inner();
        let node_id = self.peer_identity.check(sender, report.call.as_ref())?;
        self.leases.on_crash(node_id, report).await?;
        Ok(Response::new(ReportCrashResponse {}))
    }
}

/// Renews this node's lease at another node, the leader. Returns which nodes cannot reach which servers.
pub(crate) async fn renew_at_leader(
    peers: &Peers,
    leader: NodeId,
    renewal: Renewal,
    limit: Duration,
) -> Result<Vec<Unreachable>, RenewError> {
    let channel = peers.calls_channel(leader).map_err(unanswered)?;
    let request = RenewLeaseRequest {
        call: peers.peer_identity().call(leader),
        boot_id: renewal.boot_id,
        unreachable: renewal.unreachable.into_iter().collect(),
    };
    let mut client = LeasesClient::new(channel);
    let response = timeout(limit, client.renew_lease(request)).await;
    let response = response.map_err(|_| unanswered(format!("no answer within {limit:?}")))?;
    let response = response.map_err(|status| unanswered(status.message()))?;
    let RenewLeaseResponse { refused, cut_off } = response.into_inner();
    if refused.is_empty() {
        Ok(cut_off.into_iter().map(from_wire).collect())
    } else {
        Err(RenewError::Refused { reason: refused })
    }
}

fn to_wire(pair: Unreachable) -> CutOff {
    CutOff {
        node_id: pair.node_id,
        server: pair.server,
    }
}

fn from_wire(pair: CutOff) -> Unreachable {
    Unreachable {
        node_id: pair.node_id,
        server: pair.server,
    }
}
