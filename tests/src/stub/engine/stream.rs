//! Response streams. An operation has one reader at a time: a new reader disconnects the old one.
//! Streams end after a time or size limit.

use super::operation::{Operation, ReadResponse};
use super::{
    Effect, Engine, Millis, OperationNo, Outgoing, RpcError, ScheduledEvent, SparkError, StreamId,
};

/// Bytes that one poll returns, like the buffer of gRPC's server.
const READY_BYTES: u64 = 32 << 10;

/// Result of polling a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Send these responses, then poll again.
    Send(Vec<Outgoing>),
    /// Wait until this time, or until woken.
    Wait(Option<Millis>),
    /// The stream has ended. Without an error, the operation may still continue.
    End(Result<(), RpcError>),
}

#[derive(Debug)]
pub(super) struct Stream {
    operation: OperationNo,
    next: usize,
    sent: u64,
    deadline: Option<Millis>,
    quiet_since: Millis,
    cut: Option<Result<(), RpcError>>,
    client_has_left: bool,
}

impl Stream {
    /// Collects responses that can be sent now, until they exceed [`READY_BYTES`] or the stream
    /// exceeds `most` bytes.
    fn gather(
        &mut self,
        operation: &mut Operation,
        most: u64,
    ) -> Result<Vec<Outgoing>, Result<(), SparkError>> {
        let mut sending = Vec::new();
        let mut bytes = 0;
        while bytes < READY_BYTES && self.sent <= most {
            match operation.consume(self.next) {
                ReadResponse::Response(kind, size) => {
                    let response_id = operation.response_id(self.next);
                    sending.push(Outgoing { response_id, kind });
                    self.next += 1;
                    self.sent += size;
                    bytes += size;
                }
                ReadResponse::Gone if sending.is_empty() => {
                    let response_id = operation.response_id(self.next);
                    let error = SparkError::position_not_available(&response_id, self.next + 1);
                    return Err(Err(error));
                }
                ReadResponse::Finished if sending.is_empty() => {
                    return Err(operation.error.clone().map_or(Ok(()), Err));
                }
                ReadResponse::Gone | ReadResponse::Finished | ReadResponse::NotYet => break,
            }
        }
        Ok(sending)
    }
}

impl Engine {
    /// Attaches a reader that begins at the response `from`, and disconnects the previous reader.
    pub(super) fn attach(&mut self, now: Millis, no: OperationNo, from: usize) -> StreamId {
        let id = StreamId(self.mint_no());
        let limit = self.settings.sender_max_stream_ms;
        let (mut older, mut reattachable) = (None, false);
        if let Some(operation) = self.operations.get_mut(&no) {
            operation.detached_since = None;
            older = operation.attached.replace(id);
            reattachable = operation.request.reattachable;
        }
        let deadline = (limit > 0 && reattachable).then(|| now.saturating_add(limit));
        if let Some(at) = deadline {
            self.agenda.insert((at, ScheduledEvent::StreamEnds(id)));
        }
        self.streams.insert(
            id,
            Stream {
                operation: no,
                next: from,
                sent: 0,
                deadline,
                quiet_since: now,
                cut: None,
                client_has_left: false,
            },
        );
        if let Some(older) = older {
            self.disconnect(no, older);
        }
        id
    }

    /// Ends a stream with `INVALID_CURSOR.DISCONNECTED`.
    pub(super) fn disconnect(&mut self, no: OperationNo, id: StreamId) {
        let session = self.operations.get(&no).map(|o| o.request.session.clone());
        let error = match session {
            Some(key) => self.fail(&key, SparkError::disconnected()),
            None => SparkError::disconnected().into(),
        };
        self.cut(id, Err(error));
    }

    /// Ends a stream at its next poll, or removes it if its client has left.
    pub(super) fn cut(&mut self, id: StreamId, how: Result<(), RpcError>) {
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        if stream.client_has_left {
            self.forget_stream(id);
            return;
        }
        stream.cut.get_or_insert(how);
        self.effects.push(Effect::Wake(id));
    }

    fn forget_stream(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(&id)?;
        if let Some(at) = stream.deadline {
            self.agenda.remove(&(at, ScheduledEvent::StreamEnds(id)));
        }
        Some(stream)
    }

    /// The time limit of a stream has passed.
    pub(super) fn stream_ends(&mut self, now: Millis, id: StreamId) {
        if let Some(stream) = self.streams.get(&id) {
            let no = stream.operation;
            self.detach(now, no, id);
            self.cut(id, Ok(()));
        }
    }

    fn detach(&mut self, now: Millis, no: OperationNo, id: StreamId) {
        if let Some(operation) = self.operations.get_mut(&no)
            && operation.attached == Some(id)
        {
            operation.attached = None;
            operation.detached_since = Some(now);
        }
    }

    /// Polls a stream.
    pub fn poll(&mut self, now: Millis, id: StreamId) -> Step {
        self.advance(now);
        let Some(stream) = self.streams.get_mut(&id) else {
            return Step::End(Err(RpcError::Unavailable));
        };
        if let Some(how) = stream.cut.take() {
            self.forget_stream(id);
            return Step::End(how);
        }
        match self.read(now, id) {
            Some(Ok(step)) => step,
            Some(Err(end)) => self.end_stream(now, id, end),
            None => Step::End(Err(RpcError::Unavailable)),
        }
    }

    /// Reads the next responses. `Err` = the end of the stream.
    fn read(&mut self, now: Millis, id: StreamId) -> Option<Result<Step, Result<(), SparkError>>> {
        let interval = self.settings.progress_interval_ms;
        let most = match self.settings.sender_max_stream_bytes {
            0 => u64::MAX,
            limit => limit,
        };
        let stream = self.streams.get_mut(&id)?;
        let operation = self.operations.get_mut(&stream.operation)?;
        operation.catch_up(now, interval > 0);
        let report_at = (interval > 0).then(|| stream.quiet_since.saturating_add(interval));
        if stream.sent <= most && report_at.is_some_and(|at| at <= now) {
            operation.report_progress_at(stream.next);
        }
        match stream.gather(operation, most) {
            Err(end) => return Some(Err(end)),
            Ok(sending) if sending.is_empty() => {}
            Ok(sending) => {
                stream.quiet_since = now;
                return Some(Ok(Step::Send(sending)));
            }
        }
        if stream.sent > most {
            return Some(Err(Ok(())));
        }
        let wake = [
            report_at,
            operation.next_response_at(),
            operation.ends_at(),
            stream.deadline,
        ];
        Some(Ok(Step::Wait(wake.into_iter().flatten().min())))
    }

    fn end_stream(&mut self, now: Millis, id: StreamId, end: Result<(), SparkError>) -> Step {
        let Some(stream) = self.forget_stream(id) else {
            return Step::End(Err(RpcError::Unavailable));
        };
        let no = stream.operation;
        self.detach(now, no, id);
        let Some(operation) = self.operations.get(&no) else {
            return Step::End(Err(RpcError::Unavailable));
        };
        let (session, reattachable) = (
            operation.request.session.clone(),
            operation.request.reattachable,
        );
        let end = end.map_err(|error| self.fail(&session, error));
        if !reattachable {
            self.remove_operation(now, no, false);
        }
        Step::End(end)
    }

    /// The client of a stream has disconnected. Like Spark, the engine notices that only when the
    /// stream's time limit has passed. Until then, the operation does not count as detached.
    pub fn disconnect_client(&mut self, now: Millis, id: StreamId) {
        self.advance(now);
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        stream.client_has_left = true;
        let (no, is_cut) = (stream.operation, stream.cut.is_some());
        let operation = self.operations.get(&no);
        let is_current = operation.is_some_and(|operation| operation.attached == Some(id));
        if is_cut || !is_current {
            self.forget_stream(id);
        } else if !self.settings.profile.keeps_operations() {
            self.forget_stream(id);
            self.remove_operation(now, no, false);
        } else if operation.is_some_and(|operation| operation.ended.is_some()) {
            self.operation_ended(now, id);
        }
    }

    /// The operation of a stream has ended. Removes the stream if its client has left and it has no
    /// time limit.
    pub(super) fn operation_ended(&mut self, now: Millis, id: StreamId) {
        let orphaned = self
            .streams
            .get(&id)
            .filter(|stream| stream.client_has_left && stream.deadline.is_none());
        if orphaned.is_some() {
            self.end_stream(now, id, Ok(()));
        }
    }
}
