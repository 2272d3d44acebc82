//! Batches, with a driver and a controller that the tests play.

use std::time::Duration;

use axum::body::Body;
use http::{Method, Request};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{Launch, LaunchBatch, Mode, PutSettings, RightsMode, Settings};
use libra_proto::types::PLUGIN_PROTOCOL;
use libra_rest::HttpOptions;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::rest::client::{Answer, request};
use crate::rest::credentials::{guarded, token, token_with_role};
use crate::rest::node::{TestNode, settings};

const BATCHES: &str = "/api/v1/batches";
const SECRET: &str = "s3cret";

async fn submit(node: &TestNode, body: Value) -> String {
    let answer = node.client.post(BATCHES, &body.to_string()).await;
    assert_eq!(answer.status, 201, "{}", answer.text());
    let id = answer.json["batchId"].as_str().unwrap().to_owned();
    assert_eq!(answer.header("location"), format!("{BATCHES}/{id}"));
    id
}

/// Launches the driver, as the controller does.
async fn launch(node: &TestNode, id: &str, attempt: u32) {
    let launch = Launch {
        attempt,
        secret_hash: Sha256::digest(SECRET).to_vec(),
        ..Launch::default()
    };
    node.propose(Kind::LaunchBatch(LaunchBatch {
        batch: id.strip_prefix("batch-").unwrap().parse().unwrap(),
        launch: Some(launch),
    }))
    .await;
}

async fn report(node: &TestNode, id: &str, secret: &str, report: Value) -> Value {
    let path = format!("/spark/batches/{id}");
    let headers = [("libra-secret", secret)];
    let report = report.to_string();
    let answer = node.client.post_with(&path, &report, &headers).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json
}

async fn admit(node: &TestNode, id: &str, driver: &str) -> Value {
    report(
        node,
        id,
        SECRET,
        json!({ "driver": driver, "phase": "starting", "protocol": PLUGIN_PROTOCOL }),
    )
    .await
}

async fn put_log(node: &TestNode, id: &str, offset: usize, text: &str) -> Answer {
    let path = format!("/spark/batches/{id}/log?offset={offset}");
    let headers = [("libra-secret", SECRET)];
    node.client
        .send(request(Method::PUT, &path, &headers, text))
        .await
}

async fn get(node: &TestNode, id: &str) -> Value {
    node.client.get(&format!("{BATCHES}/{id}")).await.json
}

#[tokio::test]
async fn a_driver_with_another_protocol_version_fails_its_batch() {
    let node = TestNode::shared().await;
    node.client.put("/api/v1/files/job.py", "print(1)").await;
    let id = submit(&node, json!({"file": "libra:job.py"})).await;
    launch(&node, &id, 1).await;
    let starting = json!({ "driver": "a", "phase": "starting", "protocol": 99 });
    assert_eq!(report(&node, &id, SECRET, starting).await["wanted"], false);
    let error = get(&node, &id).await["error"].to_string();
    assert!(
        error.contains("protocol 99") && error.contains("spark.launch.jar"),
        "{error}"
    );
}

#[tokio::test]
async fn a_program_runs_once_though_two_drivers_start() {
    let node = TestNode::shared().await;
    let upload = node.client.put("/api/v1/files/job.py", "print(1)").await;
    assert_eq!(upload.status, 200, "{}", upload.text());
    assert_eq!(
        (&upload.json["name"], &upload.json["length"]),
        (&json!("job.py"), &json!(8))
    );
    let body = json!({
        "file": "libra:job.py", "args": ["2026-12-01", "--password", "hunter2"], "name": "nightly",
        "conf": {"spark.sql.shuffle.partitions": "8"}, "tags": ["etl"],
    });
    let id = submit(&node, body).await;
    assert_eq!(id, "batch-1");
    let queued = get(&node, &id).await;
    assert_eq!(
        (&queued["state"], &queued["name"]),
        (&json!("queued"), &json!("nightly"))
    );
    assert!(!queued.to_string().contains("hunter2"), "{queued}");

    // No driver runs before the launch is committed.
    assert_eq!(admit(&node, &id, "early").await["wanted"], false);
    launch(&node, &id, 1).await;
    launch(&node, &id, 2).await;
    assert_eq!(get(&node, &id).await["state"], "starting");
    let guess = json!({ "driver": "x", "phase": "starting" });
    assert_eq!(report(&node, &id, "guess", guess).await["wanted"], false);

    let (first, second) = tokio::join!(admit(&node, &id, "a"), admit(&node, &id, "b"));
    let wanted = [&first, &second].map(|it| it["wanted"] == true);
    assert_eq!(
        wanted.iter().filter(|it| **it).count(),
        1,
        "{first} {second}"
    );
    let (driver, admitted) = if wanted[0] {
        ("a", first)
    } else {
        ("b", second)
    };
    assert_eq!(admitted["logNodes"][0]["id"], 1);
    let command = admitted["submit"]["command"].as_array().unwrap();
    let last: Vec<_> = command.iter().rev().take(4).rev().collect();
    assert_eq!(last, ["job.py", "2026-12-01", "--password", "hunter2"]);
    assert_eq!(
        admit(&node, &id, driver).await,
        admitted,
        "a lost answer is repeated"
    );

    let file = &admitted["submit"]["files"][0];
    assert_eq!(file["sha256"], upload.json["sha256"]);
    let url = file["url"].as_str().unwrap();
    let content = node.client.get_with(url, &[("libra-secret", SECRET)]).await;
    assert_eq!(content.text(), "print(1)");
    let stolen = node
        .client
        .get_with(url, &[("libra-secret", "guess")])
        .await;
    stolen.assert_problem(404, "batch-not-found");

    assert_eq!(put_log(&node, &id, 0, "line 1\n").await.json["length"], 7);
    let gap = put_log(&node, &id, 20, "x").await;
    assert_eq!((gap.status.as_u16(), &gap.json["length"]), (409, &json!(7)));
    assert_eq!(
        put_log(&node, &id, 0, "line 1\nline 2\n").await.json["length"],
        14
    );
    let running = json!({
        "driver": driver, "phase": "running", "applicationId": "app-1", "uiUrl": "http://ui", "unknown": 1,
        "usage": {"coreSeconds": 0.5, "readBytes": 1, "writtenBytes": 0, "shuffleBytes": 0,
            "spillBytes": 0, "tasks": 2, "failedTasks": 0},
    });
    assert_eq!(report(&node, &id, SECRET, running).await["wanted"], true);
    let shown = get(&node, &id).await;
    assert_eq!(
        (&shown["state"], &shown["applicationId"]),
        (&json!("running"), &json!("app-1"))
    );
    assert_eq!(shown["usage"]["coreSeconds"], 0.5);

    let ended = |copies: &[u64]| {
        json!({
            "driver": driver, "phase": "ended", "exitCode": 0, "logLength": 14, "logCopies": copies,
            "usage": {"coreSeconds": 1.5, "readBytes": 1, "writtenBytes": 2, "shuffleBytes": 3,
                "spillBytes": 4, "tasks": 5, "failedTasks": 0},
        })
    };
    let incomplete = report(&node, &id, SECRET, ended(&[])).await;
    assert_eq!(
        incomplete["wanted"], true,
        "node 1 does not have the log yet"
    );
    assert_eq!(
        report(&node, &id, SECRET, ended(&[1])).await["wanted"],
        false
    );
    assert_eq!(
        report(&node, &id, SECRET, ended(&[1])).await["wanted"],
        false
    );
    let shown = get(&node, &id).await;
    assert_eq!(
        (&shown["state"], &shown["exitCode"]),
        (&json!("succeeded"), &json!(0))
    );
    assert_eq!(shown["log"], json!({ "length": 14, "truncated": false }));
    assert_eq!(shown["usage"]["coreSeconds"], 1.5);
    let log = node.client.get(&format!("{BATCHES}/{id}/log?from=7")).await;
    assert_eq!(log.text(), "line 2\n");
    let lines = [("accept", "application/x-ndjson")];
    let lines = node
        .client
        .get_with(&format!("{BATCHES}/{id}/log"), &lines)
        .await;
    assert_eq!(
        lines.text(),
        "{\"line\":\"line 1\"}\n{\"line\":\"line 2\"}\n"
    );

    node.retire_batches().await;
    let past = get(&node, &id).await;
    assert_eq!(
        (&past["state"], &past["log"]),
        (&shown["state"], &shown["log"])
    );
    let log = node
        .client
        .get(&format!("{BATCHES}/{id}/log?follow=true"))
        .await;
    assert_eq!(log.text(), "line 1\nline 2\n");
    let usage = node.client.get("/api/v1/usage?by=tag").await.json;
    let sum = &usage["usage"][0];
    assert_eq!(
        [&sum["name"], &sum["coreSeconds"]],
        [&json!("etl"), &json!(1.5)]
    );
    node.delete_log(1).await;
    for query in ["", "?follow=true"] {
        let deleted = node.client.get(&format!("{BATCHES}/{id}/log{query}")).await;
        deleted.assert_problem(410, "result-expired");
        assert!(deleted.text().contains("log-bytes"), "{}", deleted.text());
    }
    node.stop().await;
}

/// A batch ends if its driver seems to be silent for long.
#[tokio::test]
async fn strangers_cannot_make_a_driver_look_silent() {
    let node = TestNode::shared().await;
    let id = submit(&node, json!({ "file": "/a.py" })).await;
    launch(&node, &id, 1).await;
    assert_eq!(admit(&node, &id, "d").await["wanted"], true);
    let last_report = || node.service.last_batch_report(id.parse().unwrap());
    let before = last_report();
    assert!(before.is_some());
    for phase in ["starting", "running", "ended"] {
        for (driver, secret) in [("d", "guess"), ("x", SECRET)] {
            let stranger = json!({ "driver": driver, "phase": phase });
            let answer = report(&node, &id, secret, stranger).await;
            assert_eq!(answer["wanted"], false, "{driver} {phase}");
        }
    }
    assert_eq!(last_report(), before);
    node.stop().await;
}

#[tokio::test]
async fn a_cancel_ends_a_batch_whose_log_no_node_takes() {
    let node = TestNode::shared().await;
    let id = submit(&node, json!({ "file": "/job.py" })).await;
    launch(&node, &id, 1).await;
    admit(&node, &id, "a").await;
    put_log(&node, &id, 0, "first\n").await;
    let end = json!({ "driver": "a", "phase": "ended", "exitCode": 0, "logLength": 100 });
    assert_eq!(
        report(&node, &id, SECRET, end.clone()).await["wanted"],
        true
    );
    assert_eq!(get(&node, &id).await["state"], "running");

    node.client
        .post(&format!("{BATCHES}/{id}/cancel"), "")
        .await;
    assert_eq!(report(&node, &id, SECRET, end).await["wanted"], false);
    let ended = get(&node, &id).await;
    assert_eq!(ended["state"], "succeeded");
    assert_eq!(ended["log"]["truncated"], true, "{ended}");
    let log = node.client.get(&format!("{BATCHES}/{id}/log")).await;
    assert_eq!(log.text(), "first\n");
}

#[tokio::test]
async fn a_repeated_request_gets_the_same_batch() {
    let node = TestNode::shared().await;
    let key = [("idempotency-key", "k-1")];
    let send = async |body: &str| node.client.post_with(BATCHES, body, &key).await;
    let body = r#"{"file": "/a.py", "args": ["1"]}"#;
    let (first, second) = tokio::join!(send(body), send(r#"{"args": ["1"], "file": "/a.py"}"#));
    assert_eq!((first.status.as_u16(), second.status.as_u16()), (201, 201));
    assert_eq!(first.json["batchId"], second.json["batchId"]);
    send(r#"{"file": "/b.py"}"#)
        .await
        .assert_problem(422, "idempotency-mismatch");
    let id = first.json["batchId"].as_str().unwrap();
    let cancelled = node
        .client
        .post(&format!("{BATCHES}/{id}/cancel"), "")
        .await;
    assert_eq!(cancelled.json["state"], "cancelled");
    node.retire_batches().await;
    let again = send(body).await;
    assert_eq!(
        (again.json["batchId"].as_str(), again.status.as_u16()),
        (Some(id), 201)
    );
    assert_eq!(again.header("idempotent-replayed"), "true");
    assert_eq!(again.json["state"], "cancelled");
    node.stop().await;
}

#[tokio::test]
async fn a_cancel_reaches_the_driver_and_a_failure_says_why() {
    let node = TestNode::shared().await;
    let mut ids = Vec::new();
    for _ in 0..2 {
        let id = submit(&node, json!({ "file": "/a.py" })).await;
        launch(&node, &id, 1).await;
        assert_eq!(admit(&node, &id, "d").await["stop"], false);
        ids.push(id);
    }
    let running = json!({ "driver": "d", "phase": "running" });
    let cancel = format!("{BATCHES}/{}/cancel", ids[0]);
    let (stop, cancelled) = tokio::join!(
        timeout(
            Duration::from_secs(1),
            report(&node, &ids[0], SECRET, running)
        ),
        node.client.post(&cancel, ""),
    );
    assert_eq!(stop.unwrap()["stop"], true, "told at once");
    assert!(
        cancelled.json["cancelRequestedAt"].is_string(),
        "{}",
        cancelled.text()
    );
    let wait = format!("{BATCHES}/{}?wait=30", ids[0]);
    let ended = json!({ "driver": "d", "phase": "ended", "exitCode": 143 });
    let (shown, _) = tokio::join!(
        node.client.get(&wait),
        report(&node, &ids[0], SECRET, ended)
    );
    assert_eq!(shown.json["state"], "cancelled");

    let error = ["Traceback (most recent call last):", "ValueError: no rows"];
    let ended = json!({ "driver": "d", "phase": "ended", "exitCode": 1, "error": error });
    report(&node, &ids[1], SECRET, ended).await;
    let shown = get(&node, &ids[1]).await;
    assert_eq!(
        (&shown["state"], &shown["exitCode"]),
        (&json!("failed"), &json!(1))
    );
    assert_eq!(shown["error"]["errorClass"], "LIBRA_PROGRAM_FAILED");
    let message = shown["error"]["message"].as_str().unwrap();
    assert!(
        message.ends_with("exit code 1:\nTraceback (most recent call last):\nValueError: no rows")
    );
    let list = node
        .client
        .get(&format!("{BATCHES}?state=failed"))
        .await
        .json;
    assert_eq!(list["batches"].as_array().unwrap().len(), 1, "{list}");
    let page = node.client.get(&format!("{BATCHES}?limit=1")).await.json;
    assert_eq!(
        (&page["batches"][0]["batchId"], &page["next"]),
        (&json!(ids[1]), &json!(ids[1]))
    );
    let next = format!("{BATCHES}?limit=1&after={}", ids[1]);
    let rest = node.client.get(&next).await.json;
    assert_eq!(rest["batches"][0]["batchId"], json!(ids[0]));
    assert_eq!(rest["next"], Value::Null);
    node.stop().await;
}

#[tokio::test]
async fn refusals_name_the_field_its_value_and_what_is_allowed() {
    let node = TestNode::shared().await;
    for (body, field, value, allowed) in [
        (json!({ "file": "" }), "file", "", "uploaded file"),
        (
            json!({ "file": "libra:a.py" }),
            "file",
            "libra:a.py",
            "PUT /api/v1/files/a.py",
        ),
        (
            json!({ "file": "libra:../x" }),
            "file",
            "libra:../x",
            "1 to 255 bytes",
        ),
        (
            json!({ "file": "/a", "jars": ["libra:b.jar"] }),
            "jars",
            "libra:b.jar",
            "uploaded",
        ),
        (
            json!({ "file": "/a", "pyFiles": ["a,b"] }),
            "pyFiles",
            "a,b",
            "without `,`",
        ),
        (
            json!({ "file": "/a", "pool": "none" }),
            "pool",
            "none",
            "default",
        ),
        (
            json!({ "file": "/a", "timeoutSeconds": 0 }),
            "timeoutSeconds",
            "0",
            "above 0",
        ),
        (
            json!({ "file": "/a", "conf": {"spark.jars.packages": "a:b:1", "spark.master": "local", "a b": "1"} }),
            "conf.a b",
            "1",
            "visible ASCII",
        ),
        (
            json!({ "file": "--help" }),
            "file",
            "--help",
            "does not begin",
        ),
        (
            json!({ "file": "/a", "main": "x" }),
            "main",
            "x",
            "className",
        ),
    ] {
        let refused = node.client.post(BATCHES, &body.to_string()).await;
        refused.assert_problem(400, "invalid-request");
        let error = &refused.json["errors"][0];
        assert_eq!(
            (&error["field"], &error["value"]),
            (&json!(field), &json!(value)),
            "{error}"
        );
        assert!(error["allowed"].to_string().contains(allowed), "{error}");
    }
    let missing = node.client.get(&format!("{BATCHES}/batch-9")).await;
    missing.assert_problem(404, "batch-not-found");
    let wrong = node.client.get(&format!("{BATCHES}/9")).await;
    wrong.assert_problem(400, "invalid-request");
    let name = node.client.put("/api/v1/files/.hidden", "x").await;
    name.assert_problem(400, "invalid-request");
    node.stop().await;
}

#[tokio::test]
async fn users_see_only_their_own_batches_and_logs() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let (_, alice) = token(&node, "alice", None).await;
    let (_, bob) = token(&node, "bob", None).await;
    let (_, viewer) = token_with_role(&node, "eve", "viewer", None).await;
    let [alice, bob, viewer] =
        [&alice, &bob, &viewer].map(|[(name, value)]| [(*name, value.as_str())]);
    let body = r#"{"file": "/a.py"}"#;
    let sent = node.client.post_with(BATCHES, body, &alice).await;
    assert_eq!(sent.status, 201, "{}", sent.text());
    let path = sent.header("location").to_owned();
    let refused = node.client.post_with(BATCHES, body, &viewer).await;
    refused.assert_problem(403, "forbidden");
    for (caller, batch, log) in [(&alice, 200, 200), (&bob, 404, 404), (&viewer, 200, 403)] {
        let shown = node.client.get_with(&path, caller).await;
        assert_eq!(shown.status, batch, "{caller:?}");
        let shown = node.client.get_with(&format!("{path}/log"), caller).await;
        assert_eq!(shown.status, log, "{caller:?} {}", shown.text());
    }
    let of_bob = node.client.get_with(BATCHES, &bob).await.json;
    assert_eq!(of_bob, json!({ "batches": [] }));
    let cancel = format!("{path}/cancel");
    let refused = node.client.post_with(&cancel, "", &bob).await;
    refused.assert_problem(404, "batch-not-found");
    node.stop().await;
}

/// Changes the settings of a new node.
async fn put_settings(node: &TestNode, settings: Settings) {
    node.propose(Kind::PutSettings(PutSettings {
        settings: Some(settings),
        expected_version: 1,
        chosen: None,
    }))
    .await;
}

async fn submit_as(node: &TestNode, caller: &[(&str, &str)]) -> Answer {
    let body = r#"{"file": "/a.py"}"#;
    node.client.post_with(BATCHES, body, caller).await
}

async fn upload_as(node: &TestNode, caller: &[(&str, &str)]) -> Answer {
    let put = request(Method::PUT, "/api/v1/files/a.py", caller, "x");
    node.client.send(put).await
}

#[tokio::test]
async fn only_who_may_run_code_can_submit_programs() {
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), guarded()).await;
    let (_, admin) = token_with_role(&node, "root", "admin", None).await;
    let (_, bob) = token(&node, "bob", None).await;
    let (_, reader) = token_with_role(&node, "bob", "reader", None).await;
    let [admin, bob, reader] =
        [&admin, &bob, &reader].map(|[(name, value)]| [(*name, value.as_str())]);
    for refused in [
        submit_as(&node, &reader).await,
        upload_as(&node, &reader).await,
    ] {
        refused.assert_problem(403, "forbidden");
        assert!(refused.text().contains("only reads"), "{}", refused.text());
    }
    assert_eq!(submit_as(&node, &bob).await.status, 201);

    let on = Settings {
        rights: RightsMode::On.into(),
        ..settings(Mode::Shared)
    };
    put_settings(&node, on).await;
    for refused in [submit_as(&node, &bob).await, upload_as(&node, &bob).await] {
        refused.assert_problem(403, "forbidden");
        let command = "libra admin rights grant CODE --to bob";
        assert!(refused.text().contains(command), "{}", refused.text());
    }
    assert_eq!(submit_as(&node, &admin).await.status, 201);
    let grant = r#"{"right": "CODE", "to": "user:bob"}"#;
    let path = "/api/v1/rights";
    let granted = node.client.post_with(path, grant, &admin).await;
    assert_eq!(granted.status, 201, "{}", granted.text());
    assert_eq!(submit_as(&node, &bob).await.status, 201);
    assert_eq!(upload_as(&node, &bob).await.status, 200);
    assert_eq!(submit_as(&node, &reader).await.status, 403);
    node.stop().await;
}

#[tokio::test]
async fn a_program_beside_the_coordinator_needs_code_while_rights_are_off() {
    needs_code_while_rights_are_off("yarn").await;
    needs_code_while_rights_are_off("k8s://https://127.0.0.1:1").await;
}

async fn needs_code_while_rights_are_off(master: &str) {
    let mut config = guarded();
    config.batches.master = Some(master.to_owned());
    let node = TestNode::start_as(Mode::Shared, HttpOptions::default(), config).await;
    let (_, admin) = token_with_role(&node, "root", "admin", None).await;
    let (_, bob) = token(&node, "bob", None).await;
    let [admin, bob] = [&admin, &bob].map(|[(name, value)]| [(*name, value.as_str())]);
    submit_as(&node, &bob)
        .await
        .assert_problem(403, "forbidden");
    let grant = r#"{"right": "CODE", "to": "user:bob"}"#;
    node.client.post_with("/api/v1/rights", grant, &admin).await;
    assert_eq!(submit_as(&node, &bob).await.status, 201);
    node.stop().await;
}

#[tokio::test]
async fn an_upload_is_refused_as_soon_as_it_exceeds_the_limit() {
    let node = TestNode::shared().await;
    let small = Settings {
        uploaded_bytes: 100,
        ..settings(Mode::Shared)
    };
    put_settings(&node, small).await;
    let put = async |name: &str, length: usize| {
        let path = format!("/api/v1/files/{name}");
        node.client.put(&path, &name.repeat(length)).await
    };
    assert_eq!(put("a", 60).await.status, 200);
    put("b", 101).await.assert_problem(413, "body-too-large");
    let full = put("b", 60).await;
    full.assert_problem(429, "too-many-file-bytes");
    let of_unknown_length = Request::builder()
        .method(Method::PUT)
        .uri("/api/v1/files/b")
        .body(Body::from("b".repeat(60)))
        .unwrap();
    let full = node.client.send(of_unknown_length).await;
    full.assert_problem(429, "too-many-file-bytes");
    assert_eq!(put("a", 90).await.status, 200, "it replaces the first one");
    node.stop().await;
}

#[tokio::test]
async fn filters_of_batches_take_only_names() {
    let node = TestNode::shared().await;
    for filter in ["pool=a/b", "user=a%20b"] {
        let refused = node.client.get(&format!("/api/v1/batches?{filter}")).await;
        refused.assert_problem(400, "invalid-request");
    }
    node.stop().await;
}
