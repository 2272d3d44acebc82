//! Makes the same calls as the JDBC driver of Arrow Flight SQL, according to its source code
//! (`ArrowFlightSqlClientHandler`, `ArrowFlightMetaImpl`, `ArrowDatabaseMetadata`).

use std::sync::Arc;

use anyhow::{Context as _, Result};
use arrow_array::cast::AsArray as _;
use arrow_array::types::Int32Type;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use arrow_flight::sql::client::FlightSqlServiceClient;
use arrow_flight::sql::{
    CommandGetDbSchemas, CommandGetExportedKeys, CommandGetImportedKeys, CommandGetPrimaryKeys,
    CommandGetTables, CommandStatementQuery, ProstMessageExt as _, SqlInfo,
};
use arrow_flight::{FlightDescriptor, FlightInfo};
use futures::TryStreamExt as _;
use libra_tests::harness::{ADMIN_TOKEN, Libra, Marker, SharedSpark};
use prost::Message as _;
use tonic::Request;
use tonic::transport::{Channel, Endpoint};

use crate::common::{TIME_LIMIT, contains_all};

type Driver = FlightSqlServiceClient<Channel>;

async fn connect(node: &Libra) -> Result<Driver> {
    connect_as(node, "rust").await
}

async fn connect_as(node: &Libra, agent: &str) -> Result<Driver> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.flight()))?;
    let channel = endpoint
        .user_agent(agent)?
        .timeout(TIME_LIMIT)
        .connect()
        .await?;
    let mut driver = Driver::new(channel);
    let refused = driver.handshake("ann", "secret").await;
    contains_all(
        &format!("{:?}", refused.err()),
        &["send a token as the password"],
    )?;
    assert!(driver.get_catalogs().await.is_err());
    // The password is the token. For later calls the driver uses the token that the handshake returns.
    driver.handshake("token", ADMIN_TOKEN).await?;
    Ok(driver)
}

async fn read(driver: &mut Driver, info: FlightInfo) -> Result<Vec<RecordBatch>> {
    let schema = info.clone().try_decode_schema()?;
    let [endpoint] = info
        .endpoint
        .try_into()
        .map_err(|_| anyhow::anyhow!("not one endpoint"))?;
    let batches = driver.do_get(endpoint.ticket.context("no ticket")?).await?;
    let batches: Vec<RecordBatch> = batches.try_collect().await?;
    assert!(batches.iter().all(|batch| *batch.schema() == schema));
    Ok(batches)
}

async fn count(driver: &mut Driver, info: FlightInfo) -> Result<usize> {
    Ok(read(driver, info)
        .await?
        .iter()
        .map(RecordBatch::num_rows)
        .sum())
}

#[tokio::test]
async fn real_the_call_sequence_of_the_flight_jdbc_driver_succeeds() -> Result<()> {
    let spark = SharedSpark::find()?;
    let node = Libra::on(&spark.address)
        .with_logins()
        .without_authorization()
        .start()
        .await?;
    let mut driver = connect(&node).await?;
    let table = format!("jdbc_{}", Marker::new());

    // A statement whose schema is empty is an update for the driver, any other a query.
    let mut update = driver
        .prepare(format!("CREATE TABLE {table} (id INT, name STRING)"), None)
        .await?;
    assert!(update.dataset_schema()?.fields().is_empty());
    // The driver repeats a statement that returns -1 as the number of changed rows.
    assert_eq!(update.execute_update().await?, 0);
    update.close().await?;
    let mut insert = driver
        .prepare(format!("INSERT INTO {table} VALUES (1, ?)"), None)
        .await?;
    assert_eq!(insert.parameter_schema()?.fields().len(), 1);
    let name: ArrayRef = Arc::new(StringArray::from(vec!["it's", "?"]));
    insert.set_parameters(RecordBatch::try_from_iter([("1", name)])?)?;
    insert.execute_update().await?;
    insert.close().await?;

    let mut query = driver
        .prepare(
            format!("SELECT id FROM {table} WHERE name = ? -- all"),
            None,
        )
        .await?;
    assert_eq!(query.dataset_schema()?.field(0).name(), "id");
    let name: ArrayRef = Arc::new(StringArray::from(vec!["it's"]));
    query.set_parameters(RecordBatch::try_from_iter([("1", name)])?)?;
    let info = query.execute().await?;
    query.close().await?;
    let found = read(&mut driver, info).await?;
    // Batches may be empty.
    let ids = found
        .iter()
        .map(|it| it.column(0).as_primitive::<Int32Type>());
    let ids: Vec<i32> = ids.flat_map(|ids| ids.values().to_vec()).collect();
    assert_eq!(ids, [1]);
    // Preparing any statement succeeds, and changes no data.
    for (sql, columns) in [
        (
            format!("SELECT id, name FROM {table} WHERE id = ? LIMIT ?"),
            2,
        ),
        ("SELECT 1 AS one; -- done".to_owned(), 1),
        ("SELECT * FROM range(?)".to_owned(), 0),
        (
            format!("WITH a AS (SELECT 9, 'a') INSERT INTO {table} SELECT * FROM a"),
            0,
        ),
        (format!("FROM {table} INSERT INTO {table} SELECT *"), 0),
    ] {
        let prepared = driver.prepare(sql.clone(), None).await?;
        assert_eq!(prepared.dataset_schema()?.fields().len(), columns, "{sql}");
        prepared.close().await?;
    }
    let info = driver
        .execute(format!("SELECT id FROM {table}"), None)
        .await?;
    assert_eq!(count(&mut driver, info).await?, 2);

    let listed = driver.prepare("SHOW TABLES".to_owned(), None).await?;
    assert_eq!(listed.dataset_schema()?.fields().len(), 3);
    listed.close().await?;

    // A count can have further columns, as that of Delta's MERGE has. The value of a query is no count.
    let counts = "SELECT 1 AS num_updated_rows, 3 AS num_affected_rows";
    let command = format!("EXECUTE IMMEDIATE '{counts}'");
    assert_eq!(driver.execute_update(command.clone(), None).await?, 3);
    assert_eq!(driver.execute_update(counts.to_owned(), None).await?, -1);

    // The real driver gets a column for each statement that may return rows.
    let mut java = connect_as(&node, "grpc-java").await?;
    for (sql, columns) in [(&*command, 1), ("SET my.test", 1), ("SET my.test=1", 0)] {
        let prepared = java.prepare(sql.to_owned(), None).await?;
        assert_eq!(prepared.dataset_schema()?.fields().len(), columns, "{sql}");
    }

    // Metadata that tools request before they show a table.
    let info = driver.get_catalogs().await?;
    assert!(count(&mut driver, info).await? >= 1);
    let info = driver
        .get_db_schemas(CommandGetDbSchemas::default())
        .await?;
    assert!(count(&mut driver, info).await? >= 1);
    let tables = CommandGetTables {
        db_schema_filter_pattern: Some("default".to_owned()),
        table_name_filter_pattern: Some(table.clone()),
        table_types: vec!["TABLE".to_owned()],
        include_schema: true,
        ..CommandGetTables::default()
    };
    let info = driver.get_tables(tables).await?;
    assert_eq!(count(&mut driver, info).await?, 1);
    let info = driver
        .get_sql_info(vec![
            SqlInfo::FlightSqlServerName,
            SqlInfo::SqlIdentifierQuoteChar,
        ])
        .await?;
    assert_eq!(count(&mut driver, info).await?, 2);
    let info = driver.get_table_types().await?;
    assert_eq!(count(&mut driver, info).await?, 2);
    let keys = CommandGetPrimaryKeys {
        table: table.clone(),
        ..CommandGetPrimaryKeys::default()
    };
    let info = driver.get_primary_keys(keys).await?;
    assert_eq!(count(&mut driver, info).await?, 0);
    let keys = CommandGetExportedKeys {
        table: table.clone(),
        ..CommandGetExportedKeys::default()
    };
    let info = driver.get_exported_keys(keys).await?;
    assert_eq!(count(&mut driver, info).await?, 0);
    let keys = CommandGetImportedKeys {
        table,
        ..CommandGetImportedKeys::default()
    };
    let info = driver.get_imported_keys(keys).await?;
    assert_eq!(count(&mut driver, info).await?, 0);
    assert!(driver.begin_transaction().await.is_err());

    // The driver keeps cookies: another connection with the same cookie has the same session.
    let query = |sql: &str| {
        let query = CommandStatementQuery {
            query: sql.to_owned(),
            transaction_id: None,
        };
        let mut request = Request::new(FlightDescriptor::new_cmd(query.as_any().encode_to_vec()));
        let token = format!("Bearer {ADMIN_TOKEN}").parse()?;
        request.metadata_mut().insert("authorization", token);
        anyhow::Ok(request)
    };
    let answer = driver
        .inner_mut()
        .get_flight_info(query("SET my.test=kept")?)
        .await?;
    let cookie = answer
        .metadata()
        .get("set-cookie")
        .context("no cookie")?
        .to_str()?;
    let mut again = connect(&node).await?;
    again.set_header("cookie", cookie);
    let info = again.execute("SET my.test".to_owned(), None).await?;
    let kept = read(&mut again, info).await?;
    assert_eq!(kept[0].column(1).as_string::<i32>().value(0), "kept");
    Ok(())
}
