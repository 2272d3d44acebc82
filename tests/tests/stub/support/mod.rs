//! How the tests use a node: as its operator, and as a client over HTTP.

mod admin;
mod client;

use anyhow::Result;
use libra_tests::harness::{Api, Libra, until};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;

pub(crate) use admin::Admin;
pub(crate) use client::Client;

/// Starts a stub in this process, and one node with these settings in front of it.
pub(crate) async fn one_node(settings: &[(&str, &str)]) -> Result<(StubSpark, Libra)> {
    let spark = StubSpark::start(Settings::default()).await?;
    let node = Libra::on(&spark.connection_string());
    let node = settings
        .iter()
        .fold(node, |it, (key, value)| it.set(key, value));
    Ok((spark, node.start().await?))
}

pub(crate) fn livy_port(node: &Libra) -> Result<Api> {
    Api::new(&format!("http://127.0.0.1:{}", node.livy()))
}

/// All metrics of a node, in the text format of Prometheus.
pub(crate) async fn scrape(api: &Api) -> Result<String> {
    Ok(api
        .get("/actuator/prometheus")
        .await?
        .expect(&[200])?
        .text())
}

pub(crate) async fn until_logged(node: &Libra, text: &str) -> Result<()> {
    until(text, TIME_LIMIT, || async {
        Ok(node.log()?.contains(text))
    })
    .await
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}
