//! With logins, an operator can diagnose a cluster that has lost its majority, and recover as `disaster-recovery.md` says.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Libra, until};
use libra_tests::scene::{TIME_LIMIT, stub};
use serde_json::json;

use super::{BOOTSTRAP, guarded_cluster, id_of, token};
use crate::support::{Admin, Client, assert_contains};

const ALERTS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/prometheus/alerts.yml"
);
const SCRAPE: &str = "GET /actuator/prometheus";
const LOCAL_CHECK: &str = "own copy of the registry";

/// Lets Prometheus evaluate the shipped rules for a minute in which each scrape gives `metrics`.
fn check_no_leader_alert(metrics: &str, fires: bool) -> Result<()> {
    let samples = metrics.lines().filter(|it| it.starts_with("libra_"));
    let series = samples.filter_map(|line| {
        let (name, value) = line.rsplit_once(' ')?;
        let (name, labels) = name.split_once('{').unwrap_or((name, "}"));
        Some(json!({"series": format!("{name}{{job=\"libra\",instance=\"a\",{labels}"), "values": format!("{value}x4")}))
    });
    let firing = r#"count(ALERTS{alertname="LibraNoLeader",alertstate="firing"}) or vector(0)"#;
    let test = json!({"rule_files": [ALERTS], "evaluation_interval": "15s", "tests": [{
        "interval": "15s",
        "input_series": Vec::from_iter(series),
        "promql_expr_test": [{"expr": firing, "eval_time": "1m", "exp_samples": [{"labels": "{}", "value": u8::from(fires)}]}],
    }]});
    let file = tempfile::NamedTempFile::new()?;
    fs::write(&file, test.to_string())?;
    let promtool = Command::new("promtool")
        .args(["test", "rules"])
        .arg(file.path())
        .output();
    let output = promtool.context("promtool is not on the PATH; `tests/run stub` fetches it")?;
    ensure!(output.status.success(), "fires = {fires}: {output:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_reports_the_dead_nodes_after_the_quorum_is_lost() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let mut cluster = guarded_cluster(&stub).start().await?;
    let first = cluster.node(1)?;
    let viewer = token(first, "prometheus --role viewer").await?;
    let (bob, revoked) = (
        token(first, "bob").await?,
        token(first, "eve --role viewer").await?,
    );
    let (id, directory) = (id_of(&revoked), directory.path().display());
    let admin = Admin::with_token(first, BOOTSTRAP);
    admin
        .script(&format!(
            "$ tokens revoke {id} --yes
             $ backup {directory}/backup
               ! possibly behind"
        ))
        .await?;

    // A surviving leader is the harder case: it must notice that it has lost its followers.
    let survivor = admin.json("status").await?["leader"]
        .as_u64()
        .context("no leader")?;
    let root = Client::with_token(cluster.api(survivor)?, BOOTSTRAP);
    root.json(r#"POST sessions/default/statements {"code": "SELECT 'only with a quorum'"}"#)
        .await?;
    let prometheus = Client::with_token(cluster.api(survivor)?, &viewer);
    let scrape = async || anyhow::Ok(prometheus.send(SCRAPE).await?.expect(&[200])?.text());
    check_no_leader_alert(&scrape().await?, false)?;

    let leaver = token(first, "leaver").await?;
    admin.script("$ users disable leaver").await?;
    let dead = cluster.others(survivor);
    dead.iter().try_for_each(|id| cluster.kill9(*id))?;
    until("the node to have no leader", TIME_LIMIT, || async {
        Ok(scrape().await?.contains(LOCAL_CHECK))
    })
    .await?;
    check_no_leader_alert(&scrape().await?, true)?;
    let (node, missing) = (
        cluster.node(survivor)?,
        format!("missing: node {} and {}", dead[0], dead[1]),
    );
    Admin::with_token(node, &viewer)
        .script(&format!(
            "$ doctor
               exit 1
               {missing}
               disaster-recovery.md
               {LOCAL_CHECK}"
        ))
        .await?;
    assert_contains(
        &prometheus.send("GET /actuator/health").await?.text(),
        &[LOCAL_CHECK],
    );
    until("the console to name the nodes", TIME_LIMIT, || async {
        let page = root.send("GET /statements accept:text/html").await?;
        let text = page.expect(&[503])?.text();
        ensure!(!text.contains("only with a quorum"), "{text}");
        Ok(text.contains(&missing))
    })
    .await?;
    check_only_diagnosis_is_open(node, &bob, &revoked).await?;

    let data_dir = node.data_dir();
    let of_survivor = format!(
        "$ backup {directory}/newer --data-dir {}",
        data_dir.display()
    );
    let offline = Admin::at("127.0.0.1:1");
    offline
        .script(&format!(
            "{of_survivor}
               exit 1
               stop that coordinator
             $ backup {directory}/newer --data-dir {directory}
               exit 1
               libra.node.data-dir"
        ))
        .await?;
    cluster.kill9(survivor)?;
    // The kernel releases the lock only when the killed coordinator has ended.
    offline
        .until_script(&format!("{of_survivor}\n possibly behind"))
        .await?;
    fs::remove_file(data_dir.join("history.sqlite-wal"))?;
    fs::write(data_dir.join("history.sqlite"), [b'x'; 4096])?;
    offline
        .script(&format!(
            "{of_survivor} --force\n exit 1\n move that file aside"
        ))
        .await?;
    ensure!(
        fs::read_dir(directory.to_string())?.count() == 2,
        "temporary files are left"
    );

    for id in cluster.ids() {
        cluster.wipe(id)?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    Admin::with_token(cluster.node(survivor)?, BOOTSTRAP)
        .script(&format!(
            "$ restore {directory}/backup --dry-run
               ! possibly behind
             $ restore {directory}/newer --yes
               possibly behind
             $ statements list
               only with a quorum"
        ))
        .await?;
    Client::with_token(cluster.api(survivor)?, &leaver)
        .answers("GET sessions", 401, "disabled")
        .await?;
    check_no_leader_alert(&scrape().await?, false)
}

async fn check_only_diagnosis_is_open(node: &Libra, bob: &str, revoked: &str) -> Result<()> {
    let [bob, revoked, root] =
        [bob, revoked, BOOTSTRAP].map(|it| Client::with_token(&node.api, it));
    for (client, request, status) in [
        (&bob, "GET cluster", 200),
        (&bob, SCRAPE, 403),
        (&revoked, SCRAPE, 503),
        (&revoked, "GET cluster", 503),
        (&Client::new(&node.api), SCRAPE, 401),
        (&root, "GET statements?stale=true", 503),
        (&root, "GET sessions?stale=true", 503),
    ] {
        client.answers(request, status, "").await?;
    }
    for client in [bob, revoked] {
        let page = client.send("GET / accept:text/html").await?.text();
        ensure!(!page.contains("missing: node"), "{page}");
    }
    Admin::with_token(node, BOOTSTRAP)
        .script(&format!(
            "$ status
               {LOCAL_CHECK}
             $ nodes list
             $ nodes show
             $ statements list
               exit 3
             $ tokens list
               exit 3
             $ locks list
               exit 3"
        ))
        .await
}
