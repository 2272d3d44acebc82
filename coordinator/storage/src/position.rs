//! The position of a reader in a result that is being written.

use libra_proto::types::Epoch;

/// Describes how far a client or another node has read a result that is still being written.
#[derive(Debug, Clone)]
pub struct ReadPosition {
    /// Position in the file of the next byte to read.
    pub at: u64,
    /// Epoch of the file that the reader has read so far.
    pub epoch: Epoch,
    /// XXH3-64 hash of all records that the reader has read.
    pub hash: u64,
    /// Whether the reader also wants the rows beyond the size limit. These rows are not stored, but passed on to a
    /// single client.
    pub passes_rest: bool,
}
