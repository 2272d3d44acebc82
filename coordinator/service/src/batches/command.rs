//! How the driver of a batch runs the program: the arguments, the settings and the environment of `spark-submit`.
//!
//! PURE: no runtime, no clock, no process.

use std::collections::BTreeMap;

use libra_api::BatchCommand;
use libra_config::{BatchKey, Config, Launch, Manager};
use libra_proto::registry::{BatchProgram, BatchRecord};
use libra_proto::types::{BatchId, UploadReference};

type Conf = BTreeMap<String, String>;

/// File name of Libra's plug-in. The driver puts the file into the program's working directory.
const PLUGIN: &str = "libra-spark.jar";
/// The setting and the class with which Spark loads Libra's plug-in into each program.
const PLUGIN_CLASS: (&str, &str) = ("spark.plugins.defaultList", "org.libra.spark.BatchPlugin");
/// Name of `current_user()` in the program.
const USER: &str = "spark.libra.user";
/// On Kubernetes, the driver's pod owns the executors, so that they end with the pod. Libra sets this variable in the pod.
const DRIVER_POD: (&str, &str) = ("spark.kubernetes.driver.pod.name", "${env:SPARK_LIBRA_POD}");
/// The address of Kubernetes inside a pod, and Spark's default for it.
const MASTER_IN_POD: (&str, &str) = (
    "spark.kubernetes.driver.master",
    "https://kubernetes.default.svc",
);
/// Prefix of the settings with the coordinator's credentials for Kubernetes.
const CREDENTIALS: &str = "spark.kubernetes.authenticate.submission.";
/// The memory overhead factor that `spark-submit` uses for the pods of a Python program in cluster mode.
const PYTHON_OVERHEAD: (&str, &str) = ("spark.kubernetes.memoryOverheadFactor", "0.4");

/// Returns the command that runs a batch's program. `launch` says where the program runs. The driver runs
/// `spark-submit` in a directory that has the uploaded files.
pub fn batch_submit(config: &Config, launch: &Launch, batch: &BatchRecord) -> BatchCommand {
    let program = batch.program.clone().unwrap_or_default();
    let own = OwnSettings::read(launch, &program.conf);
    let mut conf = conf(config, launch, &program, &own.conf);
    if runs_in_pod(launch) {
        conf.insert(DRIVER_POD.0.to_owned(), DRIVER_POD.1.to_owned());
        conf.insert("spark.app.id".to_owned(), batch_application_id(batch));
    }
    conf.insert(USER.to_owned(), batch.user.clone());
    let name = match batch.name.as_str() {
        "" => own.conf.get("spark.app.name").cloned(),
        name => Some(name.to_owned()),
    };
    let name = name.unwrap_or_else(|| BatchId(batch.batch).to_string());
    let mut command = Vec::new();
    let mut add = |option: &str, value: &str| {
        if !value.is_empty() {
            command.extend([option.to_owned(), value.to_owned()]);
        }
    };
    add("--master", &master(launch));
    add("--deploy-mode", "client");
    add("--name", &name);
    add("--class", &program.class_name);
    for (option, key, listed) in lists(&program) {
        // The option overrides the operator's setting, so the option must also list the setting's paths.
        let mut paths: Vec<_> = conf.remove(key).into_iter().collect();
        if option == "--jars" {
            paths.push(PLUGIN.to_owned());
        }
        paths.extend(own.lists.get(key).cloned());
        paths.extend(listed.iter().map(|reference| path_of(reference)));
        paths.retain(|path| !path.is_empty());
        add(option, &paths.join(","));
    }
    command.push(path_of(&program.file));
    command.extend(program.args);
    BatchCommand {
        command,
        conf,
        environment: own.environment,
        notes: own.notes,
        ..BatchCommand::default()
    }
}

/// The settings of a request, sorted by what Libra does with them.
#[derive(Default)]
struct OwnSettings {
    conf: Conf,
    environment: BTreeMap<String, String>,
    /// Paths that are added to a list of files, by the setting of that list.
    lists: BTreeMap<&'static str, String>,
    /// A line for each setting that does not reach Spark as it is. Values are left out, because they can be secrets.
    notes: Vec<String>,
}

impl OwnSettings {
    fn read(launch: &Launch, requested: &Conf) -> Self {
        let mut own = Self::default();
        for (key, value) in requested {
            let note = match launch.batch_key(key, value) {
                BatchKey::Allowed => {
                    own.conf.insert(key.clone(), value.clone());
                    continue;
                }
                BatchKey::Variable(name) => {
                    own.environment.insert(name.to_owned(), value.clone());
                    format!("{key} sets the variable {name} of the program")
                }
                BatchKey::AddsTo(list) => {
                    own.lists.insert(list, value.clone());
                    format!("{key} is added to {list}")
                }
                BatchKey::Ignored(reason) => format!("{key} is ignored, because {reason}"),
                // The operator has changed the configuration since the batch was accepted.
                BatchKey::Refused(allowed) => format!("{key} is ignored; allowed: {allowed}"),
            };
            own.notes.push(note);
        }
        own
    }
}

/// A program's lists of files. Each entry has the `spark-submit` option, the setting that it overrides, and the files.
fn lists(program: &BatchProgram) -> [(&'static str, &'static str, &[String]); 4] {
    [
        ("--py-files", "spark.submit.pyFiles", &program.py_files),
        ("--jars", "spark.jars", &program.jars),
        ("--files", "spark.files", &program.files),
        ("--archives", "spark.archives", &program.archives),
    ]
}

/// The id of a batch's Spark application on Kubernetes. It includes the time of the submission, because another Libra
/// cluster in the same namespace can have a batch with the same number. Each restart gets another id, because Spark
/// finds its executors by it.
pub fn batch_application_id(batch: &BatchRecord) -> String {
    format!(
        "libra-{}-{}-{}",
        BatchId(batch.batch),
        batch.submitted_at_ms,
        batch.restart_count()
    )
}

/// The master, as the program reaches it.
fn master(launch: &Launch) -> String {
    if runs_in_pod(launch) {
        let (key, default) = MASTER_IN_POD;
        format!(
            "k8s://{}",
            launch.conf.get(key).map_or(default, String::as_str)
        )
    } else {
        launch.master.clone().unwrap_or_default()
    }
}

fn runs_in_pod(launch: &Launch) -> bool {
    launch.manager() == Some(Manager::Kubernetes) && !launch.runs_batches_on_coordinator()
}

/// Returns all Spark settings of a program. `own` has the request's settings that take effect.
fn conf(config: &Config, launch: &Launch, program: &BatchProgram, own: &Conf) -> Conf {
    let mut conf = config.spark.catalog.conf();
    // A session passes all its settings to Hadoop. `spark-submit` needs a prefix for that.
    let of_pool = program.pool_conf.iter().map(|(key, value)| {
        let prefix = if key.starts_with("spark.") {
            ""
        } else {
            "spark.hadoop."
        };
        (format!("{prefix}{key}"), value.clone())
    });
    let own: Conf = of_pool.chain(own.clone()).collect();
    conf.extend(launch.conf_of_driver(&config.spark.conf, &own));
    launch.apply_limits(&mut conf);
    match launch.manager() {
        Some(Manager::Standalone | Manager::LocalCluster) => launch.limit_cores(&mut conf),
        Some(Manager::Kubernetes) => {
            conf.retain(|key, _| !key.starts_with(CREDENTIALS));
            if path_of(&program.file).ends_with(".py") {
                let (key, factor) = PYTHON_OVERHEAD;
                conf.entry(key.to_owned())
                    .or_insert_with(|| factor.to_owned());
            }
        }
        Some(Manager::Yarn | Manager::Local) | None => {}
    }
    let (key, mut class) = PLUGIN_CLASS;
    if launch.hadoop.runs_as_user() {
        class = "org.libra.spark.BatchPlugin,org.libra.spark.RunAsUserPlugin";
    }
    let classes = conf.entry(key.to_owned()).or_default();
    let separator = if classes.is_empty() { "" } else { "," };
    *classes = format!("{class}{separator}{classes}");
    // An operator's empty value removes a default. A user's empty value is passed on, as with `spark-submit`.
    conf.retain(|key, value| !value.is_empty() || own.contains_key(key));
    conf
}

/// The path of a file for `spark-submit`. Uploaded files are in its working directory.
fn path_of(reference: &str) -> String {
    let scheme = reference.split(['/', '#']).next().unwrap_or_default();
    match UploadReference::read(reference) {
        Some(upload) => upload.path(),
        // Spark would mistake a URL that contains a space for a relative path.
        None if scheme.contains(':') => reference.replace(' ', "%20"),
        None => reference.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn submit(master: &str, operator: &[(&str, &str)], program: BatchProgram) -> BatchCommand {
        let conf = operator.iter();
        let launch = Launch {
            master: Some(master.to_owned()),
            conf: conf
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            ..Launch::default()
        };
        let batch = BatchRecord {
            batch: 7,
            user: "alice".to_owned(),
            program: Some(program),
            ..BatchRecord::default()
        };
        batch_submit(&Config::default(), &launch, &batch)
    }

    #[test]
    fn a_batch_program_maps_to_spark_submit_arguments() {
        let list = |text: &str| text.split(' ').map(str::to_owned).collect();
        let program = BatchProgram {
            file: "libra:job.py".to_owned(),
            args: list("2026-12-01 libra:x"),
            py_files: list("libra:a.py s3a://b/c.zip"),
            jars: list("libra:d.jar"),
            ..BatchProgram::default()
        };
        let operator = [("spark.jars", "/opt/e.jar")];
        let submit = submit("local[*]", &operator, program);
        assert_eq!(
            submit.command.join(" "),
            "--master local[*] --deploy-mode client --name batch-7 --py-files a.py,s3a://b/c.zip \
             --jars /opt/e.jar,libra-spark.jar,d.jar job.py 2026-12-01 libra:x"
        );
        assert_eq!(submit.conf.get(USER).map(String::as_str), Some("alice"));
        assert_eq!(submit.conf.get("spark.jars"), None);
    }

    #[test]
    fn yarn_settings_are_translated_or_dropped_for_a_local_master() {
        let conf = [
            ("spark.master", "yarn"),
            ("spark.app.name", "daily"),
            ("spark.x", ""),
            ("spark.jars", ""),
            ("spark.yarn.dist.archives", "hdfs:///env.zip#env"),
            ("spark.yarn.appMasterEnv.PYSPARK_PYTHON", "env/bin/python"),
        ];
        let program = BatchProgram {
            file: "s3a://jobs/my job.py".to_owned(),
            conf: conf.map(|(k, v)| (k.to_owned(), v.to_owned())).into(),
            ..BatchProgram::default()
        };
        let submit = submit("local[*]", &[("spark.y", "")], program);
        assert_eq!(
            submit.command.join(" "),
            "--master local[*] --deploy-mode client --name daily --jars libra-spark.jar \
             --archives hdfs:///env.zip#env s3a://jobs/my%20job.py"
        );
        assert_eq!(submit.environment["PYSPARK_PYTHON"], "env/bin/python");
        let has = |key: &str| submit.conf.contains_key(key);
        assert!(has("spark.x") && !has("spark.y") && !has("spark.master"));
        assert_eq!(submit.notes.len(), 3, "{:?}", submit.notes);
    }

    #[test]
    fn the_batch_plugin_is_prepended_to_the_configured_classes() {
        let operator = [(PLUGIN_CLASS.0, "org.example.Rules")];
        let submit = submit("spark://m:7077", &operator, BatchProgram::default());
        let extensions = submit.conf.get(PLUGIN_CLASS.0);
        let expected = "org.libra.spark.BatchPlugin,org.example.Rules";
        assert_eq!(extensions.map(String::as_str), Some(expected));
    }

    #[test]
    fn a_program_in_a_pod_uses_the_pod_service_account() {
        let token = format!("{CREDENTIALS}oauthToken");
        let program = BatchProgram {
            file: format!("libra:job.py?sha256={}", "0".repeat(64)),
            ..BatchProgram::default()
        };
        let submit = submit("k8s://https://127.0.0.1:6443", &[(&token, "t")], program);
        assert_eq!(submit.command[1], "k8s://https://kubernetes.default.svc");
        assert_eq!(submit.conf.get(&token), None);
        assert_eq!(submit.conf[PYTHON_OVERHEAD.0], "0.4");
    }

    #[test]
    fn a_standalone_batch_derives_max_cores_from_its_executors() {
        let operator = [("spark.executor.instances", "3")];
        let submit = submit("spark://m:7077", &operator, BatchProgram::default());
        assert_eq!(
            submit.conf.get("spark.cores.max").map(String::as_str),
            Some("3")
        );
    }
}
