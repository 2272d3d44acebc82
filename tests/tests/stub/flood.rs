//! One user who takes all they can get of a node disturbs nobody else.

use anyhow::{Result, ensure};
use libra_tests::flood::{Size, pause_pool, start};
use libra_tests::harness::{Api, Libra, create_token, until_some};
use libra_tests::scene::{TIME_LIMIT, stub};
use tokio::net::TcpStream;

use crate::support::Client;

const ADMIN: &str = "a-token-of-the-operators-choice";
const STATEMENTS: usize = 15;
/// The flood's requests and streams stay below this limit. A larger burst could evict Ann's new connection.
const MAX_UNAUTHENTICATED: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_who_floods_a_node_does_not_block_other_users() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token")
        .set("libra.limits.concurrent-requests", 40)
        .set("libra.limits.open-streams", 40)
        .set("libra.limits.connections", 4 * MAX_UNAUTHENTICATED)
        .set("libra.limits.client-sessions", 20)
        .set("libra.limits.request-bytes", "8MiB")
        .env("LIBRA_BOOTSTRAP_TOKEN", ADMIN)
        .start()
        .await?;
    let flooding = create_token(&node, ADMIN, "flood", None).await?;
    let other = create_token(&node, ADMIN, "ann", None).await?;
    pause_pool(&node, ADMIN).await?;
    let size = Size {
        requests: 45,
        streams: 45,
        sessions: 20,
        plans: 4,
        plan_mb: 3,
    };
    let _flood = start(&node, &flooding, &size).await?;

    let refused = until_some("the user to reach their share", TIME_LIMIT, || async {
        // The node may close connections of this user, because there are too many.
        let reply = Client::with_token(&node.api, &flooding)
            .send("GET me")
            .await
            .ok();
        Ok(reply.filter(|reply| reply.status == 429))
    });
    let refused = refused.await?;
    let problem = refused.problem(429)?;
    ensure!(problem.code == "quota-exceeded", "{problem:?}");
    let retry_after = refused.header("retry-after").unwrap_or_default();
    ensure!(
        (10..=20).contains(&retry_after.parse::<u64>()?),
        "{refused:?}"
    );

    for _ in 0..STATEMENTS {
        let mut silent = Vec::new();
        while silent.len() <= MAX_UNAUTHENTICATED {
            silent.push(TcpStream::connect(node.api.base().trim_start_matches("http://")).await?);
        }
        // Each client has a connection of its own.
        let api = Api::new(node.api.base())?;
        let submit = r#"POST sessions/default/statements?wait=10 {"code": "SELECT 1"}"#;
        Client::with_token(&api, &other)
            .answers(submit, 200, "")
            .await?;
        api.get("/actuator/health/liveness").await?.expect(&[200])?;
    }
    Ok(())
}
