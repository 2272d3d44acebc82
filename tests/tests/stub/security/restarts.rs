//! Batches that restart while their users lose privileges, or that die in a commit. The test plays the drivers.

use anyhow::{Context as _, Result, ensure};
use libra_proto::registry::{FileCommit, Lock};
use libra_proto::types::{LockReport, PLUGIN_PROTOCOL};
use libra_tests::harness::{Libra, until, until_some};
use libra_tests::scene::{TIME_LIMIT, stub};
use libra_tests::stub::master::StubMaster;
use serde_json::{Value, json};

use super::{BOOTSTRAP, TOKENS, token, until_audited};
use crate::support::{Admin, Client};

/// An admitted driver.
struct Driver {
    client: Client,
    path: String,
    secret: String,
    /// The response to its admission.
    admission: Value,
}

impl Driver {
    /// Waits for the next launch of a batch.
    async fn next(node: &Libra, master: &StubMaster, batch: &str) -> Result<Self> {
        until_some("an admission", TIME_LIMIT, || async {
            let mut driver = Self {
                client: Client::new(&node.api),
                path: format!("/spark/batches/{batch}"),
                secret: master
                    .last_secret()
                    .await
                    .unwrap_or_else(|| "none".to_owned()),
                admission: Value::Null,
            };
            let starting = json!({"phase": "starting", "protocol": PLUGIN_PROTOCOL});
            driver.admission = driver.report(starting).await.unwrap_or_default();
            Ok((driver.admission["wanted"] == true).then_some(driver))
        })
        .await
    }

    async fn report(&self, mut report: Value) -> Result<Value> {
        // With one name for all drivers, only the secret tells the attempts apart.
        report["driver"] = "d".into();
        self.client
            .json(&format!(
                "POST {} libra-secret:{} {report}",
                self.path, self.secret
            ))
            .await
    }

    async fn print(&self, text: &'static str) -> Result<u16> {
        let put = self.client.request(&format!(
            "PUT {}/log?offset=0 libra-secret:{}",
            self.path, self.secret
        ))?;
        Ok(put.body(text).send().await?.status().as_u16())
    }

    /// Ends after one task, which has printed `text` and read a table of that name.
    async fn end(&self, text: &'static str, exit_code: i32) -> Result<Value> {
        self.print(text).await?;
        let usage = libra_api::Usage::from(libra_proto::registry::Usage {
            tasks: 1,
            ..Default::default()
        });
        self.report(json!({
            "phase": "ended", "exitCode": exit_code, "logLength": text.len(), "replicasWithFullLog": [1],
            "usage": usage, "reads": [text],
        }))
        .await
    }

    /// Takes the lock of a commit, as the program does.
    async fn lock(&self) -> Result<Value> {
        let variable = self.admission["submit"]["environment"]["SPARK_LIBRA_LOCKS"].as_str();
        let secret = variable
            .and_then(|it| it.split(' ').nth(2))
            .context("no secret")?;
        let lock = Lock {
            name: "t".to_owned(),
            is_exclusive: true,
            has_grant: true,
            commit: Some(FileCommit {
                table: "s3a://b/t/".to_owned(),
                directories: vec!["s3a://b/t/p=1/".to_owned()],
                ..FileCommit::default()
            }),
            ..Default::default()
        };
        let report = json!(LockReport {
            process: "p".to_owned(),
            sequence: 1,
            locks: vec![lock],
            ..LockReport::default()
        });
        self.client
            .json(&format!(
                "POST {}/locks libra-secret:{secret} {report}",
                self.path
            ))
            .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn privileges_are_rechecked_when_a_batch_restarts() -> Result<()> {
    const SUBMIT: &str =
        r#"POST batches {"file": "libra:a.py", "pool": "high-priority", "restart": "on-failure"}"#;
    let (stub, master) = (stub().await?, StubMaster::without_drivers().await?);
    let node = master
        .configure(Libra::on(stub.connection_string()))
        .without_authorization()
        .set("libra.audit.file", "audit.log");
    let node = TOKENS
        .iter()
        .fold(node, |it, (key, value)| it.set(key, value))
        .start()
        .await?;
    let admin = Admin::with_token(&node, BOOTSTRAP);
    let ann = Client::with_token(&node.api, &token(&node, "ann --group etl").await?);
    let eve = Client::with_token(&node.api, &token(&node, "eve").await?);
    admin
        .script("$ pools set high-priority --groups etl\n$ privileges grant CODE --to ann")
        .await?;
    ann.answers(
        r#"POST batches {"file": "/a.py", "maxRestarts": 1}"#,
        400,
        "maxRestarts",
    )
    .await?;
    ann.answers(
        r#"POST batches {"file": "/a.py", "restart": "always"}"#,
        400,
        "on-failure",
    )
    .await?;
    ann.json(r#"PUT files/a.py {"old": 1}"#).await?;
    ann.json(SUBMIT).await?;
    ann.json(r#"PUT files/a.py {"new": 1}"#).await?;
    let following = ann
        .request("GET batches/batch-1/log?follow=true")?
        .send()
        .await?;

    let first = Driver::next(&node, &master, "batch-1").await?;
    first.lock().await?;
    first.end("one", 1).await?;
    let second = Driver::next(&node, &master, "batch-1").await?;
    let lock = &second.lock().await?["locks"][0];
    ensure!(
        lock["ticket"] == 2 && lock["waitsFor"] == json!([]),
        "{lock}"
    );
    ensure!(first.lock().await.is_err() && first.print("late").await? == 404);
    first.end("late", 0).await?;
    let file = format!(
        "GET {}/files/a.py libra-secret:{}",
        second.path, second.secret
    );
    second.client.answers(&file, 200, "old").await?;
    second.end("two", 0).await?;
    let batch = ann.get("batches/batch-1").await?;
    let seen = json!([
        batch["state"],
        batch["attempts"],
        batch["usage"]["tasks"],
        batch["reads"],
        batch["log"]["length"]
    ]);
    ensure!(
        seen == json!(["succeeded", 2, 2, ["one", "two"], 6]),
        "{batch}"
    );
    ensure!(following.text().await? == "onetwo");
    for (query, text) in [
        ("from=2", "etwo"),
        ("attempt=1", "one"),
        ("attempt=2&from=1", "wo"),
    ] {
        ensure!(
            ann.send(&format!("GET batches/batch-1/log?{query}"))
                .await?
                .text()
                == text,
            "{query}"
        );
    }
    ann.answers("GET batches/batch-1/log?attempt=3", 400, "has had 2")
        .await?;
    eve.answers("GET batches/batch-1/log?attempt=1", 404, "")
        .await?;
    ann.answers(
        "GET /batches/batch-1 accept:text/html",
        200,
        "Cause of the last restart",
    )
    .await?;
    until_audited(&node, &[("/what", "batch-restarting")]).await?;

    for (batch, loss, words) in [
        ("batch-2", "$ groups remove etl ann", "not open to `ann`"),
        (
            "batch-3",
            "$ privileges revoke CODE --from ann\n$ settings set authorization on",
            "CODE",
        ),
    ] {
        admin.script("$ groups add etl ann").await?;
        ann.json(SUBMIT).await?;
        let driver = Driver::next(&node, &master, batch).await?;
        admin.script(loss).await?;
        driver.end("x", 1).await?;
        let path = format!("batches/{batch}");
        until("the refusal", TIME_LIMIT, || async {
            Ok(ann.get(&path).await?["state"] == "failed")
        })
        .await?;
        ann.answers(&format!("GET {path}"), 200, words).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_see_and_accept_an_incomplete_table() -> Result<()> {
    a_mark_reaches_a_restored_cluster(false).await
}

/// A lock is stuck only after 20 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_backup_marks_the_table_of_a_stuck_lock() -> Result<()> {
    a_mark_reaches_a_restored_cluster(true).await
}

async fn a_mark_reaches_a_restored_cluster(is_stuck: bool) -> Result<()> {
    let (stub, master) = (stub().await?, StubMaster::without_drivers().await?);
    let builder = || Libra::on(stub.connection_string()).set("libra.audit.file", "audit.log");
    let old = master.configure(builder()).start().await?;
    let client = Client::new(&old.api);
    client.json(r#"POST batches {"file": "/a.py"}"#).await?;
    let driver = Driver::next(&old, &master, "batch-1").await?;
    driver.lock().await?;
    if is_stuck {
        until("a stuck lock", TIME_LIMIT, || async {
            driver.report(json!({"phase": "running"})).await?;
            Ok(Admin::of(&old).json("locks list").await?["locks"][0]["ownerIsSilent"] == true)
        })
        .await?;
    } else {
        driver.end("killed", 137).await?;
        Admin::of(&old)
            .until_prints("locks list", "incomplete")
            .await?;
    }
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("backup").display().to_string();
    Admin::of(&old).script(&format!("$ backup {file}")).await?;

    let new = builder().start().await?;
    let (admin, client) = (Admin::of(&new), Client::new(&new.api));
    admin.script(&format!("$ restore {file} --yes")).await?;
    admin
        .until_script(
            "$ doctor
               exit 1
               s3a://b/t/ may be incomplete
               overwrite s3a://b/t/p=1/",
        )
        .await?;
    client
        .answers("GET /servers accept:text/html", 200, "locks accept")
        .await?;
    let metric = r#"libra_table_locks{state="incomplete"} 1"#;
    client
        .answers("GET /actuator/prometheus", 200, metric)
        .await?;
    admin
        .script(
            r#"$ locks list -o json
                 "state": "incomplete"
                 "owner": "batch-1"
               $ locks accept s3a://b/t
                 exit 2
                 add --yes
               $ locks accept s3a://b/ --yes
                 nothing was changed
               $ locks accept s3a://b/t --yes
                 were accepted
               $ locks list
                 no locks"#,
        )
        .await?;
    until_audited(&new, &[("/what", "incomplete-table-accepted")]).await?;
    Ok(())
}
