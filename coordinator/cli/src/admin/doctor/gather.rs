//! Gets the facts about the cluster from one of its nodes.

use std::time::Duration;

use futures::future::join_all;
use libra_doctor::{Facts, NodeFacts, Reply};
use libra_proto::admin::{
    DiagnoseRequest, DiagnoseResponse, GatherFactsRequest, Guarantee, ListGuaranteesRequest,
};
use libra_proto::types::Address;
use tokio::time::timeout;

use crate::admin::client::{Client, read};
use crate::admin::error::AdminError;

const ACTION: &str = "check the cluster";
/// Timeout of a direct call to a node; `--timeout` can only make it shorter.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Collects the facts for the checks.
pub(super) async fn gather(client: &mut Client) -> Result<Facts, AdminError> {
    let gathered = read!(client, ACTION, gather_facts(GatherFactsRequest {}))?;
    let check_views = gathered.cluster.as_ref().is_some_and(|it| it.leader != 0);
    // A call of its own, so that a Spark server that hangs does not cost the other facts.
    let request = ListGuaranteesRequest { check_views };
    let guarantees = match read!(client, ACTION, list_guarantees(request)) {
        Ok(response) => response.guarantees,
        Err(error) => vec![Guarantee {
            server: "any server".to_owned(),
            guarantee: "All guarantees about tables and cores".to_owned(),
            reason: error.to_string(),
            cure: "libra admin servers guarantees".to_owned(),
            ..Guarantee::default()
        }],
    };
    let mut facts = Facts::new(gathered, guarantees);
    let silent = facts.nodes.iter_mut().filter(|it| it.diagnosis().is_none());
    join_all(silent.map(|node| ask_directly(client, node))).await;
    Ok(facts)
}

/// Tells a node that is cut off from a dead one. Its registered address may be internal, so the command's own addresses
/// are tried too.
async fn ask_directly(client: &Client, node: &mut NodeFacts) {
    let registered = node.entry.grpc.parse::<Address>().ok();
    let addresses = client.endpoints().iter().chain(&registered);
    let answers = join_all(addresses.map(|it| diagnose(client, it))).await;
    let reason = match &node.reply {
        Reply::Nothing { reason } => reason.clone(),
        _ => "it is not registered".to_owned(),
    };
    node.reply = match answers
        .into_iter()
        .flatten()
        .find(|it| it.node_id == node.id())
    {
        Some(diagnosis) => Reply::CutOff {
            diagnosis: Box::new(diagnosis),
            reason,
        },
        None => Reply::Nothing { reason },
    };
}

async fn diagnose(client: &Client, address: &Address) -> Option<DiagnoseResponse> {
    let limit = client.timeout().min(NODE_TIMEOUT);
    let mut stub = client.stub(address, limit).await.ok()?;
    let response = timeout(limit, stub.diagnose(DiagnoseRequest::default())).await;
    Some(response.ok()?.ok()?.into_inner())
}
