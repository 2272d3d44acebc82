//! Records the owners of tables and schemas whose catalogs store none.

use libra_proto::events::{OwnerChanged, event};
use libra_proto::registry::{ObjectKind, Ownership, Rejection, SetOwner};
use prost::Message as _;

use super::policies::conflict;
use crate::apply::{Outcome, Step, done, malformed};

// Every node and every Spark server keeps all records in memory.
const MAX_RECORD_BYTES: usize = 4 << 10;
const MAX_TOTAL_BYTES: usize = 8 << 20;
/// This quota keeps one user from exhausting the total limit.
const MAX_OWNER_BYTES: usize = 2 << 20;

impl Step<'_> {
    pub(crate) fn set_owner(&mut self, command: &SetOwner) -> Outcome {
        let is_complete = |ownership: &&Ownership| {
            matches!(ownership.kind(), ObjectKind::Table | ObjectKind::Schema)
                && ownership.name.len() > 1
        };
        let record = command.ownership.as_ref().filter(is_complete);
        let record = record.ok_or_else(|| malformed("ownership"))?;
        let (object, key) = (record.to_grant(), (record.name.clone(), record.kind));
        let owners = &mut self.registry.records.owners;
        let has_changed = if record.owner.is_empty() {
            let before = owners.len();
            owners.retain(|_, it| !object.applies_to_name(it.kind(), &it.name));
            owners.len() < before
        } else {
            // A change of owner must succeed even at the limit. Otherwise the former owner would keep the object.
            let is_new = !owners.contains_key(&key);
            check_limits(record, owners.values().filter(|_| is_new))?;
            owners.insert(key, record.clone()).as_ref() != Some(record)
        };
        if has_changed {
            self.settings_changed();
            self.emit(event::Kind::OwnerChanged(OwnerChanged {
                object: object.object(),
                owner: record.owner.clone(),
            }));
        }
        Ok(done(has_changed))
    }
}

fn check_limits<'a>(
    record: &Ownership,
    others: impl Iterator<Item = &'a Ownership>,
) -> Result<(), Rejection> {
    let bytes = record.encoded_len();
    let (mut of_owner, mut total) = (bytes, bytes);
    for other in others {
        total += other.encoded_len();
        if other.owner == record.owner {
            of_owner += other.encoded_len();
        }
    }
    let limits = [
        (bytes, MAX_RECORD_BYTES, "one ownership record"),
        (of_owner, MAX_OWNER_BYTES, "one user's ownership records"),
        (total, MAX_TOTAL_BYTES, "all ownership records"),
    ];
    match limits.into_iter().find(|(used, limit, _)| used > limit) {
        Some((used, limit, what)) => Err(conflict(format!(
            "This change would result in {used} bytes in {what}; allowed: {limit}"
        ))),
        None => Ok(()),
    }
}
