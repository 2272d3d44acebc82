//! Tests the error that a Spark Connect client gets if the connection to Spark breaks before Spark's first response.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_tests::harness::Libra;
use libra_tests::stub::conformance::probe::new_id;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status};

use crate::support::{Bytes, sql_request};

/// The proxy closes a connection when a request contains this table name.
const TABLE: &str = "unanswered";

/// Forwards a connection to Spark, until a request names [`TABLE`].
async fn forward(mut node: TcpStream, spark: SocketAddr) -> Result<()> {
    let mut spark = TcpStream::connect(spark).await?;
    let ((mut from_node, mut to_node), (mut from_spark, mut to_spark)) =
        (node.split(), spark.split());
    let requests = async {
        let (mut bytes, mut sent) = (Vec::new(), 0);
        while from_node.read_buf(&mut bytes).await? > 0
            && !String::from_utf8_lossy(&bytes).contains(TABLE)
        {
            to_spark.write_all(&bytes[sent..]).await?;
            sent = bytes.len();
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = requests => ended,
        _ = copy(&mut from_spark, &mut to_node) => Ok(()),
    }
}

/// The fields of Spark's `AddArtifactsRequest` that name a file.
#[derive(prost::Message)]
struct Upload {
    #[prost(string, tag = "1")]
    session_id: String,
    /// Has a name in field 1, like Spark's `BeginChunkedArtifact`.
    #[prost(message, optional, tag = "4")]
    name: Option<String>,
}

/// Uploads an empty file in a new session, and returns the error.
async fn upload(node: &Endpoint, name: &str) -> Result<Status> {
    let upload = Upload {
        session_id: new_id(),
        name: Some(name.to_owned()),
    };
    let mut client = Grpc::new(node.connect().await?);
    client.ready().await?;
    let path = "/spark.connect.SparkConnectService/AddArtifacts".parse()?;
    let answer = client
        .unary(Request::new(upload.encode_to_vec()), path, Bytes)
        .await;
    answer.err().context("Spark has answered")
}

#[tokio::test]
async fn a_broken_call_is_retryable_unless_a_retry_could_duplicate_a_write() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let proxy = TcpListener::bind("127.0.0.1:0").await?;
    let (spark, address) = (stub.address(), proxy.local_addr()?);
    tokio::spawn(async move {
        while let Ok((node, _)) = proxy.accept().await {
            tokio::spawn(forward(node, spark));
        }
    });
    let node = Libra::on(&format!("sc://{address}")).start().await?;
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.connect()))?;
    let mut client = SparkConnectServiceClient::new(endpoint.connect().await?);
    let (query, write) = (
        format!("SELECT * FROM {TABLE}"),
        format!("INSERT INTO {TABLE} VALUES (1)"),
    );
    for (sql, can_reattach, code, words) in [
        (&query, true, Code::Unavailable, "no connection to Spark"),
        (&query, false, Code::Unavailable, "no connection to Spark"),
        (&write, true, Code::Unavailable, "no connection to Spark"),
        (&write, false, Code::Internal, "LIBRA_OUTCOME_UNKNOWN"),
    ] {
        let mut request = sql_request(&new_id(), &new_id(), sql);
        if !can_reattach {
            request.request_options.clear();
        }
        let error = client
            .execute_plan(request)
            .await
            .err()
            .context("Spark has answered")?;
        ensure!(
            error.code() == code && error.message().contains(words),
            "{sql}, can reattach: {can_reattach}: {error}"
        );
    }
    for name in ["files", "forward_to_fs"].map(|it| format!("{it}/{TABLE}")) {
        let error = upload(&endpoint, &name).await?;
        ensure!(
            error.code() == Code::Unavailable && error.message().contains("no connection to Spark"),
            "{name}: {error}"
        );
    }
    Ok(())
}
