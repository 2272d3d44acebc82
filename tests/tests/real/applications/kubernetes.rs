//! The real spark-submit against a fake Kubernetes API server, which only stores requests.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::StreamExt as _;
use http::{HeaderMap, Method, StatusCode, Uri, header};
use libra_tests::harness::{Libra, Submit, until_some};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::{TIME_LIMIT, UNREACHABLE_SPARK, create_session};

/// A fake API server with at most one pod.
#[derive(Clone, Default)]
struct Kubernetes {
    seen: Arc<Mutex<Seen>>,
    /// Until this is true, requests for the pod get no response. Only a watch returns the pod.
    is_session_closed: watch::Sender<bool>,
}

#[derive(Default, Clone)]
struct Seen {
    /// The newest pod, as it was created.
    pod: Value,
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
        self.seen
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn change(&self, change: impl FnOnce(&mut Seen)) {
        change(&mut self.seen.lock().unwrap_or_else(PoisonError::into_inner));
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
    if method == Method::POST {
        let mut pod = sent;
        pod["metadata"]["uid"] = json!("u-1");
        pod["metadata"]["namespace"] = json!("default");
        pod["status"] = json!({"phase": "Pending"});
        kubernetes.change(|seen| seen.pod = pod.clone());
        return of_json(StatusCode::CREATED, &pod);
    }
    if method == Method::DELETE {
        kubernetes.change(|seen| seen.deleted.push(uri.path().to_owned()));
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
        let mut is_session_closed = kubernetes.is_session_closed.subscribe();
        // The sender lives as long as `kubernetes`.
        let _ = is_session_closed.wait_for(|is_closed| *is_closed).await;
    }
    of_json(StatusCode::OK, if is_pod { &pod } else { &sent })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_spark_submit_asks_kubernetes_for_the_pod_that_the_session_needs() -> Result<()> {
    let kubernetes = Kubernetes::default();
    let master = format!("k8s://{}", kubernetes.start().await?);
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let libra = Libra::on(UNREACHABLE_SPARK)
        .set("libra.session.mode", "ISOLATED")
        .set("spark.launch.master", master)
        .set("spark.launch.spark-home", home)
        .set(
            "spark.launch.config",
            r#"{"spark.kubernetes.container.image": "whereq/libra-spark:4.3.0",
                "spark.kubernetes.authenticate.submission.oauthToken": "a-token"}"#,
        )
        .start()
        .await?;
    let conf = json!({"sessionId": "ann", "conf": {"spark.driver.memory": "2g"}});
    create_session(&libra.api, &conf).await?.expect(&[201])?;
    let queued = libra.api.submit("ann", &Submit::sql("SELECT 1")).await?;

    let application = until_some("the pod to be pending", TIME_LIMIT, || async {
        let application = libra
            .api
            .session("ann")
            .await?
            .application
            .context("no application")?;
        Ok(application.waits_for.is_some().then_some(application))
    })
    .await?;
    ensure!(application.state == "waiting", "{application:?}");
    let pod = kubernetes.seen().pod;
    let container = &pod["spec"]["containers"][0];
    let arguments = container["args"].to_string();
    for expected in [
        "org.libra.spark.Application",
        "local:///opt/libra/libra-spark-pools.jar",
        libra.api.base(),
    ] {
        ensure!(
            arguments.contains(expected),
            "{expected} is not in {arguments}"
        );
    }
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
        pod["metadata"]["labels"]["libra-application"].is_string(),
        "{pod}"
    );

    // A session that is closed before its driver runs leaves no pod, even if spark-submit has not yet reported the
    // name of the pod.
    let path = "sessions/ann";
    libra
        .api
        .send(libra.api.request(Method::DELETE, path))
        .await?
        .expect(&[204])?;
    kubernetes.is_session_closed.send_replace(true);
    let name = pod["metadata"]["name"]
        .as_str()
        .context("a pod without a name")?;
    until_some("the pod to be deleted", TIME_LIMIT, || async {
        let deleted = kubernetes.seen().deleted;
        Ok(deleted
            .iter()
            .any(|path| path.ends_with(name))
            .then_some(()))
    })
    .await?;
    let ended = libra.api.statement(&queued.job_id).await?;
    ensure!(ended.state.has_ended(), "{ended:?}");
    Ok(())
}
