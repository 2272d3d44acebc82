//! Tracks the client that reads the rows beyond the size limit, which are not stored. Only one client can read them.

use std::sync::Arc;

use tokio::sync::watch;

/// The state of the client that reads the rows beyond the size limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Reader {
    /// No client has started to read.
    #[default]
    Awaited,
    /// The client has received all bytes before this position.
    At(u64),
    /// The client has stopped reading at this position.
    Left(u64),
}

/// The state of the tail: the rows beyond the size limit.
#[derive(Debug, Clone)]
pub(crate) struct TailGrowth {
    /// Position of the end of the last record, as if the tail were part of the file.
    pub end: u64,
    /// Whether Spark has sent all rows of the result.
    pub(crate) is_whole: bool,
    reader: Arc<watch::Sender<Reader>>,
}

impl TailGrowth {
    pub(crate) fn new(end: u64, is_whole: bool, reader: &Arc<watch::Sender<Reader>>) -> Self {
        let reader = Arc::clone(reader);
        Self {
            end,
            is_whole,
            reader,
        }
    }

    /// Claims the tail for a client. `None` if another client has claimed it before.
    pub(crate) fn claim(&self) -> Option<Claim> {
        let begin = |reader: &mut Reader| {
            let is_free = *reader == Reader::Awaited;
            if is_free {
                *reader = Reader::At(0);
            }
            is_free
        };
        let claimed = self.reader.send_if_modified(begin);
        claimed.then(|| Claim(Arc::clone(&self.reader)))
    }
}

/// Permission to read the tail. The writer stops when this value is dropped.
#[derive(Debug)]
pub(crate) struct Claim(Arc<watch::Sender<Reader>>);

impl Claim {
    /// Records that the client has received all bytes before this position.
    pub(crate) fn received_up_to(&self, at: u64) {
        self.0.send_replace(Reader::At(at));
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.send_modify(|reader| {
            if let Reader::At(at) = *reader {
                *reader = Reader::Left(at);
            }
        });
    }
}
