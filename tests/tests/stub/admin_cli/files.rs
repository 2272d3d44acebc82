//! Backup into a file, and restore from it.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Libra, Submit, create_token};
use libra_tests::scene::stub;
use serde_json::json;

use crate::support::{Admin, Client, one_node, run_ok};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_requires_an_intact_backup_and_a_new_cluster() -> Result<()> {
    let (spark, old) = one_node(&[]).await?;
    run_ok(&old.api, "default", &Submit::sql("SELECT 1")).await?;
    let (admin, directory) = (Admin::of(&old), tempfile::tempdir()?);
    let file = directory.path().join("libra.backup").display().to_string();
    admin.script("$ pools set kept --weight 7").await?;
    let made = admin.json(&format!("backup {file}")).await?;
    assert_eq!(
        [&made["statements"], &made["pools"], &made["bytes"]],
        [1, 5, std::fs::metadata(&file)?.len()]
    );
    admin
        .script(&format!(
            "$ backup {file}
               exit 1
               already exists
               --force
             $ backup {file} --force
             $ restore {file} --yes
               exit 1
               restore into a new cluster"
        ))
        .await?;
    assert_eq!(
        std::fs::read_dir(&directory)?.count(),
        1,
        "nothing is left beside it"
    );

    let new = Libra::on(&spark.connection_string()).start().await?;
    let admin = Admin::of(&new);
    admin
        .script(&format!(
            r#"$ restore {file} --dry-run -o json
                 "dryRun": true
                 "statements": 1
               $ pools list
                 ! kept
               $ restore {file}
                 exit 2
                 add --yes
               $ restore {file} --yes -o json
                 "index":
               $ pools list -o json
                 "name": "kept"
                 "weight": 7
               $ statements show job-1 -o json
                 "state": "succeeded""#
        ))
        .await?;

    let mut bytes = std::fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes)?;
    admin
        .script(&format!(
            "$ restore {file} --yes
               exit 1
               is damaged"
        ))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_accepts_old_tokens_unless_they_are_excluded() -> Result<()> {
    const OLD: &str = "the-bootstrap-token-of-the-old-cluster";
    const NEW: &str = "the-bootstrap-token-of-the-new-cluster";
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let start = async |bootstrap_token: &str| {
        let node = Libra::on(stub.connection_string())
            .set("libra.security.authentication", "token")
            .set("libra.bootstrap-token", bootstrap_token)
            .start()
            .await?;
        // This waits until the bootstrap token counts.
        create_token(&node, bootstrap_token, "newcomer", None).await?;
        anyhow::Ok(node)
    };
    let old = start(OLD).await?;
    let bob = create_token(&old, OLD, "bob --group analysts", None).await?;
    let revoked = create_token(&old, OLD, "eve", None).await?;
    let root = create_token(&old, OLD, "root --role admin", None).await?;
    let id = revoked.split('_').nth(1).context("a token without an id")?;
    let [whole, bare] = ["whole", "bare"].map(|it| directory.path().join(it).display().to_string());
    Admin::with_token(&old, &root)
        .script(&format!(
            r#"$ tokens revoke {id} --yes
               $ backup {whole} -o json
                 "tokens": 5
               $ backup {bare} --without-tokens -o json
                 "tokens": 0"#
        ))
        .await?;
    let secret = bob.rsplit('_').next().context("a token without a secret")?;
    let bytes = std::fs::read(&whole)?;
    ensure!(!String::from_utf8_lossy(&bytes).contains(secret));

    for arguments in [bare, format!("{whole} --without-tokens")] {
        let new = start(NEW).await?;
        Admin::with_token(&new, NEW)
            .script(&format!(
                "$ restore {arguments} --yes
                   No tokens were restored"
            ))
            .await?;
        assert_eq!(
            Client::with_token(&new.api, &bob).status("GET me").await?,
            401
        );
    }

    let new = start(NEW).await?;
    Admin::with_token(&new, NEW)
        .script(&format!(
            "$ restore {whole} --yes
               5 tokens
               that you used is no longer valid"
        ))
        .await?;
    let me = Client::with_token(&new.api, &bob).get("me").await?;
    assert_eq!(
        json!([me["user"], me["groups"]]),
        json!(["bob", ["analysts"]])
    );
    for refused in [revoked.as_str(), OLD, NEW] {
        assert_eq!(
            Client::with_token(&new.api, refused)
                .status("GET me")
                .await?,
            401
        );
    }
    Admin::with_token(&new, &root).script("$ tokens list").await
}
