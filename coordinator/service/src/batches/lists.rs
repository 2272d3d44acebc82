//! Finds batches: recent ones in the registry, older ones in the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_api::{Batch, BatchList, BatchState};
use libra_proto::registry::{self, BatchRecord};
use libra_proto::types::BatchId;
use libra_storage::history::BatchSearch;

use crate::clock::millis;
use crate::{BatchService, Caller, ServiceError, StatementFilter};

/// Which batches to list.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BatchFilter {
    pub user: Option<String>,
    pub pool: Option<String>,
    pub state: Option<BatchState>,
    pub name: Option<String>,
    /// Only batches that this filter would select if they were statements.
    pub as_statement: Option<StatementFilter>,
}

impl BatchService {
    /// Returns a page of the batches that match the filter, newest first. `after` is the last batch of the previous
    /// page (`None` = first page), so only older batches are returned. `limit` must be at least 1.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn batches(
        &self,
        caller: &Caller,
        filter: &BatchFilter,
        after: Option<BatchId>,
        limit: usize,
    ) -> Result<BatchList, ServiceError> {
        self.core.catch_up(caller).await?;
        let before = after.unwrap_or(BatchId(u64::MAX));
        let wanted = limit.saturating_add(1);
        let search = BatchSearch {
            user: filter.user.clone(),
            pool: filter.pool.clone(),
            state: filter.state.map(|it| registry::BatchState::from(it).into()),
            numbers: 0..before.0,
            name: filter.name.clone(),
            as_statement: filter.as_statement.clone(),
            now_ms: self.core.now_ms(),
        };
        let mut found: BTreeMap<u64, Arc<BatchRecord>> = self.core.view(|registry| {
            let recent = registry.batches_before(before);
            let recent = recent.filter(|it| caller.sees(&it.user) && search.matches(it));
            recent
                .take(wanted)
                .map(|it| (it.batch, Arc::clone(it)))
                .collect()
        });
        // Somebody who sees only their own batches finds nothing in the history of another user.
        let owner = caller.sees_only().map(ToString::to_string);
        let is_empty = owner.is_some() && filter.user.is_some() && filter.user != owner;
        let ended = filter.state.is_none_or(BatchState::has_ended);
        if !is_empty && ended {
            let search = BatchSearch {
                user: owner.or_else(|| filter.user.clone()),
                ..search
            };
            let past = self.core.registry.history.find_batches(search, wanted);
            for batch in past.await.map_err(ServiceError::internal)? {
                found.entry(batch.batch).or_insert_with(|| Arc::new(batch));
            }
        }
        let has_more = found.len() > limit;
        let page: Vec<Batch> = found
            .values()
            .rev()
            .take(limit)
            .map(|it| Batch::of(it))
            .collect();
        let last = page.last().map(|batch| batch.batch_id.clone());
        Ok(BatchList {
            next: last.filter(|_| has_more),
            batches: page,
        })
    }

    /// Returns the newest batches that have used the filter's table, at most `limit`, to be shown with a page of
    /// statements. The list is empty if the filter names no table, and after the first page.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn batches_with_table(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
        is_first_page: bool,
        limit: usize,
    ) -> Result<BatchList, ServiceError> {
        if filter.table.is_none() || !is_first_page {
            return Ok(BatchList {
                batches: Vec::new(),
                next: None,
            });
        }
        let filter = BatchFilter {
            as_statement: Some(filter.clone()),
            ..BatchFilter::default()
        };
        self.batches(caller, &filter, None, limit).await
    }

    /// Returns the batches that have not ended, or have ended within this time. The oldest comes first.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn recent_batches(
        &self,
        caller: &Caller,
        ended_within: Duration,
    ) -> Result<Vec<Arc<BatchRecord>>, ServiceError> {
        self.core.catch_up(caller).await?;
        let within_ms = millis(ended_within);
        let since_ms = self.core.now_ms().saturating_sub(within_ms);
        let mut batches: Vec<_> = self.core.view(|registry| {
            let all = registry.batches_before(BatchId(u64::MAX));
            let recent = all.filter(|it| !it.state().has_ended() || it.completed_at_ms >= since_ms);
            let seen = recent.filter(|it| caller.sees(&it.user));
            seen.cloned().collect()
        });
        batches.reverse();
        Ok(batches)
    }

    /// Reads a batch from the registry, or else from the history.
    pub(super) async fn find_batch(&self, id: BatchId) -> Result<Arc<BatchRecord>, ServiceError> {
        if let Some(batch) = self.batch_in_registry(id) {
            return Ok(batch);
        }
        let found = self.core.registry.history.find_batch(id).await;
        let found = found.map_err(ServiceError::internal)?;
        found
            .map(Arc::new)
            .ok_or_else(|| ServiceError::unknown_batch(id))
    }
}
