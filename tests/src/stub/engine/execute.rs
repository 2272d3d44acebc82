//! The calls that attach a stream: execute and reattach.

use std::sync::Arc;

use super::long_work::GIVES_UP;
use super::operation::{Operation, Request};
use super::sql;
use super::{
    Caller, Engine, Millis, OperationNo, OperationState, RpcError, ScheduledEvent, Script,
    SessionKey, SparkError, Statement, StreamId,
};

/// `ExecutePlan`.
#[derive(Debug, Clone)]
pub struct Execute {
    pub caller: Caller,
    /// The client's operation id. Generated if `None`.
    pub operation_id: Option<String>,
    /// Text of the statement.
    pub code: Arc<str>,
    /// A remark in the plan. Two plans are equal if their texts and remarks are.
    pub source_info: String,
    /// The compiled statement. `None` for a plan without SQL.
    pub statement: Option<Statement>,
    /// Whether clients can reattach to the operation.
    pub reattachable: bool,
    /// Longer batches are split into chunks, in bytes. `None` = the client does not support chunks.
    pub chunk_bytes: Option<u64>,
    /// Tags for `Interrupt`.
    pub tags: Vec<String>,
    /// Whether Libra has sent the statement as a small one.
    pub is_limited_to_small_work: bool,
}

/// A stream that was attached.
#[derive(Debug, Clone)]
pub struct Attached {
    /// The stream.
    pub stream: StreamId,
    /// Server-side id of the session.
    pub server_id: String,
    /// The operation.
    pub operation_id: String,
    /// The script that produces the batches.
    pub script: Arc<Script>,
    /// Size of the chunks of a split batch, in bytes.
    pub chunk_bytes: u64,
}

impl Engine {
    /// `ExecutePlan`: runs a statement, or reattaches to it.
    ///
    /// # Errors
    /// Spark's errors: a session that changed or closed, an id that is taken, abandoned, or no UUID.
    pub fn execute(&mut self, now: Millis, request: Execute) -> Result<Attached, RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, &request.caller)?;
        let id = match &request.operation_id {
            None => self.mint_uuid(),
            Some(given) => match uuid::Uuid::parse_str(given) {
                Ok(id) => id.to_string(),
                Err(_) => return Err(self.fail(&key, SparkError::handle("FORMAT", given))),
            },
        };
        if !self.settings.profile.keeps_operations() {
            return self.run(now, key, id, request);
        }
        if let Some(no) = self.find(&key, &id) {
            let same = self.operations.get(&no).is_some_and(|operation| {
                operation.request.plan == request.code
                    && operation.request.source_info == request.source_info
            });
            if !same {
                let error = SparkError::handle("OPERATION_ALREADY_EXISTS", &id);
                return Err(self.fail(&key, error));
            }
            return self.reattach_to(now, &key, no, None);
        }
        if self.has_tombstone(&key, &id) || self.final_state(now, &key, &id).is_some() {
            return Err(self.fail(&key, SparkError::handle("OPERATION_ABANDONED", &id)));
        }
        self.run(now, key, id, request)
    }

    fn run(
        &mut self,
        now: Millis,
        key: SessionKey,
        id: String,
        request: Execute,
    ) -> Result<Attached, RpcError> {
        let Some(statement) = &request.statement else {
            return Err(self.fail(&key, SparkError::no_plan()));
        };
        let script = self.resolve(&key, statement);
        let session = self.sessions.get_mut(&key);
        if let Some(tracked) = session.and_then(|session| session.tracked.as_mut()) {
            tracked.add(statement, &request.code);
        }
        let script = match self.settings.statement_delay_ms {
            0 => script,
            delay => {
                let (first, each) = (script.delay_ms + delay, script.batch_delay_ms);
                Arc::new(Script::clone(&script).slow(first, each))
            }
        };
        let no = self.mint_no();
        let made = Request {
            session: key.clone(),
            id: id.clone(),
            needs_permit: request.is_limited_to_small_work && request.code.contains(GIVES_UP),
            plan: request.code,
            source_info: request.source_info,
            script,
            reattachable: request.reattachable,
            chunk_bytes: request
                .chunk_bytes
                .filter(|_| self.settings.profile.sends_chunks()),
            tags: request.tags,
        };
        let seed = self.mint_random();
        let operation = Operation::new(made, now, seed);
        self.operations.insert(no, operation);
        self.agenda
            .insert((now, ScheduledEvent::OperationStarts(no)));
        if let Some(session) = self.sessions.get_mut(&key) {
            session.operations.insert(id, no);
        }
        let attached = self.attached(now, &key, no, 0);
        self.advance(now);
        attached
    }

    /// Completes a statement with settings, views and tables of its session and driver.
    pub(super) fn resolve(&mut self, key: &SessionKey, statement: &Statement) -> Arc<Script> {
        let Some(session) = self.sessions.get_mut(key) else {
            return Arc::new(Script::refused(SparkError::no_plan()));
        };
        match statement {
            Statement::Run(script) => return script.clone(),
            Statement::ReadConf(name) => {
                let value = session.conf(name).unwrap_or_else(|| "<undefined>".into());
                return Arc::new(sql::key_value(name, &value));
            }
            Statement::SetConf(name, value) => {
                return Arc::new(match session.set_conf(self.settings.profile, name, value) {
                    Ok(()) => sql::key_value(name, value),
                    Err(error) => Script::refused(error),
                });
            }
            Statement::ReadTable(read) => {
                let name = read.name();
                let view = session.views.get(&name).cloned();
                return match (view, self.tables.get(&name)) {
                    (Some(view), _) => self.resolve(key, &view),
                    (None, Some(rows)) => Arc::new(read.script(*rows)),
                    (None, None) => Arc::new(Script::refused(read.missing())),
                };
            }
            Statement::CreateView { name, body } => {
                session.views.insert(name.clone(), Statement::clone(body));
            }
            Statement::Use(name) => session.schema.clone_from(name),
            Statement::Drop(name) => {
                session.views.remove(name);
                self.tables.remove(name);
            }
        }
        self.resolve(key, &sql::nothing())
    }

    /// The schema of the last `USE`. `None` if there is no such session.
    #[must_use]
    pub fn current_schema(&self, caller: &Caller) -> Option<String> {
        Some(self.sessions.get(&caller.key())?.schema.clone())
    }

    /// `ReattachExecute`: sends the responses again, from the start or after one of them.
    ///
    /// # Errors
    /// Spark's errors: no such session, no such operation, no such response.
    pub fn reattach(
        &mut self,
        now: Millis,
        caller: &Caller,
        operation_id: &str,
        last_response_id: Option<&str>,
    ) -> Result<Attached, RpcError> {
        self.advance(now);
        let key = self.session_only(now, caller)?;
        match self.find(&key, operation_id) {
            Some(no) => self.reattach_to(now, &key, no, last_response_id),
            None => {
                let known = self.has_tombstone(&key, operation_id);
                let sub_class = if known {
                    "OPERATION_ABANDONED"
                } else {
                    "OPERATION_NOT_FOUND"
                };
                Err(self.fail(&key, SparkError::handle(sub_class, operation_id)))
            }
        }
    }

    fn reattach_to(
        &mut self,
        now: Millis,
        key: &SessionKey,
        no: OperationNo,
        last_response_id: Option<&str>,
    ) -> Result<Attached, RpcError> {
        let Some(operation) = self.operations.get(&no) else {
            return Err(RpcError::Unavailable);
        };
        if !operation.request.reattachable {
            return Err(self.fail(key, SparkError::not_reattachable()));
        }
        let from = match last_response_id.map(|id| operation.position(id)) {
            None => 0,
            Some(Ok(index)) => index + 1,
            Some(Err(error)) => return Err(self.fail(key, error)),
        };
        self.attached(now, key, no, from)
    }

    fn attached(
        &mut self,
        now: Millis,
        key: &SessionKey,
        no: OperationNo,
        from: usize,
    ) -> Result<Attached, RpcError> {
        let stream = self.attach(now, no, from);
        let server_id = self.server_id(key);
        let operation = self.operations.get(&no).ok_or(RpcError::Unavailable)?;
        Ok(Attached {
            stream,
            server_id,
            operation_id: operation.request.id.clone(),
            script: operation.request.script.clone(),
            chunk_bytes: operation.request.chunk_bytes.unwrap_or(u64::MAX),
        })
    }

    fn has_tombstone(&self, key: &SessionKey, id: &str) -> bool {
        self.tombstones
            .iter()
            .any(|(session, known)| known == id && session == key)
    }

    pub(super) fn find(&self, key: &SessionKey, id: &str) -> Option<OperationNo> {
        self.sessions.get(key)?.operations.get(id).copied()
    }

    pub(super) fn final_state(
        &mut self,
        now: Millis,
        key: &SessionKey,
        id: &str,
    ) -> Option<OperationState> {
        let lasts = self.settings.operation_memory_ms;
        self.sessions.get_mut(key)?.final_state(id, now, lasts)
    }
}
