//! The number of files that the process may open. Each connection is one of them.

use libra_config::Config;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit of open files as far as the process may. If the limit is too low for the configured number of
/// connections, reduces this number.
pub(super) fn prepare(config: &mut Config) {
    let limit = getrlimit(Resource::Nofile);
    let highest = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, highest) {
        tracing::debug!(%error, "cannot raise the open file limit");
    }
    let Some(files) = getrlimit(Resource::Nofile).current else {
        return;
    };
    // The other half is for the log, results, and connections to Spark and other nodes.
    let max = files / 2;
    let connections = &mut config.limits.connections;
    if *connections > max {
        tracing::warn!(
            "the open file limit of {files} allows only {max} client connections, but libra.limits.connections is \
             {connections}: raise the open file limit (ulimit -n)"
        );
        *connections = max;
    }
}
