use std::collections::BTreeMap;

use libra_config::{Config, Launch};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

const NO_CAPACITY: &str =
    "exceeded quota: q, requested: memory=3Gi, used: memory=2Gi, limited: memory=4Gi";

/// Reads lines of the form `key=value`. A key that begins with a dot belongs below `spark.kubernetes`.
fn conf(lines: &str) -> BTreeMap<String, String> {
    let pairs = lines.lines().filter_map(|line| line.trim().split_once('='));
    let prefix = |key: &str| {
        if key.starts_with('.') {
            "spark.kubernetes"
        } else {
            ""
        }
    };
    pairs
        .map(|(key, value)| (format!("{}{key}", prefix(key)), value.to_owned()))
        .collect()
}

fn batch(settings: &str) -> Driver {
    Driver {
        spec: LaunchSpec {
            server_group: None,
            id: "batch-7".to_owned(),
            attempt: 2,
            user: None,
            secret: "s".to_owned(),
            coordinators: Vec::new(),
            conf: conf(&format!(".container.image=spark:4\n{settings}")),
        },
        program: Program::Batch,
        jar: crate::plugin::JAR_IN_IMAGE.to_owned(),
        arguments: vec!["batch-7".to_owned(), "http://a:1,http://b:2".to_owned()],
        environment: conf("SPARK_LIBRA_SECRET=s"),
        tokens: None,
    }
}

fn driver(settings: &str) -> Result<Value, String> {
    pod::of_driver(&batch(settings), &Templates::default())
}

/// Answers one request with each status, as if the pod ran or the quota were full. Returns the first line of each request.
async fn api_server(listener: TcpListener, statuses: &[u16]) -> Vec<String> {
    let mut requests = Vec::new();
    for status in statuses {
        let mut connection = BufReader::new(listener.accept().await.unwrap().0);
        let mut line = String::new();
        connection.read_line(&mut line).await.unwrap();
        requests.push(
            line.replace(" HTTP/1.1\r\n", "")
                .replace("/api/v1/namespaces/etl/", ""),
        );
        let reason = if *status == 409 { "AlreadyExists" } else { "" };
        let body = json!({ "status": { "phase": "Running" }, "reason": reason, "message": format!("forbidden: {NO_CAPACITY}") });
        let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}");
        connection.write_all(response.as_bytes()).await.unwrap();
        connection.shutdown().await.unwrap();
        // To close a connection with unread data would reset it.
        let _ = tokio::io::copy(&mut connection, &mut tokio::io::sink()).await;
    }
    requests
}

#[tokio::test]
async fn a_driver_pod_is_created_only_if_an_executor_also_fits() {
    #[expect(deprecated, reason = "Libra uses ring: see deny.toml")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let launch = Launch {
        master: Some(format!("{SCHEME}http://{}", listener.local_addr().unwrap())),
        conf: conf(".namespace=etl"),
        ..Launch::default()
    };
    let server = tokio::spawn(api_server(
        listener,
        &[403, 404, 201, 201, 409, 409, 403, 200, 200],
    ));
    let (target, spec) = (
        crate::for_batches(&Config::default(), &launch, None),
        batch("").spec,
    );
    let waits_for = format!("capacity for the driver and an executor: {NO_CAPACITY}");
    assert_eq!(
        target.submit(&spec).await,
        Err(SubmitError::NotYet(waits_for))
    );
    let name = "libra-batch-7-2-043a7187";
    for _ in 0..3 {
        assert_eq!(target.submit(&spec).await.as_deref(), Ok(name));
    }
    target.forget(name).await;
    let (check, create, get) = (
        "POST pods?dryRun=All",
        "POST pods",
        &format!("GET pods/{name}"),
    );
    let delete = &format!("DELETE pods/{name}");
    assert_eq!(
        server.await.unwrap(),
        [check, get, check, create, check, create, check, get, delete]
    );
}

#[test]
fn the_driver_pod_uses_the_configured_image() {
    let pod = driver(".driver.container.image=driver:4").unwrap();
    let container = &pod["spec"]["containers"][0];
    assert_eq!(container["image"], "driver:4");
    let arguments: Vec<String> = serde_json::from_value(container["args"].clone()).unwrap();
    assert_eq!(
        arguments.join(" "),
        "java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp /opt/libra/libra-spark.jar:/opt/spark/jars/* \
         org.libra.spark.BatchDriver batch-7 http://a:1,http://b:2"
    );
}

#[test]
fn the_memory_request_of_a_pod_includes_overhead() {
    for (settings, mebibytes) in [
        ("", 1_024 + 384),
        ("spark.driver.memory=10g", 10_240 + 1_024),
        (
            "spark.driver.memory=10g\n.memoryOverheadFactor=0.4",
            10_240 + 4_096,
        ),
        (
            "spark.driver.memoryOverheadFactor=1\n.memoryOverheadFactor=0.4",
            2_048,
        ),
        ("spark.driver.memoryOverhead=100", 1_124),
        ("spark.driver.pyspark.memory=9g", 1_024 + 384),
    ] {
        let memory = format!("{}Mi", mebibytes + 128);
        let expected =
            json!({ "requests": { "memory": memory, "cpu": "1" }, "limits": { "memory": memory } });
        assert_eq!(
            driver(settings).unwrap()["spec"]["containers"][0]["resources"],
            expected,
            "{settings}"
        );
    }
    let spec =
        batch("spark.executor.memory=8g\nspark.executor.cores=4\nspark.executor.pyspark.memory=1g");
    let both = pod::with_executor(&driver("").unwrap(), &spec.spec).unwrap();
    let requests = &both["spec"]["containers"][1]["resources"]["requests"];
    assert_eq!(*requests, json!({ "memory": "10035Mi", "cpu": "4" }));
}

#[test]
fn spark_settings_are_merged_into_the_pod_template() {
    let template = "
metadata: {name: other, labels: {team: etl, spark-role: other}}
spec:
  restartPolicy: Always
  volumes: [{name: keys, secret: {defaultMode: 0644, secretName: '007'}}]
  tolerations: [{key: spot, tolerationSeconds: 30}]
  containers:
    - {name: proxy, image: proxy}
    - {name: spark, resources: {limits: {gpu: 1}}}";
    let templates = Templates {
        driver: templates::parse(template).unwrap(),
        executor: Some(("/etc/executor.yaml".to_owned(), "kind: Pod".to_owned())),
    };
    let spec = batch(
        ".driver.podTemplateContainerName=spark
        spark.app.id=libra-1
        .driver.annotation.queue=of-{{APP_ID}}
        .node.selector.zone=a
        .driver.label.app.example.org/name=daily
        .container.image.pullSecrets=one, two
        .driver.secretKeyRef.S3_KEY=s3:key
        .driver.volumes.persistentVolumeClaim.tables.options.claimName=warehouse
        .driver.volumes.persistentVolumeClaim.tables.mount.path=/warehouse
        .driver.volumes.persistentVolumeClaim.tables.mount.readOnly=false",
    );
    let pod = pod::of_driver(&spec, &templates).unwrap();
    for (pointer, expected) in [
        ("/metadata/name", json!("libra-batch-7-2-043a7187")),
        ("/metadata/labels/team", json!("etl")),
        ("/metadata/labels/spark-role", json!("driver")),
        ("/metadata/labels/app.example.org~1name", json!("daily")),
        (
            "/metadata/annotations/libra-executor-template",
            json!("kind: Pod"),
        ),
        ("/metadata/annotations/queue", json!("of-libra-1")),
        (
            "/spec/volumes/0/secret",
            json!({ "defaultMode": 0o644, "secretName": "007" }),
        ),
        ("/spec/restartPolicy", json!("Never")),
        ("/spec/tolerations/0/tolerationSeconds", json!(30)),
        ("/spec/nodeSelector", json!({ "zone": "a" })),
        ("/spec/imagePullSecrets/1/name", json!("two")),
        (
            "/spec/volumes/1",
            json!({ "name": "tables", "persistentVolumeClaim": { "claimName": "warehouse" } }),
        ),
        ("/spec/containers/0/name", json!("spark")),
        (
            "/spec/containers/0/securityContext",
            json!({ "allowPrivilegeEscalation": false }),
        ),
        ("/spec/containers/0/resources/limits/gpu", json!(1)),
        (
            "/spec/containers/0/env/1/valueFrom/secretKeyRef",
            json!({ "name": "s3", "key": "key" }),
        ),
        (
            "/spec/containers/0/volumeMounts/0",
            json!({ "name": "tables", "mountPath": "/warehouse", "readOnly": false }),
        ),
        (
            "/spec/containers/0/volumeMounts/1/mountPath",
            json!("/etc/executor.yaml"),
        ),
        ("/spec/containers/1/name", json!("proxy")),
    ] {
        assert_eq!(pod.pointer(pointer), Some(&expected), "{pointer}");
    }
    let listed = pod::listed_driver(&pod).unwrap();
    assert_eq!(
        (listed.id.as_str(), listed.application.as_str()),
        ("batch-7", "libra-1")
    );
}

#[test]
fn an_invalid_pod_configuration_is_reported_with_the_field_name() {
    let read = |setting| Templates::read(&conf(setting)).unwrap_err();
    for (error, expected) in [
        (
            driver("spark.driver.memory=much").unwrap_err(),
            "spark.driver.memory is `much`",
        ),
        (
            driver(".securityContext.allowPrivilegeEscalation=no").unwrap_err(),
            "allowPrivilegeEscalation is `no`",
        ),
        (
            driver(".memoryOverheadFactor=half").unwrap_err(),
            "memoryOverheadFactor is `half`",
        ),
        (
            driver(".driver.volumes.persistentVolumeClaim.a.options.claimName=OnDemand")
                .unwrap_err(),
            "is `OnDemand`",
        ),
        (
            read(".driver.podTemplateFile=s3a://b/pod.yaml"),
            "is `s3a://b/pod.yaml`",
        ),
        (
            read(".executor.podTemplateFile=file:///missing.yaml"),
            "cannot read /missing.yaml",
        ),
        (templates::parse("a pod").unwrap_err(), "it must be a map"),
        (
            templates::parse("metadata: {labels: [a]}").unwrap_err(),
            "/metadata/labels must be a map",
        ),
        (
            templates::parse("spec: {containers: [a]}").unwrap_err(),
            "/spec/containers/0 must be a map",
        ),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn pod_status_maps_to_driver_state() {
    let metadata = json!({ "annotations": { pod::MAIN_CONTAINER: "d" } });
    let of = |status: Value| state(&json!({ "metadata": metadata, "status": status }));
    let on_dead_machine =
        json!({ "metadata": { "deletionTimestamp": "2026" }, "status": { "phase": "Running" } });
    assert_eq!(
        state(&on_dead_machine),
        DriverState::Gone(DELETED.to_owned())
    );
    let container = |phase: &str, state: Value| {
        of(
            json!({ "phase": phase, "containerStatuses": [{ "name": "a" }, { "name": "d", "state": state }] }),
        )
    };
    let waits =
        |why: &str| DriverState::Waiting(format!("Kubernetes to start the driver's pod: {why}"));
    let ended = |why: &str| DriverState::Gone(format!("its pod has ended: {why}"));
    let unplaced =
        json!({ "type": "PodScheduled", "status": "False", "message": "Insufficient memory" });
    assert_eq!(
        of(json!({ "phase": "Pending", "conditions": [unplaced] })),
        waits("Insufficient memory")
    );
    assert_eq!(
        container(
            "Pending",
            json!({ "waiting": { "reason": "ErrImagePull" } })
        ),
        waits("ErrImagePull")
    );
    assert_eq!(
        container("Running", json!({ "running": {} })),
        DriverState::Running
    );
    assert_eq!(
        container(
            "Running",
            json!({ "terminated": { "reason": "OOMKilled" } })
        ),
        ended("OOMKilled")
    );
    let refused =
        json!({ "exitCode": 1, "message": "Exception in thread \"main\" no cores\n\tat x" });
    assert_eq!(
        container("Failed", json!({ "terminated": refused })),
        DriverState::Failed("no cores".to_owned())
    );
    assert_eq!(
        of(json!({ "phase": "Failed", "reason": "Evicted", "message": "no disk" })),
        ended("Evicted: no disk")
    );
}

#[test]
fn a_pod_on_a_silent_machine_is_not_confirmed_as_terminated() {
    let of = |name: &str, state: Value| {
        let status =
            json!({ "phase": "Failed", "containerStatuses": [{ "name": name, "state": state }] });
        evidence(&json!({ "metadata": { "deletionTimestamp": "2026" }, "status": status }))
            .is_some()
    };
    let ended = |reason: &str| json!({ "terminated": { "exitCode": 137, "reason": reason } });
    assert!(of(pod::CONTAINER, ended("OOMKilled")));
    assert!(!of("sidecar", ended("OOMKilled")));
    assert!(!of(pod::CONTAINER, ended("ContainerStatusUnknown")));
    assert!(!of(pod::CONTAINER, json!({ "running": {} })));
    assert!(evidence(&json!({ "reason": "NotFound" })).is_some());
    assert_eq!(evidence(&json!({ "reason": "Forbidden" })), None);
}
