//! The files of the registry's Raft group.
//!
//! A data directory has `lock`, `version`, `marker`, `reserve`, `log/` (sled) and `snapshots/`. All of them are
//! checked before the node answers any request.
//!
//! **Invariant:** only durable data is acknowledged, and a store that has lost acknowledged data does not open.

pub mod backend;
pub(crate) mod codec;
#[cfg(test)]
mod conformance;
pub(crate) mod flusher;
pub mod full_disk;
mod guards;
pub(crate) mod housekeeper;
pub(crate) mod log_index;
pub(crate) mod log_store;
pub(crate) mod marker;
mod open;
pub(crate) mod snapshot_dir;
pub(crate) mod snapshot_file;
pub(crate) mod space;
pub(crate) mod state_machine;
pub(crate) mod stats;
mod stopped;
mod sync_times;
pub(crate) mod version;

use std::fs::{self, File};
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread::JoinHandle;

use crate::error::FatalError;
use crate::options::FatalHook;
use crate::type_config::TypeConfig;

pub use crate::lock::DirLock;
pub(crate) use open::{Store, open, open_on};
pub use stopped::StoppedNode;
pub use sync_times::{NewestSyncs, SyncTimes};

/// openraft, with the types and the state machine of this crate.
pub(crate) type Raft = openraft::Raft<TypeConfig, state_machine::StateMachine>;

/// Syncs a directory, so that the names of new files in it are durable.
fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Replaces the content of a file atomically: after a crash, the file has either the old or the new content.
fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let fresh = path.with_extension("tmp");
    let mut file = File::create(&fresh)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// Starts a thread for work of the store. If the thread panics, the fatal hook is called, because other tasks wait for
/// the thread. Panics can happen: sled may panic instead of returning an error.
fn spawn(
    name: &'static str,
    on_fatal: FatalHook,
    work: impl FnOnce() + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || {
            if catch_unwind(AssertUnwindSafe(work)).is_err() {
                on_fatal.call(&FatalError::Panic { thread: name });
            }
        })
}
