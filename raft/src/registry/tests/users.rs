//! Users and groups, and how an upgrade takes the groups from the tokens.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::USERS_LEVEL;

use super::bench::*;
use super::events::event_texts;
use super::restores::{end, restore};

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

fn upgraded(mut bench: Bench) -> Bench {
    bench.done(Kind::RaiseFeatureLevel(RaiseFeatureLevel {
        level: USERS_LEVEL,
    }));
    bench
}

fn with_old_tokens() -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 1);
    bench.done(put(token("laptop", "hr staff")));
    bench.done(put(token("dashboard", "staff")));
    bench.done(put(TokenRecord {
        is_login: true,
        ..token("browser", "of-provider")
    }));
    bench.done(put(TokenRecord {
        expires_at_ms: 1,
        ..token("expired", "board")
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
fn an_upgrade_gives_no_token_more_or_less_than_it_had() {
    let mut bench = with_old_tokens();
    assert_eq!(
        bench.code(change("hr", "bob", false)),
        RejectionCode::FeatureLevel
    );
    assert_eq!(
        bench.registry.token("laptop").unwrap().name,
        "",
        "as on old nodes"
    );
    let mut bench = upgraded(bench);
    assert_eq!(event_texts(&bench)[1..], ["hr + alice", "staff + alice"]);
    assert_eq!(groups_of_tokens(&bench), ["hr staff", "staff"]);
    bench.done(put(token("next-laptop", "hr")));
    assert!(bench.changed(change("staff", "alice", true)));
    assert_eq!(groups_of_tokens(&bench), ["hr", ""]);
    assert!(bench.changed(change("hr", "alice", false)));
    assert_eq!(groups_of_tokens(&bench), ["hr", "hr"]);
    assert!(!bench.changed(change("hr", "alice", false)));
}

#[test]
fn the_groups_of_a_last_statement_stay_only_if_no_token_had_them() {
    for (last, expected) in [("board", "hr staff"), ("of-ldap", "hr of-ldap staff")] {
        let mut bench = with_old_tokens();
        bench.open("a", "spark-a");
        let access = Some(Box::new(StatementAccess {
            groups: words(last),
            ..StatementAccess::default()
        }));
        bench.done(Kind::Submit(Submit {
            access,
            credential: 7,
            ..submit_to("a", "default", "op")
        }));
        assert_eq!(upgraded(bench).registry.groups_of("alice"), words(expected));
    }
}

#[test]
fn old_and_new_backups_bring_their_groups() {
    let mut newer = upgraded(with_old_tokens());
    newer.done(disable("alice", true));
    for (source, is_disabled) in [(with_old_tokens(), false), (newer, true)] {
        let mut bench = upgraded(Bench::new(Mode::Isolated, 1));
        bench.done(change("operators", "root", false));
        let records: Vec<_> = source.registry.snapshot().collect();
        restore(&mut bench, &records, end(0));
        assert_eq!(groups_of_tokens(&bench), ["hr staff", "staff"]);
        assert_eq!(bench.registry.is_disabled("alice"), is_disabled);
        assert_eq!(bench.registry.groups_of("root"), ["operators"]);
    }
}

#[test]
fn a_disabled_user_loses_all_work_and_gets_no_new() {
    let mut bench = upgraded(Bench::with_open_session(1));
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
        assert_eq!(bench.code(late), RejectionCode::UserDisabled);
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
fn views_have_the_role_of_an_administrator_while_such_a_token_is_valid() {
    let mut bench = upgraded(with_old_tokens());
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
fn an_open_browser_does_not_bring_old_groups_back() {
    let mut bench = upgraded(with_old_tokens());
    let uses = [("", "new"), ("browser", "old")].map(|(id, group)| CredentialUse {
        user: "alice".to_owned(),
        token_id: id.to_owned(),
        external: Some(ExternalGroups::new(GroupSource::Ldap, &words(group))),
    });
    bench.done(Kind::NoteUses(NoteUses { uses: uses.into() }));
    assert_eq!(bench.registry.groups_of("alice"), ["hr", "new", "staff"]);
}
