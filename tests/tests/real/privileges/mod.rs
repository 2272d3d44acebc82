//! Privileges on tables, checked inside a real Spark. Authorization applies to a whole server, so the tests start their own.
//!
//! The scripts get the arguments that `libra_kit.users` describes.

mod binding;
mod data_science;
mod defaults;
mod python_workers;
mod setup;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{
    ADMIN_TOKEN, Cluster, Libra, LibraBuilder, Metastore, SharedSpark, SparkBuilder, SparkServer,
    Yarn, libra, run_users, tokens_of_users, until_some,
};
use libra_tests::rng::seed;
use libra_tests::scene::{NOWHERE, TIME_LIMIT};

use crate::compare::passes;

async fn start_spark() -> Result<SparkServer> {
    spark_with_shared_threads().start().await
}

fn spark_with_shared_threads() -> SparkBuilder {
    // One thread in each of these pools, so that the users certainly share it.
    SparkServer::builder()
        .with_plugin()
        .runs_python()
        .conf("spark.sql.broadcastExchange.maxThreadThreshold", "1")
        .conf("spark.sql.subquery.maxThreadThreshold", "1")
}

/// Lets a node start drivers on this machine. They end with the test.
pub(crate) fn with_local_drivers(node: LibraBuilder) -> Result<LibraBuilder> {
    let variable = |name: &'static str| std::env::var(name).context(name);
    Ok(node
        .set("spark.launch.spark-home", variable("SPARK_HOME")?)
        .set("spark.launch.jar", variable("LIBRA_TEST_PLUGIN")?)
        .env("SPARK_LOCAL_IP", "127.0.0.1")
        .env("SPARK_LIBRA_PARENT", &std::process::id().to_string()))
}

/// A node that has no Spark server but those that it launches.
pub(crate) fn launching_node() -> Result<LibraBuilder> {
    with_local_drivers(Libra::on(NOWHERE).set("spark.launch.master", "local[2]"))
}

/// Like [`launching_node`], for servers that create tables.
pub(crate) fn launching_node_on(metastore: &Metastore) -> Result<LibraBuilder> {
    Ok(launching_node()?
        .set("spark.catalog.metastore", metastore.uri())
        .set("spark.catalog.warehouse", metastore.warehouse()))
}

/// Like [`run_with_authorization`], but all users may use all tables.
pub(crate) async fn run_with_logins(
    node: LibraBuilder,
    script: &str,
    arguments: &[&str],
) -> Result<(Libra, String)> {
    run_with_authorization(node.without_authorization(), script, arguments).await
}

/// Starts a node with logins and runs a script. Returns the node, and the tokens of the script's users.
pub(crate) async fn run_with_authorization(
    node: LibraBuilder,
    script: &str,
    arguments: &[&str],
) -> Result<(Libra, String)> {
    let node = node.with_logins().start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    run_users(script, &node, &[&[tokens.as_str()], arguments].concat()).await?;
    Ok((node, tokens))
}

/// Runs `libra admin`, and returns what it prints, on one line.
pub(crate) async fn admin(node: &Libra, line: &str) -> Result<String> {
    let token = tempfile::NamedTempFile::new()?;
    std::fs::write(&token, ADMIN_TOKEN)?;
    let (port, token) = (node.grpc(), token.path().display());
    let line = format!("admin --endpoint 127.0.0.1:{port} --token-file {token} {line}");
    let ended = libra(&line.split(' ').collect::<Vec<_>>()).await?;
    let said = format!("{} {}", ended.out, ended.err);
    Ok(said.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn real_proxy_users_can_impersonate_from_sql_and_mcp_clients() -> Result<()> {
    let node =
        Libra::on(&SharedSpark::find()?.address).set("libra.security.proxy-users.hue.users", "*");
    run_with_logins(node, "real/privileges/proxy_users.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn real_privileges_are_enforced_on_every_port() -> Result<()> {
    // A second cluster restores the backup of the first one.
    let spark = spark_with_shared_threads()
        .for_many_clusters()
        .start()
        .await?;
    let address = spark.address();
    let node = || {
        Libra::on(&address)
            .set("spark.config.spark.sql.columnNameOfCorruptRecord", "bad")
            .set("spark.config.spark.sql.catalog.unused.sesame", "MARKED")
    };
    let (old, tokens) =
        run_with_authorization(node(), "real/privileges/ports.py", &["--short"]).await?;
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("backup").display().to_string();
    let said = admin(&old, &format!("backup {file}")).await?;
    ensure!(said.contains("5 tokens"), "{said}");
    drop(old);

    let new = node().with_logins().start().await?;
    // The bootstrap token counts a moment after the start.
    until_some("the restore", TIME_LIMIT, || async {
        let said = admin(&new, &format!("restore {file} --yes")).await?;
        Ok(said.contains("Restored").then_some(()))
    })
    .await?;
    run_users("real/privileges/restored.py", &new, &[&tokens]).await?;
    let mut errors = Vec::new();
    for (script, argument) in [
        ("definitions.py", "--short"),
        ("kinds.py", "--short"),
        ("owners.py", "spark_catalog:parquet"),
        ("reasons.py", "--short"),
        ("threads.py", "--short"),
    ] {
        let ended = run_users(
            &format!("real/privileges/{script}"),
            &new,
            &[&tokens, argument],
        )
        .await;
        errors.extend(ended.err().map(|error| format!("{script}: {error:#}")));
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

#[tokio::test]
async fn long_real_privileges_are_enforced_for_every_kind_of_statement() -> Result<()> {
    let spark = start_spark().await?;
    let node = Libra::on(&spark.address());
    let (node, tokens) =
        run_with_authorization(node, "real/privileges/ports.py", &["--long"]).await?;
    run_users("real/privileges/kinds.py", &node, &[&tokens, "--long"]).await
}

#[tokio::test]
async fn long_real_python_functions_get_only_visible_rows_and_survive_a_move() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let shared = directory.path().display().to_string();
    let start = || {
        SparkServer::builder()
            .with_plugin()
            .runs_python()
            .conf("spark.libra.python.sandbox", "true")
            .conf("spark.sql.warehouse.dir", &shared)
            .start()
    };
    let (first, second) = (start().await?, start().await?);
    let (first_address, second_address) = (first.address(), second.address());
    run_with_authorization(
        Libra::on(&first_address).set("libra.session.mode", "ISOLATED"),
        "real/privileges/python_functions.py",
        &[&first_address, &second_address],
    )
    .await?;
    Ok(())
}

#[tokio::test]
async fn long_real_authorization_denies_nothing_in_the_pyspark_test_suite() -> Result<()> {
    let spark = start_spark().await?;
    let node = Libra::on(&spark.address());
    run_with_authorization(node, "real/privileges/pyspark_suite.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn long_real_a_user_without_code_trains_saves_and_loads_every_kind_of_model() -> Result<()> {
    let spark = start_spark().await?;
    let node = Libra::on(&spark.address());
    run_with_authorization(node, "real/privileges/models.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn long_real_homes_are_private_and_a_managed_checkpoint_outlasts_its_server() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let data = directory.path().display();
    let catalog = format!("jdbc:derby:{data}/catalog;create=true");
    for run in ["1", "2"] {
        let mut spark = SparkServer::builder()
            .with_plugin()
            .conf("spark.libra.homeDirectory", &format!("{data}/homes"))
            .conf("spark.sql.warehouse.dir", &format!("{data}/tables"))
            .conf("spark.sql.catalogImplementation", "hive")
            .conf("spark.hadoop.javax.jdo.option.ConnectionURL", &catalog)
            .conf(
                "spark.sql.artifact.copyFromLocalToFs.allowDestLocal",
                "true",
            )
            .start()
            .await?;
        let node = Libra::on(&spark.address());
        run_with_authorization(node, "real/privileges/homes.py", &[run]).await?;
        spark.kill()?;
    }
    Ok(())
}

#[tokio::test]
async fn long_real_background_threads_run_as_the_user_who_started_them() -> Result<()> {
    let mut spark = start_spark().await?;
    let node = Libra::on(&spark.address());
    let (node, tokens) =
        run_with_authorization(node, "real/privileges/threads.py", &["--long"]).await?;
    spark.kill()?;
    run_users("real/privileges/threads.py", &node, &[&tokens, "killed"]).await
}

#[tokio::test]
async fn long_real_path_privileges_and_the_result_cache_work_on_hdfs() -> Result<()> {
    let hdfs = Yarn::start_only_hdfs().await?;
    let [files, web] = hdfs.hdfs_urls();
    let spark = SparkServer::builder()
        .with_plugin()
        .conf("spark.hadoop.fs.defaultFS", &files)
        .conf("spark.hadoop.dfs.replication", "1")
        .conf("spark.sql.warehouse.dir", &format!("{files}/warehouse"))
        // Spark only warns of an extension whose class is missing.
        .conf("spark.sql.extensions", "org.example.Shapes")
        .conf(
            "spark.libra.resultCache.trustedExtensions",
            "org.example.Shapes",
        );
    let spark = spark.start().await?;
    run_with_authorization(
        Libra::on(&spark.address()),
        "real/privileges/on_hdfs.py",
        &[&web],
    )
    .await?;
    Ok(())
}

#[tokio::test]
async fn long_real_reported_privileges_match_the_enforced_privileges() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .runs_python()
        .token("sesame");
    // With these settings, a session keeps the tables that it has read.
    let spark = spark.conf("spark.sql.filesourceTableRelationCacheSize", "100");
    let spark = spark.start().await?;
    let node = Libra::on(&format!("{}/;token=sesame", spark.address()))
        .set("libra.tables.writers", "plugin");
    let (node, tokens) = run_with_authorization(
        node,
        "real/privileges/owners.py",
        &["spark_catalog:parquet"],
    )
    .await?;
    run_users(
        "real/privileges/reasons.py",
        &node,
        &[&tokens, &spark.address(), "--long"],
    )
    .await
}

#[tokio::test]
async fn long_real_changes_to_a_user_apply_to_open_connections() -> Result<()> {
    let spark = start_spark().await?;
    let cluster = Cluster::on(&spark.address())
        .with_logins()
        .set("libra.authorization", "on")
        .set("libra.scheduler.slots", 14)
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .set("spark.launch.jar", std::env::var("LIBRA_TEST_PLUGIN")?)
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
        "real/privileges/leaving.py",
        nodes[0],
        &[&tokens, &serde_json::to_string(&ports)?],
    )
    .await
}

#[tokio::test]
async fn long_real_two_streaming_queries_never_share_a_checkpoint() -> Result<()> {
    let spark = start_spark().await?;
    let cluster = Cluster::on(&spark.address())
        .with_logins()
        .set("libra.authorization", "on")
        .set("libra.session.timeout-minutes", "0.25")
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.orphan-timeout-minutes", "0.5")
        .set("spark.launch.spark-home", std::env::var("SPARK_HOME")?)
        .set("spark.launch.jar", std::env::var("LIBRA_TEST_PLUGIN")?)
        .start()
        .await?;
    let (node, pid) = (cluster.node(1)?, spark.pid().context("no pid")?.to_string());
    let urls = [node, cluster.node(2)?, cluster.node(3)?]
        .map(|it| it.api.base())
        .join(",");
    let tokens = tokens_of_users(node, ADMIN_TOKEN).await?;
    run_users(
        "real/privileges/streams.py",
        node,
        &[&tokens, &urls, &spark.address(), &pid],
    )
    .await
}

#[tokio::test]
async fn long_real_privileges_hold_in_exclusive_servers() -> Result<()> {
    let metastore = Metastore::start().await?;
    let node = launching_node_on(&metastore)?.set("libra.session.mode", "ISOLATED");
    run_with_authorization(node, "real/privileges/exclusive_server.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn long_real_each_user_can_reach_only_their_own_server() -> Result<()> {
    let node = launching_node()?
        .set("spark.server-groups.default.sharing", "server-per-user")
        .set("spark.server-groups.default.max", 2);
    run_with_logins(node, "real/privileges/server_per_user.py", &[]).await?;
    Ok(())
}

#[tokio::test]
async fn long_real_policies_are_enforced_on_file_based_tables() -> Result<()> {
    passes("policies --only cases,generator", seed()).await
}

#[tokio::test]
async fn long_real_filtered_rows_leak_if_the_security_barrier_is_disabled() -> Result<()> {
    passes("policies --without-barrier", seed()).await
}

#[tokio::test]
async fn long_real_hidden_rows_leak_if_the_barrier_of_views_is_disabled() -> Result<()> {
    passes("policies --without-view-barrier", seed()).await
}
