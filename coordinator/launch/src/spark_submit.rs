//! Launches servers with `spark-submit` in deploy mode `cluster`, and reads their state from its output. That costs a JVM
//! for each start. YARN always needs it; the other cluster managers only if Libra cannot use their API.

use std::io::{self, Write as _};
use std::process::Output;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use libra_config::Manager;
use tempfile::NamedTempFile;
use tokio::time::{sleep, timeout};

use crate::host::{Driver, Host};
use crate::programs::command;
use crate::settings::{properties, set};
use crate::spark_log::{last_after, reason};
use crate::token_issuer::{Owner, TOKEN_FILE, TokenIssuer};
use crate::{DriverState, LaunchSpec, Launcher, SubmitError};

/// Maximum number of `spark-submit` processes on a node.
const MAX_PROCESSES: usize = 8;
const READ_INTERVAL: Duration = Duration::from_millis(250);
const KILL_TIMEOUT: Duration = Duration::from_secs(60);

/// How Spark's tools work with one cluster manager.
pub(crate) struct Dialect {
    /// Settings of each launch. They must make `spark-submit` report the driver's state until the driver ends.
    pub(crate) conf: &'static [(&'static str, &'static str)],
    /// Prefix of the settings that become variables of the driver; `None` if the driver inherits its variables.
    pub(crate) variables: Option<&'static str>,
    /// The texts before the driver's id and before its state, in the output.
    pub(crate) id_mark: &'static str,
    pub(crate) state_mark: &'static str,
    /// Whether a word has the form of a driver's id.
    pub(crate) is_id: fn(&str) -> bool,
    /// The state of a driver that waits, and what it waits for.
    pub(crate) waiting: (&'static str, &'static str),
    /// The output has this text if `spark-submit` fails only because its driver has died.
    pub(crate) termination_mark: Option<&'static str>,
    /// Finds evidence of a driver's termination in the output of `spark-submit` or of `status`.
    pub(crate) evidence: fn(&str) -> Option<String>,
    /// The shell command that prints the state of a driver. It has the arguments of `kill`.
    pub(crate) status: Option<&'static str>,
    /// The shell command that kills a driver. `$1` is its id, `$2` the master, and `$3` a file with settings.
    pub(crate) kill: &'static str,
    /// What that command prints once the driver is gone; `None` if its success says so.
    pub(crate) gone_mark: Option<&'static str>,
}

impl Dialect {
    /// Finds the driver's id in the output of `spark-submit`.
    pub(crate) fn submission_in<'a>(&self, output: &'a str) -> Option<&'a str> {
        let rest = last_after(output, self.id_mark)?.trim_start();
        let mut words = rest.split(|c: char| !c.is_ascii_alphanumeric() && !"_-.:".contains(c));
        words.next().filter(|word| (self.is_id)(word))
    }
}

pub(crate) struct SparkSubmit {
    host: Arc<Host>,
    dialect: &'static Dialect,
}

impl SparkSubmit {
    pub(crate) fn new(host: Arc<Host>, dialect: &'static Dialect) -> Self {
        Self { host, dialect }
    }

    /// Runs `spark-submit` until it prints the driver's id.
    pub(crate) async fn start(&self, mut driver: Driver) -> Result<String, SubmitError> {
        let (id, conf) = (driver.spec.id.clone(), &mut driver.spec.conf);
        if self.host.release(&id) >= MAX_PROCESSES {
            return Err(SubmitError::NotYet("other servers to start".to_owned()));
        }
        for (key, value) in self.dialect.conf {
            set(conf, key, value);
        }
        if self.issuer_for_yarn().is_some() {
            let tags = conf.entry("spark.yarn.tags".to_owned()).or_default();
            *tags = format!("{id},{tags}").trim_end_matches(',').to_owned();
        }
        if let Some(prefix) = self.dialect.variables {
            for (name, value) in &driver.environment {
                set(conf, &format!("{prefix}{name}"), value);
            }
        }
        let started = self.host.start_spark_submit(&driver);
        started
            .map_err(|error| SubmitError::Refused(format!("cannot run spark-submit: {error}")))?;
        loop {
            let (status, output) = (self.host.exit_status(&id), self.host.output(&id));
            let submission = self.dialect.submission_in(&output);
            match (submission, status.map(|status| status.code())) {
                (Some(submission), _) => return Ok(submission.to_owned()),
                (None, Some(Some(1..128))) => return Err(SubmitError::Refused(reason(&output))),
                (None, None) if self.host.has_spark_submit(&id) => sleep(READ_INTERVAL).await,
                (None, _) => {
                    return Err(SubmitError::Unknown("spark-submit was killed".to_owned()));
                }
            }
        }
    }

    fn issuer_for_yarn(&self) -> Option<&TokenIssuer> {
        let is_yarn = self.host.launch.manager() == Some(Manager::Yarn);
        self.host.issuer.as_ref().filter(|_| is_yarn)
    }

    async fn run(&self, script: &str, id: &str, submission: &str) -> io::Result<Output> {
        // The settings can be secrets, so they are passed in a file.
        let mut settings = NamedTempFile::new()?;
        settings.write_all(properties(&self.host.launch.conf).as_bytes())?;
        let mut command = command(&self.host.launch, &format!("exec {script}"));
        let mut tokens = NamedTempFile::new()?;
        if let Some(issuer) = self.issuer_for_yarn() {
            // YARN lets the owner of an application see and kill it. The tag proves that the application is this
            // server. The submission id alone does not, because a session's settings can influence the output that it
            // is read from.
            let owner = Owner::OfApplication(format!("{submission} {id}"));
            let file = issuer.token_file(owner).await;
            tokens.write_all(&file.map_err(|it| io::Error::other(it.to_string()))?)?;
            command.env(TOKEN_FILE, tokens.path());
        }
        command.args([submission, self.host.master()]);
        command.arg(settings.path()).kill_on_drop(true);
        timeout(KILL_TIMEOUT, command.output()).await?
    }
}

#[async_trait]
impl Launcher for SparkSubmit {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        self.start(self.host.driver(spec).await?).await
    }

    async fn state(&self, id: &str, _: &str) -> Option<DriverState> {
        let (status, output) = (self.host.exit_status(id), self.host.output(id));
        let has_died = self
            .dialect
            .termination_mark
            .is_some_and(|it| output.contains(it));
        let state = last_after(&output, self.dialect.state_mark).unwrap_or_default();
        let (waiting, waits_for) = self.dialect.waiting;
        Some(match status.map(|status| status.code()) {
            // The shell reports a signal as a code above 128.
            Some(Some(1..128)) if !has_died => DriverState::Failed(reason(&output)),
            Some(_) => DriverState::Ended(reason(&output)),
            None if !self.host.has_spark_submit(id) => DriverState::OutOfSight,
            None if state.contains(waiting) => DriverState::Waiting(waits_for.to_owned()),
            None => DriverState::Running,
        })
    }

    async fn termination_evidence(&self, id: &str, submission: &str) -> Option<String> {
        let output = self.host.output(id);
        // The output may belong to another launch of this server.
        if output.contains(submission)
            && let Some(evidence) = (self.dialect.evidence)(&output)
        {
            return Some(evidence);
        }
        let status = self.run(self.dialect.status?, id, submission).await.ok()?;
        (self.dialect.evidence)(&String::from_utf8_lossy(&status.stdout))
    }

    async fn kill(&self, id: &str, submission: &str) -> bool {
        match self.run(self.dialect.kill, id, submission).await {
            Ok(Output { status, stderr, .. }) => {
                let output = String::from_utf8_lossy(&stderr);
                tracing::info!(submission, %status, said = reason(&output), "asked the cluster manager to end a driver");
                let mark = self.dialect.gone_mark;
                mark.map_or(status.success(), |mark| output.contains(mark))
            }
            Err(error) => {
                tracing::warn!(submission, %error, "cannot ask the cluster manager to end a driver");
                false
            }
        }
    }

    async fn maintain(&self) {
        self.host.maintain().await;
    }
}
