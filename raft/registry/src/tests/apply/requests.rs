//! Request ids, which make a command count once, and leader terms.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::Registry;
use crate::state::update::{MAX_REQUEST_BYTES, MAX_REQUESTS};
use crate::tests::bench::*;

fn id(n: u128) -> Vec<u8> {
    n.to_be_bytes().to_vec()
}

fn asked(bench: &Bench, request: u128, kind: Kind) -> Command {
    Command {
        request_id: id(request),
        ..bench.command(kind)
    }
}

#[test]
fn a_duplicate_request_returns_the_original_response() {
    let mut bench = Bench::with_open_session(2);
    let first = asked(&bench, 1, put_pool(pool("p", 1)));
    let answer = bench.apply_command(&first);
    bench.done(put_pool(pool("p", 2)));
    let before = bench.registry.records.clone();
    bench.now += 50;
    let again = Command {
        proposed_at_ms: bench.now,
        ..first
    };
    assert_eq!(bench.apply_command(&again), answer);
    assert_eq!(bench.changes, []);
    assert_eq!(bench.registry.pool("p").unwrap().max_running, 2);
    assert_eq!(bench.registry.records.pools, before.pools);
    assert_eq!(bench.registry.records.requests, before.requests);
    assert_eq!(bench.registry.clock_ms(), bench.now, "time goes on");
    // Only the request id counts, not the command.
    let other = asked(&bench, 1, create("b", "spark-b"));
    assert_eq!(bench.apply_command(&other), answer);
    assert!(bench.registry.session(&sid("b")).is_none());
    assert_eq!(bench.registry.request(&id(1)).unwrap().result, Some(answer));
    assert_eq!(bench.registry.request(&id(2)), None);
}

#[test]
fn a_request_id_that_is_not_16_bytes_long_is_rejected() {
    let mut bench = Bench::new(Mode::Isolated, 2);
    for length in [1, 15, 17] {
        let odd = Command {
            request_id: vec![7; length],
            ..bench.command(put_pool(pool("p", 1)))
        };
        assert_eq!(bench.refused_command(&odd).code(), RejectionCode::Malformed);
    }
}

#[test]
fn a_leader_command_from_another_term_is_rejected() {
    let mut bench = Bench::with_open_session(1);
    bench.run_many(2);
    let of_term = |bench: &Bench, leader_term, request: u128, kind| Command {
        leader_term,
        ..asked(bench, request, kind)
    };
    bench.now += 10;
    for term in [TERM + 1, TERM + 9, u64::MAX] {
        let late = of_term(&bench, term, 3, cancel(1));
        let refusal = bench.refused_command(&late);
        assert_eq!(
            (refusal.code(), refusal.limit),
            (RejectionCode::StaleTerm, TERM)
        );
        assert_eq!(bench.registry.clock_ms(), bench.now);
    }
    assert_eq!(bench.statement(1).cancel_requested_at_ms, 0);
    let now = of_term(&bench, TERM, 3, cancel(1));
    assert!(matches!(
        bench.apply_command(&now),
        applied::Result::Statement(_)
    ));
    assert_ne!(bench.statement(1).cancel_requested_at_ms, 0);
    // A known request with another term is refused too.
    let stale = of_term(&bench, TERM + 1, 3, cancel(1));
    bench.refused_command(&stale);
}

#[test]
fn recent_requests_are_still_deduplicated_after_loading_a_snapshot() {
    let mut registry = Registry::default();
    let mut changes = Vec::new();
    let mut apply = |registry: &mut Registry, n: usize| {
        let command = Command {
            proposed_at_ms: 1,
            request_id: id(n as u128),
            kind: Some(put_pool(pool("p", u32::try_from(n).unwrap()))),
            ..Command::default()
        };
        registry.apply(registry.applied_index() + 1, 1, &command, &mut changes)
    };
    for n in 1..=MAX_REQUESTS + 2 {
        apply(&mut registry, n);
    }
    registry.check_invariants().unwrap();
    assert_eq!(registry.records.requests.len(), MAX_REQUESTS);
    assert!(registry.request(&id(2)).is_none() && registry.request(&id(3)).is_some());

    let mut restored = Registry::restore(registry.snapshot()).unwrap();
    assert_eq!(restored.records, registry.records);
    assert_eq!(restored.index, registry.index);
    assert_eq!(apply(&mut restored, 3), apply(&mut registry, 3));
    assert_eq!(restored.pool("p"), registry.pool("p"));
    assert_eq!(
        restored.pool("p").unwrap().max_running as usize,
        MAX_REQUESTS + 2
    );
}

#[test]
fn the_oldest_stored_responses_are_evicted_at_the_byte_limit() {
    let mut bench = Bench::with_open_session(1);
    bench.change_settings(|settings| {
        settings.queued_bytes = u64::MAX;
        settings.max_queued = 1_000;
    });
    let mebibyte = 1 << 20;
    for n in 1..=20 {
        let big = Submit {
            code: "x".repeat(mebibyte),
            ..submit_to("a", "default", &format!("op-{n}"))
        };
        let command = asked(&bench, n, Kind::Submit(big));
        bench.apply_command(&command);
    }
    let kept = bench.registry.records.requests.len() as u64;
    assert_eq!(kept, MAX_REQUEST_BYTES / mebibyte as u64 - 1);
    assert!(bench.registry.request(&id(20)).is_some());
    assert!(bench.registry.request(&id(1)).is_none());
}
