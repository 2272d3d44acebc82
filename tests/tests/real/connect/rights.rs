//! Tokens and access rights of clients.

use anyhow::Result;
use libra_tests::harness::{Certificates, Libra, SharedSpark, StatementList, create_token};
use reqwest::Method;
use serde_json::json;

use super::clients::Notebook;

const ADMIN_TOKEN: &str = "a-token-of-the-operators-choice";
const CURRENT_USER: &str = "spark.sql('SELECT current_user()').first()[0]";

/// Starts a node with the shared Spark that requires TLS and tokens.
async fn start_with_tls(certificates: &Certificates) -> Result<Libra> {
    let spark = SharedSpark::find()?;
    let builder = Libra::on(&spark.address)
        .set("libra.security.authentication", "token")
        .set("libra.security.pools.high-priority.users", "bob")
        .env("LIBRA_BOOTSTRAP_TOKEN", ADMIN_TOKEN);
    let variables = certificates.of_node(1).into_iter();
    let builder = variables.fold(builder, |builder, (key, value)| builder.env(key, &value));
    let mut node = builder.prepare()?;
    node.api = node.api.with("https", certificates.client(None)?);
    node.start().await?;
    Ok(node)
}

#[tokio::test]
async fn real_a_token_says_who_the_client_is_and_opens_its_pools() -> Result<()> {
    let certificates = Certificates::new(&[]).await?;
    let node = start_with_tls(&certificates).await?;
    let token = create_token(
        &node,
        ADMIN_TOKEN,
        "alice",
        Some(&certificates.file("node-ca")),
    )
    .await?;
    let open = |parameters: &str| {
        let ca = certificates.file("node-ca");
        Notebook::with_tls(&node, &ca, parameters)
    };
    let mut alice = open(&format!(";token={token}"))?;
    let mut outside = open(&format!(";token={token};x-libra-pool=high-priority"))?;
    let mut nobody = open(";use_ssl=true")?;

    assert_eq!(alice.run(CURRENT_USER).await?, json!("alice"));
    let list = node.api.request(Method::GET, "statements");
    let list = node.api.send(list.bearer_auth(&token)).await?;
    let list: StatementList = list.json(&[200])?;
    assert_eq!(list.statements[0].user, "alice", "{list:?}");

    let error = outside.error_of(CURRENT_USER).await?.message;
    let closed = "pool `high-priority` is not open to `alice`";
    assert!(error.contains(closed), "{error}");
    let error = nobody.error_of(CURRENT_USER).await?.message;
    assert!(error.contains("UNAUTHENTICATED"), "{error}");
    Ok(())
}
