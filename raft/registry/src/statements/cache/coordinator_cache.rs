//! Makes coordinator cache entries from statements that Spark has confirmed, and answers cache hits.

use libra_proto::registry::{
    CacheEntryTerms, CacheReport, Finish, SessionStateRecord, StatementRecord, StatementState,
};
use libra_proto::sql::is_connection_setup;
use libra_proto::types::JobId;

use super::coordinator_cache_reads::{Hit, is_described};
use super::result_cache::summary_of;
use crate::apply::Step;

impl Step<'_> {
    /// Completes the record of a new statement that has hit the coordinator cache.
    pub(crate) fn answer_hit(&mut self, statement: &mut StatementRecord, hit: &Hit) {
        let source = &hit.source;
        let cache = statement.cache.insert(Box::default());
        (cache.source_job, cache.source_user) = (source.job, source.user.clone());
        (cache.entry_job, cache.age_ms) = (hit.confirmed.job, hit.age_ms);
        statement.result = summary_of(source);
        statement.started_at_ms = self.now;
        statement.ended_on_node = self
            .session(&statement.session_id)
            .map_or(0, |it| it.owner_node);
        statement.access = None;
        // Setting the usage now saves a later `RecordUsage`, and a second write to the history.
        if source.usage_at_ms != 0 {
            let usage = statement.usage.get_or_insert_default();
            (usage.cache_hits, usage.saved_core_ms) = (1, source.usage.unwrap_or_default().core_ms);
            statement.reads.clone_from(&source.reads);
            statement.policies.clone_from(&source.policies);
            statement.usage_at_ms = self.now;
            if !statement.reads.is_empty() {
                statement.lineage_number = self.next_lineage_number();
            }
        }
        if let Some(state) = hit
            .confirmed
            .cache_entry
            .as_ref()
            .and_then(|it| it.state.clone())
        {
            self.replace_suspended_state(&statement.session_id, state);
        }
    }

    fn replace_suspended_state(&mut self, id: &str, mut state: SessionStateRecord) {
        id.clone_into(&mut state.session_id);
        state.last = self
            .registry
            .records
            .session_states
            .get(id)
            .map_or(0, |it| it.last);
        for object in &mut state.objects {
            state.last += 1;
            object.number = state.last;
        }
        self.put_session_state(state);
        self.registry.amend_session(id, |it| it.keeps_state = true);
    }

    /// Records what the plug-in says about a running query. A later report replaces the earlier one.
    pub(super) fn confirm_query(&mut self, job: JobId, report: Option<&CacheReport>) {
        let with_key = report.filter(|it| !it.key.is_empty());
        self.confirm(job, with_key.and_then(|it| it.entry_terms.clone()), None);
    }

    /// Records what the owner says about a statement that is about to end.
    pub(crate) fn confirm_at_end(&mut self, job: JobId, command: &Finish) {
        let Some(statement) = self
            .statement(job)
            .ok()
            .filter(|it| it.cache_entry.is_some())
        else {
            return;
        };
        if !is_connection_setup(&statement.code) {
            return self.confirm_query(job, command.cache.as_deref());
        }
        let known = self
            .registry
            .records
            .session_states
            .get(&statement.session_id);
        let state = statement.may_change_session().then(|| {
            known
                .map(|it| SessionStateRecord::clone(it))
                .unwrap_or_default()
        });
        if state
            .as_ref()
            .is_none_or(|it| self.reports_state(statement, command) && is_described(it))
        {
            let terms = CacheEntryTerms {
                valid_for_ms: u64::MAX,
                ..CacheEntryTerms::default()
            };
            self.confirm(job, Some(terms), state);
        }
    }

    fn confirm(
        &mut self,
        job: JobId,
        terms: Option<CacheEntryTerms>,
        state: Option<SessionStateRecord>,
    ) {
        let has_cache_key = |statement: &&StatementRecord| {
            statement
                .cache_entry
                .as_ref()
                .is_some_and(|it| !it.cache_key.is_empty())
        };
        let Some(statement) = self.statement(job).ok().filter(has_cache_key) else {
            return;
        };
        let Ok(session) = self.session(&statement.session_id) else {
            return;
        };
        let incarnation = statement.incarnation_in(session);
        let environment = incarnation
            .map(|it| it.environment.clone())
            .unwrap_or_default();
        let miss_reason = if environment.is_empty() {
            "its server has an embedded catalog, or its session was restored only in part"
        } else if session.last_change_job > job.0 {
            "its session may have changed while it ran"
        } else {
            terms.as_ref().map_or("", |it| &it.refusal)
        };
        let miss_reason = miss_reason.to_owned();
        self.registry.update_statement(job, |statement| {
            let cache_entry = statement.cache_entry.get_or_insert_default();
            if miss_reason.is_empty() {
                (
                    cache_entry.terms,
                    cache_entry.state,
                    cache_entry.environment,
                ) = (terms, state, environment);
            } else {
                (cache_entry.terms, cache_entry.miss_reason) = (None, miss_reason);
            }
        });
    }

    /// Whether the command reports every change that the statement has made, or can still make, to its session.
    pub(crate) fn reports_state(&self, statement: &StatementRecord, command: &Finish) -> bool {
        let session = self.session(&statement.session_id).ok();
        let report = command.session_state.as_ref().zip(session);
        !command.leaves_orphan
            && report.is_some_and(|(it, session)| it.spark_session_id == session.spark_session_id)
    }

    /// Records whether the registry still knows the state of a session after this statement, which is about to end.
    pub(crate) fn record_state_report(&mut self, job: JobId, is_reported: bool) {
        let running = self
            .statement(job)
            .ok()
            .filter(|it| it.state() == StatementState::Running);
        let Some(id) = running
            .filter(|it| it.may_change_session())
            .map(|it| it.session_id.clone())
        else {
            return;
        };
        let jobs = self.registry.index.sessions.get(&id);
        let (last_job, has_orphans) = (
            self.registry.records.last_job,
            jobs.is_some_and(|it| !it.orphaned_operations.is_empty()),
        );
        self.registry.amend_session(&id, |session| {
            if !is_reported {
                session.unreported_change_job = last_job;
            } else if job.0 > session.unreported_change_job && !has_orphans {
                session.unreported_change_job = 0;
            }
        });
    }
}
