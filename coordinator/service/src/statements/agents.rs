//! Use cases of agents, which call through the Model Context Protocol.
//!
//! **Invariant:** no statement leaves state in its session, because all conversations of a user share that session.

use std::time::Duration;

use futures::future::BoxFuture;
use libra_api::SubmitRequest;
use libra_config::McpMode;
use libra_proto::registry::{NoteAnswer, Sharing, StatementSource, command};
use libra_proto::sql::classify;
use libra_proto::types::{JobId, quoted_name};
use libra_raft::registry::{Registry, SHARED_SESSION};
use serde_json::{Value, json};
use tokio::time::Instant;
use uuid::Uuid;

use crate::caller::forbidden;
use crate::statements::tags::add_tag;
use crate::{
    Caller, Client, SHOW_METADATA, ServiceError, StatementService, StatementSnapshot, Submission,
    Submitted, body_hash,
};

/// Timeout of each read, because agents abandon statements without cancelling them.
const READ_TIMEOUT_SECONDS: f64 = 600.0;
/// A language model cannot read more rows. Its answer says if the query has more.
const MAX_ROWS: u64 = 10_000;
/// How long the record of an answer waits for a leader.
const RECEIPT_TIMEOUT: Duration = Duration::from_secs(10);

/// What the configuration of an agent says. Its model cannot change this.
#[derive(Debug, Clone)]
pub struct Agent {
    /// The name of the client program. It becomes a tag.
    pub name: Option<String>,
    /// `None` = the user's default pool.
    pub pool: Option<String>,
    pub tags: Vec<String>,
    /// False switches the result cache off.
    pub cache: Option<bool>,
}

/// What a model asks for. All but [`Self::Execute`] run as a reader, whatever the credential.
#[derive(Debug, Clone)]
pub enum AgentWork {
    Query {
        sql: String,
        parameters: Option<Value>,
    },
    /// An identical call that may be a retry returns the earlier statement: see the registry's `idempotency.rs`. To run
    /// it again on purpose, the model names that statement in `again`.
    Execute {
        sql: String,
        parameters: Option<Value>,
        again: Option<JobId>,
    },
    /// `schema` can begin with a catalog. `like` is a pattern of SQL's `LIKE`.
    Tables {
        schema: Option<String>,
        like: Option<String>,
    },
    Describe {
        table: String,
    },
}

impl AgentWork {
    /// The text of the statement, and its parameters.
    fn into_sql(self) -> (String, Option<Value>) {
        match self {
            Self::Query { sql, parameters }
            | Self::Execute {
                sql, parameters, ..
            } => (sql, parameters),
            // Delta Lake's parser does not pass the parameter of `IDENTIFIER(?)` on.
            Self::Describe { table } => (format!("DESCRIBE TABLE {}", quoted_name(&table)), None),
            Self::Tables { schema, like } => {
                let schema = schema.map(|it| it.replace('`', "").replace('_', "\\_"));
                let listing =
                    json!({"what": "tables", "schema": schema, "name": like, "types": []});
                (format!("{SHOW_METADATA}{listing}"), None)
            }
        }
    }

    /// Chooses the session. `describe` has a separate one, because its Spark setting would keep queries from sharing
    /// cached results with other clients.
    fn client(&self, caller: &Caller, group: &str) -> Client {
        let id = |name: &str| {
            Uuid::new_v5(
                &Uuid::NAMESPACE_URL,
                format!("/mcp/{group}/{name}").as_bytes(),
            )
        };
        match self {
            Self::Describe { .. } => Client::Describer(id("describe")),
            _ => Client::Program(id(&caller.only_reads.to_string())),
        }
    }

    /// Derives the Idempotency-Key of a write from the call, because a model sends no key when it retries after a lost
    /// answer.
    fn derived_key(&self, caller: &Caller, group: &str) -> String {
        match self {
            Self::Execute {
                sql,
                parameters,
                again,
            } if classify(sql).can_write() => {
                let text = sql.trim().trim_end_matches(';').trim_end();
                let parameters = parameters
                    .as_ref()
                    .filter(|it| **it != json!([]) && **it != json!({}));
                let hash = body_hash(&json!([
                    caller.user.as_str(),
                    // Two server groups can have different tables of the same name.
                    group,
                    text,
                    parameters,
                    again.map(|it| it.0)
                ]));
                format!(
                    "/mcp\n{:032x}",
                    hash.first_chunk().map_or(0, |it| u128::from_be_bytes(*it))
                )
            }
            _ => String::new(),
        }
    }
}

impl StatementService {
    /// Checks that the caller's agents may change data.
    ///
    /// # Errors
    /// Unless `libra.mcp` is `write`, and the credential allows more than reading.
    pub fn may_agent_write(&self, caller: &Caller) -> Result<(), ServiceError> {
        caller.may_run()?;
        if self.core.options().config.mcp != McpMode::Write {
            return Err(forbidden(
                "agents have read-only access. An operator can set libra.mcp to `write`".to_owned(),
            ));
        }
        if self.privileges.statement_access(caller).is_reader {
            return Err(forbidden("the token is for reading only".to_owned()));
        }
        Ok(())
    }

    /// Accepts a statement of an agent.
    ///
    /// # Errors
    /// Like [`Self::submit`] and [`Self::may_agent_write`]. Also for a statement that may change its session.
    pub async fn submit_for_agent(
        &self,
        caller: &Caller,
        agent: Agent,
        work: AgentWork,
    ) -> Result<Submitted, ServiceError> {
        self.core.catch_up(caller).await?;
        let caller = match work {
            AgentWork::Execute { again, .. } => {
                self.may_agent_write(caller)?;
                if let Some(earlier) = again {
                    self.statement_of_agent(caller, earlier).await?;
                }
                caller.clone()
            }
            _ => caller.as_reader(),
        };
        let group = self
            .pools
            .group_for(&caller, agent.pool.as_deref().unwrap_or_default());
        let idempotency_key = work.derived_key(&caller, &group);
        let client = work.client(&caller, &group);
        let (sql, parameters) = work.into_sql();
        check_stateless(&sql)?;
        // With a server for each session, the session of this name owns the Spark server.
        let host = if self.servers.sharing(&group) == Sharing::ServerPerSession {
            &format!("mcp-{group}")
        } else {
            SHARED_SESSION
        };
        let mut request = SubmitRequest {
            parameters,
            pool: agent.pool,
            tags: agent.tags,
            cache: agent.cache,
            max_rows: Some(MAX_ROWS),
            timeout_seconds: caller.only_reads.then_some(READ_TIMEOUT_SECONDS),
            ..SubmitRequest::sql(sql)
        };
        if let Some(name) = agent.name.filter(|it| !it.is_empty()) {
            add_tag(&mut request.tags, &name);
        }
        let submission = Submission {
            session: host.parse().map_err(ServiceError::internal)?,
            request,
            idempotency_key,
            body_hash: Vec::new(),
            source: StatementSource::Mcp,
            client: Some(client),
            trace_context: None,
        };
        self.submit(&caller, submission).await
    }

    /// Reads a statement that an agent of the caller has submitted. So a model that guesses an id neither reads nor cancels
    /// other work, even with an administrator's token.
    ///
    /// # Errors
    /// When there is no such statement, or no leader.
    pub async fn statement_of_agent(
        &self,
        caller: &Caller,
        job: JobId,
    ) -> Result<StatementSnapshot, ServiceError> {
        let statement = self.statement(caller, job, None).await?;
        if statement.record.source() != StatementSource::Mcp
            || statement.record.user != caller.user.as_str()
        {
            return Err(ServiceError::unknown_statement(job, None).hidden());
        }
        Ok(statement)
    }

    /// Prepares the record that an agent has got the outcome of its write. Call this before the answer is sent, and run the
    /// future afterwards. `None` if there is nothing to record.
    ///
    /// If the record fails, an equal call still counts as a retry.
    pub fn answer_receipt(
        &self,
        caller: &Caller,
        statement: &StatementSnapshot,
    ) -> Option<BoxFuture<'static, ()>> {
        if !statement.record.awaits_answer() || statement.record.user != caller.user.as_str() {
            return None;
        }
        let proposal = NoteAnswer {
            job: statement.record.job,
            after_job: self.core.view(Registry::last_job).0,
        };
        let (core, caller) = (self.core.clone(), caller.clone());
        Some(Box::pin(async move {
            let caller = caller.with_leader_deadline(Instant::now() + RECEIPT_TIMEOUT);
            let proposed = core.propose(&caller, command::Kind::NoteAnswer(proposal));
            if let Err(error) = proposed.await {
                tracing::debug!(%error, job = proposal.job, "cannot record the response to an agent");
            }
        }))
    }
}

/// Refuses SQL that may leave state in the session. `ALTER` and `DROP` are allowed, because an agent's session has no
/// temporary objects for them to change.
fn check_stateless(sql: &str) -> Result<(), ServiceError> {
    if !classify(sql).may_add_to_session() {
        return Ok(());
    }
    let allowed = "one Spark SQL statement that creates no session state (no USE, SET, CACHE, CALL, variables, \
        scripts or temporary views). Use fully qualified names and WITH instead";
    Err(ServiceError::invalid("sql", sql, allowed))
}
