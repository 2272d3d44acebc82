//! Runs `spark.fence-command`, which makes sure that the machine of a silent Spark server is off.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use libra_proto::registry::LockOwner;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::BackgroundService;

/// A server that blocks a table or a recovery is fenced after this much silence. Also the pause after a failure.
pub(super) const FENCE_AFTER: Duration = Duration::from_secs(30);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs the command once, and records a confirmed termination if it succeeds.
pub(super) async fn fence(service: BackgroundService, command: PathBuf, owner: LockOwner) {
    let (server, host) = (&owner.server, &owner.host);
    tracing::warn!(server, host, "fencing the machine of a silent Spark server");
    match run(&command, host).await {
        Ok(()) => {
            let evidence = format!("spark.fence-command has succeeded for {host}");
            while service.record_termination(&owner, &evidence).await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
        }
        Err(error) => {
            tracing::error!(server, host, command = %command.display(), error, "spark.fence-command has failed");
            sleep(FENCE_AFTER).await;
        }
    }
}

async fn run(command: &Path, host: &str) -> Result<(), String> {
    let mut command = Command::new(command);
    let output = command
        .arg(host)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = timeout(COMMAND_TIMEOUT, output).await;
    let output = output.map_err(|_| format!("it has not ended within {COMMAND_TIMEOUT:?}"))?;
    let output = output.map_err(|error| error.to_string())?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let failure = || {
        format!(
            "{}: {}",
            output.status,
            errors.lines().last().unwrap_or_default()
        )
    };
    output.status.success().then_some(()).ok_or_else(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_exit_code_0_confirms_termination() {
        assert_eq!(run(Path::new("test"), "spark-1").await, Ok(()));
        for command in ["false", "/no/such/program"] {
            assert!(run(Path::new(command), "spark-1").await.is_err());
        }
    }
}
