//! Actions of clients: submit, read, wait.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::StreamExt as _;
use libra_api::SubmitRequest;
use libra_proto::admin::AddServerRequest;
use libra_proto::registry::{StatementRecord, StatementSource, StatementState};
use libra_proto::types::{JobId, SessionId};
use libra_service::{ServiceError, Submission};

use super::scenarios::others;
use super::spark;
use super::world::{NODES, World};

/// A statement as the REST port submits it, with this Idempotency-Key.
pub(crate) fn submission(session: &str, code: &str, key: &str) -> Result<Submission> {
    Ok(Submission {
        session: session.parse()?,
        request: SubmitRequest::sql(code),
        idempotency_key: key.to_owned(),
        body_hash: Vec::new(),
        client: None,
        source: StatementSource::Rest,
        trace_context: None,
    })
}

impl World {
    /// Adds the second fixed Spark server, through node `at`.
    pub(crate) async fn add_second_server(&self, at: u64) -> Result<()> {
        let request = AddServerRequest {
            connection: format!("sc://{}:{}", spark::HOST, spark::SECOND_PORT),
            ..AddServerRequest::default()
        };
        let added = self.call(at, |service, caller| async move {
            service.servers.add_server(&caller, request).await
        });
        added.await??;
        Ok(())
    }

    /// Submits a statement once, to node `at`.
    pub(crate) async fn submit(
        &self,
        at: u64,
        session: &str,
        code: &str,
    ) -> Result<Result<Arc<StatementRecord>, ServiceError>> {
        self.submit_for(at, session, code, None, "").await
    }

    /// Like [`Self::submit`], with a time limit and an Idempotency-Key.
    pub(crate) async fn submit_for(
        &self,
        at: u64,
        session: &str,
        code: &str,
        limit: Option<Duration>,
        key: &str,
    ) -> Result<Result<Arc<StatementRecord>, ServiceError>> {
        let mut submission = submission(session, code, key)?;
        submission.request.timeout_seconds = limit.map(|limit| limit.as_secs_f64());
        self.tell(format!("submit at node {at}: {code}"));
        self.call(at, |service, caller| async move {
            let submitted = Box::pin(service.statements.submit(&caller, submission)).await?;
            Ok(submitted.statement.record)
        })
        .await
    }

    /// Submits a statement that must be accepted.
    pub(crate) async fn accepted(&self, at: u64, session: &str, code: &str) -> Result<JobId> {
        self.accepted_for(at, session, code, None).await
    }

    /// Like [`Self::accepted`], with a time limit.
    pub(crate) async fn accepted_for(
        &self,
        at: u64,
        session: &str,
        code: &str,
        limit: Option<Duration>,
    ) -> Result<JobId> {
        let record = self.submit_for(at, session, code, limit, "").await??;
        let job = JobId(record.job);
        self.tell(format!("{job} is accepted"));
        Ok(job)
    }

    /// Reads a statement from node `at`, linearizably.
    pub(crate) async fn read(
        &self,
        at: u64,
        job: JobId,
    ) -> Result<Result<Arc<StatementRecord>, ServiceError>> {
        self.call(at, move |service, caller| async move {
            let found = service.statements.statement(&caller, job, None).await?;
            Ok(found.record)
        })
        .await
    }

    /// Waits until node `at` reports that the statement has succeeded.
    pub(crate) async fn succeeds(&self, at: u64, job: JobId) -> Result<Arc<StatementRecord>> {
        let record = self.ends(at, job).await?;
        let (state, error) = (record.state(), &record.error);
        ensure!(
            state == StatementState::Succeeded,
            "{job} ended {state:?}: {error:?}"
        );
        Ok(record)
    }

    /// Submits a statement and waits for its success, both at node `at`.
    pub(crate) async fn runs(&self, at: u64, session: &str, code: &str) -> Result<JobId> {
        let job = self.accepted(at, session, code).await?;
        self.succeeds(at, job).await?;
        Ok(job)
    }

    /// Checks that at least two nodes have the result, and that all of them return the same bytes.
    ///
    /// Does not read from other nodes. They would fetch the result in a thread of the result store,
    /// which waits for the network, while simulated time waits for the thread. The suites of real
    /// processes test that.
    pub(crate) async fn replicas_give_the_same(&self, job: JobId) -> Result<()> {
        let at = self.leader_among(&NODES).await?;
        let record = self.read(at, job).await??;
        let replicas = record.result.iter().flat_map(|result| &result.replicas);
        let replicas: Vec<_> = replicas.map(|replica| replica.node_id).collect();
        ensure!(replicas.len() >= 2, "{job} is held by {replicas:?}");
        let first = self.bytes(replicas[0], job).await?;
        ensure!(!first.is_empty(), "{job} has no bytes");
        for id in &replicas[1..] {
            ensure!(self.bytes(*id, job).await? == first, "other bytes at {id}");
        }
        self.tell(format!("{replicas:?} give the same bytes"));
        Ok(())
    }

    /// Reads the whole result from a node that has it.
    pub(crate) async fn bytes(&self, at: u64, job: JobId) -> Result<Vec<u8>> {
        let bytes = self.call(at, move |service, caller| async move {
            let open = service.results.result(&caller, job, None).await?;
            let mut bytes = Vec::new();
            if let Some(reader) = open.reader {
                let mut parts = Box::pin(reader.arrow_stream());
                while let Some(part) = parts.next().await {
                    bytes.extend_from_slice(&part?);
                }
            }
            anyhow::Ok(bytes)
        });
        bytes.await?
    }

    /// Owner and epoch of a session, as node `at` knows them.
    pub(crate) async fn owner(&self, at: u64, session: &str) -> Result<(u64, u64)> {
        let id: SessionId = session.parse()?;
        let owner = self.look(at, move |registry| {
            let session = registry.session(&id);
            session.map_or((0, 0), |session| (session.owner_node, session.epoch))
        });
        owner.await
    }

    /// Creates a working session that node `owner` owns, by trying session ids.
    pub(crate) async fn session_owned_by(&self, owner: u64) -> Result<String> {
        for turn in 0..12 {
            let session = format!("of-{owner}-{turn}");
            self.runs(owner, &session, "SELECT 1").await?;
            if self.owner(owner, &session).await?.0 == owner {
                return Ok(session);
            }
        }
        anyhow::bail!("no session came to node {owner}")
    }

    /// Waits for the cluster. Returns the leader, a follower, and a session that this follower owns.
    pub(crate) async fn session_of_follower(&self) -> Result<(u64, u64, String)> {
        let leader = self.ready().await?;
        let owner = others(leader)[0];
        Ok((leader, owner, self.session_owned_by(owner).await?))
    }

    /// Waits until Spark runs a statement that contains `text`.
    pub(crate) async fn until_running(&self, text: &str) -> Result<()> {
        let what = format!("Spark runs {text}");
        self.until(&what, || async { Ok(!self.ran(text).is_empty()) })
            .await
    }

    /// A statement that takes this long in Spark. `word` identifies it.
    pub(crate) fn slow_statement(word: &str, takes: Duration) -> String {
        let ms = takes.as_millis();
        format!("/* stub: rows=300 row_bytes=30 delay_ms={ms} */ SELECT '{word}'")
    }

    /// Checks that the statement with this word ran once, and that no operation ran twice.
    pub(crate) fn ran_once(&self, word: &str) -> Result<()> {
        let runs = self.ran(word);
        ensure!(runs.len() == 1, "{word} ran {} times: {runs:?}", runs.len());
        let twice = self.ran_twice();
        ensure!(twice.is_empty(), "these ran twice: {twice:?}");
        self.tell(format!("{word} ran once"));
        Ok(())
    }
}
