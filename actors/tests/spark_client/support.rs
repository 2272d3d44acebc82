//! A session on the real server.

use std::collections::BTreeMap;

use libra_actors::ports::ResultPart;
use libra_actors::spark::{
    Body, Client, ClientOptions, ResponseStream, ServerAddress, SparkError, SparkSession,
};
use libra_proto::registry::Incarnation;
use uuid::Uuid;

pub(crate) fn server_address() -> ServerAddress {
    let Ok(text) = std::env::var("LIBRA_TEST_SPARK") else {
        panic!("set LIBRA_TEST_SPARK to a Spark Connect server, such as sc://127.0.0.1:15002");
    };
    ServerAddress::parse(&text).unwrap()
}

/// `http://host:port` of Spark's web UI.
pub(crate) fn ui() -> String {
    std::env::var("LIBRA_TEST_SPARK_UI").expect(
        "set LIBRA_TEST_SPARK_UI to the web UI of that server, such as http://127.0.0.1:4040",
    )
}

pub(crate) fn id() -> String {
    Uuid::new_v4().to_string()
}

pub(crate) fn client() -> Client {
    Client::new(&server_address(), ClientOptions::default()).unwrap()
}

pub(crate) struct Opened {
    pub(crate) incarnation: Incarnation,
    pub(crate) spark: SparkSession,
}

pub(crate) async fn open() -> Opened {
    open_with(&[]).await
}

pub(crate) async fn open_with(conf: &[(&str, &str)]) -> Opened {
    let client = client();
    let conf: BTreeMap<_, _> = conf
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect();
    let incarnation = client.open(&id(), &conf).await.unwrap();
    Opened {
        spark: client.session(&incarnation),
        incarnation,
    }
}

/// Everything that a stream returns until its end.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) rows: u64,
    pub(crate) batches: Vec<Vec<u8>>,
    pub(crate) complete: bool,
}

pub(crate) async fn read(mut stream: ResponseStream) -> Result<Seen, SparkError> {
    let mut seen = Seen::default();
    while let Some(response) = stream.next().await? {
        match response.body {
            Body::Result(ResultPart::Batch { rows, data, .. }) => {
                seen.rows += rows;
                seen.batches.push(data.to_vec());
            }
            Body::Result(ResultPart::Complete) => seen.complete = true,
            Body::Result(ResultPart::Chunk { .. }) => panic!("a batch came in pieces"),
            Body::Result(ResultPart::Schema(_)) | Body::Progress { .. } | Body::Other => {}
        }
    }
    assert!(
        stream.next().await.unwrap().is_none(),
        "an ended stream stays ended"
    );
    Ok(seen)
}

pub(crate) async fn run(spark: &SparkSession, code: &str) -> Result<Seen, SparkError> {
    read(spark.execute(&id(), code, "").await?).await
}

/// A statement that takes `seconds` and computes nothing.
pub(crate) fn sleeper(seconds: u64) -> String {
    let millis = seconds * 1000;
    format!("SELECT reflect('java.lang.Thread', 'sleep', bigint({millis} + id)) FROM range(1)")
}
