//! Prepares the first steps of the user: waits until the coordinators are ready, creates example tables through them,
//! and prints commands to paste.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use crate::login::Login;
use crate::nodes::{Node, Nodes};
use crate::options::{Options, TableFormat};
use crate::ports::get;
use crate::settings::Settings;
use crate::{Backend, POLL_INTERVAL, Stop, print, quoted, say};

/// Name of each table, and the query for its rows.
pub(crate) const TABLES: [(&str, &str); 2] = [
    (
        "mydata",
        "SELECT id, concat('name-', id) AS name, \
         CAST(id * 1.25 AS decimal(12, 2)) AS amount, \
         date_add(DATE'2025-01-01', CAST(id % 365 AS int)) AS day \
         FROM range(1, 1001)",
    ),
    (
        "large_table",
        "SELECT id, concat('category-', id % 10) AS category, \
         CAST(id % 100000 / 100 AS decimal(12, 2)) AS amount, \
         timestamp_seconds(1735689600 + id * 30) AS at \
         FROM range(1, 1000001)",
    ),
];
/// A statement that needs a table format.
const MERGE: &str = "MERGE INTO mydata t USING (SELECT 1 AS id) s ON t.id = s.id WHEN MATCHED THEN UPDATE SET amount = 0";
/// A subquery that holds its slot for longer than a server takes to start.
const SLEEP: &str = r#"(SELECT reflect(\"java.lang.Thread\", \"sleep\", 60000L) FROM range(1))"#;
/// The session that creates the tables in ISOLATED mode.
const TABLES_SESSION: &str = "libra-dev";
/// The example sessions for the option `--isolated`. Each session has its own server.
const USERS: [&str; 2] = ["user-alice", "user-bob"];
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a failed statement is retried. A session that is left from an earlier start of `libra dev` fails at first,
/// but is reopened within seconds.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the coordinators are ready, creates the example tables, and prints commands to paste.
pub(crate) fn prepare(
    libra: &Path,
    options: &Options,
    settings: &Settings,
    nodes: &mut Nodes,
    backend: &Backend,
    stop: &Stop,
) -> Result<()> {
    let ready = stop.poll(READY_TIMEOUT, || {
        nodes.report_ended(true)?;
        Ok(nodes.all().iter().all(is_ready).then_some(()))
    })?;
    ensure!(
        ready.is_some(),
        "the coordinators are not ready after {} s",
        READY_TIMEOUT.as_secs()
    );
    let Some(first) = nodes.all().first() else {
        bail!("there is no coordinator");
    };
    let login = Login::find(settings, nodes, stop)?;
    let sql = Sql {
        libra,
        url: &first.url,
        login: login.as_ref(),
        stop,
    };
    let session = if options.isolated {
        USERS[0]
    } else if settings.is_isolated {
        TABLES_SESSION
    } else {
        "default"
    };
    if options.elastic && !options.no_tables {
        say("the first statement starts a Spark server");
    }
    if options.isolated && options.catalog.is_none() {
        let users = USERS.join(" and ");
        say(&format!("starting the Spark servers of {users}"));
        std::thread::scope(|scope| {
            let started = USERS.map(|user| scope.spawn(|| sql.run(user, "SELECT 1")));
            let ended = started.into_iter().map(|user| user.join());
            ended.flatten().collect::<Result<()>>()
        })?;
    }
    if !options.no_tables {
        let format = options.table_format.map_or("parquet", TableFormat::name);
        for (table, rows) in TABLES {
            say(&format!("creating the table {table}"));
            let create = format!("CREATE TABLE IF NOT EXISTS {table} USING {format} AS {rows}");
            sql.run(session, &create)?;
        }
    }
    // The catalog may start later: some need the issuer first. With the user's identity, it may also refuse this user.
    if options.catalog.is_some()
        && !settings.has_user_catalog
        && let Err(error) = sql.run_once(session, "SHOW SCHEMAS")
    {
        say(&format!(
            "warning: the catalog does not list its schemas: {error}"
        ));
    }
    if !stop.is_requested() {
        let login = login.map_or_else(String::new, |login| login.commands(&first.url));
        let text = commands(libra, options, settings, nodes.all(), backend, &login);
        print(&text);
    }
    Ok(())
}

fn is_ready(node: &Node) -> bool {
    let address = node.url.strip_prefix("http://").unwrap_or(&node.url);
    get(address, "/actuator/health/readiness")
        .is_ok_and(|answer| answer.split(' ').nth(1) == Some("200"))
}

/// Runs SQL with the program `libra`.
struct Sql<'a> {
    libra: &'a Path,
    url: &'a str,
    login: Option<&'a Login>,
    stop: &'a Stop,
}

impl Sql<'_> {
    fn run(&self, session: &str, code: &str) -> Result<()> {
        let deadline = Instant::now() + STATEMENT_TIMEOUT;
        loop {
            let result = self.run_once(session, code);
            if result.is_ok() || Instant::now() >= deadline {
                return result;
            }
            std::thread::park_timeout(POLL_INTERVAL * 5);
        }
    }

    fn run_once(&self, session: &str, code: &str) -> Result<()> {
        let mut command = Command::new(self.libra);
        command
            .args(["sql", "--url", self.url, "--session", session, "-e", code])
            .stdin(Stdio::null());
        if let Some(login) = self.login {
            command.env("LIBRA_TOKEN", &login.token);
        }
        let output = command.output()?;
        if output.status.success() || self.stop.is_requested() {
            return Ok(());
        }
        bail!("{}", String::from_utf8_lossy(&output.stderr).trim())
    }
}

/// Python code that runs a query with PySpark.
fn pyspark(port: u16, table: &str) -> String {
    format!(
        "from pyspark.sql import SparkSession as S; \
         S.builder.remote(\"sc://localhost:{port}\").getOrCreate().sql(\"SELECT * FROM {table}\").show()"
    )
}

/// The text with commands to paste into another terminal.
fn commands(
    libra: &Path,
    options: &Options,
    settings: &Settings,
    nodes: &[Node],
    backend: &Backend,
    login: &str,
) -> String {
    let url = nodes.first().map_or("", |node| &node.url);
    let session = if options.isolated {
        USERS[0]
    } else if settings.is_isolated {
        "alice"
    } else {
        "default"
    };
    let table = if options.no_tables {
        "range(5)"
    } else {
        "mydata LIMIT 5"
    };
    let libra = quoted(libra);
    let mut text = format!("\nLibra is ready: {url}, API reference: {url}/swagger-ui\n");
    let _ = match backend {
        Backend::Server(spark) => writeln!(
            text,
            "Spark's web pages: {}/jobs/, its log: {}",
            spark.ui(),
            spark.server.log.display()
        ),
        Backend::Cluster(cluster) if options.elastic => writeln!(
            text,
            "Spark servers autoscale with the load: {url}/servers, Spark's cluster: {}",
            cluster.ui()
        ),
        Backend::Cluster(cluster) => writeln!(
            text,
            "The Spark servers of {}: {}",
            USERS.join(" and "),
            cluster.ui()
        ),
        Backend::Remote(_) => Ok(()),
    };
    let _ = write!(
        text,
        "Ctrl-C stops everything. Paste this into another terminal:\n{login}\
         \n# Run a query and wait up to 30 s for its result\n\
         curl -s -X POST '{url}/api/v1/sessions/{session}/statements?wait=30' \
         -H 'Content-Type: application/json' -d '{{\"code\": \"SELECT * FROM {table}\", \"kind\": \"sql\"}}'\n\
         \n# The same query, shown as a table. Omit -e for an interactive prompt\n\
         {libra} sql --url {url} --session {session} -e 'SELECT * FROM {table}'\n\
         \n# PySpark, after: pip install pyspark-client=={}\n\
         python3 - <<< '{}'\n",
        options.spark_version(),
        pyspark(nodes.first().map_or(0, |node| node.connect), table)
    );
    if options.catalog.is_some() {
        let _ = writeln!(
            text,
            "\n# List the catalog's schemas\n{libra} sql --url {url} --session {session} -e 'SHOW SCHEMAS'"
        );
    }
    if settings.has_user_catalog {
        let _ = writeln!(
            text,
            "\n# The issuer that the catalog must trust\ncurl -s {url}/.well-known/openid-configuration"
        );
    }
    if options.table_format.is_some() && !options.no_tables {
        let _ = writeln!(
            text,
            "\n# Change rows\n{libra} sql --url {url} --session {session} -e '{MERGE}'"
        );
    }
    if options.elastic
        && let Some(first) = nodes.first()
    {
        let _ = writeln!(
            text,
            "\n# Keep six PySpark sessions busy: Libra starts more servers, and ends them when they are idle\n\
             for n in 1 2 3 4 5 6; do python3 - <<< '{}' & done\n\
             \n# Show how many servers are running, and why\n\
             {libra} admin server-groups list --endpoint 127.0.0.1:{}",
            pyspark(first.connect, SLEEP),
            first.grpc
        );
    }
    if let Backend::Server(spark) = backend
        && let Some(pid) = spark.server.pid()
    {
        let _ = writeln!(
            text,
            "\n# Kill Spark: it starts again, and sessions keep their views and settings\nkill -9 {pid}   # Spark"
        );
    }
    if nodes.len() > 1 {
        let count = nodes.len();
        let _ = writeln!(
            text,
            "\n# {count} coordinators: every one answers every request"
        );
        for Node { url, id, .. } in nodes {
            let _ = writeln!(text, "curl -s '{url}/api/v1/cluster'   # node {id}");
        }
        text.push_str(
            "\n# Kill one node: the others take over its sessions and running statements\n",
        );
        for node in nodes {
            if let Some(pid) = node.pid {
                let _ = writeln!(text, "kill -9 {pid}   # node {}", node.id);
            }
        }
    }
    text
}
