//! What users and operators see when a Spark server dies in a commit, and when the metastore dies.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, Cluster, Libra, Metastore, ProcessOptions, SparkServer, until};
use libra_tests::scene::NOWHERE;
use serde_json::json;

use super::{compile_file_system, on_file_system};
use crate::browser::browse;
use crate::common::{TIME_LIMIT, admin, begin, contains_all, finish, run, try_run};

const INCOMPLETE_COMMIT: &str = "LIBRA_TABLE_INCOMPLETE_COMMIT";

async fn metrics(api: &Api) -> Result<String> {
    Ok(api
        .get_as("/actuator/prometheus", "text/plain")
        .await?
        .text())
}

/// Creates the table `pay` in `directory`, and returns the job id of an OVERWRITE that has moved the old files aside.
async fn begin_slow_commit(api: &Api, directory: &Path) -> Result<String> {
    for sql in [
        "CREATE TABLE pay USING parquet AS SELECT id FROM range(0, 10, 1, 1)",
        "CREATE TABLE pay_too USING parquet AS SELECT 1L AS id",
        "CREATE VIEW pay_view AS SELECT * FROM pay",
        // Each of the new files takes a second to publish.
        "SET mapreduce.output.basename = slow",
        "SET spark.sql.files.maxRecordsPerFile = 1",
    ] {
        run(api, sql).await?;
    }
    let write = begin(
        api,
        "INSERT OVERWRITE pay SELECT id FROM range(0, 60, 1, 1)",
    )
    .await?;
    until("the first new file", TIME_LIMIT, || async {
        let mut files = std::fs::read_dir(directory)?.flatten();
        Ok(files.any(|it| it.file_name().to_string_lossy().starts_with("slow")))
    })
    .await?;
    Ok(write)
}

fn has_replaced_files(table: &Path) -> Result<bool> {
    let mut directories = std::fs::read_dir(table.join("_temporary"))?.flatten();
    let replaced = directories.find(|it| it.file_name().to_string_lossy().starts_with("replaced-"));
    let mut files = std::fs::read_dir(replaced.context("no replaced files")?.path())?.flatten();
    Ok(files.any(|it| std::fs::read(it.path()).is_ok_and(|bytes| bytes.starts_with(b"PAR1"))))
}

#[tokio::test]
async fn long_real_an_incomplete_commit_blocks_its_table_until_the_lock_is_released() -> Result<()>
{
    let (classes, mut metastore) = (compile_file_system()?, Metastore::start().await?);
    let start = || on_file_system(metastore.spark(SparkServer::builder()), &classes).start();
    let (mut dying, other) = tokio::try_join!(start(), start())?;
    let (dead, directory) = (
        dying.address(),
        Path::new(&metastore.warehouse()).join("pay"),
    );
    let node = Libra::on(&dead)
        .set("libra.tables.writers", "plugin")
        .start()
        .await?;
    let api = &node.api;
    let write = begin_slow_commit(api, &directory).await?;
    dying.kill()?;
    ensure!(has_replaced_files(&directory)?, "the old files are lost");
    admin(&node, &format!("servers add {}", other.address())).await?;
    let error = api
        .ended(&write, TIME_LIMIT)
        .await?
        .error
        .context("no error")?;
    contains_all(
        &error.message,
        &["spark_catalog.default.pay", "partly written", &dead],
    )?;

    queries_of_the_table_fail(api, &directory, &[INCOMPLETE_COMMIT, &dead, &write]).await?;
    let repair = begin(api, "INSERT OVERWRITE pay VALUES (7)").await?;
    until(
        "the lock to be stuck, with a waiter",
        TIME_LIMIT,
        || async {
            let text = metrics(api).await?;
            Ok(text.contains(r#"libra_table_locks{state="stuck"} 2"#)
                && text.contains(r#"libra_table_locks{state="waiting"} 1"#))
        },
    )
    .await?;
    let release = format!("locks release {dead}");
    contains_all(&admin(&node, "doctor").await?.out, &[&release, &write])?;
    contains_all(
        &admin(&node, "status").await?.out,
        &["1 of the running statements wait"],
    )?;
    contains_all(&admin(&node, "locks list").await?.out, &[&write, "AGE"])?;
    let remove = format!("servers remove {dead} --yes");
    contains_all(
        &admin(&node, &remove).await?.out,
        &["was removed", &release],
    )?;
    let error = try_run(api, "SELECT * FROM pay")
        .await?
        .error
        .context("no error")?
        .message;
    contains_all(&error, &[INCOMPLETE_COMMIT])?;

    let page = api.get_as("/servers", "text/html").await?.text();
    contains_all(&page, &["/locks/release", &write])?;
    let given = json!({ "nodes": [api.base()], "write": write });
    browse("console", "release_of_a_stuck_lock", given).await?;
    finish(api, &repair).await?;
    run(
        api,
        "SELECT assert_true(collect_list(id) = array(7)) FROM pay_view",
    )
    .await?;
    contains_all(
        &metrics(api).await?,
        &[r#"libra_table_locks{state="stuck"} 0"#],
    )?;

    doctor_names_a_dead_metastore(&node, &mut metastore).await
}

#[tokio::test]
async fn long_real_a_table_is_unlocked_when_its_launched_server_dies_in_a_commit() -> Result<()> {
    let (classes, metastore) = (compile_file_system()?, Metastore::start().await?);
    let conf = json!({
        "spark.driver.extraClassPath": classes.path(),
        "spark.hadoop.fs.file.impl": "SlowFileSystem",
    });
    let options = ProcessOptions {
        env: vec![("SPARK_LOCAL_IP".to_owned(), "127.0.0.1".to_owned())],
        ..ProcessOptions::default()
    };
    let cluster = metastore.configure_exclusive_servers(Cluster::on(NOWHERE).isolated(2));
    let cluster = cluster
        .set("spark.launch.config", conf)
        .process_options(1, options);
    let cluster = cluster.nodes(1).start().await?;
    let api = cluster.api(1)?;
    let process = run(api, "SELECT reflect('java.lang.ProcessHandle', 'current')")
        .await?
        .rows();
    let directory = Path::new(&metastore.warehouse()).join("pay");
    let committing = begin_slow_commit(api, &directory).await?;
    let repair = begin(api, "INSERT OVERWRITE pay VALUES (7)").await?;
    until(
        "the second write to wait for the table",
        TIME_LIMIT,
        || async {
            Ok(api
                .statement(&repair)
                .await?
                .waiting_for
                .is_some_and(|it| it.table.is_some()))
        },
    )
    .await?;
    let process = process[0][0].as_str().context("no process id")?;
    ensure!(
        std::process::Command::new("kill")
            .args(["-9", process])
            .status()?
            .success()
    );

    let error = api
        .ended(&committing, TIME_LIMIT)
        .await?
        .error
        .context("no error")?;
    contains_all(&error.message, &["partly written", "/pay/"])?;
    finish(api, &repair).await?;
    run(
        api,
        "SELECT assert_true(collect_list(id) = array(7)) FROM pay",
    )
    .await?;
    ensure!(api.statement(&repair).await?.attempts == 2);
    Ok(())
}

async fn queries_of_the_table_fail(api: &Api, directory: &Path, words: &[&str]) -> Result<()> {
    let directory = directory.display();
    for sql in [
        "SELECT count(*) FROM pay",
        "SELECT * FROM pay_view",
        "SELECT * FROM pay_too WHERE id IN (SELECT id FROM pay)",
        &format!("SELECT * FROM parquet.`{directory}`"),
        &format!("SELECT * FROM parquet.`{directory}/*.parquet`"),
        &format!("SELECT count(*) FROM csv.`{directory}`"),
        "INSERT INTO pay_too SELECT * FROM pay",
        "CREATE TABLE copied USING parquet AS SELECT * FROM pay",
        "CACHE TABLE pay",
    ] {
        let error = try_run(api, sql).await?.error.context("no error")?.message;
        contains_all(&error, words).context(sql.to_owned())?;
    }
    for sql in [
        "SELECT assert_true(count(*) = 1) FROM pay_too",
        "DESCRIBE TABLE pay",
        "CACHE LAZY TABLE joined AS SELECT * FROM pay JOIN pay_too USING (id)",
        "INSERT INTO pay_too VALUES (2)",
    ] {
        run(api, sql).await?;
    }
    Ok(())
}

async fn doctor_names_a_dead_metastore(node: &Libra, metastore: &mut Metastore) -> Result<()> {
    let is_named = || async {
        anyhow::Ok(
            admin(node, "doctor")
                .await?
                .out
                .contains("the metastore of"),
        )
    };
    ensure!(!is_named().await?);
    metastore.kill()?;
    until("doctor to name the metastore", TIME_LIMIT, is_named).await?;
    node.api.get("/actuator/health").await?.expect(&[503])?;
    contains_all(
        &metrics(&node.api).await?,
        &[r#"libra_health_up{component="metastore"} 0"#],
    )?;
    metastore.restart().await?;
    until("doctor to be content", TIME_LIMIT, || async {
        Ok(!is_named().await?)
    })
    .await
}
