//! The limits that a pool sets for each statement, on every port.

use anyhow::{Context as _, Result, ensure};
use arrow_flight::sql::client::FlightSqlServiceClient;
use libra_tests::harness::{Api, Libra, Marker, SparkRest, State};
use tonic::transport::Endpoint;

use super::clients::Notebook;
use super::{FOR_EVER_MS, occupy_slot, statement_with};
use crate::common::{TIME_LIMIT, coordinator, put_pool, run, sql_of};

const POOL: &str = "limited";
/// The table of the test is larger.
const MAX_READ_BYTES: u64 = 1_000_000;

async fn over_rest(api: &Api, query: &str) -> Result<String> {
    let submit = sql_of("ben", query).pool(POOL);
    let ended = api.run("default", &submit, TIME_LIMIT).await?;
    let error = ended.error.context("the statement did not fail")?;
    Ok(format!("{} {}", error.error_class, error.message))
}

async fn over_connect(libra: &Libra, query: &str) -> Result<String> {
    let mut notebook = Notebook::at(libra, &format!(";user_id=ann;x-libra-pool={POOL}"))?;
    let cell = format!("spark.sql(\"{query}\").collect()");
    let error = notebook.error_of(&cell).await?;
    let class = error.class.context("the error has no class")?;
    Ok(format!("{class} {}", error.message))
}

async fn over_flight(libra: &Libra, query: &str) -> Result<String> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", libra.flight()))?;
    let mut driver = FlightSqlServiceClient::new(endpoint.connect().await?);
    driver.set_header("x-libra-pool", POOL);
    driver.set_header("x-libra-user", "ann");
    let result = driver.execute(query.to_owned(), None).await;
    let error = result.err().context("the query did not fail")?;
    Ok(error.to_string())
}

/// Runs a query that would never end on each port. Checks that each client gets the error, and that Spark stops.
async fn check_ports(
    spark: &SparkRest,
    libra: &Libra,
    limit: (&str, u64),
    query: impl Fn(Marker) -> String,
) -> Result<()> {
    let (name, value) = limit;
    put_pool(&libra.api, POOL, name, value).await?;

    let markers = [Marker::new(), Marker::new(), Marker::new()];
    let [rest, connect, flight] = markers.map(&query);
    let failures = tokio::try_join!(
        over_rest(&libra.api, &rest),
        over_connect(libra, &connect),
        over_flight(libra, &flight),
    )?;
    let failures: [String; 3] = failures.into();
    let ports = ["REST", "Spark Connect", "Flight SQL"];
    for (port, (marker, message)) in ports.iter().zip(markers.into_iter().zip(failures)) {
        for part in ["LIBRA_LIMIT_EXCEEDED", POOL, name, &value.to_string()] {
            ensure!(message.contains(part), "{port}: no {part}: {message}");
        }
        let statement = statement_with(&libra.api, marker, |it| it.state.has_ended()).await?;
        assert_eq!(statement.state, State::Failed);
        assert_eq!(statement.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
        spark.until_stopped(marker, TIME_LIMIT).await?;
    }
    Ok(())
}

#[tokio::test]
async fn long_real_a_statement_over_a_limit_fails_on_every_port() -> Result<()> {
    let (spark, libra) = coordinator().await?;
    let api = &libra.api;
    let of_another_pool = occupy_slot(api).await?;

    let limit = ("maxRunSeconds", 2);
    let sleep = |marker: Marker| marker.sleeping(FOR_EVER_MS);
    check_ports(&spark.rest, &libra, limit, sleep).await?;

    let table = format!("limits_{}", Marker::new());
    let create = format!("CREATE TABLE {table} USING parquet AS SELECT id FROM range(1000000)");
    run(api, &create).await?;
    // Spark reads the whole table, and then sleeps.
    let read_and_sleep = |marker: Marker| {
        format!(
            "SELECT n, reflect('java.lang.Thread', 'sleep', bigint({FOR_EVER_MS})) AS slept \
             FROM (SELECT sum(id) AS n FROM {table}) WHERE n != {marker}"
        )
    };
    let limit = ("maxReadBytes", MAX_READ_BYTES);
    check_ports(&spark.rest, &libra, limit, read_and_sleep).await?;

    assert_eq!(api.statement(&of_another_pool).await?.state, State::Running);
    api.cancel("default", &of_another_pool).await?;
    Ok(())
}
