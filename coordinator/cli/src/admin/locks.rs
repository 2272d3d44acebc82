//! `libra admin locks …`.

use chrono::{DateTime, Utc};
use clap::Subcommand;
use libra_proto::admin::{
    AcceptIncompleteTableRequest, ListLocksRequest, ListLocksResponse, LockState,
    ReleaseLocksRequest, TableLock,
};

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use crate::output::{Cell, Change, Page, Printable, Sink, age, state, watch};

#[derive(Debug, Subcommand)]
pub(super) enum LocksCommand {
    /// Lists the table locks with their holders and waiters, and the tables that a commit has left incomplete.
    List(WatchArguments),
    /// Frees the locks of a Spark server or a batch that has died during a commit or a streaming query.
    ///
    /// A server that starts again at the same address frees them by itself.
    Release {
        /// A server or a batch, as `locks list` shows it.
        owner: String,
        #[command(flatten)]
        sure: SureArguments,
    },
    /// Lets queries read a table as it is, after a commit has left it incomplete.
    ///
    /// An OVERWRITE of the incomplete directories, TRUNCATE and DROP need no acceptance.
    Accept {
        /// The table's directory, as `locks list` shows it.
        directory: String,
        #[command(flatten)]
        sure: SureArguments,
    },
}

/// Runs a command for locks.
pub(super) async fn locks(
    client: &mut Client,
    sink: &Sink,
    command: LocksCommand,
) -> Result<(), AdminError> {
    match command {
        LocksCommand::List(every) => {
            let request = ListLocksRequest {};
            let read = async || read!(client, "list locks", list_locks(request));
            watch(sink, every.every, "libra admin locks list", read).await
        }
        LocksCommand::Release { owner, sure } => {
            let action = format!("release the locks of {owner}");
            let consequence = "Make sure that the lock owner has terminated. If it is only paused or unreachable, \
                it can resume and delete rows that the next writer adds.";
            confirm(sure.yes, &action, consequence)?;
            let request = ReleaseLocksRequest {
                owner: owner.clone(),
            };
            let changed = change!(client, &action, release_locks(request))?.changed;
            let done = if changed {
                format!(
                    "the locks of {owner} were released. `libra admin locks list` shows the tables that it has left \
                     incomplete"
                )
            } else {
                format!("{owner} has no locks: nothing was changed")
            };
            sink.show(&Change::new(done, changed, ()))
        }
        LocksCommand::Accept { directory, sure } => {
            let action = format!("accept the files in {directory}");
            let consequence = "Queries will read the files as they are. Old rows can be missing, and only a part of \
                the new rows may be there.";
            confirm(sure.yes, &action, consequence)?;
            let request = AcceptIncompleteTableRequest {
                directory: directory.clone(),
            };
            let changed = change!(client, &action, accept_incomplete_table(request))?.changed;
            let done = if changed {
                format!("the files in {directory} were accepted: queries can read them")
            } else {
                format!("no incomplete table has the directory {directory}: nothing was changed")
            };
            sink.show(&Change::new(done, changed, ()))
        }
    }
}

impl Printable for ListLocksResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let row = |lock: &TableLock| {
            let (mode, answers) = match lock.state() {
                LockState::Incomplete => ("", ""),
                _ => (
                    if lock.exclusive {
                        "exclusive"
                    } else {
                        "shared"
                    },
                    if lock.owner_is_silent { "no" } else { "yes" },
                ),
            };
            vec![
                ("LOCK", Cell::text(&lock.name)),
                ("MODE", Cell::key(mode)),
                ("STATE", state(lock.state())),
                ("OWNER", Cell::key(&lock.owner)),
                ("ANSWERS", Cell::key(answers)),
                ("STATEMENT", Cell::key(&lock.job_id)),
                ("AGE", Cell::number(age(lock.requested_at_ms, now))),
                ("LOCATION", Cell::text(&lock.owner_location).optional()),
            ]
        };
        Page::default().grid("no locks", self.locks.iter().map(row))
    }
}
