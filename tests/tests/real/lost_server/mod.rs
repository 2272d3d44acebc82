//! Users go on working when their Spark server is killed: on another server, and on the same one after its restart.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join;
use libra_tests::harness::{GroupProcess, Libra, SparkServer, pyspark, until};
use serde_json::Value;

use crate::common::{admin, until_printed};

const TIME_LIMIT: Duration = Duration::from_secs(300);
const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/real/lost_server/notebook.py"
);

#[tokio::test]
async fn real_sessions_move_when_their_server_is_drained_or_killed() -> Result<()> {
    kill_servers(1, &[], "--short").await
}

#[tokio::test]
async fn long_real_sessions_survive_moves_and_restarts_of_the_only_server() -> Result<()> {
    kill_servers(2, &[Duration::ZERO, Duration::from_secs(210)], "--long").await
}

#[tokio::test]
async fn long_real_only_the_statement_that_exhausts_the_heap_does_not_run_again() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let spark = SparkServer::builder().with_plugin().cores(6);
    let mut spark = spark.start().await?;
    let node = Libra::on(&spark.address()).set("libra.scheduler.slots", 8);
    let node = node.start().await?;
    let mut command = pyspark()?;
    command.arg(SCRIPT.replace("notebook.py", "memory.py"));
    let connect = format!("127.0.0.1:{}", node.connect());
    command.args([node.api.base(), &connect, &spark.ui_url()]);
    command.arg(directory.path());
    let mut users = GroupProcess::start("users", command, &directory.path().join("log"))?;
    until_printed(&mut users, "ended", 1).await?;
    spark.restart().await?;
    let has_succeeded = users.ended(TIME_LIMIT).await?.success();
    ensure!(has_succeeded, "{}", users.printed()?);
    Ok(())
}

/// First drains the server that has the users' sessions, while they run statements. Then kills their server `moves` times
/// while another one is up. Then kills the only server, and starts it again after each of the `outages`.
#[expect(clippy::print_stdout, reason = "the users print how long they wait")]
async fn kill_servers(moves: usize, outages: &[Duration], form: &str) -> Result<()> {
    let losses = moves + outages.len();
    let directory = tempfile::tempdir()?;
    // The rows that clients upload are kept beside the tables.
    let tables = directory.path().join("tables").display().to_string();
    let spark = || {
        let spark = SparkServer::builder().with_plugin().runs_python();
        let spark = spark.conf("spark.sql.warehouse.dir", &tables);
        // Clients then reattach to their queries before the kill, as they do to all that take more than two minutes.
        let stream_time = "spark.connect.execute.reattachable.senderMaxStreamDuration";
        spark.conf(stream_time, "1s").start()
    };
    let (mut used, mut other) = try_join(spark(), spark()).await?;
    let node = Libra::on(&used.address())
        .set("libra.scheduler.slots", 5)
        .set("libra.scheduler.express-slots", 0);
    let node = node.start().await?;

    let mut command = pyspark()?;
    command.args([SCRIPT, node.api.base()]);
    command.args(
        [node.connect(), node.flight(), node.thrift(), node.livy()]
            .map(|port| format!("127.0.0.1:{port}")),
    );
    command
        .arg(directory.path())
        .arg(losses.to_string())
        .arg(form);
    let mut users = GroupProcess::start("users", command, &directory.path().join("log"))?;
    until_printed(&mut users, "busy", 1).await?;

    let drained = used.address();
    admin(&node, &format!("servers add {}", other.address()))
        .await?
        .expect(0)?;
    admin(&node, &format!("servers drain {drained}"))
        .await?
        .expect(0)?;
    until_printed(&mut users, "drained", 1).await?;
    admin(&node, "settings set scheduler.slots 20")
        .await?
        .expect(0)?;
    until_printed(&mut users, "ready", 1).await?;
    admin(&node, &format!("servers undrain {drained}"))
        .await?
        .expect(0)?;
    std::mem::swap(&mut used, &mut other);
    until_up(&node, &other.address()).await?;
    let killed = directory.path().join("killed");
    for loss in 1..=losses {
        until_printed(&mut users, "ready", loss).await?;
        used.kill()?;
        if loss <= moves {
            std::mem::swap(&mut used, &mut other);
        } else {
            tokio::time::sleep(outages[loss - moves - 1]).await;
            used.restart().await?;
        }
        std::fs::write(&killed, "")?;
        until_printed(&mut users, "right", loss).await?;
        if loss < moves {
            other.restart().await?;
            until_up(&node, &other.address()).await?;
        }
        std::fs::remove_file(&killed)?;
    }
    print!("{}", users.printed()?);
    Ok(())
}

async fn until_up(node: &Libra, address: &str) -> Result<()> {
    until("the other server to be known", TIME_LIMIT, || async {
        let health: Value = node.api.get("/actuator/health").await?.json(&[200, 503])?;
        Ok(health["components"]["spark"]["details"][address] == "UP")
    })
    .await
}
