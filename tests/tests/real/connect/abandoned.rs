//! Clients that never close their sessions, and Libra's own keys outside the Thrift port.

use anyhow::Result;
use libra_tests::harness::{Libra, SharedSpark};

use crate::common::{TIME_LIMIT, output_of, python};

async fn run_script(function: &str) -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address).set("libra.session.mode", "ISOLATED");
    let libra = libra.start().await?;
    let mut script = python("LIBRA_TEST_CLIENTS", "connect/abandoned.py")?;
    script.args([function, libra.api.base()]);
    script.args([libra.connect(), libra.flight()].map(|port| format!("127.0.0.1:{port}")));
    output_of(script, 3 * TIME_LIMIT).await.map(drop)
}

#[tokio::test]
async fn real_an_idle_session_makes_room_and_resumes_with_its_settings() -> Result<()> {
    run_script("few_sessions").await
}

#[tokio::test]
async fn long_real_thirty_clients_that_never_close_their_sessions_all_connect() -> Result<()> {
    run_script("sessions").await
}

#[tokio::test]
async fn real_own_keys_are_refused_by_name_outside_the_thrift_port() -> Result<()> {
    run_script("keys").await
}
