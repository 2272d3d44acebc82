//! State that is lost with its Spark session: the current schema, settings, temporary views, variables, functions.
//!
//! Without that state, a statement could write into another schema. So Libra first tells each user of the session
//! about the loss: it refuses the user's next statement. A program may simply repeat that statement. So if the schema or
//! settings are lost, Libra goes on refusing until the user has chosen a schema.

use libra_proto::registry::{LostState, SessionRecord, StatementError};
use libra_proto::types::ErrorClass;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of users in a session record. Beyond this, the earliest users are forgotten.
const MAX_USERS: usize = 10_000;

pub(crate) fn hash_of(user: &str) -> u64 {
    xxh3_64(user.as_bytes())
}

/// Records that the user knows of the loss. `needs_use` = a loss of the schema counts until the user's `USE`.
pub(crate) fn record_refusal(session: &mut SessionRecord, user: &str, needs_use: bool) {
    let schema_loss =
        unreported_loss(session, user).filter(|it| needs_use && !it.is_only_of_objects);
    if let Some((at_ms, reason)) = schema_loss.map(|it| (it.at_ms, it.reason.clone())) {
        add_users(
            &mut session.lost_schema,
            vec![hash_of(user)],
            &reason,
            at_ms,
        );
    }
    remove_user(&mut session.lost_state, user);
}

/// Records that a `USE` of this user has succeeded.
pub(crate) fn record_schema_choice(session: &mut SessionRecord, user: &str) {
    remove_user(&mut session.lost_schema, user);
}

fn remove_user(loss: &mut Option<LostState>, user: &str) {
    let user = hash_of(user);
    if let Some(lost) = loss {
        lost.users.retain(|known| *known != user);
    }
    loss.take_if(|lost| lost.users.is_empty());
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

/// Records that the session continues in another Spark session, but without a part of its state. `is_only_of_objects` =
/// its schema and settings are intact.
pub(crate) fn record_partial_loss(
    session: &mut SessionRecord,
    reason: &str,
    is_only_of_objects: bool,
    now: u64,
) {
    if session.users.is_empty() {
        return;
    }
    let earlier = session.lost_state.as_ref();
    let is_only_of_objects = is_only_of_objects && earlier.is_none_or(|it| it.is_only_of_objects);
    let lost = add_users(&mut session.lost_state, session.users.clone(), reason, now);
    lost.is_only_of_objects = is_only_of_objects;
}

fn add_loss(session: &mut SessionRecord, users: Vec<u64>, reason: &str, now: u64) {
    add_users(&mut session.lost_state, users, reason, now).is_only_of_objects = false;
}

fn add_users<'a>(
    loss: &'a mut Option<LostState>,
    users: Vec<u64>,
    reason: &str,
    now: u64,
) -> &'a mut LostState {
    let lost = loss.get_or_insert_default();
    lost.at_ms = now;
    reason.clone_into(&mut lost.reason);
    lost.users.retain(|known| !users.contains(known));
    lost.users.extend(users);
    lost
}

/// Forgets the state of a session, because its client is gone or its user wants a new session.
pub(crate) fn discard_state(session: &mut SessionRecord) {
    if let Some(client) = &mut session.client {
        client.connection = None;
    }
    session.has_state = false;
    session.users.clear();
    session.lost_state = None;
    session.lost_schema = None;
}

/// Whether a statement of some user would be refused.
pub(crate) fn has_loss(session: &SessionRecord) -> bool {
    session.lost_state.is_some() || session.lost_schema.is_some()
}

/// Whether a user has state in the session, or would be refused because of its loss.
pub(crate) fn concerns_anybody(session: &SessionRecord) -> bool {
    has_loss(session) || session.has_state && !session.users.is_empty()
}

/// Like [`concerns_anybody`], for one user.
pub(crate) fn concerns(session: &SessionRecord, user: &str) -> bool {
    is_refused(session, user) || session.has_state && session.users.contains(&hash_of(user))
}

/// Whether this user's next statement would be refused because of lost state.
pub(crate) fn is_refused(session: &SessionRecord, user: &str) -> bool {
    unreported_loss(session, user).is_some() || loss_of_schema(session, user).is_some()
}

/// Whether the user's schema or settings are lost, whether or not the user knows.
pub(crate) fn lacks_schema(session: &SessionRecord, user: &str) -> bool {
    unreported_loss(session, user).is_some_and(|it| !it.is_only_of_objects)
        || loss_of_schema(session, user).is_some()
}

/// Records that the user no longer relies on the state of this session.
pub(crate) fn forget_user(session: &mut SessionRecord, user: &str) {
    remove_user(&mut session.lost_state, user);
    remove_user(&mut session.lost_schema, user);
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
        is_only_of_objects: false,
    }
}

/// The loss of state that this user does not know of yet; `None` if there is none.
pub(crate) fn unreported_loss<'a>(session: &'a SessionRecord, user: &str) -> Option<&'a LostState> {
    let lost = session.lost_state.as_ref()?;
    lost.users.contains(&hash_of(user)).then_some(lost)
}

/// The loss that this user knows of, and after which the user has not chosen a schema yet.
pub(crate) fn loss_of_schema<'a>(session: &'a SessionRecord, user: &str) -> Option<&'a LostState> {
    let lost = session.lost_schema.as_ref()?;
    lost.users.contains(&hash_of(user)).then_some(lost)
}

/// The error of a statement that is refused because the schema or settings are lost.
pub(crate) fn refusal_until_use(reason: &str) -> StatementError {
    ErrorClass::SessionReset.error(format!(
        "the session has lost state that earlier statements had set, such as the current schema, settings and temporary \
         views. The statement was not run. So that no statement uses the wrong table, all are refused until you send \
         USE with your schema (for example `USE default`) or close the session. Then recreate the other state that you \
         need. Reason: {reason}"
    ))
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
