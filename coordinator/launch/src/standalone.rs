//! Spark's own cluster manager, called Standalone. Its master has a submission server. This server accepts a driver
//! within milliseconds, because a submission starts no JVM. If a master does not offer it, servers are launched with
//! `spark-submit`.

use std::sync::Arc;

use async_trait::async_trait;
use libra_config::Launch;
use reqwest::{Client, Method};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::host::{Driver, Host};
use crate::programs::inherited_environment;
use crate::settings::{set, size};
use crate::spark_log::last_after;
use crate::spark_submit::{Dialect, SparkSubmit};
use crate::{
    BATCH_CLASS, BATCH_JAVA_OPTIONS, Conf, DriverState, LaunchSpec, Launcher, Program,
    REQUEST_TIMEOUT, SERVER_CLASS, SubmitError, causes,
};

const SCHEME: &str = "spark://";
/// The setting with the port of the submission server, and its default.
const PORT: (&str, &str) = ("spark.master.rest.port", "6066");
/// The setting with the port of the master's web UI, and its default. Only the UI lists the workers.
const UI_PORT: (&str, &str) = ("spark.master.ui.port", "8080");
const BATCH_WAITS_FOR: &str = "a machine with enough free memory for the driver";
const SERVER_WAITS_FOR: &str = "a worker with enough free cores and memory for the driver";
const DRIVER_MEMORY: (&str, &str) = ("spark.driver.memory", "1g");
/// The master's answer to a request to kill a driver that has ended.
const GONE: &str = "finished or does not exist";
/// Variables that describe the coordinator's machine. A driver gets those of its worker instead.
const OWN_VARIABLES: &str =
    "PATH HOME USER LOGNAME TMPDIR JAVA_HOME SPARK_HOME SPARK_CONF_DIR SPARK_ENV_LOADED";
const DIALECT: Dialect = Dialect {
    conf: &[("spark.standalone.submit.waitAppCompletion", "true")],
    variables: None,
    id_mark: "submitted as ",
    state_mark: "State of driver",
    is_id: |word| word.starts_with("driver-"),
    waiting: (" is SUBMITTED", SERVER_WAITS_FOR),
    termination_mark: Some("State of driver"),
    evidence: |output| {
        last_after(output, "State of driver")?
            .split([' ', ','])
            .find_map(evidence)
    },
    status: None,
    kill: r#""$SPARK_HOME/bin/spark-class" org.apache.spark.deploy.Client kill "$2" "$1""#,
    gone_mark: Some(GONE),
};

pub(super) struct Standalone {
    host: Arc<Host>,
    fallback: SparkSubmit,
    client: Result<Client, String>,
    /// URLs of the submission servers, one for each master. Only one master is active at a time.
    servers: Vec<String>,
    /// URLs of the masters' pages that list their workers.
    worker_lists: Vec<String>,
}

#[derive(Deserialize)]
struct WorkerList {
    workers: Vec<Worker>,
}

#[derive(Deserialize)]
struct Worker {
    state: String,
    /// In MiB.
    memory: u64,
}

/// An answer of the submission server.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Answer {
    /// The class of the answer. It is `ErrorResponse` if the request was invalid.
    action: String,
    success: bool,
    message: String,
    submission_id: String,
    driver_state: String,
}

impl Standalone {
    pub(super) fn new(host: Arc<Host>) -> Self {
        let servers = servers(&host.launch);
        let url = servers.first().map_or("", String::as_str);
        let client = libra_api::http_client(url).timeout(REQUEST_TIMEOUT);
        Self {
            client: client.build().map_err(|error| causes(&error)),
            servers,
            worker_lists: urls(&host.launch, UI_PORT, "/json/"),
            fallback: SparkSubmit::new(Arc::clone(&host), &DIALECT),
            host,
        }
    }

    /// Sends a request to the masters until the active one answers.
    async fn ask(&self, method: Method, path: &str, body: Option<Value>) -> Result<Answer, String> {
        let (client, mut last) = (self.client.as_ref()?, String::new());
        for server in &self.servers {
            let mut request = client.request(method.clone(), format!("{server}/{path}"));
            if let Some(body) = &body {
                request = request.json(body);
            }
            match async { request.send().await?.json::<Answer>().await }.await {
                Ok(answer) if is_standby(&answer) => last = answer.message,
                Ok(answer) => return Ok(answer),
                Err(error) => last = format!("{server}: {}", causes(&error)),
            }
        }
        Err(last)
    }

    async fn create(&self, driver: &Driver) -> Result<String, SubmitError> {
        let mut environment = Conf::new();
        let (class, mut conf) = match driver.program {
            Program::Batch => (BATCH_CLASS, batch_conf(&driver.spec)),
            Program::Server => {
                let conf = self
                    .host
                    .complete_conf(driver)
                    .map_err(SubmitError::Unknown)?;
                check(&conf).map_err(SubmitError::Refused)?;
                environment.extend(inherited_environment(&self.host.launch));
                environment.retain(|name, _| OWN_VARIABLES.split(' ').all(|own| own != name));
                (SERVER_CLASS, conf)
            }
        };
        environment.extend(driver.environment.clone());
        // After a failure, Libra decides whether the driver may start again.
        set(&mut conf, "spark.driver.supervise", "false");
        let body = json!({
            "action": "CreateSubmissionRequest",
            // The master does not compare this version with its own.
            "clientSparkVersion": "4.0.0",
            "appResource": driver.jar,
            "mainClass": class,
            "appArgs": driver.arguments,
            "environmentVariables": environment,
            "sparkProperties": conf,
        });
        let answer = self.ask(Method::POST, "create", Some(body)).await;
        let answer = answer.map_err(SubmitError::Unknown)?;
        if answer.success && !answer.submission_id.is_empty() {
            return Ok(answer.submission_id);
        }
        let without_stack = answer.message.split("\n\t").next().unwrap_or_default();
        Err(SubmitError::Refused(without_stack.to_owned()))
    }
}

#[async_trait]
impl Launcher for Standalone {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        self.host.release(&spec.id);
        let mut driver = self.host.driver(spec).await?;
        // The worker downloads the jar from this node. Workers do not trust Libra's CA, so an HTTPS URL is not used.
        let own = spec
            .coordinators
            .first()
            .filter(|it| it.starts_with("http://"));
        if let (Some(own), None) = (own, &self.host.launch.jar) {
            driver.jar = format!("{own}{}", self.host.jar_path);
        }
        match self.create(&driver).await {
            Err(SubmitError::Unknown(reason)) if driver.program == Program::Server => {
                tracing::warn!(
                    reason,
                    "cannot use the master's REST API, so the server is launched with spark-submit"
                );
                self.fallback.start(driver).await
            }
            submitted => submitted,
        }
    }

    async fn state(&self, id: &str, submission: &str) -> Option<DriverState> {
        if self.host.has_spark_submit(id) {
            return self.fallback.state(id, submission).await;
        }
        let path = format!("status/{submission}");
        let answer = self.ask(Method::GET, &path, None).await.ok()?;
        Some(state(&answer, self.host.program))
    }

    async fn termination_evidence(&self, id: &str, submission: &str) -> Option<String> {
        // A worker watches only the driver's own process. The program of a batch outlives it.
        if self.host.program == Program::Batch {
            return None;
        }
        match self
            .ask(Method::GET, &format!("status/{submission}"), None)
            .await
        {
            Ok(answer) => evidence(&answer.driver_state),
            Err(_) => self.fallback.termination_evidence(id, submission).await,
        }
    }

    async fn kill(&self, id: &str, submission: &str) -> bool {
        let path = format!("kill/{submission}");
        let answer = self.ask(Method::POST, &path, None).await;
        tracing::info!(submission, ?answer, "asked the master to end a driver");
        match answer {
            Ok(answer) => answer.message.contains(GONE),
            Err(_) => {
                self.host.program == Program::Server && self.fallback.kill(id, submission).await
            }
        }
    }

    async fn maintain(&self) {
        self.host.maintain().await;
    }

    async fn machines(&self) -> Vec<u64> {
        let mut memory = Vec::new();
        // A master that stands by has no workers.
        for url in &self.worker_lists {
            let Ok(client) = &self.client else { break };
            let list = async { client.get(url).send().await?.json::<WorkerList>().await };
            let workers = list.await.map(|it| it.workers).unwrap_or_default();
            let alive = workers.into_iter().filter(|it| it.state == "ALIVE");
            memory.extend(alive.map(|worker| worker.memory));
        }
        memory
    }
}

/// URLs of the submission servers of all masters in `spark.launch.master`.
fn servers(launch: &Launch) -> Vec<String> {
    urls(launch, PORT, "/v1/submissions")
}

/// Returns a URL for each master. `port` has the name of the port's setting and the default port.
fn urls(launch: &Launch, port: (&str, &str), path: &str) -> Vec<String> {
    let master = launch.master.as_deref().unwrap_or_default();
    let hosts = master.strip_prefix(SCHEME).unwrap_or_default().split(',');
    let port = launch.conf.get(port.0).map_or(port.1, String::as_str);
    let hosts = hosts.map(|address| address.rsplit_once(':').map_or(address, |(host, _)| host));
    hosts
        .map(|host| format!("http://{host}:{port}{path}"))
        .collect()
}

/// The settings of the driver of a batch. The program gets its own settings from a coordinator.
fn batch_conf(spec: &LaunchSpec) -> Conf {
    let (key, default) = DRIVER_MEMORY;
    let conf = [
        ("spark.app.name", spec.id.as_str()),
        // The worker reserves this memory. The user's program gets the memory; the driver's own JVM needs almost none.
        (key, spec.conf.get(key).map_or(default, String::as_str)),
        // On a small cluster, a core for each driver would leave none for executors.
        ("spark.driver.cores", "0"),
        (
            "spark.driver.extraJavaOptions",
            &BATCH_JAVA_OPTIONS.join(" "),
        ),
    ];
    conf.map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

/// Checks the settings of a server, because the master refuses a wrong size without naming it.
fn check(conf: &Conf) -> Result<(), String> {
    const CORES: [&str; 3] = [
        "spark.driver.cores",
        "spark.executor.cores",
        "spark.cores.max",
    ];
    size(conf, DRIVER_MEMORY.0)?;
    size(conf, "spark.executor.memory")?;
    for (key, value) in conf {
        if CORES.contains(&key.as_str()) && !matches!(value.parse::<i32>(), Ok(1..)) {
            return Err(format!("{key} is `{value}`; allowed: a number above 0"));
        }
        // The master would replace `{{NAME}}` with its own environment variable, which users must not see.
        if value.starts_with("{{") && value.ends_with("}}") {
            return Err(format!(
                "{key} is `{value}`; allowed: a value that is not in double braces"
            ));
        }
    }
    Ok(())
}

/// Whether another master is the active one.
fn is_standby(answer: &Answer) -> bool {
    !answer.success && answer.message.contains("Current state is not alive")
}

fn state(answer: &Answer, program: Program) -> DriverState {
    let waits_for = match program {
        Program::Server => SERVER_WAITS_FOR,
        Program::Batch => BATCH_WAITS_FOR,
    };
    match answer.driver_state.as_str() {
        "SUBMITTED" | "RELAUNCHING" => DriverState::Waiting(waits_for.to_owned()),
        "RUNNING" | "UNKNOWN" => DriverState::Running,
        // The master keeps only the latest drivers that have ended.
        "" => DriverState::Ended("the Spark master no longer lists the driver".to_owned()),
        // The worker is lost, or could not start the driver.
        "ERROR" => DriverState::Gone(description(answer)),
        _ => DriverState::Ended(description(answer)),
    }
}

/// A worker reports `FAILED` or `KILLED` after the process has exited. `ERROR` can be a lost worker. `FINISHED` can be
/// the second driver of a repeated submission, which exits because the first one runs.
fn evidence(state: &str) -> Option<String> {
    matches!(state, "FAILED" | "KILLED").then(|| format!("its worker reports it as {state}"))
}

fn description(answer: &Answer) -> String {
    let message = answer.message.lines().nth(1).unwrap_or_default();
    let text = format!("the driver is {} {message}", answer.driver_state);
    text.trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn launch(master: &str, conf: &[(&str, &str)]) -> Launch {
        let conf = conf.iter();
        Launch {
            master: Some(master.to_owned()),
            conf: conf
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
                .collect(),
            ..Launch::default()
        }
    }

    #[test]
    fn each_master_address_maps_to_a_rest_submission_url() {
        let server = |host: &str, port: u16| format!("http://{host}:{port}/v1/submissions");
        let two = servers(&launch("spark://a:7077,b:7078", &[]));
        assert_eq!(two, [server("a", 6066), server("b", 6066)]);
        let own = servers(&launch("spark://[::1]:7077", &[(PORT.0, "7000")]));
        assert_eq!(own, [server("[::1]", 7000)]);
    }

    #[test]
    fn termination_is_confirmed_only_if_the_worker_saw_the_exit() {
        let of = |state| {
            (DIALECT.evidence)(&format!("State of driver driver-1 is {state}, exiting")).is_some()
        };
        assert!(["FAILED", "KILLED"].into_iter().all(of));
        assert!(
            !["ERROR", "UNKNOWN", "FINISHED", "RUNNING", ""]
                .into_iter()
                .any(of)
        );
    }

    #[test]
    fn master_responses_map_to_driver_states() {
        let of = |json: &str| serde_json::from_str::<Answer>(json).unwrap();
        let gone = |text: &str| DriverState::Gone(text.to_owned());
        let ended = |text: &str| DriverState::Ended(text.to_owned());
        for (json, expected) in [
            (
                r#"{"driverState": "SUBMITTED", "success": true}"#,
                DriverState::Waiting(BATCH_WAITS_FOR.to_owned()),
            ),
            (
                r#"{"driverState": "RUNNING", "success": true}"#,
                DriverState::Running,
            ),
            (
                r#"{"driverState": "FINISHED", "success": true}"#,
                ended("the driver is FINISHED"),
            ),
            (
                r#"{"driverState": "ERROR", "message": "Exception from the cluster:\njava.io.IOException: no jar\n\tat x"}"#,
                gone("the driver is ERROR java.io.IOException: no jar"),
            ),
            (
                r#"{"success": false}"#,
                ended("the Spark master no longer lists the driver"),
            ),
        ] {
            assert_eq!(state(&of(json), Program::Batch), expected, "{json}");
        }
        let standby = r#"{"success": false, "message": "Current state is not alive: STANDBY. Can only accept driver submissions in ALIVE state."}"#;
        assert!(is_standby(&of(standby)));
    }
}
