//! `libra-bench warehouse`: large tables on slow storage, beside plain Spark Connect and Spark's Thrift Server.
//!
//! `main.py` runs the cases. It asks this module for each server when a case first needs it, and sends its results. Each
//! request and each answer is one line of JSON.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, anyhow, ensure};
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{Grant, GrantRecord};
use libra_proto::types::Naming;
use libra_tests::harness::{
    ADMIN_TOKEN, Libra, Metastore, ProcessOptions, SparkServer, libra_binary, pyspark, restore_past,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use super::report::{Goal, Report};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bench/warehouse/main.py");

/// What is measured.
#[derive(Debug, Clone, clap::Args, Serialize)]
#[command(
    after_long_help = "Needs LIBRA_TEST_CLIENTS, LIBRA_TEST_LAKE, and Spark 4.1 in SPARK_HOME."
)]
pub struct Options {
    /// Runs only these cases: join, tasks, with-column, limit, first-query, commit, cache-hit, delta, iceberg, lists, tpch,
    /// tpch-others. `seed` only creates the tables.
    #[arg(long, value_delimiter = ',', value_name = "CASE,…")]
    pub only: Vec<String>,
    /// Measurements of each side after the warm-up. By default, expensive cases take fewer than cheap ones.
    #[arg(long)]
    pub turns: Option<NonZeroU32>,
    /// The size of everything but TPC-H, as a percentage. The goals are meant for 100.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=200))]
    pub size: u32,
    /// Keeps the tables in this directory, and reuses those of an earlier run.
    #[arg(long)]
    pub data: Option<PathBuf>,
    /// The tables and queries of TPC-H. Default: the directory that `tests/tpch.sh 1` prints.
    #[arg(long)]
    pub tpch: Option<PathBuf>,
    /// Writes a JFR profile of each case and Spark server into this directory.
    #[arg(long)]
    pub profile: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum SparkKind {
    Plain,
    Thrift,
    Plugin,
    Comet,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    Metastore {
        warehouse: String,
        class_path: String,
        settings: Vec<(String, String)>,
    },
    Spark {
        kind: SparkKind,
        class_path: String,
        settings: BTreeMap<String, String>,
    },
    /// Each grant has a privilege, an object and a grantee, as in the REST API.
    Coordinator {
        spark: String,
        grants: Vec<[String; 3]>,
    },
    Row {
        measure: String,
        side: String,
        value: f64,
        unit: String,
    },
    Figure {
        name: String,
        value: f64,
        unit: String,
        at_most: Option<f64>,
    },
}

/// The results so far, and the servers. These end in the order of the fields.
struct Run {
    report: Report,
    nodes: Vec<Libra>,
    sparks: Vec<SparkServer>,
    metastore: Option<Metastore>,
}

/// Runs the benchmark. Prints each figure to standard error as soon as it is known.
///
/// # Errors
/// If a case fails. The error has the report of the other cases.
pub async fn run(options: &Options) -> Result<Report> {
    let scratch = tempfile::tempdir()?;
    let mut run = Run {
        report: Report::begin(
            "warehouse; processor time is that of Spark's JVM, without the JIT's threads",
        )?,
        nodes: Vec::new(),
        sparks: Vec::new(),
        metastore: None,
    };
    let mut script = Command::from(pyspark()?)
        .args([SCRIPT, &serde_json::to_string(options)?])
        .arg(scratch.path())
        .env("LIBRA_TEST_BIN", libra_binary()?)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut answers = script.stdin.take().context("no input")?;
    let mut requests = BufReader::new(script.stdout.take().context("no output")?).lines();
    while let Some(line) = requests.next_line().await? {
        let answer = Box::pin(run.answer(&line)).await;
        let answer = answer.unwrap_or_else(|error| json!({"error": format!("{error:#}")}));
        answers.write_all(format!("{answer}\n").as_bytes()).await?;
    }
    let report = run.report.end()?;
    ensure!(
        script.wait().await?.success(),
        "{report}\nA case has failed: see above"
    );
    Ok(report)
}

impl Run {
    async fn answer(&mut self, request: &str) -> Result<Value> {
        match serde_json::from_str(request)? {
            Request::Metastore {
                warehouse,
                class_path,
                settings,
            } => {
                let metastore = Metastore::start_on(&warehouse, &class_path, settings).await?;
                Ok(json!({"uri": self.metastore.insert(metastore).uri()}))
            }
            Request::Spark {
                kind,
                class_path,
                settings,
            } => self.start_spark(kind, &class_path, &settings).await,
            Request::Coordinator { spark, grants } => self.start_coordinator(&spark, &grants).await,
            Request::Row {
                measure,
                side,
                value,
                unit,
            } => {
                self.report.row(&measure, &side, value, &unit);
                Ok(json!({}))
            }
            Request::Figure {
                name,
                value,
                unit,
                at_most,
            } => {
                match at_most {
                    Some(limit) => self.report.judge(name, value, &unit, Goal::AtMost(limit)),
                    None => self.report.figure(name, value, &unit),
                }
                writeln!(io::stderr(), "{}", self.report.last_figure())?;
                Ok(json!({}))
            }
        }
    }

    async fn start_spark(
        &mut self,
        kind: SparkKind,
        class_path: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<Value> {
        let mut builder = SparkServer::builder();
        builder = match kind {
            SparkKind::Plain => builder,
            SparkKind::Thrift => builder.thrift_server(),
            SparkKind::Plugin => builder.with_plugin(),
            SparkKind::Comet => builder.with_plugin().comet()?,
        };
        for entry in class_path.split(':') {
            builder = builder.class_path(Path::new(entry));
        }
        for (key, value) in settings {
            builder = builder.conf(key, value);
        }
        let spark = builder.start().await?;
        let answer = json!({"pid": spark.pid(), "port": spark.port()});
        self.sparks.push(spark);
        Ok(answer)
    }

    async fn start_coordinator(&mut self, spark: &str, grants: &[[String; 3]]) -> Result<Value> {
        let quiet = ProcessOptions {
            quiet: true,
            ..ProcessOptions::default()
        };
        let node = Libra::on(spark)
            .set("libra.authorization", "on")
            .with_logins()
            .process_options(quiet)
            .start()
            .await?;
        // A GRANT names only one object. A backup can have all grants.
        let records: Vec<_> = grants.iter().map(grant_record).collect::<Result<_>>()?;
        Box::pin(restore_past(
            &node,
            Some(ADMIN_TOKEN),
            0,
            records.into_iter(),
        ))
        .await?;
        let answer = json!({
            "token": ADMIN_TOKEN,
            "http": node.api.base(),
            "grpc": node.grpc(),
            "connect": node.connect(),
            "flight": node.flight(),
            "thrift": node.thrift(),
        });
        self.nodes.push(node);
        Ok(answer)
    }
}

fn grant_record([privilege, object, to]: &[String; 3]) -> Result<Entity> {
    let grant = Grant::parse(privilege, object, to, Naming::Full);
    Ok(Entity::Grant(GrantRecord {
        grant: Some(grant.map_err(|error| anyhow!("{error:?}"))?),
        ..GrantRecord::default()
    }))
}
