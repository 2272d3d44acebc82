//! What `libra admin doctor` says about settings, the audit log, and a Spark server that Libra cannot use.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Libra, Statement, Submit, libra, until, until_some};
use libra_tests::scene::{TIME_LIMIT, succeeded};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;

use crate::support::{Admin, Client, run_ok, scrape, until_logged};

/// What `doctor` prints, on one line.
async fn doctor(node: &Libra) -> Result<String> {
    Admin::of(node).text("doctor").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn config_drift_is_reported_only_for_keys_in_the_config_file() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    // The file sets one key to its default.
    let node = Libra::on(&stub.connection_string()).file("libra.history.days: 30");
    let mut node = node.start().await?;
    Admin::of(&node)
        .script(
            "$ settings set authorization on history.days 7
             $ pools set default --weight 7",
        )
        .await?;
    let said = doctor(&node).await?;
    ensure!(said.contains("settings set history.days 30;"), "{said}");
    ensure!(!said.contains("authorization off"), "{said}");

    node.stop().await?;
    node.start().await?;
    until_logged(&node, "settings set history.days 30").await?;
    node.stop().await?;
    let log = node.log()?;
    ensure!(
        !log.contains("authorization off") && !log.contains("pools differ"),
        "{log}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsupported_spark_version_is_reported_to_users() -> Result<()> {
    const WHY: &str = "it runs Spark 3.5.10, and Libra needs Spark 4.0 or later";
    let settings = Settings {
        is_spark_3: true,
        spark_version: "3.5.10".to_owned(),
        ..Settings::default()
    };
    let stub = StubSpark::start(settings).await?;
    let node = Libra::on(&stub.connection_string()).start().await?;
    let (api, select) = (&node.api, Submit::sql("SELECT 1"));
    let error = until_some("the session to say why", TIME_LIMIT, || async {
        Ok(api.session("default").await?.error)
    });
    let error = error.await?;
    ensure!(error.message.contains(WHY), "{error:?}");
    let refusal = api.try_submit("default", &select, 0).await?.problem(409)?;
    assert_eq!(refusal.code, "spark-unusable");
    ensure!(refusal.detail.contains(WHY), "{refusal:?}");
    // A request with a key may be a repetition, so it is accepted.
    let keyed = r#"POST sessions/default/statements?wait=0 idempotency-key:1 {"code": "SELECT 1"}"#;
    let queued: Statement = Client::new(api).send(keyed).await?.json(&[202])?;
    let waiting_for = queued.waiting_for.context("it waits for nothing")?;
    ensure!(waiting_for.message.is_some_and(|it| it.contains(WHY)));
    let said = doctor(&node).await?;
    ensure!(
        said.contains(WHY) && said.contains("upgrade this Spark"),
        "{said}"
    );

    stub.configure(|settings| settings.is_spark_3 = false);
    succeeded(&api.ended(&queued.job_id, TIME_LIMIT).await?)?;
    until("doctor to be content", TIME_LIMIT, || async {
        Ok(!doctor(&node).await?.contains("cannot use"))
    })
    .await?;

    // The server is replaced so fast that no probe finds its port closed.
    stub.configure(|settings| settings.is_spark_3 = true);
    Admin::of(&node).until_prints("doctor", WHY).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_unhealthy_if_its_audit_log_is_unwritable() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let temporary = tempfile::tempdir()?;
    let directory = temporary.path().join("logs");
    let file = directory.join("audit.log");
    let setting = format!("libra.audit.file={}", file.display());
    let refused = libra(&["serve", "--check", "--set", &setting])
        .await?
        .expect(2)?;
    ensure!(refused.err.contains("libra.audit.file"), "{refused:?}");
    let builder = || Libra::on(&stub.connection_string()).set("libra.audit.file", file.display());
    let refused = builder().start().await.err().context("it has started")?;
    ensure!(
        format!("{refused:#}").contains("libra.audit.file"),
        "{refused:#}"
    );

    std::fs::create_dir(&directory)?;
    let node = builder().start().await?;
    ensure!(!doctor(&node).await?.contains("audit"));
    std::fs::rename(&directory, temporary.path().join("moved"))?;
    let said = doctor(&node).await?;
    ensure!(said.contains("cannot write its audit log"), "{said}");
    node.api.get("/actuator/health").await?.expect(&[503])?;
    let metrics = scrape(&node.api).await?;
    ensure!(metrics.contains(r#"libra_health_up{component="audit"} 0"#));

    std::fs::create_dir(&directory)?;
    run_ok(&node.api, "default", &Submit::sql("SELECT 1")).await?;
    until("doctor to be content", TIME_LIMIT, || async {
        Ok(!doctor(&node).await?.contains("audit"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_reports_a_tls_mismatch_with_spark() -> Result<()> {
    for (parameters, code, words) in [
        ("token=t", 0, "sent without TLS"),
        ("token=t;use_ssl=false", 0, "is valid"),
        ("use_ssl=maybe", 2, "`true` or `false`"),
    ] {
        let remote = format!("spark.remote=sc://spark:15002/;{parameters}");
        let checked = libra(&["serve", "--check", "--set", &remote])
            .await?
            .expect(code)?;
        ensure!(checked.err.contains(words), "{checked:?}");
        ensure!(
            checked.err.contains("TLS") == words.contains("TLS"),
            "{checked:?}"
        );
    }
    let stub = StubSpark::start(Settings::default()).await?;
    let node = Libra::on(&format!(
        "{}/;token=t;use_ssl=true",
        stub.connection_string()
    ))
    .start()
    .await?;
    Admin::of(&node)
        .until_prints(
            "doctor",
            "Libra connects with TLS, but the port does not use TLS",
        )
        .await
}
