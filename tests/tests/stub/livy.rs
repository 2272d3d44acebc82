//! Livy's API as its clients use it: batches, SQL sessions, and requests while a coordinator fails. Also `libra submit`.
//!
//! The real clients are in `real/livy`; this file has what they rely on.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, Cluster, Libra, Reply, libra, until, until_some};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use libra_tests::stub::master::StubMaster;
use reqwest::Method;
use serde_json::{Value, json};

/// A client of one coordinator's port for Livy.
struct Livy(Api);

impl Livy {
    fn of(node: &Libra) -> Result<Self> {
        let base = format!("http://127.0.0.1:{}", node.livy());
        Ok(Self(Api::new(&base)?))
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Reply> {
        let request = self.0.request(Method::POST, path).json(body);
        self.0.send(request).await
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.0.get(path).await?.json(&[200])
    }

    /// Creates a session or a statement, and returns its path.
    async fn create(&self, path: &str, body: &Value) -> Result<String> {
        let reply = self.post(path, body).await?;
        let created: Value = reply.json(&[201])?;
        let id = created["id"].as_u64().context("the id is no number")?;
        let location = reply.header("location").context("no location")?;
        ensure!(location == format!("{path}/{id}"), "{location}");
        Ok(location.to_owned())
    }

    async fn until_idle(&self, session: &str) -> Result<()> {
        until_some("the session to be idle", TIME_LIMIT, || async {
            let state = self.get(&format!("{session}/state")).await?;
            Ok((state["state"] == "idle").then_some(()))
        })
        .await
    }

    /// Runs a statement, and returns its output.
    async fn run(&self, session: &str, code: &str) -> Result<Value> {
        let body = json!({"code": code, "kind": "sql"});
        let statement = self.create(&format!("{session}/statements"), &body).await?;
        until_some("the statement to end", TIME_LIMIT, || async {
            let shown = self.get(&statement).await?;
            let is_available = shown["state"] == "available";
            Ok(is_available.then(|| shown["output"].clone()))
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sql_sessions_answer_as_livy_does() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string()).start().await?;
    let livy = Livy::of(&node)?;
    ensure!(livy.get("/version").await?["version"] == "0.9.0-incubating");

    let session = json!({
        "kind": "sql", "driverMemory": "1g", "conf": {"spark.sql.shuffle.partitions": 3}, "proxyUser": "ann"
    });
    let session = livy.create("/sessions", &session).await?;
    livy.until_idle(&session).await?;
    let shown = livy.get(&session).await?;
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

    let output = livy.run(&session, "SELECT 1").await?;
    ensure!(output["status"] == "ok", "{output}");
    let table = &output["data"]["application/json"];
    ensure!(table["data"] == json!([[1]]), "{table}");
    let column = &table["schema"]["fields"][0];
    ensure!(
        column["type"] == "integer" && column["nullable"] == false,
        "{column}"
    );

    let output = livy.run(&session, "SELECT * FROM missing").await?;
    ensure!(output["status"] == "error", "{output}");
    let message = output["evalue"].as_str().unwrap_or_default();
    ensure!(
        message.starts_with("[TABLE_OR_VIEW_NOT_FOUND]"),
        "{message}"
    );

    // A statement that somebody has cancelled ends as `available`, too: many clients wait for no other state.
    let statements = format!("{session}/statements");
    let long = json!({"code": "/* stub: hang */ SELECT 1"});
    let running = livy.create(&statements, &long).await?;
    let cancelled = livy
        .post(&format!("{running}/cancel"), &Value::Null)
        .await?;
    ensure!(cancelled.json::<Value>(&[200])?["msg"] == "canceled");
    let output = until_some("the statement to end", TIME_LIMIT, || async {
        let shown = livy.get(&running).await?;
        Ok((shown["state"] == "available").then(|| shown["output"].clone()))
    });
    ensure!(output.await?["status"] == "error");

    let delete = livy.0.request(Method::DELETE, &session);
    ensure!(livy.0.send(delete).await?.json::<Value>(&[200])?["msg"] == "deleted");
    for path in [session.as_str(), "/sessions/1"] {
        let error: Value = livy.0.get(path).await?.json(&[404])?;
        let number = path.rsplit('/').next().unwrap_or_default();
        ensure!(
            error["msg"] == format!("Session '{number}' not found."),
            "{error}"
        );
    }
    let python = livy.post("/sessions", &json!({"kind": "pyspark"})).await?;
    let error: Value = python.json(&[400])?;
    ensure!(
        error["msg"]
            .as_str()
            .is_some_and(|it| it.contains("SQL only")),
        "{error}"
    );
    sessions_are_listed_and_found_by_name(&node).await
}

/// The values of one field in a list.
fn each<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(|it| it[field].as_str()).collect()
}

/// Two users have a session with the same name. Returns with both closed.
async fn sessions_are_listed_and_found_by_name(node: &Libra) -> Result<()> {
    let livy = Livy::of(node)?;
    let send = async |user: &str, method: Method, path: &str, status: u16| {
        let conf = json!({"spark.master": "yarn", "spark.job.description": "daily"});
        let request = livy
            .0
            .request(method.clone(), path)
            .basic_auth(user, Some(""));
        let request = match method {
            Method::POST => request.json(&json!({"name": "my etl", "conf": conf})),
            _ => request,
        };
        livy.0.send(request).await?.json::<Value>(&[status])
    };
    let mut created = Vec::new();
    for user in ["bob", "eve"] {
        created.push((user, send(user, Method::POST, "/sessions", 201).await?));
    }
    for (user, session) in &created {
        ensure!(session["name"] == "my etl", "{session}");
        let named = send(user, Method::GET, "/sessions/my%20etl", 200).await?;
        ensure!(named["id"] == session["id"], "{named}");
        let list = send(user, Method::GET, "/sessions", 200).await?;
        ensure!(
            list["total"] == 1 && each(&list["sessions"], "owner") == [*user],
            "{list}"
        );
        let rest = send(user, Method::GET, "/sessions?from=1", 200).await?;
        ensure!(
            rest == json!({"from": 1, "total": 1, "sessions": []}),
            "{rest}"
        );
        let log = send(user, Method::GET, "/sessions/my%20etl/log?from=0", 200).await?;
        let log = log["log"].to_string();
        ensure!(
            log.contains("spark.master") && log.contains("spark.job.description"),
            "{log}"
        );
    }
    for (user, _) in &created {
        send(user, Method::DELETE, "/sessions/my%20etl", 200).await?;
    }
    until("the sessions to be closed", TIME_LIMIT, || async {
        Ok(livy
            .0
            .get("/sessions/my%20etl")
            .await?
            .expect(&[404])
            .is_ok())
    })
    .await
}

/// Each statement comes through another coordinator, and the owner of the session dies meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_of_a_session_run_in_order_whatever_fails() -> Result<()> {
    let stub = stub().await?;
    let mut cluster: Cluster = three_nodes(&stub).start().await?;
    let livy = Livy::of(cluster.node(1)?)?;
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
        let through = Livy::of(cluster.node(node)?)?;
        paths.push(through.create(&statements, &json!({"code": code})).await?);
    }
    ensure!(livy.run(&other, "SELECT 1").await?["status"] == "ok");
    let queued = cluster.api(1)?.statements("state=queued").await?.statements;
    let last = queued.first().context("nothing waits")?;
    let reason = json!(last.waiting_for);
    ensure!(
        reason["reason"] == "earlier-statement" && reason["ahead"] == 4,
        "{reason}"
    );

    let owner = cluster.owner_of(&last.session_id).await?;
    cluster.kill9(owner)?;
    let livy = Livy::of(cluster.node(cluster.others(owner)[0])?)?;
    let list = livy.get(&statements).await?;
    let expected = ["running", "waiting", "waiting", "waiting", "waiting"];
    ensure!(each(&list["statements"], "state") == expected, "{list}");
    for cancelled in [&paths[1], &paths[0]] {
        livy.post(&format!("{cancelled}/cancel"), &Value::Null)
            .await?
            .expect(&[200])?;
    }
    until("the last statement to end", TIME_LIMIT, || async {
        Ok(livy.get(&paths[4]).await?["state"] == "available")
    })
    .await?;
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
async fn a_failover_is_a_late_answer() -> Result<()> {
    let stub = stub().await?;
    let mut cluster: Cluster = three_nodes(&stub).start().await?;
    let leader = cluster.leader().await?;
    let other = cluster.others(leader)[0];
    let session = Livy::of(cluster.node(leader)?)?
        .create("/sessions", &json!({"kind": "sql"}))
        .await?;
    let livy = Livy::of(cluster.node(other)?)?;
    livy.until_idle(&session).await?;
    let statements = format!("{session}/statements");
    let slow = json!({"code": "/* stub: delay_ms=3000 */ SELECT 1"});
    let statement = livy.create(&statements, &slow).await?;
    cluster.kill9(leader)?;
    let output = until_some("the statement to end", TIME_LIMIT, || async {
        let shown = livy.get(&statement).await?;
        Ok((shown["state"] == "available").then(|| shown["output"].clone()))
    });
    ensure!(output.await?["status"] == "ok");
    livy.run(&session, "SELECT 1").await?;
    Ok(())
}

impl Livy {
    /// Waits until a batch has ended, and returns its state.
    async fn end_of(&self, batch: &str) -> Result<String> {
        until_some("the batch to end", TIME_LIMIT, || async {
            let state = self.get(&format!("{batch}/state")).await?;
            let state = state["state"].as_str().context("no state")?.to_owned();
            Ok((!["starting", "running"].contains(&state.as_str())).then_some(state))
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_answer_as_livy_does() -> Result<()> {
    let (stub, master) = (stub().await?, StubMaster::start().await?);
    let node = master.configure(Libra::on(stub.connection_string()));
    let node = node.start().await?;
    let livy = Livy::of(&node)?;

    // What Airflow sends: numbers as texts, and the name of a queue that Libra does not have.
    let lines: Vec<String> = (0..250).map(|n| format!("line {n}")).collect();
    let body = json!({
        "file": "s3a://jobs/job.py", "args": lines, "executorCores": "2", "driverCores": 1,
        "conf": {"spark.a": 1, "spark.b": true}, "queue": "root.other", "proxyUser": "airflow"
    });
    let batch = livy.create("/batches", &body).await?;
    ensure!(batch == "/batches/1", "{batch}");
    ensure!(livy.end_of(&batch).await? == "success");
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
    ensure!(livy.end_of(&failing).await? == "dead");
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
    let deleted = livy.0.send(livy.0.request(Method::DELETE, &long)).await?;
    ensure!(deleted.json::<Value>(&[200])?["msg"] == "deleted");
    ensure!(livy.get(&long).await?["state"] == "killed");

    let error: Value = livy.post("/batches", &json!({})).await?.json(&[400])?;
    ensure!(
        error["msg"]
            .as_str()
            .is_some_and(|it| it.ends_with("File is required.")),
        "{error}"
    );
    let error: Value = livy.0.get("/batches/99/state").await?.json(&[404])?;
    ensure!(error["msg"] == "Session '99' not found.", "{error}");
    usual_batches_are_accepted_listed_and_found_by_name(&livy).await?;
    submit_ends_as_the_program(&node).await
}

async fn usual_batches_are_accepted_listed_and_found_by_name(livy: &Livy) -> Result<()> {
    let conf = json!({
        "spark.master": "yarn", "spark.submit.deployMode": "cluster", "spark.yarn.maxAppAttempts": 1,
        "spark.executor.extraJavaOptions": "-XX:+UseG1GC", "spark.ui.port": 4050
    });
    let body = json!({"file": "local:/job.py", "name": "daily", "conf": conf});
    for id in [4, 5] {
        livy.create("/batches", &body).await?;
        ensure!(livy.get("/batches/daily").await?["id"] == id);
        ensure!(livy.end_of("/batches/daily").await? == "success");
    }
    let log = livy.get("/batches/daily/log").await?;
    let first = "[Libra] spark.master is ignored, because Libra decides this";
    ensure!(log["total"] == 3 && log["log"][0] == first, "{log}");
    let error: Value = livy.0.get("/batches/weekly").await?.json(&[404])?;
    ensure!(error["msg"] == "Session 'weekly' not found.", "{error}");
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
    let folder = tempfile::tempdir()?;
    let job = folder.path().join("job.py");
    std::fs::write(&job, "print(1)")?;
    let (job, url) = (job.display().to_string(), node.api.base());
    let submit = ["submit", "--url", url, &job, "--"];
    let succeeded = libra(&[&submit[..], &["2026-12-01"]].concat()).await?;
    let succeeded = succeeded.expect(0)?;
    ensure!(succeeded.out == "2026-12-01\n", "{succeeded:?}");
    let failed = libra(&[&submit[..], &["KeyError: 'day'", "exit=7"]].concat()).await?;
    let failed = failed.expect(7)?;
    for part in ["KeyError: 'day'", "exit code 7", "libra batches log batch-"] {
        ensure!(failed.err.contains(part), "{failed:?}");
    }
    let list = libra(&["batches", "list", "--url", url, "--state", "failed"]).await?;
    let list = list.expect(0)?;
    ensure!(list.out.contains("job.py"), "{list:?}");
    Ok(())
}
