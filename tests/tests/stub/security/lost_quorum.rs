//! With logins, an operator can diagnose a cluster that has lost its majority, and recover as `lost-quorum.md` says.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, Cluster, Reply, until};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use reqwest::Method;
use serde_json::json;

use super::{BOOTSTRAP, Credentials, status};

const ALERTS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/prometheus/alerts.yml"
);
const SECRET_SQL: &str = "SELECT 'only with a quorum'";
const LOCAL_CHECK: &str = "own copy of the registry";

async fn get(api: &Api, token: Option<String>, path: &str, accept: &str) -> Result<Reply> {
    let request = api.request(Method::GET, path).header("accept", accept);
    api.send(request.bearer_auth(token.unwrap_or_default()))
        .await
}

async fn scrape(api: &Api, credentials: &Credentials) -> Result<String> {
    let reply = get(
        api,
        credentials.token("prometheus"),
        "/actuator/prometheus",
        "text/plain",
    )
    .await?;
    Ok(reply.expect(&[200])?.text())
}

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
async fn doctor_names_two_dead_nodes_and_the_alert_fires_in_promtool() -> Result<()> {
    let stub = stub().await?;
    let nodes = three_nodes(&stub).set("libra.security.authentication", "token");
    let mut cluster = nodes
        .set("libra.bootstrap-token", BOOTSTRAP)
        .start()
        .await?;
    let credentials = Credentials::new()?;
    credentials.keep("admin", BOOTSTRAP)?;
    let first = cluster.node(1)?.grpc();
    credentials
        .create("prometheus", first, " --role viewer")
        .await?;
    credentials.create("bob", first, "").await?;
    credentials
        .create("revoked", first, " --role viewer")
        .await?;
    let revoked = credentials.token("revoked").context("no token")?;
    let revoke = format!(
        "tokens revoke {} --yes",
        revoked.split('_').nth(1).context("no id")?
    );
    let backup = format!("backup {}", credentials.file("backup").display());
    for line in [&revoke, &backup] {
        credentials.admin("admin", first, line).await?.expect(0)?;
    }
    let seen = credentials
        .admin("admin", first, "status -o json")
        .await?
        .json()?;
    // A surviving leader is the harder case: it must notice that it has lost its followers.
    let survivor = seen["leader"].as_u64().context("no leader")?;
    let (api, grpc) = (
        cluster.api(survivor)?.clone(),
        cluster.node(survivor)?.grpc(),
    );
    let submit = format!(
        "POST /api/v1/sessions/default/statements {}",
        json!({"code": SECRET_SQL})
    );
    ensure!(status(&api, Some(BOOTSTRAP), &submit).await? < 300);
    check_no_leader_alert(&scrape(&api, &credentials).await?, false)?;

    let dead = cluster.others(survivor);
    dead.iter().try_for_each(|id| cluster.kill9(*id))?;
    until("the node to have no leader", TIME_LIMIT, || async {
        Ok(scrape(&api, &credentials).await?.contains(LOCAL_CHECK))
    })
    .await?;
    check_no_leader_alert(&scrape(&api, &credentials).await?, true)?;
    let missing = format!("missing: node {} and {}", dead[0], dead[1]);
    let doctor = credentials
        .admin("prometheus", grpc, "doctor")
        .await?
        .expect(1)?
        .out;
    for words in [&missing, "lost-quorum.md", LOCAL_CHECK] {
        ensure!(doctor.contains(words), "{words}: {doctor}");
    }
    let shown = credentials
        .admin("admin", grpc, "status")
        .await?
        .expect(0)?
        .out;
    ensure!(shown.contains(LOCAL_CHECK), "{shown}");
    for line in ["nodes list", "nodes show"] {
        credentials.admin("admin", grpc, line).await?.expect(0)?;
    }
    let health = get(
        &api,
        credentials.token("prometheus"),
        "/actuator/health",
        "application/json",
    )
    .await?;
    ensure!(health.text().contains(LOCAL_CHECK), "{}", health.text());
    until("the console to name the nodes", TIME_LIMIT, || async {
        let page = get(&api, credentials.token("admin"), "/statements", "text/html").await?;
        let text = page.expect(&[503])?.text();
        ensure!(!text.contains("only with a quorum"), "{text}");
        Ok(text.contains(&missing))
    })
    .await?;
    check_only_diagnosis_is_open(&api, grpc, &credentials).await?;
    restore_into_new_nodes(&mut cluster, &credentials).await
}

async fn check_only_diagnosis_is_open(
    api: &Api,
    grpc: u16,
    credentials: &Credentials,
) -> Result<()> {
    for (name, request, expected) in [
        ("bob", "GET /api/v1/cluster", 200),
        ("bob", "GET /actuator/prometheus", 403),
        ("revoked", "GET /actuator/prometheus", 503),
        ("revoked", "GET /api/v1/cluster", 503),
        ("none", "GET /actuator/prometheus", 401),
        ("admin", "GET /api/v1/statements?stale=true", 503),
        ("admin", "GET /api/v1/sessions?stale=true", 503),
    ] {
        let answered = status(api, credentials.token(name).as_deref(), request).await?;
        ensure!(answered == expected, "{name}: {request}: {answered}");
    }
    for name in ["bob", "revoked"] {
        let page = get(api, credentials.token(name), "/", "text/html")
            .await?
            .text();
        ensure!(!page.contains("missing: node"), "{name}: {page}");
    }
    for line in ["statements list", "tokens list", "locks list"] {
        credentials.admin("admin", grpc, line).await?.expect(3)?;
    }
    Ok(())
}

async fn restore_into_new_nodes(cluster: &mut Cluster, credentials: &Credentials) -> Result<()> {
    cluster
        .ids()
        .into_iter()
        .try_for_each(|id| cluster.wipe(id))?;
    cluster.start_all()?;
    cluster.wait_ready().await?;
    let restore = format!("restore {} --yes", credentials.file("backup").display());
    credentials
        .admin("admin", cluster.node(1)?.grpc(), &restore)
        .await?
        .expect(0)?;
    check_no_leader_alert(&scrape(cluster.api(1)?, credentials).await?, false)
}
