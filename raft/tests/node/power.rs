//! Simulates power cuts, which lose all writes without a sync.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use libra_raft::store::backend::MemoryBackend;
use libra_raft::{FatalHook, Node, Options, StartError};

use crate::support::{options, pool_name, put_pool, read_pools, until};

const PROPOSERS: u64 = 16;
const ACKNOWLEDGED: usize = 300;

/// The state after a power cut during work.
struct Wreck {
    dir: tempfile::TempDir,
    log: MemoryBackend,
    acknowledged: BTreeSet<String>,
}

fn quiet(dir: &Path) -> Options {
    let mut options = options(dir);
    options.on_fatal = FatalHook::new(|_| {});
    options
}

/// Proposes commands from many tasks, and cuts the power after enough acknowledgements.
async fn wreck(memory: MemoryBackend) -> Wreck {
    let dir = tempfile::tempdir().unwrap();
    let memory = Arc::new(memory);
    let node = Node::start_on(quiet(dir.path()), Arc::clone(&memory) as _)
        .await
        .unwrap();
    let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
    let mut proposers = tokio::task::JoinSet::new();
    for proposer in 0..PROPOSERS {
        let (handle, acknowledged) = (node.handle(), Arc::clone(&acknowledged));
        proposers.spawn(async move {
            for number in (proposer..).step_by(usize::try_from(PROPOSERS).unwrap()) {
                if handle.propose(put_pool(number)).await.is_err() {
                    return;
                }
                acknowledged.lock().unwrap().insert(pool_name(number));
            }
        });
    }
    until("enough acknowledged", || {
        acknowledged.lock().unwrap().len() >= ACKNOWLEDGED
    })
    .await;
    // The acknowledgements must be read before the content. Otherwise a loss could stay unnoticed.
    let acknowledged = acknowledged.lock().unwrap().clone();
    let log = memory.after_power_cut();
    let left = tempfile::tempdir().unwrap();
    for name in ["version", "marker"] {
        fs::copy(dir.path().join(name), left.path().join(name)).unwrap();
    }
    proposers.shutdown().await;
    node.shutdown().await.unwrap();
    Wreck {
        dir: left,
        log,
        acknowledged,
    }
}

/// Starts a node after the power cut. Returns the number of lost acknowledged commands.
async fn missing_after(wreck: Wreck) -> Result<usize, StartError> {
    let node = Node::start_on(quiet(wreck.dir.path()), Arc::new(wreck.log)).await?;
    let kept = read_pools(&node.handle()).await;
    node.shutdown().await.unwrap();
    Ok(wreck.acknowledged.difference(&kept).count())
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_a_power_cut() {
    for _ in 0..5 {
        let wreck = wreck(MemoryBackend::default()).await;
        assert_eq!(missing_after(wreck).await.unwrap(), 0);
    }
}

/// Checks the test itself: without real syncs, the loss must be noticed. The marker has a vote that the log
/// lacks, so the start is refused.
#[tokio::test(flavor = "multi_thread")]
async fn data_loss_from_ignored_syncs_is_detected_at_startup() {
    let wreck = wreck(MemoryBackend::lying()).await;
    let error = missing_after(wreck).await.unwrap_err();
    assert!(matches!(error, StartError::Emptied { .. }), "{error}");
}
