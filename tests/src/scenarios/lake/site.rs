//! Three coordinators, two Spark servers and their object store; and the users who work there.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use reqwest::Method;
use serde_json::json;

use crate::harness::{
    Api, Cluster, CommandOutput, Lake, Libra, Marker, ProcessOptions, SparkServer, Statement,
    Submit, libra, until_some,
};
use crate::report::Report;
use crate::scenarios::steps::{number, try_send};
use crate::scene::succeeded;

pub(super) const TIME_LIMIT: Duration = Duration::from_secs(300);
/// The number of rows of each write. They are in two files.
pub(super) const ROWS: u64 = 4;

/// The number of rows that a table has for each marker. Each write has a marker of its own.
pub(super) type Rows = BTreeMap<u64, u64>;

pub(super) struct Site {
    // Dropped first: coordinators must end before Spark.
    pub(super) cluster: Cluster,
    pub(super) servers: [SparkServer; 2],
    pub(super) lake: Lake,
}

impl Site {
    /// Starts it with further settings of Spark and of Libra. The coordinators get the `SAFETY_OFF` that is given.
    pub(super) async fn start(
        of_spark: &[(&str, &str)],
        of_libra: &[(&str, &str)],
        safety_off: Option<&str>,
    ) -> Result<Self> {
        let lake = Lake::start().await?;
        let spark = || {
            of_spark
                .iter()
                .fold(lake.spark(), |it, (key, value)| it.conf(key, value))
        };
        let (first, second) = try_join(spark().start(), spark().start()).await?;
        let cluster = Cluster::on(&format!("{},{}", first.address(), second.address()))
            .set("libra.tables.writers", "plugin");
        let cluster = of_libra
            .iter()
            .fold(cluster, |it, (key, value)| it.set(key, value));
        let mut settings = BTreeMap::from_iter(lake.spark_settings());
        settings.insert("spark.driver.extraClassPath".to_owned(), lake.jars.clone());
        let cluster = (lake.metastore.configure_exclusive_servers(cluster))
            .set("spark.launch.config", json!(settings))
            .set("spark.server-groups.default.sharing", "per-user");
        let mut options = ProcessOptions {
            env: vec![
                ("SPARK_LOCAL_IP".to_owned(), "127.0.0.1".to_owned()),
                (
                    "SPARK_LIBRA_PARENT".to_owned(),
                    std::process::id().to_string(),
                ),
            ],
            quiet: true,
            ..ProcessOptions::default()
        };
        options
            .env
            .extend(safety_off.map(|it| ("SAFETY_OFF".to_owned(), it.to_owned())));
        let cluster = (1..=3).fold(cluster, |it, id| it.process_options(id, options.clone()));
        Ok(Self {
            cluster: cluster.nodes(3).start().await?,
            servers: [first, second],
            lake,
        })
    }

    /// A new user whose session is on this server.
    pub(super) async fn user_on(&self, server: usize) -> Result<User> {
        User::on(&self.cluster.apis(), &self.servers[server]).await
    }

    /// One user on each server.
    pub(super) async fn users(&self) -> Result<[User; 2]> {
        Ok([self.user_on(0).await?, self.user_on(1).await?])
    }

    pub(super) async fn admin(&self, line: &str) -> Result<CommandOutput> {
        admin(self.cluster.node(self.cluster.leader().await?)?, line).await
    }
}

/// Runs `libra admin`.
pub(super) async fn admin(node: &Libra, line: &str) -> Result<CommandOutput> {
    let line = format!("admin --endpoint 127.0.0.1:{} {line}", node.grpc());
    libra(&Vec::from_iter(line.split(' '))).await
}

/// A client of the REST API that repeats its requests at other coordinators.
#[derive(Clone)]
pub(super) struct User {
    apis: Vec<Api>,
    name: String,
}

impl User {
    pub(super) fn of(node: &Libra, name: &str) -> Self {
        Self {
            apis: vec![node.api.clone()],
            name: name.to_owned(),
        }
    }

    /// A new user of these coordinators whose session is on this server.
    pub(super) async fn on(apis: &[Api], server: &SparkServer) -> Result<Self> {
        until_some("a session on that server", TIME_LIMIT, || async {
            let name = format!("user{}", Marker::new().number());
            let user = Self {
                apis: apis.to_vec(),
                name,
            };
            let port = user
                .run("SET spark.connect.grpc.binding.port")
                .await?
                .rows();
            let port = port[0][1].as_str().context("no port")?;
            Ok(server.address().ends_with(port).then_some(user))
        })
        .await
    }

    async fn call(&self, method: Method, path: &str, body: Option<&Submit>) -> Result<Statement> {
        let key = Marker::new().number();
        until_some(path, TIME_LIMIT, || async {
            for api in &self.apis {
                let mut request = api
                    .request(method.clone(), path)
                    .header("x-libra-user", &self.name);
                if let Some(body) = body {
                    request = request.header("idempotency-key", key).json(body);
                }
                if let Some(reply) = try_send(api, request).await {
                    return reply.json(&[200, 202]).map(Some);
                }
            }
            Ok(None)
        })
        .await
    }

    /// Returns the id of the statement.
    pub(super) async fn submit(&self, submit: &Submit) -> Result<String> {
        let path = "sessions/default/statements?wait=0";
        Ok(self.call(Method::POST, path, Some(submit)).await?.job_id)
    }

    pub(super) async fn begin(&self, sql: &str) -> Result<String> {
        self.submit(&Submit::sql(sql)).await
    }

    pub(super) async fn cancel(&self, job: &str) -> Result<Statement> {
        let path = format!("sessions/default/statements/{job}/cancel");
        self.call(Method::POST, &path, None).await
    }

    /// Waits until the statement fits, or has ended.
    pub(super) async fn until(
        &self,
        job: &str,
        fits: impl Fn(&Statement) -> bool,
    ) -> Result<Statement> {
        until_some(job, TIME_LIMIT, || async {
            let now = self
                .call(Method::GET, &format!("statements/{job}?wait=1"), None)
                .await?;
            Ok((now.completed_at.is_some() || fits(&now)).then_some(now))
        })
        .await
    }

    pub(super) async fn ended(&self, job: &str) -> Result<Statement> {
        self.until(job, |_| false).await
    }

    /// Runs a statement that must succeed.
    pub(super) async fn run(&self, sql: &str) -> Result<Statement> {
        let ended = self.ended(&self.begin(sql).await?).await?;
        succeeded(&ended).with_context(|| sql.to_owned())?;
        Ok(ended)
    }

    /// Runs a statement that must fail with these words.
    pub(super) async fn fails(&self, sql: &str, words: &str) -> Result<()> {
        let error = self.ended(&self.begin(sql).await?).await?.error;
        ensure!(format!("{error:?}").contains(words), "{sql}: {error:?}");
        Ok(())
    }

    /// Creates a table with the rows of marker 0. Returns its full name.
    pub(super) async fn create(&self, name: &str, format: &str) -> Result<String> {
        let mut table = name.to_owned();
        if format == "iceberg" {
            self.run("CREATE NAMESPACE IF NOT EXISTS ice.db").await?;
            table = format!("ice.db.{name}");
        }
        self.run(&format!(
            "CREATE TABLE {table} (marker BIGINT, id BIGINT) USING {format}"
        ))
        .await?;
        self.run(&Write::Insert.sql(&table, 0)).await?;
        Ok(table)
    }

    pub(super) async fn rows(&self, table: &str) -> Result<Rows> {
        let mut rows = Rows::new();
        for row in self
            .run(&format!("SELECT marker FROM {table}"))
            .await?
            .rows()
        {
            *rows
                .entry(number(&row[0]).context("no marker")?)
                .or_default() += 1;
        }
        Ok(rows)
    }

    /// Checks that a table has exactly the rows of these markers. `case` names what has happened.
    pub(super) async fn check(
        &self,
        table: &str,
        markers: &[u64],
        case: &str,
        report: &mut Report,
    ) -> Result<()> {
        let found = self.rows(table).await?;
        if found != markers.iter().map(|marker| (*marker, ROWS)).collect() {
            report.broken(format!(
                "{case}: {table} has {found:?}, not the rows of {markers:?}"
            ));
        }
        report.add(case, 1);
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Write {
    Insert,
    Overwrite,
    /// Only for table formats.
    Merge,
}

impl Write {
    pub(super) const ALL: [Self; 3] = [Self::Insert, Self::Overwrite, Self::Merge];

    pub(super) fn sql(self, table: &str, marker: u64) -> String {
        let rows = format!("SELECT {marker}L AS marker, id FROM range(0, {ROWS}, 1, 2)");
        match self {
            Self::Insert => format!("INSERT INTO {table} {rows}"),
            Self::Overwrite => format!("INSERT OVERWRITE {table} {rows}"),
            Self::Merge => format!(
                "MERGE INTO {table} t USING ({rows}) s ON t.marker = s.marker WHEN NOT MATCHED THEN INSERT *"
            ),
        }
    }

    /// The rows of a table after this write.
    pub(super) fn after(self, mut rows: Rows, marker: u64) -> Rows {
        if self == Self::Overwrite {
            rows.clear();
        }
        rows.insert(marker, ROWS);
        rows
    }
}

/// Whether a request puts a file of a commit into its place.
pub(super) fn publishes(request: &str, format: &str) -> bool {
    request.starts_with("PUT ")
        && match format {
            "delta" => request.contains("/_delta_log/") && request.ends_with(".json"),
            // The last file before the call to the catalog.
            "iceberg" => request.contains("/metadata/snap-"),
            _ => request.contains("/part-") && !request.contains("/_temporary/"),
        }
}
