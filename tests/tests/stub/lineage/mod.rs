//! Each statement and batch with tables reaches the receiver of lineage, or is counted as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_api::SubmitBatchRequest;
use libra_proto::admin::TransferLeadershipRequest;
use libra_tests::harness::{
    Api, Certificates, Cluster, ClusterBuilder, Submit, free_port, sleep_for, until, until_some,
};
use libra_tests::scenarios::batches;
use libra_tests::scene::{TIME_LIMIT, sql, stub, three_nodes, until_running};
use libra_tests::stub::master::StubMaster;
use libra_tests::stub::process::StubProcess;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use crate::support::{Admin, run_ok, scrape};

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/stub/lineage/receiver.py"
);
const API_KEY: &str = "key-of-the-receiver";
const PARENT_ID: &str = "01936f5e-1111-7000-8000-000000000001";
const UNSENT: &str = "libra_lineage_unsent_runs";
const DROPPED: &str = "libra_lineage_dropped_runs_total";
const REJECTED: &str = "libra_lineage_rejected_runs_total";

/// The events of each statement and batch, by its id, in the order of their arrival.
type Runs = BTreeMap<String, Vec<Value>>;

/// `receiver.py`, which is down at first.
struct Receiver {
    port: u16,
    certificates: Certificates,
    file: NamedTempFile,
}

impl Receiver {
    async fn new() -> Result<Self> {
        Ok(Self {
            port: free_port()?,
            certificates: Certificates::new(&[]).await?,
            file: NamedTempFile::new()?,
        })
    }

    /// Starts nodes that send to this receiver. Their registry keeps only one ended statement.
    async fn start_nodes(&self, nodes: ClusterBuilder) -> Result<Cluster> {
        let mut cluster = nodes
            .set(
                "libra.lineage.url",
                format!("https://127.0.0.1:{}", self.port),
            )
            .set("libra.lineage.namespace", "prod")
            .set("libra.results.retention-statements", 1)
            .prepare()
            .await?;
        let authority = self.certificates.file("node-ca");
        for id in cluster.ids() {
            let node = cluster.node_mut(id)?;
            node.set_env("SSL_CERT_FILE", authority.to_str());
            node.set_env("LIBRA_LINEAGE_API_KEY", Some(API_KEY));
        }
        cluster.start_all()?;
        cluster.wait_ready().await?;
        Ok(cluster)
    }

    fn start(&self, api_key: &str) -> Result<Child> {
        let python = std::env::var("LIBRA_TEST_PYTHON").context("LIBRA_TEST_PYTHON is not set")?;
        let mut command = Command::new(python);
        command.arg(SCRIPT).arg(self.port.to_string());
        command.args(["node-1", "node-1-key"].map(|it| self.certificates.file(it)));
        command.arg(api_key).arg(self.file.path());
        Ok(command.kill_on_drop(true).spawn()?)
    }

    /// Waits until no run is unsent, and returns what has arrived.
    async fn runs(&self, api: &Api) -> Result<Runs> {
        until_metric(api, UNSENT, 0).await?;
        let mut runs = Runs::new();
        for line in std::fs::read_to_string(&self.file)?.lines() {
            let event: Value = serde_json::from_str(line)?;
            let id = event["run"]["facets"]["libra_run"]["id"].as_str();
            let id = id.with_context(|| event.to_string())?.to_owned();
            runs.entry(id).or_default().push(event);
        }
        Ok(runs)
    }
}

async fn until_metric(api: &Api, name: &str, value: usize) -> Result<()> {
    let line = format!("{name} {value}");
    until(&line, TIME_LIMIT, || async {
        Ok(scrape(api).await?.lines().any(|it| it == line))
    })
    .await
}

/// Waits until only the history has the statement. Returns false if the history has removed it too.
async fn until_retired(api: &Api, job: &str) -> Result<bool> {
    until_some(
        "the statement to leave the registry",
        TIME_LIMIT,
        || async {
            let status = api.get(&format!("statements/{job}/result")).await?.status;
            Ok((status != 200).then_some(status == 410))
        },
    )
    .await
}

/// Runs statements, and lets the stub report that each has read `orders` and written its table. Returns their ids.
async fn run_writes(
    stub: &StubProcess,
    api: &Api,
    writes: Vec<(Submit, &str)>,
) -> Result<Vec<String>> {
    let (mut jobs, mut operations) = (Vec::new(), BTreeMap::new());
    for (submit, table) in writes {
        let statement = api.submit("default", &submit).await?;
        if submit.code.contains("hang") {
            until_running(stub, &statement).await?;
            api.cancel("default", &statement.job_id).await?;
        }
        api.ended(&statement.job_id, TIME_LIMIT).await?;
        let operation = json!({
            "reads": ["spark_catalog.sales.orders"], "writes": [table], "tasks": 1, "readBytes": 987_654_321,
            "lifecycleChanges": [{"table": table, "kind": "RENAME", "previousName": "spark_catalog.sales.draft"}],
        });
        operations.insert(statement.operation_id, operation);
        jobs.push(statement.job_id);
    }
    let operations = json!({"next": 1, "operations": operations});
    stub.configure(json!({"operations": operations})).await?;
    // It makes the nodes ask the stub again. It has no tables, so it has no run.
    run_ok(api, "default", &sql("rows=1")).await?;
    Ok(jobs)
}

fn plain_writes(count: usize) -> Vec<(Submit, &'static str)> {
    (0..count).map(|_| (sql("rows=1"), "lake.db.t")).collect()
}

async fn stub_with_tables() -> Result<std::sync::Arc<StubProcess>> {
    let stub = stub().await?;
    let none = json!({"next": 1, "operations": {}});
    stub.configure(json!({"operations": none})).await?;
    Ok(stub)
}

/// Checks that exactly these runs have arrived, each with its START first, and with a run id of its own.
fn check_complete(runs: &Runs, ids: &[String]) -> Result<()> {
    assert_eq!(BTreeSet::from_iter(runs.keys()), BTreeSet::from_iter(ids));
    let mut run_ids = BTreeSet::new();
    for (id, events) in runs {
        ensure!(events[0]["eventType"] == "START", "{id} has no start");
        ensure!(
            events.iter().any(|it| it["eventType"] != "START"),
            "{id} has no end"
        );
        let own = BTreeSet::from_iter(events.iter().map(|it| it["run"]["runId"].to_string()));
        ensure!(own.len() == 1, "{id} has several run ids");
        run_ids.extend(own);
    }
    ensure!(run_ids.len() == ids.len(), "runs share an id");
    Ok(())
}

/// The receiver is down for `outage`, or as long as the test needs. The new leader has missed the tables of the statements.
async fn no_run_is_lost(outage: Duration) -> Result<()> {
    let (stub, master) = (stub_with_tables().await?, StubMaster::start().await?);
    let receiver = Receiver::new().await?;
    // This receiver accepts connections, and never answers.
    let silent = TcpListener::bind(("127.0.0.1", receiver.port)).await?;
    let nodes = three_nodes(&stub)
        .set("spark.catalog.metastore", "thrift://metastore:9083")
        .set("libra.batches.master", "spark://127.0.0.1:7077")
        .set("spark.launch.jar", "/stub.jar")
        .set("spark.launch.config.spark.master.rest.port", master.port());
    let mut cluster = receiver.start_nodes(nodes).await?;
    let down_since = Instant::now();
    let old_leader = cluster.leader().await?;
    let [new_leader, third] = cluster.others(old_leader)[..] else {
        anyhow::bail!("not three nodes");
    };
    let api = cluster.api(third)?.clone();

    let batch = SubmitBatchRequest {
        file: "s3a://jobs/load.py".to_owned(),
        args: vec!["writes=lake.db.t".to_owned()],
        ..SubmitBatchRequest::default()
    };
    let batch = batches::submit(&api, &batch).await?.batch_id;
    batches::ended(&api, &batch, TIME_LIMIT).await?;
    let of = |user: &str, code: &str, tag: String| Submit {
        user: Some(user.to_owned()),
        tags: vec![tag],
        ..Submit::sql(code)
    };
    let parent = format!("openlineage-parent:airflow/daily_sales.load_all_orders/{PARENT_ID}");
    let with_value = of(
        "ann",
        "/* stub: rows=1 */ SELECT 'carol earns much'",
        parent,
    );
    let bad_parent = of("eve", "SELECT 1", "openlineage-parent:x".to_owned());
    let refusal = api.try_submit("default", &bad_parent, 0).await?;
    ensure!(
        refusal
            .expect(&[400])?
            .text()
            .contains("NAMESPACE/JOB/UUID")
    );
    let writes = vec![
        (
            of("eve", &sql("rows=1").code, "x".to_owned()),
            "lake.db.unwanted",
        ),
        (with_value, "spark_catalog.sales.`2026 sums`"),
        (sql("error=DIVIDE_BY_ZERO"), "lake.db.t"),
        (sql("hang"), "lake.db.t"),
    ];
    let mut ids = run_writes(&stub, &api, writes).await?;
    // The tables are recorded 5 s after the end at the earliest. The history of this node gets the statements before.
    until("the statements in the history", TIME_LIMIT, || async {
        let usage = cluster.api(new_leader)?.get("usage?by=user").await?;
        Ok(usage.text().contains("ann"))
    })
    .await?;
    cluster.kill9(new_leader)?;
    until_metric(&api, UNSENT, 5).await?;
    ensure!(until_retired(&api, &ids[1]).await?);
    cluster.restart(new_leader).await?;
    // On a busy machine, an election can come between.
    until("the new leader", TIME_LIMIT, || async {
        let to_node = new_leader;
        let mut admin = cluster.admin(third).await?;
        let transfer = admin.transfer_leadership(TransferLeadershipRequest { to_node });
        let _ = transfer.await;
        Ok(cluster.leader().await? == new_leader)
    })
    .await?;
    cluster.kill9(old_leader)?;
    drop(silent);
    let doctor = Admin::of(cluster.node(third)?);
    doctor
        .until_prints("doctor", "lineage is not sent: https://")
        .await?;
    while down_since.elapsed() < outage {
        sleep_for(Duration::from_secs(15)).await;
        ids.extend(run_writes(&stub, &api, plain_writes(20)).await?);
    }
    until_metric(&api, UNSENT, ids.len() + 1).await?;

    let _process = receiver.start(API_KEY)?;
    let runs = receiver.runs(&api).await?;
    let unwanted = std::mem::replace(&mut ids[0], batch);
    check_complete(&runs, &ids)?;
    until_metric(&api, REJECTED, 1).await?;
    until_metric(&api, DROPPED, 0).await?;
    doctor
        .until_prints("doctor", "0 were dropped and 1 rejected")
        .await?;
    let log = cluster.node(new_leader)?.log()?;
    ensure!(
        log.lines()
            .any(|it| it.contains("rejected") && it.contains(&unwanted))
    );
    ensure!(!log.contains(API_KEY));
    check_contents(&runs, &ids)
}

/// `ids` begins with the batch, and the statements that have succeeded, failed and were cancelled.
fn check_contents(runs: &Runs, ids: &[String]) -> Result<()> {
    let end = |n: usize| runs[&ids[n]].iter().find(|it| it["eventType"] != "START");
    let [Some(batch), Some(succeeded), Some(failed), Some(cancelled)] = [0, 1, 2, 3].map(end)
    else {
        anyhow::bail!("an end is missing");
    };
    let outcomes = [batch, succeeded, failed, cancelled].map(|it| &it["eventType"]);
    assert_eq!(outcomes, ["COMPLETE", "COMPLETE", "FAIL", "ABORT"]);
    assert_eq!(batch["job"]["name"], "anonymous:batch:load.py");
    assert_eq!(
        batch["outputs"],
        json!([{"namespace": "prod", "name": "lake.db.t"}])
    );
    let table = |name| json!([{"namespace": "hive://metastore:9083", "name": name}]);
    assert_eq!(succeeded["inputs"], table("sales.orders"));
    let mut outputs = succeeded["outputs"].clone();
    let facets = outputs[0]
        .as_object_mut()
        .and_then(|it| it.remove("facets"))
        .unwrap_or_default();
    assert_eq!(outputs, table("sales.2026 sums"));
    assert_eq!(
        facets["lifecycleStateChange"]["previousIdentifier"],
        table("sales.draft")[0]
    );
    assert_eq!(succeeded["job"]["namespace"], "prod");
    let (facets, text) = (
        &succeeded["run"]["facets"],
        &succeeded["job"]["facets"]["sql"]["query"],
    );
    assert_eq!(facets["libra_run"]["user"], "ann");
    assert_eq!(facets["parent"]["run"]["runId"], PARENT_ID);
    assert_eq!(
        facets["parent"]["job"]["name"],
        "daily_sales.load_all_orders"
    );
    ensure!(text.to_string().contains("SELECT"), "{text}");
    assert_eq!(
        failed["run"]["facets"]["errorMessage"]["message"],
        "DIVIDE_BY_ZERO"
    );
    // A value of the statement, the stub's message of the error, and the bytes that were read.
    let all = json!(runs).to_string();
    for hidden in ["carol", "asked for", "987654321"] {
        ensure!(!all.contains(hidden), "an event has `{hidden}`");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lineage_events_survive_a_leader_change_during_a_receiver_outage() -> Result<()> {
    no_run_is_lost(Duration::ZERO).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_lineage_events_survive_a_five_minute_receiver_outage() -> Result<()> {
    no_run_is_lost(Duration::from_secs(300)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_unsent_lineage_events_are_dropped_beyond_the_history_limit() -> Result<()> {
    let (stub, receiver) = (stub_with_tables().await?, Receiver::new().await?);
    let mut with_other_key = receiver.start("another key")?;
    let nodes = three_nodes(&stub)
        .nodes(1)
        .set("libra.history.statements", 1);
    let mut cluster = receiver.start_nodes(nodes).await?;
    let api = cluster.api(1)?.clone();
    let ids = run_writes(&stub, &api, plain_writes(8)).await?;
    until_metric(&api, UNSENT, 8).await?;
    let doctor = Admin::of(cluster.node(1)?);
    doctor.until_prints("doctor", "answers 401").await?;
    until_retired(&api, &ids[7]).await?;
    // The first start trims the history, but the sender may read it before. The second one empties the sender's memory.
    for _ in 0..2 {
        cluster.kill9(1)?;
        cluster.restart(1).await?;
        until("the history to be trimmed", TIME_LIMIT, || async {
            Ok(!until_retired(&api, &ids[4]).await?)
        })
        .await?;
    }
    until_metric(&api, DROPPED, 5).await?;
    with_other_key.kill().await?;
    let _process = receiver.start(API_KEY)?;
    check_complete(&receiver.runs(&api).await?, &ids[5..])?;
    doctor
        .until_prints("doctor", "5 were dropped and 0 rejected")
        .await
}
