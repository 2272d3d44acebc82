//! Records what statements have consumed, and the progress of their streaming queries.

use libra_proto::registry::{RecordUsage, StatementState, StatementUsage, Usage};
use libra_proto::types::{JobId, SECOND_LEVEL, THIRD_LEVEL};

use super::streams::record_running_total;
use crate::apply::{Outcome, Step, done};

impl Step<'_> {
    /// Records what Spark has reported at a statement's end, so that each node shows it together with the rows.
    pub(crate) fn record_usage_at_end(&mut self, job: JobId, entry: &StatementUsage) {
        let usage = self.registry.storable_usage(entry.usage);
        self.registry
            .charge_statement(job, usage.unwrap_or_default().core_ms, self.now);
        self.registry.update_statement(job, |statement| {
            for policy in &entry.policies {
                if !statement.policies.contains(policy) {
                    statement.policies.push(policy.clone());
                }
            }
            let is_free = statement.policies.is_empty();
            statement.usage = usage.map(|it| if is_free { it } else { it.with_counts_hidden() });
            statement.small_query = entry.small_query && is_free;
        });
    }

    /// Records the final usage of each ended statement once, and the interim usage of running statements. All other
    /// entries are left out. Charges the pools for the new core time.
    pub(crate) fn record_usage(&mut self, command: &RecordUsage) -> Outcome {
        let last = self.registry.index.with_usage.last();
        let at_ms = last.map_or(self.now, |(last_ms, _)| self.now.max(last_ms + 1));
        let mut changed = false;
        for (job, core_ms) in &command.interim_core_ms {
            changed |= self
                .registry
                .charge_statement(JobId(*job), *core_ms, self.now);
        }
        for entry in &command.statements {
            let job = JobId(entry.job);
            let Ok(statement) = self.statement(job) else {
                continue;
            };
            let is_due = if entry.is_interim {
                statement.state() == StatementState::Running
            } else {
                statement.state().has_ended() && statement.usage_at_ms == 0
            };
            if !is_due {
                continue;
            }
            let id = statement.session_id.clone();
            let mut usage = self.registry.storable_usage(entry.usage);
            let mut reads = entry.reads.clone();
            // A later report may lack the policies, for example after a restart of Spark.
            let mut policies = statement.policies.clone();
            policies.extend(
                entry
                    .policies
                    .iter()
                    .filter(|it| !statement.policies.contains(it))
                    .cloned(),
            );
            if let Some(source) = self.registry.result_source(statement) {
                let usage = usage.get_or_insert_default();
                usage.cache_hits = 1;
                usage.saved_core_ms = source.usage.unwrap_or_default().core_ms;
                if reads.is_empty() {
                    // Spark forgets a skipped query that waits for a long equal query. Both queries read the same
                    // tables.
                    reads.clone_from(&source.reads);
                }
                if policies.is_empty() {
                    policies.clone_from(&source.policies);
                }
            }
            if !policies.is_empty() {
                usage = usage.map(Usage::with_counts_hidden);
            }
            let mut lifecycle_changes = entry.lifecycle_changes.clone();
            if self.registry.feature_level() < SECOND_LEVEL {
                lifecycle_changes.clear();
                let _ = usage.as_mut().map(Usage::take_hidden_counts);
            }
            let small_query = entry.small_query
                && policies.is_empty()
                && self.registry.feature_level() >= THIRD_LEVEL;
            self.registry
                .charge_statement(job, usage.unwrap_or_default().core_ms, self.now);
            self.registry.update_statement(job, |statement| {
                statement.usage = usage;
                statement.reads = reads;
                statement.policies = policies;
                statement.small_query = small_query;
                statement.writes.clone_from(&entry.writes);
                statement.lifecycle_changes = lifecycle_changes;
                statement.streams.clone_from(&entry.streams);
                if entry.is_interim {
                    record_running_total(&mut statement.running_totals, usage, self.now);
                } else {
                    statement.usage_at_ms = at_ms;
                }
            });
            self.statement_changed(job, &id);
            self.number_statement(job);
            changed = true;
        }
        Ok(done(changed))
    }
}
