//! Viewers who refresh 12 queries of TPC-H, over REST and with Hive's JDBC driver.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::HiveDriver;
use libra_tests::scenarios::coordinator_cache::Site;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;

use super::process::cpu_seconds;

pub(super) const SCHEMA: &str = "tpch";
const USERS: [&str; 2] = ["alice", "bob"];
const TABLES: [&str; 8] = [
    "customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier",
];

/// What viewers have measured. Times are milliseconds.
#[derive(Default)]
pub(super) struct Views {
    pub(super) queries_per_second: f64,
    pub(super) dashboards: Vec<f64>,
    /// Only over REST.
    pub(super) queries: Vec<f64>,
}

/// The rows are skipped, so that the client needs little of the machine.
#[derive(Deserialize)]
struct Answer {
    state: String,
}

pub(super) struct Dashboard {
    pub(super) site: Site,
    pub(super) queries: Vec<String>,
    directory: String,
}

impl Dashboard {
    /// Starts a site with the tables of the directory that `tests/tpch.sh` prints.
    pub(super) async fn start(directory: &str) -> Result<Self> {
        let read = |number| {
            Ok(fs::read_to_string(format!("{directory}/q{number}.sql"))?
                .trim()
                .trim_end_matches(';')
                .to_owned())
        };
        let this = Self {
            queries: (1..=12).map(read).collect::<Result<_>>()?,
            site: Site::start(false, None, "").await?,
            directory: directory.to_owned(),
        };
        for sql in this.creations() {
            this.run(0, "admin", &sql).await?;
        }
        for user in USERS {
            this.run(
                0,
                "admin",
                &format!("GRANT SELECT ON SCHEMA {SCHEMA} TO {user}"),
            )
            .await?;
            this.run(0, user, &format!("USE {SCHEMA}")).await?;
        }
        Ok(this)
    }

    pub(super) fn creations(&self) -> Vec<String> {
        let tables = TABLES.map(|it| {
            format!(
                "CREATE TABLE {it} USING parquet AS SELECT * FROM parquet.`{}/{it}.parquet`",
                self.directory
            )
        });
        [format!("CREATE SCHEMA {SCHEMA}"), format!("USE {SCHEMA}")]
            .into_iter()
            .chain(tables)
            .collect()
    }

    fn token(&self, user: &str) -> &str {
        self.site.tokens[user].as_str().unwrap_or_default()
    }

    /// Runs `libra admin`, and returns its JSON.
    pub(super) async fn admin(&self, line: &str) -> Result<Value> {
        let mut command = Command::new(libra_tests::harness::libra_binary()?);
        let line = format!(
            "admin --endpoint 127.0.0.1:{} --output json {line}",
            self.site.cluster.node(1)?.grpc()
        );
        command
            .args(line.split(' '))
            .env("LIBRA_TOKEN", self.token("admin"));
        Ok(output_of(command).await?.parse()?)
    }

    /// The processor time that all coordinators have used, in seconds.
    pub(super) fn processor_time(&self) -> Result<f64> {
        (1..=3)
            .map(|id| cpu_seconds(self.site.cluster.node(id)?.coordinator()?))
            .sum()
    }

    async fn run(&self, viewer: usize, user: &str, sql: &str) -> Result<()> {
        let api = self.site.cluster.api(viewer as u64 % 3 + 1)?;
        let request = api.request(Method::POST, "sessions/default/statements?wait=60");
        let reply = api
            .send(
                request
                    .bearer_auth(self.token(user))
                    .json(&json!({ "code": sql })),
            )
            .await?;
        ensure!(
            reply.json::<Answer>(&[200])?.state == "succeeded",
            "{}",
            reply.text()
        );
        Ok(())
    }

    /// After the write, each viewer gets the whole dashboard until the time is over, and at least once.
    pub(super) async fn over_rest(
        &self,
        viewers: usize,
        queries: &[String],
        seconds: u64,
        write: Option<&str>,
    ) -> Result<Views> {
        let began = Instant::now();
        if let Some(sql) = write {
            self.run(0, "admin", sql).await?;
        }
        let view = async |viewer: usize| {
            let mut times = Vec::new();
            while times.is_empty() || began.elapsed() < Duration::from_secs(seconds) {
                for sql in queries.iter().cycle().skip(viewer).take(queries.len()) {
                    let (asked, hash) = (Instant::now(), rand::random::<u64>());
                    let sql = format!(
                        "-- Metabase:: userID: {viewer} queryType: native queryHash: {hash:x}\n{sql}"
                    );
                    self.run(viewer, USERS[viewer % USERS.len()], &sql).await?;
                    times.push(asked.elapsed().as_secs_f64() * 1e3);
                }
            }
            anyhow::Ok(times)
        };
        let times = try_join_all((0..viewers).map(view)).await?.concat();
        Ok(Views {
            queries_per_second: times.len() as f64 / began.elapsed().as_secs_f64(),
            dashboards: times
                .chunks(queries.len())
                .map(|it| it.iter().sum())
                .collect(),
            queries: times,
        })
    }

    /// `address` is `PORT/SCHEMA`. `Viewers.java` explains the numbers: viewers, seconds of warm-up, and seconds.
    pub(super) async fn over_jdbc(
        &self,
        address: &str,
        numbers: [usize; 3],
        first: &[String],
    ) -> Result<Views> {
        let mut java = Command::from(HiveDriver::Hive4.java("whitebox/src/bench/Viewers.java")?);
        // The optimizing compiler would take one of two cores for most of the run.
        java.env(
            "JDK_JAVA_OPTIONS",
            "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        );
        java.args([
            &format!("jdbc:hive2://127.0.0.1:{address}"),
            USERS[0],
            self.token(USERS[0]),
            &self.directory,
        ]);
        java.args(numbers.map(|it| it.to_string())).args(first);
        let output = output_of(java).await?;
        let mut numbers = output.lines().filter_map(|it| it.parse().ok());
        Ok(Views {
            queries_per_second: numbers.next().context("no rate")?,
            dashboards: numbers.collect(),
            ..Views::default()
        })
    }
}

async fn output_of(mut command: Command) -> Result<String> {
    let ended = command.kill_on_drop(true).output().await?;
    let printed = String::from_utf8(ended.stdout)?;
    ensure!(
        ended.status.success(),
        "{printed}{}",
        String::from_utf8_lossy(&ended.stderr)
    );
    Ok(printed)
}
