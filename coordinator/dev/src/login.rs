//! Logs in to coordinators that require a token. Uses the administrator's token, which the coordinators have written
//! to a file at their first start.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use crate::nodes::Nodes;
use crate::settings::{Authentication, Settings};
use crate::{POLL_INTERVAL, Stop, quoted};

/// Name of the file with the token. It is in the data directory of the node that was the cluster's first leader.
const TOKEN_FILE: &str = "admin-token";
const TOKEN_FILE_TIMEOUT: Duration = Duration::from_secs(30);
/// Environment variable from which `libra` reads the token.
const TOKEN_VARIABLE: &str = "LIBRA_TOKEN";

/// An administrator's token.
pub(crate) struct Login {
    pub(crate) token: String,
    /// File with the token; `None` if the token comes from an environment variable.
    file: Option<PathBuf>,
}

impl Login {
    /// Finds the token; `None` if authentication is off or `stop` is requested.
    pub(crate) fn find(settings: &Settings, nodes: &Nodes, stop: &Stop) -> Result<Option<Self>> {
        match settings.authentication {
            Authentication::Off => return Ok(None),
            Authentication::Token => {}
            Authentication::Other => bail!(
                "this program logs in with a token: add `token` to libra.security.authentication"
            ),
        }
        for name in [TOKEN_VARIABLE, "LIBRA_BOOTSTRAP_TOKEN"] {
            if let Some(token) = std::env::var(name).ok().filter(|token| !token.is_empty()) {
                return Ok(Some(Self { token, file: None }));
            }
        }
        let deadline = Instant::now() + TOKEN_FILE_TIMEOUT;
        while !stop.is_requested() {
            let files = nodes
                .all()
                .iter()
                .map(|node| node.data_dir.join(TOKEN_FILE));
            // After a crash at the first start, an older file with an invalid token may exist on another node.
            let newest =
                files.max_by_key(|file| fs::metadata(file).and_then(|it| it.modified()).ok());
            if let Some(file) = newest
                && let Ok(token) = fs::read_to_string(&file)
                && !token.trim().is_empty()
            {
                return Ok(Some(Self {
                    token: token.trim().to_owned(),
                    file: Some(file),
                }));
            }
            ensure!(
                Instant::now() < deadline,
                "the coordinators ask for a token, and none has written {TOKEN_FILE}: set {TOKEN_VARIABLE} to an \
                 administrator's token"
            );
            std::thread::park_timeout(POLL_INTERVAL);
        }
        Ok(None)
    }

    /// The shell commands for the login, which the user pastes first. If the token is in a file, the commands contain
    /// the file's path instead of the token.
    pub(crate) fn commands(&self, url: &str) -> String {
        let token = match &self.file {
            Some(file) => format!("\"$(cat {})\"", quoted(file)),
            None => format!("'{}'", self.token.replace('\'', "'\\''")),
        };
        format!(
            "\n# First log in: this is for libra, PySpark, curl and the examples of the documentation\n\
             export {TOKEN_VARIABLE}={token}\n\
             export SPARK_CONNECT_AUTHENTICATE_TOKEN=\"${TOKEN_VARIABLE}\"\n\
             curl() {{ command curl -H \"Authorization: Bearer ${TOKEN_VARIABLE}\" \"$@\"; }}\n\
             \n# In a browser, {url} asks for the same token\n\
             echo \"${TOKEN_VARIABLE}\"\n"
        )
    }
}
