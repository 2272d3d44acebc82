//! Chooses the actions of the next injection from the fault, the roles of the nodes and the seed.
//! PURE.

use super::Fault;
use super::act::{Action, NetworkFault, Roles};
use super::place::Place;
use crate::rng::Rng;

/// The coordinator's fail points, in the order that a statement passes them. The number is the
/// maximum of passes before the kill, which is small for points that are rarely passed.
pub const FAIL_POINTS: &[(&str, u64)] = &[
    ("queued", 25),
    ("probed-not-committed", 5),
    ("committed-not-sent", 20),
    ("sent-not-answered", 20),
    ("streaming", 120),
    ("cancelling", 3),
    ("stored-not-committed", 20),
    ("committed-not-released", 20),
];
/// Maximum time from the start of a node to a kill during its start.
const MAX_START_MS: u64 = 400;
/// Packet delay and jitter, in ms.
const PACKET_DELAY_MS: (u64, u64) = (50, 40);
/// Packet loss, in percent.
const PACKET_LOSS_PERCENT: u8 = 20;
/// Bandwidth limit, in kbit/s.
const BANDWIDTH_KBIT: u64 = 4_000;
/// Clock jump, in seconds.
const CLOCK_JUMP_SECONDS: i64 = 600;
/// Number of session moves in one injection.
const SESSION_MOVES: usize = 20;
/// Number of times that forged crash reports are sent in one injection.
const FORGED_REPORTS: usize = 20;
/// Durations of a slow fsync, in ms: one shorter and one longer than a lease.
const SLOW_FSYNC_MS: [u64; 2] = [300, 3_000];
/// Fsync duration that delays replicas of results, in ms. The two fsyncs of a replica (name and bytes)
/// together take longer than the time between a statement's end and the power cut, but each stays
/// within the timeout of a replica.
const SLOW_REPLICA_FSYNC_MS: u64 = 600;

/// Duration of a SIGSTOP, in ms: about as long as sessions take to move, or much longer.
fn stop_duration_ms(rng: &mut Rng) -> u64 {
    1_500 + rng.below(3_000)
}

/// Chooses the one or two actions of an injection.
pub(super) fn acts(
    fault: Fault,
    turn: usize,
    roles: &Roles,
    place: &Place,
    rng: &mut Rng,
) -> Vec<Action> {
    match fault {
        Fault::Mixed => mixed(roles, place, rng),
        Fault::ClockCut => {
            let node = roles.owner(rng);
            vec![
                Action::Clock(node, -CLOCK_JUMP_SECONDS),
                Action::Network(NetworkFault::FromNodes(node)),
            ]
        }
        Fault::DiskLoss => {
            let lost = roles.owner(rng);
            // Not the leader: with a slow leader, hardly any statement ends before the power cut.
            let others = roles.without(&[lost, roles.leader]);
            let slow = rng.one_of(&others).copied().unwrap_or(roles.leader);
            vec![
                Action::SlowSync(slow, SLOW_REPLICA_FSYNC_MS),
                Action::Lose(roles.nodes.clone(), lost),
            ]
        }
        Fault::Pools if turn % 2 == 1 => vec![Action::Kill(vec![roles.leader])],
        Fault::Pools => vec![Action::Kill(vec![roles.owner(rng)])],
        single => vec![act(single, roles, rng)],
    }
}

fn act(fault: Fault, roles: &Roles, rng: &mut Rng) -> Action {
    let follower = |rng: &mut Rng| roles.follower(rng).unwrap_or(roles.leader);
    match fault {
        Fault::OwnerKill | Fault::Pools => Action::Kill(vec![roles.owner(rng)]),
        Fault::LeaderKill => Action::Kill(vec![roles.leader]),
        Fault::FollowerKill | Fault::Mixed => Action::Kill(vec![follower(rng)]),
        Fault::OwnerCrash => Action::Crash(roles.owner(rng)),
        Fault::LeaderCrash => Action::Crash(roles.leader),
        Fault::ForgedReports => Action::ForgeReports(FORGED_REPORTS),
        Fault::MajorityKill => Action::Kill(roles.majority(rng)),
        Fault::AllKill => Action::Kill(roles.nodes.clone()),
        Fault::FailPoints => {
            let points = FAIL_POINTS
                .iter()
                .map(|(name, most)| match rng.below(*most) {
                    0 => format!("{name}=return(kill)"),
                    passes => format!("{name}={passes}*off->return(kill)"),
                });
            let mut points: Vec<_> = points.collect();
            rng.shuffle(&mut points);
            Action::FailPoints(roles.leader, points, rng.below(MAX_START_MS))
        }
        Fault::OwnerStop => Action::Stop(roles.owner(rng), stop_duration_ms(rng)),
        Fault::LeaderStop => Action::Stop(roles.leader, stop_duration_ms(rng)),
        Fault::RollingRestart => Action::Roll(roles.nodes.clone()),
        Fault::BlackHole => Action::Network(NetworkFault::Isolated(roles.owner(rng))),
        Fault::LeaderBlackHole => Action::Network(NetworkFault::Isolated(roles.leader)),
        Fault::OneWay => {
            let node = roles.any(rng);
            Action::Network(if rng.once_in(2) {
                NetworkFault::Deaf(node)
            } else {
                NetworkFault::Mute(node)
            })
        }
        Fault::Partial => {
            let one = follower(rng);
            // The other node may be the leader or a follower.
            let others = roles.without(&[one]);
            Action::Network(NetworkFault::Apart(
                one,
                rng.one_of(&others).copied().unwrap_or(one),
            ))
        }
        Fault::RaftCut => Action::Network(NetworkFault::FromNodes(roles.any(rng))),
        Fault::SparkCut => Action::Network(NetworkFault::FromSpark(roles.owner(rng))),
        Fault::Delay => Action::Network(NetworkFault::Late(
            roles.any(rng),
            PACKET_DELAY_MS.0,
            PACKET_DELAY_MS.1,
        )),
        Fault::Loss => Action::Network(NetworkFault::Lossy(roles.any(rng), PACKET_LOSS_PERCENT)),
        Fault::LowRate => Action::Network(NetworkFault::Slow(roles.any(rng), BANDWIDTH_KBIT)),
        Fault::ClockJump | Fault::ClockCut => {
            let seconds = if rng.once_in(2) {
                CLOCK_JUMP_SECONDS
            } else {
                -CLOCK_JUMP_SECONDS
            };
            Action::Clock(roles.any(rng), seconds)
        }
        Fault::DiskFull => Action::Fill(roles.any(rng)),
        Fault::SlowFsync => {
            let millis = SLOW_FSYNC_MS[usize::from(rng.once_in(2))];
            Action::SlowSync(roles.any(rng), millis)
        }
        Fault::FsyncError => Action::FailSync(roles.any(rng)),
        Fault::PowerCut => Action::PowerCut(vec![roles.any(rng)]),
        Fault::PowerCutAll => Action::PowerCut(roles.nodes.clone()),
        Fault::DiskLoss => Action::Lose(roles.nodes.clone(), roles.owner(rng)),
        Fault::SparkKill => Action::Spark,
        Fault::Membership => Action::Replace(roles.any(rng)),
        Fault::SessionMoves => Action::MoveSessions(SESSION_MOVES),
    }
}

/// Chooses two actions that can run at the same time and be undone separately.
fn mixed(roles: &Roles, place: &Place, rng: &mut Rng) -> Vec<Action> {
    let mut faults = vec![
        Fault::OwnerKill,
        Fault::LeaderKill,
        Fault::OwnerCrash,
        Fault::LeaderCrash,
        Fault::OwnerStop,
        Fault::LeaderStop,
        Fault::OneWay,
        Fault::Partial,
        Fault::RaftCut,
    ];
    let more = [
        Fault::BlackHole,
        Fault::LeaderBlackHole,
        Fault::SparkCut,
        Fault::Delay,
        Fault::Loss,
        Fault::SlowFsync,
    ];
    let here = |fault: &Fault| hindrance(*fault, place, false).is_none();
    faults.extend(more.into_iter().filter(here));
    rng.shuffle(&mut faults);
    let mut acts: Vec<Action> = Vec::new();
    for fault in faults {
        let next = act(fault, roles, rng);
        let busy: Vec<u64> = acts.iter().flat_map(Action::victims).collect();
        // One action per node, because healing a node undoes everything that was done to it.
        if !next.victims().iter().any(|node| busy.contains(node)) {
            acts.push(next);
        }
        if acts.len() == 2 {
            break;
        }
    }
    acts
}

/// Returns why a fault cannot be injected here, or `None` if it can.
pub(super) fn hindrance(fault: Fault, place: &Place, real: bool) -> Option<String> {
    let mut needs = fault.needs().iter().copied();
    needs.find_map(|need| place.lacks(need, real))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roles() -> Roles {
        Roles {
            nodes: vec![1, 2, 3],
            leader: 1,
            owners: vec![2, 3],
        }
    }

    #[test]
    fn the_same_seed_selects_the_same_fault_actions() {
        let place = Place::Loopback("test".to_owned());
        for fault in Fault::all() {
            let draw = |seed| {
                let mut rng = Rng::new(seed, 5);
                let turns = (0..10).map(|turn| acts(*fault, turn, &roles(), &place, &mut rng));
                turns.collect::<Vec<_>>()
            };
            assert_eq!(draw(3), draw(3), "{fault}");
            for act in draw(4).into_iter().flatten() {
                match fault {
                    Fault::OwnerKill | Fault::OwnerStop => assert_ne!(act.victims(), [1]),
                    Fault::LeaderKill | Fault::LeaderBlackHole => assert_eq!(act.victims(), [1]),
                    Fault::MajorityKill => assert_eq!(act.victims().len(), 2),
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn simultaneous_faults_hit_different_nodes() {
        let place = Place::Loopback("test".to_owned());
        let mut rng = Rng::new(1, 5);
        for turn in 0..50 {
            let drawn = acts(Fault::Mixed, turn, &roles(), &place, &mut rng);
            let victims: Vec<u64> = drawn.iter().flat_map(Action::victims).collect();
            let mut once = victims.clone();
            once.sort_unstable();
            once.dedup();
            assert_eq!(once.len(), victims.len(), "{drawn:?}");
            assert!(!drawn.is_empty());
        }
    }
}
