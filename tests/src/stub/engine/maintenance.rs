//! Scheduled events: statements end, streams time out, unused operations and sessions are removed,
//! the driver dies.

use std::sync::Arc;

use serde_json::Value;

use super::operation::Operation;
use super::session::Memory;
use super::{
    Caller, Effect, Ending, Engine, Execution, Millis, OperationNo, OperationState, Outcome,
    RpcError, ScheduledEvent, Script, SparkError,
};

/// The future events of a running operation: its commit, if any, and its end.
fn future_events(
    no: OperationNo,
    operation: &Operation,
) -> impl Iterator<Item = (Millis, ScheduledEvent)> + use<> {
    let commits = operation
        .commits_at()
        .map(|at| (at, ScheduledEvent::CommandCommits(no)));
    let ends = operation
        .ends_at()
        .map(|at| (at, ScheduledEvent::OperationEnds(no)));
    commits.into_iter().chain(ends)
}

impl Engine {
    /// Runs all events that are due by `now`, in order.
    pub fn advance(&mut self, now: Millis) {
        while let Some((at, event)) = self.agenda.first().copied().filter(|(at, _)| *at <= now) {
            self.agenda.pop_first();
            match event {
                ScheduledEvent::OperationStarts(no) => self.operation_starts(at, no),
                ScheduledEvent::CommandCommits(no) => self.command_commits(no),
                ScheduledEvent::OperationEnds(no) => self.operation_ends(at, no),
                ScheduledEvent::StreamEnds(id) => self.stream_ends(at, id),
                ScheduledEvent::Maintenance => self.maintain(at),
            }
        }
    }

    pub(super) fn schedule_maintenance(&mut self, now: Millis) {
        self.agenda
            .retain(|(_, event)| *event != ScheduledEvent::Maintenance);
        let interval = self.settings.maintenance_interval_ms.max(1);
        self.agenda
            .insert((now.saturating_add(interval), ScheduledEvent::Maintenance));
    }

    fn operation_starts(&mut self, now: Millis, no: OperationNo) {
        let progress = self.settings.progress_interval_ms > 0;
        let Some(operation) = self.operations.get_mut(&no) else {
            return;
        };
        if operation.ended.is_some() || operation.request.needs_permit {
            return;
        }
        operation.execution = Some(self.ledger.begin(Execution {
            incarnation: self.incarnation,
            session_id: operation.request.session.session_id.clone(),
            operation_id: operation.request.id.clone(),
            code: operation.request.plan.to_string(),
            started_ms: now,
            ended_ms: None,
            outcome: None,
            written: None,
        }));
        operation.catch_up(now, progress);
        self.agenda.extend(future_events(no, operation));
        if let Some(id) = operation.attached {
            self.effects.push(Effect::Wake(id));
        }
    }

    /// Writes the rows. They stay, even if the operation fails later.
    fn command_commits(&mut self, no: OperationNo) {
        let Some(operation) = self.operations.get(&no) else {
            return;
        };
        let Some(writes) = &operation.request.script.writes else {
            return;
        };
        if let Some(table) = &writes.table {
            *self.tables.entry(table.clone()).or_default() += writes.rows;
        }
        self.ledger.write(operation.execution, writes.rows);
    }

    fn operation_ends(&mut self, now: Millis, no: OperationNo) {
        let Some(operation) = self.operations.get_mut(&no) else {
            return;
        };
        if operation.ended.is_some() {
            return;
        }
        let script = operation.request.script.clone();
        let outcome = match &script.ending {
            Ending::Success => {
                operation.finish(now, None);
                Outcome::Succeeded
            }
            Ending::Failure(error) => {
                operation.finish(now, Some(error.clone()));
                Outcome::Failed
            }
            Ending::Never => return,
        };
        self.ledger.end(operation.execution, now, outcome);
        if let Some(id) = operation.attached {
            self.effects.push(Effect::Wake(id));
            self.operation_ended(now, id);
        }
    }

    /// Ends a command that hangs. Does nothing if the operation is gone or has ended.
    pub fn end_command(
        &mut self,
        now: Millis,
        caller: &Caller,
        id: &str,
        result: Result<(), SparkError>,
    ) {
        self.advance(now);
        if let Some(no) = self.find(&caller.key(), id)
            && let Some(operation) = self.operations.get_mut(&no)
        {
            let ending = result.map_or_else(Ending::Failure, |()| Ending::Success);
            operation.request.script =
                Arc::new(Script::clone(&operation.request.script).ending(ending));
            self.operation_ends(now, no);
        }
    }

    /// Cancels a running operation. Returns false if it has ended already.
    pub(super) fn cancel_operation(&mut self, now: Millis, no: OperationNo) -> bool {
        let Some(operation) = self.operations.get_mut(&no) else {
            return false;
        };
        if operation.ended.is_some() {
            return false;
        }
        for event in future_events(no, operation) {
            self.agenda.remove(&event);
        }
        operation.cancel();
        self.ledger
            .end(operation.execution, now, Outcome::Cancelled);
        if let Some(id) = operation.attached {
            self.effects.push(Effect::Wake(id));
        }
        true
    }

    /// Cancels the current and future jobs of a running operation.
    pub(super) fn cancel_jobs_of(&mut self, now: Millis, no: OperationNo) {
        let Some(operation) = self.operations.get_mut(&no) else {
            return;
        };
        if operation.ended.is_some() {
            return;
        }
        for event in future_events(no, operation) {
            self.agenda.remove(&event);
        }
        operation.cancel_jobs(now);
        if operation.execution.is_some() {
            self.agenda.extend(future_events(no, operation));
        }
        if let Some(id) = operation.attached {
            self.effects.push(Effect::Wake(id));
        }
    }

    /// Removes an operation: cancels it, disconnects its reader, and remembers its final state.
    pub(super) fn remove_operation(&mut self, now: Millis, no: OperationNo, abandoned: bool) {
        self.cancel_operation(now, no);
        if let Some(id) = self.operations.get(&no).and_then(|o| o.attached) {
            self.disconnect(no, id);
        }
        let Some(operation) = self.operations.remove(&no) else {
            return;
        };
        let (key, id) = (operation.request.session, operation.request.id);
        if abandoned && self.settings.profile.keeps_operations() {
            self.tombstones.push_back((key.clone(), id.clone()));
            if self.tombstones.len() > self.settings.tombstones {
                self.tombstones.pop_front();
            }
        }
        let Some(session) = self.sessions.get_mut(&key) else {
            return;
        };
        if session.operations.get(&id) == Some(&no) {
            session.operations.remove(&id);
        }
        if self.settings.profile.remembers_operations() {
            let memory = Memory {
                ended: operation.ended.unwrap_or(OperationState::Cancelled),
                expires: now.saturating_add(self.settings.operation_memory_ms),
            };
            session.memory.insert(id, memory);
        }
    }

    /// Does the work of Spark's two maintenance threads.
    fn maintain(&mut self, now: Millis) {
        self.schedule_maintenance(now);
        let over = |since: Millis, limit: Millis| limit > 0 && since.saturating_add(limit) <= now;
        let limit = self.settings.detached_timeout_ms;
        let abandoned: Vec<_> = self
            .operations
            .iter()
            .filter(|(_, operation)| operation.detached_since.is_some_and(|at| over(at, limit)))
            .map(|(no, _)| *no)
            .collect();
        for no in abandoned {
            self.remove_operation(now, no, true);
        }
        let limit = self.settings.session_timeout_ms;
        let idle: Vec<_> = self
            .sessions
            .iter()
            .filter(|(_, session)| over(session.last_access, limit))
            .map(|(key, _)| key.clone())
            .collect();
        for key in idle {
            self.close_session(now, &key);
        }
        for session in self.sessions.values_mut() {
            session.memory.retain(|_, memory| memory.expires > now);
        }
    }

    /// The driver dies, loses all its state, and restarts.
    pub fn restart(&mut self, now: Millis) {
        for operation in self.operations.values() {
            self.ledger
                .end(operation.execution, now, Outcome::DriverDied);
        }
        let streams: Vec<_> = self.streams.keys().copied().collect();
        for id in streams {
            self.cut(id, Err(RpcError::Unavailable));
        }
        self.incarnation += 1;
        self.sessions.clear();
        self.closed_sessions.clear();
        self.operations.clear();
        self.tombstones.clear();
        self.agenda.clear();
        self.tables = self.settings.tables();
        self.pushed_state = Value::Null;
        self.schedule_maintenance(now);
        self.effects.push(Effect::DriverDied);
    }
}
