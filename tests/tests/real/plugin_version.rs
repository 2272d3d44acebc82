//! The plug-in of the newest Spark, installed in Spark 4.1.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Libra, SparkServer, Statement, Submit, until_some};
use libra_tests::scene::TIME_LIMIT;

use crate::privileges::admin;

#[tokio::test]
async fn long_real_a_version_mismatch_is_reported_with_its_fix() -> Result<()> {
    const WHY: &str = "Libra's plug-in was built for Spark ";
    let home = std::env::var("LIBRA_TEST_SPARK_4_1").context("LIBRA_TEST_SPARK_4_1 is not set")?;
    let spark = SparkServer::builder().with_plugin();
    let spark = spark.start_in(home.into()).await?;
    let node = Libra::on(&spark.address()).start().await?;
    let error = until_some("the session to say why", 3 * TIME_LIMIT, || async {
        Ok(node.api.session("default").await?.error)
    });
    let error = error.await?;
    ensure!(error.message.contains(WHY), "{error:?}");
    let select = Submit::sql("SELECT 1");
    let refusal = node.api.try_submit("default", &select, 0).await?;
    ensure!(refusal.problem(409)?.detail.contains(WHY), "{refusal:?}");
    // A request with a key may be a repetition, so it is accepted, and waits.
    let path = "sessions/default/statements?wait=0";
    let keyed = node.api.request(reqwest::Method::POST, path);
    let keyed = keyed.header("Idempotency-Key", "1").json(&select);
    let queued: Statement = node.api.send(keyed).await?.json(&[202])?;
    let waits_for = queued.waiting_for.and_then(|it| it.message);
    ensure!(waits_for.is_some_and(|it| it.contains(WHY)));
    let said = admin(&node, "doctor").await?;
    ensure!(said.contains(WHY) && said.contains("build.sh"), "{said}");
    Ok(())
}
