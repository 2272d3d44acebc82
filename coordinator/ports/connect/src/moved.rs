//! Hides from clients that their Spark session was replaced by another one.
//!
//! Clients accept only responses with the ids of their first Spark session. All ids are UUIDs, so they have the same length
//! and can be replaced in place.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use hyper::body::{Body as HttpBody, Frame};
use memchr::memmem::Finder;
use tonic::Status;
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

/// The body of a response with the ids that the client knows.
pub(super) struct RenamedBody {
    body: Body,
    ids: Vec<ReplacedId>,
    /// The last bytes of the previous frame, if they may be the beginning of an id.
    rest: BytesMut,
    ready: VecDeque<Frame<Bytes>>,
    has_ended: bool,
}

impl RenamedBody {
    pub(super) fn new(body: Body, ids: Vec<ReplacedId>) -> Self {
        Self {
            body,
            ids,
            rest: BytesMut::new(),
            ready: VecDeque::new(),
            has_ended: false,
        }
    }

    fn add(&mut self, data: &[u8]) {
        self.rest.extend_from_slice(data);
        for id in &self.ids {
            id.replace(&mut self.rest);
        }
        let begun = self.ids.iter().map(|id| id.begun(&self.rest)).max();
        let whole = self.rest.len() - begun.unwrap_or(0);
        if whole > 0 {
            let data = self.rest.split_to(whole).freeze();
            self.ready.push_back(Frame::data(data));
        }
    }

    /// Passes on the bytes that were held back. The body has ended, so they cannot be the beginning of an id.
    fn flush(&mut self) {
        if !self.rest.is_empty() {
            self.ready
                .push_back(Frame::data(self.rest.split().freeze()));
        }
    }
}

impl HttpBody for RenamedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(frame) = self.ready.pop_front() {
                return Poll::Ready(Some(Ok(frame)));
            }
            if self.has_ended {
                return Poll::Ready(None);
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.add(&data),
                    Err(trailers) => {
                        self.flush();
                        self.ready.push_back(trailers);
                    }
                },
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => {
                    self.has_ended = true;
                    self.flush();
                }
            }
        }
    }

    /// Spark sends most errors as headers without a body. Clients see such an error only if the headers end the stream.
    fn is_end_stream(&self) -> bool {
        self.ready.is_empty() && self.rest.is_empty() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;

    #[tokio::test]
    async fn ids_are_replaced_wherever_the_data_is_cut() {
        let (spark, client) = ("11112222", "aaaabbbb");
        let other = ReplacedId::new("33334444", "ccccdddd").unwrap();
        let data = b"x11112222y1111222211112222z1111333344441111222";
        for cut in 0..data.len() {
            let parts = [&data[..cut], &data[cut..]].map(Bytes::copy_from_slice);
            let parts = parts.map(|part| Ok::<_, Status>(Frame::data(part)));
            let body = Body::new(StreamBody::new(stream::iter(parts)));
            let ids = vec![ReplacedId::new(spark, client).unwrap(), other.clone()];
            let read = RenamedBody::new(body, ids)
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
        assert!(RenamedBody::new(Body::empty(), vec![other]).is_end_stream());
    }
}
