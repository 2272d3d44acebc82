//! The numbers by which Livy's clients name their sessions.
//!
//! A session's id in the registry has two parts: a UUID that contains the session's number, and the user's name. So any
//! node can find the session by its number alone.

use libra_proto::types::SessionId;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// The upper 64 bits of the UUID of each Livy session. They begin with `Livy` in ASCII.
const UUID_PREFIX: u64 = 0x4c69_7679_0000_0000;
/// Number of bits in a new session number. Clients in Java read it as an `int`.
const NUMBER_BITS: u32 = 31;

pub(crate) fn uuid_of(number: u64) -> String {
    Uuid::from_u64_pair(UUID_PREFIX, number).to_string()
}

/// The beginning of the registry's id of the session with this number.
pub(crate) fn prefix_of(number: u64) -> Option<SessionId> {
    uuid_of(number).parse().ok()
}

/// Draws numbers until one is free.
pub(crate) fn new_number(mut is_taken: impl FnMut(u64) -> bool) -> u64 {
    loop {
        let (_, random) = Uuid::new_v4().as_u64_pair();
        let number = (random & ((1 << NUMBER_BITS) - 1)).max(1);
        if !is_taken(number) {
            return number;
        }
    }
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
        let mut taken = None;
        let number = new_number(|it| *taken.get_or_insert(it) == it);
        assert_ne!(Some(number), taken);
        assert!(i32::try_from(number).unwrap() > 0);
        let id = client_session_id(&"ann".parse().unwrap(), &uuid_of(number)).unwrap();
        assert_eq!(number_of(id.as_str()), Some(number));
        assert_eq!(number_of(&Uuid::nil().to_string()), None);
        assert!(uuid_of(number).as_str() < id.as_str());
    }
}
