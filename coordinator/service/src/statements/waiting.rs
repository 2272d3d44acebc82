//! Finds out what statements wait for. For a statement that is queued or waits to run again, the reason comes from the
//! registry and the state of the Spark servers.
//! For a running statement, the reason comes from Libra's plug-in in Spark: the statement can wait for
//! a table, for shared work, or for a core.

use std::collections::BTreeMap;

use libra_proto::admin::{WaitReason, WaitingFor};
use libra_proto::registry::{
    AuthorizationMode, ExpressSlot, OrphanedOperationRecord, SessionRecord, StatementRecord,
    StatementState,
};
use libra_proto::types::{JobId, NodeId, SessionId};
use libra_raft::registry::{self, Registry, holds_slot};

use crate::spark::group_load::GroupLoad;
use crate::writes::locks::{describe_wait, waiting_for_recovery};
use crate::{BackgroundService, StatementService};

const OTHER_RETRY: &str = "its Spark server was lost, and another statement runs again first. \
    They run one at a time, because one of them may have ended that server";
const GAVE_UP: &str = "it passed the queue as a small query, but needs more work than one";

impl StatementService {
    /// Finds out what the statements in `records` wait for. Those that wait for nothing are left out. Reads each queue
    /// only once.
    pub(crate) fn waiting_for<'a>(
        &self,
        registry: &Registry,
        records: impl IntoIterator<Item = &'a StatementRecord>,
    ) -> BTreeMap<JobId, WaitingFor> {
        let records: Vec<&StatementRecord> = records.into_iter().collect();
        let queued = registry.waiting(records.iter().copied()).into_iter();
        let mut groups = BTreeMap::new();
        let queued = queued.map(|(job, waiting)| {
            if waiting.reason == registry::WaitReason::OtherRetry {
                return (job, waiting_for_other_retry());
            }
            let is_paused = waiting.reason == registry::WaitReason::PoolPaused;
            let statement = registry.statement(job).filter(|_| !is_paused);
            let defect = statement.and_then(|it| self.servers.describe_defect(&it.server));
            let mut job_ids = Vec::new();
            let reason = match waiting.reason {
                registry::WaitReason::EarlierStatement(first) => {
                    job_ids.push(first.to_string());
                    WaitReason::EarlierStatement
                }
                registry::WaitReason::PoolPaused => WaitReason::PoolPaused,
                _ if defect.is_some() => WaitReason::SparkUnreachable,
                _ if self.is_server_unreachable(registry, job) => WaitReason::SparkUnreachable,
                registry::WaitReason::Slot | registry::WaitReason::OtherRetry => WaitReason::Slot,
                registry::WaitReason::PoolLimit => WaitReason::PoolLimit,
                registry::WaitReason::SessionStarting => WaitReason::SessionStarting,
            };
            let waiting_for = WaitingFor {
                reason: reason.into(),
                ahead: waiting.ahead,
                message: defect.unwrap_or_default(),
                job_ids,
                ..WaitingFor::default()
            };
            let mut waiting_for = with_kept_slots(registry, job, waiting_for);
            let session = statement.and_then(|it| registry.session(&it.session_id.parse().ok()?));
            let lacks_server = |it: &&SessionRecord| match waiting_for.reason() {
                WaitReason::SessionStarting => it.is_suspended(),
                // Another server would not help a session whose own statements hold all taken slots of its server.
                WaitReason::Slot => it.session_id.parse().is_ok_and(|id| {
                    registry.counts(&id).running < registry.slots_taken(&it.server).into()
                }),
                _ => false,
            };
            if let Some(session) = session
                .filter(|it| registry.is_elastic(it.group()))
                .filter(lacks_server)
            {
                let group = groups.entry(session.group());
                if let Some((reason, message)) =
                    group.or_insert_with_key(|it| self.waiting_for_server(registry, it))
                {
                    waiting_for.set_reason(*reason);
                    waiting_for.message.clone_from(message);
                }
            }
            (job, waiting_for)
        });
        let running = records.into_iter();
        let running = running.filter(|it| it.state() == StatementState::Running);
        let running = running.filter_map(|record| {
            let waiting_for = waiting_after_skip(record)
                .or_else(|| waiting_for_recovery(registry, record))
                .or_else(|| self.waiting_after_give_up(registry, record))
                .or_else(|| self.waiting_for_table(registry, record))
                .or_else(|| self.waiting_for_shared_work(registry, record))
                .or_else(|| self.waiting_for_ended(registry, record))
                .or_else(|| self.waiting_for_core(registry, record))?;
            Some((JobId(record.job), waiting_for))
        });
        // If a statement is in both lists, its reason from `running` wins.
        queued.chain(running).collect()
    }

    /// Why an elastic group has fewer ready servers than it needs, with details. `None` if it has enough, or has not
    /// decided yet to launch another.
    fn waiting_for_server(&self, registry: &Registry, name: &str) -> Option<(WaitReason, String)> {
        let options = self.core.options();
        let group = GroupLoad::read(
            registry,
            &options.config,
            &options.servers,
            name,
            registry.clock_ms().max(crate::clock::now_ms()),
        )
        .group;
        let ready = group.servers.iter().filter(|it| it.is_ready()).count();
        (group.demand().servers as usize > ready).then_some(())?;
        let max = group.limits?.max;
        let starting = group.servers.iter().filter(|it| it.is_starting());
        let failed = registry.server_group(name)?.failed_starts.as_ref();
        match (starting.min_by_key(|it| it.lacks_capacity), failed) {
            (Some(it), _) if it.lacks_capacity => Some((
                WaitReason::NoCapacity,
                format!(
                    "{} waits for {}",
                    it.id,
                    registry.server(&it.id)?.waits_for()
                ),
            )),
            (Some(it), _) => Some((WaitReason::ServerStarting, format!("{} is starting", it.id))),
            _ if group.servers.len() >= max as usize => {
                Some((WaitReason::GroupAtMax, format!("max of {name} is {max}")))
            }
            (_, Some(it)) if it.no_capacity => Some((WaitReason::NoCapacity, it.reason.clone())),
            (_, Some(it)) => Some((
                WaitReason::ServerStarting,
                format!("the last start has failed: {}", it.reason),
            )),
            _ => (ready == 0).then(|| (WaitReason::ServerStarting, String::new())),
        }
    }

    /// The wait for a slot of a statement that was suspended when it left the small path. `None` if a policy may apply:
    /// the user must not learn that the statement looked small (invariant I23 in `ARCHITECTURE.md`).
    fn waiting_after_give_up(
        &self,
        registry: &Registry,
        statement: &StatementRecord,
    ) -> Option<WaitingFor> {
        if statement.express_slot() != ExpressSlot::Suspended || !holds_slot(statement) {
            return None;
        }
        let operation = self
            .servers
            .spark_operation(&statement.server, &statement.operation_id);
        let has_no_policy = operation.map_or_else(
            || registry.authorization_mode() == AuthorizationMode::Off,
            |it| it.policies.is_empty(),
        );
        has_no_policy.then(|| WaitingFor {
            reason: WaitReason::Slot.into(),
            message: GAVE_UP.to_owned(),
            ..WaitingFor::default()
        })
    }

    /// The table that a running statement waits for, with the statements that use the table. `None` if it waits for no
    /// table.
    fn waiting_for_table(
        &self,
        registry: &Registry,
        statement: &StatementRecord,
    ) -> Option<WaitingFor> {
        let operation = self
            .servers
            .spark_operation(&statement.server, &statement.operation_id)?;
        let wait = operation.waits_for.as_ref()?;
        let jobs = registry.jobs_of_operations(&wait.operations);
        Some(WaitingFor {
            reason: WaitReason::Table.into(),
            ahead: wait.operations.len() as u64,
            table: wait.table.clone(),
            job_ids: jobs.iter().map(JobId::to_string).collect(),
            message: describe_wait(registry, &statement.operation_id),
        })
    }

    /// If a running statement waits for work that other statements have begun, returns those statements.
    fn waiting_for_shared_work(
        &self,
        registry: &Registry,
        statement: &StatementRecord,
    ) -> Option<WaitingFor> {
        let operation = self
            .servers
            .spark_operation(&statement.server, &statement.operation_id)?;
        let workers = operation.shared_work.as_ref()?;
        let jobs = registry.jobs_of_operations(workers);
        Some(WaitingFor {
            reason: WaitReason::SharedWork.into(),
            ahead: workers.len() as u64,
            job_ids: jobs.iter().map(JobId::to_string).collect(),
            ..WaitingFor::default()
        })
    }

    /// If all tasks of a running statement wait for cores, returns the statements that hold them.
    fn waiting_for_core(
        &self,
        registry: &Registry,
        statement: &StatementRecord,
    ) -> Option<WaitingFor> {
        let operation = self
            .servers
            .spark_operation(&statement.server, &statement.operation_id)?;
        let wait = operation.core_wait.as_ref()?;
        let jobs = registry.jobs_of_operations(&wait.holders);
        let message = match wait.spared_work.join(", ").as_str() {
            "" => String::new(),
            work => format!("preemption spares their tasks, because of {work}"),
        };
        Some(WaitingFor {
            reason: WaitReason::Core.into(),
            ahead: wait.holders.len() as u64,
            job_ids: jobs.iter().map(JobId::to_string).collect(),
            message,
            ..WaitingFor::default()
        })
    }

    /// If a running statement has no core because Spark still computes ended statements, returns those statements.
    fn waiting_for_ended(
        &self,
        registry: &Registry,
        statement: &StatementRecord,
    ) -> Option<WaitingFor> {
        if !holds_slot(statement) {
            return None;
        }
        let has_tasks = |operation_id: &str| {
            let operation = self
                .servers
                .spark_operation(&statement.server, operation_id);
            operation.is_some_and(|operation| operation.running_tasks > 0)
        };
        let kept = registry.kept_slots(&statement.server);
        let job_ids = job_ids(kept.filter(|kept| has_tasks(&kept.operation_id)));
        let waits = !job_ids.is_empty() && !has_tasks(&statement.operation_id);
        waits.then(|| WaitingFor {
            reason: WaitReason::SparkBusy.into(),
            ahead: job_ids.len() as u64,
            job_ids,
            ..WaitingFor::default()
        })
    }

    /// Whether the node that owns the statement's session cannot reach the session's Spark server. If another node
    /// is the owner, the answer is what that node has reported to the leader.
    fn is_server_unreachable(&self, registry: &Registry, job: JobId) -> bool {
        let options = self.core.options();
        let Some(statement) = registry.statement(job) else {
            return false;
        };
        let session = statement.session_id.parse::<SessionId>().ok();
        let session = session.and_then(|id| registry.session(&id));
        let owner = NodeId(session.map_or(0, |session| session.owner_node));
        let server = statement.server.as_str();
        if owner == options.node_id {
            return options.servers.is_up(server) == Some(false);
        }
        let mut unreachable = self.core.unreachable().into_iter();
        unreachable.any(|pair| pair.node_id == owner.0 && pair.server == server)
    }
}

impl BackgroundService {
    /// The number of running statements whose tasks all wait for cores, by pool.
    pub fn statements_waiting_for_core(&self) -> BTreeMap<String, u64> {
        self.view(|registry| self.pools.count_core_waits(registry))
    }
}

fn waiting_for_other_retry() -> WaitingFor {
    WaitingFor {
        reason: WaitReason::Slot.into(),
        ahead: 1,
        message: OTHER_RETRY.to_owned(),
        ..WaitingFor::default()
    }
}

/// What a query waits for after Spark has skipped it. The equal query is not named, because it may be another user's.
fn waiting_after_skip(statement: &StatementRecord) -> Option<WaitingFor> {
    let (reason, ahead) = match statement.followed_job() {
        Some(_) => (WaitReason::EqualQuery, 1),
        None => (WaitReason::Slot, 0),
    };
    statement.waits_after_skip().then(|| WaitingFor {
        reason: reason.into(),
        ahead,
        ..WaitingFor::default()
    })
}

/// If a queued statement waits for a slot that ended statements still hold, adds their ids to `waiting_for`.
fn with_kept_slots(registry: &Registry, job: JobId, waiting_for: WaitingFor) -> WaitingFor {
    let Some(statement) = registry.statement(job) else {
        return waiting_for;
    };
    let kept = registry.kept_slots(&statement.server);
    let job_ids = match waiting_for.reason() {
        WaitReason::Slot => job_ids(kept.filter(|it| !it.is_express)),
        WaitReason::PoolLimit => {
            job_ids(registry.kept_slots_of_pool(&statement.server, &statement.pool))
        }
        _ => Vec::new(),
    };
    if job_ids.is_empty() {
        return waiting_for;
    }
    WaitingFor {
        reason: WaitReason::SparkBusy.into(),
        job_ids,
        ..waiting_for
    }
}

fn job_ids<'a>(
    orphaned_operations: impl Iterator<Item = &'a OrphanedOperationRecord>,
) -> Vec<String> {
    orphaned_operations
        .map(|orphan| JobId(orphan.job).to_string())
        .collect()
}
