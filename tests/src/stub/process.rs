//! The stub as a process, with a typed client of its control port.
//!
//! **Invariant:** the process ends when this handle is dropped, because its standard input closes.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::engine::{Execution, Settings};
use super::net::Mode;
use super::speakers::Turn;
use crate::harness::Api;

/// Time limit for the process to be ready.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// A running `stub-spark`.
#[derive(Debug)]
pub struct StubProcess {
    _child: Child,
    spark: String,
    control: Api,
}

impl StubProcess {
    /// Starts the binary and waits until it is ready.
    ///
    /// # Errors
    /// If it cannot be started, or says nothing in time.
    ///
    /// # Cancel safety
    /// Dropping the future ends the process.
    pub async fn start(binary: &Path, settings: &Settings) -> Result<Self> {
        Self::start_at(binary, settings, "127.0.0.1:0").await
    }

    /// Like [`Self::start`], with the address `listen` for Spark Connect.
    ///
    /// # Errors
    /// If it cannot be started, or says nothing in time.
    ///
    /// # Cancel safety
    /// Dropping the future ends the process.
    pub async fn start_at(binary: &Path, settings: &Settings, listen: &str) -> Result<Self> {
        let mut child = Command::new(binary)
            .args(["--listen", listen])
            .arg("--settings")
            .arg(serde_json::to_string(settings)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", binary.display()))?;
        let stdout = child.stdout.take().context("no standard output")?;
        let mut lines = BufReader::new(stdout).lines();
        let line = tokio::time::timeout(READY_WITHIN, lines.next_line())
            .await
            .context("the stub says nothing")??
            .context("the stub ended at once")?;
        let ports: Value = serde_json::from_str(&line)?;
        let spark = ports["spark"].as_str().context("no address")?;
        let control = ports["control"].as_str().context("no control port")?;
        Ok(Self {
            _child: child,
            spark: spark.to_owned(),
            control: Api::new(control)?,
        })
    }

    /// Address in the form that Spark clients expect: `sc://host:port`.
    #[must_use]
    pub fn connection_string(&self) -> &str {
        &self.spark
    }

    /// All executions, in order of their start.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn executions(&self) -> Result<Vec<Execution>> {
        self.get("/ledger").await
    }

    /// The executions of one operation. More than one means that the statement ran twice.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn executions_of(&self, operation_id: &str) -> Result<Vec<Execution>> {
        self.get(&format!("/ledger/operations/{operation_id}"))
            .await
    }

    /// The nodes that called for each session, in order.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn speakers(&self) -> Result<Vec<Turn>> {
        self.get("/ledger/speakers").await
    }

    /// The state that Libra has pushed to its plug-in; null if there is none.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn pushed_state(&self) -> Result<Value> {
        self.get("/pushed").await
    }

    /// How often Libra has pushed a state that has any grant.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn pushes_with_grants(&self) -> Result<u64> {
        self.get("/pushes-with-grants").await
    }

    /// Takes Libra's answer to the setting `grant_request`; null if there is none yet.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn take_grant_answer(&self) -> Result<Value> {
        self.get("/grant-answer").await
    }

    /// Changes the settings named in a JSON object.
    ///
    /// # Errors
    /// If the control port does not respond, or a setting is invalid.
    pub async fn configure(&self, changes: Value) -> Result<()> {
        self.send(Method::PATCH, "/settings", changes).await
    }

    /// Kills the driver. It is back after `restart_ms` without its state.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn restart_driver(&self) -> Result<()> {
        self.send(Method::POST, "/restart", Value::Null).await
    }

    /// Sets the state of the network.
    ///
    /// # Errors
    /// If the control port does not respond.
    pub async fn set_net(&self, mode: Mode) -> Result<()> {
        self.send(Method::PUT, "/net", json!(mode)).await
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.control.get(path).await?.json(&[200])
    }

    async fn send(&self, method: Method, path: &str, body: Value) -> Result<()> {
        let request = self.control.request(method, path).json(&body);
        self.control.send(request).await?.expect(&[200])?;
        Ok(())
    }
}
