//! Spark's own cluster manager, called Standalone. Its master has a submission server. This server accepts a driver
//! within milliseconds, because a submission starts no JVM.

use std::collections::BTreeMap;

use async_trait::async_trait;
use libra_config::Launch;
use reqwest::{Client, RequestBuilder};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{CLASS, DriverState, JAVA_OPTIONS, LaunchSpec, REQUEST_TIMEOUT, SubmitError, Target};

const SCHEME: &str = "spark://";
/// The setting with the port of the submission server, and its default.
const PORT: (&str, &str) = ("spark.master.rest.port", "6066");
/// The setting with the port of the master's web UI, and its default. Only the UI lists the workers.
const UI_PORT: (&str, &str) = ("spark.master.ui.port", "8080");
const WAITS_FOR: &str = "a machine with enough free memory for the driver";
const DRIVER_MEMORY: (&str, &str) = ("spark.driver.memory", "1g");

pub(super) struct Standalone {
    client: Client,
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
    pub(super) fn new(launch: &Launch) -> Result<Self, String> {
        let servers = servers(launch);
        let url = servers.first().map_or("", String::as_str);
        let client = libra_api::http_client(url).timeout(REQUEST_TIMEOUT);
        let client = client.build().map_err(|error| error.to_string())?;
        Ok(Self {
            client,
            servers,
            worker_lists: urls(launch, UI_PORT, "/json/"),
        })
    }

    /// Sends a request to the masters until the active one answers.
    async fn ask(&self, request: impl Fn(&str) -> RequestBuilder) -> Result<Answer, String> {
        let mut last = String::new();
        for server in &self.servers {
            let answer = async { request(server).send().await?.json::<Answer>().await };
            match answer.await {
                Ok(answer) if is_standby(&answer) => last = answer.message,
                Ok(answer) => return Ok(answer),
                Err(error) => last = format!("{server}: {}", causes(&error)),
            }
        }
        Err(last)
    }
}

#[async_trait]
impl Target for Standalone {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        let body = submission(spec);
        let create = |server: &str| self.client.post(format!("{server}/create")).json(&body);
        let answer = self.ask(create).await.map_err(SubmitError::Unknown)?;
        if answer.success && !answer.submission_id.is_empty() {
            return Ok(answer.submission_id);
        }
        Err(SubmitError::Refused(answer.message))
    }

    async fn state(&self, submission: &str) -> Option<DriverState> {
        let status = |server: &str| self.client.get(format!("{server}/status/{submission}"));
        let answer = self.ask(status).await.ok()?;
        Some(state(&answer))
    }

    async fn kill(&self, submission: &str) {
        let kill = |server: &str| self.client.post(format!("{server}/kill/{submission}"));
        let answer = self.ask(kill).await;
        tracing::info!(submission, ?answer, "asked the master to end a driver");
    }

    async fn machines(&self) -> Vec<u64> {
        let mut memory = Vec::new();
        // A master that stands by has no workers.
        for url in &self.worker_lists {
            let list = async {
                self.client
                    .get(url)
                    .send()
                    .await?
                    .json::<WorkerList>()
                    .await
            };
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

/// The request that starts a driver.
fn submission(spec: &LaunchSpec) -> Value {
    let memory = spec.conf.get(DRIVER_MEMORY.0);
    let mut properties = BTreeMap::from([
        ("spark.app.name", spec.batch.as_str()),
        // The worker reserves this memory. The user's program gets the memory; the driver's own JVM needs almost none.
        (
            DRIVER_MEMORY.0,
            memory.map_or(DRIVER_MEMORY.1, String::as_str),
        ),
        // On a small cluster, a core for each driver would leave none for executors.
        ("spark.driver.cores", "0"),
        // After a failure, Libra decides whether the driver may start again.
        ("spark.driver.supervise", "false"),
    ]);
    let options = JAVA_OPTIONS.join(" ");
    properties.insert("spark.driver.extraJavaOptions", &options);
    json!({
        "action": "CreateSubmissionRequest",
        // The master does not compare this version with its own.
        "clientSparkVersion": "4.0.0",
        "appResource": spec.jar,
        "mainClass": CLASS,
        "appArgs": spec.arguments(),
        "environmentVariables": spec.environment,
        "sparkProperties": properties,
    })
}

/// Whether another master is the active one.
fn is_standby(answer: &Answer) -> bool {
    !answer.success && answer.message.contains("Current state: ")
}

fn state(answer: &Answer) -> DriverState {
    match answer.driver_state.as_str() {
        "SUBMITTED" | "RELAUNCHING" => DriverState::Waiting(WAITS_FOR.to_owned()),
        "RUNNING" | "UNKNOWN" => DriverState::Running,
        // The master keeps only the latest drivers that have ended.
        "" => DriverState::Ended("the master does not know the driver any more".to_owned()),
        // The worker is lost, or could not start the driver.
        "ERROR" => DriverState::Gone(description(answer)),
        _ => DriverState::Ended(description(answer)),
    }
}

fn description(answer: &Answer) -> String {
    let message = answer.message.lines().nth(1).unwrap_or_default();
    let text = format!("the driver is {} {message}", answer.driver_state);
    text.trim_end().to_owned()
}

/// Formats an error with its causes. The outermost message alone does not say why a connection failed.
fn causes(error: &reqwest::Error) -> String {
    let mut text = error.to_string();
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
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
    fn each_master_has_a_submission_server() {
        let server = |host: &str, port: u16| format!("http://{host}:{port}/v1/submissions");
        let two = servers(&launch("spark://a:7077,b:7078", &[]));
        assert_eq!(two, [server("a", 6066), server("b", 6066)]);
        let own = servers(&launch("spark://[::1]:7077", &[(PORT.0, "7000")]));
        assert_eq!(own, [server("[::1]", 7000)]);
    }

    #[test]
    fn answers_of_a_master_are_understood() {
        let of = |json: &str| serde_json::from_str::<Answer>(json).unwrap();
        let gone = |text: &str| DriverState::Gone(text.to_owned());
        let ended = |text: &str| DriverState::Ended(text.to_owned());
        for (json, expected) in [
            (
                r#"{"driverState": "SUBMITTED", "success": true}"#,
                DriverState::Waiting(WAITS_FOR.to_owned()),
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
                ended("the master does not know the driver any more"),
            ),
        ] {
            assert_eq!(state(&of(json)), expected, "{json}");
        }
        let standby = r#"{"success": false, "message": "Can only accept driver submissions in ALIVE state. Current state: STANDBY"}"#;
        assert!(is_standby(&of(standby)));
    }
}
