//! Use case: give all that a user owns to another user.
//!
//! Owners are in Spark's catalogs, so the plug-in's statement `REASSIGN OWNED` does the work.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::spark::{Client, SparkError};
use libra_proto::admin::ReassignOwnedResponse;
use libra_proto::registry::{Grant, GrantChange, NoteWriter, Privilege, ReassignPolicies, command};
use libra_proto::safety::{self, Safety};
use libra_proto::sql::quoted;
use libra_proto::types::{EVERYONE, UserName};
use libra_storage::texts;
use serde_json::json;
use uuid::Uuid;

use crate::clock::millis;
use crate::sessions::conf::catalog_settings;
use crate::{Caller, PrivilegeService, ServiceError};

/// How long one server may take. It waits for the lock of each table.
const TIME_LIMIT: Duration = Duration::from_secs(600);

/// Adds a row of the result of `REASSIGN OWNED`.
fn add_row(outcome: &mut ReassignOwnedResponse, row: String) {
    if let Some(warning) = row.strip_prefix("Warning: ") {
        outcome.warnings.push(warning.to_owned());
    } else if let Some(failure) = row.strip_prefix("Not reassigned: ") {
        outcome.failures.push(failure.to_owned());
    } else {
        outcome.objects.push(row);
    }
}

impl PrivilegeService {
    /// Gives the schemas, tables and views of `from` to `to`, and also the grants of `OWN` and the authorship of
    /// policies. A second call does what the first one has left.
    ///
    /// # Errors
    /// When the caller is no administrator, `to` is unknown or disabled, or there is no leader.
    pub async fn reassign_owned(
        &self,
        caller: &Caller,
        from: &str,
        to: &str,
    ) -> Result<ReassignOwnedResponse, ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        self.check_reassign_owned(from, to)?;
        let owned = self.granted(|it| it.privilege() == Privilege::Own && it.to == from);
        let old: Vec<Grant> = owned.into_iter().filter_map(|it| it.grant).collect();
        // The new owner gets the `OWN` grants first, so that both users have them while Spark checks the views.
        if !old.is_empty() {
            let new = old.iter().map(|it| Grant {
                to: to.to_owned(),
                ..it.clone()
            });
            self.propose_grants(caller, new.collect(), GrantChange::Grant)
                .await?;
        }
        // The start is audited too, because Spark's changes persist even if the caller disconnects before the end is
        // audited.
        self.core.audit_action(
            caller,
            "reassign-owned-started",
            [("from", json!(from)), ("to", json!(to))],
        );
        let mut outcome = self.reassign_in_all_catalogs(caller, from, to).await;
        outcome.objects.extend(
            old.iter()
                .map(|it| format!("the grant OWN ON {}", it.object())),
        );
        self.reassign_policies(caller, from, to, &mut outcome).await;
        let fields = [
            ("from", json!(from)),
            ("to", json!(to)),
            ("objects", json!(outcome.objects)),
        ];
        self.core.audit_action(caller, "owned-reassigned", fields);
        if old.is_empty() {
            return Ok(outcome);
        }
        if outcome.failures.is_empty() {
            self.propose_grants(
                &self.core.with_new_deadline(caller),
                old,
                GrantChange::Revoke,
            )
            .await?;
        } else {
            let kept = format!(
                "The OWN grants of {from} stay until the reassignment is complete, because views may need them"
            );
            outcome.failures.push(kept);
        }
        Ok(outcome)
    }

    /// Makes `to` the author of the policies of `from`. Call this after the tables are reassigned, because a policy
    /// reads other tables with its author's privileges.
    async fn reassign_policies(
        &self,
        caller: &Caller,
        from: &str,
        to: &str,
        outcome: &mut ReassignOwnedResponse,
    ) {
        let written: Vec<String> = self.core.view(|registry| {
            let written = registry.policies().filter(|it| it.author == from);
            written
                .map(|it| format!("the policy {}", it.label()))
                .collect()
        });
        if written.is_empty() {
            return;
        }
        let change = command::Kind::ReassignPolicies(ReassignPolicies {
            from: from.to_owned(),
            to: to.to_owned(),
        });
        match self
            .core
            .change(&self.core.with_new_deadline(caller), change)
            .await
        {
            Ok(_) => {
                outcome.objects.extend(written);
                outcome.warnings.push(format!(
                    "The transferred policies now read lookup tables with the privileges of {to}. If {to} cannot read \
                     such a table, queries under that policy are denied"
                ));
            }
            Err(error) => outcome
                .failures
                .push(format!("the policies of {from}: {}", error.message)),
        }
    }

    fn check_reassign_owned(&self, from: &str, to: &str) -> Result<(), ServiceError> {
        for (field, name) in [("user", from), ("to", to)] {
            if name.parse::<UserName>().is_err() || name == EVERYONE {
                return Err(ServiceError::invalid(field, name, "the name of a user"));
            }
        }
        let same = (from == to).then(|| "the old and new owner are the same".to_owned());
        match same.or_else(|| self.doubt_about(to)) {
            Some(why) => Err(ServiceError::invalid(
                "to",
                to,
                format!("another user who can log in ({why})"),
            )),
            None => Ok(()),
        }
    }

    async fn reassign_in_all_catalogs(
        &self,
        caller: &Caller,
        from: &str,
        to: &str,
    ) -> ReassignOwnedResponse {
        let sql = format!("REASSIGN OWNED BY {} TO {}", quoted(from), quoted(to));
        let servers = self.server_for_each_catalog().await;
        let mut outcome = ReassignOwnedResponse::default();
        for unreached in self.unreached_catalogs(&servers) {
            outcome.failures.push(format!(
                "{unreached}. Repeat this later, or run in SQL: {sql}"
            ));
        }
        if !servers.is_empty() {
            outcome.warnings = self.core.view(|registry| {
                let idle = registry.server_group_names().filter(|it| registry.is_elastic(it) && registry.launched_in(it).next().is_none());
                idle.map(|it| format!("The server group {it} was skipped: it has no running server. If it has its own \
                    catalog, run this statement in that group: {sql}")).collect()
            });
        }
        for server in &servers {
            match self.run_as_writer(caller, server, &sql).await {
                Ok(rows) => rows.into_iter().for_each(|row| add_row(&mut outcome, row)),
                Err(error) => outcome.failures.push(error),
            }
        }
        outcome
    }

    /// Runs `sql` as a registered writer, which suspends the coordinator cache. Only statements do that automatically.
    async fn run_as_writer(
        &self,
        caller: &Caller,
        server: &Client,
        sql: &str,
    ) -> Result<Vec<String>, String> {
        let owner = format!("reassign-owned-{}", Uuid::new_v4());
        self.record_writer(caller, &owner, 2 * TIME_LIMIT).await?;
        let rows = self.run_command(caller, server, sql).await;
        // After an error, Spark may still be at work.
        let rest = if rows.is_ok() {
            Duration::ZERO
        } else {
            TIME_LIMIT
        };
        self.record_writer(caller, &owner, rest).await?;
        rows.map_err(|it| it.to_string())
    }

    async fn record_writer(
        &self,
        caller: &Caller,
        owner: &str,
        time: Duration,
    ) -> Result<(), String> {
        if safety::is_off(Safety::ReassignOwnedIsWriter) {
            return Ok(());
        }
        let proposal = command::Kind::NoteWriter(NoteWriter {
            owner: owner.to_owned(),
            for_ms: millis(time),
        });
        let caller = self.core.with_new_deadline(caller);
        self.core
            .propose(&caller, proposal)
            .await
            .map(drop)
            .map_err(|it| it.message)
    }

    async fn run_command(
        &self,
        caller: &Caller,
        server: &Client,
        sql: &str,
    ) -> Result<Vec<String>, SparkError> {
        let incarnation = server
            .open(&Uuid::new_v4().to_string(), &BTreeMap::new())
            .await?;
        let (session, access) = (server.session(&incarnation), self.statement_access(caller));
        let settings = catalog_settings(&self.core.config());
        let rows = match session.config_set_defaults(&settings).await {
            Ok(()) => {
                session
                    .change_catalog(caller.user().as_str(), &access, sql, TIME_LIMIT)
                    .await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = session.release_session().await {
            tracing::debug!(%error, "cannot release a Spark session; Spark ends it by itself");
        }
        Ok(texts(&rows?, 0))
    }

    /// Shared servers whose plug-in answers for their catalog. No two of them are known to have the same tables.
    pub(super) async fn server_for_each_catalog(&self) -> Vec<Client> {
        let mut servers = Vec::new();
        for server in self.working_servers() {
            if !self.has_tables_of(&servers, server.address().name())
                && matches!(server.catalog_id().await, Ok(Some(_)))
            {
                servers.push(server);
            }
        }
        servers
    }

    /// Sentences about the tables that none of these servers may have.
    pub(super) fn unreached_catalogs(&self, servers: &[Client]) -> Vec<String> {
        let names = self.core.options.servers.names();
        if names.is_empty() {
            return vec![
                "The owners cannot be read, because no shared Spark server is running".to_owned(),
            ];
        }
        let unreached = names
            .iter()
            .filter(|name| !self.has_tables_of(servers, name));
        let sentence = |name| {
            format!(
                "The tables on server {name} were not searched: the server is down, or has no plug-in"
            )
        };
        unreached.map(sentence).collect()
    }

    fn has_tables_of(&self, servers: &[Client], other: &str) -> bool {
        let directory = &self.core.options.servers;
        let catalog = directory.catalog(other);
        let mut names = servers.iter().map(|it| it.address().name());
        names.any(|name| name == other || (catalog.is_some() && directory.catalog(name) == catalog))
    }
}
