//! Statements of Spark Connect clients in the history.

use anyhow::Result;
use libra_tests::harness::{Marker, State, Statement, until_some};
use serde_json::json;

use super::clients::Notebook;
use crate::common::{TIME_LIMIT, coordinator};

#[tokio::test]
async fn real_each_action_is_one_statement_in_the_history() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let mut notebook = Notebook::at(&libra, ";user_id=ann;x-libra-pool=interactive")?;
    let query = format!("SELECT {} AS number", Marker::new());
    let missing = "SELECT * FROM no_such_table";
    let frame = format!("frame = spark.sql('{query}')");
    notebook.run(&frame).await?;
    let begun = libra.api.statements("").await?.statements;
    assert!(begun.is_empty(), "nothing has run yet: {begun:?}");
    for _ in 0..2 {
        notebook.run("frame.collect()").await?;
    }
    let failing = format!("spark.sql('{missing}').collect()");
    notebook.error_of(&failing).await?;
    let count = "spark.range(10).filter('id > 3').count()";
    assert_eq!(notebook.run(count).await?, json!(6));

    let all = until_some("four ended statements", TIME_LIMIT, || async {
        let all = libra.api.statements("").await?.statements;
        let have_ended = all.iter().all(|it| it.state.has_ended());
        Ok((all.len() >= 4 && have_ended).then_some(all))
    })
    .await?;
    let seen = all.iter().rev().map(|it| (it.code.as_str(), it.state));
    assert_eq!(
        seen.collect::<Vec<_>>(),
        [
            (query.as_str(), State::Succeeded),
            (&query, State::Succeeded),
            (missing, State::Failed),
            ("Aggregate of Filter of Range", State::Succeeded),
        ]
    );
    assert_eq!(all[1].error_class(), Some("TABLE_OR_VIEW_NOT_FOUND"));
    let is_hers = |it: &Statement| {
        (it.source.as_ref(), it.pool.as_str(), it.user.as_str())
            == ("connect", "interactive", "ann")
    };
    assert!(all.iter().all(is_hers), "{all:?}");
    Ok(())
}

#[tokio::test]
async fn real_two_users_with_one_session_id_do_not_see_each_others_views() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let session = uuid::Uuid::new_v4().to_string();
    let open = |user: &str| Notebook::at(&libra, &format!(";user_id={user};session_id={session}"));
    let (mut ann, mut bob) = (open("ann")?, open("bob")?);
    let view = "spark.range(3).createOrReplaceTempView('mine')";
    ann.run(view).await?;
    let look = "(spark.session_id, spark.catalog.tableExists('mine'))";
    assert_eq!(ann.run(look).await?, json!([session, true]));
    assert_eq!(bob.run(look).await?, json!([session, false]));
    Ok(())
}

#[tokio::test]
async fn real_what_spark_writes_while_it_analyses_a_plan_is_in_the_history() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let mut notebook = Notebook::at(&libra, "")?;
    let table = format!("analysed_{}", Marker::new());
    let begin = format!(
        "
from pyspark.sql.connect.dataframe import DataFrame
from pyspark.sql.connect.plan import SQL
analysed = lambda text: DataFrame(SQL(text), spark)
spark.sql('CREATE TABLE {table} (id INT)')
"
    );
    notebook.run(&begin).await?;
    let script = format!("BEGIN INSERT INTO {table} VALUES (1); SELECT 2 AS two; END");
    let columns = notebook
        .run(&format!("analysed('{script}').columns"))
        .await?;
    assert_eq!(columns, json!(["two"]));
    let insert = format!("INSERT INTO {table} VALUES (2)");
    notebook
        .run(&format!("analysed('{insert}').describe().columns"))
        .await?;
    // This Spark refuses to write local files for its clients.
    let file = format!("/tmp/{table}.txt");
    let copy = format!("spark.copyFromLocalToFs('/etc/hostname', '{file}')");
    notebook.error_of(&copy).await?;
    for (text, state) in [
        (&script, State::Succeeded),
        (&insert, State::Succeeded),
        (&file, State::Failed),
    ] {
        let found = until_some("the statement to end", TIME_LIMIT, || async {
            let all = libra.api.statements("limit=100").await?.statements;
            let mut found = all.into_iter().filter(|it| it.code.contains(text.as_str()));
            Ok(found.next().filter(|it| it.state.has_ended()))
        })
        .await?;
        assert_eq!(found.state, state, "{found:?}");
    }
    let rows = notebook
        .run(&format!("spark.table('{table}').count()"))
        .await?;
    assert_eq!(rows, json!(2));
    Ok(())
}
