//! Why queued statements wait, and how many start before them.

use std::time::Instant;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::JobId;

use super::pauses::pause;
use crate::WaitReason::{self, EarlierStatement, PoolLimit, PoolPaused, SessionStarting, Slot};
use crate::Waiting;
use crate::tests::bench::*;

fn waiting(bench: &Bench, job: u64) -> Option<(WaitReason, u64)> {
    let statement = bench.registry.statement(JobId(job))?;
    let mut waiting = bench.registry.waiting([&**statement]);
    let waiting: Option<Waiting> = waiting.remove(&JobId(job));
    waiting.map(|it| (it.reason, it.ahead))
}

fn submit_as(bench: &mut Bench, user: &str, session: &str, pool: &str) -> u64 {
    let submit = Submit {
        user: user.to_owned(),
        ..bench.next_submit(session, pool)
    };
    bench.accept(submit).job
}

#[test]
fn a_queued_statement_reports_its_wait_reason() {
    let mut bench = Bench::with_open_session(2);
    bench.done(create("b", "spark-b"));
    let running = submit_as(&mut bench, "ann", "a", "narrow");
    let narrow = submit_as(&mut bench, "ann", "a", "narrow");
    let second = submit_as(&mut bench, "ann", "a", "default");
    let first = submit_as(&mut bench, "ann", "a", "default");
    let starting = submit_as(&mut bench, "ann", "b", "default");
    for (job, expected) in [
        (running, None),
        (narrow, Some((PoolLimit, 0))),
        (second, None),
        (first, Some((Slot, 0))),
        (starting, Some((SessionStarting, 1))),
    ] {
        assert_eq!(waiting(&bench, job), expected, "job-{job}");
    }
    bench.done(pause("default", true));
    assert_eq!(waiting(&bench, first), Some((PoolPaused, 0)));
    assert_eq!(waiting(&bench, starting), Some((PoolPaused, 1)));
    bench.done(pause("default", false));
    bench.done(ends(running, StatementState::Succeeded));
    assert_eq!(waiting(&bench, narrow), Some((Slot, 0)), "it may start now");
}

#[test]
fn the_owner_probes_both_ends_of_each_backlog_and_no_write() {
    let mut bench = Bench::with_open_session(1);
    let settings = bench.registry.records.settings.as_mut().unwrap();
    (settings.max_queued, settings.queued_bytes) = (200, 10_000);
    bench.done(pause("default", true));
    bench.done(pause("narrow", true));
    let mut queries = Vec::new();
    for number in 0..100 {
        queries.push(submit_as(&mut bench, "ann", "a", "default"));
        let write = Submit {
            user: "ann".to_owned(),
            code: format!("INSERT INTO t VALUES ({number})"),
            ..bench.next_submit("a", "narrow")
        };
        bench.accept(write);
    }
    let of_bob = submit_as(&mut bench, "bob", "a", "default");
    let unprobed = bench.registry.unprobed_of(&"a".parse().unwrap());
    let unprobed: Vec<u64> = unprobed.iter().map(|it| it.job).collect();
    assert_eq!(
        unprobed,
        [&queries[..32], &queries[68..], &[of_bob]].concat()
    );
}

fn submit_in_order(bench: &mut Bench, pool: &str) -> u64 {
    let submit = Submit {
        in_order: true,
        ..bench.next_submit("a", pool)
    };
    bench.accept(submit).job
}

#[test]
fn ordered_statements_run_sequentially_without_blocking_other_sessions() {
    let mut bench = Bench::with_open_session(4);
    bench.open("b", "spark-b");
    let pools = ["default", "narrow", "default", "default"];
    let [first, second, third, fourth] = pools.map(|pool| submit_in_order(&mut bench, pool));
    let behind = |job, ahead| Some((EarlierStatement(JobId(job)), ahead));
    assert_eq!(waiting(&bench, fourth), behind(first, 3));
    assert!(bench.jobs(start(&[second, third, fourth])).is_empty());
    let other = submit_as(&mut bench, "bob", "b", "default");
    assert_eq!(bench.state(other), StatementState::Running);

    bench.done(cancel(third));
    assert_eq!(waiting(&bench, fourth), behind(first, 2));
    bench.done(ends(first, StatementState::Failed));
    assert_eq!(bench.jobs(start(&[fourth, second])), [second]);
    assert_eq!(waiting(&bench, fourth), behind(second, 1));
    bench.done(ends(second, StatementState::Succeeded));
    assert_eq!(bench.jobs(start(&[fourth])), [fourth]);
}

#[test]
fn users_and_their_sessions_take_turns_in_a_fair_pool() {
    let mut bench = Bench::with_open_session(1);
    bench.open("b", "spark-b");
    let running = submit_as(&mut bench, "zoe", "a", "default");
    let ann: Vec<u64> = (0..3)
        .map(|_| submit_as(&mut bench, "ann", "a", "default"))
        .collect();
    let ann_elsewhere = submit_as(&mut bench, "ann", "b", "default");
    let bob = submit_as(&mut bench, "bob", "a", "default");
    let zoe = submit_as(&mut bench, "zoe", "a", "default");
    let order = [ann[0], bob, zoe, ann_elsewhere, ann[1], ann[2]];
    for (ahead, job) in order.into_iter().enumerate() {
        assert_eq!(
            waiting(&bench, job),
            Some((Slot, ahead as u64)),
            "job-{job}"
        );
    }
    let fifo = PoolRecord {
        scheduling_mode: SchedulingMode::Fifo.into(),
        ..pool("default", 0)
    };
    bench.done(put_pool(fifo));
    for job in running + 1..=zoe {
        let ahead = job - running - 1;
        assert_eq!(waiting(&bench, job), Some((Slot, ahead)), "job-{job}");
    }
}

#[test]
fn computing_wait_reasons_takes_under_500_ms_for_a_long_queue() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.change_settings(|it| (it.max_queued, it.queued_bytes) = (20_000, 1 << 20));
    bench.done(create("a", "spark-a"));
    let mut registry = bench.registry;
    for n in 0..10_000_u64 {
        let submit = Submit {
            user: format!("user-{}", n % 100),
            ..submit_to("a", "default", &format!("op-{n}"))
        };
        let command = Command {
            kind: Some(Kind::Submit(submit)),
            ..Command::default()
        };
        registry.apply(100 + n, TERM, &command, &mut Vec::new());
    }
    let newest: Vec<_> = registry.statements_before(None, None).take(1_000).collect();
    let began = Instant::now();
    let waiting = registry.waiting(newest.iter().map(|statement| &***statement));
    let took = began.elapsed();
    assert_eq!(waiting.len(), 1_000);
    // It takes 5 ms without optimisation. Scanning the queue for each statement would take seconds.
    assert!(took.as_millis() < 500, "{took:?}");
}
