//! TLS between clients, operators and nodes: access with certificates, and new certificates while a cluster works.

use anyhow::{Result, ensure};
use libra_proto::raft::raft_client::RaftClient;
use libra_proto::raft::{Envelope, HelloRequest, ReadIndexRequest};
use libra_tests::harness::{
    Api, Certificates, Cluster, ClusterBuilder, Libra, free_port, libra, until, until_some,
};
use libra_tests::load::RetryingClients;
use libra_tests::scene::{TIME_LIMIT, nothing_ran_twice, stub, three_nodes};
use libra_tests::stub::process::StubProcess;
use tonic::Code;

use crate::support::until_logged;

const CLIENTS: usize = 2;

/// Starts three nodes with TLS.
async fn start_with_tls(builder: ClusterBuilder, certificates: &Certificates) -> Result<Cluster> {
    let mut cluster = builder.set("libra.tls.reload-seconds", 1).prepare().await?;
    for id in cluster.ids() {
        set_tls(cluster.node_mut(id)?, id, certificates)?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    Ok(cluster)
}

/// Makes a node use TLS from its next start.
fn set_tls(node: &mut Libra, id: u64, certificates: &Certificates) -> Result<()> {
    for (key, value) in certificates.of_node(id) {
        node.set_env(key, Some(&value));
    }
    node.api = node.api.with("https", certificates.client(None)?);
    Ok(())
}

async fn finish_without_errors(load: RetryingClients, stub: &StubProcess) -> Result<()> {
    load.until_each_client_progressed(TIME_LIMIT).await?;
    let met = load.finish().await?;
    assert_eq!((met.failed, met.wrong), (Vec::new(), Vec::new()));
    ensure!(
        met.retried == 0,
        "{} requests had to be sent again",
        met.retried
    );
    nothing_ran_twice(stub).await
}

/// Waits until every node uses the new certificate in its file.
async fn until_certificates_loaded(cluster: &Cluster, certificates: &Certificates) -> Result<()> {
    for id in cluster.ids() {
        let address = cluster.api(id)?.base();
        until("the node to show its new certificate", TIME_LIMIT, || {
            certificates.is_certificate_current(id, address)
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_no_request_fails_while_certificates_are_rotated() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&[]).await?);
    let builder = three_nodes(&stub).isolated(2 * CLIENTS + 3);
    let mut cluster = start_with_tls(builder, &certificates).await?;
    let old = cluster.api(1)?.with("https", certificates.client(None)?);
    let load = RetryingClients::begin(&cluster.apis(), CLIENTS, true);
    load.until_each_client_progressed(TIME_LIMIT).await?;
    certificates.create(&[]).await?;
    until_certificates_loaded(&cluster, &certificates).await?;
    load.until_each_client_progressed(TIME_LIMIT).await?;
    // These clients trust only the old CA. They still accept the new certificates.
    certificates.create(&["--new-ca"]).await?;
    until_certificates_loaded(&cluster, &certificates).await?;
    finish_without_errors(load, &stub).await?;

    let client = certificates.client(None)?;
    let apis: Vec<Api> = cluster
        .apis()
        .iter()
        .map(|api| api.with("https", client.clone()))
        .collect();
    let load = RetryingClients::begin(&apis, CLIENTS, true);
    load.until_each_client_progressed(TIME_LIMIT).await?;
    certificates.create(&["--end-old-ca"]).await?;
    until_certificates_loaded(&cluster, &certificates).await?;
    finish_without_errors(load, &stub).await?;
    let old = old.get("/actuator/health").await;
    ensure!(
        old.is_err(),
        "who knows only the old CA is told that the node is fine"
    );
    for id in cluster.ids() {
        cluster.node_mut(id)?.api = apis[usize::try_from(id)? - 1].clone();
        cluster.restart(id).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_no_request_fails_while_a_cluster_migrates_to_tls() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&[]).await?);
    let mut cluster = three_nodes(&stub).isolated(2 * CLIENTS + 3).start().await?;
    for optional in [Some("true"), None] {
        let apis = cluster.apis();
        let load = RetryingClients::begin(&apis, CLIENTS, true);
        for id in cluster.ids() {
            load.until_each_client_progressed(TIME_LIMIT).await?;
            let status = cluster.terminate(id).await?;
            ensure!(status.success(), "{status}");
            let node = cluster.node_mut(id)?;
            set_tls(node, id, &certificates)?;
            node.set_env("LIBRA_TLS_OPTIONAL", optional);
            cluster.restart(id).await?;
        }
        load.until_each_client_progressed(TIME_LIMIT).await?;
        crate::finish_load(load).await?;
    }
    nothing_ran_twice(&stub).await?;
    let plain = Api::new(&cluster.api(1)?.base().replace("https", "http"))?;
    let refused = plain.get("/actuator/health").await?;
    ensure!(
        refused.status == 400 && refused.text().contains("needs TLS"),
        "{refused:?}"
    );
    Ok(())
}

/// Sends a request that only nodes may send. The request claims to come from node `claimed`.
async fn call_as_node(
    certificates: &Certificates,
    port: u16,
    holder: Option<&str>,
    claimed: u64,
) -> Result<(), Code> {
    let channel = certificates
        .channel(port, holder)
        .map_err(|_| Code::NotFound)?;
    let mut client = RaftClient::new(channel);
    let envelope = Envelope {
        cluster_name: "libra".to_owned(),
        from_node: claimed,
        to_node: 1,
        to_store_uuid: String::new(),
    };
    client
        .hello(HelloRequest::default())
        .await
        .map_err(|status| status.code())?;
    let read = ReadIndexRequest {
        envelope: Some(envelope),
        timeout_ms: 1_000,
    };
    client
        .read_index(read)
        .await
        .map_err(|status| status.code())?;
    Ok(())
}

/// Only nodes of the cluster may call as nodes, and only as themselves.
async fn check_calls_of_nodes(ours: &Certificates, port: u16) -> Result<()> {
    for (holder, claimed, expected) in [
        (Some("node-2"), 2, Ok(())),
        (Some("node-2"), 3, Err(Code::PermissionDenied)),
        (Some("user-alice"), 2, Err(Code::Unauthenticated)),
        (None, 2, Err(Code::Unauthenticated)),
    ] {
        assert_eq!(
            call_as_node(ours, port, holder, claimed).await,
            expected,
            "{holder:?}"
        );
    }

    let theirs = Certificates::new(&[]).await?;
    // This client trusts the cluster, but has a certificate of another cluster.
    for name in ["node-2", "node-2-key"] {
        std::fs::copy(
            theirs.file(name),
            ours.file(&format!("other{}", &name[6..])),
        )?;
    }
    // The handshake fails, so no service has answered.
    let refused = call_as_node(ours, port, Some("other"), 2).await;
    std::fs::remove_file(ours.file("other"))?;
    std::fs::remove_file(ours.file("other-key"))?;
    let answers = [Code::Unauthenticated, Code::PermissionDenied];
    ensure!(
        refused.is_err_and(|code| !answers.contains(&code)),
        "{refused:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_authenticate_every_kind_of_caller() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&["alice", "root"]).await?);
    let admin = free_port()?;
    let builder = three_nodes(&stub)
        .set("libra.security.authentication", "token,certificate")
        .set("libra.security.roles.admin.users", "root")
        .set(
            "libra.tls.client-ca",
            certificates.file("user-ca").display(),
        );
    let mut cluster = builder.set("libra.tls.reload-seconds", 1).prepare().await?;
    for id in cluster.ids() {
        set_tls(cluster.node_mut(id)?, id, &certificates)?;
    }
    let apart = format!("127.0.0.1:{admin}");
    cluster
        .node_mut(1)?
        .set_env("LIBRA_NODE_ADMIN", Some(&apart));
    cluster.start_all()?;
    cluster.wait_ready().await?;

    check_calls_of_nodes(&certificates, cluster.node(1)?.grpc()).await?;

    let alice = certificates.client(Some("user-alice"))?;
    for id in cluster.ids() {
        let me = cluster
            .api(id)?
            .with("https", alice.clone())
            .get("me")
            .await?;
        ensure!(me.status == 200 && me.text().contains("alice"), "{me:?}");
        let nobody = cluster.api(id)?.get("me").await?;
        nobody.problem(401)?;
    }
    let files = ["node-ca", "user-root", "user-root-key"];
    let [ca, own, key] = files.map(|name| certificates.file(name).display().to_string());
    let as_root = ["--ca", &ca, "--certificate", &own, "--key", &key];
    let run = async |endpoint: &str, line: &str| {
        let mut words = vec!["admin", "--endpoint", endpoint];
        words.extend(as_root);
        words.extend(line.split(' '));
        libra(&words).await
    };
    // Each node makes its own snapshot. Node 1 forwards the call with the user of the certificate.
    for id in cluster.ids() {
        run(&apart, &format!("snapshot {id}")).await?.expect(0)?;
    }
    let other = format!("127.0.0.1:{}", cluster.node(1)?.grpc());
    let refused = run(&other, "status").await?;
    ensure!(refused.err.contains("libra.node.admin"), "{refused:?}");
    let plain = libra(&["admin", "--endpoint", &apart, "status"]).await?;
    ensure!(
        plain.err.contains("needs TLS") && plain.err.contains("--ca"),
        "{plain:?}"
    );
    until("doctor to be content", TIME_LIMIT, || async {
        Ok(run(&apart, crate::DOCTOR).await?.code == 0)
    })
    .await?;

    // The CA of the users changes: old certificates become invalid, even on open connections.
    certificates.create(&["--new-ca"]).await?;
    certificates.create(&["--end-old-ca"]).await?;
    let api = cluster.api(2)?.with("https", alice);
    until_some("the old certificate to end", TIME_LIMIT, || async {
        let me = api.get("me").await;
        Ok(me.map_or(true, |me| me.status == 401).then_some(()))
    })
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_name_mismatch_is_logged_by_both_nodes() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&[]).await?);
    // The certificates are valid for 127.0.0.1 only.
    let addresses = [("127.0.0.1", free_port()?), ("127.0.0.2", free_port()?)];
    let addresses = addresses.map(|(host, port)| format!("{host}:{port}"));
    let mut nodes = Vec::new();
    for (id, address) in (1..).zip(&addresses) {
        let mut node = Libra::on(stub.connection_string())
            .set("libra.node.id", id)
            .set("libra.node.grpc", address)
            .set("libra.cluster.peers.1", &addresses[0])
            .set("libra.cluster.peers.2", &addresses[1])
            .prepare()?;
        set_tls(&mut node, id, &certificates)?;
        node.spawn()?;
        nodes.push(node);
    }
    const CAUSE: &str = "certificate not valid for name \"127.0.0.2\"";
    for (node, found) in nodes.iter().zip([
        format!("no answer from node 2 (invalid peer certificate: {CAUSE}"),
        format!(
            "other nodes cannot connect to this node, because they refuse its certificate: {CAUSE}"
        ),
    ]) {
        until_logged(node, &found).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rest_api_can_use_a_different_ca_than_the_nodes() -> Result<()> {
    let (stub, public, nodes) = (
        stub().await?,
        Certificates::new(&[]).await?,
        Certificates::new(&[]).await?,
    );
    let mut node = Libra::on(stub.connection_string())
        .set("libra.tls.node-certificate", nodes.file("node-1").display())
        .set("libra.tls.node-key", nodes.file("node-1-key").display())
        .prepare()?;
    set_tls(&mut node, 1, &public)?;
    let node_ca = nodes.file("node-ca").display().to_string();
    node.set_env("LIBRA_TLS_NODE_CA", Some(&node_ca));
    node.start().await?;
    assert_eq!(
        call_as_node(&nodes, node.grpc(), Some("node-1"), 1).await,
        Ok(())
    );
    let mistaken = node.api.with("https", nodes.client(None)?);
    ensure!(mistaken.get("/actuator/health").await.is_err());
    Ok(())
}
