//! Database tools: the calls of DBeaver through both JDBC drivers, and Superset's own classes.
//!
//! Needs `LIBRA_TEST_FLIGHT_JDBC`, the jar of the Flight SQL driver, and `LIBRA_TEST_SUPERSET`, a Python environment.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{
    Cluster, GroupProcess, Libra, Marker, Profile, SharedSpark, SparkServer, create_token, libra,
    until,
};

use super::TIME_LIMIT;
use super::clients::{Client, file, java, java_with, variable};
use crate::rights::{ADMIN_TOKEN, with_logins};

/// The columns that `cargo dev` gives this table.
const ROWS: &str = "SELECT id, concat('name-', id) AS name, CAST(id * 1.25 AS decimal(12, 2)) AS amount, \
    date_add(DATE'2025-01-01', CAST(id % 365 AS int)) AS day FROM range(1, 1001)";

#[tokio::test]
async fn long_real_database_tools_go_on_when_a_coordinator_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let cluster = Cluster::on(&spark.address)
        .profile(Profile::Patient)
        // A request waits only 2 s for a leader, and Superset does not repeat it. So elections keep their usual speed.
        .set("libra.cluster.heartbeat-ms", 100)
        .set("libra.cluster.election-ms", "[300, 600]")
        .set("libra.security.authentication", "token")
        .set("libra.bootstrap-token", ADMIN_TOKEN);
    let mut cluster = cluster.start().await?;
    let node = cluster.node(2)?;
    let token = create_token(node, ADMIN_TOKEN, "ann", None).await?;
    let schema = format!("tools_{}", Marker::new());
    let tables =
        format!("CREATE SCHEMA {schema}; CREATE TABLE {schema}.mydata USING parquet AS {ROWS}");
    let token_file = tempfile::NamedTempFile::new()?;
    std::fs::write(&token_file, &token)?;
    let path = token_file.path().display().to_string();
    let (url, words) = (node.api.base(), ["--token-file", &path, "-e", &tables]);
    let created = libra(&[&["sql", "--url", url], &words[..]].concat()).await?;
    ensure!(created.code == 0, "{created:?}");

    let mut superset = Command::new(variable("LIBRA_TEST_SUPERSET")?.join("bin/python"));
    superset.arg(file("superset.py")).arg(&token);
    for id in cluster.ids() {
        superset.arg(format!("127.0.0.1:{}", cluster.node(id)?.flight()));
    }
    let folder = tempfile::tempdir()?;
    let mut superset = GroupProcess::start("superset", superset, &folder.path().join("log"))?;
    let node = cluster.node(2)?;
    let dbeaver = |name: &str, mut command: Command, url: String| {
        command
            .arg(file("DBeaver.java"))
            .args([&url, &token, &schema]);
        Client::start(name, command)
    };
    let flight_jar = variable("LIBRA_TEST_FLIGHT_JDBC")?;
    let flight = format!(
        "jdbc:arrow-flight-sql://127.0.0.1:{}?useEncryption=false",
        node.flight()
    );
    let flight = dbeaver(
        "DBeaver with Flight SQL",
        java_with(flight_jar.as_os_str()),
        flight,
    )?;
    // The driver uses TLS, except for this name.
    let connect = format!("jdbc:sc://localhost:{}/;token={token}", node.connect());
    let connect = dbeaver("DBeaver with Spark Connect", java()?, connect)?;

    // Superset uses the first node that answers.
    until_rounds(&mut superset, 1).await?;
    cluster.kill9(1)?;
    let rounds = rounds(&superset)?;
    until_rounds(&mut superset, rounds + 2).await?;
    flight.succeeded().await?;
    connect.succeeded().await?;

    // DBeaver has cancelled its long queries. They must have ended in Spark too.
    superset.kill()?;
    let endpoint = format!("127.0.0.1:{}", cluster.node(2)?.grpc());
    let list = ["admin", "--endpoint", &endpoint, "--token-file", &path]
        .into_iter()
        .chain([
            "statements",
            "list",
            "--state",
            "running",
            "--output",
            "json",
        ]);
    let list: Vec<_> = list.collect();
    until("all statements to end", TIME_LIMIT, || async {
        let running = libra(&list).await?.json()?;
        Ok(running["statements"].as_array().is_some_and(Vec::is_empty))
    })
    .await
}

#[tokio::test]
async fn long_real_superset_acts_for_its_users_without_an_administrators_token() -> Result<()> {
    let spark = SparkServer::builder().with_plugin().start().await?;
    let node = with_logins(Libra::on(&spark.address()))
        .set("libra.rights", "on")
        .set("libra.security.proxies.superset.users", "alice,bob");
    let node = node.start().await?;
    let token_file = tempfile::NamedTempFile::new()?;
    std::fs::write(&token_file, ADMIN_TOKEN)?;
    let path = token_file.path().display().to_string();
    // Bob would get the rows if his query ran as the proxy.
    let setup = "CREATE TABLE pay USING parquet AS SELECT 7 AS amount; \
        GRANT SELECT ON pay TO alice; GRANT SELECT ON pay TO superset";
    libra(&[
        "sql",
        "--url",
        node.api.base(),
        "--token-file",
        &path,
        "-e",
        setup,
    ])
    .await?
    .expect(0)?;

    let token = create_token(&node, ADMIN_TOKEN, "superset", None).await?;
    let url = format!(
        "spark+libra://token:{token}@127.0.0.1:{}?tls=false",
        node.flight()
    );
    let mut superset = Command::new(variable("LIBRA_TEST_SUPERSET")?.join("bin/python"));
    superset.arg(file("superset_proxy.py")).arg(url);
    let folder = tempfile::tempdir()?;
    let mut superset = GroupProcess::start("superset", superset, &folder.path().join("log"))?;
    // Superset first installs itself.
    let ended = superset.ended(4 * TIME_LIMIT).await;
    ensure!(
        ended.is_ok_and(|it| it.success()),
        "{}",
        superset.printed()?
    );
    Ok(())
}

/// Number of rounds that Superset has finished.
fn rounds(superset: &GroupProcess) -> Result<usize> {
    Ok(superset.printed()?.matches("round: ").count())
}

async fn until_rounds(superset: &mut GroupProcess, wanted: usize) -> Result<()> {
    until("Superset to finish a round", TIME_LIMIT, || {
        let state = superset.exited().and_then(|ended| {
            ensure!(ended.is_none(), "Superset has failed");
            Ok(rounds(superset)? >= wanted)
        });
        async move { state }
    })
    .await
    .with_context(|| superset.printed().unwrap_or_default())
}
