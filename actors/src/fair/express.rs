//! Distributes free express slots. Users take turns, and so do the sessions of a user. Pools and their weights play no
//! part: they decide about the ordinary slots, which a long statement needs in the end.

use libra_proto::types::{ExpressClaim, ExpressDemand, JobId};

/// The time recorded for a user or session that is served in this round. It is later than any real time.
const NOW: u64 = u64::MAX;

/// Returns the candidates that get an express slot, in the order in which they get it.
pub fn assignments(mut demand: ExpressDemand) -> Vec<JobId> {
    let mut assigned = Vec::new();
    while let Some(next) = next(&demand).cloned() {
        demand.candidates.retain(|it| it.job != next.job);
        for other in &mut demand.candidates {
            if other.user == next.user {
                other.user_served_ms = NOW;
                if other.session == next.session {
                    other.session_served_ms = NOW;
                }
            }
        }
        // A suspended statement already has a claim, which the new one replaces.
        demand.claims.retain(|it| it.job != next.job);
        assigned.push(next.job);
        demand.claims.push(next);
    }
    assigned
}

/// The user with the fewest express slots is next. In a tie, the user whose last turn is longest ago is next, and then
/// the one with the oldest candidate. The same rules choose among the sessions of that user.
fn next(demand: &ExpressDemand) -> Option<&ExpressClaim> {
    let admitted = || demand.candidates.iter().filter(|it| demand.admits(it));
    let first = admitted().min_by_key(|candidate| {
        let held = demand.holders().filter(|it| it.user == candidate.user);
        (held.count(), candidate.user_served_ms, candidate.job)
    })?;
    let of_user = admitted().filter(|it| it.user == first.user);
    of_user.min_by_key(|candidate| {
        let held = demand.holders().filter(|it| it.user == candidate.user);
        let held = held.filter(|it| it.session == candidate.session);
        (held.count(), candidate.session_served_ms, candidate.job)
    })
}
