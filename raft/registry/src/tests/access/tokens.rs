//! Tokens: issued, revoked, and the first one of an administrator.

use libra_proto::events::event;
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::FOURTH_LEVEL;

use crate::tests::apply::events::event_texts;
use crate::tests::batches::submit_file;
use crate::tests::bench::*;

const DAY_MS: u64 = 24 * 3_600_000;

fn token(id: &str, role: &str, expires_at_ms: u64) -> TokenRecord {
    TokenRecord {
        id: id.to_owned(),
        hash: vec![1],
        user: "ann".to_owned(),
        role: role.to_owned(),
        expires_at_ms,
        ..TokenRecord::default()
    }
}

fn put(token: TokenRecord, first_admin: bool) -> Kind {
    let token = Some(token);
    Kind::PutToken(PutToken { token, first_admin })
}

fn revoke(id: &str) -> Kind {
    revoke_while(id, &[])
}

fn revoke_while(id: &str, valid: &[&str]) -> Kind {
    Kind::RevokeToken(RevokeToken {
        id: id.to_owned(),
        while_valid: valid.iter().map(|id| (*id).to_owned()).collect(),
        cancels_statements: true,
    })
}

fn bench() -> Bench {
    Bench::new(Mode::Isolated, 3)
}

#[test]
fn a_revoked_token_stays_revoked() {
    let mut bench = bench();
    assert!(bench.changed(put(token("a", "", 0), false)));
    assert_eq!(event_texts(&bench), ["token a of ann created"]);
    assert!(bench.changed(revoke("a")));
    assert_eq!(event_texts(&bench), ["token a of ann revoked"]);
    assert!(!bench.changed(revoke("a")));
    assert!(
        !bench.changed(put(token("a", "", 0), false)),
        "no id is given twice"
    );
    assert_ne!(bench.registry.token("a").unwrap().revoked_at_ms, 0);
    bench.rejects(revoke("b"), RejectionCode::TokenNotFound);
}

#[test]
fn work_is_refused_if_its_token_was_revoked_on_its_way_to_the_log() {
    let mut bench = Bench::with_open_session(10);
    let record = TokenRecord {
        hash: 7_u64.to_be_bytes().into(),
        ..token("a", "", 0)
    };
    bench.done(put(record, false));
    let statement = |operation, token_id: &str| {
        Kind::Submit(Submit {
            credential: 7,
            sender: Some(Box::new(CredentialUse {
                user: "ann".to_owned(),
                token_id: token_id.to_owned(),
                external: None,
            })),
            ..submit_to("a", "default", operation)
        })
    };
    bench.submitted(statement("early", "a"));
    bench.done(revoke("a"));
    assert!(
        bench.submitted(statement("early", "a")).replayed,
        "a repetition learns the true outcome"
    );
    let batch = Kind::SubmitBatch(SubmitBatch {
        credential: 7,
        ..submit_file("job.py")
    });
    bench.rejects(batch, RejectionCode::TokenRevoked);
    bench.rejects(statement("late", "a"), RejectionCode::TokenRevoked);
    let of_proxy = Command {
        proxy: "hue".to_owned(),
        ..bench.command(statement("late", ""))
    };
    assert_eq!(
        bench.refused_command(&of_proxy).code(),
        RejectionCode::TokenRevoked
    );
    bench.registry.records.feature_level = FOURTH_LEVEL - 1;
    bench.submitted(statement("late", "a"));
}

/// Each saw the other one's valid token before the request.
#[test]
fn concurrent_revocations_cannot_remove_the_last_admin_token() {
    let mut bench = bench();
    for (id, expires_at_ms) in [("a", 0), ("b", 0), ("old", bench.now + 1)] {
        bench.done(put(token(id, "admin", expires_at_ms), false));
    }
    bench.now += DAY_MS;
    assert!(bench.changed(revoke_while("a", &["b", "old"])));
    for others in [&["a", "old"][..], &["b"], &["never"]] {
        let refused = bench.code(revoke_while("b", others));
        assert_eq!(refused, RejectionCode::LastAdmin, "{others:?}");
    }
    bench.done(put(token("c", "admin", 0), false));
    assert!(bench.changed(revoke_while("b", &["a", "c"])));
    assert!(
        !bench.changed(revoke_while("b", &["a"])),
        "it has ended before"
    );
}

#[test]
fn the_first_admin_token_can_be_bootstrapped_only_once() {
    let mut bench = bench();
    assert!(bench.changed(put(token("a", "admin", 0), true)));
    assert!(!bench.changed(put(token("b", "admin", 0), true)));
    bench.done(revoke("a"));
    bench.now += 1_000 * DAY_MS;
    assert!(bench.changed(put(token("c", "", 0), false)));
    assert!(
        !bench.changed(put(token("b", "admin", 0), true)),
        "`a` is not forgotten"
    );
}

/// Each login creates a token, so those are forgotten sooner.
#[test]
fn an_expired_token_is_deleted_after_its_retention_period() {
    for (is_login, days, is_kept) in [(false, 90, true), (false, 92, false), (true, 3, false)] {
        let mut bench = bench();
        let expiring = TokenRecord {
            is_login,
            ..token("a", "", bench.now + DAY_MS)
        };
        bench.done(put(expiring, false));
        bench.done(put(token("b", "", 0), false));
        bench.now += days * DAY_MS;
        bench.done(put(token("c", "", 0), false));
        assert_eq!(bench.registry.token("a").is_some(), is_kept, "{days}");
        assert!(bench.registry.token("b").is_some());
    }
}

/// Another user may have created the session between the check and the commit.
#[test]
fn a_statement_is_rejected_if_its_session_has_an_unexpected_owner() {
    let mut bench = bench();
    bench.done(create("a", "spark-a"));
    let owner = bench.session("a").user.clone();
    let for_owner = |owner: &str, operation: &str| {
        Kind::Submit(Submit {
            only_session_of: owner.to_owned(),
            ..submit_to("a", "default", operation)
        })
    };
    let stranger = for_owner("a stranger", "op-1");
    bench.rejects(stranger, RejectionCode::UnknownSession);
    bench.submitted(for_owner(&owner, "op-2"));
    bench.submitted(for_owner("", "op-3"));
}

/// A command of an administrator on behalf of `ann`.
fn for_ann(bench: &Bench, kind: Kind) -> Command {
    Command {
        user: "ann".to_owned(),
        proxy: "root".to_owned(),
        client: "h:1".to_owned(),
        ..bench.command(kind)
    }
}

fn with_credential(operation: &str, credential: u64) -> Kind {
    Kind::Submit(Submit {
        user: "ann".to_owned(),
        credential,
        ..submit_to("a", "default", operation)
    })
}

#[test]
fn revoking_a_token_cancels_the_statements_submitted_with_it() {
    let mut bench = Bench::with_open_session(1);
    let own = |id: &str, hash: u64, expires_at_ms| TokenRecord {
        hash: hash.to_be_bytes().to_vec(),
        ..token(id, "", expires_at_ms)
    };
    for (id, hash) in [("t1", 11), ("t2", 12)] {
        bench.done(put(own(id, hash, 0), false));
    }
    bench.done(put(own("short", 13, bench.now + 1), false));
    bench.now += 10;
    for (job, credential) in [(1, 11), (2, 11), (3, 12), (4, 13), (5, 99)] {
        bench.done(with_credential(&format!("op-{job}"), credential));
    }
    bench.done(revoke("t1"));
    assert_ne!(bench.statement(1).cancel_requested_at_ms, 0, "it runs");
    assert_eq!(bench.state(2), StatementState::Cancelled);
    for job in [3, 4, 5] {
        assert_eq!(bench.state(job), StatementState::Queued);
    }
    bench.done(revoke("t2"));
    assert_eq!(bench.state(3), StatementState::Cancelled);
    assert_eq!(
        bench.state(4),
        StatementState::Cancelled,
        "no token is left"
    );
    let state = bench.state(5);
    assert_eq!(state, StatementState::Queued, "another kind of credential");
}

#[test]
fn logging_out_cancels_no_statements() {
    let mut bench = Bench::with_open_session(1);
    bench.done(put(token("t1", "", 0), false));
    bench.done(with_credential("op-1", 1));
    bench.done(Kind::RevokeToken(RevokeToken {
        id: "t1".to_owned(),
        while_valid: Vec::new(),
        cancels_statements: false,
    }));
    assert_eq!(bench.statement(1).cancel_requested_at_ms, 0);
}

#[test]
fn a_cancellation_keeps_its_first_reason_and_names_the_user_who_has_acted() {
    let mut bench = Bench::with_open_session(1);
    let because = |job, reason: &str| {
        let reason = reason.to_owned();
        Kind::Cancel(Cancel { job, reason })
    };
    for id in ["op-1", "op-2", "op-3"] {
        bench.submitted(submit("a", id));
    }
    for kind in [because(1, "too slow"), because(1, "later")] {
        let command = for_ann(&bench, kind);
        bench.apply_command(&command);
    }
    bench.done(because(2, "its client has disconnected"));
    bench.registry.records.feature_level = FOURTH_LEVEL - 1;
    bench.done(because(3, "unknown to older nodes"));
    assert_eq!(
        [1, 2, 3].map(|job| bench.statement(job).cancellation()),
        [
            "was cancelled by root: too slow",
            "was cancelled by Libra: its client has disconnected",
            "was cancelled"
        ]
    );
}

#[test]
fn statements_and_events_record_the_proxy_user() {
    let mut bench = Bench::with_open_session(1);
    for kind in [submit("a", "op-1"), cancel(1), close("a")] {
        let command = for_ann(&bench, kind);
        bench.apply_command(&command);
    }
    let statement = bench.statement(1);
    assert_eq!(statement.proxy, "root");
    let cancelled_by = statement.cancelled_by.as_deref().unwrap();
    assert_eq!((&*cancelled_by.user, &*cancelled_by.proxy), ("ann", "root"));

    bench.done(ends(1, StatementState::Cancelled));
    let epoch = bench.session("a").epoch;
    bench.done(closed("a", epoch));
    let event = bench.events.last().unwrap();
    assert!(matches!(event.kind, Some(event::Kind::SessionEnded(_))));
    let by = (&*event.user, &*event.proxy, &*event.client);
    assert_eq!(by, ("ann", "root", "h:1"), "not the node that closed it");
}
