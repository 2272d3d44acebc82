//! Server-sent events. Each arrives once and in order, also after a client has reconnected.

use std::time::Duration;

use axum::body::Body;
use http::Method;
use http_body_util::BodyExt;
use libra_actors::ports::ProgressReporter;
use libra_proto::registry::Mode;
use libra_proto::types::JobId;
use libra_rest::HttpOptions;
use serde_json::Value;
use tokio::time::timeout;

use crate::rest::client::request;
use crate::rest::node::TestNode;

const EVENTS: &str = "/api/v1/sessions/default/statements/job-1/events";
const LIMIT: Duration = Duration::from_secs(10);

/// An open stream of events.
struct Stream {
    body: Body,
    text: String,
}

#[derive(Debug)]
struct Event {
    name: String,
    id: String,
    data: Value,
}

impl Stream {
    async fn open(node: &TestNode, job: u64, last: Option<&str>) -> Self {
        let headers: Vec<_> = last.into_iter().map(|id| ("last-event-id", id)).collect();
        let path = EVENTS.replace("job-1", &format!("job-{job}"));
        let response = node
            .client
            .open(request(Method::GET, &path, &headers, ""))
            .await;
        assert_eq!(response.status(), 200);
        let headers = response.headers();
        assert_eq!(headers["content-type"], "text/event-stream");
        // Without these headers, nginx and other proxies hold the events back until the stream ends.
        assert_eq!(headers["x-accel-buffering"], "no");
        assert_eq!(headers["cache-control"], "no-cache, no-transform");
        Self {
            body: response.into_body(),
            text: String::new(),
        }
    }

    /// The next block of lines. `None` at the end of the stream.
    async fn block(&mut self) -> Option<String> {
        loop {
            if let Some((block, rest)) = self.text.split_once("\n\n") {
                let block = block.to_owned();
                self.text = rest.to_owned();
                return Some(block);
            }
            let frame = timeout(LIMIT, self.body.frame()).await.unwrap()?;
            let data = frame.unwrap().into_data().unwrap();
            self.text.push_str(std::str::from_utf8(&data).unwrap());
        }
    }

    async fn event(&mut self) -> Option<Event> {
        let block = self.block().await?;
        let field = |name: &str| {
            let line = block.lines().find_map(|line| line.strip_prefix(name));
            line.unwrap_or_default().trim().to_owned()
        };
        let data = serde_json::from_str(&field("data:")).unwrap();
        Some(Event {
            name: field("event:"),
            id: field("id:"),
            data,
        })
    }

    async fn expect(&mut self, name: &str, state: &str) -> Event {
        let event = self.event().await.unwrap();
        assert_eq!(
            (event.name.as_str(), event.data["state"].as_str().unwrap()),
            (name, state)
        );
        assert!(event.data["result"].get("rows").is_none());
        event
    }
}

#[tokio::test]
async fn the_event_stream_reports_state_and_progress_until_the_statement_ends() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    let mut stream = Stream::open(&node, 1, None).await;
    stream.expect("state", "running").await;
    node.live.progress(JobId(1), 3, 8);
    let progress = stream.expect("progress", "running").await;
    assert_eq!(progress.data["progress"]["completedTasks"], 3);
    node.live.reconnecting(JobId(1), true);
    let lost = stream.expect("state", "running").await;
    assert_eq!(lost.data["reconnecting"], true);
    node.succeed_with(1, &[(&[1], &[None])]).await;
    let ended = stream.expect("state", "succeeded").await;
    let end = stream.expect("end", "succeeded").await;
    assert!(stream.event().await.is_none(), "the stream ends");

    let mut from_progress = Stream::open(&node, 1, Some(&progress.id)).await;
    from_progress.expect("state", "succeeded").await;
    from_progress.expect("end", "succeeded").await;
    let mut from_state = Stream::open(&node, 1, Some(&ended.id)).await;
    from_state.expect("end", "succeeded").await;
    let headers = [("last-event-id", end.id.as_str())];
    let over = node.client.get_with(EVENTS, &headers).await;
    assert_eq!(over.status, 204, "a browser does not come again");
    node.client
        .get_with(EVENTS, &[("last-event-id", "x")])
        .await
        .assert_problem(400, "invalid-request");
    node.client
        .get("/api/v1/statements/job-9/events")
        .await
        .assert_problem(404, "statement-not-found");
    node.client
        .get_with(EVENTS, &[("accept", "application/json")])
        .await
        .assert_problem(406, "not-acceptable");
}

#[tokio::test]
async fn the_event_stream_reports_a_session_reset() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    node.client.submit("SELECT 2").await;
    node.client.submit("SELECT 3").await;
    let mut stream = Stream::open(&node, 1, None).await;
    stream.expect("state", "running").await;
    node.reset_session("default").await;
    stream.expect("session-reset", "failed").await;
    let ended = stream.expect("state", "failed").await;
    assert_eq!(ended.data["error"]["errorClass"], "LIBRA_OUTCOME_UNKNOWN");
    stream.expect("end", "failed").await;
    node.client.submit("SELECT 4").await;
    let mut stream = Stream::open(&node, 4, None).await;
    stream.expect("state", "queued").await;
    node.service.drain();
    assert!(stream.event().await.is_none());
}

#[tokio::test]
async fn an_idle_stream_gets_keep_alive_comments() {
    let options = HttpOptions {
        keep_alive_interval: Duration::from_millis(50),
        ..HttpOptions::default()
    };
    let node = TestNode::start(Mode::Isolated, options).await;
    node.client.query_in("default").await;
    let mut stream = Stream::open(&node, 1, None).await;
    stream.expect("state", "queued").await;
    assert!(stream.block().await.unwrap().starts_with(':'));
}
