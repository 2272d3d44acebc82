//! What a server needs besides its pod, and which servers only `spark-submit` can launch.

use std::fs;

use reqwest::Method;
use serde_json::json;

use super::templates::{self, Templates};
use super::{CA_FILE, Kubernetes, NAMESPACE, TOKEN, TOKEN_FILE, WAITS_FOR, pod};
use crate::host::Driver;
use crate::processes::entries;
use crate::settings::{properties, set};
use crate::spark_submit::Dialect;
use crate::{Conf, SubmitError};

pub(super) const DIALECT: Dialect = Dialect {
    conf: &[("spark.kubernetes.submission.waitAppCompletion", "true")],
    variables: Some("spark.kubernetes.driverEnv."),
    id_mark: "submission ID ",
    state_mark: "phase: ",
    // The id is the namespace and the pod's name.
    is_id: |word| word.contains(':'),
    waiting: ("Pending", WAITS_FOR),
    termination_mark: None,
    evidence: |_| None,
    status: None,
    kill: r#""$SPARK_HOME/bin/spark-submit" --master "$2" --load-spark-defaults --properties-file "$3" --kill "$1""#,
    gone_mark: None,
};
/// Libra reads these settings only from `spark.launch.config`.
const OPERATOR_KEYS: [&str; 6] = [
    NAMESPACE.0,
    TOKEN,
    TOKEN_FILE,
    CA_FILE,
    templates::DRIVER,
    templates::EXECUTOR,
];
/// Prefixes of the settings for which `spark-submit` does more than Libra.
const SPARK_SUBMIT_KEYS: [&str; 14] = [
    "spark.driver.resource.",
    "spark.kerberos.",
    "spark.kubernetes.authenticate.driver.caCert",
    "spark.kubernetes.authenticate.driver.client",
    "spark.kubernetes.authenticate.driver.oauth",
    "spark.kubernetes.authenticate.submission.client",
    "spark.kubernetes.context",
    "spark.kubernetes.driver.pod.",
    "spark.kubernetes.driver.service.",
    "spark.kubernetes.file.upload.path",
    "spark.kubernetes.hadoop.",
    "spark.kubernetes.kerberos.",
    "spark.kubernetes.local.dirs.",
    "spark.kubernetes.trust.certificates",
];
/// The ports that `spark-submit` gives to a driver. An operator's network policies may name them.
const PORTS: [(&str, &str); 2] = [
    ("spark.driver.port", "7078"),
    ("spark.driver.blockManager.port", "7079"),
];

impl Kubernetes {
    pub(super) async fn submit_server(&self, mut driver: Driver) -> Result<String, SubmitError> {
        let spec = &mut driver.spec;
        self.host.release(&spec.id);
        let label = "spark.kubernetes.driver.label.libra-server";
        set(&mut spec.conf, label, &spec.id);
        match self.conf_in_pod(&driver) {
            Ok(conf) => driver.spec.conf = conf,
            Err(reason) => {
                tracing::warn!(
                    reason,
                    "cannot create the pod directly, so the server is launched with spark-submit"
                );
                return self.fallback.start(driver).await;
            }
        }
        let name = self.create_pod(&driver).await?;
        if let Err(error) = self.create_dependents(&name, &driver.spec.conf).await {
            // Without its settings, the pod would wait forever.
            self.delete(&name).await;
            return Err(error);
        }
        Ok(format!("{}:{name}", self.namespace))
    }

    /// Returns the settings that the driver reads in its pod. The error says why the server needs `spark-submit`.
    fn conf_in_pod(&self, driver: &Driver) -> Result<Conf, String> {
        let mut conf = self.host.complete_conf(driver)?;
        self.check_support(&conf)?;
        conf.retain(|key, _| !key.starts_with("spark.kubernetes.authenticate.submission."));
        let name = pod::name(&driver.spec);
        set(&mut conf, "spark.app.id", &name);
        // The pod owns the executors, so that they end with it.
        set(&mut conf, "spark.kubernetes.driver.pod.name", &name);
        set(&mut conf, "spark.kubernetes.submitInDriver", "true");
        if !conf.contains_key("spark.blockManager.port") {
            for (key, port) in PORTS {
                conf.entry(key.to_owned())
                    .or_insert_with(|| port.to_owned());
            }
        }
        Ok(conf)
    }

    fn check_support(&self, conf: &Conf) -> Result<(), String> {
        let operator = &self.host.launch.conf;
        for (key, value) in conf {
            if SPARK_SUBMIT_KEYS.iter().any(|it| key.starts_with(it))
                || OPERATOR_KEYS.contains(&key.as_str()) && operator.get(key) != Some(value)
                || key.starts_with(pod::VOLUMES) && value == "OnDemand"
                || key == templates::EXECUTOR && templates::local_path(value).is_none()
            {
                return Err(format!("{key} is set"));
            }
        }
        for name in ["HADOOP_CONF_DIR", "KUBECONFIG"] {
            if std::env::var_os(name).is_some() {
                return Err(format!("{name} is set"));
            }
        }
        self.token()
            .ok_or_else(|| format!("there is no token in {TOKEN_FILE}"))?;
        Templates::read(operator).map(drop)
    }

    /// The driver's configuration files by name: its settings, and this machine's files such as `core-site.xml`.
    fn conf_files(&self, conf: &Conf) -> Conf {
        let files = entries(&self.host.conf_directory()).filter_map(|path| {
            let name = path.file_name()?.to_str()?.to_owned();
            let is_needed = name != "spark-defaults.conf" && !name.ends_with(".template");
            // Like `spark-submit`, this leaves out what is not text.
            is_needed.then_some((name, fs::read_to_string(path).ok()?))
        });
        let settings = (pod::SETTINGS_FILE.to_owned(), properties(conf));
        files.chain([settings]).collect()
    }

    /// Creates the objects that Kubernetes deletes together with the pod `name`.
    async fn create_dependents(&self, name: &str, conf: &Conf) -> Result<(), SubmitError> {
        let (status, pod) = self
            .ask_pod(Method::GET, name)
            .await
            .map_err(SubmitError::Unknown)?;
        let uid = pod["metadata"]["uid"].as_str();
        let uid = uid.ok_or_else(|| {
            SubmitError::Unknown(format!("Kubernetes answers {status} for a new pod"))
        })?;
        let owner = json!({ "apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid });
        let metadata = json!({ "name": name, "ownerReferences": [owner] });
        let settings = json!({ "metadata": metadata, "data": self.conf_files(conf) });
        self.create(&self.path("configmaps"), &settings).await?;
        // As with the `spark-submit` of Spark 4.3, only the server's own pods may reach its executors.
        let policy = json!({ "metadata": metadata, "spec": {
            "podSelector": { "matchLabels": { pod::APPLICATION_LABEL: name, "spark-role": "executor" } },
            "ingress": [{ "from": [{ "podSelector": { "matchLabels": { pod::APPLICATION_LABEL: name } } }] }],
        }});
        let path = format!(
            "/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies",
            self.namespace
        );
        match self.create(&path, &policy).await {
            // An account that was made for an older Spark lacks this permission.
            Err(SubmitError::NotYet(reason)) => {
                tracing::warn!(
                    reason,
                    "cannot create the network policy, so the server's executors are not protected by it"
                );
                Ok(())
            }
            created => created,
        }
    }
}
