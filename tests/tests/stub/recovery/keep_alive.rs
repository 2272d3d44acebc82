//! Libra keeps an idle Spark session alive, however short Spark's own timeout is.

use std::time::Duration;

use anyhow::Result;
use libra_tests::stub::engine::Settings;

use super::{run_directive, sleep_for, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_session_outlives_sparks_own_timeout() -> Result<()> {
    let impatient = Settings {
        session_timeout_ms: 4_000,
        maintenance_interval_ms: 50,
        ..Settings::default()
    };
    let (_stub, libra) = start(impatient, 2).await?;
    let first = run_directive(&libra, "rows=3").await?;
    sleep_for(Duration::from_secs(5)).await;
    let second = run_directive(&libra, "rows=3").await?;
    assert_eq!(second.spark_session_id, first.spark_session_id);
    assert!(libra.api.session("default").await?.resets.is_empty());
    Ok(())
}
