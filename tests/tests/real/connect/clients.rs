//! Unmodified clients, each in a process of its own.
//!
//! **Invariant:** no client outlives its test, and every wait for a client has a time limit.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use libra_tests::harness::{Cluster, GroupProcess, Libra};
use serde::Deserialize;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

use crate::common::TIME_LIMIT;

/// Version of the Spark in `SPARK_HOME`. Its PySpark runs the notebooks.
const SPARK_VERSION: &str = "4.3";

/// Path of a file in this directory.
pub(crate) fn file(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/connect");
    directory.join(name)
}

/// The path in an environment variable that `tests/run` sets.
pub(crate) fn variable(name: &str) -> Result<PathBuf> {
    let value = std::env::var_os(name);
    let value = value.with_context(|| format!("{name} is not set: run `tests/run real`"))?;
    Ok(value.into())
}

/// The directory of Spark, with the JDBC driver.
fn spark_home() -> Result<PathBuf> {
    variable("SPARK_HOME")
}

/// A program of the Python environment that `tests/run` creates from `tests/clients`. It has PySpark 4.0.
pub(crate) fn program(name: &str) -> Result<Command> {
    let program = variable("LIBRA_TEST_CLIENTS")?.join("bin").join(name);
    let mut command = Command::new(program);
    command.env_remove("SPARK_HOME").env_remove("PYTHONPATH");
    Ok(command)
}

/// Python with this version of PySpark, which runs a script.
pub(crate) fn pyspark(version: &str, script: &str) -> Result<Command> {
    let directory = match version {
        SPARK_VERSION => Some(spark_home()?.join("..")),
        "4.0" => None,
        _ => Some(variable("LIBRA_TEST_CLIENTS")?.join(format!("pyspark-{version}"))),
    };
    let mut command = program("python")?;
    command.envs(directory.map(|directory| ("PYTHONPATH", directory)));
    command.arg(file(script));
    Ok(command)
}

/// Starts a client that the test kills.
pub(crate) fn spawn(command: Command) -> Result<GroupProcess> {
    GroupProcess::start("the client", command, Path::new("/dev/null"))
}

/// Java with Spark's JDBC driver, which runs a program of one file.
pub(crate) fn java() -> Result<Command> {
    let jars = spark_home()?.join("jars");
    // The driver's classes come first, because Spark has older ones with the same names.
    let driver = ["jdbc", "jvm"].map(|part| {
        let name = format!("connect-repl/spark-connect-client-{part}_2.13-{SPARK_VERSION}.0.jar");
        jars.join(name)
    });
    let path = std::env::join_paths(driver.into_iter().chain([jars.join("*")]))?;
    Ok(java_with(&path))
}

/// Java with these jars, which runs a program of one file.
pub(crate) fn java_with(jars: &OsStr) -> Command {
    let mut command = Command::new("java");
    command
        .arg("--add-opens=java.base/java.nio=ALL-UNNAMED")
        .arg("--add-opens=java.base/sun.util.calendar=ALL-UNNAMED")
        .arg("-cp")
        .arg(jars);
    command
}

/// How a cell has ended.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Value(Value),
    Error(CellError),
}

/// The exception of a cell.
#[derive(Debug, Deserialize)]
pub(crate) struct CellError {
    /// Spark's error class.
    pub(crate) class: Option<String>,
    pub(crate) message: String,
}

/// Python code that returns the `id` of the first row.
pub(crate) fn first_id(query: &str) -> String {
    format!("spark.sql(\"{query}\").first().id")
}

/// A notebook with PySpark. The first cell creates its session `spark`.
pub(crate) struct Notebook {
    _process: Child,
    cells: ChildStdin,
    outcomes: Lines<BufReader<ChildStdout>>,
}

impl Notebook {
    /// Opens a notebook at a coordinator, with URL parameters such as `;user_id=ann`.
    pub(crate) fn at(node: &Libra, parameters: &str) -> Result<Self> {
        Self::open(
            &format!("sc://127.0.0.1:{}/{parameters}", node.connect()),
            &[],
        )
    }

    /// Opens a notebook that trusts only this CA. A token in the parameters implies TLS.
    pub(crate) fn with_tls(node: &Libra, ca: &Path, parameters: &str) -> Result<Self> {
        let url = format!("sc://127.0.0.1:{}/{parameters}", node.connect());
        let ca = ca.display().to_string();
        Self::open(&url, &[("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", &ca)])
    }

    /// Opens a notebook that connects to the first of these nodes that it can reach.
    pub(crate) fn at_any(cluster: &Cluster, nodes: &[u64]) -> Result<Self> {
        let address = |id: &u64| Ok(format!("127.0.0.1:{}", cluster.node(*id)?.connect()));
        let addresses: Vec<_> = nodes.iter().map(address).collect::<Result<_>>()?;
        let target = format!("ipv4:{}", addresses.join(","));
        Self::open("sc://coordinators", &[("TARGET", &target)])
    }

    fn open(url: &str, variables: &[(&str, &str)]) -> Result<Self> {
        let mut command = pyspark(SPARK_VERSION, "notebook.py")?;
        command.arg(url).envs(variables.iter().copied());
        let mut process = tokio::process::Command::from(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let outcomes = process.stdout.take().context("no output")?;
        Ok(Self {
            cells: process.stdin.take().context("no input")?,
            outcomes: BufReader::new(outcomes).lines(),
            _process: process,
        })
    }

    /// Starts a cell with this Python code.
    pub(crate) async fn begin(&mut self, cell: &str) -> Result<()> {
        let line = format!("{}\n", Value::from(cell));
        Ok(self.cells.write_all(line.as_bytes()).await?)
    }

    /// Waits for the running cell, and returns its value.
    pub(crate) async fn value(&mut self) -> Result<Value> {
        match self.outcome().await? {
            Outcome::Value(value) => Ok(value),
            Outcome::Error(error) => bail!("the cell failed: {}", error.message),
        }
    }

    /// Waits for the running cell, and returns its exception.
    pub(crate) async fn error(&mut self) -> Result<CellError> {
        match self.outcome().await? {
            Outcome::Value(value) => bail!("the cell did not fail: {value}"),
            Outcome::Error(error) => Ok(error),
        }
    }

    /// Runs a cell and returns its value.
    pub(crate) async fn run(&mut self, cell: &str) -> Result<Value> {
        self.begin(cell).await?;
        self.value().await
    }

    /// Runs a cell and returns its exception.
    pub(crate) async fn error_of(&mut self, cell: &str) -> Result<CellError> {
        self.begin(cell).await?;
        self.error().await
    }

    async fn outcome(&mut self) -> Result<Outcome> {
        let line = timeout(TIME_LIMIT, self.outcomes.next_line()).await;
        let line = line.context("the cell does not end")??;
        let line = line.context("the notebook has ended")?;
        serde_json::from_str(&line).with_context(|| line.clone())
    }
}
