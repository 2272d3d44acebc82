//! Users and groups.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::tests::apply::events::event_texts;
use crate::tests::bench::*;
use crate::tests::cluster::restores::{end, restore};

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn token(id: &str, groups: &str) -> TokenRecord {
    TokenRecord {
        id: id.to_owned(),
        name: id.to_owned(),
        hash: vec![1],
        user: "alice".to_owned(),
        groups: words(groups),
        ..TokenRecord::default()
    }
}

fn put(token: TokenRecord) -> Kind {
    Kind::PutToken(PutToken {
        token: Some(token),
        first_admin: false,
    })
}

fn change(group: &str, user: &str, remove: bool) -> Kind {
    Kind::ChangeGroup(ChangeGroup {
        group: group.to_owned(),
        users: words(user),
        remove,
        ..ChangeGroup::default()
    })
}

fn disable(user: &str, disabled: bool) -> Kind {
    Kind::DisableUser(DisableUser {
        user: user.to_owned(),
        disabled,
    })
}

fn with_tokens() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(put(token("laptop", "hr staff")));
    bench.done(put(token("dashboard", "staff")));
    bench.done(put(TokenRecord {
        is_login: true,
        ..token("browser", "of-provider")
    }));
    bench
}

fn groups_of_tokens(bench: &Bench) -> [String; 2] {
    ["laptop", "dashboard"].map(|id| {
        bench
            .registry
            .groups_of_token(bench.registry.token(id).unwrap())
            .join(" ")
    })
}

#[test]
fn all_tokens_have_the_groups_of_their_user() {
    let mut bench = with_tokens();
    assert_eq!(groups_of_tokens(&bench), ["hr staff"; 2]);
    assert!(bench.changed(change("staff", "alice", true)));
    assert_eq!(groups_of_tokens(&bench), ["hr"; 2]);
    assert!(bench.changed(change("board", "alice", false)));
    assert_eq!(event_texts(&bench), ["board + alice"]);
    assert!(!bench.changed(change("board", "alice", false)));
}

#[test]
fn a_restore_merges_users_and_groups() {
    let mut source = with_tokens();
    source.done(disable("alice", true));
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(change("operators", "root", false));
    restore(&mut bench, &source.records(), end(0));
    assert_eq!(groups_of_tokens(&bench), ["hr staff"; 2]);
    assert!(bench.registry.is_disabled("alice"));
    assert_eq!(bench.registry.groups_of("root"), ["operators"]);
}

#[test]
fn disabling_a_user_cancels_their_work() {
    let mut bench = Bench::with_open_session(1);
    let (running, queued) = (bench.run("op-1").job, bench.run("op-2").job);
    assert!(bench.changed(disable("alice", true)));
    assert_ne!(bench.statement(running).cancel_requested_at_ms, 0);
    assert_eq!(bench.state(queued), StatementState::Cancelled);
    assert_eq!(bench.session("a").state(), SessionState::Closing);
    for late in [
        submit("a", "op-3"),
        create("b", "spark-b"),
        put(token("t", "")),
    ] {
        bench.rejects(late, RejectionCode::UserDisabled);
    }
    bench.apply_command(&Command {
        user: "alice".to_owned(),
        ..bench.command(disable("root", true))
    });
    assert!(!bench.registry.is_disabled("root"));
    assert!(!bench.changed(disable("alice", true)));
    assert!(bench.changed(disable("alice", false)));
    bench.done(create("b", "spark-b"));
}

#[test]
fn a_user_is_an_administrator_only_while_an_admin_token_is_valid() {
    let mut bench = with_tokens();
    let is_admin = |bench: &Bench| bench.registry.user("alice").unwrap().is_admin;
    let revoke = Kind::RevokeToken(RevokeToken {
        id: "a".to_owned(),
        ..RevokeToken::default()
    });
    for (id, wait_ms, ending) in [
        ("a", 0, revoke),
        ("b", 10_000, Kind::NoteUses(NoteUses::default())),
    ] {
        bench.done(put(TokenRecord {
            role: "admin".to_owned(),
            expires_at_ms: bench.now + 5_000,
            ..token(id, "")
        }));
        assert!(is_admin(&bench));
        bench.now += wait_ms;
        bench.done(ending);
        assert!(!is_admin(&bench));
    }
}

#[test]
fn a_browser_token_does_not_restore_stale_external_groups() {
    let mut bench = with_tokens();
    let uses = [("", "new"), ("browser", "old")].map(|(id, group)| CredentialUse {
        user: "alice".to_owned(),
        token_id: id.to_owned(),
        external: Some(ExternalGroups::new(GroupSource::Ldap, &words(group))),
    });
    bench.done(Kind::NoteUses(NoteUses { uses: uses.into() }));
    assert_eq!(bench.registry.groups_of("alice"), ["hr", "new", "staff"]);
}
