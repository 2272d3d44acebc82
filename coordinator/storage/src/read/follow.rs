//! Reads a result while its statement runs.
//!
//! Readers continue with the sealed result as soon as it exists. If another node takes over the statement, that node's
//! file starts with the same records.
//!
//! **Invariant:** the bytes that a reader gets are exactly the first bytes of the sealed result. After another node
//! has taken over, this is checked with a hash of all earlier records.

use libra_proto::peer::ReadPosition;
use libra_proto::types::JobId;
use tokio::sync::watch;

use super::ReadError;
use crate::store::ResultStore;
use crate::store::growth::{Growth, Segment};
use crate::store::reader::Claim;

/// Reads a result that this node is writing.
#[derive(Debug)]
pub struct Following {
    store: ResultStore,
    job: JobId,
    growth: watch::Receiver<Growth>,
    position: ReadPosition,
    /// Permission to read the rows beyond the size limit. `None` until the reader needs them.
    claim: Option<Claim>,
}

impl ResultStore {
    /// Waits until this node writes the result. Returns a reader that starts at `position`.
    pub async fn follow(&self, job: JobId, position: ReadPosition) -> Following {
        Following {
            growth: self.growing().watch(job).await,
            store: self.clone(),
            job,
            position,
            claim: None,
        }
    }
}

impl Following {
    /// Waits for the next records and returns them. `None` = this node writes no more records.
    ///
    /// # Errors
    /// When the disk fails, or when this node's records before the current position differ from those that the reader
    /// got from another node.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn next(&mut self) -> Result<Option<Segment>, ReadError> {
        if self.position.passes_rest {
            return self.next_for_client().await;
        }
        self.next_stored().await
    }

    /// Like [`Self::next_stored`], but also returns the rows beyond the size limit. Only one client can read these
    /// rows. Any other client gets `None` as soon as the limit is reached.
    async fn next_for_client(&mut self) -> Result<Option<Segment>, ReadError> {
        let at = self.position.at;
        if let Some(claim) = &self.claim {
            claim.received_up_to(at);
            if at >= self.growth.borrow().end {
                self.growth.borrow().newest.drop_before(at);
            }
        }
        let has_more =
            |it: &Growth| it.end > at || it.tail.as_ref().is_some_and(|tail| tail.end > at);
        // This fails if the writer is gone.
        let _ = self.growth.wait_for(has_more).await;
        let tail = self.growth.borrow().tail.clone();
        if let Some(tail) = tail.filter(|_| self.claim.is_none()) {
            self.claim = tail.claim();
            if self.claim.is_none() {
                return Ok(None);
            }
        }
        if at < self.growth.borrow().end {
            let segment = self.next_stored().await?;
            // The batch in which the limit was reached is stored completely. This client gets all rows of the batch.
            // For other clients, the batch ends at the limit.
            return Ok(segment.map(|segment| Segment {
                rows: u64::MAX,
                ..segment
            }));
        }
        let segment = self.growth.borrow().tail_piece(at);
        self.position.at += segment.as_ref().map_or(0, Segment::byte_len);
        // The client asks for nothing after the last records.
        if let Some(claim) = &self.claim
            && segment.as_ref().is_some_and(|it| it.is_last)
        {
            claim.received_up_to(self.position.at);
        }
        Ok(segment)
    }

    async fn next_stored(&mut self) -> Result<Option<Segment>, ReadError> {
        let (job, at, hash) = (self.job, self.position.at, self.position.hash);
        // This fails if the writer is gone. Even then, there may be records that this reader has not read yet.
        let _ = self.growth.wait_for(|growth| growth.end > at).await;
        let growth = self.growth.borrow().clone();
        if growth.end <= at {
            return Ok(None);
        }
        let is_same = self.position.epoch == growth.epoch;
        let segment = match growth.newest_piece(at).filter(|_| is_same) {
            Some(segment) => segment,
            None => {
                let read = move || {
                    let is_same = is_same || hash == growth.hash(at)?;
                    is_same.then(|| growth.segment(at)).transpose()
                };
                let read = self.store.reads().run(read).await.flatten();
                let segment = read.map_err(|error| ReadError::io(job, error))?;
                segment.ok_or_else(|| changed(job))?
            }
        };
        self.position.at += segment.byte_len();
        self.position.epoch = segment.epoch.0;
        Ok(Some(segment))
    }
}

/// The error for a reader that has already read rows that differ from the final result.
pub(crate) fn changed(job: JobId) -> ReadError {
    let cause = "another node took over the statement and wrote different rows".to_owned();
    ReadError::Damaged { job, cause }
}
