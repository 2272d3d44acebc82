//! `k8s://https://host:port`: each driver is a pod, which Libra creates through the API of Kubernetes.
//!
//! The pod has the name of the launch. So a repeated submission finds the pod that exists.

mod pod;
mod server;
mod templates;
#[cfg(test)]
mod tests;

use std::fs;
use std::sync::Arc;

use async_trait::async_trait;
use reqwest::{Certificate, Client, Method, StatusCode};
use serde_json::Value;
use templates::Templates;
use tokio::sync::Mutex;

use crate::host::{Driver, Host};
use crate::spark_submit::SparkSubmit;
use crate::{
    Conf, DriverState, LaunchSpec, Launcher, ListedDriver, Program, REQUEST_TIMEOUT, SubmitError,
    causes, spark_log,
};

const WAITS_FOR: &str = "Kubernetes to start the driver's pod";
const SCHEME: &str = "k8s://";
/// Kubernetes puts the credentials of a pod here.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const NAMESPACE: (&str, &str) = ("spark.kubernetes.namespace", "default");
/// Settings for the coordinator's access to Kubernetes: a token file, the token itself, and a CA file.
const TOKEN_FILE: &str = "spark.kubernetes.authenticate.submission.oauthTokenFile";
const TOKEN: &str = "spark.kubernetes.authenticate.submission.oauthToken";
const CA_FILE: &str = "spark.kubernetes.authenticate.submission.caCertFile";
/// Kubernetes refuses a pod with these words if the namespace has too little capacity.
const NO_QUOTA: &str = "exceeded quota";
const DELETED: &str = "its pod was deleted";

pub(super) struct Kubernetes {
    host: Arc<Host>,
    /// Launches the servers whose settings only `spark-submit` understands.
    fallback: SparkSubmit,
    client: Result<Client, String>,
    /// URL of the API server.
    url: String,
    namespace: String,
    /// A submission holds this lock from its check of the quota until its pod exists. So two drivers never count on the
    /// same capacity.
    quota: Mutex<()>,
}

impl Kubernetes {
    pub(super) fn new(host: Arc<Host>) -> Self {
        let url = host
            .master()
            .trim_start_matches(SCHEME)
            .trim_end_matches('/');
        let scheme = if url.contains("://") { "" } else { "https://" };
        let url = format!("{scheme}{url}");
        let namespace = host.launch.conf.get(NAMESPACE.0);
        Self {
            client: client(&url, &host.launch.conf),
            url,
            namespace: namespace.map_or(NAMESPACE.1, String::as_str).to_owned(),
            fallback: SparkSubmit::new(Arc::clone(&host), &server::DIALECT),
            host,
            quota: Mutex::default(),
        }
    }

    /// Reads the current token, because Kubernetes replaces tokens every hour.
    fn token(&self) -> Option<String> {
        let (conf, own) = (&self.host.launch.conf, format!("{ACCOUNT}/token"));
        let token = conf.get(TOKEN).cloned();
        token.or_else(|| fs::read_to_string(conf.get(TOKEN_FILE).unwrap_or(&own)).ok())
    }

    async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Value), String> {
        let mut request = self
            .client
            .as_ref()?
            .request(method, format!("{}{path}", self.url));
        if let Some(token) = self.token() {
            request = request.bearer_auth(token.trim());
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.send().await.map_err(|error| causes(&error))?;
        Ok((response.status(), response.json().await.unwrap_or_default()))
    }

    /// The path of a kind of object in the namespace of `spark.launch`.
    fn path(&self, kind: &str) -> String {
        format!("/api/v1/namespaces/{}/{kind}", self.namespace)
    }

    /// Sends a request about one pod. A submission id is its name, or `namespace:name` as with `spark-submit`.
    async fn ask_pod(
        &self,
        method: Method,
        submission: &str,
    ) -> Result<(StatusCode, Value), String> {
        let (namespace, name) = submission
            .split_once(':')
            .unwrap_or((&self.namespace, submission));
        // Without a name, the request would be about all pods.
        if name.is_empty() {
            return Ok((StatusCode::NOT_FOUND, Value::Null));
        }
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
        self.ask(method, &path, None).await
    }

    async fn create(&self, path: &str, object: &Value) -> Result<(), SubmitError> {
        let answer = self.ask(Method::POST, path, Some(object)).await;
        let (status, answer) = answer.map_err(SubmitError::Unknown)?;
        // The object exists already if the answer to an earlier request was lost.
        if status.is_success() || answer["reason"] == "AlreadyExists" {
            return Ok(());
        }
        let message = answer["message"].as_str().unwrap_or_default();
        Err(refusal(status, message))
    }

    /// Creates the pod of a driver, and returns its name.
    async fn create_pod(&self, driver: &Driver) -> Result<String, SubmitError> {
        let spec = &driver.spec;
        // Only the operator may name files of this machine.
        let templates = Templates::read(&self.host.launch.conf).map_err(SubmitError::Refused)?;
        let pod = pod::of_driver(driver, &templates).map_err(SubmitError::Refused)?;
        let both = pod::with_executor(&pod, spec).map_err(SubmitError::Refused)?;
        let name = pod::name(spec);
        let _quota = self.quota.lock().await;
        // Drivers that fill the quota would wait for their executors forever. A dry run creates nothing.
        // Other errors may be about the executor only. If not, the next request gets them too.
        if let Err(SubmitError::NotYet(waits_for)) =
            self.create(&self.path("pods?dryRun=All"), &both).await
            && waits_for.contains(NO_QUOTA)
        {
            // After a lost answer, the driver's own pod may be what fills the quota.
            return match self.state(&spec.id, &name).await {
                Some(DriverState::Waiting(_) | DriverState::Running) => Ok(name),
                _ => Err(SubmitError::NotYet(waits_for)),
            };
        }
        self.create(&self.path("pods"), &pod).await?;
        Ok(name)
    }

    /// Deletes a pod. Returns false if it may still exist.
    async fn delete(&self, submission: &str) -> bool {
        match self.ask_pod(Method::DELETE, submission).await {
            Ok((status, _)) if status.is_success() || status == StatusCode::NOT_FOUND => true,
            answer => {
                tracing::warn!(submission, ?answer, "cannot delete the pod of a driver");
                false
            }
        }
    }
}

#[async_trait]
impl Launcher for Kubernetes {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        let driver = self.host.driver(spec).await?;
        match driver.program {
            Program::Batch => self.create_pod(&driver).await,
            Program::Server => self.submit_server(driver).await,
        }
    }

    async fn state(&self, id: &str, submission: &str) -> Option<DriverState> {
        if self.host.has_spark_submit(id) {
            return self.fallback.state(id, submission).await;
        }
        match self.ask_pod(Method::GET, submission).await.ok()? {
            (StatusCode::NOT_FOUND, _) => Some(DriverState::Gone(DELETED.to_owned())),
            (StatusCode::OK, pod) if pod.is_object() => Some(state(&pod)),
            _ => None,
        }
    }

    async fn termination_evidence(&self, _: &str, submission: &str) -> Option<String> {
        // The driver may be from a time with another cluster manager.
        if !submission.starts_with("libra-") && !submission.contains(':') {
            return None;
        }
        evidence(&self.ask_pod(Method::GET, submission).await.ok()?.1)
    }

    async fn kill(&self, id: &str, submission: &str) -> bool {
        let is_server = self.host.program == Program::Server;
        self.delete(submission).await || (is_server && self.fallback.kill(id, submission).await)
    }

    /// Kubernetes keeps a pod that has ended until somebody deletes it.
    async fn forget(&self, submission: &str) {
        self.delete(submission).await;
    }

    async fn maintain(&self) {
        self.host.maintain().await;
    }

    async fn list_drivers(&self) -> Vec<ListedDriver> {
        let path = self.path(&format!("pods?labelSelector={}", pod::BATCH_LABEL));
        let (_, list) = self.ask(Method::GET, &path, None).await.unwrap_or_default();
        let pods = list["items"].as_array().into_iter().flatten();
        pods.filter_map(pod::listed_driver).collect()
    }
}

fn client(url: &str, conf: &Conf) -> Result<Client, String> {
    let mut client = libra_api::http_client(url).timeout(REQUEST_TIMEOUT);
    let read =
        |file| fs::read(file).map_err(|error| format!("{CA_FILE}: cannot read {file}: {error}"));
    let ca = conf.get(CA_FILE).map(read).transpose()?;
    if let Some(ca) = ca.or_else(|| fs::read(format!("{ACCOUNT}/ca.crt")).ok()) {
        let certificates = Certificate::from_pem_bundle(&ca);
        let certificates = certificates.map_err(|error| format!("{CA_FILE}: {error}"))?;
        client = client.tls_certs_merge(certificates);
    }
    client.build().map_err(|error| causes(&error))
}

fn refusal(status: StatusCode, message: &str) -> SubmitError {
    let text = format!("Kubernetes answers {status}: {message}");
    match status {
        StatusCode::FORBIDDEN => SubmitError::NotYet(match message.find(NO_QUOTA) {
            Some(at) => format!(
                "capacity for the driver and an executor: {}",
                &message[at..]
            ),
            // An administrator can still grant a missing permission, or create a missing account.
            None => format!("Kubernetes to allow the driver's pod: {message}"),
        }),
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY => {
            SubmitError::Refused(text)
        }
        _ => SubmitError::Unknown(text),
    }
}

/// The status of the driver's container. Other containers can keep a pod running after it has ended.
fn driver_container(pod: &Value) -> &Value {
    let name = pod["metadata"]["annotations"][pod::MAIN_CONTAINER].as_str();
    let mut all = pod["status"]["containerStatuses"]
        .as_array()
        .into_iter()
        .flatten();
    all.find(|it| it["name"] == name.unwrap_or(pod::CONTAINER))
        .unwrap_or(&Value::Null)
}

/// Reads the answer to a request for a pod. All processes of a container end with it.
///
/// A pod on a silent machine stays, even if it is deleted. It goes when the machine confirms its end, or when somebody
/// vouches for that by removing the machine or forcing the deletion. A `StatefulSet` relies on the same rule.
fn evidence(answer: &Value) -> Option<String> {
    if answer["reason"] == "NotFound" {
        return Some("Kubernetes has removed its pod".to_owned());
    }
    let ended = &driver_container(answer)["state"]["terminated"];
    let code = ended["exitCode"].as_i64()?;
    (ended["reason"] != "ContainerStatusUnknown")
        .then(|| format!("its container has ended with exit code {code}"))
}

fn state(pod: &Value) -> DriverState {
    let status = &pod["status"];
    let driver = driver_container(pod);
    let (ended, waiting) = (&driver["state"]["terminated"], &driver["state"]["waiting"]);
    let is_batch = pod["metadata"]["labels"][pod::BATCH_LABEL].is_string();
    match status["phase"].as_str() {
        // Spark ends with this code if it refuses a setting. The message has the last lines of its output.
        _ if ended["exitCode"] == 1 && ended["message"].is_string() && !is_batch => {
            DriverState::Failed(spark_log::reason(
                ended["message"].as_str().unwrap_or_default(),
            ))
        }
        // An eviction has its reason in the pod's status.
        _ if ended.is_object() && status["reason"].is_null() => {
            DriverState::Gone(with_reason("its pod has ended", ended))
        }
        Some("Failed" | "Succeeded") => DriverState::Gone(with_reason("its pod has ended", status)),
        // The pod of a dead machine keeps its last phase.
        _ if pod["metadata"]["deletionTimestamp"].is_string() => {
            DriverState::Gone(DELETED.to_owned())
        }
        Some("Pending") => {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let unplaced =
                conditions.find(|it| it["type"] == "PodScheduled" && it["status"] == "False");
            DriverState::Waiting(with_reason(WAITS_FOR, unplaced.unwrap_or(waiting)))
        }
        _ => DriverState::Running,
    }
}

/// Appends the `reason` and the `message` of a status to the text.
fn with_reason(text: &str, status: &Value) -> String {
    let details = ["reason", "message"].map(|field| status[field].as_str().map(str::trim));
    let parts: Vec<&str> = [Some(text)].into_iter().chain(details).flatten().collect();
    parts.join(": ")
}
