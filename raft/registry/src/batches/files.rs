//! Records uploaded files, and which nodes have replicas of file contents and batch logs.

use libra_proto::registry::put_file_replicas::Of;
use libra_proto::registry::{
    FileRecord, PutFile, PutFileReplicas, Rejection, RejectionCode, RemoveFiles, StoredFile,
};
use libra_proto::types::BatchId;

use crate::apply::limits::Need;
use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;
use crate::state::Registry;

/// Length of a SHA-256, in bytes.
const SHA256_BYTES: usize = 32;

impl Registry {
    /// Checks that there is room for a file. The file replaces the user's earlier file with the same name. While the
    /// file is still being uploaded, its SHA-256 is empty.
    ///
    /// # Errors
    /// When the limit of all uploaded files is reached, or the user's share of that limit.
    pub fn check_upload(
        &self,
        user: &str,
        file: &StoredFile,
        may_use_reserve: bool,
    ) -> Result<(), Rejection> {
        if self.content(&file.sha256).is_some() {
            // The same content is stored only once.
            return Ok(());
        }
        let earlier = self.file(user, &file.name);
        let earlier = earlier.and_then(|record| record.file.as_ref());
        // The earlier content counts as freed if nothing else needs it, such as an unfinished batch. It also counts as
        // freed during the upload, because the new content may turn out to be the same.
        let frees = |earlier: &&StoredFile| {
            file.sha256.is_empty() || self.needs_of_content(&earlier.sha256) == 1
        };
        let freed = earlier.filter(frees).map_or(0, |earlier| earlier.length);
        let bytes = Need {
            code: RejectionCode::TooManyFileBytes,
            subject: &file.name,
            user,
            limit: self.max_uploaded_bytes(),
            taken: self.uploaded_bytes(None).saturating_sub(freed),
            amount: file.length,
        };
        self.check_limit(&bytes, may_use_reserve, || {
            self.uploaded_bytes(Some(user)).saturating_sub(freed)
        })
    }
}

impl Step<'_> {
    pub(crate) fn put_file(&mut self, command: &PutFile) -> Outcome {
        let file = command.file.clone().ok_or_else(|| malformed("file"))?;
        if file.name.is_empty() || file.sha256.len() != SHA256_BYTES || command.nodes.is_empty() {
            return Err(malformed("file"));
        }
        // A node that has just started may not be registered yet. Then the client tries again.
        if self.registry.replicas_on(&command.nodes).is_empty() {
            return Err(reject(RejectionCode::NoNode, file.name.as_str()));
        }
        let may_use_reserve = self.command.may_use_reserve;
        self.registry
            .check_upload(&command.user, &file, may_use_reserve)?;
        let record = FileRecord {
            user: command.user.clone(),
            file: Some(file),
            stored_at_ms: self.now,
            used_at_ms: 0,
        };
        self.registry.put_file(record, &command.nodes);
        Ok(done(true))
    }

    pub(crate) fn put_file_replicas(&mut self, command: &PutFileReplicas) -> Outcome {
        if self.registry.replicas_on(&command.nodes).is_empty() {
            return Err(malformed("nodes"));
        }
        match &command.of {
            Some(Of::Batch(number)) => {
                let id = BatchId(*number);
                if self.batch(id)?.runs_attempt(command.attempt) {
                    return Err(reject(RejectionCode::IllegalTransition, id.to_string()));
                }
                let replicas = self.registry.replicas_on(&command.nodes);
                self.registry.update_batch(id, |batch| {
                    let mut logs = batch.earlier_logs.iter_mut().chain(&mut batch.log);
                    if let Some(log) = logs.find(|it| it.attempt == command.attempt) {
                        log.replicas = replicas;
                    }
                });
                self.batch_changed(id);
                Ok(done(true))
            }
            Some(Of::Sha256(sha256)) => {
                let is_known = self.registry.set_content_replicas(sha256, &command.nodes);
                Ok(done(is_known))
            }
            None => Err(malformed("of")),
        }
    }

    pub(crate) fn remove_files(&mut self, command: &RemoveFiles) -> Outcome {
        let mut changed = false;
        for file in &command.files {
            changed |= self.registry.remove_file(&file.user, &file.name);
        }
        Ok(done(changed))
    }
}
