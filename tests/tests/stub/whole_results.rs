//! A statement that succeeds delivers all its rows (I39), also beyond the limits of what is stored.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use arrow_ipc::reader::StreamReader;
use libra_tests::harness::{Api, CommandOutput, State, Submit, Terminal, libra, until};
use libra_tests::scene::{TIME_LIMIT, session_owned_by, stub, three_nodes};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Client, assert_contains, livy_port, one_node};

const SMALL_LIMIT: (&str, &str) = ("libra.results.max-rows", "25");
const HUNDRED_ROWS: &str = "/* stub: rows=100 batch_rows=10 */ SELECT 1";

async fn export(api: &Api, file: &Path, more: &[&str]) -> Result<CommandOutput> {
    let file = file.to_str().context("no UTF-8")?;
    libra(&[&["sql", "--url", api.base(), "--output-file", file], more].concat()).await
}

fn rows_in(file: &Path) -> Result<usize> {
    let bytes = fs::read(file)?;
    Ok(match file.extension().and_then(|it| it.to_str()) {
        Some("arrow") => {
            ensure!(bytes.ends_with(&[0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0]));
            let batches = StreamReader::try_new(bytes.as_slice(), None)?;
            batches.map(|it| Ok(it?.num_rows())).sum::<Result<_>>()?
        }
        Some("json") => serde_json::from_slice::<Value>(&bytes)?["rows"]
            .as_array()
            .map_or(0, Vec::len),
        Some("jsonl") => {
            let lines = serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>();
            lines
                .filter(|it| it.as_ref().is_ok_and(Value::is_object))
                .count()
        }
        _ => String::from_utf8(bytes)?.lines().count() - 1,
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_beyond_the_limits_is_complete_or_leaves_no_file() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let nodes = three_nodes(&stub)
        .set("libra.session.mode", "ISOLATED")
        .set("libra.results.max-bytes", "64KiB");
    let mut cluster = nodes.start().await?;
    let session = session_owned_by(&cluster, 1).await?;
    let large = "/* stub: rows=50000 row_bytes=250 batch_rows=100 */ SELECT 1";
    for (node, name) in [(1, "a.csv"), (2, "a.arrow"), (2, "a.jsonl"), (3, "a.json")] {
        let file = directory.path().join(name);
        let ended = export(cluster.api(node)?, &file, &["--session", &session, large]).await?;
        ended.expect(0).context(name)?;
        assert_eq!(rows_in(&file)?, 50_000, "{name}");
        fs::remove_file(file)?;
    }

    let client = Client::new(cluster.api(2)?);
    let last = client.get("statements?limit=1").await?["statements"][0].take();
    assert_eq!(
        (&last["result"]["rowCount"], &last["result"]["truncated"]),
        (&json!(50_000), &json!(false))
    );
    let again = format!(
        "GET statements/{}/result",
        last["jobId"].as_str().context("no id")?
    );
    client.answers(&again, 409, "only once").await?;

    let slow = "/* stub: rows=50000 row_bytes=250 batch_rows=500 batch_delay_ms=200 */ SELECT 1";
    let (api, file) = (cluster.api(2)?.clone(), directory.path().join("b.csv"));
    let kill = async {
        until("rows beyond the limit", TIME_LIMIT, || async {
            let sizes = fs::read_dir(directory.path())?.filter_map(|it| it.ok()?.metadata().ok());
            Ok(sizes.map(|it| it.len()).sum::<u64>() > 200_000)
        })
        .await?;
        cluster.kill9(1)
    };
    let arguments = ["--session", &session, slow];
    let (ended, ()) = tokio::try_join!(export(&api, &file, &arguments), kill)?;
    assert_contains(&ended.expect(1)?.err, &["LIBRA_LIMIT_EXCEEDED"]);
    assert_eq!(fs::read_dir(directory.path())?.count(), 0);
    Ok(())
}

#[tokio::test]
async fn without_a_reader_a_result_beyond_the_limits_fails_and_frees_its_slot() -> Result<()> {
    let (_spark, node) = one_node(&[SMALL_LIMIT, ("libra.scheduler.slots", "1")]).await?;
    let ended = node
        .api
        .run("default", &Submit::sql(HUNDRED_ROWS), TIME_LIMIT)
        .await?;
    assert_eq!(ended.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
    assert_contains(
        &ended.error.context("no error")?.message,
        &["max-rows", "follow=true"],
    );

    // The limit falls inside a batch.
    let ended = libra(&[
        "sql",
        "--url",
        node.api.base(),
        "--format",
        "csv",
        "--require-complete",
        HUNDRED_ROWS,
    ])
    .await?;
    assert_eq!(ended.expect(0)?.out.lines().count(), 101);
    Ok(())
}

#[tokio::test]
async fn a_result_is_cut_only_on_request_and_no_download_hides_that() -> Result<()> {
    let (_spark, node) = one_node(&[SMALL_LIMIT]).await?;
    let (client, directory) = (Client::new(&node.api), tempfile::tempdir()?);
    let submit = Submit {
        max_rows: Some(15),
        ..Submit::sql(HUNDRED_ROWS)
    };
    let ended = node.api.run("default", &submit, TIME_LIMIT).await?;
    let result = ended.result.context("no result")?;
    assert_eq!(
        (ended.state, result.row_count, result.truncated),
        (State::Succeeded, 15, true)
    );
    let job = ended.job_id;
    for (query, status) in [
        ("", 409),
        ("?limit=16", 409),
        ("?limit=15", 200),
        ("?follow=true", 200),
    ] {
        let line = format!("GET statements/{job}/result{query} accept:text/csv");
        assert_eq!(client.status(&line).await?, status, "{query}");
    }
    for format in ["csv", "xlsx", "arrow", "json"] {
        assert_eq!(
            client
                .status(&format!("GET /statements/{job}/result.{format}"))
                .await?,
            409,
            "{format}"
        );
    }
    let none = r#"POST sessions/default/statements {"code": "SELECT 1", "maxRows": 0}"#;
    client.answers(none, 400, "maxRows").await?;

    let file = directory.path().join("first.json");
    let ended = export(&node.api, &file, &["--max-rows", "15", HUNDRED_ROWS]).await?;
    assert_contains(&ended.expect(0)?.err, &["more than the 15 rows"]);
    assert_eq!(rows_in(&file)?, 15);
    assert_contains(&fs::read_to_string(&file)?, &[r#""truncated":true"#]);
    // The cluster's limit comes before the requested one. The earlier file stays.
    let ended = export(&node.api, &file, &["--max-rows", "50", HUNDRED_ROWS]).await?;
    assert_contains(&ended.expect(5)?.err, &["cut after 25 rows"]);
    assert_eq!(rows_in(&file)?, 15);

    let workbook = directory.path().join("first.xlsx");
    let script = format!("/* stub: writes=1 */ INSERT INTO t VALUES (1); {HUNDRED_ROWS}");
    export(&node.api, &workbook, &["--max-rows", "15", &script])
        .await?
        .expect(0)?;
    ensure!(fs::read(workbook)?.starts_with(b"PK"));
    Ok(())
}

#[tokio::test]
async fn clients_without_pages_get_all_rows_or_an_error() -> Result<()> {
    let (_spark, node) = one_node(&[]).await?;
    let (rest, livy) = (Client::new(&node.api), Client::new(&livy_port(&node)?));
    let session = livy.create("/sessions", &json!({"kind": "sql"})).await?;
    let by_livy = async |code: &str| {
        let path = livy
            .create(&format!("{session}/statements"), &json!({"code": code}))
            .await?;
        let is_available = || async { Ok(livy.get(&path).await?["state"] == "available") };
        until("the output", TIME_LIMIT, is_available).await?;
        anyhow::Ok(livy.get(&path).await?["output"].take())
    };
    let post = |code: &str| {
        format!(
            "POST sessions/default/statements?wait=50&all-rows=true {}",
            json!({"code": code})
        )
    };

    let many = "/* stub: rows=5000 batch_rows=700 */ SELECT 1";
    let count = |rows: &Value| rows.as_array().map(Vec::len);
    assert_eq!(
        count(&by_livy(many).await?["data"]["application/json"]["data"]),
        Some(5_000)
    );
    assert_eq!(
        count(&rest.json(&post(many)).await?["result"]["rows"]),
        Some(5_000)
    );

    let huge = "/* stub: rows=70 row_bytes=1000000 batch_rows=2 */ SELECT 1";
    assert_contains(
        &by_livy(huge).await?["evalue"].to_string(),
        &["LIBRA_LIMIT_EXCEEDED", "has succeeded"],
    );
    rest.answers(&post(huge), 406, "has succeeded").await
}

/// HTTP/1.0 has no chunks, so only a length or a status can show that rows are missing.
#[tokio::test]
async fn over_http_1_0_a_download_has_a_length_or_the_status_of_its_failure() -> Result<()> {
    // By default, a coordinator without logins refuses what looks like a proxy.
    let (_spark, node) = one_node(&[("libra.security.authentication", "none")]).await?;
    let follow = async |directive: &str| {
        let code =
            format!("/* stub: rows=100 batch_rows=20 batch_delay_ms=200 {directive} */ SELECT 1");
        let job = node.api.submit("default", &Submit::sql(code)).await?.job_id;
        let address = node.api.base().trim_start_matches("http://");
        let mut connection = TcpStream::connect(address).await?;
        let request = format!(
            "GET /api/v1/statements/{job}/result?follow=true HTTP/1.0\r\nHost: {address}\r\nAccept: text/csv\r\n\r\n"
        );
        connection.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        connection.read_to_string(&mut response).await?;
        anyhow::Ok(response)
    };
    let whole = follow("").await?;
    let (head, body) = whole.split_once("\r\n\r\n").context("no body")?;
    assert_contains(head, &[" 200 ", &format!("content-length: {}", body.len())]);
    assert_eq!(body.lines().count(), 101);
    assert_contains(
        &follow("error=DIVIDE_BY_ZERO").await?,
        &[" 409 ", "DIVIDE_BY_ZERO"],
    );
    Ok(())
}

#[tokio::test]
async fn an_export_shows_its_progress_at_a_terminal() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("rows.csv");
    let name = file.to_str().context("no UTF-8")?;
    let arguments = [
        "sql",
        "--url",
        node.api.base(),
        "--output-file",
        name,
        HUNDRED_ROWS,
    ];
    let mut terminal = Terminal::libra(&arguments, &[])?;
    terminal.shows("B written").await?;
    assert_eq!(terminal.ends().await?, Some(0));
    assert_eq!(rows_in(&file)?, 100);
    Ok(())
}
