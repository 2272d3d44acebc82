//! Rights on tables, checked inside a real Spark.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{
    Cluster, Libra, LibraBuilder, Profile, SharedSpark, SparkServer, Submit, Yarn, libra,
    run_users, tokens_of_users, until_some,
};
use libra_tests::scene::{TIME_LIMIT, repeats};

pub(crate) const ADMIN_TOKEN: &str = "a-token-of-the-operators-choice";

/// Runs a script of this folder on a Spark of its own, because the rights hold for the whole server.
async fn check(script: &str, arguments: &[&str]) -> Result<()> {
    let spark = start_spark().await?;
    run_with_rights(Libra::on(&spark.address()), script, arguments).await?;
    Ok(())
}

async fn start_spark() -> Result<SparkServer> {
    SparkServer::builder()
        .with_plugin()
        .runs_python()
        .start()
        .await
}

pub(crate) fn with_logins(node: LibraBuilder) -> LibraBuilder {
    node.set("libra.security.authentication", "token")
        .set("libra.security.roles.admin.users", "admins")
        .set("libra.bootstrap-token", ADMIN_TOKEN)
}

/// Returns the node, and the tokens of the script's users.
pub(crate) async fn run_with_rights(
    node: LibraBuilder,
    script: &str,
    arguments: &[&str],
) -> Result<(Libra, String)> {
    let node = with_logins(node).set("libra.rights", "on").start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users(script, &node, &[&[tokens.as_str()], arguments].concat()).await?;
    Ok((node, tokens))
}

/// Runs `libra admin`, and returns what it prints, on one line.
async fn admin(node: &Libra, line: &str) -> Result<String> {
    let token = tempfile::NamedTempFile::new()?;
    std::fs::write(&token, ADMIN_TOKEN)?;
    let (port, token) = (node.grpc(), token.path().display());
    let line = format!("admin --endpoint 127.0.0.1:{port} --token-file {token} {line}");
    let ended = libra(&line.split(' ').collect::<Vec<_>>()).await?;
    let said = format!("{} {}", ended.out, ended.err);
    Ok(said.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn real_drivers_and_agents_name_their_user_through_a_proxy() -> Result<()> {
    let node = with_logins(Libra::on(&SharedSpark::find()?.address))
        .set("libra.security.proxies.hue.users", "*");
    let node = node.start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users("real/rights/proxies.py", &node, &[&tokens]).await
}

#[tokio::test]
async fn real_each_kind_of_statement_needs_its_right() -> Result<()> {
    check("real/rights/kinds.py", &[]).await
}

#[tokio::test]
async fn real_a_reader_cannot_change_what_a_view_means() -> Result<()> {
    let spark = start_spark().await?;
    let node =
        Libra::on(&spark.address()).set("spark.config.spark.sql.columnNameOfCorruptRecord", "bad");
    run_with_rights(node, "real/rights/definitions.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn real_work_on_other_threads_belongs_to_its_user() -> Result<()> {
    // One thread in each of these pools, so that the users certainly share it.
    let mut spark = SparkServer::builder()
        .with_plugin()
        .runs_python()
        .conf("spark.sql.broadcastExchange.maxThreadThreshold", "1")
        .conf("spark.sql.subquery.maxThreadThreshold", "1")
        .start()
        .await?;
    let node = Libra::on(&spark.address());
    let (node, tokens) = run_with_rights(node, "real/rights/threads.py", &["turns"]).await?;
    spark.kill()?;
    run_users("real/rights/threads.py", &node, &[&tokens, "killed"]).await
}

#[tokio::test]
async fn long_real_paths_and_reuse_follow_hdfs() -> Result<()> {
    let hdfs = Yarn::start_only_hdfs().await?;
    let [files, web] = hdfs.hdfs_urls();
    let spark = SparkServer::builder()
        .with_plugin()
        .conf("spark.hadoop.fs.defaultFS", &files)
        .conf("spark.hadoop.dfs.replication", "1")
        .conf("spark.sql.warehouse.dir", &format!("{files}/warehouse"))
        // Spark only warns of an extension whose class is missing.
        .conf("spark.sql.extensions", "org.example.Shapes")
        .conf("spark.libra.reuseWithExtensions", "org.example.Shapes");
    let spark = spark.start().await?;
    run_with_rights(
        Libra::on(&spark.address()),
        "real/rights/on_hdfs.py",
        &[&web],
    )
    .await?;
    Ok(())
}

#[tokio::test]
async fn real_owners_change_and_each_right_has_its_reasons() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .runs_python()
        .token("sesame");
    // With these settings, a session keeps the tables that it has read.
    let spark = spark
        .conf("spark.libra.allWritersUsePlugin", "true")
        .conf("spark.sql.filesourceTableRelationCacheSize", "100");
    let spark = spark.start().await?;
    let node = Libra::on(&format!("{}/;token=sesame", spark.address()));
    let (node, tokens) =
        run_with_rights(node, "real/rights/owners.py", &["spark_catalog:parquet"]).await?;
    run_users(
        "real/rights/reasons.py",
        &node,
        &[&tokens, &spark.address()],
    )
    .await
}

#[tokio::test]
async fn real_rights_hold_through_all_ports_and_after_a_restore() -> Result<()> {
    let spark = start_spark().await?;
    let old = Libra::on(&spark.address());
    let (old, tokens) = run_with_rights(old, "real/rights/ports.py", &["5"]).await?;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("backup").display().to_string();
    let said = admin(&old, &format!("backup {file}")).await?;
    ensure!(said.contains("5 tokens"), "{said}");
    drop(old);

    let new = with_logins(Libra::on(&spark.address())).start().await?;
    // The bootstrap token counts a moment after the start.
    until_some("the restore", TIME_LIMIT, || async {
        let said = admin(&new, &format!("restore {file} --yes")).await?;
        println!("{said}");
        Ok(said.contains("Restored").then_some(()))
    })
    .await?;
    run_users("real/rights/restored.py", &new, &[&tokens]).await
}

#[tokio::test]
async fn real_ann_changes_her_team_and_leaves() -> Result<()> {
    let spark = start_spark().await?;
    let cluster = Cluster::on(&spark.address())
        .profile(Profile::Patient)
        .set("libra.security.authentication", "token")
        .set("libra.security.roles.admin.users", "admins")
        .set("libra.bootstrap-token", ADMIN_TOKEN)
        .set("libra.rights", "on")
        .set("libra.scheduler.slots", 14)
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .start()
        .await?;
    let nodes = [cluster.node(1)?, cluster.node(2)?, cluster.node(3)?];
    let ports = nodes.map(|it| {
        (
            it.api.base(),
            it.connect(),
            it.flight(),
            it.thrift(),
            it.livy(),
        )
    });
    let tokens = tokens_of_users(nodes[0], ADMIN_TOKEN).await?;
    run_users(
        "real/rights/leaving.py",
        nodes[0],
        &[&tokens, &serde_json::to_string(&ports)?],
    )
    .await
}

#[tokio::test]
async fn long_real_rights_hold_for_many_revocations_and_reported_statements() -> Result<()> {
    let repeats = repeats(20)?.to_string();
    check("real/rights/ports.py", &[&repeats]).await
}

#[tokio::test]
async fn long_real_rights_hold_in_exclusive_servers() -> Result<()> {
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let node = Libra::on("sc://127.0.0.1:1")
        .set("libra.session.mode", "ISOLATED")
        .set("spark.launch.master", "local[2]")
        .set("spark.launch.spark-home", home)
        .env("SPARK_LOCAL_IP", "127.0.0.1");
    run_with_rights(node, "real/rights/exclusive_server.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn long_real_each_user_has_a_server_and_reaches_no_other() -> Result<()> {
    let node = with_logins(Libra::on("sc://127.0.0.1:1"))
        .set("spark.server-groups.default.sharing", "server-per-user")
        .set("spark.server-groups.default.max", 2)
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .env("SPARK_LOCAL_IP", "127.0.0.1")
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users("real/rights/server_per_user.py", &node, &[&tokens]).await
}

#[tokio::test]
async fn long_real_a_plug_in_for_another_spark_is_named_with_its_cure() -> Result<()> {
    const WHY: &str = "Libra's plug-in was built for Spark ";
    let home = std::env::var("LIBRA_TEST_SPARK_4_1").context("run `tests/run slow`")?;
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
    let queued: libra_tests::harness::Statement = node.api.send(keyed).await?.json(&[202])?;
    let waits_for = queued.waiting_for.and_then(|it| it.message);
    ensure!(waits_for.is_some_and(|it| it.contains(WHY)));
    let said = admin(&node, "doctor").await?;
    println!("{said}");
    ensure!(said.contains(WHY) && said.contains("build.sh"), "{said}");
    Ok(())
}
