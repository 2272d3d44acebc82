//! The operators' gRPC service, `libra.admin.v1.Admin`, on every node. It only converts requests and responses.
//!
//! - `calls`: the gRPC service, with a table of its calls. `call`: caller and deadline of a call. `forward`: calls that
//!   another node must answer.
//! - `requests`, `users`: the calls that need more than one expression. `responses`: converts the results of the
//!   [`Service`] to messages.
//! - `health`: the standard gRPC health service.
//!
//! **Invariant:** no decisions here, and no access to the registry. No wait lasts longer than the call's deadline.

mod call;
mod calls;
mod forward;
mod health;
mod requests;
mod responses;
mod users;

pub use call::HOPS;
pub use health::{report_not_ready, serve_health};
use libra_front::Front;
use libra_proto::admin::admin_server::AdminServer;
use libra_service::Service;
use libra_storage::peer::Peers;

/// Maximum size of a request. A message of `restore` has up to 1 MiB of the backup file.
const MAX_REQUEST_BYTES: usize = 4 << 20;

/// The operators' service of this node. Cheap to clone.
#[derive(Clone)]
pub struct AdminService {
    front: Front,
    service: Service,
    peers: Peers,
}

impl AdminService {
    pub fn new(front: Front, peers: Peers) -> Self {
        Self {
            service: front.service().clone(),
            front,
            peers,
        }
    }

    /// The service in the form that tonic's server needs.
    pub fn into_server(self) -> AdminServer<Self> {
        AdminServer::new(self).max_decoding_message_size(MAX_REQUEST_BYTES)
    }
}
