//! Recognises repeated requests. If the id of a request is known, the command gets the first answer again, and nothing
//! changes.

use libra_proto::registry::{Applied, Command, Rejection, RejectionCode, RequestRecord, applied};

use super::malformed;
use crate::error::over_limit;
use crate::state::Registry;
use crate::state::records::LogPosition;

/// Length of a request id, in bytes.
const REQUEST_ID_BYTES: usize = 16;

impl Registry {
    /// Returns the stored answer to an earlier command with the same request id. `None` if there is no such answer, so
    /// that the command must be applied. Refuses every command that was proposed by the leader of another term,
    /// because that leader no longer leads.
    pub(super) fn answer_without_applying(
        &self,
        term: u64,
        command: &Command,
    ) -> Result<Option<&Applied>, Rejection> {
        if command.leader_term != 0 && command.leader_term != term {
            return Err(over_limit(RejectionCode::StaleTerm, "term", term));
        }
        let id = &command.request_id;
        if id.is_empty() {
            return Ok(None);
        }
        if id.len() != REQUEST_ID_BYTES {
            return Err(malformed("request_id"));
        }
        Ok(self.request(id))
    }

    /// Stores the answer to a command with a request id. Refusals are not stored, because a refused command may be
    /// tried again.
    pub(super) fn remember(&mut self, position: LogPosition, command: &Command, applied: &Applied) {
        let refused = matches!(applied.result, Some(applied::Result::Rejected(_)) | None);
        if !command.request_id.is_empty() && !refused {
            let (index, ordinal) = position;
            self.insert_request(RequestRecord {
                request_id: command.request_id.clone(),
                index,
                ordinal,
                applied: Some(applied.clone()),
            });
        }
    }
}
