//! Runs PySpark from Spark's own directory, in the Python environment that `tests/run` creates from
//! `tests/clients`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::command::create_token;
use super::libra::{Libra, libra_binary};
use super::process::GroupProcess;
use super::variables::required;

/// Time limit for one script of [`run_users`]. It is long enough for many repetitions; nextest ends other tests earlier.
const USERS_TIME_LIMIT: Duration = Duration::from_hours(2);

/// The directory with the Python package `libra_kit`.
const KIT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python");

/// A command that runs a Python interpreter, which can import `libra_kit`.
#[must_use]
pub fn python_with_kit(interpreter: &Path) -> Command {
    let mut command = Command::new(interpreter);
    command.env("PYTHONPATH", KIT);
    command
}

/// A command that runs Python with `libra_kit`, the PySpark of `SPARK_HOME`, pandas and Arrow.
///
/// # Errors
/// If `LIBRA_TEST_CLIENTS` or `SPARK_HOME` is not set.
pub fn pyspark() -> Result<Command> {
    let packages = format!("{KIT}:{}/..", required("SPARK_HOME")?);
    let mut command = python_with_kit(&python()?);
    command
        .env("PYTHONPATH", packages)
        .env_remove("SPARK_HOME")
        .env_remove("SPARK_REMOTE");
    Ok(command)
}

/// Runs a Python script of the directory `tests/tests` as users of a node.
///
/// The script gets the URL of the REST API, the addresses of Spark Connect and Flight SQL, and `arguments`. It can run
/// `libra admin`. What it prints goes to the output of the test.
///
/// # Errors
/// If the script fails, or does not end in time. The error has what it printed.
#[expect(clippy::print_stdout, reason = "scripts print what they have measured")]
pub async fn run_users(script: &str, node: &Libra, arguments: &[&str]) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let mut command = pyspark()?;
    command.arg(path.join(script)).arg(node.api.base());
    command.args([node.connect(), node.flight()].map(|port| format!("127.0.0.1:{port}")));
    command.args(arguments);
    command.env("LIBRA_TEST_BIN", libra_binary()?);
    command.env("LIBRA_ADMIN_ENDPOINT", format!("127.0.0.1:{}", node.grpc()));
    let mut process = GroupProcess::start(script, command, &directory.path().join("log"))?;
    let ended = process.ended(USERS_TIME_LIMIT).await;
    let succeeded = ended.is_ok_and(|status| status.success());
    ensure!(succeeded, "{}", process.printed()?);
    print!("{}", process.printed()?);
    Ok(())
}

/// The tokens for `libra_kit.users`, as JSON.
///
/// # Errors
/// See [`create_token`].
pub async fn tokens_of_users(node: &Libra, admin: &str) -> Result<String> {
    let mut tokens = serde_json::Map::new();
    for (name, user) in [
        ("admin", "admins"),
        ("alice", "alice"),
        ("bob", "bob --group analysts"),
        ("reader", "bob --group analysts --role reader"),
    ] {
        let token = create_token(node, admin, user, None).await?;
        tokens.insert(name.to_owned(), token.into());
    }
    Ok(serde_json::Value::Object(tokens).to_string())
}

/// Path of the Python interpreter.
pub(super) fn python() -> Result<PathBuf> {
    let clients = required("LIBRA_TEST_CLIENTS")?;
    Ok(Path::new(&clients).join("bin/python"))
}
