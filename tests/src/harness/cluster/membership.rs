//! Changes and checks the members of the cluster through the admin service.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_proto::admin::admin_client::AdminClient;
use libra_proto::admin::{
    AddNodeRequest, ClusterStatusRequest, ClusterStatusResponse, Member, PromoteNodeRequest,
    RemoveNodeRequest,
};
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::peer::{Call, ReportCrashRequest};
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use super::Cluster;
use crate::harness::wait::until_some;

const CONNECTED_WITHIN: Duration = Duration::from_secs(5);
/// Time limit of a member change. A new learner may have to load a snapshot first.
const ANSWERED_WITHIN: Duration = Duration::from_secs(30);
/// Time limit for all nodes to apply the same log entries.
const EQUAL_WITHIN: Duration = Duration::from_secs(30);

impl Cluster {
    /// Connects to a node's admin service, without a proxy.
    ///
    /// # Errors
    /// If there is no such node, or it refuses the connection.
    pub async fn admin(&self, id: u64) -> Result<AdminClient<Channel>> {
        Ok(AdminClient::new(self.channel(id).await?))
    }

    async fn channel(&self, id: u64) -> Result<Channel> {
        let address = format!("http://{}", self.at(id, self.node(id)?.grpc()));
        let endpoint = Endpoint::from_shared(address)?
            .connect_timeout(CONNECTED_WITHIN)
            .timeout(ANSWERED_WITHIN);
        Ok(endpoint.connect().await?)
    }

    /// Sends each node forged crash reports about all others, without the watchdogs' secrets.
    ///
    /// # Errors
    /// If a node accepts a report or does not respond.
    pub async fn forge_crash_reports(&self) -> Result<()> {
        let nodes = self.running();
        let known = self
            .status(*nodes.first().context("nobody runs")?)
            .await?
            .nodes;
        for to in nodes {
            let mut client = LeasesClient::new(self.channel(to).await?);
            for living in known.iter().filter(|node| node.node_id != to) {
                let reported = client.report_crash(ReportCrashRequest {
                    call: Some(Call {
                        cluster_name: "libra".to_owned(),
                        from_node: living.node_id,
                        to_node: to,
                    }),
                    boot_id: living.boot_id.clone(),
                    secret: "a guess".to_owned(),
                });
                let refused = reported
                    .await
                    .err()
                    .context("a forged report was believed")?;
                ensure!(refused.code() == Code::PermissionDenied, "{refused}");
            }
        }
        Ok(())
    }

    /// Reads a node's own view of the Raft group.
    ///
    /// # Errors
    /// If the node does not respond.
    pub async fn status(&self, id: u64) -> Result<ClusterStatusResponse> {
        let request = ClusterStatusRequest {
            local: true,
            with_state_hash: true,
        };
        Ok(self
            .admin(id)
            .await?
            .cluster_status(request)
            .await?
            .into_inner())
    }

    /// Adds node `id` to the Raft group as a learner, by a request to node `via`.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn add(&self, via: u64, id: u64) -> Result<Vec<Member>> {
        let address = self.at(id, self.ports(id)?.advertise);
        let request = AddNodeRequest {
            node_id: id,
            address,
        };
        let response = self.admin(via).await?.add_node(request).await?;
        Ok(response.into_inner().members)
    }

    /// Makes a learner a voter, by a request to node `via`.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn promote(&self, via: u64, id: u64) -> Result<Vec<Member>> {
        let request = PromoteNodeRequest { node_id: id };
        let response = self.admin(via).await?.promote_node(request).await?;
        Ok(response.into_inner().members)
    }

    /// Removes node `id` from the Raft group, by a request to node `via`.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn remove(&self, via: u64, id: u64) -> Result<Vec<Member>> {
        let request = RemoveNodeRequest { node_id: id };
        let response = self.admin(via).await?.remove_node(request).await?;
        Ok(response.into_inner().members)
    }

    /// Waits until all running nodes have applied the same log index, and checks that their
    /// registries are equal there. Call it when nothing changes any more.
    ///
    /// # Errors
    /// If that takes longer than 30 s, or registries differ at the same index.
    pub async fn until_registries_equal(&self) -> Result<()> {
        until_some(
            "the same index applied everywhere",
            EQUAL_WITHIN,
            || async {
                let mut seen = BTreeSet::new();
                for id in self.running() {
                    let status = self.status(id).await?;
                    seen.insert((status.applied_index, status.state_hash));
                }
                let indexes: BTreeSet<_> = seen.iter().map(|(index, _)| index).collect();
                ensure!(
                    seen.len() == indexes.len(),
                    "different registries at one index: {seen:?}"
                );
                Ok((seen.len() == 1).then_some(()))
            },
        )
        .await
    }

    /// Waits until a node knows that it is a voter.
    ///
    /// # Errors
    /// If that takes longer than 30 s.
    pub async fn until_voter(&self, id: u64) -> Result<()> {
        until_some(
            &format!("node {id} to have a vote"),
            EQUAL_WITHIN,
            || async {
                let status = self.status(id).await?;
                let votes = |member: &Member| member.node_id == id && member.voter;
                Ok(status.members.iter().any(votes).then_some(()))
            },
        )
        .await
    }
}
