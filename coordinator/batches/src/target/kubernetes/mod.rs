//! `k8s://https://host:port`: each driver is a pod, which the leader creates through the API of Kubernetes.
//!
//! The pod has the name of the launch. So a repeated submission finds the pod that exists.

mod pod;
mod templates;
#[cfg(test)]
mod tests;

use std::fs;

use async_trait::async_trait;
use libra_config::Launch;
use reqwest::{Certificate, Client, Method, RequestBuilder, StatusCode};
use serde_json::Value;
use templates::Templates;
use tokio::sync::Mutex;

use super::{DriverState, LaunchSpec, ListedDriver, REQUEST_TIMEOUT, SubmitError, Target};

const SCHEME: &str = "k8s://";
/// Kubernetes puts the credentials of a pod here.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const NAMESPACE: (&str, &str) = ("spark.kubernetes.namespace", "default");
/// Settings for the coordinator's access to Kubernetes: a token file, the token itself, and a CA file.
const TOKEN_FILE: &str = "spark.kubernetes.authenticate.submission.oauthTokenFile";
const TOKEN: &str = "spark.kubernetes.authenticate.submission.oauthToken";
const CA_FILE: &str = "spark.kubernetes.authenticate.submission.caCertFile";
/// Kubernetes refuses a pod with these words if the namespace has too little room.
const NO_QUOTA: &str = "exceeded quota";
const DELETED: &str = "its pod was deleted";

pub(super) struct Kubernetes {
    client: Client,
    /// URL of the pods in the namespace of `spark.launch`.
    pods: String,
    launch: Launch,
    /// A submission holds this lock from its check of the quota until its pod exists. So two drivers never count on the
    /// same room.
    quota: Mutex<()>,
}

impl Kubernetes {
    pub(super) fn new(launch: &Launch) -> Result<Self, String> {
        let master = launch.master.as_deref().unwrap_or_default();
        let server = master.strip_prefix(SCHEME).unwrap_or(master);
        let server = if server.contains("://") {
            server.to_owned()
        } else {
            format!("https://{server}")
        };
        let mut client = libra_api::http_client(&server).timeout(REQUEST_TIMEOUT);
        let ca = match launch.conf.get(CA_FILE) {
            Some(file) => Some(
                fs::read(file)
                    .map_err(|error| format!("{CA_FILE}: cannot read {file}: {error}"))?,
            ),
            None => fs::read(format!("{ACCOUNT}/ca.crt")).ok(),
        };
        if let Some(ca) = ca {
            let certificates = Certificate::from_pem_bundle(&ca);
            let certificates = certificates.map_err(|error| format!("{CA_FILE}: {error}"))?;
            client = client.tls_certs_merge(certificates);
        }
        let namespace = launch
            .conf
            .get(NAMESPACE.0)
            .map_or(NAMESPACE.1, String::as_str);
        Ok(Self {
            client: client.build().map_err(|error| error.to_string())?,
            pods: format!("{server}/api/v1/namespaces/{namespace}/pods"),
            launch: launch.clone(),
            quota: Mutex::default(),
        })
    }

    /// Builds a request with the current token, because Kubernetes replaces tokens every hour. `rest` follows the URL of
    /// the pods.
    fn request(&self, method: Method, rest: &str) -> RequestBuilder {
        let conf = &self.launch.conf;
        let own = format!("{ACCOUNT}/token");
        let file = conf.get(TOKEN_FILE).unwrap_or(&own);
        let token = conf.get(TOKEN).cloned();
        let token = token.or_else(|| fs::read_to_string(file).ok());
        let request = self.client.request(method, format!("{}{rest}", self.pods));
        match token {
            Some(token) => request.bearer_auth(token.trim()),
            None => request,
        }
    }

    async fn create(&self, pod: &Value, query: &str) -> Result<(), SubmitError> {
        let response = self.request(Method::POST, query).json(pod).send().await;
        let response = response.map_err(|error| SubmitError::Unknown(error.to_string()))?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let answer: Value = response.json().await.unwrap_or_default();
        // An earlier request has created the pod, but its answer was lost.
        if answer["reason"] == "AlreadyExists" {
            return Ok(());
        }
        Err(refusal(
            status,
            answer["message"].as_str().unwrap_or_default(),
        ))
    }
}

#[async_trait]
impl Target for Kubernetes {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        let templates = Templates::read(&self.launch.conf).map_err(SubmitError::Refused)?;
        let driver = pod::of_driver(spec, &templates).map_err(SubmitError::Refused)?;
        let both = pod::with_executor(&driver, spec).map_err(SubmitError::Refused)?;
        let name = pod::name(spec);
        let _quota = self.quota.lock().await;
        // Drivers that fill the quota would wait for their executors forever. A dry run creates nothing.
        // Other errors may be about the executor only. If not, the next request gets them too.
        if let Err(SubmitError::NotYet(waits_for)) = self.create(&both, "?dryRun=All").await
            && waits_for.contains(NO_QUOTA)
        {
            // After a lost answer, the driver's own pod may be what fills the quota.
            return match self.state(&name).await {
                Some(DriverState::Waiting(_) | DriverState::Running) => Ok(name),
                _ => Err(SubmitError::NotYet(waits_for)),
            };
        }
        self.create(&driver, "").await?;
        Ok(name)
    }

    async fn state(&self, submission: &str) -> Option<DriverState> {
        let request = self.request(Method::GET, &format!("/{submission}"));
        let response = request.send().await.ok()?;
        match response.status() {
            StatusCode::NOT_FOUND => Some(DriverState::Gone(DELETED.to_owned())),
            StatusCode::OK => Some(state(&response.json().await.ok()?)),
            _ => None,
        }
    }

    async fn kill(&self, submission: &str) {
        let answer = self
            .request(Method::DELETE, &format!("/{submission}"))
            .send()
            .await;
        if let Err(error) = answer.and_then(reqwest::Response::error_for_status)
            && error.status() != Some(StatusCode::NOT_FOUND)
        {
            tracing::warn!(%error, "cannot delete the pod of a driver");
        }
    }

    /// Kubernetes keeps a pod that has ended until somebody deletes it.
    async fn forget(&self, submission: &str) {
        self.kill(submission).await;
    }

    async fn list_drivers(&self) -> Vec<ListedDriver> {
        let request = self.request(Method::GET, &format!("?labelSelector={}", pod::BATCH_LABEL));
        let Ok(response) = request.send().await else {
            return Vec::new();
        };
        let list: Value = response.json().await.unwrap_or_default();
        list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(pod::listed_driver)
            .collect()
    }
}

fn refusal(status: StatusCode, message: &str) -> SubmitError {
    let text = format!("Kubernetes answers {status}: {message}");
    match status {
        StatusCode::FORBIDDEN => SubmitError::NotYet(match message.find(NO_QUOTA) {
            Some(at) => format!("room for the driver and an executor: {}", &message[at..]),
            // An administrator can still grant a missing right, or create a missing account.
            None => format!("Kubernetes to allow the driver's pod: {message}"),
        }),
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY => {
            SubmitError::Refused(text)
        }
        _ => SubmitError::Unknown(text),
    }
}

fn state(pod: &Value) -> DriverState {
    let status = &pod["status"];
    // Other containers can keep a pod running after the driver's container has ended.
    let name = &pod["metadata"]["annotations"][pod::MAIN_CONTAINER];
    let mut containers = status["containerStatuses"].as_array().into_iter().flatten();
    let driver = containers
        .find(|it| it["name"] == *name)
        .unwrap_or(&Value::Null);
    let (ended, waiting) = (&driver["state"]["terminated"], &driver["state"]["waiting"]);
    match status["phase"].as_str() {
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
            let what = "Kubernetes to start the driver's pod";
            DriverState::Waiting(with_reason(what, unplaced.unwrap_or(waiting)))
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
