//! A TCP relay in front of Spark. Records when Libra sends an interrupt.
//!
//! **Invariant:** the relay changes no bytes and forwards them immediately.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context as _, Result};
use libra_proto::spark::InterruptRequest;
use libra_proto::spark::interrupt_request::{Interrupt, InterruptType};
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// Size of the read buffer, in bytes.
const BUFFER_SIZE: usize = 64 << 10;
/// Length of the connection preface that an HTTP/2 client sends before its first frame, in bytes.
const PREFACE_LENGTH: usize = 24;
/// Length of an HTTP/2 frame header, in bytes.
const FRAME_HEADER_LENGTH: usize = 9;
/// Longer frames cannot be an interrupt and are skipped. In bytes.
const MAX_INTERRUPT_LENGTH: usize = 4 << 10;

/// Time of the first interrupt of each operation.
type Interrupts = Arc<Mutex<BTreeMap<String, Instant>>>;

/// A running relay; ends when dropped.
#[derive(Debug)]
pub(super) struct Relay {
    address: SocketAddr,
    interrupts: Interrupts,
    task: JoinHandle<()>,
}

impl Relay {
    /// Listens on `listen` and forwards to the Spark server `spark` (`host:port`).
    ///
    /// # Errors
    /// If the address cannot be bound.
    pub(super) async fn start(listen: &str, spark: &str) -> Result<Self> {
        let listener = TcpListener::bind(listen).await;
        let listener = listener.with_context(|| format!("cannot listen at {listen}"))?;
        let interrupts = Interrupts::default();
        Ok(Self {
            address: listener.local_addr()?,
            task: tokio::spawn(serve(listener, spark.to_owned(), Arc::clone(&interrupts))),
            interrupts,
        })
    }

    /// Value for Libra's setting `spark.remote`.
    #[must_use]
    pub(super) fn address(&self) -> String {
        format!("sc://{}", self.address)
    }

    /// Time of the first interrupt of an operation.
    #[must_use]
    pub(super) fn interrupted_at(&self, operation_id: &str) -> Option<Instant> {
        let interrupts = self.interrupts.lock();
        let interrupts = interrupts.unwrap_or_else(PoisonError::into_inner);
        interrupts.get(operation_id).copied()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(listener: TcpListener, spark: String, interrupts: Interrupts) {
    // Dropping this set closes all connections of the relay.
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((client, _)) = accepted {
                let connection = connection(client, spark.clone(), Arc::clone(&interrupts));
                connections.spawn(async move {
                    if let Err(error) = connection.await {
                        tracing::debug!(%error, "connection through the relay ended");
                    }
                });
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn connection(client: TcpStream, spark: String, interrupts: Interrupts) -> Result<()> {
    let spark = TcpStream::connect(&spark).await?;
    client.set_nodelay(true)?;
    spark.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_spark, mut to_spark) = spark.into_split();
    let to_spark_loop = async {
        let (mut frames, mut piece) = (Frames::default(), vec![0; BUFFER_SIZE]);
        loop {
            let read = from_client.read(&mut piece).await?;
            if read == 0 {
                return to_spark.shutdown().await;
            }
            let now = Instant::now();
            for operation_id in frames.interrupted_operations(&piece[..read]) {
                let mut interrupts = interrupts.lock().unwrap_or_else(PoisonError::into_inner);
                interrupts.entry(operation_id).or_insert(now);
            }
            to_spark.write_all(&piece[..read]).await?;
        }
    };
    let to_client_loop = async {
        tokio::io::copy(&mut from_spark, &mut to_client).await?;
        to_client.shutdown().await
    };
    tokio::try_join!(to_spark_loop, to_client_loop)?;
    Ok(())
}

/// Splits a client's bytes into HTTP/2 frames.
#[derive(Debug)]
struct Frames {
    /// Number of following bytes to ignore: the preface, or the rest of a long frame.
    ignored: usize,
    /// Bytes of an incomplete frame.
    partial_frame: Vec<u8>,
}

impl Default for Frames {
    fn default() -> Self {
        Self {
            ignored: PREFACE_LENGTH,
            partial_frame: Vec::new(),
        }
    }
}

impl Frames {
    /// Adds received bytes. Returns the ids of operations that the completed frames interrupt.
    fn interrupted_operations(&mut self, bytes: &[u8]) -> Vec<String> {
        let mut found = Vec::new();
        let ignored = self.ignored.min(bytes.len());
        self.ignored -= ignored;
        self.partial_frame.extend_from_slice(&bytes[ignored..]);
        while let Some([high, middle, low, kind, ..]) =
            self.partial_frame.first_chunk::<FRAME_HEADER_LENGTH>()
        {
            let length = u32::from_be_bytes([0, *high, *middle, *low]);
            let end = FRAME_HEADER_LENGTH
                + usize::try_from(length).unwrap_or(usize::MAX - FRAME_HEADER_LENGTH);
            let is_data = *kind == 0;
            if end > MAX_INTERRUPT_LENGTH {
                let here = end.min(self.partial_frame.len());
                self.partial_frame.drain(..here);
                self.ignored = end - here;
            } else if end <= self.partial_frame.len() {
                let payload = &self.partial_frame[FRAME_HEADER_LENGTH..end];
                found.extend(is_data.then(|| interrupted_operation(payload)).flatten());
                self.partial_frame.drain(..end);
            } else {
                break;
            }
        }
        found
    }
}

/// Returns the id of the interrupted operation if the gRPC message is an `InterruptRequest`. The
/// method name is in compressed headers, but no other Spark Connect request decodes as this type.
fn interrupted_operation(payload: &[u8]) -> Option<String> {
    let (head, message) = payload.split_first_chunk::<5>()?;
    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
    if head[0] != 0 || usize::try_from(length) != Ok(message.len()) {
        return None;
    }
    let request = InterruptRequest::decode(message).ok()?;
    match (request.interrupt_type(), request.interrupt) {
        (InterruptType::OperationId, Some(Interrupt::OperationId(id))) => Some(id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::spark::ReleaseExecuteRequest;
    use libra_proto::spark::release_execute_request::{Release, ReleaseAll};

    use super::*;

    fn frame(kind: u8, message: &[u8]) -> Vec<u8> {
        let length = |bytes: usize| u32::try_from(bytes).unwrap().to_be_bytes();
        let mut frame = length(message.len() + 5)[1..].to_vec();
        frame.extend([kind, 1, 0, 0, 0, 3, 0]);
        frame.extend(length(message.len()));
        frame.extend(message);
        frame
    }

    fn interrupt(id: &str) -> Vec<u8> {
        let request = InterruptRequest {
            session_id: "s".into(),
            interrupt_type: InterruptType::OperationId.into(),
            interrupt: Some(Interrupt::OperationId(id.into())),
            ..InterruptRequest::default()
        };
        request.encode_to_vec()
    }

    #[test]
    fn interrupts_are_found_however_the_bytes_are_cut() {
        let release = ReleaseExecuteRequest {
            session_id: "s".into(),
            operation_id: "other".into(),
            release: Some(Release::ReleaseAll(ReleaseAll {})),
            ..ReleaseExecuteRequest::default()
        };
        let mut sent = vec![b'P'; PREFACE_LENGTH];
        sent.extend(frame(1, &interrupt("in the headers")));
        sent.extend(frame(0, &interrupt("a")));
        sent.extend(frame(0, &vec![0; 3 * MAX_INTERRUPT_LENGTH]));
        sent.extend(frame(0, &release.encode_to_vec()));
        sent.extend(frame(0, &interrupt("b")));
        for piece in [1, 7, 1_000, sent.len()] {
            let mut frames = Frames::default();
            let pieces = sent.chunks(piece);
            let found: Vec<_> = pieces
                .flat_map(|bytes| frames.interrupted_operations(bytes))
                .collect();
            assert_eq!(found, ["a", "b"], "in pieces of {piece}");
        }
    }
}
