//! An OpenID Connect provider as a process: `oidc-provider-mock` from `tests/requirements.txt`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::process::{Child, Command};

use super::api::Api;
use super::wait::until;

const STARTED_WITHIN: Duration = Duration::from_secs(40);

/// A running provider. It creates new keys at each start, lets anybody log in by name, and accepts
/// any client.
#[derive(Debug)]
pub struct IdentityProvider {
    /// URL of the provider, which is also the issuer of its tokens.
    pub url: String,
    _process: Child,
}

impl IdentityProvider {
    /// Starts a provider with the user `alice` in the group `analysts`.
    ///
    /// # Errors
    /// If it is missing, or does not answer in time.
    pub async fn start(port: u16) -> Result<Self> {
        let python = std::env::var("LIBRA_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned());
        let directory = Path::new(&python).parent().unwrap_or(Path::new(""));
        let users = r#"{"sub": "alice", "groups": ["analysts"]}"#;
        let process = Command::new(directory.join("oidc-provider-mock"))
            .args(["--port", &port.to_string(), "--user-claims", users])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("oidc-provider-mock of tests/requirements.txt")?;
        let url = format!("http://127.0.0.1:{port}");
        let api = Api::new(&url)?;
        until("the provider to answer", STARTED_WITHIN, || async {
            Ok(api.get("/jwks").await.is_ok())
        })
        .await?;
        Ok(Self {
            url,
            _process: process,
        })
    }
}
