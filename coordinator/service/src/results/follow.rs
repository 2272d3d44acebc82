//! Reads results while their statements still run.
//!
//! Clients can read such a result from any node. The rows come from the node that runs the statement. If that node
//! dies, the remaining rows come from the session's next owner. Rows beyond the size limit go to only one client.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _};
use libra_proto::peer::FollowResultResponse;
use libra_proto::registry::StatementState;
use libra_proto::types::{Epoch, JobId, NodeId, SessionId};
use libra_storage::{
    DownloadFormat, GrowingDownload, ReadError, ReadPosition, ResultStore, Segment,
};
use tokio::time::sleep;

use super::memory::ReaderMemory;
use crate::{
    Caller, OpenResult, ResultService, ServiceError, StatementSnapshot, Waiter, unreadable,
};

/// Pause before the next request for rows, if a node did not answer.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The beginning of an Arrow message without its end. These bytes are sent after an error, so that readers notice that
/// the stream is incomplete.
const BROKEN_ARROW: &[u8] = &[0xff, 0xff, 0xff, 0xff, 8, 0, 0, 0];

/// Where the next rows of the result come from.
enum Source {
    /// No node writes rows now.
    Pending,
    /// The node that runs the statement sends the next rows.
    Growing(NodeId, BoxStream<'static, Option<Segment>>),
    /// The statement has ended, so the next rows come from the complete result.
    Sealed(BoxStream<'static, Result<Bytes, ReadError>>),
    /// There was an error, so no more rows will come.
    Failed(ServiceError),
}

struct Follower {
    service: Arc<ResultService>,
    job: JobId,
    format: DownloadFormat,
    waiter: Waiter,
    memory: ReaderMemory,
    source: Source,
    /// What the client has received while the statement ran. `None` once the complete result is read.
    download: Option<GrowingDownload>,
    /// Whether the statement has ended after it has sent its last rows to some client, perhaps to this one.
    is_streamed: bool,
    /// Whether the present source has sent rows.
    has_received: bool,
    /// Whether the client has got any bytes.
    has_sent: bool,
}

impl ResultService {
    /// Streams a statement's result: first the rows that exist already, then the others as they arrive. The stream
    /// ends with an error if the statement fails.
    ///
    /// # Errors
    /// When there is no such statement, it has failed, the caller may not read its result, or there is no leader.
    pub async fn follow(
        self: &Arc<Self>,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
        format: DownloadFormat,
    ) -> Result<impl Stream<Item = Result<Bytes, ServiceError>> + Send + use<>, ServiceError> {
        let statement = self.statements.statement(caller, job, session).await?;
        caller.may_read_result(&statement)?;
        self.core.audit_result_read(caller, &statement);
        // The session can get another owner, which then runs the statement. So the waiter also watches the session.
        let owned_by = statement.record.session_id.parse().ok();
        let mut follower = Follower {
            service: self.clone(),
            job,
            format,
            waiter: self.core.waiters.waiter(job, owned_by.as_ref()),
            memory: self.reader_memory(caller),
            source: Source::Pending,
            download: Some(GrowingDownload::new(self.core.results.clone(), job, format)),
            is_streamed: false,
            has_received: false,
            has_sent: false,
        };
        follower.update_source(&statement).await?;
        let parts = stream::try_unfold(follower, |mut follower| async {
            let chunks = follower.next().await?;
            Ok::<_, ServiceError>(chunks.map(|it| (stream::iter(it).map(Ok), follower)))
        });
        Ok(parts.try_flatten())
    }
}

impl Follower {
    /// Waits for the next part of the download; `None` at its end.
    async fn next(&mut self) -> Result<Option<Vec<Bytes>>, ServiceError> {
        loop {
            let segment = match &mut self.source {
                Source::Failed(error) => return Err(error.clone()),
                Source::Sealed(rest) => {
                    let next = rest.next().await.transpose();
                    let next = next.map_err(|error| unreadable(self.job, error))?;
                    return Ok(next.map(|chunk| vec![chunk]));
                }
                Source::Pending => None,
                Source::Growing(_, segments) => tokio::select! {
                    biased;
                    segment = segments.next() => {
                        if segment.is_none() {
                            self.source = Source::Pending;
                        }
                        segment.flatten()
                    }
                    changed = self.waiter.changed() => {
                        changed?;
                        if let Err(error) = self.refresh_source().await {
                            return self.fail(error);
                        }
                        continue;
                    }
                },
            };
            if let (Some(segment), Some(download)) = (segment, &mut self.download) {
                self.has_received = true;
                let is_last = segment.is_last;
                if let Err(error) = self.memory.reserve(download.bytes_for(&segment)).await {
                    return self.fail(error);
                }
                let chunks = download.take(segment);
                let chunks = chunks.map_err(|error| unreadable(self.job, error))?;
                if is_last {
                    self.source =
                        Source::Sealed(stream::iter(download.end_marker().map(Ok)).boxed());
                }
                if !chunks.is_empty() {
                    self.has_sent = true;
                    return Ok(Some(chunks));
                }
                continue;
            }
            if !self.is_streamed {
                self.waiter.changed().await?;
            }
            if let Err(error) = self.refresh_source().await {
                return self.fail(error);
            }
        }
    }

    async fn refresh_source(&mut self) -> Result<(), ServiceError> {
        let statement = self.service.statements.local_statement(self.job, None)?;
        self.update_source(&statement).await
    }

    /// Chooses where the next rows come from, according to the state of the statement.
    async fn update_source(&mut self, statement: &StatementSnapshot) -> Result<(), ServiceError> {
        self.is_streamed = statement.streamed_rows().is_some();
        // The last rows can arrive after the statement's end. A node that has sent nothing may never answer.
        if self.is_streamed && self.has_received && matches!(self.source, Source::Growing(..)) {
            return Ok(());
        }
        if statement.has_ended() {
            return self.read_complete(statement).await;
        }
        let is_known = matches!(&self.source, Source::Growing(node, _) if *node == statement.owner);
        if statement.record.state() == StatementState::Running
            && !is_known
            && let Some(download) = &self.download
        {
            let results = self.service.core.results.clone();
            let position = ReadPosition {
                passes_rest: statement.record.max_rows == 0,
                ..download.position()
            };
            let segments = segments(results, statement.owner, self.job, position);
            self.source = Source::Growing(statement.owner, segments);
            self.has_received = false;
        }
        Ok(())
    }

    /// Continues with the complete result, because the statement has ended.
    async fn read_complete(&mut self, statement: &StatementSnapshot) -> Result<(), ServiceError> {
        let opened = self.service.open(statement, self.memory.clone()).await?;
        opened.require_rows(statement.record.max_rows != 0)?;
        let epoch = statement
            .record
            .result
            .as_ref()
            .map_or(0, |result| result.epoch);
        let rest = match (opened.reader, self.download.take()) {
            (Some(reader), Some(download)) => {
                let finished = download.finish(&reader, Epoch(epoch)).await;
                finished.map_err(|error| unreadable(self.job, error))?
            }
            _ if self.format == DownloadFormat::Arrow => {
                let empty = OpenResult::empty_arrow()?;
                stream::once(async { Ok(empty) }).boxed()
            }
            _ => stream::empty().boxed(),
        };
        self.source = Source::Sealed(rest);
        Ok(())
    }

    /// Ends the stream with an error. Returns the last bytes for the client: they make an Arrow stream visibly
    /// incomplete. A limit that is reached before the first bytes can still become the response's status.
    fn fail(&mut self, error: ServiceError) -> Result<Option<Vec<Bytes>>, ServiceError> {
        if error.limit.is_some() && !self.has_sent {
            return Err(error);
        }
        self.source = Source::Failed(error);
        Ok(Some(match self.format {
            DownloadFormat::Arrow => vec![Bytes::from_static(BROKEN_ARROW)],
            DownloadFormat::Lines(_) => Vec::new(),
        }))
    }
}

/// Streams a statement's result from `position` on, while the node `owner` writes it. The stream ends when the node
/// stops writing, or cannot be reached. An item is `None` if the connection has failed.
pub(crate) fn segments(
    results: ResultStore,
    owner: NodeId,
    job: JobId,
    position: ReadPosition,
) -> BoxStream<'static, Option<Segment>> {
    let Some(peers) = results
        .peers()
        .filter(|peers| peers.this_node() != owner)
        .cloned()
    else {
        let following = async move { results.follow(job, position).await };
        let segments = following.into_stream().flat_map(|following| {
            stream::unfold(following, |mut following| async {
                let segment = following.next().await;
                let segment = segment
                    .inspect_err(|error| tracing::debug!(%error, "a result is not followed"));
                segment
                    .ok()
                    .flatten()
                    .map(|segment| (Some(segment), following))
            })
        });
        return segments.boxed();
    };
    let following = async move {
        let following = peers.follow_result(owner, job, position).await;
        if let Err(error) = &following {
            tracing::debug!(%error, "a result is not followed");
            sleep(RETRY_PAUSE).await;
        }
        following.ok()
    };
    let segments = following.into_stream().flat_map(|following| {
        let responses = stream::iter(following).flatten();
        responses.map(|response| response.ok().map(piece_of))
    });
    segments.boxed()
}

fn piece_of(response: FollowResultResponse) -> Segment {
    Segment {
        epoch: Epoch(response.epoch),
        parts: vec![(response.from, response.data)],
        rows: response.rows,
        schema: response.schema,
        is_last: response.is_last,
    }
}
