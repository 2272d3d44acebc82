//! Narrows writers to a directory, and ends them. A *detached* writer is no running statement or batch, but may change tables.

use libra_proto::registry::{
    DetachedWriter, EndBatch, GuardedWrite, LockOwner, NoteWriter, StatementError, StatementState,
    WriteRequest, Written,
};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{BatchId, ErrorClass, JobId};

use super::writer_reads::{EVERYTHING, server_of};
use crate::apply::{Outcome, Step, done};
use crate::state::records::is_streaming;

/// For this long, a catalog or an object store is assumed to apply a request whose sender has given up or died.
const LATE_COMMIT_MS: u64 = 600_000;
const MAX_DIRECTORY_BYTES: usize = 1_024;

impl Step<'_> {
    /// Records that a statement or a stream writes only in one directory, as the plug-in has reported.
    pub(super) fn narrow_writer(&mut self, owner: &LockOwner, request: &WriteRequest) {
        let Some(statement) = self.registry.with_current_attempt(owner, &request.attempt) else {
            return;
        };
        if request.asks_for_grant && safety::is_off(Safety::RevisionAtEnd) {
            return self.registry.raise_revision(EVERYTHING);
        }
        let is_directory =
            request.directory.ends_with('/') && request.directory.len() <= MAX_DIRECTORY_BYTES;
        // A pipeline starts streams, but is not a stream itself.
        if is_directory
            && statement.written_directory.is_none()
            && request.is_stream == is_streaming(statement)
        {
            self.set_write_scope(JobId(statement.job), &request.directory);
            if request.is_stream {
                // The stream may have created its table before this report, which changes the catalog.
                self.registry.raise_revision(EVERYTHING);
            }
        }
    }

    /// Removes a writer's restriction to one directory if a commit announces another directory. A partition can lie
    /// outside of its table's directory.
    pub(super) fn widen_writers(&mut self, owner: &LockOwner) {
        for lock in owner.locks.iter().filter(|it| !it.changes.is_empty()) {
            if let Some(statement) = self.registry.with_current_attempt(owner, &lock.attempt)
                && lock
                    .changes
                    .iter()
                    .any(|it| !it.starts_with(statement.write_scope()))
            {
                self.set_write_scope(JobId(statement.job), EVERYTHING);
            }
        }
    }

    fn set_write_scope(&mut self, job: JobId, scope: &str) {
        let mut id = String::new();
        self.registry.update_statement(job, |statement| {
            id.clone_from(&statement.session_id);
            statement.written_directory = Some(scope.to_owned());
        });
        self.statement_changed(job, &id);
    }

    /// Must be called when a statement abandons a commit whose server is lost. The statement's record already names the
    /// next server.
    pub(crate) fn detach_lost_commit(&mut self, job: JobId, write: &GuardedWrite) {
        if let Some(owner) = self.registry.lock_owner(&write.process) {
            self.detach_writer(
                server_of(owner).to_owned(),
                job.to_string(),
                EVERYTHING,
                owner.termination.is_none(),
            );
        }
    }

    /// Must be called at the end of a statement that was a running writer. `was_sent`: the statement has run on its
    /// present server.
    pub(crate) fn end_writer(&mut self, job: JobId, was_sent: bool) {
        let Ok(statement) = self.statement(job) else {
            return;
        };
        let scope = statement.write_scope().to_owned();
        if was_sent
            && statement.state() == StatementState::Failed
            && statement.written() == Written::Unknown
        {
            let may_run = statement.error.as_ref().is_some_and(is_unknown);
            self.detach_writer(
                self.server_id(&statement.server),
                job.to_string(),
                &scope,
                may_run,
            );
        }
        if scope == EVERYTHING || !safety::is_off(Safety::RevisionAtEnd) {
            self.registry.raise_revision(&scope);
        }
    }

    /// Must be called at the end of a batch's attempt, if the program may have run.
    pub(crate) fn end_writing_batch(&mut self, command: &EndBatch) {
        if safety::is_off(Safety::BatchIsWriter) {
            return;
        }
        let (id, may_run) = (
            BatchId(command.batch).to_string(),
            command.termination_evidence.is_empty(),
        );
        if may_run || command.error.as_ref().is_some_and(is_unknown) {
            self.detach_writer(id.clone(), id, EVERYTHING, may_run);
        }
        self.registry.raise_revision(EVERYTHING);
    }

    /// Lets ended work count as a writer. `owner` is the work's server or batch.
    fn detach_writer(
        &mut self,
        owner: String,
        name: String,
        scope: &str,
        needs_confirmed_termination: bool,
    ) {
        if !self.registry.is_sole_writer() {
            return;
        }
        self.expire_writers();
        let writers = &mut self.registry.records.revisions.detached_writers;
        let writer = writers.entry(owner).or_insert_with(|| DetachedWriter {
            scope: scope.to_owned(),
            ..DetachedWriter::default()
        });
        if writer.scope != scope {
            writer.scope = EVERYTHING.to_owned();
        }
        writer.name = name;
        writer.needs_confirmed_termination |= needs_confirmed_termination;
        writer.until_ms = self.now.saturating_add(LATE_COMMIT_MS);
    }

    /// Records that the lost work of this server or batch has stopped. The work's last requests can still take effect.
    pub(crate) fn record_writers_stopped(&mut self, owner: &str) {
        let writer = self
            .registry
            .records
            .revisions
            .detached_writers
            .get_mut(owner);
        if let Some(writer) = writer.filter(|it| it.needs_confirmed_termination) {
            (writer.needs_confirmed_termination, writer.until_ms) =
                (false, self.now.saturating_add(LATE_COMMIT_MS));
        }
    }

    /// Libra can forget a server that it cannot reach. If the registry knows the server's process, the termination of
    /// that process is still unconfirmed.
    pub(crate) fn record_removal_of(&mut self, id: &str) {
        if !self
            .registry
            .lock_owners()
            .any(|it| it.server_id == id && it.termination.is_none())
        {
            self.record_writers_stopped(id);
        }
    }

    /// A server that answers, and has no operation left to stop, runs no lost statement.
    pub(crate) fn record_answer_of(&mut self, server: &str) {
        let id = self.server_id(server);
        if self.registry.has_detached_writer(&id)
            && self.registry.kept_slots(server).next().is_none()
        {
            self.record_writers_stopped(&id);
        }
    }

    /// The successor of an exclusive server has the same name, but another id.
    fn server_id(&self, name: &str) -> String {
        self.registry
            .server_at(name)
            .map_or(name, |it| &it.id)
            .to_owned()
    }

    /// Ends the detached writers whose time is over.
    pub(crate) fn expire_writers(&mut self) {
        let writers = &mut self.registry.records.revisions.detached_writers;
        let ended: Vec<_> = writers
            .extract_if(.., |_, writer| {
                !writer.needs_confirmed_termination && writer.until_ms <= self.now
            })
            .collect();
        for (_, writer) in ended {
            self.registry.raise_revision(&writer.scope);
        }
    }

    pub(crate) fn record_writer(&mut self, command: &NoteWriter) -> Outcome {
        let writer = DetachedWriter {
            name: command.owner.clone(),
            until_ms: self.now.saturating_add(command.for_ms),
            ..DetachedWriter::default()
        };
        self.registry
            .records
            .revisions
            .detached_writers
            .insert(command.owner.clone(), writer);
        self.registry.raise_revision(EVERYTHING);
        self.expire_writers();
        Ok(done(true))
    }
}

fn is_unknown(error: &StatementError) -> bool {
    error.error_class == ErrorClass::OutcomeUnknown.name()
}
