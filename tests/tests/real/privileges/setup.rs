//! Bob reads all the time, while `libra admin apply` changes his groups, grants and policies.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use libra_tests::harness::{ADMIN_TOKEN, Api, Cluster, Submit, create_token, sleep_for, until};
use libra_tests::scene::{TIME_LIMIT, succeeded};
use libra_tests::setups::{admin, apply, kill_during_applies, opposite_setups};

use super::start_spark;

const PAY: &str = "SELECT word FROM hr.pay";
const VAULT: &str = "SELECT word FROM hr.vault";
/// One request with many plans. `SECRET` is the least word.
const SCRIPT: &str = "BEGIN DECLARE n INT DEFAULT 0; DECLARE seen STRING; WHILE n < 5 DO SET n = n + 1; \
    SET seen = least(seen, (SELECT min(word) FROM hr.pay)); END WHILE; SELECT seen; END";

/// The rows of a statement, or `denied`.
async fn outcome(api: &Api, job: &str) -> Result<String> {
    let ended = api.ended(job, TIME_LIMIT * 3).await?;
    if format!("{:?}", ended.error).contains("LIBRA_PERMISSION_DENIED") {
        return Ok("denied".to_owned());
    }
    succeeded(&ended)?;
    Ok(api.csv(job).await?.lines().skip(1).collect())
}

async fn run(api: &Api, sql: &str) -> Result<String> {
    outcome(api, &api.submit("default", &Submit::sql(sql)).await?.job_id).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_no_reader_sees_a_row_that_the_old_and_the_new_setup_hide() -> Result<()> {
    let spark = start_spark().await?;
    let cluster = Cluster::on(&spark.address()).with_logins();
    let mut cluster = cluster.set("libra.authorization", "on").start().await?;
    let (port, root) = (
        cluster.node(1)?.grpc(),
        cluster.api(1)?.with_token(ADMIN_TOKEN)?,
    );
    let token = create_token(cluster.node(1)?, ADMIN_TOKEN, "bob", None).await?;
    let readers: Vec<_> = cluster
        .apis()
        .iter()
        .map(|it| it.with_token(&token))
        .collect::<Result<_>>()?;
    let (bob, setups) = (&readers[0], opposite_setups(1_000));

    // The policies precede their tables.
    let warnings = apply(port, &setups[0]).await?.err;
    ensure!(warnings.contains("resolved"), "{warnings}");
    run(&root, "CREATE SCHEMA hr").await?;
    for table in ["vault", "pay"] {
        let rows = "SELECT * FROM VALUES 'one', 'two', 'SECRET' t(word)";
        run(
            &root,
            &format!("CREATE TABLE hr.{table} USING parquet AS {rows}"),
        )
        .await?;
    }
    until("the policy to be resolved", TIME_LIMIT, || async {
        let rows = run(bob, PAY).await?;
        assert!(rows == "one" || rows == "denied", "{rows}");
        Ok(rows == "one")
    })
    .await?;
    assert_eq!(run(bob, SCRIPT).await?, "one");
    for (wrong, part) in [
        (setups[1].replace("word =", "wort ="), "UNRESOLVED_COLUMN"),
        (
            "pools: {p: {config: {spark.sql.shuffle.partitions: many}}}".to_owned(),
            "many",
        ),
    ] {
        let error = admin(port, "apply -f FILE", &wrong).await?.expect(2)?.err;
        ensure!(error.contains(part), "{error}");
    }

    // This statement is accepted with the old groups, and runs with the new policies.
    admin(port, "pools pause default", "").await?.expect(0)?;
    let queued = bob.submit("default", &Submit::sql("TABLE hr.pay")).await?;
    apply(port, &opposite_setups(20_000)[1]).await?;
    admin(port, "pools resume default", "").await?.expect(0)?;
    assert_eq!(outcome(bob, &queued.job_id).await?, "two");
    assert_eq!(run(bob, VAULT).await?, "denied");

    let (seen, is_over) = (
        RefCell::new(BTreeMap::<String, u32>::new()),
        Cell::new(false),
    );
    let read = async |(api, sql)| {
        while !is_over.get() {
            // The reader's node may be dead.
            if let Ok(rows) = run(api, sql).await {
                *seen.borrow_mut().entry(rows).or_default() += 1;
            }
            sleep_for(Duration::from_millis(50)).await;
        }
    };
    let kill = async {
        let counts = kill_during_applies(&mut cluster, &setups, 5).await;
        is_over.set(true);
        counts
    };
    let (counts, _) = tokio::join!(
        kill,
        join_all(readers.iter().zip([PAY, VAULT, SCRIPT]).map(read))
    );
    let seen = seen.into_inner();
    println!(
        "kills that left the old and the new setup: {:?}; answers: {seen:?}",
        counts?
    );
    let is_allowed = |rows: &String| ["one", "two", "denied"].contains(&rows.as_str());
    ensure!(!seen.is_empty() && seen.keys().all(is_allowed), "{seen:?}");
    Ok(())
}
