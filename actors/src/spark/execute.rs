//! Starts operations in Spark, and attaches to them.

use http::{HeaderMap, HeaderValue};
use libra_proto::registry::StatementAccess;
use libra_proto::spark::execute_plan_request::{RequestOption, request_option};
use libra_proto::spark::{
    ExecutePlanRequest, Plan, ReattachExecuteRequest, ReattachOptions, Relation, RelationCommon,
    ResultChunkingOptions, Sql, plan, relation,
};
use libra_proto::types::{CacheRequest, JobId};

use super::error::{SparkError, SparkErrorKind};
use super::plugin_calls::CACHE_HEADER;
use super::poison::{self, Poisoned};
use super::pushed_state::{Sender, TicketScope, json_header};
use super::session::{POOL_HEADER, STATEMENT_HEADER, SparkSession};
use super::stream::{self, ResponseStream};

/// The plug-in's error text for a request that cannot use a catalog with `identity: user`.
const NO_TOKEN: &str = "Libra has no token";

impl SparkSession {
    /// Like [`SparkSession::execute_as`], for the user that Spark itself runs as.
    ///
    /// # Errors
    /// As [`SparkSession::execute_as`].
    ///
    /// # Cancel safety
    /// As [`SparkSession::execute_as`].
    pub async fn execute(
        &self,
        operation_id: &str,
        code: &str,
        pool: &str,
    ) -> Result<ResponseStream, SparkError> {
        let sql = Sql {
            query: code.to_owned(),
            ..Sql::default()
        };
        let access = StatementAccess::default();
        self.execute_as("", &access, (None, operation_id), sql, pool, None)
            .await
    }

    /// Sends a statement under `operation_id`, and waits for Spark's answer. A failed call is not retried: after
    /// [`SparkErrorKind::Unreachable`], it is unknown whether Spark has received the statement. There is one exception.
    /// If Libra's plug-in lacks the current state and so refuses the statement, the statement is sent again.
    ///
    /// If `user` is not empty and Spark has Libra's plug-in, `current_user()` returns `user` in the statement. The
    /// plug-in checks the user's privileges. `access` gives the user's groups and role. With `cache`, the plug-in may skip
    /// the execution. `job` marks the statement's lines in Spark's log. Without it, the statement gets no ticket.
    ///
    /// If the same statement is sent again with the same id, Spark does not run it again, but returns the
    /// responses of the first operation from the beginning.
    ///
    /// # Errors
    /// Any kind; a statement that Spark cannot analyse fails here, not in the stream.
    ///
    /// # Cancel safety
    /// If the future is dropped, it is unknown whether Spark has received the statement.
    pub async fn execute_as(
        &self,
        user: &str,
        access: &StatementAccess,
        (job, operation_id): (Option<JobId>, &str),
        sql: Sql,
        pool: &str,
        cache: Option<&CacheRequest>,
    ) -> Result<ResponseStream, SparkError> {
        let mut headers = HeaderMap::new();
        if !pool.is_empty() {
            let value = HeaderValue::from_str(pool).map_err(|_| {
                SparkError::rejected(&format!("pool `{pool}` cannot be sent in a request header"))
            })?;
            headers.insert(POOL_HEADER, value);
        }
        if let Some(value) = job.and_then(|it| HeaderValue::try_from(it.to_string()).ok()) {
            headers.insert(STATEMENT_HEADER, value);
        }
        headers.extend(cache.map(|request| json_header(CACHE_HEADER, request)));
        let message = self.execute_request(operation_id, sql);
        let scope = job.map_or(TicketScope::None, |_| TicketScope::Operation(operation_id));
        let sender = Sender {
            user,
            access,
            scope,
        };
        let call = self.client().start_statement(sender, |required| {
            let mut request = self.client().request(message.clone());
            let metadata: &mut HeaderMap = request.metadata_mut().as_mut();
            metadata.extend(headers.clone());
            metadata.extend(required);
            let mut rpc = self.client().rpc();
            async move { rpc.execute_plan(request).await }
        });
        let responses = stream::open_stream(self, "ExecutePlan", call)
            .await?
            .into_inner();
        Ok(ResponseStream::new(self.clone(), operation_id, responses))
    }

    /// Attaches to an operation that Spark already has, and reads its responses after `last_response_id`; `None`
    /// = from the first response. Disconnects any other client from the operation.
    ///
    /// # Errors
    /// Any kind but [`SparkErrorKind::Conf`].
    ///
    /// # Cancel safety
    /// May be dropped and called again.
    pub async fn reattach(
        &self,
        operation_id: &str,
        last_response_id: Option<&str>,
    ) -> Result<ResponseStream, SparkError> {
        let request = self.client().request(ReattachExecuteRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            operation_id: operation_id.to_owned(),
            client_type: self.client_type(),
            last_response_id: last_response_id.map(str::to_owned),
        });
        let mut rpc = self.client().rpc();
        let call = async move { rpc.reattach_execute(request).await };
        let responses = stream::open_stream(self, "ReattachExecute", call)
            .await?
            .into_inner();
        Ok(ResponseStream::new(self.clone(), operation_id, responses))
    }

    /// Poisons an operation id: if a statement with this id arrives later, Spark does not run it. The server
    /// must remember the ids of ended operations (`Incarnation::remembers_operations`). Never retried.
    ///
    /// # Errors
    /// [`SparkErrorKind::OperationAbandoned`] if the id was already used and released, by the user's statement or by
    /// an earlier poison. Otherwise as [`SparkSession::execute`].
    ///
    /// # Cancel safety
    /// May be dropped and called again.
    pub async fn poison(&self, operation_id: &str) -> Result<Poisoned, SparkError> {
        let poison = poison::sql(operation_id);
        match self.execute(operation_id, &poison, "").await {
            // The stream recognizes the poison and returns `OperationPoisoned`.
            Ok(mut stream) => loop {
                match stream.next().await {
                    Ok(Some(_)) => {}
                    Err(error) if error.kind != SparkErrorKind::OperationPoisoned => {
                        return Err(error);
                    }
                    Ok(None) | Err(_) => break,
                }
            },
            Err(error) if error.kind == SparkErrorKind::OperationAlreadyExists => {
                return Ok(Poisoned::Arrived);
            }
            // The poison failed on a default catalog that needs a user's token, but Spark had already taken the id.
            Err(error) if error.is_of_statement() && error.error.message.contains(NO_TOKEN) => {}
            Err(error) => return Err(error),
        }
        // From now on, no statement can run with the id, even if this release fails.
        if let Err(error) = self.release(operation_id).await {
            tracing::debug!(operation_id, %error,
                "cannot release the dummy operation sent to prevent a late start; Spark removes it by itself");
        }
        Ok(Poisoned::InTime)
    }

    fn execute_request(&self, operation_id: &str, sql: Sql) -> ExecutePlanRequest {
        let root = Relation {
            common: self.has_distinct_plans.then(|| RelationCommon {
                source_info: self.client_type().unwrap_or_default(),
                plan_id: None,
            }),
            rel_type: Some(relation::RelType::Sql(sql)),
        };
        let reattach = ReattachOptions { reattachable: true };
        let chunks = ResultChunkingOptions {
            allow_arrow_batch_chunking: true,
            preferred_arrow_chunk_size: Some(self.client().chunk_bytes()),
        };
        let options = [
            request_option::RequestOption::ReattachOptions(reattach),
            request_option::RequestOption::ResultChunkingOptions(chunks),
        ];
        ExecutePlanRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            operation_id: Some(operation_id.to_owned()),
            plan: Some(Plan {
                op_type: Some(plan::OpType::Root(root)),
            }),
            client_type: self.client_type(),
            request_options: options
                .map(|option| RequestOption {
                    request_option: Some(option),
                })
                .into(),
            tags: Vec::new(),
        }
    }
}
