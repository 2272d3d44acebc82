//! Tests when the leader declares a node down, and that by then the lease has expired by the node's own clock.

use proptest::prelude::*;

use crate::lease::owner::OwnerLease;

use super::*;

const TIMING: LeaseTiming = LeaseTiming {
    lease: ms(1_200),
    margin: ms(200),
    tick: ms(50),
    late: ms(200),
};

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn member(node: u64, boot: &str) -> Member {
    Member {
        node_id: NodeId(node),
        boot_id: boot.to_owned(),
    }
}

fn renewal(node: u64, boot: &str) -> Renewal {
    Renewal {
        node_id: NodeId(node),
        boot_id: boot.to_owned(),
        unreachable: BTreeSet::new(),
    }
}

/// The clocks of a leader whose term began at 10 s, with nodes 1 and 2.
fn clocks() -> Clocks {
    let mut clocks = Clocks::new(TIMING, ms(10_000));
    clocks.admit(&[member(1, "a"), member(2, "b")], ms(10_000));
    clocks
}

/// Calls `tick` every 50 ms after `from`, up to `to`. Node 1 renews its lease before each call. Returns the
/// nodes that are down at the end.
fn ticks(clocks: &mut Clocks, from: u64, to: u64) -> Vec<u64> {
    let mut down = Vec::new();
    for now in (from + 50..=to).step_by(50) {
        clocks.renewed(renewal(1, "a"), ms(now)).unwrap();
        down = clocks.tick(ms(now)).iter().map(|d| d.node_id.0).collect();
    }
    down
}

#[test]
fn a_new_leader_waits_a_lease_plus_margin_before_declaring_a_node_down() {
    let mut clocks = clocks();
    assert_eq!(ticks(&mut clocks, 10_000, 11_350), [0; 0]);
    assert_eq!(ticks(&mut clocks, 11_350, 11_400), [2]);
}

#[test]
fn a_node_is_declared_down_sooner_if_it_was_silent_before_the_election() {
    let mut clocks = clocks();
    clocks.was_silent(NodeId(2), ms(600), ms(10_000));
    assert_eq!(ticks(&mut clocks, 10_000, 10_750), [0; 0]);
    assert_eq!(ticks(&mut clocks, 10_750, 10_800), [2]);
}

#[test]
fn a_renewal_overrides_an_earlier_report_of_silence() {
    let mut clocks = clocks();
    clocks.was_silent(NodeId(2), ms(600), ms(10_000));
    clocks.renewed(renewal(2, "b"), ms(10_100)).unwrap();
    assert_eq!(ticks(&mut clocks, 10_000, 11_450), [0; 0]);
    clocks.was_silent(NodeId(9), ms(600), ms(11_450));
    assert_eq!(ticks(&mut clocks, 11_450, 11_500), [2]);
}

#[test]
fn a_silent_node_becomes_suspect_before_it_is_declared_down() {
    let mut clocks = clocks();
    clocks.renewed(renewal(2, "b"), ms(10_100)).unwrap();
    let mut ticked = 10_000;
    for (at, state) in [
        (10_100, Liveness::Up),
        (10_650, Liveness::Up),
        (10_700, Liveness::Suspect),
        (11_450, Liveness::Suspect),
        (11_500, Liveness::Down),
    ] {
        let observed = |clocks: &Clocks| {
            let node = clocks
                .observe(ms(at))
                .into_iter()
                .find(|n| n.node_id.0 == 2);
            node.map(|node| node.state)
        };
        ticks(&mut clocks, ticked, at);
        ticked = at;
        assert_eq!(observed(&clocks), Some(state), "{at}");
    }
}

#[test]
fn a_paused_leader_restarts_all_lease_timers() {
    let mut clocks = clocks();
    ticks(&mut clocks, 10_000, 10_050);
    // This tick was due at 10 100 ms, and counts as late after 10 300 ms.
    assert_eq!(clocks.tick(ms(20_000)), []);
    assert_eq!(ticks(&mut clocks, 20_000, 21_350), [0; 0]);
    assert_eq!(ticks(&mut clocks, 21_350, 21_400), [2]);
}

#[test]
fn only_the_first_pause_of_the_leader_gives_a_silent_node_a_new_lease() {
    let mut clocks = clocks();
    let mut pause_until = |now| {
        clocks.renewed(renewal(1, "a"), ms(now)).unwrap();
        clocks.tick(ms(now)).len()
    };
    // Of each further pause, only the 250 ms count that a tick may take.
    let down: Vec<_> = (1..=7).map(|n| pause_until(10_000 + n * 5_000)).collect();
    assert_eq!(down, [0, 0, 0, 0, 0, 0, 1]);
}

#[test]
fn a_slightly_late_tick_does_not_restart_lease_timers() {
    let mut clocks = clocks();
    assert_eq!(ticks(&mut clocks, 10_000, 11_200), [0; 0]);
    clocks.renewed(renewal(1, "a"), ms(11_450)).unwrap();
    let down = clocks.tick(ms(11_450));
    assert_eq!(down.len(), 1);
}

#[test]
fn a_renewal_from_an_old_incarnation_or_unknown_node_is_rejected() {
    let mut clocks = clocks();
    let old = clocks.renewed(renewal(2, "a"), ms(10_500));
    assert_eq!(old, Err(Refusal::NotRegistered));
    let stranger = clocks.renewed(renewal(3, "c"), ms(10_500));
    assert_eq!(stranger, Err(Refusal::NotRegistered));
    assert_eq!(ticks(&mut clocks, 10_000, 11_400), [2]);
}

#[test]
fn a_restarted_node_gets_a_new_lease_timer() {
    let mut clocks = clocks();
    ticks(&mut clocks, 10_000, 11_350);
    clocks.admit(&[member(1, "a"), member(2, "b2")], ms(11_350));
    let old = clocks.renewed(renewal(2, "b"), ms(11_360));
    assert_eq!(old, Err(Refusal::NotRegistered));
    assert_eq!(ticks(&mut clocks, 11_350, 12_700), [0; 0]);
    assert_eq!(ticks(&mut clocks, 12_700, 12_750), [2]);
}

#[test]
fn a_terminated_node_is_declared_down_at_the_next_tick() {
    let mut clocks = clocks();
    clocks.renewed(renewal(2, "b"), ms(10_040)).unwrap();
    clocks.ended(NodeId(2), "an older start");
    assert_eq!(clocks.tick(ms(10_050)), []);
    clocks.ended(NodeId(2), "b");
    let refused = clocks.renewed(renewal(2, "b"), ms(10_060));
    assert_eq!(refused, Err(Refusal::Expired));
    assert_eq!(clocks.tick(ms(10_100)).len(), 1);
}

#[test]
fn the_leader_keeps_declaring_a_node_down_until_that_is_committed() {
    let mut clocks = clocks();
    assert_eq!(ticks(&mut clocks, 10_000, 11_400), [2]);
    let refused = clocks.renewed(renewal(2, "b"), ms(11_401));
    assert_eq!(refused, Err(Refusal::Expired));
    assert_eq!(ticks(&mut clocks, 11_400, 11_450), [2], "said again");
    // Even a leader that was paused does not revoke the decision, because it may be committed.
    assert_eq!(clocks.tick(ms(15_000)).len(), 1);
    clocks.admit(&[member(1, "a")], ms(15_050));
    assert_eq!(clocks.tick(ms(15_050)), []);
    let refused = clocks.renewed(renewal(2, "b"), ms(15_060));
    assert_eq!(refused, Err(Refusal::NotRegistered));
}

#[test]
fn declaring_a_node_down_also_reports_the_unreachable_servers() {
    let mut clocks = clocks();
    let cut_off = Renewal {
        unreachable: BTreeSet::from(["sc://spark:15002".to_owned()]),
        ..renewal(1, "a")
    };
    for now in (10_050..=11_400).step_by(50) {
        clocks.renewed(cut_off.clone(), ms(now)).unwrap();
        let down = clocks.tick(ms(now));
        if now == 11_400 {
            let said = (NodeId(1), "sc://spark:15002".to_owned());
            assert_eq!(down[0].unreachable, [said]);
        }
    }
    clocks.renewed(renewal(1, "a"), ms(11_410)).unwrap();
    assert_eq!(clocks.unreachable(), []);
}

/// One renewal by the owner: the delay after the previous one, the time to the leader and back (all in ms), and
/// whether the request or the answer is lost.
#[derive(Debug, Clone)]
struct Attempt {
    after: u64,
    there: u64,
    back: u64,
    lost: Option<Lost>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lost {
    There,
    Back,
}

fn attempts() -> impl Strategy<Value = Vec<Attempt>> {
    let lost = prop_oneof![
        6 => Just(None),
        1 => Just(Some(Lost::There)),
        1 => Just(Some(Lost::Back)),
    ];
    let way = prop_oneof![3 => 0_u64..20, 1 => 0_u64..1_500];
    let attempt = (0_u64..500, way.clone(), way, lost);
    let attempt = attempt.prop_map(|(after, there, back, lost)| Attempt {
        after,
        there,
        back,
        lost,
    });
    prop::collection::vec(attempt, 1..12)
}

/// Intervals between two checks by the leader, in ms: on time, slightly late, or after a pause.
fn looks() -> impl Strategy<Value = Vec<u64>> {
    let look = prop_oneof![30 => 50_u64..60, 3 => 60_u64..250, 1 => 250_u64..3_000];
    prop::collection::vec(look, 100..160)
}

#[derive(Debug, Clone, Copy)]
enum Event {
    /// The leader receives a renewal. `answered`: when the owner receives the answer; `None` = the answer is
    /// lost.
    Arrival { sent: u64, answered: Option<u64> },
    /// The owner receives the answer to the renewal that was sent at `sent`.
    Answer { sent: u64 },
    /// The leader checks its clocks.
    Look,
    /// Another node becomes the leader.
    Succession,
}

/// Events by time in ms. The second number distinguishes events at the same time.
type Course = BTreeMap<(u64, usize), Event>;

fn course(attempts: &[Attempt], looks: &[u64], succession: Option<u64>) -> Course {
    let mut course = Course::new();
    let mut add = |at, event| {
        let number = course.len();
        course.insert((at, number), event);
    };
    let (mut sent, mut looked) = (0, 0);
    for attempt in attempts {
        sent += attempt.after;
        let arrives = sent + attempt.there;
        let answered = (attempt.lost != Some(Lost::Back)).then_some(arrives + attempt.back);
        if attempt.lost != Some(Lost::There) {
            add(arrives, Event::Arrival { sent, answered });
        }
    }
    for look in looks {
        looked += look;
        add(looked, Event::Look);
    }
    if let Some(at) = succession {
        add(at, Event::Succession);
    }
    course
}

proptest! {
    /// When a leader declares the node down, the node's own lease has expired, and no later message renews it.
    /// This holds for lost and late messages, paused leaders, a change of leader, and an owner whose clock runs
    /// up to a tenth slower.
    #[test]
    fn an_owners_lease_expires_before_the_leader_declares_it_down(
        attempts in attempts(),
        looks in looks(),
        succession in prop::option::of(1_u64..4_000),
        owners_pace in 900_u32..=1_100,
    ) {
        let mut course = course(&attempts, &looks, succession);
        let owners = |real: u64| ms(real) * owners_pace / 1_000;
        let mut owner = OwnerLease::new(TIMING.lease);
        let mut clocks = Clocks::new(TIMING, ms(0));
        clocks.admit(&[member(1, "a")], ms(0));
        let mut declared = None;
        while let Some(((now, number), event)) = course.pop_first() {
            match event {
                Event::Arrival { sent, answered } => {
                    let counted = clocks.renewed(renewal(1, "a"), ms(now)).is_ok();
                    if let Some(answered) = answered.filter(|_| counted) {
                        course.insert((answered, number), Event::Answer { sent });
                    }
                }
                Event::Answer { sent } => owner.renewed(owners(sent), owners(now)),
                Event::Look => {
                    let down = !clocks.tick(ms(now)).is_empty();
                    declared = declared.or(down.then_some(now));
                }
                Event::Succession => {
                    clocks = Clocks::new(TIMING, ms(now));
                    // If the earlier leader has declared the node down, the next leader reads this in the
                    // registry.
                    let members = declared.map_or(vec![member(1, "a")], |_| Vec::new());
                    clocks.admit(&members, ms(now));
                }
            }
            if let Some(declared) = declared {
                let period = owner.period(owners(now));
                prop_assert_eq!(period, None, "declared at {}, held at {}", declared, now);
            }
        }
    }
}
