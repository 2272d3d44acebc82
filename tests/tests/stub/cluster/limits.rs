//! Limits: statements of the maximum length run, and a deleted session makes room for another at once.

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Submit};

use super::{assert_succeeded, sql, stub, three_nodes, until_running};
use crate::support::{Client, run_with_key};

/// Default of `libra.limits.code-bytes`.
const MAX_CODE_BYTES: usize = 4 << 20;

/// A statement of this length, padded with `filler`.
fn statement_of_length(bytes: usize, filler: char) -> Submit {
    let mut code = String::from("/* stub: rows=1 */ SELECT ");
    let fillers = (bytes - code.len()) / filler.len_utf8();
    code.extend(std::iter::repeat_n(filler, fillers));
    code.extend(std::iter::repeat_n(' ', bytes - code.len()));
    Submit::sql(code)
}

/// Runs a statement of the maximum length for each filler, each at another node. The first is a follower.
async fn check_code_limit(cluster: &Cluster, fillers: &[char]) -> Result<()> {
    let leader = cluster.leader().await?;
    let nodes = cluster.others(leader).into_iter().chain([leader]);
    for (id, &filler) in nodes.zip(fillers) {
        let submit = statement_of_length(MAX_CODE_BYTES, filler);
        let key = format!("at-node-{id}");
        let statement = run_with_key(cluster.api(id)?, "default", &key, &submit).await?;
        assert_succeeded(&statement);
        let other = cluster.others(id)[0];
        let seen = cluster.api(other)?.statement(&statement.job_id).await?;
        ensure!(seen.code == submit.code, "node {other} has another text");
        let too_long = statement_of_length(MAX_CODE_BYTES + 1, filler);
        let refused = cluster.api(id)?.try_submit("default", &too_long, 0).await?;
        ensure!(refused.problem(413)?.code == "code-too-large");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_accepts_a_statement_of_the_maximum_length() -> Result<()> {
    let stub = stub().await?;
    // Quotes double the length in JSON, because they are escaped.
    check_code_limit(&three_nodes(&stub).start().await?, &['"']).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_statements_of_the_maximum_length_reach_every_node() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).start().await?;
    check_code_limit(&cluster, &['x', '\u{e9}', '"']).await?;

    // A node that has missed log entries gets several of these long statements in one message.
    let leader = cluster.leader().await?;
    let missing = cluster.others(leader)[0];
    cluster.kill9(missing)?;
    for key in ["first-missed", "second-missed"] {
        let submit = statement_of_length(MAX_CODE_BYTES, 'x');
        assert_succeeded(&run_with_key(cluster.api(leader)?, "default", key, &submit).await?);
    }
    cluster.restart(missing).await?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_session_frees_capacity_on_every_node_immediately() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(1).start().await?;
    let mut held = String::from("first");
    let running = cluster.api(1)?.submit(&held, &sql("hang")).await?;
    until_running(&stub, &running).await?;
    for deletes in cluster.ids() {
        for submits in cluster.ids() {
            Client::new(cluster.api(deletes)?)
                .answers(&format!("DELETE sessions/{held}"), 204, "")
                .await?;
            held = format!("by-{submits}-after-{deletes}");
            let running = cluster.api(submits)?.submit(&held, &sql("hang")).await?;
            until_running(&stub, &running).await?;
        }
    }
    Ok(())
}
