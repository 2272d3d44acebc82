//! The SQL editor of the web console, with a real Spark.

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{ADMIN_TOKEN, Cluster, Libra, SharedSpark, create_token};
use serde_json::json;

use super::{browse, browse_with_one_slot, browse_within, node_urls};

/// The accessibility check is slow, and runs four times for each state of the editor.
const ALL_FEATURES_TIMEOUT: Duration = Duration::from_secs(600);

#[tokio::test]
async fn real_a_download_reruns_its_query_only_if_the_result_was_cut() -> Result<()> {
    browse_with_one_slot("editor", "sql_runs_again_for_a_download_only_if_it_was_cut").await
}

#[tokio::test]
async fn real_autocompletion_works_while_all_slots_are_busy() -> Result<()> {
    browse_with_one_slot("editor", "names_are_completed_while_others_run").await
}

#[tokio::test]
async fn real_the_editor_shows_a_file_and_asks_about_it_before_it_loads_it() -> Result<()> {
    browse_with_one_slot("editor", "a_file_is_previewed_and_loaded").await
}

#[tokio::test]
async fn long_real_the_editor_is_accessible_in_both_themes() -> Result<()> {
    let spark = SharedSpark::find()?;
    let node = Libra::on(&spark.address).start().await?;
    let given = json!({ "nodes": [node.api.base()] });
    browse_within(ALL_FEATURES_TIMEOUT, "editor", "all_features", given).await
}

#[tokio::test]
async fn real_editor_tabs_are_private_to_their_user() -> Result<()> {
    let spark = SharedSpark::find()?;
    let node = Libra::on(&spark.address)
        .with_logins()
        .without_authorization()
        .start()
        .await?;
    let (ann, bob) = tokio::try_join!(
        create_token(&node, ADMIN_TOKEN, "ann", None),
        create_token(&node, ADMIN_TOKEN, "bob", None)
    )?;
    let given = json!({ "nodes": [node.api.base()], "tokens": { "ann": ann, "bob": bob } });
    browse("editor", "tabs_belong_to_one_user", given).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_the_editor_fails_over_when_its_node_dies() -> Result<()> {
    let spark = SharedSpark::find()?;
    let cluster = Cluster::on(&spark.address).start().await?;
    let node = cluster.node(1)?;
    let given =
        json!({ "nodes": node_urls(&cluster), "killed": node.api.base(), "group": node.pid() });
    browse("editor", "moves_when_its_node_dies", given).await
}
