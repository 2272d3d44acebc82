//! Logs in to coordinators that require a token. Uses the administrator's token, which the coordinators have written
//! to a file at their first start.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use crate::nodes::Nodes;
use crate::settings::{Authentication, Settings};
use crate::{Stop, quoted};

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
    /// Finds the token; `None` if authentication is off.
    pub(crate) fn find(settings: &Settings, nodes: &Nodes, stop: &Stop) -> Result<Option<Self>> {
        match settings.authentication {
            Authentication::Off => return Ok(None),
            Authentication::Token => {}
            Authentication::Other => bail!(
                "`libra dev` logs in with a token: add `token` to libra.security.authentication"
            ),
        }
        for name in [TOKEN_VARIABLE, "LIBRA_BOOTSTRAP_TOKEN"] {
            if let Some(token) = std::env::var(name).ok().filter(|token| !token.is_empty()) {
                return Ok(Some(Self { token, file: None }));
            }
        }
        let login = stop.poll(TOKEN_FILE_TIMEOUT, || Ok(Self::from_file(nodes)))?;
        ensure!(
            login.is_some(),
            "the coordinators require a token, but no coordinator has written {TOKEN_FILE}: set {TOKEN_VARIABLE} to an \
             administrator's token"
        );
        Ok(login)
    }

    fn from_file(nodes: &Nodes) -> Option<Self> {
        let files = nodes
            .all()
            .iter()
            .map(|node| node.data_dir.join(TOKEN_FILE));
        // After a crash at the first start, an older file with an invalid token may exist on another node.
        let file = files.max_by_key(|file| fs::metadata(file).and_then(|it| it.modified()).ok());
        let token = fs::read_to_string(file.as_ref()?).ok()?.trim().to_owned();
        (!token.is_empty()).then_some(Self { token, file })
    }

    /// The shell commands for the login, which the user pastes first. If the token is in a file, the commands contain
    /// the file's path instead of the token.
    pub(crate) fn commands(&self, url: &str) -> String {
        let token = match &self.file {
            Some(file) => format!("\"$(cat {})\"", quoted(file)),
            None => format!("'{}'", self.token.replace('\'', "'\\''")),
        };
        format!(
            "\n# Log in first. These lines set the token for libra, PySpark, curl and the documentation's examples\n\
             export {TOKEN_VARIABLE}={token}\n\
             export SPARK_CONNECT_AUTHENTICATE_TOKEN=\"${TOKEN_VARIABLE}\"\n\
             curl() {{ command curl -H \"Authorization: Bearer ${TOKEN_VARIABLE}\" \"$@\"; }}\n\
             \n# In a browser, {url} asks for the same token\n\
             echo \"${TOKEN_VARIABLE}\"\n"
        )
    }
}
