//! Login and logout in the browser.

use anyhow::Result;
use libra_tests::harness::{Api, Certificates, IdentityProvider, Libra, free_port, until};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use serde_json::json;

use super::{browse, node_urls};
use crate::common::start_with_tls;

const TOKEN: &str = "a-token-of-the-operators-choice; %41";

/// Waits until every node accepts the administrator's token.
async fn until_token_accepted(apis: &[Api]) -> Result<()> {
    for api in apis {
        until("the token to count", TIME_LIMIT, || async {
            let me = api.request(reqwest::Method::GET, "/api/v1/me");
            Ok(me.bearer_auth(TOKEN).send().await?.status() == 200)
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_login_is_valid_on_all_nodes_until_logout() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub)
        .set("libra.security.authentication", "token")
        .set("libra.bootstrap-token", TOKEN)
        .start()
        .await?;
    until_token_accepted(&cluster.apis()).await?;
    let given = json!({ "nodes": node_urls(&cluster), "token": TOKEN });
    browse("login", "by_token", given).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_sign_on_is_valid_on_all_nodes_until_logout() -> Result<()> {
    let stub = stub().await?;
    let provider = IdentityProvider::start(free_port()?).await?;
    let cluster = three_nodes(&stub)
        .set("libra.security.authentication", "token")
        .set("libra.security.jwt.issuer", &provider.url)
        .set("libra.security.login.client-id", "libra")
        .set("libra.security.login.client-secret", "x")
        .start()
        .await?;
    let given = json!({ "nodes": node_urls(&cluster), "outside": provider.url });
    browse("login", "by_provider", given).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_client_certificate_authenticates_without_the_login_page() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&["alice"]).await?);
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token,certificate")
        .set("libra.bootstrap-token", TOKEN)
        .set(
            "libra.tls.client-ca",
            certificates.file("user-ca").display(),
        );
    let node = start_with_tls(node, &certificates).await?;
    let server = node.api.base();
    let certificate = json!({
        "origin": server,
        "certPath": certificates.file("user-alice"),
        "keyPath": certificates.file("user-alice-key"),
    });
    let context = json!({ "ignore_https_errors": true, "client_certificates": [certificate] });
    let given = json!({ "nodes": [server], "context": context });
    browse("login", "by_certificate", given).await?;
    until_token_accepted(std::slice::from_ref(&node.api)).await?;
    let context = json!({ "ignore_https_errors": true });
    let given = json!({ "nodes": [server], "context": context, "token": TOKEN });
    browse("login", "by_token_over_tls", given).await
}
