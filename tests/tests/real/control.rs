//! What an operator refuses or cancels reaches the user on each port. `control.py` has the cases.

use anyhow::Result;
use libra_tests::harness::{ADMIN_TOKEN, Libra, SharedSpark, run_users, tokens_of_users};

#[tokio::test]
async fn real_each_port_tells_why_a_statement_was_refused_or_cancelled() -> Result<()> {
    let spark = SharedSpark::find()?;
    let node = Libra::on(&spark.address)
        .with_logins()
        .without_authorization()
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let [thrift, livy] = [node.thrift(), node.livy()].map(|port| format!("127.0.0.1:{port}"));
    run_users("real/control.py", &node, &[&tokens, &thrift, &livy]).await
}
