//! Lists of catalogs, schemas and tables. Libra gets them from Spark, with statements in the client's session.
//!
//! The plug-in makes each list in one statement. Without it, Spark's own SHOW statements find only the catalogs that the
//! session has used, and no nested schemas.

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray as _;
use arrow_flight::sql::metadata::SqlInfoDataBuilder;
use arrow_flight::sql::{Command, CommandGetDbSchemas, CommandGetTables};
use arrow_flight::{FlightDescriptor, FlightEndpoint, FlightInfo, Ticket};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use libra_api::SubmitRequest;
use libra_middleware::Failure;
use libra_proto::sql::quoted;
use libra_service::{SHOW_METADATA, ServiceError};
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::call::Call;
use super::messages::{Messages, batch_messages, schema_message};
use super::table_schema;
use super::types::{Source, type_info};

/// Number of schemas whose tables are listed at the same time.
const MAX_CONCURRENT_SCHEMAS: usize = 4;
const TABLE: &str = "TABLE";
const VIEW: &str = "VIEW";

/// A table in Spark's list.
struct Table {
    name: String,
    kind: &'static str,
    /// Spark's description with the columns. Empty if the client has not asked for them.
    information: String,
}

impl Call {
    /// Responds to a metadata request with the schema of the requested list. The client gets the list itself with the
    /// next call.
    pub(super) fn metadata_info(
        &self,
        command: &Command,
        descriptor: FlightDescriptor,
    ) -> Result<FlightInfo, Failure> {
        let endpoint = FlightEndpoint::new().with_ticket(Ticket::new(descriptor.cmd.clone()));
        Ok(FlightInfo {
            schema: schema_message(&*schema(command)?)?,
            ..FlightInfo::new()
                .with_descriptor(descriptor)
                .with_endpoint(endpoint)
        })
    }

    /// Returns the list that a metadata request asks for.
    pub(super) async fn metadata(&self, command: Command) -> Result<Messages, Failure> {
        self.refuse_expired()?;
        let batch = match command {
            Command::CommandGetCatalogs(catalogs) => {
                let mut builder = catalogs.into_builder();
                let names = match self.listing::<1>(json!({"what": "catalogs"})).await? {
                    Some(rows) => rows.into_flattened(),
                    None => self.shown_catalogs(None).await?,
                };
                for name in names {
                    builder.append(name);
                }
                builder.build()
            }
            Command::CommandGetDbSchemas(schemas) => {
                return self.schemas(schemas).await.map(batch_messages);
            }
            Command::CommandGetTables(tables) => {
                return self.tables(tables).await.map(batch_messages);
            }
            Command::CommandGetTableTypes(types) => {
                let mut builder = types.into_builder();
                builder.append(TABLE);
                builder.append(VIEW);
                builder.build()
            }
            Command::CommandGetSqlInfo(info) => Ok(self.sql_info(info).await?),
            Command::CommandGetXdbcTypeInfo(types) => types.into_builder(type_info()?).build(),
            other => Ok(RecordBatch::new_empty(schema(&other)?)),
        };
        Ok(batch_messages(batch.map_err(ServiceError::internal)?))
    }

    /// The rows of one of the plug-in's lists. `None` if Spark refuses the statement, as it does without the plug-in.
    async fn listing<const N: usize>(
        &self,
        listing: Value,
    ) -> Result<Option<Vec<[String; N]>>, Failure> {
        let sql = format!("{SHOW_METADATA}{listing}");
        let rows = match self.rows(described(sql)).await {
            Err(Failure::Status(status))
                if !matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded) =>
            {
                return Ok(None);
            }
            rows => rows?,
        };
        let text =
            |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
        let rows = rows
            .iter()
            .map(|row| std::array::from_fn(|at| text(row.get(at))));
        Ok(Some(rows.collect()))
    }

    async fn schemas(&self, request: CommandGetDbSchemas) -> Result<RecordBatch, Failure> {
        let listing = json!({
            "what": "stored-schemas",
            "catalog": request.catalog,
            "schema": request.db_schema_filter_pattern.as_deref().map(spark_pattern),
        });
        let Some(rows) = self.listing::<2>(listing).await? else {
            return self.shown_schemas(request).await;
        };
        let mut builder = request.into_builder();
        for [catalog, schema] in rows {
            builder.append(catalog, schema);
        }
        Ok(builder.build().map_err(ServiceError::internal)?)
    }

    async fn tables(&self, mut request: CommandGetTables) -> Result<RecordBatch, Failure> {
        // Some clients send `table` in lower case.
        for kind in &mut request.table_types {
            kind.make_ascii_uppercase();
        }
        let listing = json!({
            "what": if request.include_schema { "stored-columns" } else { "stored-tables" },
            "catalog": request.catalog,
            "schema": request.db_schema_filter_pattern.as_deref().map(spark_pattern),
            "name": request.table_name_filter_pattern.as_deref().map(spark_pattern),
            "types": request.table_types,
        });
        let Some(rows) = self.listing::<5>(listing).await? else {
            return self.shown_tables(request).await;
        };
        let mut builder = request.into_builder();
        for [catalog, schema, name, kind, columns] in rows {
            let columns = columns_of([&catalog, &schema, &name], &kind, &columns);
            let added = builder.append(catalog, schema, name, kind, &columns);
            added.map_err(ServiceError::internal)?;
        }
        Ok(builder.build().map_err(ServiceError::internal)?)
    }

    async fn shown_catalogs(&self, only: Option<&str>) -> Result<Vec<String>, Failure> {
        if let Some(catalog) = only {
            // An empty catalog name asks for schemas that belong to no catalog. Spark has no such schemas.
            let catalog = Some(catalog.to_owned()).filter(|it| !it.is_empty());
            return Ok(catalog.into_iter().collect());
        }
        self.names("SHOW CATALOGS".to_owned(), 0).await
    }

    /// The schemas that match the request, with their catalogs.
    async fn shown_schemas(&self, request: CommandGetDbSchemas) -> Result<RecordBatch, Failure> {
        let catalogs = self.shown_catalogs(request.catalog.as_deref()).await?;
        let pattern = request.db_schema_filter_pattern.as_deref();
        let like = pattern.map(|it| format!(" LIKE '{}'", spark_pattern(it)));
        let like = like.unwrap_or_default();
        let mut builder = request.into_builder();
        for catalog in catalogs {
            let sql = format!("SHOW SCHEMAS IN {}{like}", quoted(&catalog));
            for schema in self.names(sql, 0).await? {
                builder.append(&catalog, schema);
            }
        }
        Ok(builder.build().map_err(ServiceError::internal)?)
    }

    async fn shown_tables(&self, request: CommandGetTables) -> Result<RecordBatch, Failure> {
        let schemas = CommandGetDbSchemas {
            catalog: request.catalog.clone(),
            db_schema_filter_pattern: request.db_schema_filter_pattern.clone(),
        };
        let schemas = self.shown_schemas(schemas).await?;
        let [catalogs, names] = [0, 1].map(|it| schemas.column(it).as_string::<i32>());
        let schemas = catalogs.iter().flatten().zip(names.iter().flatten());
        let schemas = schemas.map(|(catalog, schema)| (catalog.to_owned(), schema.to_owned()));
        let pattern = request.table_name_filter_pattern.as_deref();
        let pattern = pattern.map_or("*".to_owned(), spark_pattern);
        let with_columns = request.include_schema;
        let listed = stream::iter(schemas.collect::<Vec<_>>()).map(|(catalog, schema)| {
            let sql_name = format!("{}.{}", quoted(&catalog), quoted(&schema));
            let pattern = pattern.as_str();
            async move {
                let tables = if with_columns {
                    self.tables_with_columns(&sql_name, pattern).await?
                } else {
                    self.table_names(&sql_name, pattern).await?
                };
                Ok::<_, Failure>((catalog, schema, tables))
            }
        });
        let listed = listed.buffered(MAX_CONCURRENT_SCHEMAS);
        let listed: Vec<_> = listed.try_collect().await?;
        let mut builder = request.into_builder();
        for (catalog, schema, tables) in listed {
            for table in tables {
                let columns = columns_of(
                    [&catalog, &schema, &table.name],
                    table.kind,
                    &table.information,
                );
                let added = builder.append(&catalog, &schema, &table.name, table.kind, &columns);
                added.map_err(ServiceError::internal)?;
            }
        }
        Ok(builder.build().map_err(ServiceError::internal)?)
    }

    async fn table_names(&self, schema: &str, pattern: &str) -> Result<Vec<Table>, Failure> {
        let views = format!("SHOW VIEWS IN {schema} LIKE '{pattern}'");
        let views = match self.names(views, 1).await {
            // Catalogs without views refuse this statement.
            Err(Failure::Status(_)) => Vec::new(),
            views => views?,
        };
        let tables = format!("SHOW TABLES IN {schema} LIKE '{pattern}'");
        let tables = self.names(tables, 1).await?;
        let views: std::collections::HashSet<_> = views.into_iter().collect();
        let tables = tables.into_iter().map(|name| Table {
            kind: if views.contains(&name) { VIEW } else { TABLE },
            name,
            information: String::new(),
        });
        Ok(tables.collect())
    }

    async fn tables_with_columns(
        &self,
        schema: &str,
        pattern: &str,
    ) -> Result<Vec<Table>, Failure> {
        let sql = format!("SHOW TABLE EXTENDED IN {schema} LIKE '{pattern}'");
        let rows = self.rows(described(sql)).await?;
        let tables = rows.into_iter().filter_map(|row| {
            let [
                _,
                Value::String(name),
                Value::Bool(false),
                Value::String(information),
            ] = &*row
            else {
                return None;
            };
            let is_view = information.lines().any(|line| line == "Type: VIEW");
            Some(Table {
                name: name.clone(),
                kind: if is_view { VIEW } else { TABLE },
                information: information.clone(),
            })
        });
        Ok(tables.collect())
    }

    /// Runs a statement such as `SHOW TABLES`, and returns one column of its rows. Omits temporary views, because they
    /// belong to no schema.
    async fn names(&self, sql: String, column: usize) -> Result<Vec<String>, Failure> {
        let rows = self.rows(described(sql)).await?;
        let rows = rows
            .into_iter()
            .filter(|row| !row.contains(&Value::Bool(true)));
        let names = rows.filter_map(|row| Some(row.get(column)?.as_str()?.to_owned()));
        Ok(names.collect())
    }
}

/// The columns in Spark's description of a table.
fn columns_of([catalog, schema, name]: [&str; 3], kind: &str, information: &str) -> Schema {
    let table = Source::Table {
        catalog,
        schema,
        name,
        is_view: kind == VIEW,
    };
    table_schema::read(information, table)
}

fn described(sql: String) -> SubmitRequest {
    SubmitRequest {
        description: Some("Flight SQL: a client lists catalogs, schemas or tables".to_owned()),
        ..SubmitRequest::sql(sql)
    }
}

/// Converts an SQL pattern to a Spark pattern that matches at least the same names, and maybe more. Keeps only letters
/// and digits, because some catalogs treat Spark patterns as regular expressions.
fn spark_pattern(pattern: &str) -> String {
    let mut spark = String::new();
    for letter in pattern.chars() {
        if letter.is_alphanumeric() {
            spark.push(letter);
        } else if !spark.ends_with('*') {
            spark.push('*');
        }
    }
    spark
}

/// The columns of the list that a metadata request asks for.
pub(super) fn schema(command: &Command) -> Result<SchemaRef, Failure> {
    Ok(match command {
        Command::CommandGetCatalogs(catalogs) => catalogs.into_builder().schema(),
        Command::CommandGetDbSchemas(schemas) => schemas.clone().into_builder().schema(),
        Command::CommandGetTables(tables) => tables.clone().into_builder().schema(),
        Command::CommandGetTableTypes(types) => types.into_builder().schema(),
        Command::CommandGetSqlInfo(_) => Arc::new(SqlInfoDataBuilder::schema().clone()),
        Command::CommandGetXdbcTypeInfo(_) => type_info()?.schema(),
        Command::CommandGetPrimaryKeys(_) => Arc::new(Schema::new(vec![
            Field::new("catalog_name", DataType::Utf8, true),
            Field::new("db_schema_name", DataType::Utf8, true),
            Field::new("table_name", DataType::Utf8, false),
            Field::new("column_name", DataType::Utf8, false),
            Field::new("key_sequence", DataType::Int32, false),
            Field::new("key_name", DataType::Utf8, true),
        ])),
        Command::CommandGetImportedKeys(_)
        | Command::CommandGetExportedKeys(_)
        | Command::CommandGetCrossReference(_) => Arc::new(Schema::new(vec![
            Field::new("pk_catalog_name", DataType::Utf8, true),
            Field::new("pk_db_schema_name", DataType::Utf8, true),
            Field::new("pk_table_name", DataType::Utf8, false),
            Field::new("pk_column_name", DataType::Utf8, false),
            Field::new("fk_catalog_name", DataType::Utf8, true),
            Field::new("fk_db_schema_name", DataType::Utf8, true),
            Field::new("fk_table_name", DataType::Utf8, false),
            Field::new("fk_column_name", DataType::Utf8, false),
            Field::new("key_sequence", DataType::Int32, false),
            Field::new("fk_key_name", DataType::Utf8, true),
            Field::new("pk_key_name", DataType::Utf8, true),
            Field::new("update_rule", DataType::UInt8, false),
            Field::new("delete_rule", DataType::UInt8, false),
        ])),
        other => {
            let message = format!("{} is not supported", other.type_url());
            return Err(Status::unimplemented(message).into());
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_a_pattern_become_spark_wildcards() {
        for (pattern, expected) in [
            ("orders", "orders"),
            ("my_table", "my*table"),
            ("%a%_b", "*a*b"),
            (r"100\%' OR '", "100*OR*"),
            ("", ""),
        ] {
            assert_eq!(spark_pattern(pattern), expected);
        }
    }

    #[test]
    fn a_backtick_in_an_identifier_is_escaped() {
        assert_eq!(quoted("a`b"), "`a``b`");
    }
}
