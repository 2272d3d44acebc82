//! The commands of a rolling upgrade. The scenario `upgrade` runs them with a real older build.

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Submit, until};
use libra_tests::scene::{TIME_LIMIT, succeeded};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use serde_json::json;

use crate::support::{Admin, run_ok};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_previous_plugin_runs_statements_and_its_missing_features_are_named() -> Result<()> {
    let settings = Settings {
        has_previous_plugin: true,
        keeps_state: true,
        operations: Some(json!({"next": 1, "operations": {}})),
        ..Settings::default()
    };
    let stub = StubSpark::start(settings).await?;
    let node = Libra::on(&stub.connection_string()).start().await?;
    let job = run_ok(&node.api, "default", &Submit::sql("SELECT 1"))
        .await?
        .job_id;
    let log = node
        .api
        .get(&format!("/api/v1/statements/{job}/log"))
        .await?
        .text();
    ensure!(log.contains("which lacks statement logs"), "{log}");
    let said = Admin::of(&node).text("doctor").await?;
    ensure!(
        said.contains("previous Libra release, and lacks") && !said.contains("cannot use"),
        "{said}"
    );

    stub.configure(|it| it.has_previous_plugin = false);
    let said = Admin::of(&node).text("doctor").await?;
    ensure!(!said.contains("previous Libra release"), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_cannot_enforce_a_lock_runs_no_statement_under_it() -> Result<()> {
    const LOCKED: &str = "SELECT 2";
    let stub = StubSpark::start(Settings::default()).await?;
    let node = Libra::on(&stub.connection_string()).start().await?;
    let admin = Admin::of(&node);
    admin.run("pools set other --locked a").await?.expect(0)?;
    run_ok(&node.api, "default", &Submit::sql("SELECT 1")).await?;
    admin.run("pools set default --locked a").await?.expect(0)?;
    for (has_plugin, reason) in [
        (true, "lacks the Spark settings and locks of pools"),
        (false, "plug-in is not installed"),
    ] {
        stub.configure(|it| (it.plug_in, it.has_previous_plugin) = (has_plugin, has_plugin));
        let job = node
            .api
            .submit("default", &Submit::sql(LOCKED))
            .await?
            .job_id;
        let error = node.api.ended(&job, TIME_LIMIT).await?.error;
        ensure!(
            error.as_ref().is_some_and(|it| it.message.contains(reason)),
            "{error:?}"
        );
    }
    ensure!(stub.ledger(|it| it.count_of_code(LOCKED)) == 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undrain_with_wait_succeeds_only_after_the_warm_up() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let server = stub.connection_string();
    let node = Libra::on(&server).start().await?;
    let (admin, undrain) = (Admin::of(&node), format!("servers undrain {server} --wait"));
    admin
        .run(&format!("servers drain {server}"))
        .await?
        .expect(0)?;

    stub.configure(|it| it.is_spark_3 = true);
    let refused = admin.run(&undrain).await?.expect(1)?;
    ensure!(refused.err.contains("warm-up"), "{}", refused.err);
    ensure!(admin.text("servers list").await?.contains("draining"));

    stub.configure(|it| (it.is_spark_3, it.restart_ms) = (false, 1_000));
    stub.restart_driver();
    admin.run(&undrain).await?.expect(0)?;
    ensure!(stub.ledger(|it| it.count_of_code("SHOW SCHEMAS")) > 0);
    ensure!(!admin.text("servers list").await?.contains("draining"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_with_wait_ends_only_after_the_last_statement() -> Result<()> {
    // Longer than the command waits for an empty server.
    const SLOW: &str = "/* stub: delay_ms=9000 */ SELECT 1";
    let settings = Settings {
        keeps_state: true,
        ..Settings::default()
    };
    let old = StubSpark::start(settings.clone()).await?;
    let new = StubSpark::start(settings).await?;
    let node = Libra::on(&old.connection_string()).start().await?;
    run_ok(&node.api, "default", &Submit::sql("SELECT 1")).await?;
    let slow = node.api.submit("default", &Submit::sql(SLOW)).await?;
    until("Spark to have the statement", TIME_LIMIT, || async {
        Ok(old.ledger(|it| it.count_of_code(SLOW)) > 0)
    })
    .await?;
    for command in [
        format!("servers add {}", new.connection_string()),
        format!("servers drain {} --wait", old.connection_string()),
    ] {
        Admin::of(&node).run(&command).await?.expect(0)?;
    }
    succeeded(&node.api.statement(&slow.job_id).await?)
}
