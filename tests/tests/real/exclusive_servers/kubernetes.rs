//! Libra and the real spark-submit against a fake Kubernetes API server, which only stores requests.

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::StreamExt as _;
use http::{HeaderMap, Method, StatusCode, Uri, header};
use libra_tests::harness::{Libra, Submit, until, until_some};
use libra_tests::scene::NOWHERE;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::common::{TIME_LIMIT, close_session, contains_all, create_session};

/// A fake API server with at most one pod.
#[derive(Clone, Default)]
struct Kubernetes {
    seen: watch::Sender<Seen>,
    /// Until this is true, requests for the pod get no response. Only a watch returns the pod.
    shows_pod: watch::Sender<bool>,
}

#[derive(Default, Clone)]
struct Seen {
    /// The newest pod, as it was created.
    pod: Value,
    /// The other objects that were created.
    others: Vec<Value>,
    /// Paths of what was deleted.
    deleted: Vec<String>,
}

impl Kubernetes {
    /// Starts the server. Returns its address.
    async fn start(&self) -> Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let router = Router::new().fallback(answer).with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(format!("http://{address}"))
    }

    fn seen(&self) -> Seen {
        self.seen.borrow().clone()
    }
}

async fn answer(
    State(kubernetes): State<Kubernetes>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let of_json = |status: StatusCode, value: &Value| {
        (
            status,
            [(header::CONTENT_TYPE, "application/json")],
            value.to_string(),
        )
            .into_response()
    };
    if headers
        .get(header::AUTHORIZATION)
        .is_none_or(|it| it != "Bearer a-token")
    {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    let sent: Value = serde_json::from_slice(&body).unwrap_or_default();
    if !uri.path().contains("/pods") && sent.is_object() {
        kubernetes
            .seen
            .send_modify(|seen| seen.others.push(sent.clone()));
    } else if method == Method::POST && uri.query() != Some("dryRun=All") {
        let mut pod = sent;
        pod["metadata"]["uid"] = json!("u-1");
        pod["metadata"]["namespace"] = json!("default");
        pod["status"] = json!({"phase": "Pending"});
        kubernetes.seen.send_modify(|seen| seen.pod = pod.clone());
        return of_json(StatusCode::CREATED, &pod);
    }
    if method == Method::DELETE {
        kubernetes
            .seen
            .send_modify(|seen| seen.deleted.push(uri.path().to_owned()));
    }
    let pod = kubernetes.seen().pod;
    let watches = uri
        .query()
        .is_some_and(|query| query.contains("watch=true"));
    if watches && headers.contains_key(header::UPGRADE) {
        // Without a websocket, the client watches over HTTP.
        return StatusCode::OK.into_response();
    }
    if watches {
        let event = json!({"type": "ADDED", "object": pod}).to_string() + "\n";
        let events = futures::stream::iter([Ok::<_, std::io::Error>(event)]);
        return Body::from_stream(events.chain(futures::stream::pending())).into_response();
    }
    let is_pod = uri.path().contains("/pods/");
    if is_pod {
        let mut shows_pod = kubernetes.shows_pod.subscribe();
        // The sender lives as long as `kubernetes`.
        let _ = shows_pod.wait_for(|shows| *shows).await;
    }
    of_json(StatusCode::OK, if is_pod { &pod } else { &sent })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_pod_is_created_without_spark_submit() -> Result<()> {
    let home = tempfile::tempdir()?;
    let directory = home.path().join("conf");
    fs::create_dir(&directory)?;
    fs::write(
        directory.join("spark-defaults.conf"),
        "spark.driver.memory 9g\nspark.task.cpus 3",
    )?;
    fs::write(directory.join("core-site.xml"), "<configuration/>")?;
    let kubernetes = Kubernetes::default();
    kubernetes.shows_pod.send_replace(true);
    launch_and_close(&kubernetes, &home.path().to_string_lossy(), json!({})).await?;

    let others = kubernetes.seen().others;
    let [files, policy] = &others[..] else {
        bail!("{others:?}")
    };
    for object in [files, policy] {
        ensure!(
            object["metadata"]["ownerReferences"][0]["uid"] == "u-1",
            "{object}"
        );
    }
    ensure!(
        files["data"]["core-site.xml"] == "<configuration/>",
        "{files}"
    );
    let settings = files["data"]["spark.properties"].to_string();
    contains_all(&settings, &["spark.driver.memory=2g", "spark.task.cpus=3"])?;
    ensure!(!settings.contains("a-token"), "{settings}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_spark_submit_creates_the_pod_if_a_setting_requires_it() -> Result<()> {
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let kubernetes = Kubernetes::default();
    let conf = json!({"spark.kubernetes.driver.service.label.team": "etl"});
    launch_and_close(&kubernetes, &home, conf).await?;
    let others = kubernetes.seen().others;
    ensure!(
        others
            .iter()
            .any(|it| it["metadata"]["labels"]["team"] == "etl"),
        "{others:?}"
    );
    Ok(())
}

async fn launch_and_close(kubernetes: &Kubernetes, home: &str, mut conf: Value) -> Result<()> {
    let master = format!("k8s://{}", kubernetes.start().await?);
    conf["spark.kubernetes.container.image"] = "whereq/libra-spark:4.3.0".into();
    conf["spark.kubernetes.authenticate.submission.oauthToken"] = "a-token".into();
    let libra = Libra::on(NOWHERE)
        .set("libra.session.mode", "ISOLATED")
        .set("spark.launch.master", master)
        .set("spark.launch.spark-home", home)
        .set("spark.launch.config", conf)
        .start()
        .await?;
    let conf = json!({"sessionId": "ann", "conf": {"spark.driver.memory": "2g"}});
    create_session(&libra.api, &conf).await?;
    let queued = libra.api.submit("ann", &Submit::sql("SELECT 1")).await?;

    let pod = until_some("the pod to be pending", TIME_LIMIT, || async {
        let shown = libra.api.server_of("ann").await;
        let waits = shown.is_ok_and(|it| it["waitsFor"].is_string());
        let is_pending = waits || !*kubernetes.shows_pod.borrow();
        Ok(Some(kubernetes.seen().pod).filter(|pod| is_pending && pod.is_object()))
    })
    .await?;
    let container = &pod["spec"]["containers"][0];
    let arguments = container["args"].to_string();
    contains_all(
        &arguments,
        &[
            "org.libra.spark.ServerDriver",
            "local:///opt/libra/libra-spark.jar",
            libra.api.base(),
        ],
    )?;
    ensure!(
        container["image"] == "whereq/libra-spark:4.3.0",
        "{container}"
    );
    // 2 GiB of heap, and Spark's overhead.
    ensure!(
        container["resources"]["limits"]["memory"] == "2432Mi",
        "{container}"
    );
    ensure!(
        container["env"].to_string().contains("SPARK_LIBRA_SECRET"),
        "{container}"
    );
    ensure!(
        pod["metadata"]["labels"]["libra-server"].is_string(),
        "{pod}"
    );

    // A session that is closed before its driver runs leaves no pod, even if spark-submit has not yet reported the
    // name of the pod.
    close_session(&libra.api, "ann").await?;
    kubernetes.shows_pod.send_replace(true);
    let name = pod["metadata"]["name"]
        .as_str()
        .context("a pod without a name")?;
    until("the pod to be deleted", TIME_LIMIT, || async {
        let deleted = kubernetes.seen().deleted;
        Ok(deleted.iter().any(|path| path.ends_with(name)))
    })
    .await?;
    let ended = libra.api.statement(&queued.job_id).await?;
    ensure!(ended.state.has_ended(), "{ended:?}");
    Ok(())
}
