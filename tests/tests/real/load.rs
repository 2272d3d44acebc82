//! `libra load`. The scripts have the cases of users. The plug-in's `UploadedFilesTest` and `SheetRowsTest` have those
//! of the formats.

use anyhow::{Result, ensure};
use libra_tests::harness::{
    ADMIN_TOKEN, BorrowedSpark, Cluster, Libra, SharedSpark, SparkServer, Submit, run_users,
    tokens_of_users, until,
};
use libra_tests::scene::session_owned_by;
use reqwest::Method;
use serde_json::json;

use crate::common::{TIME_LIMIT, finish, run_in};

async fn run_cases(spark: &str, options: &[&str]) -> Result<()> {
    let node = Libra::on(spark)
        .with_logins()
        .set("libra.authorization", "on")
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let data = node.data_dir().display().to_string();
    run_users("real/load.py", &node, &[&tokens, &data]).await?;
    run_users(
        "real/spreadsheets.py",
        &node,
        &[&[tokens.as_str()], options].concat(),
    )
    .await
}

#[tokio::test]
async fn real_a_load_needs_only_the_privileges_on_its_table() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    run_cases(&spark.address, &[]).await
}

#[tokio::test]
async fn long_real_loads_work_with_separate_executors_and_with_libreoffice() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .with_two_executors()
        .start()
        .await?;
    run_cases(&spark.address(), &["--long"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_load_writes_once_when_its_node_dies_in_the_middle_of_the_file() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut cluster = Cluster::on(&spark.address).isolated(40).start().await?;
    let victim = cluster.others(cluster.leader().await?)[0];
    cluster.kill9(victim)?;
    cluster
        .node_mut(victim)?
        .set_env("FAILPOINTS", Some("sending-file=return(kill)"));
    cluster.restart(victim).await?;
    let session = session_owned_by(&cluster, victim).await?;
    let (doomed, api) = (
        cluster.api(victim)?,
        cluster.api(cluster.others(victim)[0])?,
    );
    let lines: Vec<_> = (0..3_000).map(|id| format!("{id},{:x<1000}", "")).collect();
    let put = doomed
        .request(Method::PUT, "files/staged~a.csv")
        .body(format!("id,text\n{}", lines.join("\n")));
    doomed.send(put).await?.expect(&[200])?;

    run_in(
        api,
        &session,
        "CREATE TABLE loaded_once (id INT, text STRING) USING parquet",
    )
    .await?;
    let load = "INSERT INTO loaded_once BY NAME SELECT * FROM uploaded_file('staged~a.csv')";
    let job = api.submit(&session, &Submit::sql(load)).await?.job_id;
    until("another owner", TIME_LIMIT, || async {
        Ok(api
            .statement(&job)
            .await
            .is_ok_and(|it| it.owner_node_id != victim))
    })
    .await?;
    finish(api, &job).await?;
    let found = run_in(
        api,
        &session,
        "SELECT count(*), count(DISTINCT id) FROM loaded_once",
    )
    .await?;
    ensure!(json!(found.rows()) == json!([[3_000, 3_000]]), "{found:?}");
    run_in(api, &session, "DROP TABLE loaded_once")
        .await
        .map(drop)
}
