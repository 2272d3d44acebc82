//! Splits the body of a gRPC request or response into messages, and makes bodies of messages.

use std::io::Read as _;

use bytes::{Buf as _, Bytes, BytesMut};
use flate2::read::GzDecoder;
use futures::stream;
use http::{HeaderMap, HeaderValue};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use libra_middleware::Failure;
use libra_service::{Held, Holder, Limit};
use tonic::Status;
use tonic::body::Body;

/// Maximum size of a message. Clients split uploads into pieces of at most 128 MiB.
const MAX_BYTES: usize = 1 << 30;
/// Maximum size of a message after decompression, against decompression bombs. Spark has the same default.
const MAX_DECOMPRESSED_BYTES: usize = 128 << 20;
/// Longer messages are decompressed on a blocking thread.
const MAX_INLINE_BYTES: usize = 16 << 10;
/// Number of bytes before each message: a flag, and the message's length.
pub(super) const PREFIX_BYTES: usize = 5;
/// A message is decompressed in parts of this size. After each part, its memory is counted.
const UNZIPPED_PART_BYTES: u64 = 1 << 20;
/// The supported compressions.
const ENCODINGS: &str = "identity,gzip";
pub(super) const GRPC_STATUS: &str = "grpc-status";

pub(super) struct Messages {
    body: Body,
    holder: Holder,
    /// Bytes that arrived after the last message.
    rest: BytesMut,
    /// The compression of messages that have the compression flag.
    encoding: Option<HeaderValue>,
}

impl Messages {
    /// Returns the messages of a body. `holder` is the sender, whose limit the memory of the messages counts against.
    pub(super) fn new(headers: &HeaderMap, body: Body, holder: Holder) -> Self {
        Self {
            body,
            holder,
            rest: BytesMut::new(),
            encoding: headers.get("grpc-encoding").cloned(),
        }
    }

    /// Returns the part of the body that was not read yet.
    pub(super) fn into_body(self) -> Body {
        self.body
    }

    /// The next message, decompressed; `None` at the end of the body. Its memory counts for the sender until the message
    /// and all slices of it are dropped.
    ///
    /// # Errors
    /// When the message is too long or incomplete, its compression is not in [`ENCODINGS`], or the sender holds too much
    /// memory.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        let mut head = None;
        loop {
            if head.is_none() && self.rest.len() >= PREFIX_BYTES {
                let is_compressed = self.rest.get_u8() != 0;
                let length = usize::try_from(self.rest.get_u32()).unwrap_or(usize::MAX);
                if length > MAX_BYTES {
                    return Err(too_long(&format!("{length} bytes"), MAX_BYTES).into());
                }
                let memory = self.holder.hold(Limit::RequestBytes, length as u64)?;
                self.rest.reserve(length);
                head = Some((is_compressed, length, memory));
            }
            if let Some((is_compressed, length, memory)) =
                head.take_if(|(_, length, _)| self.rest.len() >= *length)
            {
                let message = self.rest.split_to(length).freeze();
                if is_compressed {
                    let encoding = self.encoding.clone();
                    return decompressed(encoding, message, memory).await.map(Some);
                }
                return Ok(Some(memory.until_dropped(message)));
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.rest.extend_from_slice(&data);
                    }
                }
                Some(Err(error)) => return Err(error.into()),
                None if head.is_none() && self.rest.is_empty() => return Ok(None),
                None => {
                    let message = "the request ends in the middle of a message";
                    return Err(Status::invalid_argument(message).into());
                }
            }
        }
    }
}

async fn decompressed(
    encoding: Option<HeaderValue>,
    message: Bytes,
    memory: Held,
) -> Result<Bytes, Failure> {
    let encoding = encoding.as_ref().map(HeaderValue::as_bytes);
    if encoding != Some(b"gzip") {
        let encoding = String::from_utf8_lossy(encoding.unwrap_or_default());
        let message = format!("grpc-encoding `{encoding}` is not supported, only: {ENCODINGS}");
        let mut status = Status::unimplemented(message);
        let accepted = tonic::metadata::MetadataValue::from_static(ENCODINGS);
        status
            .metadata_mut()
            .insert("grpc-accept-encoding", accepted);
        return Err(status.into());
    }
    if message.len() <= MAX_INLINE_BYTES {
        return unzipped(&message, memory);
    }
    let unzipped = tokio::task::spawn_blocking(move || unzipped(&message, memory)).await;
    unzipped.unwrap_or_else(|error| Err(Status::internal(error.to_string()).into()))
}

fn unzipped(message: &[u8], memory: Held) -> Result<Bytes, Failure> {
    let mut bytes = Vec::new();
    let mut decoder = GzDecoder::new(message);
    loop {
        let read = decoder
            .by_ref()
            .take(UNZIPPED_PART_BYTES)
            .read_to_end(&mut bytes);
        let read = read.map_err(|error| {
            Status::invalid_argument(format!("the request is no gzip: {error}"))
        })?;
        if bytes.len() > MAX_DECOMPRESSED_BYTES {
            return Err(too_long("more after decompression", MAX_DECOMPRESSED_BYTES).into());
        }
        if read == 0 {
            return Ok(memory.until_dropped(bytes.into()));
        }
        memory.grow(read as u64)?;
    }
}

fn too_long(found: &str, max: usize) -> Status {
    Status::out_of_range(format!(
        "a gRPC message is too large: the limit is {max} bytes, but it has {found}"
    ))
}

/// Makes an uncompressed gRPC message: a prefix with the length of `parts`, then `parts`.
pub(super) fn with_prefix(mut parts: Vec<Bytes>) -> Result<Vec<Bytes>, Status> {
    let length = u32::try_from(parts.iter().map(Bytes::len).sum::<usize>());
    let length = length.map_err(|_| Status::out_of_range("the message has more than 4 GiB"))?;
    let [a, b, c, d] = length.to_be_bytes();
    parts.insert(0, vec![0, a, b, c, d].into());
    Ok(parts)
}

/// A body of these parts. Only responses have trailers.
pub(super) fn body_of(parts: Vec<Bytes>, trailers: Option<HeaderMap>) -> Body {
    let frames = parts
        .into_iter()
        .map(Frame::data)
        .chain(trailers.map(Frame::trailers));
    Body::new(StreamBody::new(stream::iter(frames.map(Ok::<_, Status>))))
}

/// The trailers that end a response with this status.
pub(super) fn trailers_of(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    if status.add_header(&mut trailers).is_err() {
        trailers.insert(GRPC_STATUS, HeaderValue::from_static("14"));
    }
    trailers
}

pub(super) fn response_of(body: Body) -> http::Response<Body> {
    let mut response = http::Response::new(body);
    let grpc = HeaderValue::from_static("application/grpc");
    response
        .headers_mut()
        .insert(http::header::CONTENT_TYPE, grpc);
    response
}

/// A response with a single message.
pub(super) fn one_message(message: Vec<u8>) -> http::Response<Body> {
    let parts = with_prefix(vec![message.into()]).unwrap_or_default();
    response_of(body_of(parts, Some(trailers_of(&Status::ok("")))))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use http_body_util::Full;
    use tonic::Code;

    use super::*;

    fn gzip(message: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(message).unwrap();
        encoder.finish().unwrap()
    }

    /// A request with these messages, each with its compression flag.
    fn request(encoding: &'static str, messages: &[(u8, Vec<u8>)]) -> Messages {
        let mut bytes = Vec::new();
        for (flag, message) in messages {
            bytes.push(*flag);
            bytes.extend((message.len() as u32).to_be_bytes());
            bytes.extend(message);
        }
        let mut headers = HeaderMap::new();
        headers.insert("grpc-encoding", HeaderValue::from_static(encoding));
        let body = Body::new(Full::new(Bytes::from(bytes)));
        Messages::new(&headers, body, Holder::default())
    }

    /// The error of the first message.
    async fn refusal(mut messages: Messages) -> Status {
        match messages.next().await.unwrap_err() {
            Failure::Status(status) => *status,
            Failure::Refused(error) => panic!("{error}"),
        }
    }

    #[tokio::test]
    async fn gzip_and_uncompressed_messages_are_decoded_in_one_stream() {
        let long = vec![7; MAX_INLINE_BYTES * 100];
        let sent = [(1, gzip(b"one")), (0, b"two".to_vec()), (1, gzip(&long))];
        let mut messages = request("gzip", &sent);
        for expected in [b"one" as &[u8], b"two", &long] {
            assert_eq!(messages.next().await.unwrap().unwrap(), expected);
        }
        assert_eq!(messages.next().await.unwrap(), None);
    }

    #[tokio::test]
    async fn a_decompression_bomb_is_rejected() {
        // Compressing all of it takes seconds. So the blocks for one MiB are repeated.
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let [first, next] = [(); 2].map(|()| {
            encoder.write_all(&vec![0; 1 << 20]).unwrap();
            encoder.flush().unwrap();
            std::mem::take(encoder.get_mut())
        });
        let bomb = [first, next.repeat((MAX_DECOMPRESSED_BYTES >> 20) + 4)].concat();
        let error = refusal(request("gzip", &[(1, bomb)])).await;
        assert_eq!(error.code(), Code::OutOfRange);
    }

    #[tokio::test]
    async fn an_unknown_compression_is_rejected_with_the_supported_encodings() {
        let error = refusal(request("snappy", &[(1, b"?".to_vec())])).await;
        assert_eq!(error.code(), Code::Unimplemented);
        assert_eq!(
            error.metadata().get("grpc-accept-encoding").unwrap(),
            ENCODINGS
        );
        let error = refusal(request("gzip", &[(1, b"no gzip".to_vec())])).await;
        assert_eq!(error.code(), Code::InvalidArgument);
    }

    #[test]
    fn the_length_prefix_counts_the_bytes_of_all_buffers() {
        let parts = vec![Bytes::from(vec![7; 300]), Bytes::from_static(b"ab")];
        let all = with_prefix(parts).unwrap().concat();
        assert_eq!(all[..6], [0, 0, 0, 1, 46, 7]);
        assert_eq!(all.len(), 5 + 302);
        let part = Bytes::from(vec![0; 1 << 20]);
        assert_eq!(
            with_prefix(vec![part; 1 << 12]).unwrap_err().code(),
            Code::OutOfRange
        );
    }
}
