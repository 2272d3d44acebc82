//! Observes all calls to Spark: their duration and their result.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tonic::{Code, Status};

/// An observer that is notified of every call to Spark. The methods must not block.
pub trait CallObserver: Send + Sync + 'static {
    /// A call has ended. `call` is its name in Spark Connect. A call and its retries count as one. `took` is
    /// the time until the response, or until the stream was opened.
    fn called(&self, call: &'static str, code: Code, took: Duration);

    /// A stream of responses that had been opened has failed.
    fn stream_failed(&self, code: Code);
}

/// An optional service of an address, such as its observer. All values of this type compare as equal, so that a
/// comparison of two addresses ignores their services.
pub(super) struct Optional<T: ?Sized>(pub(super) Option<Arc<T>>);

pub(super) type OptionalObserver = Optional<dyn CallObserver>;

impl<T: ?Sized> Clone for Optional<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: ?Sized> PartialEq for Optional<T> {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl<T: ?Sized> Eq for Optional<T> {}

impl OptionalObserver {
    /// Makes a call and reports its duration to the observer.
    pub(super) async fn call<T>(
        &self,
        call: &'static str,
        answer: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let begun = Instant::now();
        let answer = answer.await;
        if let Some(observer) = &self.0 {
            let code = answer.as_ref().err().map_or(Code::Ok, Status::code);
            observer.called(call, code, begun.elapsed());
        }
        answer
    }

    pub(super) fn stream_failed(&self, code: Code) {
        if let Some(observer) = &self.0 {
            observer.stream_failed(code);
        }
    }
}
