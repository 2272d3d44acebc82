//! Files that users upload for their batches, and staged files, which statements read.
//!
//! **Invariant:** when an upload is acknowledged, its content is on as many nodes as results are, or on all that answer. A
//! file that exceeds the limit is replicated nowhere.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use libra_actors::statement::STAGED_PREFIX;
use libra_api::StoredFile;
use libra_proto::registry::{self, PutFile, RemoveFiles, command};
use libra_proto::types::{BatchId, FileName};
use libra_raft::registry::Registry;
use libra_storage::files::{BatchFileError, BatchFileKey, Upload, WorkbookError};

use super::logs::{LogStream, unreadable};
use crate::caller::forbidden;
use crate::error::rejection::refused;
use crate::{BatchService, Caller, ErrorCode, Held, Limit, ServiceError};

/// Number of bytes that arrive between two checks of the limit. Other uploads can use up the free space meanwhile.
const CHECK_INTERVAL_BYTES: u64 = 16 << 20;
/// Maximum number of staged files per user. Empty and duplicate files use no byte quota, but take room in the registry.
const MAX_STAGED_FILES: usize = 100;

/// The bytes of an uploaded file.
pub type FileStream = LogStream;

/// A file that is being uploaded.
#[derive(Debug)]
pub struct NewFile {
    pub name: FileName,
    upload: Upload,
    /// The file length for which the last check found room.
    checked_length: u64,
    /// Counts the bytes that have arrived, together with those of all other unfinished uploads on this node.
    arrived: Held,
}

impl BatchService {
    /// Starts to store a file of the caller. `length` is the file's length, if known.
    ///
    /// # Errors
    /// When the caller may not store it, there is no room for the file, the disk fails, or there is no leader.
    pub async fn new_file(
        &self,
        caller: &Caller,
        name: FileName,
        length: Option<u64>,
    ) -> Result<NewFile, ServiceError> {
        self.may_change_file(caller, &name).await?;
        let checked_length = length.unwrap_or_default();
        self.check_upload(caller, &name, checked_length, Vec::new())?;
        let holder = self.core.holder(caller.identity());
        let arrived = holder.hold(Limit::UploadedBytes, 0)?;
        let upload = self.core.results.batch_files().upload().await;
        let upload = upload.map_err(|error| unreadable(format!("`{name}`"), &error))?;
        Ok(NewFile {
            name,
            upload,
            checked_length,
            arrived,
        })
    }

    /// Checks that the caller may store or delete the file. A staged file is only data, so it needs no privilege: the
    /// statement that loads it needs the privileges on its table.
    async fn may_change_file(&self, caller: &Caller, name: &FileName) -> Result<(), ServiceError> {
        if !name.as_str().starts_with(STAGED_PREFIX) {
            return self.privileges.may_run_programs(caller).await;
        }
        caller.may_run()?;
        if self.privileges.statement_access(caller).is_reader {
            let user = caller.user();
            return Err(forbidden(format!(
                "this token of `{user}` is read-only, so it cannot load files"
            )));
        }
        self.core.catch_up(caller).await?;
        Ok(())
    }

    /// Deletes a file of the caller, if it exists. Batches that were already submitted keep its content.
    ///
    /// # Errors
    /// When the caller may not store such a file, or there is no leader.
    pub async fn delete_file(&self, caller: &Caller, name: &FileName) -> Result<(), ServiceError> {
        self.may_change_file(caller, name).await?;
        let (user, name) = (caller.user().to_string(), name.to_string());
        let Some(file) = self.core.view(|it| it.file(&user, &name)?.file.clone()) else {
            return Ok(());
        };
        let files = vec![registry::FileName { user, name }];
        let remove = command::Kind::RemoveFiles(RemoveFiles { files });
        self.core.propose(caller, remove).await?;
        self.remove_unneeded(&BatchFileKey::Content(file.sha256))
            .await;
        Ok(())
    }

    fn check_staged_count(&self, user: &str, name: &str) -> Result<(), ServiceError> {
        let others = |registry: &Registry| {
            let own = registry.files().filter(|it| it.user == user);
            own.filter_map(|it| it.file.as_ref())
                .filter(|it| it.name.starts_with(STAGED_PREFIX) && it.name != name)
                .count()
        };
        if name.starts_with(STAGED_PREFIX) && self.core.view(others) >= MAX_STAGED_FILES {
            let message = format!(
                "`{user}` already has {MAX_STAGED_FILES} staged files. Each expires after an hour"
            );
            return Err(ServiceError::new(ErrorCode::TooManyFileBytes, message));
        }
        Ok(())
    }

    /// Adds the next bytes of a file.
    ///
    /// # Errors
    /// When there is no room for them, or the disk fails.
    pub async fn write_file(
        &self,
        caller: &Caller,
        file: &mut NewFile,
        data: Bytes,
    ) -> Result<(), ServiceError> {
        let length = file.upload.length() + data.len() as u64;
        if length > file.checked_length {
            self.check_upload(caller, &file.name, length, Vec::new())?;
            file.checked_length = length + CHECK_INTERVAL_BYTES;
        }
        file.arrived.grow(data.len() as u64)?;
        let written = file.upload.write(data).await;
        written.map_err(|error| unreadable(format!("`{}`", file.name), &error))
    }

    /// Checks that there is room for a file. `sha256` is empty until the whole file has arrived.
    fn check_upload(
        &self,
        caller: &Caller,
        name: &FileName,
        length: u64,
        sha256: Vec<u8>,
    ) -> Result<(), ServiceError> {
        let limit = self.core.config().batches.upload_bytes;
        if length > limit {
            let message =
                format!("the file has more than {limit} bytes (libra.batches.upload-bytes)");
            return Err(ServiceError::new(ErrorCode::BodyTooLarge, message));
        }
        let file = registry::StoredFile {
            name: name.to_string(),
            sha256,
            length,
        };
        let (user, may_use_reserve) = (caller.user().as_str(), caller.may_use_reserve());
        self.check_staged_count(user, &file.name)?;
        let checked = self
            .core
            .view(|registry| registry.check_upload(user, &file, may_use_reserve));
        checked.map_err(|rejection| refused(&rejection))
    }

    /// Completes an upload: replicates the file to other nodes, and records the file. The file replaces an earlier file
    /// with this name. Batches that were already submitted keep the earlier content. A staged workbook is stored as its
    /// cells, because Spark cannot read workbooks.
    ///
    /// # Errors
    /// When a limit is reached, a workbook is not valid, the disk fails, or there is no leader.
    pub async fn put_file(
        &self,
        caller: &Caller,
        file: NewFile,
    ) -> Result<StoredFile, ServiceError> {
        let (name, mut upload) = (file.name, file.upload);
        if name.as_str().starts_with(STAGED_PREFIX)
            && name.as_str().to_ascii_lowercase().ends_with(".xlsx")
        {
            let unpacked = upload.unpack_workbook().await;
            upload = unpacked.map_err(|error| refused_workbook(&name, error))?;
        }
        let length = upload.length();
        // A refused file must not be stored. The file is still incomplete here, so a refusal leaves nothing behind.
        self.check_upload(caller, &name, length, Vec::new())?;
        let what = format!("`{name}`");
        let sha256 = upload.finish().await;
        let sha256 = sha256.map_err(|error| unreadable(what.clone(), &error))?;
        let key = BatchFileKey::Content(sha256.clone());
        if let Err(error) = self.check_upload(caller, &name, length, sha256.clone()) {
            self.remove_unneeded(&key).await;
            return Err(error);
        }
        let wanted = self.core.view(|registry| registry.wanted_replicas());
        let files = self.core.results.batch_files();
        let replicas = files.spread(&key, length, wanted.saturating_sub(1)).await;
        let this_node = self.core.options.node_id;
        let nodes = std::iter::once(this_node).chain(replicas);
        let file = registry::StoredFile {
            name: name.to_string(),
            sha256,
            length,
        };
        let put = command::Kind::PutFile(PutFile {
            user: caller.user.to_string(),
            file: Some(file.clone()),
            nodes: nodes.map(|node| node.0).collect(),
        });
        // The upload may have taken longer than the caller's deadline for the leader.
        let proposing = self.core.with_new_deadline(caller);
        if let Err(rejection) = self.core.try_propose(&proposing, put).await? {
            self.remove_unneeded(&key).await;
            return Err(refused(&rejection));
        }
        // A concurrent upload of the same content may have been refused, and may have removed the content.
        match files.length_here(&key).await {
            Ok(Some(_)) => Ok(StoredFile::of(&file)),
            found => {
                let file = key.to_string();
                let error = found.err().unwrap_or(BatchFileError::Nowhere { file });
                Err(unreadable(what, &error))
            }
        }
    }

    /// Removes the content of a refused or deleted file from this node, unless the registry needs it for another file.
    async fn remove_unneeded(&self, key: &BatchFileKey) {
        let BatchFileKey::Content(sha256) = key else {
            return;
        };
        if self
            .core
            .view(|registry| registry.content(sha256).is_none())
            && let Err(error) = self.core.results.batch_files().remove(key).await
        {
            tracing::warn!(%error, file = %key, "cannot delete an unneeded upload yet");
        }
    }

    /// Reads an uploaded file for a batch's driver. Returns the content that the file had when the batch was submitted.
    ///
    /// # Errors
    /// When the batch has no driver with this secret or no such file, or no node that has the file answers.
    pub async fn batch_file(
        self: &Arc<Self>,
        caller: &Caller,
        id: BatchId,
        secret: &str,
        name: &str,
    ) -> Result<(u64, FileStream), ServiceError> {
        let batch = self.batch_of_driver(caller, id, secret).await?;
        let upload = batch.uploads.iter().find(|upload| upload.name == name);
        let upload = upload.ok_or_else(|| {
            let message = format!("`{id}` has no file `{name}`");
            ServiceError::new(ErrorCode::NotFound, message)
        })?;
        let (sha256, length) = (upload.sha256.clone(), upload.length);
        let (service, what) = (self.clone(), format!("`{name}`"));
        let parts = stream::try_unfold(0, move |at| {
            let (service, sha256, what) = (service.clone(), sha256.clone(), what.clone());
            async move {
                if at >= length {
                    return Ok(None);
                }
                let data = service.read_content(&sha256, at, what).await?;
                let next = at + data.len() as u64;
                Ok(Some((data, next)))
            }
        });
        let mut parts: FileStream = Box::pin(parts);
        // An error before the first byte becomes an error response, not a broken stream.
        let first = parts.next().await.transpose()?;
        let first = stream::iter(first.map(Ok));
        Ok((length, Box::pin(first.chain(parts))))
    }

    async fn read_content(
        &self,
        sha256: &[u8],
        at: u64,
        what: String,
    ) -> Result<Bytes, ServiceError> {
        let content = self.core.view(|registry| registry.content(sha256).cloned());
        let replicas = content.map(|content| content.replicas).unwrap_or_default();
        let key = BatchFileKey::Content(sha256.to_vec());
        let files = self.core.results.batch_files();
        match files.read(&key, &replicas, at).await {
            Ok(data) if !data.is_empty() => Ok(data),
            Ok(_) => {
                let message = format!("no node has {what} any more");
                Err(ServiceError::new(ErrorCode::FileUnavailable, message))
            }
            Err(error) => Err(unreadable(what, &error)),
        }
    }
}

fn refused_workbook(name: &FileName, error: WorkbookError) -> ServiceError {
    let shown = name.as_str().rsplit('~').next().unwrap_or_default();
    let code = match error {
        WorkbookError::Io(error) => return unreadable(format!("`{name}`"), &error.into()),
        WorkbookError::TooLarge | WorkbookError::TooManyTexts => ErrorCode::BodyTooLarge,
        WorkbookError::Invalid(_) => ErrorCode::InvalidRequest,
    };
    ServiceError::new(code, format!("{shown} {error}"))
}
