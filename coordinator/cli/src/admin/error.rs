//! Errors of `libra admin`, with exit codes and advice.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use thiserror::Error;
use tonic::{Code, Status};

use super::explain::{ADVICE_AFTER_TIMEOUT, explain};
use crate::report::Failure;
use crate::{EXIT_FAILED, EXIT_USAGE};
use libra_proto::types::Address;

/// Exit code: no coordinator or no leader could be reached. Nothing was changed.
const EXIT_UNAVAILABLE: u8 = 3;
const ADVICE_FOR_CA: &str = "specify the CA of the server's certificate with --ca or LIBRA_CA";
/// Exit code: the call timed out, or its answer was lost. The change may have taken effect, or may still do so.
const EXIT_UNKNOWN: u8 = 4;
/// Exit code: the cluster differs from the file of `apply --dry-run`.
const EXIT_DRIFT: u8 = 5;

/// A node that could not be reached.
#[derive(Debug)]
pub(super) struct UnreachableNode {
    pub(super) endpoint: Address,
    pub(super) reason: String,
}

#[derive(Debug, Error)]
pub(super) enum AdminError {
    /// No node accepts connections.
    #[error("cannot {action}: no coordinator can be reached{}", list(failed_nodes))]
    Unreachable {
        action: String,
        failed_nodes: Vec<UnreachableNode>,
    },
    /// The server at `endpoint` speaks HTTP, but not gRPC.
    #[error("cannot {action}: {endpoint} is a REST address, but a gRPC address is needed")]
    RestPort { action: String, endpoint: Address },
    /// The server at `endpoint` accepts only TLS.
    #[error("cannot {action}: {endpoint} needs TLS")]
    NeedsTls { action: String, endpoint: Address },
    /// The request timed out.
    #[error("cannot {action}: {endpoint} did not answer within {} s", timeout.as_secs())]
    TimedOut {
        action: String,
        endpoint: Address,
        timeout: Duration,
    },
    /// The connection broke after a change was sent.
    #[error(
        "the request to {action} was sent to {endpoint}, but its answer was lost ({reason}); the change may have taken effect"
    )]
    AnswerLost {
        action: String,
        endpoint: Address,
        reason: String,
    },
    /// The server returned an error.
    #[error("cannot {action}: {}", explain(status).reason)]
    Refused { action: String, status: Box<Status> },
    /// Only a part of the command was carried out.
    #[error("cannot {action} completely:\n  {}", failures.join("\n  "))]
    Partial {
        action: String,
        failures: Vec<String>,
    },
    /// The user did not confirm the command.
    #[error("not confirmed: nothing was changed")]
    Declined,
    /// The command needs a confirmation, but there is no terminal.
    #[error("cannot {action} without confirmation, and there is no terminal for a prompt")]
    NoTerminal { action: String },
    /// Invalid combination of arguments.
    #[error("{what}")]
    Arguments { what: String, next: String },
    /// The file of `apply` has mistakes. Each begins with file name and line.
    #[error("cannot apply the file; nothing was changed:\n  {}", mistakes.join("\n  "))]
    InvalidSetup { mistakes: Vec<String> },
    /// A dry run has found differences, and has printed them.
    #[error("the cluster differs from the file")]
    Drift,
    /// A local file cannot be read or written.
    #[error("cannot {action} {}", path.display())]
    File {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The data directory of a stopped node cannot be backed up.
    #[error("cannot back up the data directory {}", path.display())]
    DataDirectory {
        path: PathBuf,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The file for the backup already exists.
    #[error("{} already exists", path.display())]
    Exists { path: PathBuf },
    /// Another version of Libra has written the backup file.
    #[error("{} cannot be restored: {what}", path.display())]
    BackupFormat { path: PathBuf, what: String },
    /// The backup file is incomplete or damaged.
    #[error("{} is damaged: {what}", path.display())]
    Damaged { path: PathBuf, what: String },
    #[error("cannot write the answer")]
    Output(#[from] io::Error),
}

fn list(failed_nodes: &[UnreachableNode]) -> String {
    let line = |node: &UnreachableNode| format!("\n  {}: {}", node.endpoint, node.reason);
    failed_nodes.iter().map(line).collect()
}

impl AdminError {
    pub(super) fn refused(action: &str, status: Status) -> Self {
        Self::Refused {
            action: action.to_owned(),
            status: Box::new(status),
        }
    }

    /// Returns a function that turns an error of the system into [`AdminError::File`].
    pub(super) fn file(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File {
            action,
            path: path.clone(),
            source,
        }
    }

    /// The exit code, as `libra admin --help` documents it.
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::Unreachable { .. } | Self::RestPort { .. } | Self::NeedsTls { .. } => {
                EXIT_UNAVAILABLE
            }
            Self::TimedOut { .. } | Self::AnswerLost { .. } => EXIT_UNKNOWN,
            Self::Refused { status, .. } => match status.code() {
                Code::InvalidArgument => EXIT_USAGE,
                Code::Unavailable => EXIT_UNAVAILABLE,
                Code::DeadlineExceeded | Code::Cancelled => EXIT_UNKNOWN,
                _ => EXIT_FAILED,
            },
            Self::NoTerminal { .. } | Self::Arguments { .. } | Self::InvalidSetup { .. } => {
                EXIT_USAGE
            }
            Self::Drift => EXIT_DRIFT,
            _ => EXIT_FAILED,
        }
    }

    /// Advice for the user, if there is any.
    pub(super) fn next_step(&self) -> Option<String> {
        let next = match self {
            Self::Unreachable { failed_nodes, .. }
                if failed_nodes
                    .iter()
                    .any(|it| it.reason.contains("certificate")) =>
            {
                ADVICE_FOR_CA
            }
            Self::Unreachable { .. } => {
                "check that `libra serve` is running there; --endpoint or LIBRA_ADMIN_ENDPOINT \
                 sets the gRPC addresses of the nodes (libra.node.grpc), separated by commas"
            }
            Self::RestPort { .. } => {
                "set the node's gRPC address (libra.node.grpc, port 9090 by default) with \
                 --endpoint or LIBRA_ADMIN_ENDPOINT"
            }
            Self::NeedsTls { .. } => ADVICE_FOR_CA,
            Self::TimedOut { .. } => ADVICE_AFTER_TIMEOUT,
            Self::AnswerLost { .. } => {
                "check with the `list` command whether the change was made, or run the command again. \
                 A second `tokens create` makes a second token"
            }
            Self::Refused { status, .. } => return explain(status).next,
            Self::Partial { .. } | Self::InvalidSetup { .. } => {
                "fix the errors above, and run the command again"
            }
            Self::NoTerminal { .. } => "add --yes to confirm",
            Self::Arguments { next, .. } => next,
            Self::Exists { .. } => "choose another name, or overwrite the file with --force",
            Self::BackupFormat { .. } => "restore it with the version of Libra that wrote it",
            Self::Damaged { .. } => "make a new backup; this file cannot be restored",
            Self::Declined
            | Self::Drift
            | Self::DataDirectory { .. }
            | Self::File { .. }
            | Self::Output(_) => {
                return None;
            }
        };
        Some(next.to_owned())
    }

    /// Whether the program that reads the standard output has ended, as in `… | head`. This does not count as a
    /// failure.
    pub(super) fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Output(source) if source.kind() == io::ErrorKind::BrokenPipe)
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        Self::with_advice(error.exit_code(), &error, error.next_step().as_deref())
    }
}
