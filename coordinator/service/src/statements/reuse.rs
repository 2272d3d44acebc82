//! Which statements take part in the reuse of results, and what it has saved.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use libra_api::SubmitRequest;
use libra_proto::registry::{Reuse, StatementRecord, StatementSource, StatementState};
use libra_proto::sql::{Kind, is_query, may_name_table, next_token};
use libra_proto::types::JobId;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{Caller, ServiceError, StatementService};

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

impl StatementService {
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
            let limits = &self.core.config().results;
            let max_rows = limits.max_rows.min(source.max_rows().unwrap_or(u64::MAX));
            let context = json!([request.parameters, max_rows, limits.max_bytes]);
            reuse.query = query_hash(&request.code, &context);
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
        self.core.catch_up(caller).await?;
        Ok(self.core.view(|registry| {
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
                if let Some(reason) = query.why_not_reused() {
                    *refusals.entry(reason.to_owned()).or_default() += 1;
                }
            }
            summary.refusals.extend(refusals);
            summary.refusals.sort_by_key(|(_, count)| Reverse(*count));
            summary
        }))
    }
}

/// See [`libra_proto::types::ReuseRequest::query`]. A comment counts as white space. That is safe even where Spark reads
/// the text in another way, because the result key also has Spark's plan.
fn query_hash(sql: &str, context: &Value) -> String {
    let (mut plain, mut hinted) = (String::new(), String::new());
    let (mut at, mut last_end, mut is_in_hint) = (0, 0, false);
    while let Some(token) = next_token(sql, at) {
        at = token.end;
        if token.kind == (Kind::Comment { closed: true }) {
            continue;
        }
        let add = |text: &mut String| {
            if token.start > last_end && !text.is_empty() {
                text.push(' ');
            }
            text.push_str(&sql[token.start..token.end]);
        };
        is_in_hint |= token.kind == Kind::HintStart;
        add(&mut hinted);
        if !is_in_hint {
            add(&mut plain);
        }
        is_in_hint &= token.kind != Kind::HintEnd;
        last_end = token.end;
    }
    let hash = |text: &str| {
        let hash = Sha256::digest(json!([text, context]).to_string());
        format!(
            "{:032x}",
            hash.first_chunk().map_or(0, |it| u128::from_be_bytes(*it))
        )
    };
    if hinted == plain {
        hash(&plain)
    } else {
        format!("{}-{}", hash(&plain), hash(&hinted))
    }
}

impl Caller {
    /// The statement whose result `statement` has got, if the caller may see it.
    pub fn visible_source(&self, statement: &StatementRecord) -> Option<JobId> {
        let user = &statement.reuse.as_ref()?.source_user;
        statement.reused_from().filter(|_| self.sees(user))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_do_not_count_but_hints_and_strings_do() {
        let hash = |sql| query_hash(sql, &Value::Null);
        let plain = hash("SELECT a, '-- b' FROM t");
        for sql in [
            "-- Metabase:: userID: 7\nSELECT a, '-- b' FROM t",
            "SELECT/* it's /* nested */ */a,\n  '-- b' FROM t -- end",
        ] {
            assert_eq!(hash(sql), plain, "{sql}");
        }
        for sql in [
            "SELECT a, '-- c' FROM t",
            "SELECT a, '--  b' FROM t",
            "SELECT a, '-- b' FROM t/**/u",
            "SELECT a, '-- b' FROM t /* open",
        ] {
            assert!(!hash(sql).starts_with(&plain), "{sql}");
        }
        let hinted = [
            "SELECT /*+ COALESCE(1) */ a, '-- b' FROM t",
            "SELECT /*+ COALESCE(2) */ a, '-- b' FROM t",
        ]
        .map(hash);
        assert_ne!(hinted[0], hinted[1]);
        assert!(hinted.iter().all(|it| it.starts_with(&format!("{plain}-"))));
    }
}
