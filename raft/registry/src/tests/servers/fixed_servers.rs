//! Servers: seeded once, with slots of their own, drained and removed.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::apply::events::event_texts;
use crate::tests::bench::*;

fn fixed(address: &str, slots: u32) -> ServerRecord {
    ServerRecord {
        slots,
        ..ServerRecord::fixed(address)
    }
}

pub(crate) fn change(id: &str, slots: Option<u32>, draining: Option<bool>) -> Kind {
    Kind::ChangeServer(ChangeServer {
        id: id.to_owned(),
        slots,
        draining,
    })
}

pub(crate) fn seed(servers: &[ServerRecord]) -> Kind {
    Kind::AddServers(AddServers {
        servers: servers.to_vec(),
        is_seed: true,
    })
}

/// The session `a` is open on the first server.
fn with_two_servers() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(seed(&[fixed(SERVER, 0), fixed(OTHER, 0)]));
    bench.open("a", "spark-a");
    bench
}

#[test]
fn servers_are_seeded_only_once() {
    let mut bench = with_two_servers();
    bench.done(seed(&[fixed("sc://third:1", 0)]));
    assert_eq!(bench.registry.servers().count(), 2);
}

#[test]
fn a_server_uses_the_default_slot_count_unless_it_sets_its_own() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(seed(&[fixed(SERVER, 0), fixed(OTHER, 1)]));
    assert_eq!(bench.registry.demand(SERVER).slots, 3);
    assert_eq!(bench.registry.demand(OTHER).slots, 1);
    bench.done(create_on(OTHER, "a", "spark-a"));
    bench.done(open("a", 1, "spark-a"));
    bench.done(submit("a", "op-1"));
    bench.done(submit("a", "op-2"));
    assert_eq!(bench.registry.demand(OTHER).taken, 1, "the slot check");
    bench.done(change(OTHER, Some(2), None));
    assert_eq!(
        event_texts(&bench),
        [format!("server {OTHER} slots 2 draining false made false")]
    );
    bench.done(start(&[2]));
    assert_eq!(bench.registry.demand(OTHER).taken, 2);

    bench.done(change(OTHER, None, Some(true)));
    let server = bench.registry.server(OTHER).unwrap();
    assert_eq!(
        (server.slots, server.draining),
        (2, true),
        "both changes count"
    );
}

#[test]
fn a_drained_server_takes_no_new_sessions() {
    let mut bench = with_two_servers();
    bench.done(change(SERVER, None, Some(true)));
    bench.rejects(create("b", "spark-b"), RejectionCode::UnknownServer);
    bench.done(create_on(OTHER, "b", "spark-b"));
    bench.done(submit("a", "op-1"));
}

#[test]
fn removing_a_server_requires_force_if_it_has_sessions() {
    let mut bench = with_two_servers();
    bench.rejects_at_limit(remove_server(SERVER, false), RejectionCode::ServerInUse, 1);
    bench.done(remove_server(SERVER, true));
    assert_eq!(bench.session("a").state(), SessionState::Failed);
    bench.rejects(remove_server(OTHER, true), RejectionCode::LastServer);
    bench.rejects(change(SERVER, Some(1), None), RejectionCode::UnknownServer);
}

#[test]
fn only_an_idle_session_can_be_relocated_to_another_server() {
    let mut bench = with_two_servers();
    bench.run("op-1");
    let relocate = Kind::RelocateSession(RelocateSession {
        session_id: "a".to_owned(),
        epoch: 1,
        server: OTHER.to_owned(),
        spark_session_id: "spark-b".to_owned(),
    });
    bench.rejects(relocate.clone(), RejectionCode::NotIdle);
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(relocate);
    let session = bench.session("a");
    assert_eq!((session.server.as_str(), session.epoch), (OTHER, 2));
    assert_eq!(session.state(), SessionState::Starting);
    assert_eq!(session.resets.len(), 1);
}

#[test]
fn a_group_of_fixed_servers_is_separate_from_the_default_group() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(seed(&[fixed(SERVER, 0)]));
    let name = "etl".to_owned();
    let add = seed(&[ServerRecord {
        server_group: name.clone(),
        ..fixed(OTHER, 0)
    }]);
    bench.rejects(add.clone(), RejectionCode::ServerGroupNotFound);
    bench.done(Kind::PutServerGroup(PutServerGroup {
        name: name.clone(),
        settings: Some(ServerGroupSettings {
            has_addresses: true,
            slots: 7,
            ..ServerGroupSettings::defaults()
        }),
        ..PutServerGroup::default()
    }));
    bench.done(add);
    assert_eq!(bench.registry.demand(OTHER).slots, 7);
    assert_eq!(
        bench.code(create_on(OTHER, "a", "spark-a")),
        RejectionCode::UnknownServer,
        "the session is of the group `default`"
    );
    bench.rejects(remove_server(OTHER, true), RejectionCode::LastServer);
    bench.done(Kind::RemoveServerGroup(RemoveServerGroup { name }));
    assert!(bench.registry.server(OTHER).is_none());
}
