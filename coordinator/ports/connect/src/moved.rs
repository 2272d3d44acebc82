//! Hides from clients that their Spark session was replaced by another one.
//!
//! Clients accept only responses with the ids of their first Spark session. All ids are UUIDs, so they have the same length
//! and can be replaced in place.

use bytes::BytesMut;
use futures::{StreamExt as _, stream};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::{Body as _, Frame};
use memchr::memmem::Finder;
use tonic::body::Body;

/// An id in Spark's responses, and the id that the client knows instead.
#[derive(Debug, Clone)]
pub(super) struct ReplacedId {
    spark: Finder<'static>,
    client: String,
}

impl ReplacedId {
    /// `None` if the ids are equal, or have different lengths.
    pub(super) fn new(spark: &str, client: &str) -> Option<Self> {
        let differs = spark != client && spark.len() == client.len();
        differs.then(|| Self {
            spark: Finder::new(spark).into_owned(),
            client: client.to_owned(),
        })
    }

    fn replace(&self, data: &mut [u8]) {
        let mut from = 0;
        while let Some(at) = self.spark.find(&data[from..]) {
            let end = from + at + self.client.len();
            data[from + at..end].copy_from_slice(self.client.as_bytes());
            from = end;
        }
    }

    /// Number of bytes at the end of `data` that match the beginning of Spark's id.
    fn begun(&self, data: &[u8]) -> usize {
        let id = self.spark.needle();
        let longest = data.len().min(id.len() - 1);
        let begins = |length: &usize| data.ends_with(&id[..*length]);
        (1..=longest).rev().find(begins).unwrap_or(0)
    }
}

/// Returns the body of a response with the ids that the client knows.
pub(super) fn with_replaced_ids(body: Body, ids: Vec<ReplacedId>) -> Body {
    // Spark sends most errors as headers without a body. Clients see such an error only if the headers end the stream.
    if ids.is_empty() || body.is_end_stream() {
        return body;
    }
    // The last bytes of the previous frame, if they may be the beginning of an id.
    let mut rest = BytesMut::new();
    let frames = BodyStream::new(body).map(Some).chain(stream::iter([None]));
    let frames = frames.flat_map(move |frame| {
        let (held_back, end) = match frame {
            Some(Ok(frame)) if frame.is_data() => {
                rest.extend_from_slice(&frame.into_data().unwrap_or_default());
                for id in &ids {
                    id.replace(&mut rest);
                }
                (
                    ids.iter().map(|id| id.begun(&rest)).max().unwrap_or(0),
                    None,
                )
            }
            Some(Err(error)) => (rest.len(), Some(Err(error))),
            // The data has ended, so no id can follow.
            end => (0, end),
        };
        let data = rest.split_to(rest.len() - held_back).freeze();
        let data = (!data.is_empty()).then(|| Ok(Frame::data(data)));
        stream::iter(data.into_iter().chain(end))
    });
    Body::new(StreamBody::new(frames))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http_body_util::BodyExt as _;
    use tonic::Status;

    use super::*;

    #[tokio::test]
    async fn ids_are_replaced_across_chunk_boundaries() {
        let (spark, client) = ("11112222", "aaaabbbb");
        let other = ReplacedId::new("33334444", "ccccdddd").unwrap();
        let data = b"x11112222y1111222211112222z1111333344441111222";
        for cut in 0..data.len() {
            let parts = [&data[..cut], &data[cut..]].map(Bytes::copy_from_slice);
            let parts = parts.map(|part| Ok::<_, Status>(Frame::data(part)));
            let body = Body::new(StreamBody::new(stream::iter(parts)));
            let ids = vec![ReplacedId::new(spark, client).unwrap(), other.clone()];
            let read = with_replaced_ids(body, ids)
                .collect()
                .await
                .unwrap()
                .to_bytes();
            assert_eq!(
                &read[..],
                b"xaaaabbbbyaaaabbbbaaaabbbbz1111ccccdddd1111222",
                "{cut}"
            );
        }
        assert!(ReplacedId::new(spark, spark).is_none());
        assert!(with_replaced_ids(Body::empty(), vec![other]).is_end_stream());
    }
}
