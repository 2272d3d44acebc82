//! The table of permissions. [`Permissions`] explains its characters.

use libra_proto::admin::restore_request::Part;
use libra_proto::admin::*;
use libra_proto::spark::{
    CloneSessionRequest, GetStatusRequest, InterruptRequest, ReattachExecuteRequest,
    ReleaseExecuteRequest, get_status_request, interrupt_request,
};
use prost::Message;

use super::callers::{CLIENT_OPERATION, CLIENT_SESSION, World};
use super::{Permissions, Port, Request, Row, flight, thrift};
use crate::support::execute_request;

//                         nobody, guesser, expired, revoked, viewer, bob, alice, admin, node
/// Allowed without a credential.
const OPEN: Permissions = "+++++++++";
/// Allowed with any valid credential.
pub(super) const KNOWN: Permissions = "????++++?";
/// Allowed for users who may run statements.
pub(super) const RUN: Permissions = "????-+++?";
/// Reads the state of the cluster.
const OBSERVE: Permissions = "????+--+?";
const ADMINISTER: Permissions = "????---+?";
/// Reads who Alice is.
const SEE_ALICE: Permissions = "????+-++?";
/// Reads an object of Alice. Other users write her session as `alice@alice`, because they may have a session
/// `alice` too.
const SEE: Permissions = "????+0++?";
const CHANGE: Permissions = "????-0++?";
/// Reads a statement of Alice. The token that started the statement can do that for a while after it has expired.
const SEE_STATEMENT: Permissions = "??+?+0++?";
pub(super) const READ_RESULT: Permissions = "??+?-0++?";
pub(super) const CANCEL: Permissions = "??+?-0++?";
/// Accesses an operation in Alice's session on the Spark Connect port, where users see only their own sessions.
const OWN_OPERATION: Permissions = "??+?00+0?";
/// Needs a secret that is not a credential. No caller has it.
const OTHER_SECRET: Permissions = "?????????";

pub(super) fn all(world: &World) -> Vec<Row> {
    let mut rows = rest(world);
    rows.extend(console(world));
    rows.extend(livy(world));
    rows.extend(admin(&world.job));
    rows.extend(connect());
    rows.extend(flight::rows(&world.job));
    rows.extend(thrift::rows(&world.thrift_handles));
    rows
}

/// Rows for HTTP, from a request, its body and the expected results. A path parameter is written as `{name=value}`.
/// Without a value, it is the id of Alice's session, statement or batch.
fn over_http(rows: Vec<(&str, &str, Permissions)>, world: &World) -> Vec<Row> {
    let row = |(line, body, permissions): (&str, &str, Permissions)| {
        let (route, query) = line.split_at(line.find('?').unwrap_or(line.len()));
        let (names, values): (Vec<_>, Vec<_>) = route
            .split('/')
            .map(|segment| match segment.split_once('=') {
                Some((name, value)) => (
                    format!("{name}}}"),
                    value.strip_suffix('}').unwrap_or(value),
                ),
                None => (segment.to_owned(), segment),
            })
            .unzip();
        let request = values
            .join("/")
            .replace("{jobId}", &world.job)
            .replace("{sessionId}", "alice@alice")
            .replace("{batchId}", "batch-1")
            .replace("{session}", &world.livy_session.to_string())
            .replace("{statement}", &world.livy_statement.to_string());
        Row {
            operation: names.join("/"),
            permissions,
            request: Request::Rest(request + query, body.to_owned()),
        }
    };
    rows.into_iter().map(row).collect()
}

#[rustfmt::skip]
fn rest(world: &World) -> Vec<Row> {
    let submit = r#"{"code": "SELECT 1"}"#;
    let pool = r#"{"weight": 1, "minShare": 0, "schedulingMode": "FAIR"}"#;
    let grant = r#"{"privilege": "SELECT", "object": "a.b", "to": "user:x"}"#;
    let settings = r#"{"session.max-sessions": 99}"#;
    over_http(vec![
        ("GET /actuator", "", OPEN),
        ("GET /actuator/health", "", OPEN),
        ("GET /actuator/health/liveness", "", OPEN),
        ("GET /actuator/health/readiness", "", OPEN),
        ("GET /actuator/metrics", "", OBSERVE),
        ("GET /actuator/metrics/{name=libra.sessions.active}", "", OBSERVE),
        ("GET /actuator/prometheus", "", OBSERVE),
        ("GET /api-docs", "", OPEN),
        ("GET /swagger-ui", "", OPEN),
        ("GET /swagger-ui/", "", OPEN),
        ("GET /swagger-ui/{file=swagger-ui.css}", "", OPEN),
        ("POST /spark/servers/{id=none}", r#"{"driver": "a", "phase": "starting"}"#, OPEN),
        ("POST /spark/batches/{id=batch-1}", r#"{"driver": "a", "phase": "starting"}"#, OPEN),
        ("POST /spark/batches/{id=batch-1}/locks", r#"{"process": "a", "sequence": 1, "locks": [], "writes": [], "knownVersion": 0}"#, "000000000"),
        ("POST /spark/servers/{id=none}/tokens", r#"{"driver": "a"}"#, "000000000"),
        ("POST /spark/batches/{id=batch-1}/tokens", r#"{"driver": "a"}"#, "000000000"),
        ("PUT /spark/batches/{id=batch-1}/log?offset=0", "", "000000000"),
        ("GET /spark/batches/{id=batch-1}/files/{name=a.py}", "", "000000000"),
        // Only nodes that launch Spark servers have this file.
        ("GET /spark/libra-spark.jar", "", "000000000"),
        ("GET /spark/groups/{name=bi}/libra-spark.jar", "", "000000000"),

        // Refusals of a tool are answers: `coordinator/tests/rest/mcp.rs` has them.
        ("POST /mcp", r#"{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}"#, KNOWN),
        ("GET /mcp", "", "??+?++++?"),
        // Only nodes with an issuer have this document.
        ("GET /.well-known/oauth-protected-resource/mcp", "", "000000000"),
        // Only nodes with `libra.issuer` have these. `coordinator/tests/rest/catalog_tokens.rs` has their rules.
        ("GET /.well-known/openid-configuration", "", "000000000"),
        ("GET /oauth/jwks", "", "000000000"),
        ("POST /oauth/token", "", "000000000"),

        ("GET /api/v1/me", "", KNOWN),
        // It needs a Kerberos ticket.
        ("POST /api/v1/me/token", "", "????----?"),
        ("GET /api/v1/cluster", "", KNOWN),
        ("GET /api/v1/pools", "", KNOWN),
        ("PUT /api/v1/pools/{name=p}", pool, ADMINISTER),
        ("PATCH /api/v1/pools/{name=p}", r#"{"weight": 2}"#, ADMINISTER),
        ("DELETE /api/v1/pools/{name=p}", "", ADMINISTER),
        ("GET /api/v1/server-groups", "", OBSERVE),
        ("GET /api/v1/server-groups/{name=default}", "", OBSERVE),
        ("PUT /api/v1/server-groups/{name=bi}", "{}", ADMINISTER),
        ("POST /api/v1/server-groups/{name=default}/replace", "", ADMINISTER),
        ("DELETE /api/v1/server-groups/{name=default}", "", ADMINISTER),
        ("GET /api/v1/users", "", OBSERVE),
        ("GET /api/v1/users/{user=alice}", "", SEE_ALICE),
        ("POST /api/v1/users/{user=x}/disable?force=true", "", ADMINISTER),
        ("POST /api/v1/users/{user=x}/enable", "", ADMINISTER),
        ("POST /api/v1/users/{user=x}/reassign-owned", r#"{"to": "bob"}"#, ADMINISTER),
        ("PUT /api/v1/groups/{group=g}/members/{user=alice}", "", ADMINISTER),
        ("GET /api/v1/groups", "", OBSERVE),
        ("GET /api/v1/groups/{group=g}", "", OBSERVE),
        ("DELETE /api/v1/groups/{group=g}/members/{user=alice}", "", ADMINISTER),
        ("GET /api/v1/privileges", "", KNOWN),
        ("GET /api/v1/privileges/reasons?user=x", "", OBSERVE),
        ("GET /api/v1/policies", "", KNOWN),
        ("GET /api/v1/policies?user=x", "", OBSERVE),
        ("POST /api/v1/privileges", grant, ADMINISTER),
        ("DELETE /api/v1/privileges", grant, ADMINISTER),
        ("GET /api/v1/settings", "", OBSERVE),
        ("PATCH /api/v1/settings", settings, ADMINISTER),
        ("GET /api/v1/usage", "", KNOWN),

        ("GET /api/v1/batches", "", KNOWN),
        ("POST /api/v1/batches", r#"{"file": "/a.py"}"#, RUN),
        ("GET /api/v1/batches/{batchId}", "", SEE_STATEMENT),
        ("GET /api/v1/batches/{batchId}/log", "", READ_RESULT),
        ("POST /api/v1/batches/{batchId}/cancel", "", CANCEL),
        ("PUT /api/v1/files/{name=a.py}", "x", RUN),
        ("DELETE /api/v1/files/{name=b.py}", "", RUN),

        ("GET /api/v1/sessions", "", KNOWN),
        ("POST /api/v1/sessions", r#"{"sessionId": "of-{caller}"}"#, RUN),
        ("GET /api/v1/sessions/{sessionId}", "", SEE),
        ("GET /api/v1/sessions/{sessionId}/server", "", SEE),
        ("GET /api/v1/sessions/{sessionId}/statements", "", SEE),
        ("POST /api/v1/sessions/{sessionId=own-{caller}}/statements", submit, RUN),
        ("GET /api/v1/statements", "", KNOWN),
        ("GET /api/v1/statements/{jobId}", "", SEE_STATEMENT),
        ("GET /api/v1/statements/{jobId}/result", "", READ_RESULT),
        ("GET /api/v1/statements/{jobId}/events", "", SEE_STATEMENT),
        ("GET /api/v1/statements/{jobId}/profile", "", SEE_STATEMENT),
        ("GET /api/v1/statements/{jobId}/log", "", READ_RESULT),
        ("POST /api/v1/statements/{jobId}/cancel", "", CANCEL),
        ("GET /api/v1/sessions/{sessionId}/statements/{jobId}", "", SEE_STATEMENT),
        ("GET /api/v1/sessions/{sessionId}/statements/{jobId}/result", "", READ_RESULT),
        ("GET /api/v1/sessions/{sessionId}/statements/{jobId}/events", "", SEE_STATEMENT),
        ("GET /api/v1/sessions/{sessionId}/statements/{jobId}/profile", "", SEE_STATEMENT),
        ("GET /api/v1/sessions/{sessionId}/statements/{jobId}/log", "", READ_RESULT),
        ("POST /api/v1/sessions/{sessionId}/statements/{jobId}/cancel", "", CANCEL),
        ("DELETE /api/v1/sessions/{sessionId=of-alice@alice}", "", CHANGE),
    ], world)
}

#[rustfmt::skip]
fn console(world: &World) -> Vec<Row> {
    over_http(vec![
        ("GET /", "", KNOWN),
        ("GET /statements", "", KNOWN),
        ("GET /statements/{jobId}", "", SEE_STATEMENT),
        ("GET /statements/{jobId}/profile", "", SEE_STATEMENT),
        ("GET /statements/{jobId}/log", "", READ_RESULT),
        ("POST /statements/{jobId}/cancel", "", CANCEL),
        ("GET /statements/{jobId}/result.csv", "", READ_RESULT),
        ("GET /statements/{jobId}/result.arrow", "", READ_RESULT),
        ("GET /statements/{jobId}/result.xlsx", "", READ_RESULT),
        ("GET /statements/{jobId}/result.json", "", READ_RESULT),
        ("GET /sessions", "", KNOWN),
        ("GET /sessions/{sessionId}", "", SEE),
        ("POST /sessions/{sessionId=of-alice@alice}/close", "", CHANGE),
        ("GET /batches", "", KNOWN),
        ("GET /batches/{batchId}", "", SEE_STATEMENT),
        ("POST /batches/{batchId}/cancel", "", CANCEL),
        ("GET /sql", "", KNOWN),
        ("POST /sql/split", "SELECT 1", KNOWN),
        ("POST /sql/redact", r#"{"code": "SELECT 1"}"#, KNOWN),
        ("GET /sql/names?session=alice", "", RUN),
        ("GET /pools", "", KNOWN),
        ("POST /pools/{name=p}", "weight=1&minShare=0&schedulingMode=FAIR&maxRunning=", ADMINISTER),
        ("POST /pools", "name=q-{caller}&weight=1&minShare=0&schedulingMode=FAIR&maxRunning=", ADMINISTER),
        ("POST /pools/{name=q-admin}/remove", "", ADMINISTER),
        ("GET /usage", "", KNOWN),
        ("GET /usage.csv", "", KNOWN),
        ("GET /servers", "", OBSERVE),
        ("POST /locks/release", "owner=sc://nowhere:1", ADMINISTER),
        ("GET /settings", "", OBSERVE),
        ("POST /settings", "session.max-sessions=98", ADMINISTER),
        ("GET /privileges", "", KNOWN),
        ("POST /privileges", "privilege=SELECT&object=a.b&to=everyone", ADMINISTER),
        ("POST /privileges/revoke", "privilege=SELECT&object=a.b&to=everyone", ADMINISTER),
        ("GET /privileges/reasons?user=x", "", OBSERVE),
        ("GET /table?name=a.b", "", KNOWN),
        ("GET /users", "", OBSERVE),
        ("GET /users/{user=alice}", "", SEE_ALICE),
        ("POST /users/{user=alice}", "change=join&group=g", ADMINISTER),
        ("GET /groups", "", OBSERVE),
        ("POST /groups", "group=g&users=alice&leaves=true", ADMINISTER),
        ("GET /tokens", "", ADMINISTER),
        ("POST /tokens", "user=dora&groups=&role=&days=1", ADMINISTER),
        ("POST /tokens/{id=0123456789ab}/revoke", "", "????---0?"),
        ("GET /console/live", "", KNOWN),
        ("GET /console/ready", "", OPEN),
        ("GET /console/{file=script-0.js}", "", OPEN),
        ("GET /login", "", OPEN),
        ("POST /login", "", OPEN),
        ("POST /login/kerberos", "", OTHER_SECRET),
        ("POST /login/provider", "", OPEN),
        ("GET /login/back", "", OTHER_SECRET),
        ("POST /logout", "", OPEN),
    ], world)
}

/// Livy's API. Its sessions and statements are Alice's, too.
#[rustfmt::skip]
fn livy(world: &World) -> Vec<Row> {
    over_http(vec![
        ("GET livy:/version", "", KNOWN),
        ("GET livy:/batches", "", KNOWN),
        ("GET livy:/sessions", "", KNOWN),
        ("GET livy:/sessions/{session}/log", "", SEE),
        ("GET livy:/sessions/{session}/statements", "", CHANGE),
        ("POST livy:/batches", r#"{"file": "local:/job.py"}"#, RUN),
        ("GET livy:/batches/{batch=99}", "", "????0000?"),
        ("GET livy:/batches/{batch=99}/state", "", "????0000?"),
        ("GET livy:/batches/{batch=99}/log", "", "????0000?"),
        ("DELETE livy:/batches/{batch=99}", "", "????0000?"),
        ("POST livy:/sessions", r#"{"kind": "sql"}"#, RUN),
        ("GET livy:/sessions/{session}", "", SEE),
        ("GET livy:/sessions/{session}/state", "", SEE),
        ("POST livy:/sessions/{session}/statements", r#"{"code": "SELECT 1"}"#, CHANGE),
        ("GET livy:/sessions/{session}/statements/{statement}", "", READ_RESULT),
        ("POST livy:/sessions/{session}/statements/{statement}/cancel", "", CANCEL),
        // After Alice, there is nothing left for the administrator.
        ("DELETE livy:/sessions/{session}", "", "????-0+0?"),
    ], world)
}

/// The operators' API. Where an administrator would change something, the request names an object that does not exist.
#[rustfmt::skip]
fn admin(job: &str) -> Vec<Row> {
    let session_id = || "alice@alice".to_owned();
    let none = || "none".to_owned();
    let row = |(name, permissions, message): (&str, Permissions, Vec<u8>)| Row {
        operation: format!("Admin/{name}"),
        permissions,
        request: Request::Grpc(Port::Admin, format!("/libra.admin.v1.Admin/{name}"), message),
    };
    let restore = RestoreRequest { part: Some(Part::Data(vec![1].into())) };
    let filter = StatementFilter { job_ids: vec![job.to_owned()], ..StatementFilter::default() };
    let empty = Vec::new;
    vec![
        ("ClusterStatus", KNOWN, empty()),
        ("Diagnose", OBSERVE, empty()),
        ("GatherFacts", OBSERVE, empty()),
        ("AddNode", ADMINISTER, empty()),
        ("PromoteNode", ADMINISTER, empty()),
        ("RemoveNode", ADMINISTER, empty()),
        ("TransferLeadership", ADMINISTER, TransferLeadershipRequest { to_node: 1 }.encode_to_vec()),
        ("DrainNode", "????---0?", DrainNodeRequest { node_id: 9 }.encode_to_vec()),
        ("UndrainNode", "????---0?", UndrainNodeRequest { node_id: 9 }.encode_to_vec()),
        ("TriggerSnapshot", ADMINISTER, empty()),
        ("ListSessions", KNOWN, empty()),
        ("GetSession", SEE, GetSessionRequest { session_id: session_id() }.encode_to_vec()),
        ("MoveSession", ADMINISTER, empty()),
        ("RebalanceSessions", ADMINISTER, empty()),
        ("CloseSession", CHANGE, CloseSessionRequest { session_id: "of-alice@alice".to_owned() }.encode_to_vec()),
        ("ListStatements", KNOWN, empty()),
        ("GetStatement", SEE_STATEMENT, GetStatementRequest { job_id: job.to_owned() }.encode_to_vec()),
        ("CancelStatements", CANCEL,
            CancelStatementsRequest { filter: Some(filter), ..CancelStatementsRequest::default() }.encode_to_vec()),
        ("ListPools", KNOWN, empty()),
        ("SetPool", ADMINISTER, empty()),
        ("RemovePool", "????---0?", RemovePoolRequest { name: none() }.encode_to_vec()),
        ("PausePool", "????---0?", PausePoolRequest { name: none() }.encode_to_vec()),
        ("ResumePool", "????---0?", ResumePoolRequest { name: none() }.encode_to_vec()),
        ("ListServerGroups", OBSERVE, empty()),
        ("GetServerGroup", OBSERVE, GetServerGroupRequest { name: "default".to_owned() }.encode_to_vec()),
        ("SetServerGroup", ADMINISTER, empty()),
        ("ReplaceServers", "????---0?", ReplaceServersRequest { name: none(), force: false }.encode_to_vec()),
        ("RemoveServerGroup", "????---0?", RemoveServerGroupRequest { name: none() }.encode_to_vec()),
        ("ListServers", OBSERVE, empty()),
        ("AddServer", ADMINISTER, empty()),
        ("ChangeServer", "????---0?", empty()),
        ("RemoveServer", "????---0?", empty()),
        ("ListGuarantees", OBSERVE, empty()),
        ("ListLocks", OBSERVE, empty()),
        ("ReleaseLocks", ADMINISTER, empty()),
        ("AcceptIncompleteTable", ADMINISTER, empty()),
        ("ListTokens", ADMINISTER, empty()),
        ("CreateToken", ADMINISTER, empty()),
        ("RevokeToken", "????---0?", RevokeTokenRequest { id: none() }.encode_to_vec()),
        ("ListUsers", OBSERVE, empty()),
        ("GetUser", SEE_ALICE, GetUserRequest { name: "alice".to_owned() }.encode_to_vec()),
        ("DisableUser", ADMINISTER, empty()),
        ("EnableUser", "????---0?", empty()),
        ("ReassignOwned", ADMINISTER, empty()),
        ("ListGroups", OBSERVE, empty()),
        ("ChangeGroup", ADMINISTER, empty()),
        ("ListGrants", OBSERVE, empty()),
        ("ChangeGrants", ADMINISTER, empty()),
        ("ListSettings", OBSERVE, empty()),
        ("ChangeSettings", ADMINISTER, empty()),
        ("ExportSetup", OBSERVE, empty()),
        ("ApplySetup", ADMINISTER, empty()),
        ("WatchEvents", OBSERVE, WatchEventsRequest {
            begin: Some(watch_events_request::Begin::Oldest(true)), ..WatchEventsRequest::default()
        }.encode_to_vec()),
        ("Backup", ADMINISTER, empty()),
        ("Restore", ADMINISTER, restore.encode_to_vec()),
    ].into_iter().map(row).collect()
}

/// Spark Connect. With the session id `new`, each user creates a session.
#[rustfmt::skip]
fn connect() -> Vec<Row> {
    let row = |(name, permissions, message): (&str, Permissions, Vec<u8>)| Row {
        operation: format!("SparkConnectService/{name}"),
        permissions,
        request: Request::Grpc(Port::Connect, format!("/spark.connect.SparkConnectService/{name}"), message),
    };
    let (session_id, operation_id) = (CLIENT_SESSION.to_owned(), CLIENT_OPERATION.to_owned());
    // The session id is the first field of every request, so this message fits all methods.
    let in_session = |session_id: &str| InterruptRequest {
        session_id: session_id.to_owned(), ..InterruptRequest::default()
    }.encode_to_vec();
    let new = "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c13";
    let status = get_status_request::OperationStatusRequest { operation_ids: vec![operation_id.clone()] };
    vec![
        ("GetStatus", OWN_OPERATION, GetStatusRequest {
            session_id: session_id.clone(), operation_status: Some(status), ..GetStatusRequest::default()
        }.encode_to_vec()),
        ("FetchErrorDetails", OWN_OPERATION, in_session(CLIENT_SESSION)),
        ("Interrupt", OWN_OPERATION, InterruptRequest {
            session_id: session_id.clone(),
            interrupt_type: interrupt_request::InterruptType::OperationId.into(),
            interrupt: Some(interrupt_request::Interrupt::OperationId(operation_id.clone())),
            ..InterruptRequest::default()
        }.encode_to_vec()),
        ("ReattachExecute", OWN_OPERATION, ReattachExecuteRequest {
            session_id: session_id.clone(), operation_id: operation_id.clone(), ..ReattachExecuteRequest::default()
        }.encode_to_vec()),
        ("ReleaseExecute", OWN_OPERATION, ReleaseExecuteRequest {
            session_id, operation_id, ..ReleaseExecuteRequest::default()
        }.encode_to_vec()),
        ("ExecutePlan", RUN, execute_request(new, "").encode_to_vec()),
        ("AnalyzePlan", RUN, in_session(new)),
        ("Config", RUN, in_session(new)),
        ("AddArtifacts", RUN, in_session(new)),
        ("ArtifactStatus", RUN, in_session(new)),
        ("CloneSession", RUN, CloneSessionRequest {
            session_id: new.to_owned(), new_session_id: Some("no UUID".to_owned()), ..CloneSessionRequest::default()
        }.encode_to_vec()),
        // The response does not show whether the session existed.
        ("ReleaseSession", KNOWN, in_session(new)),
    ].into_iter().map(row).collect()
}
