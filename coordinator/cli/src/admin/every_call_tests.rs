//! Checks that every method of the gRPC service has a command. The methods come from the service's descriptors, and a
//! test server records the calls.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use clap::Parser as _;
use prost::Message as _;
use prost_types::FileDescriptorSet;
use tokio::net::TcpListener;

use super::admin;
use super::backup::tests::example;
use crate::arguments::{Cli, ClientCommand};

/// A command for each method. `FILE` = a backup file, `NEW` = a file that does not exist,
/// `SETUP` = a file for `apply`.
const CALLS: &[(&str, &str)] = &[
    ("ClusterStatus", "status"),
    ("AddNode", "nodes add 4 h:1"),
    ("PromoteNode", "nodes promote 4"),
    ("RemoveNode", "nodes remove 4 --yes"),
    ("TransferLeadership", "nodes transfer"),
    ("DrainNode", "nodes drain 4 --yes"),
    ("UndrainNode", "nodes undrain 4"),
    ("TriggerSnapshot", "snapshot"),
    ("Diagnose", "nodes show"),
    ("GatherFacts", "doctor"),
    ("ListSessions", "sessions list"),
    ("GetSession", "sessions show x"),
    ("MoveSession", "sessions move x --yes"),
    ("RebalanceSessions", "sessions rebalance --yes"),
    ("CloseSession", "sessions close x --yes"),
    ("ListStatements", "statements list"),
    ("GetStatement", "statements show job-1"),
    ("CancelStatements", "statements cancel --all --yes"),
    ("ListPools", "pools list"),
    ("SetPool", "pools set x"),
    ("RemovePool", "pools remove x --yes"),
    ("PausePool", "pools pause x"),
    ("ResumePool", "pools resume x"),
    ("ListServerGroups", "server-groups list"),
    ("GetServerGroup", "server-groups show x"),
    ("SetServerGroup", "server-groups set x --max 2"),
    ("ReplaceServers", "server-groups replace x"),
    ("RemoveServerGroup", "server-groups remove x --yes"),
    ("ListServers", "servers list"),
    ("AddServer", "servers add sc://x:1"),
    ("ChangeServer", "servers drain sc://x:1"),
    ("RemoveServer", "servers remove sc://x:1 --yes"),
    ("ListGuarantees", "servers guarantees"),
    ("ListLocks", "locks list"),
    ("ReleaseLocks", "locks release sc://x:1 --yes"),
    ("ListTokens", "tokens list"),
    ("CreateToken", "tokens create --user x"),
    ("RevokeToken", "tokens revoke x --yes"),
    ("ListUsers", "users list"),
    ("GetUser", "users show x"),
    ("DisableUser", "users disable x"),
    ("EnableUser", "users enable x"),
    ("ReassignOwned", "users reassign-owned x --to y"),
    ("ListGroups", "groups list"),
    ("ChangeGroup", "groups add g x y"),
    ("ListGrants", "privileges list"),
    (
        "ChangeGrants",
        "privileges grant SELECT sales.orders --to x",
    ),
    ("ListSettings", "settings list"),
    ("ChangeSettings", "settings set session.max-sessions 50"),
    ("ExportSetup", "export"),
    ("ApplySetup", "apply -f SETUP"),
    ("WatchEvents", "events --follow"),
    ("Backup", "backup NEW"),
    ("Restore", "restore FILE --yes"),
];

type RecordedCalls = Arc<Mutex<BTreeSet<String>>>;

/// Starts a gRPC server that rejects all calls as unimplemented and records their paths.
async fn server() -> (String, RecordedCalls) {
    let recorded = RecordedCalls::default();
    let record = |State(recorded): State<RecordedCalls>, request: Request| async move {
        recorded
            .lock()
            .unwrap()
            .insert(request.uri().path().to_owned());
        let headers = [("content-type", "application/grpc"), ("grpc-status", "12")];
        (StatusCode::OK, headers)
    };
    let router = Router::new()
        .fallback(record)
        .with_state(Arc::clone(&recorded));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, router).await });
    (endpoint, recorded)
}

fn calls_of_the_service() -> BTreeSet<String> {
    let files = FileDescriptorSet::decode(libra_proto::admin::DESCRIPTORS).unwrap();
    let services = files.file.iter().flat_map(|file| &file.service);
    let admin = services.filter(|service| service.name() == "Admin");
    let calls = admin.flat_map(|service| &service.method);
    calls.map(|call| call.name().to_owned()).collect()
}

#[test]
fn the_test_table_lists_every_admin_rpc_once() {
    let named: BTreeSet<String> = CALLS.iter().map(|(call, _)| (*call).to_owned()).collect();
    assert_eq!(named.len(), CALLS.len());
    assert_eq!(named, calls_of_the_service());
}

#[tokio::test]
async fn every_admin_command_calls_its_rpc() {
    let (endpoint, recorded) = server().await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("backup");
    std::fs::write(&file, example()).unwrap();
    let new = directory.path().join("new");
    let setup = directory.path().join("setup");
    std::fs::write(&setup, "grants: []").unwrap();
    for (call, line) in CALLS {
        let words = line.split(' ').map(|word| match word {
            "FILE" => file.display().to_string(),
            "NEW" => new.display().to_string(),
            "SETUP" => setup.display().to_string(),
            word => word.to_owned(),
        });
        let before = ["libra", "admin", "--endpoint", &endpoint].map(str::to_owned);
        let ClientCommand::Admin(arguments) =
            Cli::parse_from(before.into_iter().chain(words)).command
        else {
            panic!("it is admin");
        };
        let failed = admin(*arguments, |_, _, _, _| unreachable!())
            .await
            .unwrap_err()
            .to_string();
        assert!(
            failed.contains("does not support this call"),
            "{line}: {failed}"
        );
        let path = format!("/libra.admin.v1.Admin/{call}");
        let recorded = std::mem::take(&mut *recorded.lock().unwrap());
        assert_eq!(recorded, BTreeSet::from([path]), "{line}");
    }
    assert!(!new.exists());
}
