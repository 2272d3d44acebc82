//! Pools as operators see them: shares, the allocation file and its mistakes, log messages, a full queue, and metrics.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Api, Libra, State, Submit, libra, until, until_some};
use libra_tests::scene::{TIME_LIMIT, succeeded};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::server::StubSpark;
use serde_json::json;

use crate::support::{Admin, Client, assert_contains, one_node, run_ok, scrape, until_logged};

const FILE_KEY: &str = "spark.config.spark.scheduler.allocation.file";

/// Name, weight and minShare of all pools.
async fn pools(api: &Api) -> Result<Vec<String>> {
    let pools = api.pools().await?.pools.into_iter();
    Ok(pools
        .map(|pool| {
            format!(
                "{} {} {}",
                pool.name, pool.settings.weight, pool.settings.min_share
            )
        })
        .collect())
}

/// The only line of the log that contains `text`.
fn logged_once(libra: &Libra, text: &str) -> Result<String> {
    let log = libra.log()?;
    let lines: Vec<_> = log.lines().filter(|line| line.contains(text)).collect();
    ensure!(lines.len() == 1, "{text}: {lines:?}");
    Ok(lines[0].to_owned())
}

#[tokio::test]
async fn the_allocation_file_defines_only_the_initial_pools() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let write = |more: &str| {
        let alpha = "<pool name='alpha'><weight>2</weight><minShare>3</minShare></pool>";
        std::fs::write(&file, format!("<allocations>{alpha}{more}</allocations>"))
    };
    write("<pool name='beta'><minShare>9</minShare></pool>")?;
    let path = file.path().display().to_string();
    let (_spark, mut libra) = one_node(&[
        ("libra.session.mode", "ISOLATED"),
        ("libra.scheduler.slots", "5"),
        (FILE_KEY, &path),
    ])
    .await?;
    assert_eq!(
        pools(&libra.api).await?,
        ["alpha 2 3", "beta 1 9", "default 1 0"]
    );
    assert_contains(
        &logged_once(&libra, "add up to more than the slots")?,
        &[" WARN ", "total=12 slots=5"],
    );

    // The stub lacks the plug-in. The log says so once, not for each session.
    for session in ["a", "b", "c"] {
        run_ok(&libra.api, session, &Submit::sql("SELECT 1")).await?;
    }
    logged_once(&libra, "task-level pools are off")?;

    // A later file adds pools, but changes none.
    Client::new(&libra.api)
        .json(r#"PATCH pools/alpha {"weight": 7, "config": {"fs.s3a.secret.key": "hunter2"}}"#)
        .await?;
    libra.kill()?;
    assert!(!libra.log()?.contains("pools differ"));
    write(
        "<pool name='beta'><weight>4</weight></pool><pool name='gamma'><weight>5</weight></pool>",
    )?;
    libra.start().await?;
    // The node is ready before it has compared its pools with the file.
    until_logged(&libra, "pools differ").await?;
    assert_eq!(
        pools(&libra.api).await?,
        ["alpha 7 3", "beta 1 9", "default 1 0", "gamma 5 0"]
    );
    let differ = logged_once(&libra, "pools differ")?;
    assert_contains(&differ, &[" WARN ", "alpha", "beta"]);
    assert!(!differ.contains("gamma"), "{differ}");
    assert!(!differ.contains("hunter2"), "{differ}");
    Ok(())
}

#[tokio::test]
async fn startup_fails_if_the_allocation_file_is_invalid() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("fairscheduler.xml");
    std::fs::write(
        &file,
        "<allocations>\n<pool name='a'>\n<weight>2.0</weight></pool></allocations>",
    )?;
    let setting = format!("{FILE_KEY}={}", file.display());
    let said = libra(&["serve", "--set", &setting]).await?.expect(2)?.err;
    assert_contains(&said, &["fairscheduler.xml:3: ", "Hadoop YARN"]);
    assert_eq!(said.lines().count(), 1, "one message: {said}");
    Ok(())
}

#[tokio::test]
async fn each_pool_has_its_own_metrics_and_queue_limit() -> Result<()> {
    let (_spark, libra) = one_node(&[
        ("libra.scheduler.slots", "2"),
        ("libra.scheduler.max-queued", "3"),
    ])
    .await?;
    let api = &libra.api;
    let in_pool = |sql: &str| Submit::sql(sql).pool("interactive");
    run_ok(api, "default", &in_pool("SELECT 1")).await?;
    let bad = in_pool("/* stub: error=DIVIDE_BY_ZERO */ SELECT 1");
    assert_eq!(
        api.run("default", &bad, TIME_LIMIT).await?.state,
        State::Failed
    );
    for _ in 0..3 {
        api.submit("default", &in_pool("/* stub: hang */ SELECT 1"))
            .await?;
    }
    let last = api.submit("default", &in_pool("SELECT 2")).await?;
    api.cancel("default", &last.job_id).await?;
    let wanted = [
        r#"libra_pool_submitted_total{pool="interactive"} 6"#,
        r#"libra_pool_started_total{pool="interactive"} 4"#,
        r#"libra_pool_ended_total{pool="interactive",state="succeeded"} 1"#,
        r#"libra_pool_ended_total{pool="interactive",state="failed"} 1"#,
        r#"libra_pool_ended_total{pool="interactive",state="cancelled"} 1"#,
        r#"libra_pool_queue_time_seconds_count{pool="interactive"} 4"#,
        r#"libra_pool_running{pool="interactive"} 2"#,
        r#"libra_pool_queued{pool="interactive"} 1"#,
        // Two slots for four pools with minShare 1, 2, 2 and 4. All are below minShare, so the first two names get a
        // slot.
        r#"libra_pool_share{pool="interactive"} 0"#,
        r#"libra_pool_share{pool="default"} 1"#,
        r#"libra_pool_share{pool="high-priority"} 1"#,
    ];
    for line in wanted {
        until_exported(api, line, true).await?;
    }

    // A full queue does not close other pools.
    for status in [202, 202, 429] {
        api.try_submit("default", &in_pool("SELECT 3"), 0)
            .await?
            .expect(&[status])?;
    }
    api.submit("default", &Submit::sql("SELECT 4")).await?;
    Ok(())
}

async fn until_exported(api: &Api, text: &str, is_there: bool) -> Result<()> {
    until(text, TIME_LIMIT, || async {
        Ok(scrape(api).await?.contains(text) == is_there)
    })
    .await
}

#[tokio::test]
async fn a_deleted_pool_leaves_no_metrics() -> Result<()> {
    let (_spark, libra) = one_node(&[]).await?;
    let api = &libra.api;
    let counted = |pool| format!("libra_pool_run_time_seconds_count{{pool=\"{pool}\"}} 1");
    for pool in ["kept", "deleted"] {
        Admin::of(&libra)
            .script(&format!("$ pools set {pool}"))
            .await?;
        api.run("default", &Submit::sql("SELECT 1").pool(pool), TIME_LIMIT)
            .await?;
        until_exported(api, &counted(pool), true).await?;
    }
    until("the pool to be deleted", TIME_LIMIT, || async {
        Ok(Client::new(api).status("DELETE pools/deleted").await? == 204)
    })
    .await?;
    until_exported(api, "\"deleted\"", false).await?;
    until_exported(api, &counted("kept"), true).await
}

#[tokio::test]
async fn a_truncated_result_frees_its_slot() -> Result<()> {
    let (_spark, libra) = one_node(&[("libra.scheduler.slots", "1")]).await?;
    let submit = Submit {
        max_rows: Some(10),
        ..Submit::sql("/* stub: rows=100 batch_rows=50 */ SELECT 1")
    };
    for _ in 0..2 {
        run_ok(&libra.api, "default", &submit).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_statement_that_runs_too_long_is_stopped_in_spark() -> Result<()> {
    let (_spark, libra) = one_node(&[]).await?;
    let api = &libra.api;
    let hang = |pool: &str| Submit::sql("/* stub: hang */ SELECT 1").pool(pool);
    let other = api.submit("default", &hang("default")).await?.job_id;
    let running = api.submit("default", &hang("interactive")).await?.job_id;
    until("the statement to run", TIME_LIMIT, || async {
        Ok(api.statement(&running).await?.state == State::Running)
    })
    .await?;
    // The limit counts for statements that are running already.
    Client::new(api)
        .json(r#"PATCH pools/interactive {"maxRunSeconds": 1}"#)
        .await?;
    let ended = api.ended(&running, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Failed);
    assert_eq!(ended.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
    let message = ended.error.context("no error")?.message;
    assert_contains(&message, &["`interactive`", "maxRunSeconds is 1"]);
    assert_eq!(api.statement(&other).await?.state, State::Running);

    Client::new(api)
        .json(r#"PATCH pools/default {"maxRunning": 1, "maxQueueSeconds": 1}"#)
        .await?;
    let queued = api.submit("default", &hang("default")).await?.job_id;
    let ended = api.ended(&queued, TIME_LIMIT).await?;
    assert_eq!(ended.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
    let message = ended.error.context("no error")?.message;
    assert_contains(&message, &["has not run", "maxQueueSeconds is 1"]);
    assert_eq!(api.statement(&other).await?.state, State::Running);
    Ok(())
}

/// Fills the queues of the guide's pools, frees all ten slots, and checks who gets them.
async fn check_shares(api: &Api, shares: [usize; 3]) -> Result<()> {
    // Their weights are 3, 2 and 1, and their minShares 4, 2 and 1.
    const POOLS: [&str; 3] = ["high-priority", "interactive", "low-priority"];
    for pool in POOLS.repeat(10) {
        let submit = Submit::sql("/* stub: hang */ SELECT 1").pool(pool);
        api.submit("default", &submit).await?;
    }
    let all_slots = || {
        until_some("ten statements to run", TIME_LIMIT, || async {
            let running = api.statements("state=running").await?.statements;
            Ok((running.len() == 10).then_some(running))
        })
    };
    for statement in all_slots().await? {
        api.cancel("default", &statement.job_id).await?;
        api.ended(&statement.job_id, TIME_LIMIT).await?;
    }
    let running = all_slots().await?;
    let count = |pool| running.iter().filter(|it| it.pool == pool).count();
    assert_eq!(POOLS.map(count), shares);
    Ok(())
}

#[tokio::test]
async fn slots_are_divided_by_pool_weight_even_after_a_restart() -> Result<()> {
    let (_spark, mut libra) = one_node(&[("libra.scheduler.slots", "10")]).await?;
    check_shares(&libra.api, [5, 3, 2]).await?;
    libra.kill()?;
    libra.start().await?;
    check_shares(&libra.api, [5, 3, 2]).await?;
    Client::new(&libra.api)
        .json(r#"PATCH pools/low-priority {"weight": 9}"#)
        .await?;
    check_shares(&libra.api, [4, 2, 4]).await
}

#[tokio::test]
async fn a_statement_runs_while_pools_change_faster_than_spark_receives_them() -> Result<()> {
    let spark = StubSpark::start(Settings {
        operations: Some(json!({"next": 1, "operations": {}})),
        ..Settings::default()
    })
    .await?;
    // Libra pushes the pools with this call.
    spark.faults().add(Fault {
        delay_ms: 300,
        ..Fault::losing(Method::Config, Lose::Nothing, u32::MAX)
    });
    let libra = Libra::on(&spark.connection_string()).start().await?;
    let api = &libra.api;
    let mut statement = api.submit("default", &Submit::sql("SELECT 1")).await?;
    let mut weight = 1;
    while matches!(statement.state, State::Queued | State::Running) {
        weight = 3 - weight;
        let change = format!(r#"PATCH pools/default {{"weight": {weight}}}"#);
        Client::new(api).json(&change).await?;
        statement = api.statement(&statement.job_id).await?;
    }
    succeeded(&statement)
}

#[tokio::test]
async fn a_removed_built_in_pool_stays_removed_after_a_restart() -> Result<()> {
    let (_spark, mut libra) = one_node(&[]).await?;
    Admin::of(&libra)
        .run("pools remove interactive --yes")
        .await?
        .expect(0)?;
    let before = pools(&libra.api).await?;
    libra.kill()?;
    libra.start().await?;
    // Statements run only after the node has seeded its pools.
    run_ok(&libra.api, "default", &Submit::sql("SELECT 1")).await?;
    assert_eq!(pools(&libra.api).await?, before);
    Ok(())
}
