//! State that is lost with its Spark session: the current schema, settings, temporary views, variables, functions.
//!
//! Without that state, a statement could write into another schema. So Libra first tells each user of the session
//! about the loss: it refuses the user's next statement, once.

use libra_proto::registry::{LostState, SessionRecord, StatementError};
use libra_proto::types::ErrorClass;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of users in a session record. Beyond this, the earliest users are forgotten.
const MAX_USERS: usize = 10_000;

pub(crate) fn hash_of(user: &str) -> u64 {
    xxh3_64(user.as_bytes())
}

/// Records that a statement of this user was refused because of lost state. So the user knows of the loss.
pub(crate) fn record_refusal(session: &mut SessionRecord, user: &str) {
    let user = hash_of(user);
    let lost = session.lost_state.take().map(|mut lost| {
        lost.users.retain(|known| *known != user);
        lost
    });
    session.lost_state = lost.filter(|lost| !lost.users.is_empty());
}

/// Records that the user has run a statement in the session. `changes_state` = the statement may change the state of
/// the Spark session.
pub(crate) fn record_statement(session: &mut SessionRecord, user: &str, changes_state: bool) {
    let user = hash_of(user);
    if !session.users.contains(&user) {
        if session.users.len() >= MAX_USERS {
            session.users.remove(0);
        }
        session.users.push(user);
    }
    session.has_state |= changes_state;
}

/// Records that the session has lost its Spark session, and the reason. Does nothing if the Spark session was never
/// opened, because then it had no state.
pub(crate) fn record_loss(session: &mut SessionRecord, reason: &str, now: u64) {
    if session.incarnation.is_some() {
        lose_all(session, reason, now);
    }
}

/// Records that the session begins anew. A session that is suspended, or between two servers, has state only in the
/// registry. This state is lost too.
pub(crate) fn record_new_beginning(session: &mut SessionRecord, reason: &str, now: u64) {
    if session.incarnation.is_some() || session.keeps_state {
        lose_all(session, reason, now);
    }
}

fn lose_all(session: &mut SessionRecord, reason: &str, now: u64) {
    let users = std::mem::take(&mut session.users);
    if std::mem::take(&mut session.has_state) {
        add_loss(session, users, reason, now);
    }
}

/// Records that the session continues in another Spark session, but without a part of its state.
pub(crate) fn record_partial_loss(session: &mut SessionRecord, reason: &str, now: u64) {
    if !session.users.is_empty() {
        add_loss(session, session.users.clone(), reason, now);
    }
}

fn add_loss(session: &mut SessionRecord, users: Vec<u64>, reason: &str, now: u64) {
    let lost = session.lost_state.get_or_insert_default();
    lost.at_ms = now;
    reason.clone_into(&mut lost.reason);
    lost.users.retain(|known| !users.contains(known));
    lost.users.extend(users);
}

/// Forgets the state of a session, because its client is gone or its user wants a new session.
pub(crate) fn discard_state(session: &mut SessionRecord) {
    if let Some(client) = &mut session.client {
        client.connection = None;
    }
    session.has_state = false;
    session.users.clear();
    session.lost_state = None;
}

/// Whether a user has state in the session, or had state there and does not know of its loss.
pub(crate) fn concerns_anybody(session: &SessionRecord) -> bool {
    session.lost_state.is_some() || session.has_state && !session.users.is_empty()
}

/// Like [`concerns_anybody`], for one user.
pub(crate) fn concerns(session: &SessionRecord, user: &str) -> bool {
    unreported_loss(session, user).is_some()
        || session.has_state && session.users.contains(&hash_of(user))
}

/// Records that the user no longer relies on the state of this session.
pub(crate) fn forget_user(session: &mut SessionRecord, user: &str) {
    record_refusal(session, user);
    let user = hash_of(user);
    session.users.retain(|known| *known != user);
}

/// Records that the user has lost state that was in another session.
pub(crate) fn record_loss_of(session: &mut SessionRecord, user: &str, reason: &str, now: u64) {
    add_loss(session, vec![hash_of(user)], reason, now);
}

/// Creates the record of a loss that concerns only this user.
pub(crate) fn loss_for(user: &str, reason: String, now: u64) -> LostState {
    LostState {
        at_ms: now,
        reason,
        users: vec![hash_of(user)],
    }
}

/// The loss of state that this user does not know of yet; `None` if there is none.
pub(crate) fn unreported_loss<'a>(session: &'a SessionRecord, user: &str) -> Option<&'a LostState> {
    let lost = session.lost_state.as_ref()?;
    lost.users.contains(&hash_of(user)).then_some(lost)
}

/// The error of a statement that is refused because of lost state. `is_partial` = the rest of the state was restored.
pub(crate) fn refusal(reason: &str, is_partial: bool) -> StatementError {
    let loss = if is_partial {
        "your session was moved to a new Spark session, and some state set by earlier statements was lost"
    } else {
        "the previous Spark session was lost, along with its state: the current schema, settings, temporary \
         views, variables, functions"
    };
    ErrorClass::SessionReset.error(format!(
        "{loss}. The statement was not run. Recreate the state that it needs, then repeat it. Reason: {reason}"
    ))
}
