//! Converts the records of a backup for a new cluster.
//!
//! **Invariant:** no statement runs twice. The old cluster may have continued after the backup. So the outcome of
//! statements that were active in the backup is unknown, no job id that the old cluster may have assigned is used
//! again, and epochs are higher than those of any old owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::registry::{
    AuthorizationMode, BatchRecord, BatchState, ChosenSettings, Incarnation,
    OrphanedOperationRecord, RangerCopy, Rejection, RejectionCode, Restored, ServerGroupRecord,
    ServerRecord, ServerState, SessionRecord, SessionReset, SessionState, Settings, Sharing,
    StatementRecord, StatementState, TokenRecord, Unreachable, UserRecord, Written,
};
use libra_proto::types::{
    AUTHORIZATION_SETTING, BatchId, DEFAULT_GROUP, ErrorClass, FOURTH_LEVEL, JobId,
    session_of_server, sorted_names, suspended_server_name,
};
use uuid::Uuid;

use crate::error::reject;
use crate::nodes::placement::{Load, place};
use crate::sessions::expiry::forget_resumption;
use crate::state::lost_state;
use crate::state::records::{MAX_RESETS, Records, has_ended, leave_order};
use crate::statements::lineage_reads;

/// Sessions restored from a backup give this as the reason for their reset.
const RESTORE_REASON: &str = "restored from a backup";
/// Number of job ids that are skipped after a restore. The old cluster may have accepted this many statements after
/// the backup.
const JOBS_SKIPPED: u64 = 1_000_000;

/// What is known about the new cluster, and needed to restore sessions in it.
pub(crate) struct Plan<'a> {
    /// Current registry time.
    pub(crate) now: u64,
    /// The servers of the new cluster; empty = the restored sessions keep their servers.
    pub(crate) servers: &'a [String],
    pub(crate) unreachable: &'a [Unreachable],
    /// 16 bytes that are unique to this restore. The ids of new Spark sessions are derived from them.
    pub(crate) seed: &'a [u8],
}

/// Returns the contents of the registry after the restore, and statistics of the restore. `present` contains the
/// records that the new cluster had before the restore.
pub(crate) fn restored_records(
    present: &Records,
    backup: Records,
    plan: &Plan,
) -> Result<(Records, Restored), Rejection> {
    let mut summary = Restored {
        sessions: backup.sessions.len() as u64,
        statements: backup.statements.len() as u64,
        pools: backup.pools.len() as u64,
        ..Restored::default()
    };
    let server_groups = server_groups(present, &backup);
    let moved = moved_servers(present, &backup, &server_groups, plan);
    let orphaned_operations = orphaned_operations(&backup, &moved);
    let mut restorer = SessionRestorer {
        present,
        plan,
        load: up_nodes(present),
        moved,
        busy: orphaned_operations
            .values()
            .map(|c| c.session_id.clone())
            .collect(),
    };
    let mut sessions = present.sessions.clone();
    let mut servers = present.servers.clone();
    for (id, session) in &backup.sessions {
        let (mut session, lives) = restorer.session(Arc::unwrap_or_clone(Arc::clone(session)))?;
        summary.sessions_reopened += u64::from(lives);
        // The old driver belongs to the old cluster, so the session gets a new server.
        let old = std::mem::take(&mut session.exclusive_server_id);
        if let Some(old) = backup.servers.get(&old).filter(|_| lives) {
            let server = launched_anew(old, &session, plan.now);
            session.exclusive_server_id.clone_from(&server.id);
            servers.insert(server.id.clone(), server);
        }
        sessions.insert(id.clone(), Arc::new(session));
    }
    let mut statements = BTreeMap::new();
    for (job, statement) in backup.statements {
        let owner = sessions.get(&statement.session_id);
        let owner = owner.map_or(0, |session| session.owner_node);
        let statement = Arc::unwrap_or_clone(statement);
        let statement = end_of(statement, owner, plan.now, &mut summary);
        statements.insert(job, Arc::new(statement));
    }
    let is_polled = |copy: &RangerCopy| present.nodes.values().any(|it| it.ranger == copy.source);
    let (settings, chosen_settings) = settings(present, backup.settings, backup.chosen_settings);
    let mut incomplete_tables = backup.incomplete_tables;
    for mark in present.incomplete_tables.values() {
        mark.clone().add_to(&mut incomplete_tables);
    }
    let floors = [present.epoch_floor, backup.epoch_floor];
    let records = Records {
        clock_ms: present.clock_ms.max(backup.clock_ms),
        last_job: backup.last_job.saturating_add(JOBS_SKIPPED),
        epoch_floor: floors.into_iter().max().unwrap_or_default(),
        settings,
        chosen_settings,
        pools: backup.pools,
        pool_charges: backup.pool_charges,
        grants: backup.grants,
        owners: backup.owners,
        policies: backup.policies,
        // A Ranger copy that the new cluster has downloaded is newer than the backup's copy.
        ranger_polls: match present.ranger_copy {
            Some(_) => present.ranger_polls.clone(),
            None => backup.ranger_polls,
        },
        ranger_copy: present
            .ranger_copy
            .clone()
            .or(backup.ranger_copy.filter(is_polled)),
        users: users(present, backup.users),
        tokens: tokens(present, backup.tokens),
        sessions,
        servers,
        server_groups,
        last_server: present.last_server.max(backup.last_server),
        statements,
        last_batch: backup.last_batch.saturating_add(JOBS_SKIPPED),
        batches: ended_batches(backup.batches, plan.now),
        // The contents of uploaded files are not in the backup.
        files: BTreeMap::new(),
        contents: BTreeMap::new(),
        past_keys: backup.past_keys,
        lineage: lineage_reads::restored(backup.lineage, JOBS_SKIPPED, plan.now),
        orphaned_operations,
        incomplete_tables,
        staged: None,
        ..present.clone()
    };
    Ok((records, summary))
}

/// Returns the users of the backup and those of the new cluster, with the groups of both. A user who is disabled in the
/// backup or in the new cluster stays disabled.
fn users(
    present: &Records,
    mut users: BTreeMap<String, UserRecord>,
) -> BTreeMap<String, UserRecord> {
    for (name, new) in &present.users {
        let user = users.entry(name.clone()).or_insert_with(|| new.clone());
        user.own_groups = sorted_names(user.own_groups.iter().chain(&new.own_groups));
        if new.is_disabled() {
            user.disabled_at_ms = new.disabled_at_ms;
            user.disabled_by.clone_from(&new.disabled_by);
        }
    }
    // The role follows from the tokens, and the backup's bootstrap token may be replaced.
    for user in users.values_mut() {
        user.is_admin = false;
    }
    users
}

/// Returns the tokens of the new cluster and those of the backup. The new cluster's tokens stay, because the operator
/// uses one of them. A token that is revoked in the backup or in the new cluster stays revoked.
fn tokens(
    present: &Records,
    backup: BTreeMap<String, TokenRecord>,
) -> BTreeMap<String, TokenRecord> {
    let mut tokens = present.tokens.clone();
    for (id, token) in backup {
        // The bootstrap token has the same id in each cluster, but may have another secret.
        let known = tokens.entry(id).or_insert_with(|| token.clone());
        if known.hash == token.hash && known.revoked_at_ms == 0 {
            known.revoked_at_ms = token.revoked_at_ms;
        }
    }
    tokens
}

/// Creates a server with the settings of the old server. The new server still has to be launched.
fn launched_anew(old: &ServerRecord, session: &SessionRecord, now: u64) -> ServerRecord {
    ServerRecord {
        // The id of the Spark session is unique, so the server can have the same id.
        id: session.spark_session_id.clone(),
        revision: 1,
        state: ServerState::Starting.into(),
        since_ms: now,
        session_id: session.session_id.clone(),
        conf: old.conf.clone(),
        server_group: old.server_group.clone(),
        ..ServerRecord::default()
    }
}

/// Returns the backup's settings. Their version is set to one above the version of this cluster's settings. If nobody
/// has chosen `authorization` in the backup, the new cluster keeps its value, so that a restore opens no table.
fn settings(
    present: &Records,
    backup: Option<Settings>,
    mut chosen: Option<ChosenSettings>,
) -> (Option<Settings>, Option<ChosenSettings>) {
    let Some(mut settings) = backup else {
        return (present.settings, present.chosen_settings.clone());
    };
    let own = present.settings.unwrap_or_default();
    settings.version = own.version.saturating_add(1);
    let choice = |chosen: &Option<ChosenSettings>| {
        chosen.as_ref()?.values.get(AUTHORIZATION_SETTING).cloned()
    };
    if present.feature_level >= FOURTH_LEVEL
        && settings.authorization() == AuthorizationMode::Off
        && choice(&chosen).is_none()
        && let Some(kept) = choice(&present.chosen_settings)
    {
        settings.authorization = own.authorization;
        let values = &mut chosen.get_or_insert_default().values;
        values.insert(AUTHORIZATION_SETTING.to_owned(), kept);
    }
    (Some(settings), chosen)
}

fn up_nodes(present: &Records) -> Load {
    let up = present.nodes.values().filter(|node| node.state().is_up());
    up.map(|node| (node.node_id, 0)).collect()
}

/// The groups of the new cluster, and those that only the backup has. The group `default` gets its servers from the new
/// cluster, and its sessions from the backup.
fn server_groups(present: &Records, backup: &Records) -> BTreeMap<String, ServerGroupRecord> {
    let mut groups = present.server_groups.clone();
    let old = backup.server_groups.get(DEFAULT_GROUP);
    if let Some((old, new)) = old.zip(groups.get_mut(DEFAULT_GROUP)) {
        restore_sharing(old, new, present.feature_level);
    }
    for group in backup
        .server_groups
        .values()
        .filter(|it| it.name != DEFAULT_GROUP)
    {
        groups
            .entry(group.name.clone())
            .or_insert_with(|| ServerGroupRecord {
                name: group.name.clone(),
                revision: 1,
                settings: group.settings.clone(),
                ..ServerGroupRecord::default()
            });
    }
    groups
}

/// Gives the group `default` the sharing level of the backup. But users with sessions of their own share one only if a
/// command has asked for that.
fn restore_sharing(old: &ServerGroupRecord, new: &mut ServerGroupRecord, level: u32) {
    let settings = new.settings.as_mut().filter(|it| !it.is_exclusive());
    let Some((settings, restored)) = settings.zip(old.settings.as_ref()) else {
        return;
    };
    if level >= FOURTH_LEVEL {
        if old.is_shared_without_command() && settings.sharing() == Sharing::PerUser {
            return;
        }
        new.is_sharing_from_command = Some(old.has_sharing_from_command());
    }
    settings.set_sharing(Sharing::Auto.or_inherited(restored.sharing()));
}

/// Servers in the backup that the new cluster does not have, each with the server that replaces it.
fn moved_servers(
    present: &Records,
    backup: &Records,
    groups: &BTreeMap<String, ServerGroupRecord>,
    plan: &Plan,
) -> BTreeMap<String, String> {
    let sessions = backup.sessions.values();
    // An exclusive server is launched anew under its old name, so its guests stay with their host.
    let shared = sessions
        .filter(|it| it.exclusive_server_id.is_empty() && session_of_server(&it.server).is_none());
    let suspended = shared.clone().filter_map(|session| {
        let settings = groups.get(session.group())?.settings.as_ref()?;
        settings.is_elastic().then(|| {
            (
                session.server.clone(),
                suspended_server_name(session.group()),
            )
        })
    });
    let all: BTreeMap<&String, &str> = shared.map(|it| (&it.server, it.group())).collect();
    let gone = all
        .into_iter()
        .filter(|(name, _)| !plan.servers.contains(name));
    let group_of = |id: &str| {
        present
            .servers
            .get(id)
            .map_or(DEFAULT_GROUP, ServerRecord::group)
    };
    let replaced = gone.enumerate().filter_map(|(turn, (name, group))| {
        let in_group = plan.servers.iter().filter(|it| group_of(it) == group);
        Some((name.clone(), in_group.cycle().nth(turn)?.clone()))
    });
    replaced.chain(suspended).collect()
}

/// Returns the orphaned operations, which may still run in Spark: those in the backup, and one for each
/// statement that was running. Operations on servers that the new cluster does not have cannot be cleaned up, so
/// they hold no slot.
fn orphaned_operations(
    backup: &Records,
    moved: &BTreeMap<String, String>,
) -> BTreeMap<JobId, OrphanedOperationRecord> {
    let running = backup.statements.values();
    let running = running.filter(|statement| statement.state() == StatementState::Running);
    let left = running.filter_map(|statement| {
        let session = backup.sessions.get(&statement.session_id)?;
        let incarnation = statement.incarnation_in(session)?.clone();
        session.exclusive_server_id.is_empty().then_some(())?;
        Some((
            JobId(statement.job),
            orphan(statement, session, incarnation),
        ))
    });
    let known = backup.orphaned_operations.iter();
    let known = known.map(|(job, orphan)| (*job, orphan.clone()));
    known
        .chain(left)
        .filter(|(_, orphan)| {
            !backup
                .servers
                .get(&orphan.server)
                .is_some_and(ServerRecord::is_elastic)
        })
        .filter(|(_, orphan)| session_of_server(&orphan.server).is_none())
        .filter(|(_, orphan)| !moved.contains_key(&orphan.server))
        .collect()
}

fn orphan(
    statement: &StatementRecord,
    session: &SessionRecord,
    incarnation: Incarnation,
) -> OrphanedOperationRecord {
    OrphanedOperationRecord {
        job: statement.job,
        session_id: session.session_id.clone(),
        server: statement.server.clone(),
        pool: statement.pool.clone(),
        operation_id: statement.operation_id.clone(),
        incarnation: Some(incarnation),
        is_express: statement.is_express(),
    }
}

/// Ends the statement if it was queued or running, and removes the list of nodes that have its result. Only results
/// that are stored in the registry itself survive.
fn end_of(
    mut statement: StatementRecord,
    owner: u64,
    now: u64,
    summary: &mut Restored,
) -> StatementRecord {
    if let Some(cache) = &mut statement.cache {
        // The tables may have been restored too, so their versions say nothing.
        cache.key.clear();
        cache.followed_job = 0;
    }
    // The cache entry has a revision of the old cluster.
    statement.cache_entry = None;
    let is_own = statement.cache_source().is_none();
    if let Some(result) = statement.result.as_mut().filter(|_| is_own) {
        result.replicas.clear();
        let is_lost = result.inline.is_empty() && result.rows > 0;
        summary.results_lost += u64::from(is_lost);
    }
    let was = match statement.state() {
        StatementState::Queued => "queued",
        StatementState::Running => "running",
        StatementState::Unspecified
        | StatementState::Succeeded
        | StatementState::Failed
        | StatementState::Cancelled => return statement,
    };
    let message = format!(
        "this cluster was restored from a backup in which the statement was {was}: the statement may have \
         run after the backup was taken"
    );
    statement.set_state(StatementState::Failed);
    statement.set_written(statement.written_if_it_can(Written::Unknown));
    statement.error = Some(ErrorClass::OutcomeUnknown.error(message));
    statement.completed_at_ms = now;
    statement.ended_on_node = owner;
    leave_order(&mut statement);
    statement.write = None;
    summary.outcomes_unknown += 1;
    statement
}

/// Ends the batches that had not ended, and removes the lists of nodes that have the logs. The logs are not in the backup.
fn ended_batches(
    batches: BTreeMap<BatchId, Arc<BatchRecord>>,
    now: u64,
) -> BTreeMap<BatchId, Arc<BatchRecord>> {
    let end = |(id, batch): (BatchId, Arc<BatchRecord>)| {
        let mut batch = Arc::unwrap_or_clone(batch);
        batch.log = None;
        batch.earlier_logs.clear();
        if !batch.state().has_ended() {
            let was = batch.state().label();
            let message = format!(
                "this cluster was restored from a backup in which the batch was {was}: the batch may have \
                 run after the backup was taken"
            );
            batch.set_state(BatchState::Failed);
            batch.error = Some(ErrorClass::OutcomeUnknown.error(message));
            batch.completed_at_ms = now;
        }
        (id, Arc::new(batch))
    };
    batches.into_iter().map(end).collect()
}

/// Restores sessions, one after another.
struct SessionRestorer<'a> {
    present: &'a Records,
    plan: &'a Plan<'a>,
    /// Number of restored sessions that each node has got so far. Contains only nodes that are UP.
    load: Load,
    moved: BTreeMap<String, String>,
    /// Ids of the sessions that have orphaned operations.
    busy: BTreeSet<String>,
}

impl SessionRestorer<'_> {
    /// Returns the restored session, and whether it is live.
    fn session(&mut self, mut session: SessionRecord) -> Result<(SessionRecord, bool), Rejection> {
        let id = session.session_id.clone();
        if let Some(server) = self.moved.get(&session.server) {
            session.server.clone_from(server);
        }
        if self.present.feature_level >= FOURTH_LEVEL {
            // A backup has no state of sessions.
            forget_resumption(&mut session);
        }
        let known = self.present.sessions.get(&id);
        let known = known.map_or(0, |session| session.epoch);
        session.epoch = session.epoch.max(known).saturating_add(1);
        let lives = match session.state() {
            SessionState::Starting | SessionState::Open => {
                self.begin_anew(&mut session)?;
                true
            }
            SessionState::Closing | SessionState::Unspecified => {
                session.set_state(SessionState::Closed);
                session.closed_at_ms = self.plan.now;
                false
            }
            SessionState::Closed | SessionState::Failed => false,
        };
        debug_assert!(lives || has_ended(&session), "{id}");
        if lives || self.busy.contains(&id) {
            session.owner_node = self.owner(&session)?;
        }
        Ok((session, lives))
    }

    /// Gives the session a new Spark session. For its users, this is like the loss of the old one.
    fn begin_anew(&self, session: &mut SessionRecord) -> Result<(), Rejection> {
        let seed = Uuid::from_slice(self.plan.seed);
        let seed = seed.map_err(|_| reject(RejectionCode::Malformed, "seed"))?;
        let next = Uuid::new_v5(&seed, session.session_id.as_bytes()).to_string();
        let now = self.plan.now;
        session.set_state(SessionState::Starting);
        lost_state::record_new_beginning(session, RESTORE_REASON, now);
        session.incarnation = None;
        session.untold_reset_ms = now;
        session.last_activity_ms = now;
        session.resets.push(SessionReset {
            at_ms: now,
            reason: RESTORE_REASON.to_owned(),
            old_spark_session_id: std::mem::replace(&mut session.spark_session_id, next),
            ..SessionReset::default()
        });
        session.keeps_state = false;
        let excess = session.resets.len().saturating_sub(MAX_RESETS);
        session.resets.drain(..excess);
        Ok(())
    }

    fn owner(&mut self, session: &SessionRecord) -> Result<u64, Rejection> {
        let barred = |node| {
            let mut pairs = self.plan.unreachable.iter();
            pairs.any(|pair| pair.node_id == node && pair.server == session.server)
        };
        let owner = place(&self.load, barred);
        let owner =
            owner.ok_or_else(|| reject(RejectionCode::NoNode, session.session_id.as_str()))?;
        if let Some(sessions) = self.load.get_mut(&owner) {
            *sessions = sessions.saturating_add(1);
        }
        Ok(owner)
    }
}
