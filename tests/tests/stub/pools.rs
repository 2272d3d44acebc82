//! Pools as operators see them: the allocation file and its mistakes, log messages, a full queue, and metrics.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Api, Libra, LibraBuilder, State, Submit, until, until_some};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use reqwest::Method;
use serde_json::json;
use tempfile::TempDir;

fn with_pools(libra: LibraBuilder, file: &Path) -> LibraBuilder {
    libra.set(
        "spark.config.spark.scheduler.allocation.file",
        file.display(),
    )
}

/// Name, weight and minShare of all pools.
async fn pools(api: &Api) -> Result<Vec<(String, u32, u32)>> {
    let pools = api.pools().await?.pools.into_iter();
    Ok(pools
        .map(|pool| (pool.name, pool.settings.weight, pool.settings.min_share))
        .collect())
}

/// Log lines that contain `text`.
fn log_lines(libra: &Libra, text: &str) -> Result<Vec<String>> {
    let log = libra.log()?;
    let lines = log.lines().filter(|line| line.contains(text));
    Ok(lines.map(str::to_owned).collect())
}

fn pool(name: &str, weight: u32, min_share: u32) -> (String, u32, u32) {
    (name.to_owned(), weight, min_share)
}

const ALLOCATION_FILE: &str = "<allocations>
  <pool name='alpha'><weight>2</weight><minShare>3</minShare></pool>
  <pool name='beta'><minShare>9</minShare></pool>
</allocations>";

/// Starts a coordinator with five slots and [`ALLOCATION_FILE`]. Returns it with the folder of the file.
async fn start_with_allocation_file(spark: &StubSpark) -> Result<(Libra, TempDir)> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("fairscheduler.xml");
    std::fs::write(&file, ALLOCATION_FILE)?;
    let libra = Libra::on(&spark.connection_string())
        .set("libra.session.mode", "ISOLATED")
        .set("libra.scheduler.slots", 5);
    Ok((with_pools(libra, &file).start().await?, folder))
}

#[tokio::test]
async fn the_file_makes_pools_and_what_may_surprise_is_said_once() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let (libra, _folder) = start_with_allocation_file(&spark).await?;
    let wanted = [
        pool("alpha", 2, 3),
        pool("beta", 1, 9),
        pool("default", 1, 0),
    ];
    assert_eq!(pools(&libra.api).await?, wanted);
    let too_much = log_lines(&libra, "add up to more than the slots")?;
    assert_eq!(too_much.len(), 1, "{too_much:?}");
    assert!(too_much[0].contains(" WARN "), "{too_much:?}");
    assert!(too_much[0].contains("total=12 slots=5"), "{too_much:?}");
    // The stub lacks the pool interceptor. The log says so once, not for each session.
    for session in ["a", "b", "c"] {
        let ended = libra
            .api
            .run(session, &Submit::sql("SELECT 1"), TIME_LIMIT)
            .await?;
        assert_eq!(ended.state, State::Succeeded, "{:?}", ended.error);
    }
    assert_eq!(log_lines(&libra, "task-level pools are off")?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_later_file_adds_pools_and_says_once_what_differs() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let (mut libra, folder) = start_with_allocation_file(&spark).await?;
    let body = json!({"weight": 7, "minShare": 3, "schedulingMode": "FIFO"});
    let put = libra.api.request(Method::PUT, "pools/alpha").json(&body);
    libra.api.send(put).await?.expect(&[200])?;
    libra.kill()?;
    assert!(log_lines(&libra, "pools differ")?.is_empty());
    std::fs::write(
        folder.path().join("fairscheduler.xml"),
        "<allocations>
          <pool name='alpha'><weight>2</weight><minShare>3</minShare></pool>
          <pool name='beta'><weight>4</weight></pool>
          <pool name='gamma'><weight>5</weight></pool>
        </allocations>",
    )?;
    libra.start().await?;
    // The node is ready before it has compared its pools with the file.
    until("the log to say what differs", TIME_LIMIT, || async {
        Ok(!log_lines(&libra, "pools differ")?.is_empty())
    })
    .await?;
    let kept = [
        pool("alpha", 7, 3),
        pool("beta", 1, 9),
        pool("default", 1, 0),
    ];
    let wanted = [&kept[..], &[pool("gamma", 5, 0)]].concat();
    assert_eq!(pools(&libra.api).await?, wanted, "the cluster's pools hold");
    let differ = log_lines(&libra, "pools differ")?;
    assert_eq!(differ.len(), 1, "one line for all of them: {differ:?}");
    for word in [" WARN ", "alpha", "beta"] {
        assert!(differ[0].contains(word), "{word}: {differ:?}");
    }
    assert!(!differ[0].contains("gamma"), "{differ:?}");
    Ok(())
}

#[tokio::test]
async fn mistakes_in_the_file_stop_the_start_with_line_and_reason() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("fairscheduler.xml");
    let in_pool =
        |xml: &str| format!("<allocations>\n<pool name='a'>\n{xml}\n</pool></allocations>");
    let cases = [
        (in_pool("<weight>2.0</weight>"), 3, "Hadoop YARN"),
        (in_pool("<weight>0</weight>"), 3, "a whole number from 1"),
        (
            in_pool("<minShare>-1</minShare>"),
            3,
            "a whole number from 0",
        ),
        (
            "<allocations>\n<pool name='a'/>\n\n<pool name='a'/></allocations>".to_owned(),
            4,
            "pool `a` is given twice",
        ),
    ];
    for (xml, line, reason) in cases {
        std::fs::write(&file, &xml)?;
        let mut libra = with_pools(Libra::on("sc://127.0.0.1:1"), &file).prepare()?;
        libra.spawn()?;
        let status = until_some("libra to end", TIME_LIMIT, || {
            let exited = libra.exited();
            async { exited }
        })
        .await?;
        assert_eq!(status.code(), Some(2), "{xml}");
        let said = libra.log()?;
        let at = format!("fairscheduler.xml:{line}: ");
        ensure!(said.contains(&at) && said.contains(reason), "{xml}: {said}");
        assert_eq!(said.lines().count(), 1, "one message: {said}");
    }
    Ok(())
}

#[tokio::test]
async fn a_full_queue_is_429_with_its_limit_and_others_are_open() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string())
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.max-queued", 3)
        .start()
        .await?;
    let holds = Submit::sql("/* stub: hang */ SELECT 1").pool("interactive");
    let job = libra.api.submit("default", &holds).await?.job_id;
    until("the slot to be taken", TIME_LIMIT, || async {
        Ok(libra.api.statement(&job).await?.state == State::Running)
    })
    .await?;
    let queued = Submit::sql("SELECT 1").pool("interactive");
    for _ in 0..3 {
        let accepted = libra.api.submit("default", &queued).await?;
        assert_eq!(accepted.state, State::Queued);
    }
    let refused = libra.api.try_submit("default", &queued, 0).await?;
    let problem = refused.problem(429)?;
    assert_eq!(problem.code, "queue-full");
    let error = &problem.errors[0];
    assert_eq!(error.field, "libra.scheduler.max-queued");
    let allowed = format!("{:?} {:?}", error.allowed, problem.detail);
    assert!(allowed.contains('3'), "the limit is named: {allowed}");
    assert!(refused.header("retry-after").is_some());
    let elsewhere = Submit::sql("SELECT 1").pool("low-priority");
    libra.api.submit("default", &elsewhere).await?;
    Ok(())
}

#[tokio::test]
async fn metrics_tell_of_each_pool() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string())
        .set("libra.scheduler.slots", 2)
        .start()
        .await?;
    let api = &libra.api;
    let in_pool = |sql: &str| Submit::sql(sql).pool("interactive");
    let good = api.run("default", &in_pool("SELECT 1"), TIME_LIMIT).await?;
    assert_eq!(good.state, State::Succeeded);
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
    let missing = |text: &str| -> Vec<&str> {
        let lines = wanted.iter().filter(|line| !text.contains(**line));
        lines.copied().collect()
    };
    let told = until("the metrics of the pool", TIME_LIMIT, || async {
        let text = api.get("/actuator/prometheus").await?.text();
        Ok(missing(&text).is_empty())
    })
    .await;
    let last = api.get("/actuator/prometheus").await?.text();
    told.with_context(|| format!("{:#?} of {last}", missing(&last)))
}

#[tokio::test]
async fn fifty_pools_made_used_and_deleted_leave_no_metrics() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string()).start().await?;
    let api = &libra.api;
    let body = json!({"weight": 1, "minShare": 0, "schedulingMode": "FAIR"});
    let name = |n: usize| format!("team-{n}");
    for n in 0..50 {
        let path = format!("pools/{}", name(n));
        let put = api.request(Method::PUT, &path).json(&body);
        api.send(put).await?.expect(&[201])?;
        let submit = Submit::sql("SELECT 1").pool(name(n));
        assert_eq!(
            api.run("default", &submit, TIME_LIMIT).await?.state,
            State::Succeeded
        );
    }
    // The metrics of the remaining pool stay when other pools are deleted.
    let kept = r#"libra_pool_submitted_total{pool="team-0"} 1"#;
    let metrics = || async { anyhow::Ok(api.get("/actuator/prometheus").await?.text()) };
    until("all pools to be counted", TIME_LIMIT, || async {
        let text = metrics().await?;
        let counted = (0..50).all(|n| {
            let pool = name(n);
            text.contains(&format!(
                "libra_pool_run_time_seconds_count{{pool=\"{pool}\"}} 1"
            ))
        });
        Ok(counted && text.contains(kept))
    })
    .await?;
    for n in 1..50 {
        let path = format!("pools/{}", name(n));
        api.send(api.request(Method::DELETE, &path))
            .await?
            .expect(&[204])?;
    }
    until(
        "the series of deleted pools to be gone",
        TIME_LIMIT,
        || async {
            let text = metrics().await?;
            Ok((1..50).all(|n| !text.contains(&format!("\"{}\"", name(n)))))
        },
    )
    .await?;
    assert!(metrics().await?.contains(kept));
    Ok(())
}

#[tokio::test]
async fn a_result_that_is_cut_frees_its_slot() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string())
        .set("libra.scheduler.slots", 1)
        .set("libra.results.max-rows", 10)
        .start()
        .await?;
    let submit = Submit::sql("/* stub: rows=100 batch_rows=50 */ SELECT 1");
    for _ in 0..2 {
        let ended = libra.api.run("default", &submit, TIME_LIMIT).await?;
        ensure!(ended.state == State::Succeeded, "{ended:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_statement_that_runs_too_long_is_stopped_in_spark() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&spark.connection_string()).start().await?;
    let api = &libra.api;
    let hang = |pool: &str| Submit::sql("/* stub: hang */ SELECT 1").pool(pool);
    let other = api.submit("default", &hang("default")).await?.job_id;
    let running = api.submit("default", &hang("interactive")).await?.job_id;
    until("the statement to run", TIME_LIMIT, || async {
        Ok(api.statement(&running).await?.state == State::Running)
    })
    .await?;
    // The limit counts for statements that are running already.
    let limit = json!({"maxRunSeconds": 1});
    let patch = api.request(Method::PATCH, "pools/interactive").json(&limit);
    api.send(patch).await?.expect(&[200])?;
    let ended = api.ended(&running, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Failed);
    assert_eq!(ended.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
    let message = ended.error.context("no error")?.message;
    for part in ["`interactive`", "maxRunSeconds is 1"] {
        ensure!(message.contains(part), "{message}");
    }
    assert_eq!(api.statement(&other).await?.state, State::Running);
    Ok(())
}
