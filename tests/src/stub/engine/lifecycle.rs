//! Calls about operations that open no stream: release, interrupt, status.

use libra_proto::spark::InterruptRequest;
use libra_proto::spark::interrupt_request::{Interrupt, InterruptType};
use libra_proto::spark::release_execute_request::Release;

use super::operation::Operation;
use super::{Caller, Engine, Millis, OperationState, RpcError, SessionKey, SparkError};

impl Engine {
    /// `ReleaseExecute`. Returns the server-side session id, and whether the operation existed.
    /// Ignores the observed session id.
    ///
    /// # Errors
    /// Spark's errors: no such session, no such response, an operation that is not reattachable.
    pub fn release(
        &mut self,
        now: Millis,
        caller: &Caller,
        operation_id: &str,
        release: &Release,
    ) -> Result<(String, bool), RpcError> {
        self.advance(now);
        let unchecked = Caller {
            observed: None,
            ..caller.clone()
        };
        let key = self.session_only(now, &unchecked)?;
        let server_id = self.server_id(&key);
        let Some(no) = self.find(&key, operation_id) else {
            return Ok((server_id, false));
        };
        let Some(operation) = self.operations.get_mut(&no) else {
            return Ok((server_id, false));
        };
        if !operation.request.reattachable {
            return Err(self.fail(&key, SparkError::not_reattachable()));
        }
        match release {
            Release::ReleaseAll(_) => self.remove_operation(now, no, false),
            Release::ReleaseUntil(until) => {
                if let Err(error) = operation.release_until(&until.response_id) {
                    return Err(self.fail(&key, error));
                }
            }
        }
        Ok((server_id, true))
    }

    /// `Interrupt`. Returns the server-side session id and the ids of the interrupted operations.
    /// Has no effect on operations that arrive later.
    ///
    /// # Errors
    /// Spark's errors: a session that changed or closed.
    pub fn interrupt(
        &mut self,
        now: Millis,
        caller: &Caller,
        request: &InterruptRequest,
    ) -> Result<(String, Vec<String>), RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, caller)?;
        let meant = |id: &String, operation: &Operation| match &request.interrupt {
            Some(Interrupt::OperationId(named)) => named == id,
            Some(Interrupt::OperationTag(tag)) => operation.request.tags.contains(tag),
            None => request.interrupt_type() == InterruptType::All,
        };
        let session = self.sessions.get(&key).ok_or(RpcError::Unavailable)?;
        let candidates: Vec<_> = session
            .operations
            .iter()
            .filter(|(id, no)| self.operations.get(no).is_some_and(|o| meant(id, o)))
            .map(|(id, no)| (id.clone(), *no))
            .collect();
        let interrupted = candidates
            .into_iter()
            .filter(|(_, no)| self.cancel_operation(now, *no))
            .map(|(id, _)| id)
            .collect();
        Ok((self.server_id(&key), interrupted))
    }

    /// `Interrupt` with the header of Libra's plug-in, which cancels the operation's jobs but not
    /// its thread. Returns the server-side session id. A command whose jobs have ended still
    /// completes.
    ///
    /// # Errors
    /// Spark's errors: a session that changed or closed.
    pub fn cancel_jobs(
        &mut self,
        now: Millis,
        caller: &Caller,
        operation_id: &str,
    ) -> Result<String, RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, caller)?;
        if let Some(no) = self.find(&key, operation_id) {
            self.cancel_jobs_of(now, no);
        }
        Ok(self.server_id(&key))
    }

    /// `GetStatus`. Returns the states of these operations.
    ///
    /// # Errors
    /// [`RpcError::Unimplemented`] if the profile does not support the call. Otherwise Spark's own
    /// errors.
    pub fn status(
        &mut self,
        now: Millis,
        caller: &Caller,
        operation_ids: Vec<String>,
    ) -> Result<(String, Vec<(String, OperationState)>), RpcError> {
        self.advance(now);
        if !self.settings.profile.has_get_status() {
            return Err(RpcError::Unimplemented {
                method: "GetStatus",
            });
        }
        let key = self.session_only(now, caller)?;
        let states = operation_ids
            .into_iter()
            .map(|id| {
                let state = self.state_of(now, &key, &id);
                (id, state)
            })
            .collect();
        Ok((self.server_id(&key), states))
    }

    fn state_of(&mut self, now: Millis, key: &SessionKey, id: &str) -> OperationState {
        let living = self.find(key, id).and_then(|no| self.operations.get(&no));
        match living.map(|operation| operation.ended) {
            Some(None) => OperationState::Running,
            Some(Some(OperationState::Cancelled)) => OperationState::Cancelled,
            // Ended, but not released.
            Some(Some(_)) => OperationState::Terminating,
            None => self
                .final_state(now, key, id)
                .unwrap_or(OperationState::Unknown),
        }
    }
}
