//! The HTTP server on a real port: limits before the router, and shutdown.

use std::net::SocketAddr;
use std::time::Duration;

use libra_coordinator::port_services;
use libra_middleware::serve_http;
use libra_middleware::tls::Connections;
use libra_rest::HttpOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::rest::node::TestNode;

async fn connect(address: SocketAddr, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

async fn whole(mut stream: TcpStream) -> String {
    let mut text = String::new();
    timeout(Duration::from_secs(20), stream.read_to_string(&mut text))
        .await
        .unwrap()
        .unwrap();
    text
}

fn get(path: &str, more: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{more}\r\n")
}

#[tokio::test]
async fn the_http_server_shuts_down_gracefully() {
    let options = HttpOptions {
        shutdown_grace: Duration::from_secs(600),
        ..HttpOptions::default()
    };
    let node = TestNode::isolated().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let router = libra_rest::router(port_services::rest(&node.service), options.clone());
    let server = tokio::spawn(serve_http(
        Connections::from(listener),
        router,
        options.server(),
        stop.clone(),
    ));

    let long = format!("x-long: {}\r\n", "y".repeat(40_000));
    let answer = whole(connect(address, &get("/api/v1/pools", &long)).await).await;
    assert!(answer.starts_with("HTTP/1.1 431"), "{answer}");
    assert!(answer.contains("urn:libra:problem:headers-too-large"));
    let nonsense = whole(connect(address, "nonsense\r\n\r\n").await).await;
    assert!(nonsense.starts_with("HTTP/1.1 400"), "{nonsense}");

    node.client.query_in("a").await;
    let poll = connect(address, &get("/api/v1/statements/job-1?wait=1.5", "")).await;
    let idle = TcpStream::connect(address).await.unwrap();
    let alive = whole(connect(address, &get("/actuator/health/liveness", "")).await).await;
    assert!(alive.starts_with("HTTP/1.1 200"), "{alive}");

    stop.cancel();
    let answer = whole(poll).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    // The idle connection must not make the server wait for `shutdown_grace`.
    timeout(Duration::from_secs(8), server)
        .await
        .unwrap()
        .unwrap();
    assert!(TcpStream::connect(address).await.is_err());
    drop(idle);
}
