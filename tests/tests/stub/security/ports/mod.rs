//! One table of access rights: all operations of all ports, for each kind of caller.
//!
//! - `rows`: the table. `flight`, `thrift`: its rows for these ports.
//! - `callers`: the callers, and how they send requests.
//! - `known`: names of all operations. Each needs a row.

mod callers;
mod flight;
mod known;
mod rows;
mod thrift;

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use libra_tests::harness::{Certificates, Libra, until_some};
use libra_tests::scene::{TIME_LIMIT, stub};
use serde_json::Value;

use callers::{Caller, World};

/// Expected results of an operation: one character for each caller, in the order of [`Caller::ALL`].
///
/// `+`: allowed. `?`: a valid credential is missing. `-`: forbidden. `0`: not found.
pub(crate) type Right = &'static str;

/// One line of the table.
#[derive(Debug)]
pub(crate) struct Row {
    /// Name of the operation at its port. With Flight SQL `METHOD + COMMAND`, if the message has a command.
    pub(crate) operation: String,
    pub(crate) right: Right,
    pub(crate) request: Request,
}

#[derive(Debug)]
pub(crate) enum Request {
    /// `METHOD /path` and a body. `{caller}` stands for the caller's name. A path for the Livy port has the prefix
    /// [`callers::LIVY`].
    Rest(String, String),
    /// A port, a path and a message.
    Grpc(Port, String, Vec<u8>),
    /// A method, and the identifier of its handle.
    Thrift(String, Vec<u8>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Admin,
    Connect,
    Flight,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_caller_may_do_the_same_on_all_ports_and_no_operation_is_left_out() -> Result<()> {
    let (stub, certificates) = (stub().await?, Certificates::new(&[]).await?);
    let mut node = Libra::on(stub.connection_string())
        // Only the caller with a node's certificate uses TLS.
        .set("libra.tls.optional", true)
        .set("libra.session.mode", "ISOLATED")
        .set("libra.session.max-sessions", 100)
        // No master listens there, so batches wait for their drivers.
        .set("libra.batches.master", "spark://127.0.0.1:1")
        .set("spark.launch.jar", "http://127.0.0.1:1/none.jar")
        .set("libra.security.authentication", "token")
        .set("libra.audit.file", "audit.log")
        .env("LIBRA_BOOTSTRAP_TOKEN", callers::BOOTSTRAP.as_str())
        .prepare()?;
    for (key, value) in certificates.of_node(1) {
        node.set_env(key, Some(&value));
    }
    node.start().await?;
    let world = World::new(&node, &certificates).await?;
    let rows = rows::all(&world);

    let listed = rows.iter().flat_map(|row| row.operation.split(" + "));
    let listed: BTreeSet<_> = listed.map(str::to_owned).collect();
    let known = known::operations(&world).await?;
    let missing: Vec<_> = known.difference(&listed).collect();
    ensure!(missing.is_empty(), "operations without a row: {missing:#?}");

    let cells = rows.iter().flat_map(|row| {
        Caller::ALL
            .into_iter()
            .zip(row.right.chars())
            .map(move |(caller, expected)| (row, caller, expected))
    });
    let mut cells: Vec<_> = cells.collect();
    // The audit has only a user's first 200 refusals of a minute, and those of Alice's expired token count too.
    cells.sort_by_key(|(_, caller, expected)| matches!((caller, expected), (Caller::Expired, '?')));
    let mut wrong = Vec::new();
    for (row, caller, expected) in cells {
        let answer = world.ask(caller, &row.request).await?;
        if !answer.is(expected) {
            let (operation, text) = (&row.operation, answer.text);
            wrong.push(format!(
                "{operation} as {caller:?}: {expected} expected, {text}"
            ));
        }
    }
    ensure!(wrong.is_empty(), "{wrong:#?}");
    check_refusals(&audit(&node)?, &rows)?;
    check_actions_for_alice(&node, &world).await
}

/// Lines of the node's audit log.
fn audit(node: &Libra) -> Result<Vec<Value>> {
    let text = std::fs::read_to_string(node.data_dir().with_file_name("audit.log"))?;
    let lines = text.lines().map(serde_json::from_str);
    Ok(lines.collect::<Result<_, _>>()?)
}

/// Checks that the audit log has both names when an administrator acts for Alice, or accesses her objects.
async fn check_actions_for_alice(node: &Libra, world: &World) -> Result<()> {
    world.act_for_alice().await?;
    for (what, who, for_whom) in [
        ("session-created", "/proxy", "/user"),
        ("statement", "/proxy", "/user"),
        ("statement", "/cancelledBy", "/user"),
        ("session-ended", "/proxy", "/change/user"),
        ("result-read", "/user", "/owner"),
    ] {
        until_some(
            &format!("{what} by bootstrap for alice"),
            TIME_LIMIT,
            || async {
                let lines = audit(node)?;
                let is = |line: &Value, path, name| line.pointer(path).is_some_and(|it| it == name);
                let is_it = |line: &&Value| {
                    line["what"] == what
                        && is(line, who, "bootstrap")
                        && is(line, for_whom, "alice")
                };
                Ok(lines.iter().find(is_it).map(drop))
            },
        )
        .await?;
    }
    Ok(())
}

/// Checks that the audit log has each refusal of a user with a valid credential, on all ports.
fn check_refusals(audit: &[Value], rows: &[Row]) -> Result<()> {
    let mut missing = Vec::new();
    for row in rows {
        let cells = Caller::ALL.into_iter().zip(row.right.chars());
        for (caller, _) in
            cells.filter(|(caller, it)| caller.is_user() && is_audited_refusal(row, *it))
        {
            let request = audited_request(&row.request, caller);
            let is_it = |line: &Value| {
                line["what"] == "refusal"
                    && line["user"] == caller.name()
                    && normalized(&line["request"]) == request
            };
            if !audit.iter().any(is_it) {
                missing.push(format!("{} as {caller:?}", row.operation));
            }
        }
    }
    ensure!(missing.is_empty(), "not in the audit: {missing:#?}");
    Ok(())
}

/// Whether a cell of the table is a refusal that the audit log must have. On the Spark Connect port users see
/// only their own sessions, so `0` means there that the object does not exist.
fn is_audited_refusal(row: &Row, cell: char) -> bool {
    let has_own = matches!(row.request, Request::Grpc(Port::Connect, ..));
    cell == '-' || (cell == '0' && !has_own && row.right.contains('+'))
}

/// Name of the request in the audit log.
fn audited_request(request: &Request, caller: Caller) -> String {
    match request {
        Request::Rest(line, _) => {
            let line = line.split('?').next().unwrap_or_default();
            let line = line.replace(callers::LIVY, "");
            line.replace("{caller}", caller.name()).to_lowercase()
        }
        Request::Grpc(Port::Admin, path, _) => {
            let method = path.rsplit('/').next().unwrap_or_default();
            format!("admin/{}", method.to_lowercase())
        }
        Request::Grpc(_, path, _) => path.to_lowercase(),
        Request::Thrift(method, _) => format!("thrift/{method}").to_lowercase(),
    }
}

fn normalized(request: &Value) -> String {
    let request = request.as_str().unwrap_or_default();
    request.replace('_', "").to_lowercase()
}
