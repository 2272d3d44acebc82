//! The files in a node's data directory, and their backup while the node is stopped.

use std::error::Error;
use std::fs::File;
use std::io;
use std::path::Path;

use libra_proto::admin::{BackupDone, BackupRequest};
use libra_raft::StartError;
use libra_raft::store::StoppedNode;
use libra_service::{BackupError, back_up_stopped_node};
use libra_storage::history::History;
use tokio::runtime::Handle;

/// The directory of the registry.
pub(crate) const RAFT: &str = "raft";
/// The file of the query history.
pub(crate) const HISTORY: &str = "history.sqlite";

/// See [`libra_cli::BackUpDirectory`].
pub(crate) fn back_up(
    data_dir: &Path,
    scratch: &Path,
    request: BackupRequest,
    file: &File,
) -> Result<BackupDone, Box<dyn Error + Send + Sync>> {
    let raft = data_dir.join(RAFT);
    if !raft.try_exists()? {
        return Err(format!(
            "it has no directory `{RAFT}`; allowed: the libra.node.data-dir of a coordinator"
        )
        .into());
    }
    let node = match StoppedNode::read(&raft, scratch) {
        Err(StartError::InUse { holder, .. }) => {
            return Err(format!(
                "it is in use by {holder}; stop that coordinator, or leave out --data-dir"
            )
            .into());
        }
        read => read?,
    };
    if node.registry.settings().is_none() {
        return Err("its node has never received the state of a cluster".into());
    }
    // SQLite writes to the files that it opens. After a crash, the newest statements are only in its write-ahead log.
    for name in [HISTORY, &format!("{HISTORY}-wal")] {
        let original = data_dir.join(name);
        if original.try_exists()? {
            io::copy(
                &mut File::open(original)?,
                &mut File::create(scratch.join(name))?,
            )?;
        }
    }
    let history = Handle::current().block_on(History::open_intact(scratch.join(HISTORY)));
    let written = history
        .map_err(BackupError::History)
        .and_then(|history| back_up_stopped_node(&node, &history, request, file));
    written.map_err(|error| match error {
        BackupError::History(error) => {
            let cause = error.source().unwrap_or(&error);
            format!("{HISTORY} cannot be read: {cause}; for a backup without the query history, move that file aside").into()
        }
        BackupError::Output(_) => error.into(),
    })
}
