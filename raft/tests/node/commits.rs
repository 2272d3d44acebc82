//! Group commit.

use libra_raft::Handle;

use crate::support::{put_pool, start_new};

/// Proposes `total` commands from several tasks.
async fn propose_from(handle: &Handle, proposers: u64, total: u64) {
    let mut tasks = tokio::task::JoinSet::new();
    for proposer in 0..proposers {
        let handle = handle.clone();
        tasks.spawn(async move {
            for number in (proposer..total).step_by(usize::try_from(proposers).unwrap()) {
                // Few different names, so that the registry stays small.
                handle.propose(put_pool(number % 100)).await.unwrap();
            }
        });
    }
    while let Some(task) = tasks.join_next().await {
        task.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_proposals_share_one_disk_sync() {
    const TOTAL: u64 = 6400;
    let (_dir, node, handle) = start_new(|_| {}).await;
    handle.read_index().await.unwrap();

    let before = handle.status().syncs;
    propose_from(&handle, 64, TOTAL).await;
    let syncs = handle.status().syncs - before;
    assert!(syncs < TOTAL / 2, "{syncs} syncs for {TOTAL} proposals");
    node.shutdown().await.unwrap();
}
