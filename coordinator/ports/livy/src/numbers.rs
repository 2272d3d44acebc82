//! The numbers by which Livy's clients name their sessions.
//!
//! A session's id in the registry has two parts: a UUID that contains the session's number, and the user's name. So any
//! node can find the session by its number alone.

use libra_proto::types::SessionId;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// The upper 64 bits of the UUID of each Livy session. They begin with `Livy` in ASCII.
const UUID_PREFIX: u64 = 0x4c69_7679_0000_0000;
/// Number of bits in a session number: few enough for all programs to read it, and enough to avoid random collisions.
const NUMBER_BITS: u32 = 53;

pub(crate) fn uuid_of(number: u64) -> String {
    Uuid::from_u64_pair(UUID_PREFIX, number).to_string()
}

/// The beginning of the registry's id of the session with this number.
pub(crate) fn prefix_of(number: u64) -> Option<SessionId> {
    uuid_of(number).parse().ok()
}

pub(crate) fn new_number() -> u64 {
    let (_, random) = Uuid::new_v4().as_u64_pair();
    (random & ((1 << NUMBER_BITS) - 1)).max(1)
}

/// The number in the registry's id of a session; `None` if it is no Livy session.
pub(crate) fn number_of(id: &str) -> Option<u64> {
    let uuid = Uuid::try_parse(id.get(..Hyphenated::LENGTH)?).ok()?;
    let (prefix, number) = uuid.as_u64_pair();
    (prefix == UUID_PREFIX).then_some(number)
}

#[cfg(test)]
mod tests {
    use libra_service::client_session_id;

    use super::*;

    #[test]
    fn the_numeric_livy_id_is_recoverable_from_the_session_id() {
        let (number, other) = (new_number(), new_number());
        assert_ne!(number, other);
        assert!((1..1 << NUMBER_BITS).contains(&number));
        let id = client_session_id(&"ann".parse().unwrap(), &uuid_of(number)).unwrap();
        assert_eq!(number_of(id.as_str()), Some(number));
        assert_eq!(number_of(&Uuid::nil().to_string()), None);
        assert!(uuid_of(number).as_str() < id.as_str());
    }
}
