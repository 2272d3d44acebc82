//! Everyday use of each client.

use anyhow::Result;
use libra_tests::harness::{Marker, State, run_users};

use super::clients::{file, java, program, pyspark};
use super::statement_with;
use crate::common::{TIME_LIMIT, coordinator, output_of};

async fn everyday(version: &str) -> Result<()> {
    let (_, libra) = coordinator().await?;
    let url = format!("sc://127.0.0.1:{}", libra.connect());
    let table = format!("everyday_{}", Marker::new());
    let mut script = pyspark(version, "everyday.py")?;
    script.args([&url, version, &table]);
    output_of(script, TIME_LIMIT).await.map(drop)
}

#[tokio::test]
async fn long_real_common_operations_work_with_pyspark_4_0() -> Result<()> {
    everyday("4.0").await
}

#[tokio::test]
async fn long_real_common_operations_work_with_pyspark_4_2() -> Result<()> {
    everyday("4.2").await
}

#[tokio::test]
async fn real_common_operations_work_with_pyspark_4_3() -> Result<()> {
    everyday("4.3").await
}

#[tokio::test]
async fn real_jdbc_and_adbc_get_rows_and_errors() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let address = format!(
        "sc://127.0.0.1:{}/;x-libra-pool=interactive",
        libra.connect()
    );
    let (by_jdbc, by_adbc) = (Marker::new(), Marker::new());
    let mut jdbc = java()?;
    jdbc.env("JDBC_URL", format!("jdbc:{address}"))
        .arg(file("../../../../deploy/examples/jdbc/Preview.java"))
        .args([&by_jdbc.relation(), "no_such_table"]);
    let mut adbc = program("python")?;
    adbc.arg(file("adbc.py"))
        .arg(&address)
        .arg(format!("SELECT id FROM {}", by_adbc.relation()));
    assert_eq!(
        output_of(adbc, TIME_LIMIT).await?,
        format!("[({by_adbc},)]\n")
    );
    let printed = output_of(jdbc, TIME_LIMIT).await?;
    // The example recognizes the missing table by its SQLSTATE.
    let expected = format!("id={by_jdbc}\nno_such_table does not exist\n");
    assert!(printed.contains(&expected), "{printed}");
    for marker in [by_jdbc, by_adbc] {
        let statement = statement_with(&libra.api, marker, |it| it.state.has_ended()).await?;
        assert_eq!(statement.state, State::Succeeded);
        assert_eq!(statement.pool, "interactive");
    }
    Ok(())
}

#[tokio::test]
async fn real_pyspark_actions_are_recorded_in_the_history() -> Result<()> {
    let (_, libra) = coordinator().await?;
    run_users("real/connect/history.py", &libra, &[]).await
}
