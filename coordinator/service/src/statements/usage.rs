//! What statements consume in Spark.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use libra_proto::registry::Usage;
use libra_raft::registry::{ListedStream, Registry};
use libra_storage::history::{DailyCoreTimes, NamedUsage, UsageBy, UsageReport};

use crate::{Caller, ServiceError, StatementService};

/// What a statement has consumed so far, as counted by Libra's plug-in in Spark.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MeasuredUsage {
    pub usage: Usage,
    /// Whether tasks of the statement still run. They can outlive the statement.
    pub has_tasks: bool,
    /// Whether a policy has applied. Then the counts of `usage` are hidden.
    pub is_bound: bool,
}

/// What each sum of usage belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// The history has these sums.
    Stored(UsageBy),
    /// A user counts for each group that they are in now.
    UserGroup,
}

/// The name of the sum for users who are in no group.
const NO_GROUP: &str = "(no group)";

/// The usage of a period, and of each of its days.
#[derive(Debug, Clone, Default)]
pub struct DailyUsage {
    /// The longest core time first.
    pub sums: Vec<NamedUsage>,
    /// For each day: the core times of the first sums, and then that of all the others together.
    pub days: DailyCoreTimes,
}

/// A sum, and the names of the stored sums that it consists of.
type SumWithParts = (NamedUsage, Vec<String>);

impl StatementService {
    /// Returns what a statement has consumed so far. `None` if it had no tasks, tables or streams yet, or if Spark has no
    /// plug-in.
    pub(crate) fn measured_usage(&self, server: &str, operation_id: &str) -> Option<MeasuredUsage> {
        let operation = self.servers.spark_operation(server, operation_id)?;
        let measured = MeasuredUsage {
            usage: operation.visible_usage(),
            has_tasks: operation.running_tasks > 0,
            is_bound: !operation.policies.is_empty(),
        };
        let uses_tables = !(operation.reads.is_empty() && operation.writes.is_empty());
        (measured.has_tasks
            || measured.usage != Usage::default()
            || uses_tables
            || measured.is_bound
            || !operation.streams.is_empty())
        .then_some(measured)
    }

    /// Returns the streaming queries of the running statements and batches that the caller may see.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn running_streams(
        &self,
        caller: &Caller,
    ) -> Result<Vec<ListedStream>, ServiceError> {
        self.core.catch_up(caller).await?;
        let mut streams = self.core.view(Registry::running_streams);
        streams.retain(|it| caller.sees(&it.user));
        Ok(streams)
    }

    /// Sums up what statements have consumed, for each user, group, pool or tag. Sorted by core time, longest first.
    ///
    /// A statement counts on the day (UTC) on which it ended, a streaming query on each day on which it ran.
    /// Every day that overlaps `period_ms` is included in full.
    /// `period_ms` is in milliseconds since the Unix epoch. A caller who sees only their own statements gets only their
    /// own usage.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn usage(
        &self,
        caller: &Caller,
        by: Grouping,
        period_ms: Range<u64>,
    ) -> Result<Vec<NamedUsage>, ServiceError> {
        let sums = self.sums(caller, by, period_ms).await?;
        Ok(sums.into_iter().map(|(sum, _)| sum).collect())
    }

    /// Like [`StatementService::usage`], with the daily core times of the first `named` sums.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn daily_usage(
        &self,
        caller: &Caller,
        by: Grouping,
        period_ms: Range<u64>,
        named: usize,
    ) -> Result<DailyUsage, ServiceError> {
        let sums = self.sums(caller, by, period_ms.clone()).await?;
        let (sums, mut parts): (Vec<_>, Vec<_>) = sums.into_iter().unzip();
        let others = parts.split_off(named.min(parts.len())).concat();
        parts.push(others);
        let days = self
            .core
            .registry
            .history
            .daily_core_times(report(caller, by, period_ms), parts)
            .await;
        Ok(DailyUsage { sums, days: days? })
    }

    async fn sums(
        &self,
        caller: &Caller,
        by: Grouping,
        period_ms: Range<u64>,
    ) -> Result<Vec<SumWithParts>, ServiceError> {
        self.core.catch_up(caller).await?;
        let stored = self
            .core
            .registry
            .history
            .usage(report(caller, by, period_ms))
            .await?;
        Ok(match by {
            Grouping::Stored(_) => stored
                .into_iter()
                .map(|it| (it.clone(), vec![it.name]))
                .collect(),
            Grouping::UserGroup => self
                .core
                .view(|registry| by_group(&stored, |user| registry.groups_of(user))),
        })
    }
}

fn report(caller: &Caller, by: Grouping, period_ms: Range<u64>) -> UsageReport {
    UsageReport {
        by: match by {
            Grouping::Stored(by) => by,
            Grouping::UserGroup => UsageBy::User,
        },
        user: caller.sees_only().map(ToString::to_string),
        // Viewers get no hidden counts, because a user whom a policy binds can also have a viewer's token.
        with_hidden_counts: caller.may_administer().is_ok(),
        period_ms,
    }
}

fn by_group(users: &[NamedUsage], groups_of: impl Fn(&str) -> Vec<String>) -> Vec<SumWithParts> {
    let mut sums: BTreeMap<String, SumWithParts> = BTreeMap::new();
    for user in users {
        let mut groups = groups_of(&user.name);
        if groups.is_empty() {
            groups.push(NO_GROUP.to_owned());
        }
        for group in groups {
            let (sum, members) = sums.entry(group.clone()).or_default();
            sum.name = group;
            sum.add(user);
            members.push(user.name.clone());
        }
    }
    let mut sums: Vec<_> = sums.into_values().collect();
    sums.sort_by_key(|(sum, _)| Reverse(sum.usage.core_ms));
    sums
}
