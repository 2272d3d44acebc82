//! The HTTP server on a real port: limits before the router, and shutdown.

use std::time::Duration;

use libra_coordinator::port_services;
use libra_front::serve_http;
use libra_front::tls::Connections;
use libra_proto::registry::Mode;
use libra_rest::HttpOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::rest::node::TestNode;

struct Served {
    node: TestNode,
    address: std::net::SocketAddr,
    stop: CancellationToken,
    server: JoinHandle<()>,
}

async fn served() -> Served {
    let options = HttpOptions {
        shutdown_grace: Duration::from_secs(600),
        ..HttpOptions::default()
    };
    let node = TestNode::start(Mode::Isolated, options.clone()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let router = libra_rest::router(port_services::rest(&node.service), options.clone());
    let connections = Connections::from(listener);
    let server = tokio::spawn(serve_http(
        connections,
        router,
        options.server(),
        stop.clone(),
    ));
    Served {
        node,
        address,
        stop,
        server,
    }
}

impl Served {
    async fn connect(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }
}

async fn whole(mut stream: TcpStream) -> String {
    let mut bytes = Vec::new();
    let read = stream.read_to_end(&mut bytes);
    timeout(Duration::from_secs(20), read)
        .await
        .unwrap()
        .unwrap();
    String::from_utf8(bytes).unwrap()
}

fn get(path: &str, more: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{more}\r\n")
}

#[tokio::test]
async fn headers_that_are_too_long_get_a_problem_over_the_wire() {
    let served = served().await;
    let long = format!("x-long: {}\r\n", "y".repeat(40_000));
    let answer = whole(served.connect(&get("/api/v1/pools", &long)).await).await;
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");
    assert!(answer.contains("urn:libra:problem:headers-too-large"));
    let nonsense = whole(served.connect("nonsense\r\n\r\n").await).await;
    assert!(nonsense.starts_with("HTTP/1.1 400"), "{nonsense}");
    served.stop.cancel();
    served.server.await.unwrap();
}

#[tokio::test]
async fn a_stop_lets_running_requests_end_and_takes_no_new_ones() {
    let served = served().await;
    served.node.client.query_in("a").await;
    let poll = served
        .connect(&get("/api/v1/statements/job-1?wait=1.5", ""))
        .await;
    let idle = TcpStream::connect(served.address).await.unwrap();
    let alive = whole(served.connect(&get("/actuator/health/liveness", "")).await).await;
    assert!(alive.starts_with("HTTP/1.1 200"), "{alive}");

    served.stop.cancel();
    let answer = whole(poll).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    // The idle connection must not make the server wait for `shutdown_grace`.
    timeout(Duration::from_secs(8), served.server)
        .await
        .unwrap()
        .unwrap();
    assert!(TcpStream::connect(served.address).await.is_err());
    drop(idle);
}
