//! Use case: which of Libra's promises hold on each Spark server (invariant I17 in `ARCHITECTURE.md`).

use futures::future::join_all;
use libra_actors::spark::{Client, ClientOptions, PromiseReport, SparkError};
use libra_proto::admin::{Promise, PromiseState};
use libra_raft::registry::Registry;

use crate::{Caller, ServerService, ServiceError};

/// The plug-in has the same words.
const SHORT_QUERIES: &str = "A short query does not wait for long ones";

impl ServerService {
    /// Asks all Spark servers which promises hold there.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer.
    pub async fn promises(&self, caller: &Caller) -> Result<Vec<Promise>, ServiceError> {
        caller.may_observe()?;
        let answers = self
            .all_servers()
            .into_iter()
            .map(|(server, client)| async move {
                let is_down = self.core.options().servers.refuses_connections(&server);
                let reports = if is_down {
                    None
                } else {
                    ask(&client).await.ok()
                };
                let mut reports = match reports {
                    Some(Some(reports)) => reports,
                    Some(None) => unknown(
                        "it has no plug-in",
                        "start Spark with Libra's plug-in (coordinator/spark-plugin)",
                    ),
                    None => unknown("it does not answer", "check that Spark runs there"),
                };
                reports.extend(
                    self.core
                        .view(|registry| shrunk_slot_reserves(registry, &server)),
                );
                reports.into_iter().map(move |report| Promise {
                    server: server.clone(),
                    promise: report.promise,
                    state: report.state.into(),
                    reason: report.reason,
                    cure: report.cure,
                })
            });
        Ok(join_all(answers).await.into_iter().flatten().collect())
    }

    /// The servers that can run statements, with their names.
    pub(crate) fn all_servers(&self) -> Vec<(String, Client)> {
        let servers = &self.core.options().servers;
        let names = servers.with_exclusive();
        let client = |name: String| {
            let address = servers.of_session(&name).ok()??;
            Some((name, Client::new(&address, ClientOptions::default()).ok()?))
        };
        names.into_iter().filter_map(client).collect()
    }
}

/// `None` if the server has no plug-in.
async fn ask(client: &Client) -> Result<Option<Vec<PromiseReport>>, SparkError> {
    if let Some(state) = client.state() {
        // An idle server has not heard of changed pools yet.
        client.push(&state).await?;
    }
    client.promises().await
}

fn shrunk_slot_reserves(registry: &Registry, server: &str) -> Option<PromiseReport> {
    let reserves = registry.slot_reserves(server).into_iter();
    let shrunk: Vec<String> = reserves
        .filter(|(pool, reserve)| *reserve < pool.reserved_slots)
        .map(|(pool, reserve)| format!("{reserve} of {} for {}", pool.reserved_slots, pool.name))
        .collect();
    let slots = registry.slots_of(server);
    (!shrunk.is_empty()).then(|| PromiseReport {
        promise: SHORT_QUERIES.to_owned(),
        state: PromiseState::Limited,
        reason: format!(
            "pools can reserve at most half of the server's {slots} slots, so their reserved slots are reduced: {}",
            shrunk.join(", ")
        ),
        cure: "add slots to the server, or lower reservedSlots (deploy/docs/reserves.md)".to_owned(),
    })
}

fn unknown(reason: &str, cure: &str) -> Vec<PromiseReport> {
    vec![PromiseReport {
        promise: "All promises about tables and cores".to_owned(),
        state: PromiseState::Unspecified,
        reason: reason.to_owned(),
        cure: cure.to_owned(),
    }]
}
