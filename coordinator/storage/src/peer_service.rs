//! The service for calls from other nodes.
//!
//! **Invariant:** the sender and the recipient of every call are checked first. A stream is produced as fast as the
//! caller reads it, and ends when this node stops.

use std::error::Error;
use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, StreamExt, TryStreamExt as _, stream};
use libra_actors::ports::StoreError;
use libra_proto::peer::peer_server::{Peer, PeerServer};
use libra_proto::peer::store_result_request::Kind;
use libra_proto::peer::{
    Call, FindResultRequest, FindResultResponse, FollowResultRequest, FollowResultResponse, Index,
    LiveUpdate, ReadFileRequest, ReadFileResponse, ReadHistoryRequest, ReadHistoryResponse,
    ReadResultRequest, ReadResultResponse, ReplicaLength, ReplicateFileRequest,
    ReplicateFileResponse, ReplicateResultRequest, ReplicateResultResponse, StoreResultRequest,
    WatchLiveRequest,
};
use libra_proto::trace;
use libra_proto::types::{Epoch, JobId, NodeId};
use libra_raft::Sender;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use tracing::Span;

use crate::files::BatchFileKey;
use crate::history::History;
use crate::live::LiveStatuses;
use crate::peer::{PeerIdentity, updates};
use crate::{IncomingReplica, OutgoingFile, ReadError, ResultStore, Segment};

/// Timeout for opening a file for another node.
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the first message in a stream of requests.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers calls from other nodes: about results, their replicas, the history and the live status of statements.
#[derive(Debug, Clone)]
pub struct PeerService {
    peer_identity: PeerIdentity,
    results: ResultStore,
    history: History,
    live: LiveStatuses,
    closing: CancellationToken,
}

impl PeerService {
    /// Creates the service. Streams that would never end by themselves end when `closing` is cancelled.
    pub fn new(
        peer_identity: PeerIdentity,
        results: ResultStore,
        history: History,
        live: LiveStatuses,
        closing: CancellationToken,
    ) -> Self {
        Self {
            peer_identity,
            results,
            history,
            live,
            closing,
        }
    }

    /// Converts the service for use in a gRPC server.
    pub fn into_server(self) -> PeerServer<Self> {
        PeerServer::new(self)
    }

    /// Checks the sender and the recipient that `call` finds in a request. Returns the request's message.
    fn accept<T>(&self, request: Request<T>, call: fn(&T) -> &Option<Call>) -> Result<T, Status> {
        self.peer_identity
            .check(Sender::of(&request), call(request.get_ref()).as_ref())?;
        Ok(request.into_inner())
    }

    /// Makes a response from a stream. The stream then also ends when this node stops.
    fn until_closing<T: 'static>(
        &self,
        stream: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Response<ResponseStream<T>> {
        let closing = self.closing.clone().cancelled_owned();
        Response::new(Box::pin(stream.take_until(closing)))
    }
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Peer for PeerService {
    type ReadResultStream = ResponseStream<ReadResultResponse>;
    type WatchLiveStream = ResponseStream<LiveUpdate>;
    type StoreResultStream = ResponseStream<ReplicaLength>;
    type FollowResultStream = ResponseStream<FollowResultResponse>;
    type ReadHistoryStream = ResponseStream<ReadHistoryResponse>;

    async fn read_result(
        &self,
        request: Request<ReadResultRequest>,
    ) -> Result<Response<Self::ReadResultStream>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let file = request.file.ok_or_else(|| missing("file"))?;
        let opening = self.results.serve(file, &request);
        let serving = tokio::time::timeout(OPEN_TIMEOUT, opening).await;
        let serving = serving.map_err(|_| Status::deadline_exceeded("opening the file"))?;
        let serving = serving.map_err(unreadable)?;
        let index = request.with_index.then(|| {
            let (rows, places) = serving.index().marks();
            let index = Some(Index { rows, places });
            let data = bytes::Bytes::new();
            Ok(ReadResultResponse { index, data })
        });
        let parts = stream::iter(index).chain(parts(serving));
        Ok(Response::new(Box::pin(parts)))
    }

    async fn watch_live(
        &self,
        request: Request<WatchLiveRequest>,
    ) -> Result<Response<Self::WatchLiveStream>, Status> {
        self.accept(request, |it| &it.call)?;
        Ok(self.until_closing(updates(self.live.clone())))
    }

    async fn store_result(
        &self,
        request: Request<Streaming<StoreResultRequest>>,
    ) -> Result<Response<Self::StoreResultStream>, Status> {
        let sender = Sender::of(&request);
        let mut requests = request.into_inner();
        let opened = tokio::time::timeout(FIRST_REQUEST_TIMEOUT, requests.message()).await;
        let first = opened.map_err(|_| Status::deadline_exceeded("the first request"))??;
        let Some(Kind::Open(open)) = first.and_then(|first| first.kind) else {
            return Err(missing("open"));
        };
        self.peer_identity.check(sender, open.call.as_ref())?;
        let (job, epoch) = (JobId(open.job), Epoch(open.epoch));
        let receiving = self.results.receive(job, epoch).await;
        let (receiving, replicated) = receiving.map_err(refused_replica)?;
        // Keeps the replica's trace span open until the stream of responses ends.
        let span = trace::child(|| replica_span(job, epoch));
        let replica_responses = replica_responses(receiving, replicated, requests);
        let replica_responses = replica_responses.inspect(move |_| {
            let _held = &span;
        });
        Ok(self.until_closing(replica_responses))
    }

    async fn find_result(
        &self,
        request: Request<FindResultRequest>,
    ) -> Result<Response<FindResultResponse>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let finding = self.results.find(JobId(request.job), Epoch(request.epoch));
        let file = finding.await.map_err(refused_replica)?;
        Ok(Response::new(FindResultResponse { file }))
    }

    async fn follow_result(
        &self,
        request: Request<FollowResultRequest>,
    ) -> Result<Response<Self::FollowResultStream>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let position = request.position.ok_or_else(|| missing("position"))?;
        let (results, job) = (self.results.clone(), JobId(request.job));
        let segments = stream::once(async move { results.follow(job, position).await });
        let segments = segments.flat_map(|following| {
            stream::try_unfold(following, |mut following| async {
                let segment = following.next().await.map_err(unreadable)?;
                Ok(segment.map(|segment| (response_of(segment), following)))
            })
        });
        Ok(self.until_closing(segments))
    }

    async fn read_history(
        &self,
        request: Request<ReadHistoryRequest>,
    ) -> Result<Response<Self::ReadHistoryStream>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        if let first @ 1.. = request.first_lineage_number {
            let entries = self.history.lineage_entries(first).await;
            return Ok(self.until_closing(stream::iter(entries.map_err(unavailable)?).map(Ok)));
        }
        let missing = self.history.missing(request).await.map_err(unavailable)?;
        let batches = stream::try_unfold(missing, |mut missing| async {
            let batch = missing.next().await.map_err(unavailable)?;
            let is_end = batch.is_empty();
            Ok::<_, Status>((!is_end).then(|| (stream::iter(batch).map(Ok), missing)))
        });
        Ok(self.until_closing(batches.try_flatten()))
    }

    async fn replicate_result(
        &self,
        request: Request<ReplicateResultRequest>,
    ) -> Result<Response<ReplicateResultResponse>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let file = request.file.ok_or_else(|| missing("file"))?;
        let replication = self.results.replicate_result(file, NodeId(request.source));
        let replica = replication.await.map_err(unavailable)?;
        let store_uuid = replica.store_uuid;
        Ok(Response::new(ReplicateResultResponse { store_uuid }))
    }

    async fn read_file(
        &self,
        request: Request<ReadFileRequest>,
    ) -> Result<Response<ReadFileResponse>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let key = BatchFileKey::of_message(request.file).ok_or_else(|| missing("file"))?;
        let files = self.results.batch_files();
        let reading = files.read_here(&key, request.from, request.max);
        let (data, length) = reading.await.map_err(unavailable)?;
        Ok(Response::new(ReadFileResponse { data, length }))
    }

    async fn replicate_file(
        &self,
        request: Request<ReplicateFileRequest>,
    ) -> Result<Response<ReplicateFileResponse>, Status> {
        let request = self.accept(request, |it| &it.call)?;
        let key = BatchFileKey::of_message(request.file).ok_or_else(|| missing("file"))?;
        let files = self.results.batch_files();
        let fetching = files.fetch(&key, request.length, NodeId(request.source));
        fetching.await.map_err(unavailable)?;
        Ok(Response::new(ReplicateFileResponse {}))
    }
}

/// The trace span of an incoming replica. The span lasts until the replica is complete, or until the connection to the node
/// that writes the result ends.
fn replica_span(job: JobId, epoch: Epoch) -> Span {
    tracing::debug_span!(target: trace::TARGET, "result.replicate", job_id = %job, epoch = epoch.0)
}

fn response_of(segment: Segment) -> FollowResultResponse {
    let parts: Vec<_> = segment
        .parts
        .iter()
        .map(|(_, part)| part.as_ref())
        .collect();
    FollowResultResponse {
        epoch: segment.epoch.0,
        from: segment.parts.first().map_or(0, |(from, _)| *from),
        data: parts.concat().into(),
        rows: segment.rows,
        schema: segment.schema,
        is_last: segment.is_last,
    }
}

fn unavailable(error: impl Error) -> Status {
    Status::unavailable(match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    })
}

fn missing(what: &str) -> Status {
    Status::invalid_argument(format!("the call has no `{what}`"))
}

/// Streams the bytes of a file. Each part is read from the disk only when the caller is ready for it.
fn parts(
    serving: OutgoingFile,
) -> impl Stream<Item = Result<ReadResultResponse, Status>> + Send + 'static {
    stream::try_unfold(serving, |mut serving| async {
        let next = serving.next().await.map_err(unreadable)?;
        let part = next.map(|data| ReadResultResponse { index: None, data });
        Ok(part.map(|part| (part, serving)))
    })
}

/// Receives a replica from the owner of a result. The returned stream first reports `replicated`, the length that this node
/// already has, and then each new durable length. The stream ends when the owner ends its requests.
fn replica_responses(
    receiving: IncomingReplica,
    replicated: ReplicaLength,
    requests: Streaming<StoreResultRequest>,
) -> impl Stream<Item = Result<ReplicaLength, Status>> + Send + 'static {
    let first = stream::iter([Ok(replicated)]);
    let rest = stream::try_unfold(
        (receiving, requests),
        |(mut receiving, mut requests)| async {
            while let Some(request) = requests.message().await? {
                let Some(Kind::Append(append)) = request.kind else {
                    return Err(missing("append"));
                };
                let taken = receiving.append(append).await.map_err(refused_replica)?;
                if let Some(replicated) = taken {
                    return Ok(Some((replicated, (receiving, requests))));
                }
            }
            Ok(None)
        },
    );
    first.chain(rest)
}

fn refused_replica(error: StoreError) -> Status {
    match error {
        StoreError::Superseded { .. } => Status::aborted(error.to_string()),
        _ => unavailable(error),
    }
}

fn unreadable(error: ReadError) -> Status {
    let message = error.to_string();
    match error {
        ReadError::NotHere { .. } | ReadError::Gone { .. } => Status::not_found(message),
        ReadError::Damaged { .. } => Status::data_loss(message),
        ReadError::Io { .. } | ReadError::Unreadable { .. } | ReadError::ExceedsFormat { .. } => {
            Status::unavailable(message)
        }
    }
}
