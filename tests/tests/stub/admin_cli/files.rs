//! Backup into a file, and restore from it.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{CommandOutput, Libra, Submit, create_token};
use libra_tests::scene::{TIME_LIMIT, stub, succeeded};
use reqwest::Method;
use serde_json::{Value, json};

use super::run_admin_at;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_whole_and_comes_back_in_a_fresh_cluster() -> Result<()> {
    let stub = stub().await?;
    let old = Libra::on(stub.connection_string()).start().await?;
    let at_old = format!("127.0.0.1:{}", old.grpc());
    succeeded(
        &old.api
            .run("default", &Submit::sql("SELECT 1"), TIME_LIMIT)
            .await?,
    )?;
    run_admin_at(&at_old, "pools set kept --weight 7")
        .await?
        .expect(0)?;

    let folder = tempfile::tempdir()?;
    let file = folder.path().join("libra.backup").display().to_string();
    let made = run_admin_at(&at_old, &format!("backup {file} -o json"))
        .await?
        .json()?;
    assert_eq!(made["statements"], 1);
    assert_eq!(made["pools"], 5);
    assert_eq!(made["bytes"], std::fs::metadata(&file)?.len());

    let again = run_admin_at(&at_old, &format!("backup {file}"))
        .await?
        .expect(1)?;
    ensure!(again.err.contains("already exists"), "{}", again.err);
    ensure!(again.err.contains("--force"), "{}", again.err);
    run_admin_at(&at_old, &format!("backup {file} --force"))
        .await?
        .expect(0)?;
    let entries = std::fs::read_dir(folder.path())?.count();
    assert_eq!(entries, 1, "nothing is left beside it");

    let not_fresh = run_admin_at(&at_old, &format!("restore {file} --yes"))
        .await?
        .expect(1)?;
    ensure!(
        not_fresh.err.contains("restore into a new cluster"),
        "{}",
        not_fresh.err
    );
    let new = Libra::on(stub.connection_string()).start().await?;
    let at_new = format!("127.0.0.1:{}", new.grpc());
    let dry = run_admin_at(&at_new, &format!("restore {file} --dry-run -o json"))
        .await?
        .json()?;
    assert_eq!(
        (&dry["dryRun"], &dry["statements"]),
        (&true.into(), &1.into())
    );
    let before = run_admin_at(&at_new, "pools list").await?.expect(0)?;
    ensure!(
        !before.out.contains("kept"),
        "a dry run changed it: {}",
        before.out
    );
    let unasked = run_admin_at(&at_new, &format!("restore {file}"))
        .await?
        .expect(2)?;
    ensure!(unasked.err.contains("add --yes"), "{}", unasked.err);
    let done = run_admin_at(&at_new, &format!("restore {file} --yes -o json"))
        .await?
        .json()?;
    ensure!(done["index"].is_u64(), "{done}");
    let kept = run_admin_at(&at_new, "pools list -o json").await?.json()?;
    let pools = kept["pools"].as_array().cloned().unwrap_or_default();
    ensure!(
        pools
            .iter()
            .any(|pool| pool["name"] == "kept" && pool["weight"] == 7),
        "{kept}"
    );
    let shown = run_admin_at(&at_new, "statements show job-1 -o json")
        .await?
        .json()?;
    assert_eq!(shown["state"], "succeeded");

    let mut bytes = std::fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes)?;
    let damaged = run_admin_at(&at_new, &format!("restore {file} --yes"))
        .await?
        .expect(1)?;
    ensure!(damaged.err.contains("is damaged"), "{}", damaged.err);
    Ok(())
}

/// Starts a new cluster whose users log in.
async fn start_guarded(spark: &str, bootstrap_token: &str) -> Result<Libra> {
    let node = Libra::on(spark)
        .set("libra.security.authentication", "token")
        .set("libra.bootstrap-token", bootstrap_token)
        .start()
        .await?;
    // This waits until the bootstrap token counts.
    create_token(&node, bootstrap_token, "newcomer", None).await?;
    Ok(node)
}

async fn run_admin_as(
    node: &Libra,
    token: &str,
    folder: &Path,
    line: &str,
) -> Result<CommandOutput> {
    let file = folder.join("token");
    std::fs::write(&file, token)?;
    let line = format!("--token-file {} {line}", file.display());
    run_admin_at(&format!("127.0.0.1:{}", node.grpc()), &line).await
}

/// The user and the groups of a token. `None` if the token is refused.
async fn who_is(node: &Libra, token: &str) -> Result<Option<(Value, Value)>> {
    let request = node.api.request(Method::GET, "me").bearer_auth(token);
    let reply = node.api.send(request).await?;
    if reply.status == 401 {
        return Ok(None);
    }
    let me: Value = reply.json(&[200])?;
    Ok(Some((me["user"].clone(), me["groups"].clone())))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_takes_the_same_tokens_unless_they_are_left_out() -> Result<()> {
    const OLD: &str = "the-bootstrap-token-of-the-old-cluster";
    const NEW: &str = "the-bootstrap-token-of-the-new-cluster";
    let stub = stub().await?;
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let old = start_guarded(stub.connection_string(), OLD).await?;
    let bob = create_token(&old, OLD, "bob --group analysts", None).await?;
    let revoked = create_token(&old, OLD, "eve", None).await?;
    let root = create_token(&old, OLD, "root --role admin", None).await?;
    let id = revoked.split('_').nth(1).context("a token without an id")?;
    let revoke = format!("tokens revoke {id} --yes");
    run_admin_as(&old, &root, folder, &revoke)
        .await?
        .expect(0)?;
    let (whole, bare) = (folder.join("whole"), folder.join("bare"));
    let (whole, bare) = (whole.display(), bare.display());
    for (arguments, tokens) in [
        (format!("{whole}"), 5),
        (format!("{bare} --without-tokens"), 0),
    ] {
        let line = format!("backup {arguments} -o json");
        let made = run_admin_as(&old, &root, folder, &line).await?.json()?;
        assert_eq!(made["tokens"], tokens);
    }
    let secret = bob.rsplit('_').next().context("a token without a secret")?;
    let bytes = std::fs::read(folder.join("whole"))?;
    ensure!(!String::from_utf8_lossy(&bytes).contains(secret));

    for arguments in [format!("{bare}"), format!("{whole} --without-tokens")] {
        let new = start_guarded(stub.connection_string(), NEW).await?;
        let line = format!("restore {arguments} --yes");
        let said = run_admin_as(&new, NEW, folder, &line).await?.expect(0)?.out;
        ensure!(said.contains("No tokens were restored"), "{said}");
        assert_eq!(who_is(&new, &bob).await?, None);
    }

    let new = start_guarded(stub.connection_string(), NEW).await?;
    let line = format!("restore {whole} --yes");
    let said = run_admin_as(&new, NEW, folder, &line).await?.expect(0)?.out;
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(said.contains("5 tokens"), "{said}");
    ensure!(said.contains("this command is no longer valid"), "{said}");
    let expected = (json!("bob"), json!(["analysts"]));
    assert_eq!(who_is(&new, &bob).await?, Some(expected));
    for refused in [revoked.as_str(), OLD, NEW] {
        assert_eq!(who_is(&new, refused).await?, None, "{refused}");
    }
    run_admin_as(&new, &root, folder, "tokens list")
        .await?
        .expect(0)?;
    Ok(())
}
