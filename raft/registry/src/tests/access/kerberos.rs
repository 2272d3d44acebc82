//! The replay cache for Kerberos logins.

use libra_proto::registry::command::Kind;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::used_kerberos_tokens::Token;
use libra_proto::registry::*;

use crate::Registry;
use crate::tests::bench::*;

const KEEP_MS: u64 = 900_000;

fn login(principal: &str, tag: u8, accepted_at_ms: u64) -> Kind {
    Kind::UseKerberosToken(UseKerberosToken {
        principal: principal.to_owned(),
        tag: vec![tag],
        accepted_at_ms,
        keep_ms: KEEP_MS,
    })
}

#[test]
fn a_replayed_token_is_rejected_until_its_record_expires() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    let empty = bench.records().len();
    bench.done(login("alice", 1, 0));
    // The clock of one node jumps, and takes the registry's along.
    bench.now += 10 * KEEP_MS;
    bench.done(login("alice", 2, KEEP_MS));
    bench.done(login("bob", 3, KEEP_MS));
    bench.registry = Registry::restore(bench.records()).unwrap();
    bench.rejects(login("alice", 1, KEEP_MS), RejectionCode::KerberosReplay);

    bench.done(login("carol", 4, 2 * KEEP_MS + 1));
    assert_eq!(bench.records().len(), empty + 1);
}

#[test]
fn a_login_flood_blocks_only_its_own_principal() {
    let mut bench = Bench::new(Mode::Isolated, 1);
    let token = Token {
        tag: vec![1],
        keep_until_ms: KEEP_MS,
    };
    let entity = Some(Entity::UsedKerberosTokens(UsedKerberosTokens {
        principal: "mallory".to_owned(),
        tokens: vec![token; 20_000],
    }));
    let records = [bench.records(), vec![SnapshotRecord { entity }]].concat();
    bench.registry = Registry::restore(records).unwrap();

    let code = RejectionCode::TooManyKerberosTokens;
    bench.rejects_at_limit(login("mallory", 2, KEEP_MS), code, 20_000);
    bench.rejects(login("mallory", 1, KEEP_MS), RejectionCode::KerberosReplay);
    bench.done(login("alice", 3, KEEP_MS));
    bench.done(login("mallory", 2, KEEP_MS + 1));
}
