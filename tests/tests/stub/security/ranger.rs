//! The download from Ranger, against the stand-in `ranger.py`.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Certificates, Cluster, ClusterBuilder, free_port, until};
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::process::StubProcess;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::policies::{
    ask, change_leader, filter, metrics, privileges_of_next_statement, restored,
    stub_with_authorization, submit, table_page,
};
use super::{BOOTSTRAP, guarded_cluster, token};
use crate::support::{Admin, Client, assert_contains};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stub/security/ranger.py");
const PASSWORD: &str = "secret-of-ranger";

/// It is down at first.
struct Ranger {
    port: u16,
    certificates: Certificates,
    directory: TempDir,
}

impl Ranger {
    async fn new() -> Result<Self> {
        Ok(Self {
            port: free_port()?,
            certificates: Certificates::new(&[]).await?,
            directory: TempDir::new()?,
        })
    }

    fn start(&self) -> Result<Child> {
        let python = std::env::var("LIBRA_TEST_PYTHON").context("LIBRA_TEST_PYTHON is not set")?;
        let mut command = Command::new(python);
        command.arg(SCRIPT).arg(self.port.to_string());
        command.args(["node-1", "node-1-key"].map(|it| self.certificates.file(it)));
        Ok(command
            .arg(self.directory.path())
            .kill_on_drop(true)
            .spawn()?)
    }

    /// Starts a cluster in which these nodes have Ranger.
    async fn start_nodes(&self, nodes: ClusterBuilder, configured: &[u64]) -> Result<Cluster> {
        let mut cluster = nodes.prepare().await?;
        for id in configured {
            self.configure(&mut cluster, *id)?;
        }
        cluster.start_all()?;
        cluster.wait_ready().await?;
        Ok(cluster)
    }

    fn configure(&self, cluster: &mut Cluster, id: u64) -> Result<()> {
        let node = cluster.node_mut(id)?;
        node.set_env("SSL_CERT_FILE", self.certificates.file("node-ca").to_str());
        let url = format!("https://127.0.0.1:{}/", self.port);
        for (key, value) in [
            ("URL", &*url),
            ("SERVICE", "hive"),
            ("USER", "libra"),
            ("PASSWORD", PASSWORD),
            ("POLL_SECONDS", "1"),
        ] {
            node.set_env(&format!("LIBRA_RANGER_{key}"), Some(value));
        }
        Ok(())
    }

    /// Replaces a response in one step, and returns its text.
    fn put(&self, name: &str, response: impl ToString) -> Result<String> {
        let (next, text) = (self.directory.path().join("next"), response.to_string());
        fs::write(&next, &text)?;
        fs::rename(next, self.directory.path().join(name))?;
        Ok(text)
    }

    fn count(&self, request: &str) -> Result<usize> {
        let requests = fs::read_to_string(self.directory.path().join("requests"))?;
        Ok(requests.lines().filter(|it| *it == request).count())
    }
}

fn policies(version: u64) -> Value {
    json!({"serviceName": "hive", "policyVersion": version, "serviceDef": {"name": "hive"}, "policies": [{"id": version}]})
}

async fn until_pushed(stub: &StubProcess, part: &str, text: &str) -> Result<Value> {
    until(text, TIME_LIMIT, || async {
        Ok(stub.pushed_state().await?["privileges"]["ranger"][part] == text)
    })
    .await?;
    stub.pushed_state().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn access_is_denied_until_ranger_policies_are_downloaded() -> Result<()> {
    let (stub, ranger) = (stub_with_authorization().await?, Ranger::new().await?);
    let cluster = ranger
        .start_nodes(guarded_cluster(&stub).nodes(1), &[1])
        .await?;
    let (node, api) = (cluster.node(1)?, cluster.api(1)?);
    let (admin, root) = (
        Admin::with_token(node, BOOTSTRAP),
        Client::with_token(api, BOOTSTRAP),
    );
    let privileges = privileges_of_next_statement(&stub, &root).await?;
    assert_eq!(
        (&privileges["mode"], &privileges["ranger"]),
        (&json!("ON"), &json!({"service": "hive"}))
    );
    assert_contains(&metrics(&root).await?, &["libra_ranger_copy_missing 1"]);
    admin
        .until_prints(
            "doctor",
            "denies all access to tables. The last poll has failed",
        )
        .await?;

    let first = ranger.put("policies", policies(1))?;
    let _running = ranger.start()?;
    submit(&root, "hang").await?;
    token(node, "bob").await?;
    admin
        .script(
            "$ privileges grant SELECT hr.pay --to bob
               exit 1
               Ranger decides
             $ privileges grant PYTHON --to bob
             $ privileges grant CODE --to bob",
        )
        .await?;
    assert_contains(
        &ask(&stub, "1", "CREATE", filter()).await?["error"].to_string(),
        &["Ranger"],
    );
    let why = root
        .get("privileges/reasons?user=bob&object=spark_catalog.hr.pay&privilege=SELECT")
        .await?;
    ensure!(
        why["allowed"].is_null() && why["warnings"].to_string().contains("Ranger"),
        "{why}"
    );
    assert_eq!(
        root.get("privileges/reasons?user=bob&privilege=CODE")
            .await?["allowed"],
        true
    );
    assert_contains(&table_page(&root).await?, &["Ranger decides"]);
    let pushed = until_pushed(&stub, "policies", &first).await?;
    ensure!(
        pushed["privileges"]["ranger"].get("tags").is_none(),
        "{pushed}"
    );

    // New policies must not count without their roles.
    ranger.put("roles", "<html>Login</html>")?;
    admin
        .until_prints(
            "doctor",
            "still enforced. The last poll has failed: roles: the response is no JSON",
        )
        .await?;
    let mut tagged = policies(2);
    tagged["tagPolicies"] = json!({"policies": []});
    let (tags, second) = (
        ranger.put("tags", json!({"tagVersion": 5}))?,
        ranger.put("policies", tagged)?,
    );
    let polls = ranger.count("roles -1")?;
    until("two more polls", TIME_LIMIT, || async {
        Ok(ranger.count("roles -1")? > polls + 1)
    })
    .await?;
    assert_eq!(
        privileges_of_next_statement(&stub, &root).await?["ranger"],
        pushed["privileges"]["ranger"]
    );
    let roles = ranger.put("roles", json!({"roleVersion": 3, "rangerRoles": []}))?;
    let pushed = until_pushed(&stub, "policies", &second).await?;
    assert_eq!(
        pushed["privileges"]["ranger"],
        json!({"service": "hive", "policies": second, "roles": roles, "tags": tags})
    );
    assert_contains(&metrics(&root).await?, &["libra_ranger_copy_missing 0"]);
    let doctor = admin.text("doctor").await?;
    ensure!(
        !doctor.contains("has failed") && !node.log()?.contains(PASSWORD),
        "{doctor}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_ranger_policies_survive_a_leader_change() -> Result<()> {
    let (stub, ranger) = (stub_with_authorization().await?, Ranger::new().await?);
    let mut text = ranger.put("policies", policies(0))?;
    let mut running = ranger.start()?;
    let cluster = ranger.start_nodes(guarded_cluster(&stub), &[2]).await?;
    let root = Client::with_token(cluster.api(1)?, BOOTSTRAP);
    submit(&root, "hang").await?;
    for version in 1..=3 {
        change_leader(&cluster).await?;
        text = ranger.put("policies", policies(version))?;
        until_pushed(&stub, "policies", &text).await?;
    }
    let admin = Admin::with_token(cluster.node(3)?, BOOTSTRAP);
    assert_contains(
        &admin.text("doctor").await?,
        &["different or missing on these nodes: 1 and 3"],
    );

    let revision = stub.pushed_state().await?["revision"].take();
    until("polls without news", TIME_LIMIT, || async {
        Ok(ranger.count("policies 3")? > 3)
    })
    .await?;
    assert_eq!(stub.pushed_state().await?["revision"], revision);

    running.kill().await?;
    change_leader(&cluster).await?;
    admin
        .until_prints("doctor", "still enforced. The last poll has failed")
        .await?;
    for api in cluster.apis() {
        let privileges =
            privileges_of_next_statement(&stub, &Client::with_token(&api, BOOTSTRAP)).await?;
        assert_eq!(
            (&privileges["mode"], &privileges["ranger"]["policies"]),
            (&json!("ON"), &json!(text))
        );
    }
    let new = restored(
        cluster,
        ranger.start_nodes(guarded_cluster(&stub).nodes(1), &[1]),
    )
    .await?;
    let privileges =
        privileges_of_next_statement(&stub, &Client::with_token(new.api(1)?, BOOTSTRAP)).await?;
    assert_eq!(privileges["ranger"]["policies"], text);
    Ok(())
}
