//! Livy's API as its clients use it: batches, SQL sessions, and requests while a coordinator fails. Also `libra submit`.
//!
//! The real clients are in `real/livy`; this file has what they rely on.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Cluster, Libra, libra, until, until_some};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use libra_tests::stub::master::StubMaster;
use serde_json::{Value, json};

use crate::support::{Client, assert_contains, livy_port, one_node};

fn livy_of(node: &Libra) -> Result<Client> {
    Ok(Client::new(&livy_port(node)?))
}

/// Waits until a session, a statement or a batch has this state, and returns it.
async fn until_state(livy: &Client, path: &str, state: &str) -> Result<Value> {
    until_some(&format!("{path} to be {state}"), TIME_LIMIT, || async {
        let shown = livy.get(path).await?;
        Ok((shown["state"] == state).then_some(shown))
    })
    .await
}

async fn output_of(livy: &Client, statement: &str) -> Result<Value> {
    Ok(until_state(livy, statement, "available").await?["output"].take())
}

/// Runs a statement, and returns its output.
async fn run(livy: &Client, session: &str, code: &str) -> Result<Value> {
    let body = json!({"code": code, "kind": "sql"});
    output_of(
        livy,
        &livy.create(&format!("{session}/statements"), &body).await?,
    )
    .await
}

/// The field `msg` of a response with this status.
async fn message(livy: &Client, request: &str, status: u16) -> Result<String> {
    let body: Value = livy.send(request).await?.json(&[status])?;
    Ok(body["msg"].as_str().context("no message")?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sql_sessions_are_compatible_with_livy() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let livy = livy_of(&node)?;
    ensure!(livy.get("/version").await?["version"] == "0.9.0-incubating");

    let session = json!({
        "kind": "sql", "driverMemory": "1g", "conf": {"spark.sql.shuffle.partitions": 3}, "proxyUser": "ann"
    });
    let session = livy.create("/sessions", &session).await?;
    until_state(&livy, &format!("{session}/state"), "idle").await?;
    let shown = livy.get(&session).await?;
    // Clients in Java read the id as an `int`, and some end their paths with a slash.
    let listed = livy.get("/sessions/").await?["sessions"][0]["id"].take();
    ensure!(serde_json::from_value::<i32>(listed)? == shown["id"]);
    ensure!(
        shown["kind"] == "sql" && shown["proxyUser"] == "ann",
        "{shown}"
    );
    let sessions = node.api.sessions().await?.sessions;
    let own = sessions
        .iter()
        .find(|it| it.user == "ann")
        .context("none")?;
    ensure!(own.conf["spark.sql.shuffle.partitions"] == "3");
    ensure!(!own.conf.contains_key("spark.driver.memory"));

    let output = run(&livy, &session, "SELECT 1").await?;
    ensure!(output["status"] == "ok", "{output}");
    let table = &output["data"]["application/json"];
    ensure!(table["data"] == json!([[1]]), "{table}");
    let column = &table["schema"]["fields"][0];
    ensure!(
        column["type"] == "integer" && column["nullable"] == false,
        "{column}"
    );

    let output = run(&livy, &session, "SELECT * FROM missing").await?;
    ensure!(output["status"] == "error", "{output}");
    ensure!(
        output["evalue"]
            .as_str()
            .is_some_and(|it| it.starts_with("[TABLE_OR_VIEW_NOT_FOUND]")),
        "{output}"
    );

    // A statement that somebody has cancelled ends as `available`, too: many clients wait for no other state.
    let statements = format!("{session}/statements");
    let long = json!({"code": "/* stub: hang */ SELECT 1"});
    let running = livy.create(&statements, &long).await?;
    assert_eq!(
        message(&livy, &format!("POST {running}/cancel"), 200).await?,
        "canceled"
    );
    ensure!(output_of(&livy, &running).await?["status"] == "error");

    assert_eq!(
        message(&livy, &format!("DELETE {session}"), 200).await?,
        "deleted"
    );
    for number in [session.trim_start_matches("/sessions/"), "1"] {
        assert_eq!(
            message(&livy, &format!("GET /sessions/{number}"), 404).await?,
            format!("Session '{number}' not found.")
        );
    }
    livy.answers(r#"POST /sessions {"kind": "pyspark"}"#, 400, "SQL only")
        .await?;
    sessions_are_listed_and_found_by_name(&node).await
}

/// The values of one field in a list.
fn each<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(|it| it[field].as_str()).collect()
}

/// Two users have a session with the same name. Returns with both closed.
async fn sessions_are_listed_and_found_by_name(node: &Libra) -> Result<()> {
    let conf = json!({"spark.master": "yarn", "spark.job.description": "daily"});
    let mut users = Vec::new();
    for name in ["bob", "eve"] {
        let user = Client::with_password(&livy_port(node)?, name, "");
        let session = user
            .json(&format!(
                "POST /sessions {}",
                json!({"name": "my etl", "conf": conf})
            ))
            .await?;
        users.push((name, user, session));
    }
    for (name, user, session) in &users {
        assert_eq!(session["name"], "my etl");
        assert_eq!(user.get("/sessions/my%20etl").await?["id"], session["id"]);
        assert_eq!(
            each(&user.get("/sessions").await?["sessions"], "owner"),
            [*name]
        );
        assert_eq!(
            user.get("/sessions?from=1").await?,
            json!({"from": 1, "total": 1, "sessions": []})
        );
        let log = user.get("/sessions/my%20etl/log?from=0").await?;
        assert_contains(
            &log["log"].to_string(),
            &["spark.master", "spark.job.description"],
        );
    }
    for (_, user, _) in &users {
        user.json("DELETE /sessions/my%20etl").await?;
    }
    until("the sessions to be closed", TIME_LIMIT, || async {
        Ok(livy_of(node)?.status("GET /sessions/my%20etl").await? == 404)
    })
    .await
}

/// Each statement comes through another coordinator, and the owner of the session dies meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_of_a_session_run_in_order_despite_errors_and_a_failover() -> Result<()> {
    let stub = stub().await?;
    let mut cluster: Cluster = three_nodes(&stub).start().await?;
    let livy = livy_of(cluster.node(1)?)?;
    let session = livy
        .create("/sessions", &json!({"proxyUser": "ann"}))
        .await?;
    let other = livy
        .create("/sessions", &json!({"proxyUser": "bob"}))
        .await?;
    // Who has created sessions for others finds them again.
    ensure!(livy.get("/sessions").await?["total"] == 2);
    let statements = format!("{session}/statements");
    let mut paths = Vec::new();
    for (code, node) in [
        ("/* stub: hang */ SELECT 1", 1),
        ("SELECT 2", 2),
        ("SELECT * FROM missing", 3),
        ("/* stub: delay_ms=300 */ SELECT 4", 1),
        ("SELECT 5", 2),
    ] {
        let through = livy_of(cluster.node(node)?)?;
        paths.push(through.create(&statements, &json!({"code": code})).await?);
    }
    ensure!(run(&livy, &other, "SELECT 1").await?["status"] == "ok");
    let queued = cluster.api(1)?.statements("state=queued").await?.statements;
    let last = queued.first().context("nothing waits")?;
    let reason = json!(last.waiting_for);
    ensure!(
        reason["reason"] == "earlier-statement" && reason["ahead"] == 4,
        "{reason}"
    );

    let owner = cluster.owner_of(&last.session_id).await?;
    cluster.kill9(owner)?;
    let livy = livy_of(cluster.node(cluster.others(owner)[0])?)?;
    let list = livy.get(&statements).await?;
    let expected = ["running", "waiting", "waiting", "waiting", "waiting"];
    ensure!(each(&list["statements"], "state") == expected, "{list}");
    for cancelled in [&paths[1], &paths[0]] {
        livy.json(&format!("POST {cancelled}/cancel")).await?;
    }
    output_of(&livy, &paths[4]).await?;
    let list = livy.get(&statements).await?;
    let ran = [0, 2, 3, 4].map(|at| &list["statements"][at]);
    ensure!(
        ran.map(|it| &it["output"]["status"]) == ["error", "error", "ok", "ok"],
        "{list}"
    );
    let is_after = |pair: &[&Value]| pair[0]["completed"].as_u64() <= pair[1]["started"].as_u64();
    ensure!(ran.windows(2).all(is_after), "{list}");
    let page = livy
        .get(&format!("{statements}?from=3&size=1&order=desc"))
        .await?;
    ensure!(
        page["total_statements"] == 5 && each(&page["statements"], "code") == ["SELECT 2"],
        "{page}"
    );
    Ok(())
}

/// Kills the leader between two calls. The next call waits for the new leader, and does not fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_delays_requests_but_fails_none() -> Result<()> {
    let stub = stub().await?;
    let mut cluster: Cluster = three_nodes(&stub).start().await?;
    let leader = cluster.leader().await?;
    let other = cluster.others(leader)[0];
    let session = livy_of(cluster.node(leader)?)?
        .create("/sessions", &json!({"kind": "sql"}))
        .await?;
    let livy = livy_of(cluster.node(other)?)?;
    until_state(&livy, &format!("{session}/state"), "idle").await?;
    let statements = format!("{session}/statements");
    let slow = json!({"code": "/* stub: delay_ms=3000 */ SELECT 1"});
    let statement = livy.create(&statements, &slow).await?;
    cluster.kill9(leader)?;
    ensure!(output_of(&livy, &statement).await?["status"] == "ok");
    run(&livy, &session, "SELECT 1").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_are_compatible_with_livy() -> Result<()> {
    let (stub, master) = (stub().await?, StubMaster::start().await?);
    let node = master.configure(Libra::on(stub.connection_string()));
    let node = node.start().await?;
    let livy = livy_of(&node)?;

    // What Airflow sends: numbers as texts, and the name of a queue that Libra does not have.
    let lines: Vec<String> = (0..250).map(|n| format!("line {n}")).collect();
    let body = json!({
        "file": "s3a://jobs/job.py", "args": lines, "executorCores": "2", "driverCores": 1,
        "conf": {"spark.a": 1, "spark.b": true}, "queue": "root.other", "proxyUser": "airflow"
    });
    let batch = livy.create("/batches", &body).await?;
    ensure!(batch == "/batches/1", "{batch}");
    until_state(&livy, &format!("{batch}/state"), "success").await?;
    let shown = livy.get(&batch).await?;
    ensure!(
        shown["appId"] == "app-stub" && shown["proxyUser"] == "airflow",
        "{shown}"
    );
    ensure!(shown["log"][9] == "line 249", "{shown}");

    // Airflow adds 100 to `from` until it is above `total`.
    let mut read = Vec::new();
    let (mut from, mut total) = (0, 0);
    while from <= total {
        let page = livy
            .get(&format!("{batch}/log?from={from}&size=100"))
            .await?;
        total = page["total"].as_u64().context("no total")?;
        from += 100;
        let page = page["log"].as_array().context("no log")?.clone();
        read.extend(page.iter().filter_map(Value::as_str).map(str::to_owned));
    }
    ensure!(read == lines, "{read:?}");

    let failing = json!({"file": "local:/job.py", "args": ["ValueError: no rows", "exit=3"]});
    let failing = livy.create("/batches", &failing).await?;
    until_state(&livy, &format!("{failing}/state"), "dead").await?;
    let log = livy.get(&format!("{failing}/log")).await?;
    let last = log["log"][1].as_str().unwrap_or_default();
    ensure!(
        last.ends_with("the program ended with exit code 3"),
        "{log}"
    );

    // A deleted batch stays visible, so that Airflow submits it again after its time limit.
    let long = json!({"file": "local:/job.py", "args": ["begin", "sleep=60"]});
    let long = livy.create("/batches", &long).await?;
    until("the program to begin", TIME_LIMIT, || async {
        Ok(livy.get(&format!("{long}/log")).await?["total"] == 1)
    })
    .await?;
    assert_eq!(
        message(&livy, &format!("DELETE {long}"), 200).await?,
        "deleted"
    );
    ensure!(livy.get(&long).await?["state"] == "killed");

    ensure!(
        message(&livy, "POST /batches {}", 400)
            .await?
            .ends_with("File is required.")
    );
    assert_eq!(
        message(&livy, "GET /batches/99/state", 404).await?,
        "Session '99' not found."
    );
    usual_batches_are_accepted_listed_and_found_by_name(&livy).await?;
    submit_ends_as_the_program(&node).await
}

async fn usual_batches_are_accepted_listed_and_found_by_name(livy: &Client) -> Result<()> {
    let conf = json!({
        "spark.master": "yarn", "spark.submit.deployMode": "cluster", "spark.yarn.maxAppAttempts": 1,
        "spark.executor.extraJavaOptions": "-XX:+UseG1GC", "spark.ui.port": 4050
    });
    let body = json!({"file": "local:/job.py", "name": "daily", "conf": conf});
    for id in [4, 5] {
        livy.create("/batches", &body).await?;
        ensure!(livy.get("/batches/daily").await?["id"] == id);
        until_state(livy, "/batches/daily/state", "success").await?;
    }
    let log = livy.get("/batches/daily/log").await?;
    let first = "[Libra] spark.master is ignored, because Libra decides this";
    ensure!(log["total"] == 3 && log["log"][0] == first, "{log}");
    assert_eq!(
        message(livy, "GET /batches/weekly", 404).await?,
        "Session 'weekly' not found."
    );
    let page = livy.get("/batches?from=1&size=2").await?;
    ensure!(page["from"] == 1 && page["total"] == 5, "{page}");
    ensure!(
        each(&page["sessions"], "state") == ["dead", "killed"],
        "{page}"
    );
    Ok(())
}

/// `libra submit` uploads the program, shows its output, and has its exit code.
async fn submit_ends_as_the_program(node: &Libra) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let job = directory.path().join("job.py");
    std::fs::write(&job, "print(1)")?;
    let (job, url) = (job.display().to_string(), node.api.base());
    let submit = ["submit", "--url", url, &job, "--"];
    let succeeded = libra(&[&submit[..], &["2026-12-01"]].concat()).await?;
    let succeeded = succeeded.expect(0)?;
    ensure!(succeeded.out == "2026-12-01\n", "{succeeded:?}");
    let failed = libra(&[&submit[..], &["KeyError: 'day'", "exit=7"]].concat()).await?;
    let failed = failed.expect(7)?;
    assert_contains(
        &failed.err,
        &["KeyError: 'day'", "exit code 7", "libra batches log batch-"],
    );
    let list = libra(&["batches", "list", "--url", url, "--state", "failed"]).await?;
    let list = list.expect(0)?;
    ensure!(list.out.contains("job.py"), "{list:?}");
    Ok(())
}
