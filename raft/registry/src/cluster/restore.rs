//! Restores a backup. The records of the backup arrive in parts. At the end, they replace the contents of the registry
//! in one step.
//!
//! **Invariant:** nothing of the backup is visible before the end, and only a new cluster accepts a backup. So a
//! backup never overwrites acknowledged statements.

use std::sync::Arc;

use libra_proto::events::{self, event};
use libra_proto::registry::{
    Mode, Rejection, RejectionCode, RestoreBegin, RestoreEnd, RestorePart, applied,
};
use libra_proto::types::{BatchId, JobId};
use prost::Message;

use super::backup_records::{Plan, restored_records};
use crate::apply::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};
use crate::state::indexes::Indexes;
use crate::state::records::{Records, Staged};
use crate::state::snapshot;

/// Length of the seed for ids of new Spark sessions, in bytes.
const SEED_BYTES: usize = 16;
/// Maximum size of all parts of a backup together, in bytes. Until the restore ends, the parts are in memory and in
/// every snapshot.
const MAX_STAGED_BYTES: u64 = 1 << 30;

impl Step<'_> {
    pub(crate) fn restore_begin(&mut self, command: &RestoreBegin) -> Outcome {
        if command.restore_id.is_empty() {
            return Err(malformed("restore_id"));
        }
        self.check_empty()?;
        let level = self.registry.feature_level();
        if command.feature_level > level {
            let (code, wanted) = (
                RejectionCode::FeatureLevel,
                command.feature_level.to_string(),
            );
            return Err(over_limit(code, wanted, level.into()));
        }
        let staged = self.registry.records.staged.as_ref();
        let repeated = staged.is_some_and(|staged| staged.restore_id == command.restore_id);
        if !repeated {
            self.registry.records.staged = Some(Staged {
                restore_id: command.restore_id.clone(),
                ..Staged::default()
            });
        }
        Ok(done(!repeated))
    }

    pub(crate) fn restore_part(&mut self, command: &RestorePart) -> Outcome {
        let bytes: u64 = command.records.iter().map(|r| r.encoded_len() as u64).sum();
        let staged = staged(&mut self.registry.records, &command.restore_id)?;
        let next = staged.parts.len() as u64;
        if command.position < next {
            return Ok(done(false));
        }
        if command.position > next {
            return Err(malformed("position"));
        }
        if staged.bytes.saturating_add(bytes) > MAX_STAGED_BYTES {
            let what = "too large to restore";
            return Err(over_limit(RejectionCode::BadBackup, what, MAX_STAGED_BYTES));
        }
        staged.bytes = staged.bytes.saturating_add(bytes);
        staged.parts.push(Arc::new(command.records.clone()));
        Ok(done(true))
    }

    pub(crate) fn restore_end(&mut self, command: &RestoreEnd) -> Outcome {
        let staged = staged(&mut self.registry.records, &command.restore_id)?;
        if command.abandon {
            self.registry.records.staged = None;
            return Ok(done(true));
        }
        if staged.parts.len() as u64 != command.parts {
            return Err(malformed("parts"));
        }
        if command.seed.len() != SEED_BYTES {
            return Err(malformed("seed"));
        }
        let parts = staged.parts.clone();
        self.check_empty()?;
        let level = self.registry.feature_level();
        let backup =
            snapshot::read_records(level, parts.iter().flat_map(|part| part.iter().cloned()))
                .map_err(|error| reject(RejectionCode::BadBackup, error.to_string()))?;
        let applied_index = backup.applied_index;
        let plan = Plan {
            now: self.now,
            servers: &command.servers,
            unreachable: &command.unreachable,
            seed: &command.seed,
        };
        let (records, summary) = restored_records(&self.registry.records, backup, &plan)?;
        self.replace_records(records);
        self.update_admins();
        self.emit(event::Kind::Restored(events::Restored {
            cluster_name: command.cluster_name.clone(),
            applied_index,
            sessions: summary.sessions,
            statements: summary.statements,
        }));
        let settings = self.registry.records.settings;
        self.close_other_modes(settings.map_or(Mode::Unspecified, |settings| settings.mode()));
        Ok(applied::Result::Restored(summary))
    }

    fn replace_records(&mut self, records: Records) {
        self.registry.index = Indexes::build(&records);
        self.registry.records = records;
        let records = &self.registry.records;
        let statements: Vec<(JobId, String)> = records
            .statements
            .iter()
            .map(|(job, statement)| (*job, statement.session_id.clone()))
            .collect();
        let sessions: Vec<String> = records.sessions.keys().cloned().collect();
        for (job, session) in statements {
            self.statement_changed(job, &session);
        }
        for session in sessions {
            self.session_changed(&session);
        }
        self.settings_changed();
    }

    /// Refuses a backup unless the registry is new: it must have no statements, and no session except `default`.
    fn check_empty(&self) -> Result<(), Rejection> {
        let records = &self.registry.records;
        let mut sessions = records.sessions.keys();
        if let Some(session) = sessions.find(|id| !self.registry.is_default(id)) {
            return Err(reject(RejectionCode::NotEmpty, session.as_str()));
        }
        if records.last_job != 0 {
            let newest = JobId(records.last_job).to_string();
            return Err(reject(RejectionCode::NotEmpty, newest));
        }
        if records.last_batch != 0 {
            let newest = BatchId(records.last_batch).to_string();
            return Err(reject(RejectionCode::NotEmpty, newest));
        }
        Ok(())
    }
}

/// Returns the parts that have arrived for this restore. Refuses the command if this restore has ended, or if another
/// one has started.
fn staged<'a>(records: &'a mut Records, restore_id: &str) -> Result<&'a mut Staged, Rejection> {
    let staged = records.staged.as_mut();
    staged
        .filter(|staged| staged.restore_id == restore_id)
        .ok_or_else(|| reject(RejectionCode::RestoreSuperseded, restore_id))
}
