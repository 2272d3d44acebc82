//! Reads Spark's catalog.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use libra_proto::registry::StatementAccess;
use libra_proto::spark::execute_plan_response::ResponseType;
use libra_proto::spark::relation::RelType;
use libra_proto::spark::{
    Command, ExecutePlanRequest, Plan, Relation, Sql, SqlCommand, command, plan,
};
use tokio::time::timeout;
use tonic::Status;

use super::error::SparkError;
use super::pushed_state::{Sender, TicketScope};
use super::session::{NO_JOBS_HEADER, SparkSession};

/// Whether the plug-in lets a call start Spark jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Jobs {
    Allowed,
    Refused,
}

impl SparkSession {
    /// Runs a command that only reads the catalog, such as `SHOW TABLES`. Returns its rows as an Arrow stream. The rows
    /// contain only what `user` may see. `access` gives the user's groups and role.
    ///
    /// The text is sent as a [`SqlCommand`], which Spark runs while it analyses the text. The call is no statement, so
    /// it fails if it needs a Spark job, for example to read the log of a Delta table.
    ///
    /// # Errors
    /// Any kind; [`Unreachable`](super::SparkErrorKind::Unreachable) when Spark takes longer than `limit`.
    ///
    /// # Cancel safety
    /// May be dropped and called again.
    pub async fn catalog(
        &self,
        user: &str,
        access: &StatementAccess,
        sql: &str,
        limit: Duration,
    ) -> Result<Bytes, SparkError> {
        self.first_rows(user, access, &sql_command(sql), Jobs::Refused, limit)
            .await
    }

    /// Like [`Self::catalog`], for an administrator's command that changes the catalog. It may start Spark jobs.
    ///
    /// # Errors
    /// As [`Self::catalog`].
    pub async fn change_catalog(
        &self,
        user: &str,
        access: &StatementAccess,
        sql: &str,
        limit: Duration,
    ) -> Result<Bytes, SparkError> {
        self.first_rows(user, access, &sql_command(sql), Jobs::Allowed, limit)
            .await
    }

    /// Like [`Self::catalog`], for the plug-in's `SHOW JDBC METADATA`, which is a query that needs no Spark job.
    /// Returns only the first batch of rows.
    ///
    /// # Errors
    /// As [`Self::catalog`].
    pub async fn listing(
        &self,
        user: &str,
        access: &StatementAccess,
        sql: &str,
        limit: Duration,
    ) -> Result<Bytes, SparkError> {
        let plan = plan::OpType::Root(relation(sql));
        self.first_rows(user, access, &plan, Jobs::Refused, limit)
            .await
    }

    async fn first_rows(
        &self,
        user: &str,
        access: &StatementAccess,
        plan: &plan::OpType,
        jobs: Jobs,
        limit: Duration,
    ) -> Result<Bytes, SparkError> {
        let sender = Sender {
            user,
            access,
            scope: TicketScope::Request,
        };
        let send = |required: HeaderMap| {
            let mut request = self.client().request(self.catalog_request(plan.clone()));
            let headers: &mut HeaderMap = request.metadata_mut().as_mut();
            headers.extend(required);
            if jobs == Jobs::Refused {
                headers.insert(NO_JOBS_HEADER, HeaderValue::from_static("1"));
            }
            let mut rpc = self.client().rpc();
            async move { rpc.execute_plan(request).await }
        };
        let read = async move {
            let started = self.client().start_statement(sender, send).await;
            let mut responses = started?.into_inner();
            let mut rows = Bytes::new();
            while let Some(response) = responses.message().await? {
                match response.response_type {
                    Some(ResponseType::SqlCommandResult(result)) => {
                        if let Some(RelType::LocalRelation(relation)) =
                            result.relation.and_then(|relation| relation.rel_type)
                        {
                            rows = relation.data.unwrap_or_default();
                        }
                    }
                    Some(ResponseType::ArrowBatch(batch)) if rows.is_empty() => rows = batch.data,
                    _ => {}
                }
            }
            Ok::<_, Status>(rows)
        };
        let place = self.client().at_server("the catalog");
        match timeout(limit, Box::pin(read)).await {
            Ok(rows) => rows.map_err(|status| SparkError::of(&place, &status)),
            Err(_) => Err(SparkError::unreachable(&format!(
                "{place}: no answer within {limit:?}"
            ))),
        }
    }

    fn catalog_request(&self, plan: plan::OpType) -> ExecutePlanRequest {
        ExecutePlanRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            plan: Some(Plan {
                op_type: Some(plan),
            }),
            client_type: self.client_type(),
            ..ExecutePlanRequest::default()
        }
    }
}

fn sql_command(sql: &str) -> plan::OpType {
    let command = SqlCommand {
        input: Some(relation(sql)),
        ..SqlCommand::default()
    };
    plan::OpType::Command(Command {
        command_type: Some(command::CommandType::SqlCommand(command)),
    })
}

fn relation(sql: &str) -> Relation {
    let sql = Sql {
        query: sql.to_owned(),
        ..Sql::default()
    };
    Relation {
        common: None,
        rel_type: Some(RelType::Sql(sql)),
    }
}
