//! Probes the operations that wait for a slot. Only the node of the client has their plans.

use std::sync::Arc;

use bytes::Bytes;
use libra_actors::probes::Prober;
use libra_proto::registry::{StatementAccess, StatementRecord, StatementState};

use super::plan::probed_plan;
use super::request::Method;
use super::upstreams::Upstream;

/// A longer request is not probed. It would cost much to send it twice.
const MAX_PROBED_BYTES: usize = 2 << 20;

/// Starts to probe a statement if it waits for a slot. `request` has the parts of the message that Spark would get.
pub(super) fn probe_if_waiting(
    prober: &Prober,
    (upstream, access): (&Arc<Upstream>, StatementAccess),
    statement: &Arc<StatementRecord>,
    (method, request): (Method, &[Bytes]),
) {
    let bytes: usize = request.iter().map(Bytes::len).sum();
    let waits = statement.state() == StatementState::Queued || statement.waits_again;
    if !waits || bytes > MAX_PROBED_BYTES {
        return;
    }
    let (prober, upstream) = (prober.clone(), Arc::clone(upstream));
    let (statement, request) = (Arc::clone(statement), request.to_vec());
    tokio::spawn(async move {
        let plan = || probed_plan(&request.concat(), method == Method::AnalyzePlan);
        let (spark, sender) = (upstream.spark(), (upstream.user.as_str(), &access));
        prober.probe(&spark, &statement, sender, plan).await;
    });
}
