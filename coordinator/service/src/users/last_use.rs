//! Records when users and tokens were last used, and which external groups the users had.
//!
//! **Invariant:** no request waits for this. A node reports a token or an external user once a minute, or when the
//! external groups change.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_proto::registry::{CredentialUse, NoteUses, command};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::{BackgroundService, Identity};

/// The shortest time between two commands.
const PAUSE: Duration = Duration::from_millis(50);
/// Further uses of a credential are not reported for this long.
const QUIET_TIME: Duration = Duration::from_secs(60);
/// Keeps a command small, even if users have hundreds of groups.
const MAX_USES_PER_COMMAND: usize = 100;

/// The credentials that this node has seen in the last minute.
#[derive(Default)]
pub(crate) struct RecentUses {
    /// By user and token id. Some clients get a new JWT for each request, so these share an entry.
    uses: Mutex<BTreeMap<(String, String), RecentUse>>,
    added: Notify,
}

struct RecentUse {
    used: CredentialUse,
    at: Instant,
    is_reported: bool,
}

impl RecentUses {
    pub(crate) fn record(&self, identity: &Identity) {
        let key = (identity.user.to_string(), identity.token_id.clone());
        let mut uses = self.uses.lock();
        if uses
            .get(&key)
            .is_none_or(|it| it.used.external != identity.external || it.at.elapsed() >= QUIET_TIME)
        {
            let new = RecentUse {
                used: identity.to_use(),
                at: Instant::now(),
                is_reported: false,
            };
            uses.insert(key, new);
            self.added.notify_one();
        }
    }

    /// Returns the uses that are not reported yet, oldest first, so that the newest groups win.
    fn take_unreported(&self) -> Vec<CredentialUse> {
        let mut uses = self.uses.lock();
        uses.retain(|_, it| it.at.elapsed() < QUIET_TIME);
        let mut unreported: Vec<_> = uses.values_mut().filter(|it| !it.is_reported).collect();
        unreported.sort_by_key(|it| it.at);
        let taken = unreported.into_iter().take(MAX_USES_PER_COMMAND).map(|it| {
            it.is_reported = true;
            it.used.clone()
        });
        taken.collect()
    }

    /// After this call, the next use of each credential is reported.
    fn forget_reported(&self) {
        self.uses.lock().retain(|_, it| !it.is_reported);
    }
}

impl BackgroundService {
    /// Commits the uses that this node sees. Never returns.
    pub async fn record_uses(self) {
        loop {
            let uses = self.auth.recent_uses.take_unreported();
            if uses.is_empty() {
                self.auth.recent_uses.added.notified().await;
                continue;
            }
            let (caller, proposal) = (
                self.caller(Instant::now()),
                command::Kind::NoteUses(NoteUses { uses }),
            );
            if self.propose(&caller, proposal).await.is_err() {
                self.auth.recent_uses.forget_reported();
            }
            sleep(PAUSE).await;
        }
    }
}
