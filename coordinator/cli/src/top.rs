//! `libra top`: shows the current pools, each user's cores, the sessions, and running and queued statements.
//!
//! On a terminal the output is refreshed every second until `q` or Ctrl-C. Elsewhere it is printed once.
//!
//! **Invariant:** the command only reads, with `stale=true`. So it needs no consensus, and works without a leader.

use std::cmp::Reverse;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

use chrono::{DateTime, Utc};
use libra_api::{
    Cluster, Pool, PoolList, Session, SessionList, Statement, StatementList, Timestamp,
    running_summary,
};
use libra_proto::admin::NodeState;
use libra_proto::admin::WaitReason;
use serde::Serialize;

use super::arguments::TopArguments;
use super::output::{
    Cell, Fields, OutputFormat, Page, Printable, Sink, age, json_name, or_empty, state, watch,
};
use super::report::Failure;
use super::rest::{Reader, ShowError};

/// Timeout of each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of sessions shown, and of statements shown for each state. More would not fit on a screen.
const MAX_ROWS: usize = 200;

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
struct Overview {
    cluster: Cluster,
    pools: Vec<Pool>,
    sessions: Vec<Session>,
    running: Vec<Statement>,
    queued: Vec<Statement>,
}

/// Runs `libra top`.
pub(super) async fn top(arguments: TopArguments) -> Result<(), Failure> {
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let reader = Reader::new(&coordinators, &credential, REQUEST_TIMEOUT)?;
    let every = io::stdout().is_terminal().then_some(arguments.every);
    let sink = Sink::new(OutputFormat::Table);
    let overview = async || read(&reader).await;
    Ok(watch(&sink, every, &format!("libra top {coordinators}"), overview).await?)
}

async fn read(reader: &Reader) -> Result<Overview, ShowError> {
    let sessions = format!("sessions?stale=true&limit={MAX_ROWS}");
    let [running, queued] = ["running", "queued"]
        .map(|state| format!("statements?stale=true&state={state}&limit={MAX_ROWS}"));
    let (cluster, pools, sessions, running, queued) = tokio::try_join!(
        reader.get("cluster"),
        reader.get::<PoolList>("pools?stale=true"),
        reader.get::<SessionList>(&sessions),
        reader.get::<StatementList>(&running),
        reader.get::<StatementList>(&queued),
    )?;
    Ok(Overview {
        cluster,
        pools: pools.pools,
        sessions: sessions.sessions,
        running: running.statements,
        queued: queued.statements,
    })
}

impl Printable for Overview {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let nodes = &self.cluster.nodes;
        let up = nodes.iter().filter(|node| node.state == NodeState::Up);
        let leader = match self.cluster.leader {
            None => "no leader".to_owned(),
            Some(node) => format!("leader {node}"),
        };
        let head = format!(
            "{}   {} running, {} queued   {} of {} nodes up, {leader}",
            self.cluster.cluster_name,
            self.pools.iter().map(|pool| pool.running).sum::<u64>(),
            self.pools.iter().map(|pool| pool.queued).sum::<u64>(),
            up.count(),
            nodes.len()
        );
        // The busiest sessions first.
        let mut sessions: Vec<&Session> = self.sessions.iter().collect();
        sessions.sort_by_key(|it| Reverse((it.statements.running, it.statements.queued)));
        // Sorts the queued statements by pool, then in the order in which they will start.
        let mut queued: Vec<&Statement> = self.queued.iter().collect();
        queued.sort_by_key(|it| (&it.pool, it.waiting_for.as_ref().map(|it| it.ahead)));
        let page = Page::default()
            .line(head)
            .grid("no pools", self.pools.iter().map(|it| pool(it, now)));
        let users: Vec<Fields> = self.pools.iter().flat_map(user_cores).collect();
        let page = if users.is_empty() {
            page
        } else {
            page.grid("", users.into_iter())
        };
        let page = page.grid("no sessions", sessions.into_iter().map(session));
        let now_ms = now.timestamp_millis().try_into().unwrap_or(0);
        let page = match running_summary(&self.pools, now_ms) {
            // Users see only their own statements. The summary tells them that they are waiting for statements of
            // other users.
            Some(summary) if self.running.is_empty() => page.line(summary),
            _ => {
                let running = self.running.iter().map(|it| running_statement(it, now));
                page.grid("no running statements", running)
            }
        };
        if queued.is_empty() {
            return page;
        }
        page.grid("", queued.into_iter().map(|it| queued_statement(it, now)))
    }
}

fn pool(pool: &Pool, now: DateTime<Utc>) -> Fields {
    vec![
        ("POOL", Cell::text(&pool.name)),
        ("STATE", state(&pool.state)),
        ("RUNNING", Cell::number(pool.running)),
        ("QUEUED", Cell::number(pool.queued)),
        (
            "LONGEST",
            Cell::number(since(pool.running_since, now)).optional(),
        ),
        ("WEIGHT", Cell::number(pool.settings.weight)),
        ("MINSHARE", Cell::number(pool.settings.min_share)),
        (
            "MAX",
            Cell::number(or_empty(
                Some(pool.settings.max_running).filter(|it| *it != 0),
            )),
        ),
        (
            "ORDER",
            Cell::text(json_name(pool.settings.scheduling_mode())),
        ),
    ]
}

fn user_cores(pool: &Pool) -> impl Iterator<Item = Fields> {
    pool.user_cores.iter().take(MAX_ROWS).map(|user| {
        vec![
            ("USER", Cell::text(&user.user)),
            ("POOL", Cell::text(&pool.name)),
            ("RUNNING", Cell::number(user.statements)),
            ("CORES", Cell::number(user.cores)),
        ]
    })
}

fn session(session: &Session) -> Fields {
    let statements = session.statements;
    vec![
        ("SESSION", Cell::text(&session.session_id)),
        ("STATE", state(session.state)),
        ("RUNNING", Cell::number(statements.running)),
        ("QUEUED", Cell::number(statements.queued)),
        ("TOTAL", Cell::number(statements.total).optional()),
        ("NODE", Cell::number(session.owner.node_id)),
        ("USER", Cell::text(&session.user).optional()),
        ("SERVER", Cell::text(&session.server).optional()),
    ]
}

fn running_statement(statement: &Statement, now: DateTime<Utc>) -> Fields {
    let tasks = if statement.cancel_requested_at.is_some() {
        "cancelling".to_owned()
    } else if statement.reconnecting == Some(true) {
        "reconnecting".to_owned()
    } else if let Some(waiting_for) = &statement.waiting_for {
        let first = waiting_for.job_ids.first();
        match (waiting_for.reason, first) {
            (WaitReason::Core, Some(job)) => format!("waits for a core of {job}"),
            (WaitReason::SharedWork, None) => "waits for shared work".to_owned(),
            (_, Some(job)) => format!("waits for {job}"),
            (reason, None) => format!("waits for a {}", json_name(reason)),
        }
    } else {
        let progress = statement.progress;
        or_empty(progress.map(|it| format!("{}/{}", it.completed_tasks, it.total_tasks)))
    };
    let mut fields = vec![
        ("RUNNING", Cell::key(&statement.job_id)),
        ("TIME", Cell::number(since(statement.started_at, now))),
        ("TASKS", Cell::key(tasks)),
    ];
    fields.extend(owner_fields(statement));
    fields
}

fn queued_statement(statement: &Statement, now: DateTime<Utc>) -> Fields {
    let waiting_for = statement.waiting_for.as_ref();
    let since = since(Some(statement.submitted_at), now);
    let mut fields = vec![
        ("QUEUED", Cell::key(&statement.job_id)),
        ("TIME", Cell::number(since)),
        (
            "WAITS FOR",
            Cell::text(or_empty(waiting_for.map(|it| json_name(it.reason)))),
        ),
        (
            "AHEAD",
            Cell::number(or_empty(waiting_for.map(|it| it.ahead))),
        ),
    ];
    fields.extend(owner_fields(statement));
    fields
}

fn owner_fields(statement: &Statement) -> Fields {
    vec![
        ("POOL", Cell::text(&statement.pool)),
        ("SESSION", Cell::text(&statement.session_id)),
        ("USER", Cell::text(&statement.user).optional()),
        ("CODE", Cell::text(&statement.code)),
    ]
}

fn since(time: Option<Timestamp>, now: DateTime<Utc>) -> String {
    age(time.map_or(0, Timestamp::millis), now)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::output::{TextStyle, render};

    fn statement(id: &str, pool: &str, user: &str, code: &str, more: Value) -> Value {
        let mut statement = json!({
            "jobId": id, "sessionId": "default", "kind": "sql", "source": "rest", "pool": pool, "user": user,
            "state": "queued", "code": code, "ownerNodeId": 1, "operationId": "o",
            "submittedAt": "2026-01-01T00:00:00.000Z",
        });
        for (name, value) in more.as_object().unwrap() {
            statement[name] = value.clone();
        }
        statement
    }

    fn overview() -> Overview {
        let node = |id, state| {
            json!({"nodeId": id, "state": state, "http": "", "grpc": "", "role": "follower",
                "sessions": 0, "lastSeen": "2026-01-01T00:00:00.000Z"})
        };
        let waiting = |ahead, since| json!({"waitingFor": {"reason": "pool-paused", "ahead": ahead}, "submittedAt": since});
        let overview = json!({
            "cluster": {"clusterName": "libra", "leader": 2, "term": 3,
                "nodes": [node(1, "up"), node(2, "up"), node(3, "down")]},
            "pools": [
                {"name": "default", "weight": 1, "minShare": 2, "schedulingMode": "FAIR",
                 "state": "active", "queued": 0, "running": 1, "runningSince": "2026-01-01T00:00:00.000Z"},
                {"name": "high-priority", "weight": 3, "minShare": 4, "maxRunning": 8,
                 "schedulingMode": "FIFO", "state": "paused", "queued": 12, "running": 5,
                 "userCores": [{"user": "ann", "statements": 4, "cores": 3}, {"user": "bob", "statements": 1, "cores": 2}]},
            ],
            "sessions": [{"sessionId": "default", "state": "busy", "mode": "SHARED", "user": "ann",
                "server": "sc://h:15002", "owner": {"nodeId": 1, "http": "h:8080"}, "epoch": 1,
                "sparkSessionId": "s", "conf": {}, "createdAt": "2026-01-01T00:00:00.000Z",
                "lastActivity": "2026-01-01T00:00:00.000Z", "activeStatements": [], "resets": [],
                "statements": {"queued": 12, "running": 6, "total": 99}}],
            "running": [statement("job-7", "default", "ann", "SELECT\n\t1\u{1b}[2J",
                json!({"startedAt": "2026-01-01T00:00:00.000Z",
                    "progress": {"completedTasks": 3, "totalTasks": 8}}))],
            "queued": [
                statement("job-9", "high-priority", "ann", "SELECT 3",
                    waiting(1, "2026-01-01T00:01:00.000Z")),
                statement("job-8", "high-priority", "bob", "SELECT 2",
                    waiting(0, "2026-01-01T00:00:30.000Z")),
            ],
        });
        serde_json::from_value(overview).unwrap()
    }

    fn drawn(overview: &Overview, columns: Option<u16>, rows: Option<usize>) -> String {
        let style = TextStyle {
            columns,
            rows,
            colours: false,
        };
        let now = "2026-01-01T00:01:30Z".parse().unwrap();
        render(overview, OutputFormat::Table, style, false, now).unwrap()
    }

    #[test]
    fn the_overview_shows_the_current_workload() {
        let expected = "\
libra   6 running, 12 queued   2 of 3 nodes up, leader 2

POOL           STATE   RUNNING  QUEUED  LONGEST  WEIGHT  MINSHARE  MAX  ORDER
default        active        1       0   1m 30s       1         2    -  FAIR
high-priority  paused        5      12        -       3         4    8  FIFO

USER  POOL           RUNNING  CORES
ann   high-priority        4      3
bob   high-priority        1      2

SESSION  STATE  RUNNING  QUEUED  TOTAL  NODE  USER  SERVER
default  busy         6      12     99     1  ann   sc://h:15002

RUNNING    TIME  TASKS  POOL     SESSION  USER  CODE
job-7    1m 30s  3/8    default  default  ann   SELECT 1 [2J

QUEUED   TIME  WAITS FOR    AHEAD  POOL           SESSION  USER  CODE
job-8   1m 0s  pool-paused      0  high-priority  default  bob   SELECT 2
job-9     30s  pool-paused      1  high-priority  default  ann   SELECT 3";
        assert_eq!(drawn(&overview(), None, None), expected);
    }

    #[test]
    fn hidden_running_statements_are_summarized_by_pool() {
        let mut overview = overview();
        overview.running.clear();
        let text = drawn(&overview, None, None);
        let summary = "6 run: 5 of pool high-priority, 1 of default; the longest for 1 min";
        assert!(text.contains(&format!("\n\n{summary}\n\n")), "{text}");
    }

    #[test]
    fn a_long_session_list_is_truncated_to_keep_statements_visible() {
        let mut overview = overview();
        overview.queued.clear();
        let busy = overview.sessions[0].clone();
        let mut idle = busy.clone();
        "idle".clone_into(&mut idle.session_id);
        idle.statements.running = 0;
        overview.sessions = vec![busy; 100];
        overview.sessions.insert(0, idle);
        let text = drawn(&overview, Some(80), Some(24));
        assert_eq!(text.lines().count(), 24);
        assert!(text.lines().last().unwrap().starts_with("job-7"), "{text}");
        assert!(!text.contains("idle"), "it is last: {text}");
        assert!(text.contains("more lines"), "{text}");
    }
}
