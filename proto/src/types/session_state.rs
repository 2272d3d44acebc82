//! Constants for the state of Spark sessions, which the registry keeps.

use std::collections::BTreeMap;

use prost::Message as _;

use crate::registry::{Incarnation, SessionObject, SessionRecord, StatementRecord};

/// Maximum size of the state of one session, in bytes.
pub const MAX_SESSION_STATE_BYTES: u64 = 4 << 20;
/// The kind of an object that Libra cannot restore on another Spark server. The value of the object says why.
pub const LOST_OBJECT: &str = "lost";

impl StatementRecord {
    /// The Spark session in which the statement runs: that of `session`, unless the session has left the statement behind
    /// on a drained server. `None` while the session has no Spark session.
    pub fn incarnation_in<'a>(&'a self, session: &'a SessionRecord) -> Option<&'a Incarnation> {
        self.left_behind_in
            .as_deref()
            .or(session.incarnation.as_ref())
    }
}

/// The kind of a session's object that says that the session has cached data on its server.
pub const CACHE_OBJECT: &str = "cache";

/// The kind of a session's object that names a file that its client has uploaded.
pub const UPLOAD_OBJECT: &str = "upload";

/// The kind of an object that holds the name of a lost temporary view. The plug-in lets each use of the name fail,
/// which would otherwise mean a table.
const LOST_VIEW_OBJECT: &str = "lost view";
/// Maximum size of the lost views of one session, in bytes. That is enough for several hundred names.
const MAX_LOST_VIEW_BYTES: usize = 16 << 10;

/// What remains of a session's objects if all are lost: the names of its temporary views.
pub fn lost_views<'a>(objects: impl IntoIterator<Item = &'a SessionObject>) -> Vec<SessionObject> {
    // Only the last entry of an object says whether it exists.
    let objects = objects.into_iter();
    let last: BTreeMap<_, _> = objects.map(|it| ((&it.kind, &it.name), it)).collect();
    let names = last.into_values().filter_map(SessionObject::as_lost_view);
    let mut bytes = 0;
    let fitting = names.take_while(|it| {
        bytes += it.encoded_len();
        bytes <= MAX_LOST_VIEW_BYTES
    });
    let mut names: Vec<_> = fitting.collect();
    names.sort_by_key(|it| it.number);
    names
}

impl SessionObject {
    /// Whether the object is a temporary view, or the name of a lost one.
    pub fn is_view(&self) -> bool {
        self.kind == "view" || self.kind == LOST_VIEW_OBJECT
    }

    /// The object that takes the place of this temporary view after its loss. `None` for all other objects.
    pub fn as_lost_view(&self) -> Option<Self> {
        let name = match self.kind.as_str() {
            _ if self.value.is_empty() => None,
            LOST_OBJECT => self.name.strip_prefix("view "),
            _ => self.is_view().then_some(self.name.as_str()),
        };
        Some(Self {
            number: self.number,
            name: name?.to_owned(),
            kind: LOST_VIEW_OBJECT.to_owned(),
            value: "true".to_owned(),
            is_call: false,
        })
    }

    /// Whether the plug-in has encrypted the value with the key in its shared directory.
    pub fn is_encrypted(&self) -> bool {
        self.value.starts_with("encrypted:")
    }
}
