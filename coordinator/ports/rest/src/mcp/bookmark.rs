//! The id of a call's first event. It has all that another node needs to answer the call.

use libra_proto::types::JobId;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::Value;

pub(super) const DEFAULT_ROWS: u64 = 100;
pub(super) const MAX_ROWS: u64 = 1_000;

/// Which rows of which statement a call wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bookmark {
    pub(super) job: JobId,
    pub(super) offset: u64,
    pub(super) rows: u64,
    /// An earlier, equal call has submitted the statement.
    pub(super) is_replay: bool,
}

impl Bookmark {
    pub(super) fn new(job: JobId) -> Self {
        Self {
            job,
            offset: 0,
            rows: DEFAULT_ROWS,
            is_replay: false,
        }
    }

    /// `job-17/<request id>`. The other fields follow unless they have their defaults.
    pub(super) fn event_id(self, request_id: &Value) -> String {
        let Self {
            job,
            offset,
            rows,
            is_replay,
        } = self;
        let request_id = request_id.to_string();
        let request_id = utf8_percent_encode(&request_id, NON_ALPHANUMERIC);
        if self == Self::new(job) {
            format!("{job}/{request_id}")
        } else {
            format!("{job}/{request_id}/{offset}/{rows}/{is_replay}")
        }
    }

    /// The reverse of [`Self::event_id`].
    pub(super) fn parse(event_id: &str) -> Option<(Self, Value)> {
        let parts: Vec<&str> = event_id.split('/').collect();
        let ([job, request_id], rest) = parts.split_first_chunk()?;
        let mut bookmark = Self::new(job.parse().ok()?);
        match rest {
            [] => {}
            [offset, rows, is_replay] => {
                bookmark.offset = offset.parse().ok()?;
                bookmark.rows = rows.parse().ok().filter(|it| (1..=MAX_ROWS).contains(it))?;
                bookmark.is_replay = is_replay.parse().ok()?;
            }
            _ => return None,
        }
        Some((
            bookmark,
            serde_json::from_str(&percent_decode_str(request_id).decode_utf8().ok()?).ok()?,
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bookmark_is_recoverable_from_its_event_id() {
        let first = Bookmark::new(JobId(17));
        assert_eq!(first.event_id(&json!(5)), "job-17/5");
        for bookmark in [
            first,
            Bookmark {
                offset: 200,
                rows: 7,
                is_replay: true,
                ..first
            },
        ] {
            for id in [json!(5), json!("5"), json!(-1), json!("a/b\nä")] {
                assert_eq!(
                    Bookmark::parse(&bookmark.event_id(&id)),
                    Some((bookmark, id))
                );
            }
        }
        for wrong in ["", "job-17", "x/5", "job-17/5/0", "job-17/5/0/1001/false"] {
            assert_eq!(Bookmark::parse(wrong), None, "{wrong}");
        }
    }
}
