//! `k8s://https://host:port`: each driver is a pod, which the leader creates through the API of Kubernetes.
//!
//! The pod has the name of the launch. So a repeated submission finds the pod that exists.

use std::fs;

use async_trait::async_trait;
use libra_config::Launch;
use reqwest::{Certificate, Client, Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};

use super::{
    CLASS, DriverState, JAVA_OPTIONS, Order, REQUEST_TIMEOUT, SubmitError, Target, mebibytes,
};

const SCHEME: &str = "k8s://";
/// Kubernetes puts the credentials of a pod here.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const NAMESPACE: &str = "spark.kubernetes.namespace";
const SERVICE_ACCOUNT: &str = "spark.kubernetes.authenticate.driver.serviceAccountName";
/// The settings that name the driver's container image. The most specific setting comes first.
const IMAGES: [&str; 2] = [
    "spark.kubernetes.driver.container.image",
    "spark.kubernetes.container.image",
];
/// Settings for the coordinator's access to Kubernetes: a token file, the token itself, and a CA file.
const TOKEN_FILE: &str = "spark.kubernetes.authenticate.submission.oauthTokenFile";
const TOKEN: &str = "spark.kubernetes.authenticate.submission.oauthToken";
const CA_FILE: &str = "spark.kubernetes.authenticate.submission.caCertFile";
const SPARK_HOME: &str = "/opt/spark";
/// Memory of the user's program, and of everything else in the pod.
const DRIVER_MEMORY: (&str, &str) = ("spark.driver.memory", "1g");
const OVERHEAD: (&str, &str) = ("spark.driver.memoryOverhead", "512m");
/// Pod settings that the operator can set. They have the same meaning as for `spark-submit`.
const PULL_SECRETS: &str = "spark.kubernetes.container.image.pullSecrets";
const VARIABLES: &str = "spark.kubernetes.driverEnv.";
const SECRET_VARIABLES: &str = "spark.kubernetes.driver.secretKeyRef.";

pub(super) struct Kubernetes {
    client: Client,
    /// URL of the pods in the namespace of `spark.launch`.
    pods: String,
    launch: Launch,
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
        let mut client = libra_cli::http_client(&server).timeout(REQUEST_TIMEOUT);
        let own_ca = format!("{ACCOUNT}/ca.crt");
        let ca = launch.conf.get(CA_FILE).unwrap_or(&own_ca);
        if let Ok(ca) = fs::read(ca) {
            let certificates = Certificate::from_pem_bundle(&ca);
            let certificates = certificates.map_err(|error| format!("{CA_FILE}: {error}"))?;
            client = client.tls_certs_merge(certificates);
        }
        let own_namespace = fs::read_to_string(format!("{ACCOUNT}/namespace"));
        let own_namespace = own_namespace.unwrap_or_else(|_| "default".to_owned());
        let namespace = launch.conf.get(NAMESPACE).unwrap_or(&own_namespace);
        Ok(Self {
            client: client.build().map_err(|error| error.to_string())?,
            pods: format!("{server}/api/v1/namespaces/{namespace}/pods"),
            launch: launch.clone(),
        })
    }

    /// Builds a request with the current token, because Kubernetes replaces tokens every hour.
    fn request(&self, method: Method, url: &str) -> RequestBuilder {
        let conf = &self.launch.conf;
        let own = format!("{ACCOUNT}/token");
        let file = conf.get(TOKEN_FILE).unwrap_or(&own);
        let token = conf.get(TOKEN).cloned();
        let token = token.or_else(|| fs::read_to_string(file).ok());
        let request = self.client.request(method, url);
        match token {
            Some(token) => request.bearer_auth(token.trim()),
            None => request,
        }
    }
}

#[async_trait]
impl Target for Kubernetes {
    async fn submit(&self, order: &Order) -> Result<String, SubmitError> {
        let pod = pod(&self.launch, order).map_err(SubmitError::Refused)?;
        let name = name(order);
        let unknown = |error: reqwest::Error| SubmitError::Unknown(error.to_string());
        let request = self.request(Method::POST, &self.pods).json(&pod);
        let response = request.send().await.map_err(unknown)?;
        let status = response.status();
        // A conflict means that an earlier request has created the pod, but its answer was lost.
        if status.is_success() || status == StatusCode::CONFLICT {
            return Ok(name);
        }
        let answer: Value = response.json().await.unwrap_or_default();
        let message = answer["message"].as_str().unwrap_or_default();
        let text = format!("Kubernetes answers {status}: {message}");
        // Kubernetes answers 403 if the quota is used up. Like a server error, a 403 can be temporary.
        let is_final = status == StatusCode::BAD_REQUEST
            || status == StatusCode::UNPROCESSABLE_ENTITY
            || status == StatusCode::NOT_FOUND;
        Err(if is_final {
            SubmitError::Refused(text)
        } else {
            SubmitError::Unknown(text)
        })
    }

    async fn state(&self, submission: &str) -> Option<DriverState> {
        let url = format!("{}/{submission}", self.pods);
        let response = self.request(Method::GET, &url).send().await.ok()?;
        match response.status() {
            StatusCode::NOT_FOUND => Some(DriverState::Gone("its pod was deleted".to_owned())),
            StatusCode::OK => Some(state(&response.json().await.ok()?)),
            _ => None,
        }
    }

    async fn kill(&self, submission: &str) {
        let url = format!("{}/{submission}", self.pods);
        let answer = self.request(Method::DELETE, &url).send().await;
        let status = answer.map(|answer| answer.status());
        tracing::info!(
            submission,
            ?status,
            "asked Kubernetes to delete the pod of a driver"
        );
    }

    /// Kubernetes keeps a pod that has ended until somebody deletes it.
    async fn forget(&self, submission: &str) {
        self.kill(submission).await;
    }
}

/// The pod's name. It includes the launch's tag, because another Libra cluster in the same namespace can have a batch
/// with the same number.
fn name(order: &Order) -> String {
    format!("libra-{}-{}-{}", order.batch, order.attempt, order.tag)
}

fn state(pod: &Value) -> DriverState {
    let status = &pod["status"];
    match status["phase"].as_str() {
        Some("Pending") => DriverState::Waiting,
        Some("Succeeded") => DriverState::Gone("its pod has ended".to_owned()),
        Some("Failed") => {
            let ended = &status["containerStatuses"][0]["state"]["terminated"];
            let reason = ended["reason"].as_str().or(status["reason"].as_str());
            DriverState::Gone(format!("its pod has failed: {}", reason.unwrap_or("Error")))
        }
        _ => DriverState::Running,
    }
}

/// The pod of a driver.
fn pod(launch: &Launch, order: &Order) -> Result<Value, String> {
    let conf = &launch.conf;
    let image = IMAGES.iter().find_map(|key| conf.get(*key));
    let image = image.ok_or_else(|| format!("spark.launch.config has no {}", IMAGES[1]))?;
    let size = |(key, default): (&str, &str)| {
        let value = order.conf.get(key).map_or(default, String::as_str);
        mebibytes(key, value).ok_or_else(|| format!("{key}: {value}"))
    };
    let memory = format!("{}Mi", size(DRIVER_MEMORY)? + size(OVERHEAD)?);
    let jar = order.jar.strip_prefix("local://").unwrap_or(&order.jar);
    let mut command = vec!["java".to_owned()];
    command.extend(JAVA_OPTIONS.map(str::to_owned));
    let class_path = format!("{jar}:{SPARK_HOME}/jars/*");
    command.extend(["-cp".to_owned(), class_path, CLASS.to_owned()]);
    command.extend(order.arguments());
    let mut environment: Vec<Value> = order
        .environment
        .iter()
        .map(|(name, value)| json!({ "name": name, "value": value }))
        .collect();
    environment.extend(conf.iter().filter_map(|(key, value)| variable(key, value)));
    let pull_secrets = conf
        .get(PULL_SECRETS)
        .into_iter()
        .flat_map(|it| it.split(','));
    let pull_secrets: Vec<Value> = pull_secrets
        .map(|name| json!({ "name": name.trim() }))
        .collect();
    environment.push(json!({ "name": "SPARK_HOME", "value": SPARK_HOME }));
    // Executors cannot resolve the name of a pod, so Spark must use its address.
    let address = json!({ "fieldRef": { "fieldPath": "status.podIP" } });
    environment.push(json!({ "name": "SPARK_LOCAL_HOSTNAME", "valueFrom": address }));
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name(order),
            "labels": {
                "app.kubernetes.io/managed-by": "libra",
                "libra-batch": order.batch,
                // The network policies of Libra and of its metastore use this label to let drivers in.
                "spark-role": "driver",
            },
        },
        "spec": {
            // Libra itself decides whether a driver may start again.
            "restartPolicy": "Never",
            "serviceAccountName": conf.get(SERVICE_ACCOUNT),
            "imagePullSecrets": pull_secrets,
            "containers": [{
                "name": "spark-kubernetes-driver",
                "image": image,
                // The image's entry point runs these arguments unchanged.
                "args": command,
                "env": environment,
                "resources": {
                    "requests": { "memory": memory },
                    "limits": { "memory": memory },
                },
            }],
        },
    }))
}

/// The environment variable that a Spark setting gives to the driver; `None` if it gives none.
fn variable(key: &str, value: &str) -> Option<Value> {
    if let Some(name) = key.strip_prefix(VARIABLES) {
        return Some(json!({ "name": name, "value": value }));
    }
    let name = key.strip_prefix(SECRET_VARIABLES)?;
    let (secret, key) = value.split_once(':')?;
    Some(json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": secret, "key": key } } }))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn conf(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        let pairs = pairs.iter();
        let pairs = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        pairs.collect()
    }

    fn launch(server: &str) -> Launch {
        Launch {
            master: Some(format!("{SCHEME}{server}")),
            conf: conf(&[
                (NAMESPACE, "etl"),
                (IMAGES[1], "spark:4"),
                (PULL_SECRETS, "registry"),
                ("spark.kubernetes.driver.secretKeyRef.S3_KEY", "s3:key"),
            ]),
            ..Launch::default()
        }
    }

    fn order() -> Order {
        Order {
            batch: "batch-7".to_owned(),
            attempt: 2,
            tag: "0a1b2c3d".to_owned(),
            environment: conf(&[("SPARK_LIBRA_SECRET", "s")]),
            coordinators: vec!["http://a:1".to_owned(), "http://b:2".to_owned()],
            jar: "local:///opt/libra/libra-spark-pools.jar".to_owned(),
            conf: conf(&[(DRIVER_MEMORY.0, "2g")]),
        }
    }

    /// Answers one request with each status, as if the pod ran. Returns the first line of each request.
    async fn api_server(listener: TcpListener, statuses: &[u16]) -> Vec<String> {
        let mut requests = Vec::new();
        for status in statuses {
            let mut connection = BufReader::new(listener.accept().await.unwrap().0);
            let mut line = String::new();
            connection.read_line(&mut line).await.unwrap();
            requests.push(line.replace(" HTTP/1.1\r\n", ""));
            let pod = r#"{"status": {"phase": "Running"}}"#;
            let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{pod}");
            connection.write_all(response.as_bytes()).await.unwrap();
            connection.shutdown().await.unwrap();
            // To close a connection with unread data would reset it.
            let _ = tokio::io::copy(&mut connection, &mut tokio::io::sink()).await;
        }
        requests
    }

    #[tokio::test]
    async fn a_pod_is_created_once_and_deleted_after_its_batch() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = tokio::spawn(api_server(listener, &[201, 409, 200, 200, 404]));
        let target = Kubernetes::new(&launch(&url)).unwrap();
        let pod = target.submit(&order()).await.unwrap();
        assert_eq!(target.submit(&order()).await, Ok(pod.clone()));
        assert_eq!(target.state(&pod).await, Some(DriverState::Running));
        target.forget(&pod).await;
        let deleted = DriverState::Gone("its pod was deleted".to_owned());
        assert_eq!(target.state(&pod).await, Some(deleted));
        let requests = server.await.unwrap();
        assert_eq!(requests[0], "POST /api/v1/namespaces/etl/pods");
        assert_eq!(
            requests[3],
            format!("DELETE /api/v1/namespaces/etl/pods/{pod}")
        );
    }

    #[test]
    fn a_driver_is_a_pod_with_the_memory_of_its_program() {
        let (mut launch, order) = (launch("https://api:6443"), order());
        let created = pod(&launch, &order).unwrap();
        assert_eq!(created["metadata"]["name"], "libra-batch-7-2-0a1b2c3d");
        let container = &created["spec"]["containers"][0];
        assert_eq!(container["resources"]["limits"]["memory"], "2560Mi");
        assert_eq!(created["spec"]["imagePullSecrets"][0]["name"], "registry");
        assert_eq!(
            container["env"][1]["valueFrom"]["secretKeyRef"]["name"],
            "s3"
        );
        let arguments = container["args"].as_array().unwrap();
        let arguments: Vec<_> = arguments.iter().filter_map(Value::as_str).collect();
        assert_eq!(
            arguments.join(" "),
            "java -Xmx64m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp /opt/libra/libra-spark-pools.jar:/opt/spark/jars/* \
             org.libra.spark.BatchDriver batch-7 http://a:1,http://b:2"
        );
        launch.conf.clear();
        assert!(pod(&launch, &order).unwrap_err().contains(IMAGES[1]));
    }

    #[test]
    fn the_phase_of_a_pod_tells_what_its_driver_does() {
        let of = |status: Value| state(&json!({ "status": status }));
        assert_eq!(of(json!({ "phase": "Pending" })), DriverState::Waiting);
        assert_eq!(of(json!({ "phase": "Running" })), DriverState::Running);
        let killed = json!({ "state": { "terminated": { "reason": "OOMKilled" } } });
        let failed = json!({ "phase": "Failed", "containerStatuses": [killed] });
        let text = "its pod has failed: OOMKilled".to_owned();
        assert_eq!(of(failed), DriverState::Gone(text));
    }
}
