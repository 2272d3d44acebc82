//! Collects diagnoses from all nodes of the cluster.
//!
//! **Invariant:** the requests run in parallel, each with its own timeout, so that dead nodes do not delay the others.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use libra_doctor::{Clock, Facts, NodeFacts, Reply};
use libra_proto::admin::{
    ClusterStatusRequest, DiagnoseRequest, DiagnoseResponse, ListLocksRequest, ListPromisesRequest,
    ListServerGroupsRequest, Node, Promise,
};
use tokio::time::timeout;
use tonic::Request;

use crate::admin::client::{Client, Security, Stub, call, connect};
use crate::admin::error::AdminError;
use crate::now_ms;
use crate::report::innermost;
use libra_proto::types::Address;

const ACTION: &str = "check the cluster";
/// Timeout of each call to a node; `--timeout` can only make it shorter.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of times that each node's clock is read. The fastest response gives the most precise offset.
const CLOCK_READS: usize = 3;

/// A node's diagnosis, and the offset of its clock.
type Diagnosed = Result<(DiagnoseResponse, Clock), String>;

/// Collects the facts for the checks.
pub(super) async fn gather(client: &mut Client) -> Result<Facts, AdminError> {
    let request = ClusterStatusRequest::default();
    let cluster = call!(client, ACTION, cluster_status(request))?;
    let limit = client.timeout().min(NODE_TIMEOUT);
    // Asks at the addresses of `--endpoint` first, because this machine can reach them. The addresses that nodes use
    // among themselves may be internal.
    let direct_responses = client
        .endpoints()
        .iter()
        .map(|endpoint| ask(endpoint, limit, client.security()));
    let direct_responses = join_all(direct_responses).await.into_iter().flatten();
    let direct_responses: BTreeMap<u64, _> = direct_responses
        .map(|response| (response.0.node_id, response))
        .collect();
    let nodes = cluster.nodes.clone();
    let relay = &*client;
    let reply = nodes.into_iter().map(|entry| {
        let direct_response = direct_responses.get(&entry.node_id).cloned();
        async move {
            let reply = match direct_response {
                Some(response) => direct(response),
                None => ask_directly_or_relayed(relay, &entry, limit).await,
            };
            NodeFacts { entry, reply }
        }
    });
    let nodes = join_all(reply).await;
    let check_views = cluster.leader != 0;
    let (request, mut locks) = (ListPromisesRequest { check_views }, Vec::new());
    let promises = match call!(client, ACTION, list_promises(request)) {
        Ok(response) => response.promises,
        Err(error) => vec![Promise {
            server: "any server".to_owned(),
            promise: "All promises about tables and cores".to_owned(),
            reason: error.to_string(),
            cure: "libra admin servers promises".to_owned(),
            ..Promise::default()
        }],
    };
    let mut server_groups = Vec::new();
    // These calls fail without a quorum, which another check reports.
    if cluster.leader != 0 {
        let request = ListLocksRequest {};
        locks = call!(client, ACTION, list_locks(request))
            .unwrap_or_default()
            .locks;
        let request = ListServerGroupsRequest {};
        server_groups = call!(client, ACTION, list_server_groups(request))
            .unwrap_or_default()
            .server_groups;
    }
    Ok(Facts {
        cluster,
        nodes,
        promises,
        locks,
        server_groups,
    })
}

fn direct((diagnosis, clock): (DiagnoseResponse, Clock)) -> Reply {
    Reply::Direct {
        diagnosis: Box::new(diagnosis),
        clock,
    }
}

/// Asks a node for its diagnosis, at the address that the other nodes use. If that fails, asks through another node.
async fn ask_directly_or_relayed(relay: &Client, entry: &Node, limit: Duration) -> Reply {
    let response = match entry.grpc.parse() {
        Ok(address) => ask(&address, limit, relay.security()).await,
        Err(_) => Err("no address is known".to_owned()),
    };
    let reason = match response {
        Ok(response) if response.0.node_id == entry.node_id => return direct(response),
        Ok((other, _)) => format!("node {} answers at this address", other.node_id),
        Err(reason) => reason,
    };
    match ask_relayed(relay, entry.node_id, limit).await {
        Some(diagnosis) => Reply::Relayed {
            diagnosis: Box::new(diagnosis),
            reason,
        },
        None => Reply::Nothing { reason },
    }
}

/// Asks a node for its diagnosis through another node. `None` if there is no response.
async fn ask_relayed(relay: &Client, node: u64, limit: Duration) -> Option<DiagnoseResponse> {
    let (_, mut stub) = relay.connected(ACTION).await.ok()?;
    let reply = diagnose(&mut stub, node, limit).await.ok()?;
    (reply.node_id == node).then_some(reply)
}

/// Asks the node at `endpoint` for its diagnosis, several times to measure its clock precisely.
async fn ask(endpoint: &Address, limit: Duration, security: &Security) -> Diagnosed {
    let mut stub = connect(endpoint, limit, security).await?;
    let mut best: Option<(DiagnoseResponse, Clock)> = None;
    for _ in 0..CLOCK_READS {
        let sent_at = now_ms();
        let reply = match diagnose(&mut stub, 0, limit).await {
            Ok(reply) => reply,
            // An earlier response is good enough.
            Err(_) if best.is_some() => break,
            Err(reason) => return Err(reason),
        };
        let clock = Clock::of_call(sent_at, now_ms(), reply.wall_clock_ms);
        if best
            .as_ref()
            .is_none_or(|(_, best_clock)| clock.max_error_ms < best_clock.max_error_ms)
        {
            best = Some((reply, clock));
        }
    }
    best.ok_or_else(|| "no answer".to_owned())
}

async fn diagnose(stub: &mut Stub, node: u64, limit: Duration) -> Result<DiagnoseResponse, String> {
    let mut request = Request::new(DiagnoseRequest { node_id: node });
    request.set_timeout(limit);
    match timeout(limit, stub.diagnose(request)).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) if status.message().is_empty() => Err(innermost(&status)),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(format!("no answer within {} s", limit.as_secs())),
    }
}
