//! Express slots.

use libra_proto::registry::ExpressSlot::{Long, Small, Suspended, Unspecified as Ordinary};
use libra_proto::registry::StatementState::{Queued, Running, Succeeded};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{JobId, SECOND_LEVEL};

use crate::tests::bench::*;
use crate::tests::servers::fixed_servers::seed;

/// Two slots and the default number of express slots. `holders` run the jobs 1 and 2.
fn full_server(holders: [&str; 2]) -> Bench {
    let mut bench = Bench::with_open_session(2);
    bench.change_settings(|it| (it.express_slots, it.max_queued) = (None, 100));
    for user in holders {
        send(&mut bench, user, "default");
    }
    bench
}

fn send(bench: &mut Bench, user: &str, pool: &str) -> u64 {
    let user = user.to_owned();
    let submit = bench.next_submit("a", pool);
    bench.accept(Submit { user, ..submit }).job
}

fn probed(job: u64, is_small: bool) -> Kind {
    let spark_session_id = "spark-a".to_owned();
    Kind::NoteProbe(NoteProbe {
        job,
        is_small,
        spark_session_id,
    })
}

fn send_small(bench: &mut Bench, user: &str, pool: &str) -> u64 {
    let job = send(bench, user, pool);
    bench.done(probed(job, true));
    job
}

fn give_up(bench: &mut Bench, job: u64) -> ExpressSlot {
    let operation_id = bench.statement(job).operation_id.clone();
    assert!(bench.changed(Kind::NoteGiveUp(NoteGiveUp { job, operation_id })));
    bench.statement(job).express_slot()
}

fn start_express(jobs: &[u64]) -> Kind {
    Kind::StartStatements(StartStatements {
        jobs: Vec::new(),
        express_jobs: jobs.to_vec(),
    })
}

fn place(bench: &Bench, job: u64) -> (StatementState, ExpressSlot) {
    (bench.state(job), bench.statement(job).express_slot())
}

fn to_probe(bench: &Bench) -> Vec<u64> {
    let statements = bench.registry.statements_to_probe();
    statements.map(|it| it.job).collect()
}

#[test]
fn only_a_small_statement_passes_the_queue_and_it_takes_no_ordinary_slot() {
    let mut bench = full_server(["ann"; 2]);
    let [long, small] = [(); 2].map(|()| send(&mut bench, "ann", "default"));
    assert_eq!(to_probe(&bench), [long, small]);
    assert!(bench.changed(probed(long, false)));
    assert!(!bench.changed(probed(long, true)));
    assert!(bench.jobs(start_express(&[long, small])).is_empty());
    assert!(bench.changed(probed(small, true)));
    assert_eq!(place(&bench, small), (Running, Small));
    assert_eq!((bench.state(long), to_probe(&bench)), (Queued, vec![]));
    assert_eq!(bench.registry.slots_taken(SERVER), 2);
    bench.done(ends(1, Succeeded));
    assert_eq!(bench.jobs(start(&[small, long])), [long]);
}

#[test]
fn a_verdict_from_another_spark_session_does_not_count() {
    let mut bench = full_server(["ann"; 2]);
    let job = send(&mut bench, "ann", "default");
    let stale = NoteProbe {
        job,
        is_small: true,
        spark_session_id: "earlier".to_owned(),
    };
    assert!(!bench.changed(Kind::NoteProbe(stale)));
    assert_eq!(to_probe(&bench), [job]);
}

#[test]
fn nothing_passes_the_queue_without_express_slots_or_below_their_feature_level() {
    let turn_off: [fn(&mut Bench); 2] = [
        |bench| bench.change_settings(|it| it.express_slots = Some(0)),
        |bench| bench.registry.records.feature_level = SECOND_LEVEL,
    ];
    for turn_off in turn_off {
        let mut bench = full_server(["ann"; 2]);
        turn_off(&mut bench);
        let job = send(&mut bench, "bob", "default");
        assert!(to_probe(&bench).is_empty());
        assert!(!bench.changed(probed(job, true)));
        assert!(bench.jobs(start_express(&[job])).is_empty());
        assert_eq!(bench.state(job), Queued);
    }
}

#[test]
fn a_small_statement_obeys_the_limit_of_its_pool_and_the_order_of_its_session() {
    let mut bench = full_server(["ann"; 2]);
    let [first, second] = [(); 2].map(|()| send_small(&mut bench, "ann", "narrow"));
    assert_eq!([first, second].map(|it| bench.state(it)), [Running, Queued]);
    assert!(bench.jobs(start_express(&[second])).is_empty());
    let in_order = Submit {
        in_order: true,
        ..bench.next_submit("a", "default")
    };
    let in_order = bench.accept(in_order).job;
    assert!(to_probe(&bench).is_empty());
    bench.done(probed(in_order, true));
    bench.done(ends(first, Succeeded));
    assert_eq!(bench.jobs(start_express(&[in_order, second])), [second]);
}

#[test]
fn a_paused_pool_starts_nothing_on_an_express_slot() {
    let mut bench = full_server(["ann"; 2]);
    bench.done(Kind::PausePool(PausePool {
        name: "narrow".to_owned(),
        paused: true,
    }));
    let job = send_small(&mut bench, "bob", "narrow");
    assert!(bench.jobs(start_express(&[job])).is_empty());
}

#[test]
fn the_first_statement_of_a_user_starts_only_beside_a_user_with_more_than_half_of_the_slots() {
    let mut bench = full_server(["ann", "bob"]);
    let job = send(&mut bench, "cid", "default");
    assert_eq!(bench.state(job), Queued);

    let mut bench = full_server(["ann"; 2]);
    let jobs = ["bob", "bob", "ann", "cid", "dan", "eve"].map(|it| send(&mut bench, it, "default"));
    let slots = jobs.map(|job| bench.statement(job).express_slot());
    assert_eq!(slots, [Long, Ordinary, Ordinary, Long, Long, Ordinary]);
    // The last express slot is for small statements.
    bench.done(probed(jobs[5], true));
    assert_eq!(place(&bench, jobs[5]), (Running, Small));
}

#[test]
fn a_user_whose_orphans_keep_the_slots_has_no_first_statement() {
    let mut bench = full_server(["ann"; 2]);
    for job in [1, 2] {
        bench.done(ends_unknown(job));
    }
    let jobs = ["ann", "bob"].map(|user| send(&mut bench, user, "default"));
    assert_eq!(bench.jobs(start_express(&jobs[..1])), [0; 0]);
    assert_eq!(jobs.map(|job| bench.state(job)), [Queued, Running]);
}

#[test]
fn a_first_statement_lets_its_session_move_to_a_free_server_first() {
    let mut bench = full_server(["ann"; 2]);
    bench.done(seed(&[SERVER, "sc://spare:15002"].map(ServerRecord::fixed)));
    let job = send(&mut bench, "bob", "default");
    bench.now += 4_999;
    assert_eq!(bench.registry.overdue_first_statements(bench.now), []);
    assert!(bench.jobs(start_express(&[job])).is_empty());
    bench.now += 1;
    assert_eq!(
        bench.registry.overdue_first_statements(bench.now),
        [JobId(job)]
    );
    assert_eq!(bench.jobs(start_express(&[job])), [job]);
}

#[test]
fn a_first_statement_overtakes_nothing_in_a_fifo_pool() {
    let mut bench = full_server(["ann"; 2]);
    bench.done(put_pool(PoolRecord {
        scheduling_mode: SchedulingMode::Fifo.into(),
        ..pool("fifo", 0)
    }));
    let jobs = ["bob", "ann", "cid"].map(|user| send(&mut bench, user, "fifo"));
    assert_eq!(jobs.map(|it| bench.state(it)), [Running, Queued, Queued]);
    let small = send_small(&mut bench, "dan", "fifo");
    assert_eq!(place(&bench, small), (Running, Small));
}

#[test]
fn statements_that_only_look_small_leave_express_slots_to_others() {
    let mut bench = full_server(["ann"; 2]);
    let mut slots = Vec::new();
    for _ in 0..6 {
        let job = send_small(&mut bench, "ann", "default");
        slots.push(give_up(&mut bench, job));
    }
    assert_eq!(slots[..2], [Long; 2]);
    assert_eq!(slots[2..], [Suspended; 4]);
    let seventh = send_small(&mut bench, "ann", "default");
    assert_eq!(bench.state(seventh), Queued);

    let first = send(&mut bench, "bob", "default");
    assert_eq!(place(&bench, first), (Running, Long));
    let hostile = send_small(&mut bench, "bob", "default");
    assert_eq!(give_up(&mut bench, hostile), Suspended);
    let small = send_small(&mut bench, "cid", "default");
    assert_eq!(place(&bench, small), (Running, Small));

    assert!(bench.jobs(start_express(&[hostile])).is_empty());
    bench.done(ends(first, Succeeded));
    assert_eq!(bench.jobs(start_express(&[5, hostile])), [hostile]);
    assert_eq!(place(&bench, hostile), (Running, Long));
}

#[test]
fn one_user_takes_the_last_express_slot_only_if_no_other_waits_for_it() {
    let mut bench = full_server(["ann", "bob"]);
    let own = [(); 5].map(|()| send_small(&mut bench, "ann", "default"));
    assert_eq!(bench.state(own[3]), Running);
    let other = send_small(&mut bench, "bob", "default");
    bench.done(ends(own[0], Succeeded));
    assert_eq!(bench.jobs(start_express(&[own[4], other])), [other]);
}

#[test]
fn a_statement_that_gave_up_takes_an_ordinary_slot_although_it_fills_its_pool() {
    let mut bench = full_server(["ann"; 2]);
    bench.change_settings(|it| it.express_slots = Some(1));
    let job = send_small(&mut bench, "ann", "narrow");
    assert_eq!(give_up(&mut bench, job), Suspended);
    assert!(bench.jobs(start(&[job])).is_empty());
    bench.done(ends(1, Succeeded));
    let newer = send(&mut bench, "ann", "default");
    assert_eq!(bench.state(newer), Queued);
    assert_eq!(bench.jobs(start(&[job, newer])), [job]);
    assert_eq!(place(&bench, job), (Running, Ordinary));
    assert_eq!(bench.statement(job).attempts, 1);
    assert_eq!(bench.registry.express_usage(SERVER).claims, []);
    assert_eq!(bench.registry.slots_taken(SERVER), 2);
}

#[test]
fn an_orphan_keeps_its_express_slot() {
    let mut bench = full_server(["ann"; 2]);
    bench.change_settings(|it| it.express_slots = Some(1));
    let [first, second] = [(); 2].map(|()| send_small(&mut bench, "ann", "default"));
    bench.done(ends_unknown(first));
    assert_eq!(bench.registry.slots_taken(SERVER), 2);
    assert!(bench.jobs(start_express(&[second])).is_empty());
    bench.done(orphan_stopped(first, 1));
    assert_eq!(bench.jobs(start_express(&[second])), [second]);
}
