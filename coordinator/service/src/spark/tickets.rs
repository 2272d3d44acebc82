//! Tickets: what Spark trades for a user's token at a catalog with `identity: user`.
//!
//! A ticket names a user and a piece of work, and is signed. No node stores it. Any node can tell from the registry whether
//! the work still runs, so a ticket outlives its coordinator and needs no renewal.
//!
//! **Invariant:** a ticket is worthless soon after its work has ended, and as soon as its user is disabled.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::spark::{CatalogIdentity, Sender, TicketScope};
use libra_config::Config;
use libra_identity::issuer::IssuerKeys;
use libra_proto::registry::{AuthorizationMode, BatchRecord, StatementRecord, UserRecord};
use libra_proto::types::{BatchId, JobId, UserName, sorted_names};
use libra_raft::Handle;
use libra_raft::registry::Registry;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::caller::forbidden;
use crate::clock::now_ms;
use crate::{Caller, Core, ServiceError};

/// Lifetime of the ticket of a request that is no statement. Libra's slowest call, the search for a commit, may take 2 minutes.
const REQUEST_MS: u64 = 180_000;
/// After the end of its statement, Spark may need a ticket to delete the files of a cancelled write.
const CLEAN_UP_MS: u64 = 30_000;
/// Maximum size of the groups in a ticket, as JSON. Spark accepts 8 KiB for all headers together.
const MAX_GROUP_BYTES: usize = 1 << 10;
/// The file with the CAs is read again after this time.
const CERTIFICATES_MAX_AGE: Duration = Duration::from_secs(10);
/// The environment variables in which the program of a batch gets its ticket and the [`CatalogIdentity`].
const TICKET_VARIABLE: &str = "SPARK_LIBRA_TICKET";
const IDENTITY_VARIABLE: &str = "SPARK_LIBRA_CATALOG_IDENTITY";

/// The claims of a ticket.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub(crate) user: String,
    /// The groups that came with the request's credential. `None` = those that were last seen.
    external_groups: Option<Vec<String>>,
    work: Work,
}

/// What a ticket is bound to.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Work {
    /// `until_ms` applies only if the user has no statement with this operation id.
    Request {
        operation: Option<String>,
        until_ms: u64,
    },
    /// A registry that was restored from a backup can use an id again, but at another time.
    Batch {
        id: u64,
        submitted_at_ms: u64,
        attempt: u32,
    },
}

impl Ticket {
    fn of_request(sender: Sender<'_>, now_ms: u64) -> Option<Self> {
        let operation = match sender.scope {
            TicketScope::None => return None,
            TicketScope::Request => None,
            TicketScope::Operation(id) => Some(id.to_owned()),
        };
        let mut external = sender.access.groups.clone();
        external.retain(|it| !sender.access.own_groups.contains(it));
        Some(Self {
            user: match sender.user {
                "" => UserName::anonymous().to_string(),
                user => user.to_owned(),
            },
            external_groups: if_small(external),
            work: Work::Request {
                operation,
                until_ms: now_ms.saturating_add(REQUEST_MS),
            },
        })
    }

    fn of_batch(registry: &Registry, batch: &BatchRecord) -> Self {
        // A batch does not record its groups. But if it came with a token of Libra, that token has them.
        let credential = batch.credential.to_be_bytes();
        let external = match &batch.restart_policy {
            _ if !batch.proxy.is_empty() => None,
            Some(policy) if policy.external.is_none() => Some(Vec::new()),
            _ => registry
                .tokens()
                .find(|it| it.hash.starts_with(&credential))
                .map(|it| it.groups.clone()),
        };
        Self {
            user: batch.user.clone(),
            external_groups: external.and_then(if_small),
            work: Work::Batch {
                id: batch.batch,
                submitted_at_ms: batch.submitted_at_ms,
                attempt: batch.attempts,
            },
        }
    }

    /// The groups for a token: the external ones, and those that Libra keeps for the user now.
    pub(crate) fn groups(&self, registry: &Registry) -> Vec<String> {
        let last_seen = registry.user(&self.user).map(UserRecord::external_groups);
        let external = self
            .external_groups
            .as_deref()
            .or(last_seen)
            .unwrap_or_default();
        sorted_names(external.iter().chain(registry.own_groups(&self.user)))
    }

    fn is_live(&self, registry: &Registry, now_ms: u64) -> bool {
        match &self.work {
            Work::Request {
                operation,
                until_ms,
            } => {
                let statements = operation
                    .iter()
                    .flat_map(|it| registry.statements_of_operation(it));
                let mut own = statements.filter(|it| it.user == self.user).peekable();
                if own.peek().is_none() {
                    return now_ms < *until_ms;
                }
                own.any(|it| may_run_in_spark(it, registry.keeps_slot(JobId(it.job)), now_ms))
            }
            Work::Batch {
                id,
                submitted_at_ms,
                attempt,
            } => registry.batch(BatchId(*id)).is_some_and(|it| {
                it.submitted_at_ms == *submitted_at_ms && it.runs_attempt(*attempt)
            }),
        }
    }
}

fn if_small(groups: Vec<String>) -> Option<Vec<String>> {
    serde_json::to_vec(&groups)
        .is_ok_and(|it| it.len() <= MAX_GROUP_BYTES)
        .then_some(groups)
}

/// Whether Spark may still work for the statement. That includes a queued one, because the Spark Connect port can send
/// a query before it has a slot. A streaming query keeps its statement running.
fn may_run_in_spark(statement: &StatementRecord, is_orphaned: bool, now_ms: u64) -> bool {
    !statement.state().has_ended()
        || is_orphaned
        || now_ms < statement.completed_at_ms.saturating_add(CLEAN_UP_MS)
}

/// Signs tickets, and tells Spark where to trade them.
pub(crate) struct TicketSigner {
    raft: Handle,
    /// Without keys there are no tickets, and nobody can use the catalogs.
    keys: Option<Arc<IssuerKeys>>,
    catalogs: Vec<String>,
    has_tls: bool,
    ca_file: Option<PathBuf>,
    /// The content of that file, and when to read it again.
    certificates: Mutex<(String, Instant)>,
}

impl TicketSigner {
    /// `None` if no catalog has the user's identity.
    pub(crate) fn new(
        raft: &Handle,
        config: &Config,
        keys: Option<Arc<IssuerKeys>>,
    ) -> Option<Self> {
        config.user_catalogs().next()?;
        let tls = &config.tls;
        Some(Self {
            raft: raft.clone(),
            keys,
            catalogs: config.user_catalogs().map(str::to_owned).collect(),
            has_tls: tls.certificate.is_some(),
            // If nodes have a separate certificate, the certificate of the REST port is from a public CA.
            ca_file: tls
                .node_ca
                .clone()
                .filter(|_| tls.node_certificate.is_none()),
            certificates: Mutex::new((String::new(), Instant::now())),
        })
    }

    pub(crate) fn catalog_identity(&self) -> CatalogIdentity {
        let scheme = if self.has_tls { "https" } else { "http" };
        CatalogIdentity {
            catalogs: self.catalogs.clone(),
            coordinators: self.raft.view(|registry| {
                registry
                    .nodes()
                    .map(|it| format!("{scheme}://{}", it.http))
                    .collect()
            }),
            certificates: self.certificates(),
        }
    }

    fn certificates(&self) -> String {
        let (text, due) = &mut *self.certificates.lock();
        if *due <= Instant::now() {
            *due = Instant::now() + CERTIFICATES_MAX_AGE;
            if let Some(Ok(new)) = self.ca_file.as_ref().map(fs::read_to_string) {
                *text = new;
            }
        }
        text.clone()
    }

    pub(crate) fn sign_request(&self, sender: Sender<'_>) -> Option<String> {
        // Uses at least the registry's time, because the node that checks the ticket does so too.
        let now_ms = now_ms().max(self.raft.view(Registry::clock_ms));
        self.sign(&Ticket::of_request(sender, now_ms)?)
    }

    /// The environment variables for the program of a batch. Only its admitted driver may get them.
    pub(crate) fn batch_environment(&self, batch: &BatchRecord) -> [(String, String); 2] {
        let ticket = self.raft.view(|registry| Ticket::of_batch(registry, batch));
        let identity = serde_json::json!(self.catalog_identity());
        [
            (
                TICKET_VARIABLE.to_owned(),
                self.sign(&ticket).unwrap_or_default(),
            ),
            (IDENTITY_VARIABLE.to_owned(), identity.to_string()),
        ]
    }

    fn sign(&self, ticket: &Ticket) -> Option<String> {
        Some(self.keys.as_ref()?.sign_ticket(ticket))
    }
}

impl Core {
    /// Returns the user whose tokens the holder of this ticket may get now.
    ///
    /// # Errors
    /// [`crate::ErrorCode::Forbidden`] if the ticket is not valid now. Another code if there is no leader.
    pub(crate) async fn user_of_ticket(
        &self,
        caller: &Caller,
        ticket: &Ticket,
    ) -> Result<String, ServiceError> {
        self.read_index(caller).await?;
        let (user, now_ms) = (&ticket.user, self.now_ms());
        let has_logins = self.options.config.users_log_in();
        self.view(|registry| {
            let refusal = if registry.is_disabled(user) {
                format!("the user `{user}` is disabled")
            } else if has_logins && user == UserName::anonymous().as_str() {
                "the request has no user".to_owned()
            } else if has_logins && registry.authorization_mode() != AuthorizationMode::On {
                "a catalog with `identity: user` needs `authorization: on`, because users could otherwise act as each \
                 other. An administrator can set it: libra admin settings set authorization on".to_owned()
            } else if ticket.is_live(registry, now_ms) {
                return Ok(user.clone());
            } else {
                "the statement, batch or request of this ticket has ended".to_owned()
            };
            Err(forbidden(refusal))
        })
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::{StatementAccess, StatementState};

    use super::*;

    fn ticket(access: &StatementAccess, scope: TicketScope<'_>) -> Option<Ticket> {
        Ticket::of_request(
            Sender {
                user: "ann",
                access,
                scope,
            },
            1_000,
        )
    }

    #[test]
    fn a_ticket_without_a_statement_expires_after_three_minutes() {
        let (access, registry) = (StatementAccess::default(), Registry::default());
        assert_eq!(ticket(&access, TicketScope::None), None);
        for scope in [TicketScope::Request, TicketScope::Operation("unknown")] {
            let ticket = ticket(&access, scope).unwrap();
            assert!(ticket.is_live(&registry, 180_999));
            assert!(!ticket.is_live(&registry, 181_000));
        }
    }

    #[test]
    fn a_statement_keeps_its_ticket_until_spark_has_cleaned_up() {
        for (state, is_orphaned, now_ms, is_live) in [
            (StatementState::Queued, false, u64::MAX, true),
            (StatementState::Running, false, u64::MAX, true),
            (StatementState::Cancelled, true, u64::MAX, true),
            (StatementState::Cancelled, false, 30_999, true),
            (StatementState::Cancelled, false, 31_000, false),
            (StatementState::Succeeded, false, 31_000, false),
        ] {
            let statement = StatementRecord {
                state: state.into(),
                completed_at_ms: 1_000,
                ..StatementRecord::default()
            };
            assert_eq!(
                may_run_in_spark(&statement, is_orphaned, now_ms),
                is_live,
                "{state:?} at {now_ms}"
            );
        }
    }

    #[test]
    fn a_ticket_has_only_external_groups_and_only_if_they_fit_into_a_header() {
        let mut access = StatementAccess {
            groups: vec!["of-ldap".to_owned(), "of-libra".to_owned()],
            own_groups: vec!["of-libra".to_owned()],
            ..StatementAccess::default()
        };
        let small = ticket(&access, TicketScope::Request).unwrap();
        assert_eq!(small.groups(&Registry::default()), ["of-ldap"]);
        access.groups.extend((0..200).map(|n| format!("team-{n}")));
        assert_eq!(
            ticket(&access, TicketScope::Request)
                .unwrap()
                .external_groups,
            None
        );
    }
}
