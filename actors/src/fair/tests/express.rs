//! Turns at the express slots.

use libra_proto::registry::ExpressSlot::{self, Long, Small, Suspended};
use libra_proto::types::{ExpressClaim, ExpressDemand, JobId};

use crate::fair::express::assignments;

fn claim(job: u64, user: &str, session: &str, slot: ExpressSlot) -> ExpressClaim {
    ExpressClaim {
        job: JobId(job),
        user: user.to_owned(),
        session: session.to_owned(),
        slot,
        user_served_ms: 0,
        session_served_ms: 0,
    }
}

fn assigned(slots: u32, claims: &[ExpressClaim], candidates: &[ExpressClaim]) -> Vec<u64> {
    let demand = ExpressDemand {
        slots,
        claims: claims.to_vec(),
        candidates: candidates.to_vec(),
    };
    assignments(demand).iter().map(|job| job.0).collect()
}

#[test]
fn users_take_turns_and_then_their_sessions() {
    let candidates = [
        claim(1, "ann", "s", Small),
        claim(2, "ann", "s", Small),
        claim(3, "ann", "t", Small),
        claim(4, "bob", "s", Small),
        claim(5, "bob", "s", Small),
    ];
    assert_eq!(assigned(4, &[], &candidates), [1, 4, 3, 5]);
}

#[test]
fn a_single_express_slot_goes_to_the_user_whose_turn_is_longest_ago() {
    let flood = ExpressClaim {
        user_served_ms: 7,
        ..claim(1, "ann", "s", Small)
    };
    assert_eq!(assigned(1, &[], &[flood, claim(2, "bob", "s", Small)]), [2]);
}

#[test]
fn long_statements_leave_one_express_slot() {
    let users = (1..).zip(["ann", "bob", "cid", "dan"]);
    let candidates = Vec::from_iter(users.map(|(job, user)| claim(job, user, "s", Long)));
    let suspended = claim(1, "ann", "s", Suspended);
    assert_eq!(assigned(4, &[suspended], &candidates), [1, 2, 3]);
    assert!(assigned(1, &[], &candidates).is_empty());
}
