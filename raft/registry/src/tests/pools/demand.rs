//! What the scheduler reads: demand and backlogs.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{
    Change, EntryState, JobId, PoolDemand, QueueEntry, QueueId, ServerDemand,
};

use crate::tests::bench::*;

fn pool(name: &str, running: u32, eligible: u32, max_running: Option<u32>) -> PoolDemand {
    PoolDemand {
        unused_reservation: 0,
        name: name.to_owned(),
        weight: 2,
        min_share: 1,
        max_running,
        order: SchedulingMode::Fair,
        running,
        eligible,
        promotions: Vec::new(),
    }
}

fn demand(taken: u32, pools: Vec<PoolDemand>) -> ServerDemand {
    ServerDemand {
        slots: 3,
        taken,
        order: SchedulingMode::Fair,
        pools,
        express: Default::default(),
    }
}

#[test]
fn demand_counts_eligible_statements_and_occupied_slots() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(create("a", "spark-a"));
    for n in 1..=5 {
        bench.done(submit("a", &format!("d-{n}")));
    }
    for n in 6..=7 {
        bench.done(Kind::Submit(submit_to("a", "narrow", &format!("n-{n}"))));
    }
    // Statements of a session that is not open do not count.
    bench.done(create("b", "spark-b"));
    bench.done(submit("b", "b-8"));
    assert_eq!(bench.registry.demand(SERVER), demand(0, vec![]));

    bench.done(open("a", 1, "spark-a"));
    bench.done(start(&[1]));
    let pools = vec![pool("default", 1, 4, None), pool("narrow", 0, 2, Some(1))];
    assert_eq!(bench.registry.demand(SERVER), demand(1, pools));

    bench.done(start(&[6]));
    bench.done(ends_unknown(6));
    let pools = vec![pool("default", 1, 4, None), pool("narrow", 1, 1, Some(1))];
    let clean_ups_hold_slots = demand(2, pools);
    assert_eq!(bench.registry.demand(SERVER), clean_ups_hold_slots);
    assert_eq!(
        bench.registry.servers_in_use().collect::<Vec<_>>(),
        [SERVER]
    );
    let operations = ["d-1", "d-2", "n-6"].map(str::to_owned);
    let in_spark = bench.registry.jobs_of_operations(&operations);
    assert!(in_spark.into_iter().eq([1, 6].map(JobId)), "job 2 waits");
}

#[test]
fn slots_are_counted_separately_for_each_server() {
    let mut bench = Bench::with_open_session(1);
    bench.done(create_on("sc://b:1", "b", "spark-b"));
    bench.done(open("b", 1, "spark-b"));
    for (session, operation) in [("a", "1"), ("a", "2"), ("b", "3"), ("b", "4")] {
        bench.done(submit(session, operation));
    }
    let states: Vec<_> = (1..=4).map(|job| bench.state(job).label()).collect();
    assert_eq!(states, ["running", "queued", "running", "queued"]);
    bench.done(ends(3, StatementState::Succeeded));
    assert_eq!(bench.registry.demand(SERVER).taken, 1);
    assert_eq!(bench.registry.demand("sc://b:1").taken, 0);
    let busy: Vec<_> = bench.registry.busy_servers().collect();
    assert_eq!(busy, [SERVER], "the other has only a queued statement");
}

#[test]
fn the_backlog_reports_the_queue_state_of_each_statement() {
    let mut bench = Bench::with_open_session(2);
    for operation in ["1", "2", "3"] {
        bench.done(submit("a", operation));
    }
    bench.done(Kind::Submit(submit_to("a", "narrow", "elsewhere")));
    bench.done(ends_unknown(1));
    bench.done(ends(2, StatementState::Succeeded));
    let place = bench.registry.queue_id(JobId(1)).unwrap();
    assert_eq!(
        place,
        QueueId {
            server: SERVER.to_owned(),
            pool: "default".to_owned()
        }
    );
    let stands = |backlog: Vec<QueueEntry>| -> Vec<_> {
        backlog.iter().map(|s| (s.job.0, s.state)).collect()
    };
    let mut backlog = stands(bench.registry.backlog(&place));
    backlog.sort_unstable_by_key(|(job, _)| *job);
    assert_eq!(
        backlog,
        [
            (1, EntryState::Holding),
            (2, EntryState::Ended),
            (3, EntryState::Waiting { open: true })
        ]
    );
    bench.done(orphan_stopped(1, 1));
    let freed = Change::Statement(JobId(1), sid("a"));
    assert!(bench.changes.contains(&freed), "its pool has a slot more");
    assert_eq!(
        bench.registry.queue_entry(JobId(1)).unwrap().state,
        EntryState::Ended
    );
}
