//! Runs the programs of this machine's Spark, with no more of the coordinator's environment than they need.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::Stdio;

use libra_config::Launch;
use libra_config::data_directory::original_umask;
use tokio::process::Command;

/// Without this variable, Java cannot use file names and arguments with letters such as `ä`. Services often lack it.
pub(crate) const CHARACTER_SET: (&str, &str) = ("LC_CTYPE", "C.UTF-8");
/// Shell script that replaces itself with the program. The program keeps running when the coordinator ends.
pub(crate) const EXEC_SCRIPT: &str = r#"exec "$@""#;
/// Environment variables that a driver inherits from the coordinator. Other variables are not passed on, because they
/// may contain secrets.
const INHERITED: &str = "PATH HOME USER LOGNAME LANG TZ TMPDIR JAVA_HOME";
/// Prefixes of the names of further environment variables that a driver inherits.
const INHERITED_PREFIXES: [&str; 6] = ["LC_", "SPARK_", "HADOOP_", "YARN_", "KRB5", "KUBE"];
/// The variables that give a program an identity in Hadoop. With `run-as: user`, no program inherits them.
const IDENTITY: &str = "KRB5CCNAME KRB5_KTNAME KRB5_CLIENT_KTNAME HADOOP_USER_NAME HADOOP_PROXY_USER HADOOP_TOKEN \
    HADOOP_TOKEN_FILE_LOCATION SPARK_USER";
/// Without this, Hadoop would find the default ticket cache of the coordinator's Unix user.
const NO_TICKET: (&str, &str) = ("KRB5CCNAME", "FILE:/nonexistent/libra");

/// Returns a command whose arguments are a program of Spark, which `script` runs.
pub(crate) fn command(launch: &Launch, script: &str) -> Command {
    let mut command = Command::new("sh");
    command
        .args([
            "-c",
            &format!("umask {}\n{script}", original_umask()),
            "libra",
        ])
        .env_clear()
        .envs([CHARACTER_SET])
        .envs(inherited_environment(launch))
        .env("SPARK_HOME", &launch.spark_home)
        .stdin(Stdio::null())
        // Signals for the coordinator, such as Ctrl-C, must not reach a driver.
        .process_group(0);
    command
}

/// The environment variables that Spark's programs inherit from the coordinator.
pub(crate) fn inherited_environment(launch: &Launch) -> Vec<(String, String)> {
    let is_in = |list: &str, name: &str| list.split(' ').any(|it| it == name);
    let mut variables: Vec<_> = std::env::vars().collect();
    variables.retain(|(name, _)| {
        is_in(INHERITED, name) || INHERITED_PREFIXES.iter().any(|it| name.starts_with(it))
    });
    if launch.hadoop.runs_as_user() {
        variables.retain(|(name, _)| !is_in(IDENTITY, name));
        variables.push((NO_TICKET.0.to_owned(), NO_TICKET.1.to_owned()));
    }
    variables
}

/// Creates a file that only its owner can read: settings may be secrets.
pub(crate) fn new_private_file(path: &Path) -> io::Result<File> {
    let _ = fs::remove_file(path);
    OpenOptions::new()
        .append(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
}
