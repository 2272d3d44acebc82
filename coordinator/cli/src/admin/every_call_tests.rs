//! Checks that every method of the gRPC service has a command, and that no change is sent twice. The
//! methods come from the service's descriptors, and a
//! test server records the calls.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use clap::Parser as _;
use prost::Message as _;
use prost_types::FileDescriptorSet;
use tokio::net::TcpListener;
use tonic::{Code, Status};

use super::admin;
use super::backup::tests::example;
use crate::arguments::{Cli, ClientCommand};
use crate::report::Failure;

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
    ("AcceptIncompleteTable", "locks accept s3a://b/t/ --yes"),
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

const ADMIN_SERVICE: &str = "/libra.admin.v1.Admin/";

type RecordedCalls = Arc<Mutex<BTreeSet<String>>>;

/// Starts a gRPC server that rejects all calls as unimplemented and records the paths of the admin calls.
async fn server() -> (String, RecordedCalls) {
    let recorded = RecordedCalls::default();
    let record = |State(recorded): State<RecordedCalls>, request: Request| async move {
        let path = request.uri().path();
        if path.starts_with(ADMIN_SERVICE) {
            recorded.lock().unwrap().insert(path.to_owned());
        }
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

/// Runs a line of [`CALLS`], which must fail.
async fn failure_of(line: &str, endpoints: &str) -> Failure {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("backup");
    std::fs::write(&file, example()).unwrap();
    let new = directory.path().join("new");
    let setup = directory.path().join("setup");
    std::fs::write(&setup, "grants: []").unwrap();
    let words = line.split(' ').map(|word| match word {
        "FILE" => file.display().to_string(),
        "NEW" => new.display().to_string(),
        "SETUP" => setup.display().to_string(),
        word => word.to_owned(),
    });
    let before = ["libra", "admin", "--endpoint", endpoints].map(str::to_owned);
    let ClientCommand::Admin(arguments) = Cli::parse_from(before.into_iter().chain(words)).command
    else {
        panic!("it is admin");
    };
    let failure = admin(*arguments, |_, _, _, _| unreachable!()).await;
    assert!(!new.exists());
    failure.unwrap_err()
}

#[tokio::test]
async fn every_admin_command_calls_its_rpc() {
    let (endpoint, recorded) = server().await;
    for (call, line) in CALLS {
        let failed = failure_of(line, &endpoint).await.to_string();
        assert!(
            failed.contains("does not support this call"),
            "{line}: {failed}"
        );
        let recorded = std::mem::take(&mut *recorded.lock().unwrap());
        assert_eq!(
            recorded,
            BTreeSet::from([format!("{ADMIN_SERVICE}{call}")]),
            "{line}"
        );
    }
}

/// Starts a proxy that passes each admin call on, and then reports that it has lost the connection to its node.
async fn proxy_that_loses_answers() -> String {
    let answer = |request: Request| async move {
        let is_admin_call = request.uri().path().starts_with(ADMIN_SERVICE);
        let code = if is_admin_call {
            Code::Unavailable
        } else {
            Code::Unimplemented
        };
        Status::new(code, "upstream reset").into_http::<Body>()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(answer)).await });
    endpoint
}

#[tokio::test]
async fn after_a_lost_answer_only_reads_go_to_the_next_node() {
    const READS: [&str; 8] = [
        "List",
        "Get",
        "ClusterStatus",
        "Diagnose",
        "GatherFacts",
        "ExportSetup",
        "WatchEvents",
        "Backup",
    ];
    let (next_node, recorded) = server().await;
    let endpoints = format!("{},{next_node}", proxy_that_loses_answers().await);
    let dry_runs = [
        ("Get", "apply -f SETUP --dry-run"),
        ("Get", "statements cancel --all --dry-run"),
    ];
    for (call, line) in CALLS.iter().chain(&dry_runs) {
        let failure = failure_of(line, &endpoints).await;
        let was_repeated = !std::mem::take(&mut *recorded.lock().unwrap()).is_empty();
        let is_read = READS.iter().any(|prefix| call.starts_with(prefix));
        assert_eq!(was_repeated, is_read, "{line}: {failure}");
        assert_eq!(
            failure.report() == ExitCode::from(4),
            !is_read,
            "{line}: {failure}"
        );
    }
}
