//! Header checks for all gRPC calls: a size limit, and no calls from web pages.

use std::task::{Context, Poll};

use futures::future::{Either, Ready, ready};
use http::{HeaderMap, header};
use libra_service::bearer_token;
use tonic::Status;
use tower::{Layer, Service};

use super::tls::Peer;

/// Checks the headers of each call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HeaderChecks {
    max_bytes: usize,
}

impl HeaderChecks {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { max_bytes }
    }

    fn check(self, headers: &HeaderMap) -> Result<(), Status> {
        let bytes: usize = headers
            .iter()
            .map(|(n, v)| n.as_str().len() + v.len() + 4)
            .sum();
        if bytes > self.max_bytes {
            let max = self.max_bytes;
            return Err(Status::invalid_argument(format!(
                "the headers have {bytes} bytes, at most {max} are allowed (libra.limits.header-bytes)"
            )));
        }
        // A browser adds the user's certificate or password to requests of any web page, but never a token.
        let token = || bearer_token(headers.get(header::AUTHORIZATION)?.as_bytes());
        if headers.contains_key(header::ORIGIN) && token().is_none() {
            return Err(Status::permission_denied(
                "pages of browsers cannot call this port",
            ));
        }
        Ok(())
    }
}

impl<S> Layer<S> for HeaderChecks {
    type Service = CheckedService<S>;

    fn layer(&self, inner: S) -> CheckedService<S> {
        CheckedService {
            checks: *self,
            inner,
        }
    }
}

/// Forwards only the calls that pass the header checks.
#[derive(Debug, Clone)]
pub(crate) struct CheckedService<S> {
    checks: HeaderChecks,
    inner: S,
}

impl<S, B, R> Service<http::Request<B>> for CheckedService<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    R: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<Ready<Result<S::Response, S::Error>>, S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        if let Some(peer) = request.extensions().get::<Peer>() {
            peer.note_request();
        }
        match self.checks.check(request.headers()) {
            Ok(()) => Either::Right(self.inner.call(request)),
            Err(status) => Either::Left(ready(Ok(status.into_http()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use tonic::Code;

    use super::*;

    #[test]
    fn a_long_token_passes_and_pages_of_browsers_do_not() {
        let checks = HeaderChecks::new(32 << 10);
        let long = "x".repeat(20 << 10);
        let longer = "x".repeat(40 << 10);
        for (sent, code) in [
            (&[("authorization", long.as_str())][..], Code::Ok),
            (&[("authorization", longer.as_str())], Code::InvalidArgument),
            (
                &[("origin", "https://evil.example")],
                Code::PermissionDenied,
            ),
            (
                &[
                    ("origin", "https://a.example"),
                    ("authorization", "Bearer x"),
                ],
                Code::Ok,
            ),
            (&[], Code::Ok),
        ] {
            let mut headers = HeaderMap::new();
            for (name, value) in sent {
                headers.insert(*name, HeaderValue::from_str(value).unwrap());
            }
            let checked = checks.check(&headers);
            assert_eq!(checked.map_or_else(|it| it.code(), |()| Code::Ok), code);
        }
    }
}
