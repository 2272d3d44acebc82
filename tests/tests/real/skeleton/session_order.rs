//! A statement means what its sender meant: it has the schema and the views that were set before it.

use anyhow::Result;
use libra_tests::harness::{Api, Libra, Marker, SessionState, SharedSpark, State, Submit, until};
use libra_tests::scene::TIME_LIMIT;

use crate::common::{admin, begin, coordinator, finish, run, run_in};

/// Creates a schema with the empty table `t`, and returns its name.
async fn schema_with_table(api: &Api) -> Result<String> {
    let schema = format!("order_{}", Marker::new().number());
    run(api, &format!("CREATE SCHEMA {schema}")).await?;
    let table = format!("CREATE TABLE {schema}.t (id BIGINT) USING parquet");
    run(api, &table).await?;
    Ok(schema)
}

async fn ids_in(api: &Api, schema: &str) -> Result<String> {
    let ids = format!("SELECT array_join(sort_array(collect_list(id)), ' ') FROM {schema}.t");
    let found = run(api, &ids).await?;
    Ok(found.rows()[0][0].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn real_writes_go_to_the_schema_that_was_chosen_before_them() -> Result<()> {
    let (spark, libra) = coordinator().await?;
    let api = &libra.api;
    let schemas = [schema_with_table(api).await?, schema_with_table(api).await?];
    for (id, schema) in schemas.iter().cycle().take(4).enumerate() {
        begin(api, &format!("USE {schema}")).await?;
        let write = begin(api, &format!("INSERT INTO t VALUES ({id})")).await?;
        finish(api, &write).await?;
    }
    assert_eq!(ids_in(api, &schemas[0]).await?, "0 2");
    assert_eq!(ids_in(api, &schemas[1]).await?, "1 3");

    // A change does not wait for the end of a statement that computes.
    let (query, write) = (Marker::new(), Marker::new());
    let insert = format!(
        "INSERT INTO t SELECT length(slept) FROM ({})",
        write.sleeping(600_000)
    );
    for (marker, sql) in [(query, query.sleeping(600_000)), (write, insert)] {
        let long = begin(api, &sql).await?;
        spark.rest.until_running(marker, TIME_LIMIT).await?;
        run(api, &format!("USE {}", schemas[0])).await?;
        assert_eq!(api.statement(&long).await?.state, State::Running);
        api.cancel("default", &long).await?;
        api.ended(&long, TIME_LIMIT).await?;
    }
    Ok(())
}

#[tokio::test]
async fn real_a_repeated_write_never_reaches_another_table_after_its_session_has_ended()
-> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        .set("libra.session.mode", "ISOLATED")
        .set("libra.session.timeout-minutes", 0.05)
        .start()
        .await?;
    let api = &libra.api;
    let schema = schema_with_table(api).await?;
    let choose = format!("USE {schema}");
    let error_of = async |sql: &str| {
        let ended = api.run("etl", &Submit::sql(sql), TIME_LIMIT).await?;
        anyhow::Ok(ended.error.map(|it| it.message).unwrap_or_default())
    };
    run_in(api, "etl", &choose).await?;
    run_in(api, "etl", "CREATE TEMPORARY VIEW v AS SELECT 7L AS id").await?;
    until("the session to expire", TIME_LIMIT, || async {
        Ok(api.session("etl").await?.state == SessionState::Closed)
    })
    .await?;
    run_in(api, "etl", "INSERT OVERWRITE t SELECT * FROM v").await?;
    assert_eq!(ids_in(api, &schema).await?, "7");

    run_in(api, "etl", "CREATE TEMPORARY VIEW t AS SELECT 1").await?;
    admin(&libra, "sessions close etl --yes").await?.expect(0)?;
    let overwrite = "INSERT OVERWRITE t VALUES (8)";
    for _ in 0..2 {
        let error = error_of(overwrite).await?;
        assert!(error.contains("refused until you send USE"), "{error}");
    }
    run_in(api, "etl", &choose).await?;
    let error = error_of("SELECT * FROM t").await?;
    assert!(error.contains("temporary view `t` was lost"), "{error}");
    assert_ne!(error_of(overwrite).await?, "");
    assert_eq!(ids_in(api, &schema).await?, "7");
    run_in(api, "etl", "CREATE TEMPORARY VIEW v AS SELECT 9L AS id").await?;
    run_in(api, "etl", "DROP VIEW t").await?;
    run_in(api, "etl", "INSERT OVERWRITE t SELECT * FROM v").await?;
    assert_eq!(ids_in(api, &schema).await?, "9");
    Ok(())
}
