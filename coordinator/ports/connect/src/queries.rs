//! Keeps the requests of running queries and writes, so that they can run again if their Spark server is lost.
//!
//! A client sends its request again by itself only if it has got no response at all. But Spark sends the schema and its
//! progress long before the first row.
//!
//! **Invariant:** a query runs again only if the last response that its client has got came before the first row.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use libra_proto::types::JobId;
use parking_lot::Mutex;

use super::upstreams::Upstream;

/// How many responses of a query are remembered. A client may not have got the last ones that were sent to it.
const MAX_RESPONSES: usize = 64;

/// The queries that clients have sent to this node. They outlast the calls of their clients, which pause between attempts.
#[derive(Default)]
pub(super) struct Queries(Mutex<HashMap<JobId, Query>>);

struct Query {
    /// The client's ExecutePlan request.
    request: Bytes,
    /// Where the query was sent first.
    upstream: Arc<Upstream>,
    /// The last responses before the first row: the id of each, and where it came from.
    responses: VecDeque<(String, Arc<Upstream>)>,
}

impl Query {
    fn source_of(&self, response: &str) -> Option<&Upstream> {
        let found = self.responses.iter().find(|(id, _)| id == response);
        found.map(|(_, upstream)| upstream.as_ref())
    }
}

impl Queries {
    /// Keeps the request of a query. Does nothing if the query is known.
    pub(super) fn keep(&self, job: JobId, request: Bytes, upstream: Arc<Upstream>) {
        self.0.lock().entry(job).or_insert_with(|| Query {
            request,
            upstream,
            responses: VecDeque::new(),
        });
    }

    /// Records a response that came before the first row of its stream.
    pub(super) fn record_response(&self, job: JobId, id: String, from: &Arc<Upstream>) {
        if let Some(query) = self.0.lock().get_mut(&job) {
            if query.responses.len() == MAX_RESPONSES {
                query.responses.pop_front();
            }
            query.responses.push_back((id, Arc::clone(from)));
        }
    }

    /// Returns a query's request and first upstream, if the client has no row up to `last_response`. Otherwise forgets
    /// the query, because the next stream begins in the middle of the result.
    pub(super) fn before_rows(
        &self,
        job: JobId,
        last_response: Option<&str>,
    ) -> Option<(Bytes, Arc<Upstream>)> {
        let mut all = self.0.lock();
        let query = all.get(&job)?;
        if last_response.is_none_or(|id| query.source_of(id).is_some()) {
            return Some((query.request.clone(), Arc::clone(&query.upstream)));
        }
        all.remove(&job);
        None
    }

    /// Whether a response came from another Spark session than the one that the query's session has `now`.
    pub(super) fn is_from_lost_server(&self, job: JobId, response: &str, now: &Upstream) -> bool {
        let all = self.0.lock();
        let source = all.get(&job).and_then(|query| query.source_of(response));
        source.is_some_and(|it| it.incarnation.spark_session_id != now.incarnation.spark_session_id)
    }

    pub(super) fn remove(&self, job: JobId) {
        self.0.lock().remove(&job);
    }

    /// Forgets the queries whose statements have ended.
    pub(super) fn retain(&self, is_active: impl Fn(JobId) -> bool) {
        self.0.lock().retain(|job, _| is_active(*job));
    }
}
