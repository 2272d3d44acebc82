//! Where users log in, only nodes that an operator has named can take part in the cluster.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use libra_proto::peer::diagnostics_client::DiagnosticsClient;
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::peer::peer_client::PeerClient;
use libra_proto::peer::{CheckNodeRequest, ReadHistoryRequest, RenewLeaseRequest};
use libra_proto::raft::raft_client::RaftClient;
use libra_proto::raft::{HelloRequest, HelloResponse, JoinRequest, ProposeRequest, VoteRequest};
use libra_tests::harness::{Libra, until};
use libra_tests::scene::{TIME_LIMIT, stub};
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use super::{BOOTSTRAP, TOKENS, guarded_cluster};
use crate::support::{Admin, one_node, until_logged};

async fn channel_to(node: &Libra) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.grpc()))?;
    Ok(endpoint.connect().await?)
}

/// Checks that each service between nodes refuses a caller without the secret.
async fn refuses_strangers(node: &Libra) -> Result<()> {
    let channel = channel_to(node).await?;
    let mut raft = RaftClient::new(channel.clone());
    let mut leases = LeasesClient::new(channel.clone());
    let mut peer = PeerClient::new(channel.clone());
    let mut diagnostics = DiagnosticsClient::new(channel);
    let refusals = [
        raft.join(JoinRequest::default()).await.err(),
        raft.vote(VoteRequest::default()).await.err(),
        raft.propose(ProposeRequest::default()).await.err(),
        leases.renew_lease(RenewLeaseRequest::default()).await.err(),
        peer.read_history(ReadHistoryRequest::default()).await.err(),
        diagnostics
            .check_node(CheckNodeRequest::default())
            .await
            .err(),
    ];
    for refusal in refusals {
        let refusal = refusal.context("a call was accepted")?;
        ensure!(refusal.code() == Code::Unauthenticated, "{refusal}");
    }
    Ok(())
}

/// The secret is the last field of the marker file.
fn secret_of(node: &Libra) -> Result<String> {
    let marker = fs::read(node.data_dir().join("raft/marker"))?;
    let secret = marker.last_chunk::<64>().context("no secret")?;
    ensure!(secret.iter().all(u8::is_ascii_hexdigit), "no secret");
    Ok(String::from_utf8(secret.to_vec())?)
}

#[tokio::test]
async fn a_stranger_learns_nothing_from_a_node_and_a_backup_has_no_secret() -> Result<()> {
    let (_spark, node) = one_node(&TOKENS).await?;
    refuses_strangers(&node).await?;
    let hello = HelloRequest {
        cluster_name: "libra".to_owned(),
        node_id: 2,
        secret_request: "please".to_owned(),
        ..HelloRequest::default()
    };
    let mut raft = RaftClient::new(channel_to(&node).await?);
    let expected = HelloResponse {
        needs_secret: true,
        initialised: true,
        ..HelloResponse::default()
    };
    assert_eq!(raft.hello(hello).await?.into_inner(), expected);

    let backup = node.data_dir().with_file_name("libra.backup");
    Admin::with_token(&node, BOOTSTRAP)
        .script(&format!("$ backup {}", backup.display()))
        .await?;
    let secret = secret_of(&node)?;
    ensure!(!String::from_utf8_lossy(&fs::read(backup)?).contains(&secret));
    ensure!(!node.log()?.contains(&secret));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_only_after_an_operator_has_named_it() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = guarded_cluster(&stub).start().await?;
    let secret = secret_of(cluster.node(1)?)?;

    let fourth = cluster.prepare_new_node().await?;
    cluster.spawn(fourth)?;
    until_logged(cluster.node(fourth)?, "libra admin nodes add").await?;
    refuses_strangers(cluster.node(fourth)?).await?;
    ensure!(secret_of(cluster.node(fourth)?).is_err());
    let admin = Admin::with_token(cluster.node(2)?, BOOTSTRAP);
    let address = format!("127.0.0.1:{}", cluster.node(fourth)?.grpc());
    ensure!(!admin.text("nodes list").await?.contains(&address));

    let add = format!("$ nodes add {fourth} {address}");
    admin.script(&add).await?;
    cluster.node_mut(fourth)?.until_ready(TIME_LIMIT).await?;

    // A replacement at a member's address needs no command.
    cluster.kill9(3)?;
    cluster.wipe(3)?;
    cluster.restart(3).await?;
    for id in [3, fourth] {
        assert_eq!(secret_of(cluster.node(id)?)?, secret);
    }

    // Without a leader, a restarted node does not apply its log.
    for id in cluster.running() {
        cluster.kill9(id)?;
    }
    // A kill waits only for the watchdog. Its dying child can still accept a connection, and then resets it.
    until("the port to close", TIME_LIMIT, || async {
        Ok(channel_to(cluster.node(3)?).await.is_err())
    })
    .await?;
    cluster.spawn(3)?;
    let alone = cluster.node(3)?;
    until("the port", TIME_LIMIT, || async {
        Ok(channel_to(alone).await.is_ok())
    })
    .await?;
    let refused = refuses_strangers(alone).await;
    refused.with_context(|| alone.log().unwrap_or_default())
}
