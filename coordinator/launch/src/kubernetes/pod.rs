//! Builds the pod of a driver from Spark's settings. They have the same meaning as for `spark-submit`; see "Running
//! Spark on Kubernetes" in Spark's documentation.
//!
//! PURE: no runtime, no clock, no process.

use std::collections::BTreeMap;

use libra_proto::text::hex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::templates::Templates;
use crate::host::Driver;
use crate::settings::size;
use crate::{
    BATCH_CLASS, BATCH_JAVA_OPTIONS, Conf, LaunchSpec, ListedDriver, Program, SERVER_CLASS,
};

/// The labels with the ids of a driver's batch and of its Spark application.
pub(super) const BATCH_LABEL: &str = "libra-batch";
pub(super) const APPLICATION_LABEL: &str = "spark-app-selector";
/// The annotation with the name of the driver's container. A service mesh may put its own container first.
pub(super) const MAIN_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
const SPARK_HOME: &str = "/opt/spark";
/// The directory and the name of the file with a server's settings. It comes from the config map with the pod's name.
const SETTINGS_DIRECTORY: &str = "/opt/spark/conf";
pub(super) const SETTINGS_FILE: &str = "spark.properties";
pub(super) const VOLUMES: &str = "spark.kubernetes.driver.volumes.";
pub(super) const CONTAINER: &str = "spark-kubernetes-driver";
/// Name of the annotation with the executors' template, and of the volume that shows it as a file.
const EXECUTOR_TEMPLATE: &str = "libra-executor-template";
/// Memory for the process that watches the program, in MiB.
const WATCHER_MEMORY: u64 = 128;
/// Spark's defaults for the heap and for the least memory beside it, in MiB.
const DEFAULT_HEAP: u64 = 1_024;
const DEFAULT_MIN_OVERHEAD: u64 = 384;
/// Spark's default for the memory beside the heap, as a part of the heap.
const DEFAULT_OVERHEAD_FACTOR: f64 = 0.1;

/// The pod's name. It ends with a hash of the launch's secret, because another Libra cluster in the same namespace can
/// have a batch with the same number. A repeated submission has the same name.
pub(super) fn name(spec: &LaunchSpec) -> String {
    let hash = hex(&Sha256::digest(&spec.secret));
    // The name is also the value of a label, which has at most 63 characters.
    let id = spec
        .id
        .to_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    format!("libra-{id:.36}-{}-{hash:.8}", spec.attempt)
}

/// The pod of a driver. The error is a message for users.
pub(super) fn of_driver(driver: &Driver, templates: &Templates) -> Result<Value, String> {
    let spec = &driver.spec;
    let mut pod = Pod::from_template(&templates.driver, &spec.conf);
    pod.set_metadata(spec);
    pod.set_placement(&spec.conf);
    pod.set_image(spec)?;
    pod.set_privileges(&spec.conf)?;
    pod.add_environment(spec, &driver.environment);
    pod.add_volumes(&spec.conf)?;
    match driver.program {
        Program::Batch => pod.run_batch(driver)?,
        Program::Server => pod.run_server(driver)?,
    }
    if let Some((path, text)) = &templates.executor {
        pod.add_executor_template(path, text);
    }
    Ok(pod.finish())
}

/// The driver's pod with one more container, which is as large as an executor.
pub(super) fn with_executor(driver: &Value, spec: &LaunchSpec) -> Result<Value, String> {
    let mut pod = driver.clone();
    let executor = json!({
        "name": "spark-kubernetes-executor",
        "image": driver["spec"]["containers"][0]["image"],
        "securityContext": driver["spec"]["containers"][0]["securityContext"],
        "resources": resources(spec, "executor", extra_of_executor(&spec.conf)?)?,
    });
    push(&mut pod["spec"]["containers"], executor);
    Ok(pod)
}

/// Reads the labels that [`of_driver`] has given to a pod.
pub(super) fn listed_driver(pod: &Value) -> Option<ListedDriver> {
    let label = |name: &str| pod["metadata"]["labels"][name].as_str();
    Some(ListedDriver {
        submission: pod["metadata"]["name"].as_str()?.to_owned(),
        id: label(BATCH_LABEL)?.to_owned(),
        application: label(APPLICATION_LABEL)?.to_owned(),
    })
}

/// A pod under construction. `container` is the driver's container; it is not yet in `spec`.
struct Pod {
    metadata: Value,
    spec: Value,
    container: Value,
}

impl Pod {
    fn from_template(template: &Value, conf: &Conf) -> Self {
        let mut spec = template["spec"].clone();
        let wanted = conf.get("spark.kubernetes.driver.podTemplateContainerName");
        let containers = spec["containers"].as_array_mut();
        let container = containers.filter(|all| !all.is_empty()).map(|all| {
            let is_wanted = |it: &Value| wanted.is_some_and(|name| it["name"] == **name);
            all.remove(all.iter().position(is_wanted).unwrap_or(0))
        });
        Self {
            metadata: template["metadata"].clone(),
            spec,
            container: container.unwrap_or_default(),
        }
    }

    fn finish(mut self) -> Value {
        let others = self.spec["containers"].as_array().into_iter().flatten();
        // The driver's container comes first, so that `with_executor` finds it.
        let containers = [self.container].into_iter().chain(others.cloned());
        self.spec["containers"] = containers.collect();
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": self.metadata, "spec": self.spec })
    }

    fn set_metadata(&mut self, spec: &LaunchSpec) {
        self.metadata["name"] = name(spec).into();
        // The request's URL names the namespace.
        self.metadata["namespace"] = Value::Null;
        let application = spec.conf.get("spark.app.id").map_or("", String::as_str);
        for (field, prefix) in [
            ("labels", "spark.kubernetes.driver.label."),
            ("annotations", "spark.kubernetes.driver.annotation."),
        ] {
            for (name, value) in below(&spec.conf, prefix) {
                self.metadata[field][name] = value.replace("{{APP_ID}}", application).into();
            }
        }
        let labels = &mut self.metadata["labels"];
        labels["app.kubernetes.io/managed-by"] = "libra".into();
        labels[APPLICATION_LABEL] = application.into();
        // The network policies of Libra and of its metastore use this label to let drivers in.
        labels["spark-role"] = "driver".into();
    }

    fn set_placement(&mut self, conf: &Conf) {
        let of_all = below(conf, "spark.kubernetes.node.selector.");
        for (name, value) in of_all.chain(below(conf, "spark.kubernetes.driver.node.selector.")) {
            self.spec["nodeSelector"][name] = value.into();
        }
        set(
            &mut self.spec["schedulerName"],
            for_driver(conf, "scheduler.name"),
        );
        let account = conf.get("spark.kubernetes.authenticate.driver.serviceAccountName");
        set(&mut self.spec["serviceAccountName"], account);
        // Libra itself decides whether a driver may start again.
        self.spec["restartPolicy"] = "Never".into();
        // With a grace period of 0, a deleted pod would vanish while its processes still run. Libra would take that as
        // confirmed termination.
        if self.spec["terminationGracePeriodSeconds"] == 0 {
            self.spec["terminationGracePeriodSeconds"] = 1.into();
        }
    }

    fn set_image(&mut self, spec: &LaunchSpec) -> Result<(), String> {
        let (conf, container) = (&spec.conf, &mut self.container);
        set(&mut container["image"], for_driver(conf, "container.image"));
        if container["image"].is_null() {
            return Err("spark.launch.config has no spark.kubernetes.container.image".to_owned());
        }
        let policy = conf.get("spark.kubernetes.container.image.pullPolicy");
        set(&mut container["imagePullPolicy"], policy);
        let secrets = conf.get("spark.kubernetes.container.image.pullSecrets");
        for name in secrets.into_iter().flat_map(|names| names.split(',')) {
            push(
                &mut self.spec["imagePullSecrets"],
                json!({ "name": name.trim() }),
            );
        }
        if container["name"].is_null() {
            container["name"] = CONTAINER.into();
        }
        self.metadata["annotations"][MAIN_CONTAINER] = container["name"].clone();
        // If the driver cannot start, the pod's status then has the last lines of its output.
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        Ok(())
    }

    /// Forbids privilege escalation by default, as Spark does since 4.3 (SPARK-57493).
    fn set_privileges(&mut self, conf: &Conf) -> Result<(), String> {
        const KEY: &str = "securityContext.allowPrivilegeEscalation";
        let is_allowed = for_driver(conf, KEY).map_or(Ok(false), |value| {
            let parsed = value.trim().to_lowercase().parse::<bool>();
            parsed.map_err(|_| format!("{KEY} is `{value}`; allowed: true or false"))
        })?;
        self.container["securityContext"]["allowPrivilegeEscalation"] = is_allowed.into();
        Ok(())
    }

    fn run_batch(&mut self, driver: &Driver) -> Result<(), String> {
        self.metadata["labels"][BATCH_LABEL] = driver.spec.id.as_str().into();
        let jar = driver.jar.trim_start_matches("local://");
        let class_path = format!("{jar}:{SPARK_HOME}/jars/*");
        let mut command = vec!["java"];
        command.extend(BATCH_JAVA_OPTIONS);
        command.extend(["-cp", &class_path, BATCH_CLASS]);
        command.extend(driver.arguments.iter().map(String::as_str));
        // The entry point of Spark's images runs these arguments unchanged.
        self.container["args"] = command.into();
        self.add_variable("SPARK_HOME", SPARK_HOME);
        self.set_resources(&driver.spec, WATCHER_MEMORY)
    }

    /// Starts the server as `spark-submit` would, so that the same images work.
    fn run_server(&mut self, driver: &Driver) -> Result<(), String> {
        let file = format!("{SETTINGS_DIRECTORY}/{SETTINGS_FILE}");
        let mut command = vec!["driver", "--properties-file", &file];
        command.extend(["--class", SERVER_CLASS, &driver.jar]);
        command.extend(driver.arguments.iter().map(String::as_str));
        self.container["args"] = command.into();
        let source = json!({ "name": name(&driver.spec) });
        let mount = json!({ "mountPath": SETTINGS_DIRECTORY });
        self.mount("spark-conf-volume-driver", "configMap", source, mount);
        self.add_variable("SPARK_CONF_DIR", SETTINGS_DIRECTORY);
        self.add_scratch_space();
        self.set_resources(&driver.spec, 0)
    }

    /// Spark writes its temporary files into the volumes whose names begin with `spark-local-dir-`, or into a new one.
    fn add_scratch_space(&mut self) {
        let mounts = self.container["volumeMounts"]
            .as_array()
            .into_iter()
            .flatten();
        let paths = mounts.filter_map(|mount| {
            mount["name"].as_str()?.strip_prefix("spark-local-dir-")?;
            mount["mountPath"].as_str()
        });
        let mut paths = paths.collect::<Vec<_>>().join(",");
        if paths.is_empty() {
            paths.push_str("/var/data/spark-local");
            let mount = json!({ "mountPath": paths });
            self.mount("spark-local-dir-1", "emptyDir", json!({}), mount);
        }
        self.add_variable("SPARK_LOCAL_DIRS", &paths);
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        let variable = json!({ "name": name, "value": value });
        push(&mut self.container["env"], variable);
    }

    /// Sets memory and cores. `extra` is more memory, in MiB. The template's other resources, such as GPUs, stay.
    fn set_resources(&mut self, spec: &LaunchSpec, extra: u64) -> Result<(), String> {
        let resources = resources(spec, "driver", extra)?;
        for (kind, amounts) in resources {
            for (name, amount) in amounts {
                self.container["resources"][kind][name] = amount.into();
            }
        }
        Ok(())
    }

    fn add_environment(&mut self, spec: &LaunchSpec, own: &Conf) {
        let variables = &mut self.container["env"];
        let own = below(own, "");
        for (name, value) in below(&spec.conf, "spark.kubernetes.driverEnv.").chain(own) {
            push(variables, json!({ "name": name, "value": value }));
        }
        for (name, value) in below(&spec.conf, "spark.kubernetes.driver.secretKeyRef.") {
            let (secret, key) = value.split_once(':').unwrap_or((value, ""));
            let source = json!({ "secretKeyRef": { "name": secret, "key": key } });
            push(variables, json!({ "name": name, "valueFrom": source }));
        }
        // Executors cannot resolve the name of a pod, so Spark must use its address.
        let fields = [
            ("SPARK_LOCAL_HOSTNAME", "status.podIP"),
            ("SPARK_DRIVER_BIND_ADDRESS", "status.podIP"),
            ("SPARK_LIBRA_POD", "metadata.name"),
        ];
        for (name, field) in fields {
            let source = json!({ "fieldRef": { "fieldPath": field } });
            push(variables, json!({ "name": name, "valueFrom": source }));
        }
    }

    fn add_volumes(&mut self, conf: &Conf) -> Result<(), String> {
        for (secret, path) in below(conf, "spark.kubernetes.driver.secrets.") {
            let source = json!({ "secretName": secret });
            let name = format!("{secret}-volume");
            self.mount(&name, "secret", source, json!({ "mountPath": path }));
        }
        // The source and the mount of each volume, by its kind and name.
        let mut volumes: BTreeMap<(&str, &str), (Value, Value)> = BTreeMap::new();
        for (key, value) in below(conf, VOLUMES) {
            let [kind, name, part, option] = key.split('.').collect::<Vec<_>>()[..] else {
                continue;
            };
            let (source, mount) = volumes
                .entry((kind, name))
                .or_insert((json!({}), json!({})));
            match (part, option) {
                ("mount", "path") => mount["mountPath"] = value.into(),
                ("mount", "readOnly") => mount[option] = value.eq_ignore_ascii_case("true").into(),
                ("mount", _) => mount[option] = value.into(),
                ("options", "claimName") if value == "OnDemand" => {
                    return Err(format!(
                        "{VOLUMES}{key} is `OnDemand`; allowed for batches: the name of a claim, or a volume of the \
                         kind `ephemeral` in the pod template"
                    ));
                }
                ("options", _) => source[option] = value.into(),
                _ => {}
            }
        }
        for ((kind, name), (source, mount)) in volumes {
            self.mount(name, kind, source, mount);
        }
        Ok(())
    }

    /// The program reads the executors' template from a file. The pod gets this file at the same path as the coordinator.
    fn add_executor_template(&mut self, path: &str, text: &str) {
        self.metadata["annotations"][EXECUTOR_TEMPLATE] = text.into();
        let field = json!({ "fieldPath": format!("metadata.annotations['{EXECUTOR_TEMPLATE}']") });
        let source = json!({ "items": [{ "path": "template", "fieldRef": field }] });
        let mount = json!({ "mountPath": path, "subPath": "template" });
        self.mount(EXECUTOR_TEMPLATE, "downwardAPI", source, mount);
    }

    fn mount(&mut self, name: &str, kind: &str, source: Value, mut mount: Value) {
        let mut volume = json!({ "name": name });
        volume[kind] = source;
        push(&mut self.spec["volumes"], volume);
        mount["name"] = name.into();
        push(&mut self.container["volumeMounts"], mount);
    }
}

/// Amounts of resources, by `requests` or `limits`, and then by the resource's name.
type Resources = BTreeMap<&'static str, BTreeMap<&'static str, String>>;

/// The memory and the cores of a container. `role` is `driver` or `executor`. `extra` is more memory, in MiB.
fn resources(spec: &LaunchSpec, role: &str, extra: u64) -> Result<Resources, String> {
    let conf = &spec.conf;
    let memory = (
        "memory",
        format!("{}Mi", memory(spec, role)?.saturating_add(extra)),
    );
    let cores = |kind: &str| conf.get(&format!("spark.kubernetes.{role}.{kind}.cores"));
    let requested = cores("request").or(conf.get(&format!("spark.{role}.cores")));
    let requested = ("cpu", requested.map_or("1", String::as_str).to_owned());
    let limit = cores("limit").map(|cores| ("cpu", cores.clone()));
    Ok(Resources::from([
        ("requests", [memory.clone(), requested].into()),
        ("limits", [memory].into_iter().chain(limit).collect()),
    ]))
}

/// The heap of a driver or an executor, and the overhead that Spark adds to it, in MiB.
fn memory(spec: &LaunchSpec, role: &str) -> Result<u64, String> {
    let size = |name: &str| size(&spec.conf, &format!("spark.{role}.{name}"));
    let heap = size("memory")?.unwrap_or(DEFAULT_HEAP);
    let least = size("minMemoryOverhead")?.unwrap_or(DEFAULT_MIN_OVERHEAD);
    let part = (overhead_factor(spec, role)? * heap as f64) as u64;
    Ok(heap.saturating_add(size("memoryOverhead")?.unwrap_or(part.max(least))))
}

/// The memory that only executors have, in MiB: for Python, and off the heap.
fn extra_of_executor(conf: &Conf) -> Result<u64, String> {
    let has_off_heap = conf
        .get("spark.memory.offHeap.enabled")
        .is_some_and(|it| it.eq_ignore_ascii_case("true"));
    let off_heap = size(conf, "spark.memory.offHeap.size")?.filter(|_| has_off_heap);
    let python = size(conf, "spark.executor.pyspark.memory")?;
    Ok(off_heap.unwrap_or(0).saturating_add(python.unwrap_or(0)))
}

fn overhead_factor(spec: &LaunchSpec, role: &str) -> Result<f64, String> {
    let own = format!("spark.{role}.memoryOverheadFactor");
    let keys = [own.as_str(), "spark.kubernetes.memoryOverheadFactor"];
    match keys.iter().find_map(|key| spec.conf.get_key_value(*key)) {
        Some((key, value)) => value
            .parse()
            .map_err(|_| format!("{key} is `{value}`; allowed: a number such as 0.4")),
        None => Ok(DEFAULT_OVERHEAD_FACTOR),
    }
}

/// The settings whose keys begin with the prefix, without the prefix.
fn below<'a>(conf: &'a Conf, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    conf.iter()
        .filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
}

/// The value of `spark.kubernetes.driver.NAME`, or else of `spark.kubernetes.NAME`.
fn for_driver<'a>(conf: &'a Conf, name: &str) -> Option<&'a String> {
    let own = conf.get(&format!("spark.kubernetes.driver.{name}"));
    own.or_else(|| conf.get(&format!("spark.kubernetes.{name}")))
}

/// Sets the field. If there is no value, the field keeps what the template has.
fn set(field: &mut Value, value: Option<&String>) {
    if let Some(value) = value {
        *field = value.as_str().into();
    }
}

fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        _ => *list = json!([item]),
    }
}
