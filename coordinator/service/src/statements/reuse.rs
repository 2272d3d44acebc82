//! Which statements take part in the reuse of results, and what it has saved.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_api::SubmitRequest;
use libra_proto::registry::{Reuse, StatementRecord, StatementSource, StatementState};
use libra_proto::sql::{is_query, may_name_table};
use libra_proto::types::JobId;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_128;

use crate::{Caller, Service, ServiceError};

/// A summary covers this many statements, so that it does not lock the registry for long.
const SUMMARY_STATEMENTS: usize = 10_000;

/// How the latest successful queries have got their results.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReuseSummary {
    /// The setting `results.reuse`.
    pub is_on: bool,
    pub queries: u64,
    /// Number of those queries that got an earlier result.
    pub reused: u64,
    /// The core time that they would have taken, in milliseconds.
    pub saved_core_ms: u64,
    /// Each reason against reuse with its number of queries, the most frequent first.
    pub refusals: Vec<(String, u64)>,
}

impl Service {
    /// `None` if the statement is no query.
    pub(crate) fn wanted_reuse(
        &self,
        request: &SubmitRequest,
        source: StatementSource,
    ) -> Option<Box<Reuse>> {
        if !is_query(&request.code) {
            return None;
        }
        let mut reuse = Box::<Reuse>::default();
        if request.reuse == Some(false) {
            reuse.refusal = "the request has switched reuse off".to_owned();
        } else if may_name_table(&request.code) {
            let limits = &self.config().results;
            let query = json!([
                request.code,
                request.parameters,
                limits.max_rows.min(source.max_rows().unwrap_or(u64::MAX)),
                limits.max_bytes
            ]);
            reuse.query = format!("{:032x}", xxh3_128(query.to_string().as_bytes()));
        } else {
            reuse.refusal = "it reads no table".to_owned();
        }
        Some(reuse)
    }

    /// Sums up the queries that the caller may see, among the latest 10,000 statements in the registry.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn reuse_summary(&self, caller: &Caller) -> Result<ReuseSummary, ServiceError> {
        self.catch_up(caller).await?;
        Ok(self.view(|registry| {
            let mut summary = ReuseSummary {
                is_on: registry.reuses_results(),
                ..ReuseSummary::default()
            };
            let mut refusals = BTreeMap::new();
            let latest = registry
                .statements_before(None, None)
                .take(SUMMARY_STATEMENTS);
            let queries =
                latest.filter(|it| it.reuse.is_some() && it.state() == StatementState::Succeeded);
            for query in queries.filter(|it| caller.sees(&it.user)) {
                summary.queries += 1;
                summary.reused += u64::from(query.reused_from().is_some());
                summary.saved_core_ms += query.usage.unwrap_or_default().saved_core_ms;
                if let Some(reason) = query.reuse_refusal() {
                    *refusals.entry(reason.to_owned()).or_default() += 1;
                }
            }
            summary.refusals.extend(refusals);
            summary.refusals.sort_by_key(|(_, count)| Reverse(*count));
            summary
        }))
    }
}

impl Caller {
    /// The statement whose result `statement` has got, if the caller may see it.
    pub fn visible_source(&self, statement: &StatementRecord) -> Option<JobId> {
        let user = &statement.reuse.as_ref()?.source_user;
        statement.reused_from().filter(|_| self.sees(user))
    }
}
