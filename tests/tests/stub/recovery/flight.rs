//! Clients of Arrow Flight SQL after a restart of Spark.

use anyhow::Result;
use arrow_flight::sql::client::FlightSqlServiceClient;
use libra_tests::stub::engine::Settings;
use tonic::transport::Endpoint;

use super::{run_count, sql, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_flight_query_after_a_restart_of_spark_runs_once() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 1).await?;
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", libra.flight()))?;
    let mut driver = FlightSqlServiceClient::new(endpoint.connect().await?);
    for _ in 0..2 {
        let query = sql("rows=3").code;
        driver.execute(query.clone(), None).await?;
        assert_eq!(run_count(&stub, &query), 1);
        stub.restart_driver();
    }
    Ok(())
}
