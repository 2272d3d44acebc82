//! Converts the registry into snapshot records, and back.

use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::{
    self, BatchRecord, BatchState, OrphanedOperationRecord, RequestRecord, SessionRecord,
    SessionState, SnapshotHeader, SnapshotRecord, StagedPart, StatementRecord, StatementState,
};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{BatchId, JobId, SessionId};
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use super::Registry;
use super::indexes::Indexes;
use super::records::{
    FEATURE_LEVEL, PastKey, PastSubmission, Records, Staged, Submission, position_of,
};
use crate::error::RestoreError;

impl Registry {
    /// Returns the contents of the registry as snapshot records: the header, then all records of each kind in the
    /// order of their ids. The iterator keeps the state at the time of this call, even if the registry changes
    /// meanwhile.
    pub fn snapshot(&self) -> impl Iterator<Item = SnapshotRecord> + Send + use<> {
        let records = self.records.clone();
        let header = Entity::Header(header(&records));
        let nodes = records.nodes.into_values().map(Entity::Node);
        let pools = records.pools.into_values().map(Entity::Pool);
        let servers = records.servers.into_values();
        let tokens = records.tokens.into_values().map(Entity::Token);
        let kerberos_tokens = records.used_kerberos_tokens.into_values();
        let grants = records.grants.into_values().map(Entity::Grant);
        let users = records.users.into_values().map(Entity::User);
        let sessions = records.sessions.into_values();
        let states = records.session_states.into_values();
        let statements = records.statements.into_values();
        let batches = records.batches.into_values();
        let files = records.files.into_values().map(Entity::File);
        let contents = records.contents.into_values().map(Entity::Content);
        let past_keys = records.past_keys.into_iter().map(past_key);
        let orphaned_operations = records
            .orphaned_operations
            .into_values()
            .map(Entity::OrphanedOperation);
        let requests = records.requests.into_values();
        let marks = records.incomplete_tables.into_values();
        let staged = staged_parts(records.staged).map(Entity::Staged);
        std::iter::once(header)
            .chain(records.secrets.map(Entity::Secrets))
            .chain(nodes)
            .chain(pools)
            .chain(tokens)
            .chain(kerberos_tokens.map(Entity::UsedKerberosTokens))
            .chain(grants)
            .chain(records.owners.into_values().map(Entity::Ownership))
            .chain(records.policies.into_values().map(Entity::Policy))
            .chain(records.ranger_copy.map(Entity::RangerCopy))
            .chain(users)
            .chain(records.server_groups.into_values().map(Entity::ServerGroup))
            .chain(servers.map(Entity::Server))
            .chain(sessions.map(|session| Entity::Session(Arc::unwrap_or_clone(session))))
            .chain(states.map(|state| Entity::SessionState(Arc::unwrap_or_clone(state))))
            .chain(statements.map(|statement| Entity::Statement(Arc::unwrap_or_clone(statement))))
            .chain(batches.map(|batch| Entity::Batch(Arc::unwrap_or_clone(batch))))
            .chain(files)
            .chain(contents)
            .chain(past_keys)
            .chain(orphaned_operations)
            .chain(requests.map(|request| Entity::Request(Arc::unwrap_or_clone(request))))
            .chain(records.lock_owners.into_values().map(Entity::LockOwner))
            .chain(records.directory_versions.map(Entity::DirectoryVersions))
            .chain(marks.map(Entity::IncompleteTable))
            .chain(staged)
            .map(|entity| SnapshotRecord {
                entity: Some(entity),
            })
    }

    /// XXH3 hash of the snapshot. The hash is the same on all nodes at the same log index (invariant I9 in
    /// `ARCHITECTURE.md`). This function reads all records, so it is only for tests and administration.
    pub fn state_hash(&self) -> u64 {
        let mut hasher = Xxh3::new();
        for record in self.snapshot() {
            hasher.update(&record.encode_length_delimited_to_vec());
        }
        hasher.digest()
    }

    /// Restores a registry from its snapshot.
    ///
    /// # Errors
    /// If the records are incomplete, contradict each other, or have an unsupported feature level.
    pub fn restore(
        records: impl IntoIterator<Item = SnapshotRecord>,
    ) -> Result<Self, RestoreError> {
        Self::restore_at_level(FEATURE_LEVEL, records)
    }

    /// Like [`Registry::restore`], for a build that knows the feature levels up to `known_level`.
    pub(crate) fn restore_at_level(
        known_level: u32,
        records: impl IntoIterator<Item = SnapshotRecord>,
    ) -> Result<Self, RestoreError> {
        let records = read_records(known_level, records)?;
        let index = Indexes::build(&records);
        Ok(Self {
            settings_changed_at: (records.clock_ms, records.applied_index),
            records,
            index,
            known_level,
        })
    }
}

/// Reads all records of a snapshot or a backup, and checks that they fit together.
pub(crate) fn read_records(
    known_level: u32,
    records: impl IntoIterator<Item = SnapshotRecord>,
) -> Result<Records, RestoreError> {
    let mut input = records.into_iter().map(|record| SnapshotRecord {
        entity: record.entity.map(Entity::with_new_names),
    });
    let Some(SnapshotRecord {
        entity: Some(Entity::Header(header)),
    }) = input.next()
    else {
        return Err(RestoreError::NoHeader);
    };
    let mut records = records_of(&header, known_level)?;
    for (position, record) in (1..).zip(input) {
        add(&mut records, position, record)?;
    }
    check_references(&records)?;
    Ok(records)
}

fn past_key(((ended_at_ms, submission), key): (PastSubmission, PastKey)) -> Entity {
    let (job, batch) = match submission {
        Submission::Statement(job) => (job.0, 0),
        Submission::Batch(batch) => (0, batch.0),
    };
    Entity::PastKey(registry::PastKey {
        ended_at_ms,
        job,
        batch,
        key_hash: key.key_hash.to_be_bytes().to_vec(),
        body_hash: key.body_hash.to_be_bytes().to_vec(),
    })
}

/// The snapshot records of an unfinished restore: one for each part of the backup, or a single one if no part has
/// arrived yet.
fn staged_parts(staged: Option<Staged>) -> impl Iterator<Item = StagedPart> + Send {
    let Staged {
        restore_id, parts, ..
    } = staged.unwrap_or_default();
    let count = parts.len() as u64;
    let begun = (parts.is_empty() && !restore_id.is_empty()).then(Arc::default);
    let parts = (0..).zip(parts.into_iter().chain(begun));
    parts.map(move |(position, records)| StagedPart {
        restore_id: restore_id.clone(),
        position,
        parts: count,
        records: Arc::unwrap_or_clone(records),
    })
}

fn add_staged(records: &mut Records, part: StagedPart) -> Result<(), RestoreError> {
    let what = || format!("part {} of a backup", part.position);
    let staged = records.staged.get_or_insert_with(|| Staged {
        restore_id: part.restore_id.clone(),
        ..Staged::default()
    });
    if staged.restore_id != part.restore_id || part.restore_id.is_empty() {
        return Err(inconsistent(what(), "is of another restore"));
    }
    if part.position != staged.parts.len() as u64 {
        return Err(inconsistent(what(), "is not in its place"));
    }
    if part.parts > 0 {
        let bytes = part
            .records
            .iter()
            .map(|record| record.encoded_len() as u64);
        staged.bytes = staged.bytes.saturating_add(bytes.sum());
        staged.parts.push(Arc::new(part.records));
    }
    Ok(())
}

fn header(records: &Records) -> SnapshotHeader {
    SnapshotHeader {
        applied_index: records.applied_index,
        applied_term: records.applied_term,
        clock_ms: records.clock_ms,
        next_job: records.last_job.saturating_add(1),
        feature_level: records.feature_level,
        settings: records.settings,
        epoch_floor: records.epoch_floor,
        chosen_settings: records.chosen_settings.clone(),
        last_batch: records.last_batch,
        last_server: records.last_server,
        revisions: Some(records.revisions.clone()),
        lineage: Some(records.lineage.clone()),
        pool_charges: records.pool_charges.clone(),
        ranger_polls: Some(records.ranger_polls.clone()),
    }
}

fn records_of(header: &SnapshotHeader, known_level: u32) -> Result<Records, RestoreError> {
    if header.feature_level > known_level {
        return Err(RestoreError::TooNew {
            found: header.feature_level,
            known: known_level,
        });
    }
    Ok(Records {
        applied_index: header.applied_index,
        applied_term: header.applied_term,
        clock_ms: header.clock_ms,
        last_job: header.next_job.saturating_sub(1),
        epoch_floor: header.epoch_floor,
        feature_level: header.feature_level,
        settings: header.settings,
        chosen_settings: header.chosen_settings.clone(),
        last_batch: header.last_batch,
        last_server: header.last_server,
        lineage: header.lineage.clone().unwrap_or_default(),
        pool_charges: header.pool_charges.clone(),
        ranger_polls: header.ranger_polls.clone().unwrap_or_default(),
        revisions: header
            .revisions
            .clone()
            .filter(|_| !safety::is_off(Safety::ReplicatedRevision))
            .unwrap_or_default(),
        ..Records::default()
    })
}

fn add(records: &mut Records, position: usize, record: SnapshotRecord) -> Result<(), RestoreError> {
    match record
        .entity
        .ok_or(RestoreError::UnknownKind { position })?
    {
        Entity::Header(_) => Err(RestoreError::SecondHeader),
        Entity::Past(_) | Entity::PastBatch(_) | Entity::UsageDay(_) => {
            Err(RestoreError::UnknownKind { position })
        }
        Entity::Staged(part) => add_staged(records, part),
        Entity::Node(node) => insert(&mut records.nodes, node.node_id, node, "node"),
        Entity::Pool(pool) => insert(&mut records.pools, pool.name.clone(), pool, "pool"),
        Entity::Token(token) => insert(&mut records.tokens, token.id.clone(), token, "token"),
        Entity::UsedKerberosTokens(used) => {
            let all = &mut records.used_kerberos_tokens;
            insert(all, used.principal.clone(), used, "Kerberos tokens of")
        }
        Entity::Grant(record) => {
            let grant = record.grant.clone().unwrap_or_default();
            insert(&mut records.grants, grant.text(), record, "grant")
        }
        Entity::Policy(record) => {
            let policy = record.policy.clone().unwrap_or_default();
            let what = format!("the policy {}", policy.label());
            let earlier = records.policies.insert((policy.table, policy.name), record);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::Ownership(record) => {
            let what = format!("the owner of {}", record.to_grant().object());
            let earlier = records
                .owners
                .insert((record.name.clone(), record.kind), record);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::RangerCopy(copy) => {
            let what = "the copy of Ranger's policies".to_owned();
            let earlier = records.ranger_copy.replace(copy);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::Secrets(secrets) => {
            let what = "the secrets of the cluster".to_owned();
            let earlier = records.secrets.replace(secrets);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::User(user) => insert(&mut records.users, user.user.clone(), user, "user"),
        Entity::LockOwner(owner) => {
            let process = owner.process.clone();
            insert(&mut records.lock_owners, process, owner, "locks of")
        }
        Entity::DirectoryVersions(versions) => match records.directory_versions.replace(versions) {
            None => Ok(()),
            Some(_) => Err(RestoreError::Duplicate {
                what: "the versions of directories".to_owned(),
            }),
        },
        Entity::IncompleteTable(mark) => {
            // A backup also has a mark for each commit whose lock was stuck.
            mark.add_to(&mut records.incomplete_tables);
            Ok(())
        }
        Entity::Server(it) => insert(&mut records.servers, it.id.clone(), it, "server"),
        Entity::ServerGroup(it) => insert(&mut records.server_groups, it.name.clone(), it, "group"),
        Entity::Session(session) => {
            check_session(&session)?;
            let id = session.session_id.clone();
            insert(&mut records.sessions, id, Arc::new(session), "session")
        }
        Entity::SessionState(state) => {
            let id = state.session_id.clone();
            insert(&mut records.session_states, id, Arc::new(state), "state of")
        }
        Entity::Statement(statement) => {
            check_statement(&statement, records.last_job)?;
            let job = JobId(statement.job);
            insert(
                &mut records.statements,
                job,
                Arc::new(statement),
                "statement",
            )
        }
        Entity::Batch(batch) => {
            check_batch(&batch, records.last_batch)?;
            let id = BatchId(batch.batch);
            insert(&mut records.batches, id, Arc::new(batch), "batch")
        }
        Entity::File(file) => {
            let name = file.file.clone().unwrap_or_default().name;
            let what = format!("the file {name} of {}", file.user);
            let earlier = records.files.insert((file.user.clone(), name), file);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::Content(content) => {
            let what = "the content of a file".to_owned();
            let earlier = records.contents.insert(content.sha256.clone(), content);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::PastKey(key) => {
            let (what, submission) = match key.batch {
                0 => (
                    JobId(key.job).to_string(),
                    Submission::Statement(JobId(key.job)),
                ),
                batch => (
                    BatchId(batch).to_string(),
                    Submission::Batch(BatchId(batch)),
                ),
            };
            let what = format!("the key of {what}");
            let known = PastKey::of_record(&key);
            let known = known.ok_or_else(|| inconsistent(what.clone(), "has no valid hash"))?;
            let earlier = records
                .past_keys
                .insert((key.ended_at_ms, submission), known);
            earlier.map_or(Ok(()), |_| Err(RestoreError::Duplicate { what }))
        }
        Entity::OrphanedOperation(orphan) => insert(
            &mut records.orphaned_operations,
            JobId(orphan.job),
            orphan,
            "orphaned operation of",
        ),
        Entity::Request(request) => {
            check_request(&request, records)?;
            match records
                .requests
                .insert(position_of(&request), Arc::new(request))
            {
                None => Ok(()),
                Some(earlier) => Err(RestoreError::Duplicate {
                    what: format!("the request of entry {}", earlier.index),
                }),
            }
        }
    }
}

fn insert<K: Ord + std::fmt::Display, V>(
    map: &mut BTreeMap<K, V>,
    key: K,
    value: V,
    what: &str,
) -> Result<(), RestoreError> {
    match map.entry(key) {
        Entry::Occupied(entry) => Err(RestoreError::Duplicate {
            what: format!("{what} {}", entry.key()),
        }),
        Entry::Vacant(entry) => {
            entry.insert(value);
            Ok(())
        }
    }
}

fn inconsistent(what: String, problem: &'static str) -> RestoreError {
    RestoreError::Inconsistent { what, problem }
}

fn check_session(session: &SessionRecord) -> Result<(), RestoreError> {
    let id: SessionId = session
        .session_id
        .parse()
        .map_err(|source| RestoreError::SessionId { source })?;
    if session.state() == SessionState::Unspecified {
        return Err(inconsistent(
            format!("session {id}"),
            "has an unknown state",
        ));
    }
    Ok(())
}

fn check_statement(statement: &StatementRecord, last_job: u64) -> Result<(), RestoreError> {
    let what = || format!("statement {}", JobId(statement.job));
    if statement.state() == StatementState::Unspecified {
        return Err(inconsistent(what(), "has an unknown state"));
    }
    if statement.job == 0 || statement.job > last_job {
        return Err(inconsistent(what(), "has an id that was never assigned"));
    }
    Ok(())
}

fn check_batch(batch: &BatchRecord, last_batch: u64) -> Result<(), RestoreError> {
    let what = || format!("batch {}", BatchId(batch.batch));
    if batch.state() == BatchState::Unspecified {
        return Err(inconsistent(what(), "has an unknown state"));
    }
    if batch.batch == 0 || batch.batch > last_batch {
        return Err(inconsistent(what(), "has an id that was never assigned"));
    }
    Ok(())
}

fn check_request(request: &RequestRecord, records: &Records) -> Result<(), RestoreError> {
    let what = || format!("the request of entry {}", request.index);
    if request.index == 0 || request.index > records.applied_index {
        return Err(inconsistent(what(), "was never applied"));
    }
    if request.request_id.is_empty() || request.applied.is_none() {
        return Err(inconsistent(what(), "has no id or no answer"));
    }
    Ok(())
}

fn check_references(records: &Records) -> Result<(), RestoreError> {
    let orphan = records
        .statements
        .values()
        .find(|statement| !records.sessions.contains_key(&statement.session_id));
    if let Some(statement) = orphan {
        let what = format!("statement {}", JobId(statement.job));
        return Err(inconsistent(what, "has no session"));
    }
    let mut ids = BTreeSet::new();
    let mut requests = records.requests.values();
    if let Some(again) = requests.find(|request| !ids.insert(&request.request_id)) {
        let what = format!("the request of entry {}", again.index);
        return Err(inconsistent(what, "has the id of another"));
    }
    let belongs = |orphan: &OrphanedOperationRecord| {
        let statement = records.statements.get(&JobId(orphan.job));
        statement.is_some_and(|statement| statement.session_id == orphan.session_id)
    };
    match records
        .orphaned_operations
        .values()
        .find(|orphan| !belongs(orphan))
    {
        Some(orphan) => {
            let what = format!("orphaned operation of {}", JobId(orphan.job));
            Err(inconsistent(what, "has no statement of that session"))
        }
        None => Ok(()),
    }
}
