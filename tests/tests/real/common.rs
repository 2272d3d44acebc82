//! Set-up and requests that several modules share.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use libra_tests::harness::{
    Api, Certificates, CommandOutput, GroupProcess, Libra, LibraBuilder, SharedSpark, Statement,
    Submit, libra, python_with_kit, until,
};
use libra_tests::scene::succeeded;
use reqwest::Method;
use serde_json::{Value, json};

/// Time limit for a statement or a client on a busy machine. It includes the launch of a server.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(180);

/// A coordinator with default settings on the shared Spark.
pub(crate) async fn coordinator() -> Result<(SharedSpark, Libra)> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address).start().await?;
    Ok((spark, libra))
}

/// Starts a node that requires TLS.
pub(crate) async fn start_with_tls(
    mut node: LibraBuilder,
    certificates: &Certificates,
) -> Result<Libra> {
    for (key, value) in certificates.of_node(1) {
        node = node.env(key, &value);
    }
    let mut node = node.prepare()?;
    node.api = node.api.with("https", certificates.client(None)?);
    node.start().await?;
    Ok(node)
}

/// Runs a statement in the default session. It may fail.
pub(crate) async fn try_run(api: &Api, sql: &str) -> Result<Statement> {
    api.run("default", &Submit::sql(sql), TIME_LIMIT).await
}

/// Like [`run_in`], in the default session.
pub(crate) async fn run(api: &Api, sql: &str) -> Result<Statement> {
    run_in(api, "default", sql).await
}

/// Runs a statement that must succeed.
pub(crate) async fn run_in(api: &Api, session: &str, sql: &str) -> Result<Statement> {
    let ended = api.run(session, &Submit::sql(sql), TIME_LIMIT).await?;
    succeeded(&ended).context(sql.to_owned())?;
    Ok(ended)
}

/// Submits a statement in the default session, and returns its id.
pub(crate) async fn begin(api: &Api, sql: &str) -> Result<String> {
    Ok(api.submit("default", &Submit::sql(sql)).await?.job_id)
}

/// Waits for a statement that must succeed.
pub(crate) async fn finish(api: &Api, job: &str) -> Result<Statement> {
    let ended = api.ended(job, TIME_LIMIT).await?;
    succeeded(&ended)?;
    Ok(ended)
}

pub(crate) fn sql_of(user: &str, sql: &str) -> Submit {
    Submit {
        user: Some(user.to_owned()),
        ..Submit::sql(sql)
    }
}

/// Everything that a client can read of a statement: its fields, and its result as pages, Arrow and CSV.
pub(crate) async fn result(api: &Api, statement: &Statement) -> Result<(Statement, Vec<Bytes>)> {
    let job = &statement.job_id;
    let path = format!("sessions/{}/statements/{job}", statement.session_id);
    let mut shown: Statement = api.get(&path).await?.json(&[200])?;
    // It is recorded some seconds after the end.
    shown.usage = None;
    let pages = api.pages(job, 100).await?;
    let mut all: Vec<_> = pages.into_iter().map(|(_, bytes)| bytes).collect();
    all.extend([api.arrow(job).await?, api.csv(job).await?.into()]);
    Ok((shown, all))
}

pub(crate) async fn create_session(api: &Api, body: &Value) -> Result<()> {
    let request = api.request(Method::POST, "sessions").json(body);
    api.send(request).await?.expect(&[201]).map(drop)
}

pub(crate) async fn close_session(api: &Api, id: &str) -> Result<()> {
    let request = api.request(Method::DELETE, &format!("sessions/{id}"));
    api.send(request).await?.expect(&[204]).map(drop)
}

/// Creates or replaces a pool. It has weight 1 and no minimum share, unless `field` is one of these.
pub(crate) async fn put_pool(
    api: &Api,
    name: &str,
    field: &str,
    value: impl Into<Value>,
) -> Result<()> {
    let mut pool = json!({"weight": 1, "minShare": 0, "schedulingMode": "FAIR"});
    pool[field] = value.into();
    let request = api
        .request(Method::PUT, &format!("pools/{name}"))
        .json(&pool);
    api.send(request).await?.expect(&[200, 201]).map(drop)
}

/// Runs `libra admin` on a node without logins.
pub(crate) async fn admin(node: &Libra, line: &str) -> Result<CommandOutput> {
    let line = format!("admin --endpoint 127.0.0.1:{} {line}", node.grpc());
    libra(&Vec::from_iter(line.split(' '))).await
}

/// Python with a script below this directory. `variable` names its environment.
pub(crate) fn python(variable: &'static str, script: &str) -> Result<Command> {
    let environment = std::env::var(variable).context(variable)?;
    let mut command = python_with_kit(&Path::new(&environment).join("bin/python"));
    command.arg(format!(
        "{}/tests/real/{script}",
        env!("CARGO_MANIFEST_DIR")
    ));
    Ok(command)
}

/// Runs a program that must succeed, and returns what it has printed.
pub(crate) async fn output_of(command: Command, limit: Duration) -> Result<String> {
    let log = tempfile::NamedTempFile::new()?;
    let mut process = GroupProcess::start("the client", command, log.path())?;
    let (ended, printed) = (process.ended(limit).await, process.printed()?);
    ensure!(
        ended.as_ref().is_ok_and(|it| it.success()),
        "{ended:?}: {printed}"
    );
    Ok(printed)
}

/// Waits until a program has printed this many lines that begin with `prefix`.
pub(crate) async fn until_printed(
    program: &mut GroupProcess,
    prefix: &str,
    times: usize,
) -> Result<()> {
    until(prefix, 2 * TIME_LIMIT, || {
        let (ended, printed) = (program.exited(), program.printed());
        async move {
            let count = printed?.lines().filter(|it| it.starts_with(prefix)).count();
            ensure!(count >= times || ended?.is_none(), "the program has ended");
            Ok(count >= times)
        }
    })
    .await
    .with_context(|| program.tail(100))
}

pub(crate) fn contains_all(text: &str, parts: &[&str]) -> Result<()> {
    for part in parts {
        ensure!(text.contains(part), "no `{part}` in: {text}");
    }
    Ok(())
}
