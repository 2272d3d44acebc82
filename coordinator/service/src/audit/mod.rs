//! The audit log: one line of JSON for each statement, each change of the cluster, and each refused request.
//!
//! Every node writes all statements and all changes of the cluster, with their positions in the Raft log. So each
//! node's file has all of them. Refusals, logins and logouts are written only by the node that received the request.
//!
//! The file is opened again for each line, so it can be moved away at any time.
//!
//! **Invariant:** the audit log contains no tokens and no results.

pub(crate) mod refusals;

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::now_ms;
use libra_proto::events::Event;
use libra_proto::events::event::Kind;
use libra_proto::json::rfc3339;
use libra_proto::registry::BatchRecord;
use libra_proto::secrets;
use libra_proto::text::truncated;
use libra_proto::types::{BatchId, JobId, UserName};
use rustix::fs::{Access, access};
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use crate::audit::refusals::Sender;
use crate::{
    BackgroundService, Caller, ComponentHealth, Core, ErrorCode, Identity, ServiceError,
    StatementSnapshot,
};

/// The audit log shows at most this many characters of a refused request.
const MAX_REQUEST_CHARS: usize = 200;
/// How often the audit log reports the number of refused requests that got no line of their own.
const REFUSAL_PERIOD: Duration = Duration::from_secs(60);
/// The error class of a statement whose user lacks a privilege. The message names the user, the privilege and the object.
const PERMISSION_DENIED: &str = "LIBRA_PERMISSION_DENIED";

impl Core {
    /// Writes a request to the audit log if it was refused because its credential is not valid or does not allow the
    /// request.
    pub fn audit_refusal(
        self: &Arc<Self>,
        identity: Option<&Identity>,
        client: Option<SocketAddr>,
        request: &str,
        error: &ServiceError,
    ) {
        let user = identity.map(|it| it.user.as_str());
        let proxy = identity.and_then(|it| it.proxy.as_ref());
        let proxy = proxy.map_or("", |it| it.user.as_str());
        self.audit_refusal_of(user, proxy, client, request, error);
    }

    /// As [`Self::audit_refusal`], for a user who is known by name only.
    pub(crate) fn audit_refusal_of(
        self: &Arc<Self>,
        user: Option<&str>,
        proxy: &str,
        client: Option<SocketAddr>,
        request: &str,
        error: &ServiceError,
    ) {
        let is_refusal = matches!(
            error.code,
            ErrorCode::Unauthenticated | ErrorCode::Forbidden | ErrorCode::UserDisabled
        );
        if !(is_refusal || error.is_hidden) || self.options.config.audit.file.is_none() {
            return;
        }
        let user = user.or(error.disabled_user());
        let decision = self.refusals.lock().record(Sender::new(user, client));
        if decision.starts_period {
            let core = self.clone();
            tokio::spawn(async move {
                sleep(REFUSAL_PERIOD).await;
                core.write_counts();
            });
        }
        if !decision.is_written {
            return;
        }
        let client = client.map(|client| client.to_string());
        let more = [
            ("request", json!(truncated(request, MAX_REQUEST_CHARS))),
            ("outcome", json!(error.code.kind().name)),
        ];
        let (user, client) = (user.unwrap_or_default(), client.unwrap_or_default());
        self.write_now(line("refusal", user, proxy, &client, more));
    }

    /// Writes one line for each sender, with the number of refused requests that were not logged one by one.
    fn write_counts(&self) {
        let rest = self.refusals.lock().end();
        for (sender, count) in rest {
            let (user, client) = match sender {
                Sender::User(user) => (user, String::new()),
                Sender::Address(address) => (String::new(), address.to_string()),
                Sender::Others => (String::new(), "others".to_owned()),
            };
            let more = [
                ("count", json!(count)),
                ("seconds", json!(REFUSAL_PERIOD.as_secs())),
            ];
            self.write_now(line("refusals", &user, "", &client, more));
        }
    }

    /// Adds a line to the audit log for an action that does not change the registry. `what` is the name of the action,
    /// `more` has further fields of the line.
    pub(crate) fn audit_action<const N: usize>(
        &self,
        caller: &Caller,
        what: &str,
        more: [(&str, Value); N],
    ) {
        let proxy = caller.proxy().map_or("", UserName::as_str);
        let user = caller.user().as_str();
        self.write_now(line(what, user, proxy, &caller.client, more));
    }

    /// Writes a line to the audit log if the caller reads the result of a statement that somebody else has sent.
    pub(crate) fn audit_result_read(&self, caller: &Caller, statement: &StatementSnapshot) {
        let record = &statement.record;
        if caller
            .sender()
            .is_some_and(|it| ![&*record.user, &*record.proxy].contains(&it.as_str()))
        {
            let more = [
                ("jobId", json!(statement.job().to_string())),
                ("owner", json!(record.user)),
            ];
            self.audit_action(caller, "result-read", more);
        }
    }

    /// Writes a line to the audit log if the caller reads the log of a batch that somebody else has sent.
    pub(crate) fn audit_log_read(&self, caller: &Caller, batch: &BatchRecord) {
        if caller
            .sender()
            .is_some_and(|it| ![&*batch.user, &*batch.proxy].contains(&it.as_str()))
        {
            let more = [
                ("batchId", json!(BatchId(batch.batch).to_string())),
                ("owner", json!(batch.user)),
            ];
            self.audit_action(caller, "batch-log-read", more);
        }
    }

    /// Writes a line when a user logs in to the web console or logs out. `what` is `login` or `logout`. `by` is the
    /// method of the login; empty for a logout.
    pub fn audit_login(&self, what: &str, user: &str, client: Option<SocketAddr>, by: &str) {
        let client = client.map(|client| client.to_string()).unwrap_or_default();
        self.write_now(line(what, user, "", &client, [("by", json!(by))]));
    }

    fn statement_line(&self, job: JobId) -> Option<Map<String, Value>> {
        let record = self.view(|registry| registry.statement(job).cloned())?;
        let took = |from: u64, to: u64| (from != 0 && to != 0).then(|| to.saturating_sub(from));
        let error = record.error.as_ref().map(|error| &error.error_class);
        let refusal = record.error.as_ref();
        let refusal = refusal.filter(|error| error.error_class == PERMISSION_DENIED);
        let refusal = refusal.map(|error| &error.message);
        let more = [
            ("jobId", json!(job.to_string())),
            ("sessionId", json!(record.session_id)),
            ("pool", json!(record.pool)),
            ("source", json!(record.source().label())),
            ("sql", json!(self.options.config.audit.sql.of(&record.code))),
            ("outcome", json!(record.state().label())),
            ("errorClass", json!(error)),
            ("refusal", json!(refusal)),
            ("cancelledBy", json!(record.canceller())),
            (
                "cancelReason",
                json!(Some(&record.cancel_reason).filter(|it| !it.is_empty())),
            ),
            (
                "durationMs",
                json!(took(record.submitted_at_ms, record.completed_at_ms)),
            ),
            (
                "executionMs",
                json!(took(record.started_at_ms, record.completed_at_ms)),
            ),
            (
                "rows",
                json!(record.result.as_ref().map(|result| result.rows)),
            ),
        ];
        let (user, proxy) = (&record.user, &record.proxy);
        Some(line("statement", user, proxy, &record.client, more))
    }

    /// Writes a line to the audit log, with the current time.
    fn write_now(&self, mut line: Map<String, Value>) {
        line.insert("at".to_owned(), json!(rfc3339(now_ms())));
        self.write(line);
    }

    fn write(&self, mut line: Map<String, Value>) {
        let Some(file) = &self.options.config.audit.file else {
            return;
        };
        let node = self.options.node_id.0;
        line.insert("node".to_owned(), json!(node));
        let text = format!("{}\n", Value::Object(line));
        let append = || -> io::Result<()> {
            let mut options = OpenOptions::new();
            let mut file = options.append(true).create(true).mode(0o600).open(file)?;
            file.write_all(text.as_bytes())
        };
        let failure = append().err().map(|error| error.to_string());
        if let Some(error) = &failure {
            tracing::error!(error, "cannot write the audit to {}", file.display());
        }
        *self.audit_failure.lock() = failure;
    }

    /// Down if the file cannot be opened, or if the last line was lost. `None` if there is no audit log.
    pub(crate) fn audit_health(&self) -> Option<ComponentHealth> {
        let file = self.options.config.audit.file.as_ref()?;
        let lost_line = self.audit_failure.lock().clone();
        let error = check_audit_file(file).err().map(|it| it.to_string());
        let error = error.or(lost_line.map(|it| format!("the last line was not written: {it}")));
        let health = ComponentHealth {
            up: error.is_none(),
            ..ComponentHealth::default()
        };
        let health = health.with("path", file.display().to_string());
        Some(match error {
            Some(error) => health.with("error", error),
            None => health,
        })
    }
}

/// Checks that this process may append to the file, or create it. Changes nothing.
///
/// # Errors
/// When the file is a directory, its directory is missing, or the process may not write there.
pub fn check_audit_file(file: &Path) -> io::Result<()> {
    match file.metadata() {
        Ok(found) if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(access(file, Access::WRITE_OK)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let directory = file.parent().filter(|it| !it.as_os_str().is_empty());
            Ok(access(
                directory.unwrap_or(Path::new(".")),
                Access::WRITE_OK,
            )?)
        }
        Err(error) => Err(error),
    }
}

impl BackgroundService {
    /// Writes the event to the audit log, if events of this kind belong in the log.
    pub fn audit(&self, event: &Event) {
        if self.core.options.config.audit.file.is_none() {
            return;
        }
        let event = &*secrets::redact_event(event);
        let Some(kind) = &event.kind else { return };
        let line = match kind {
            Kind::StatementEnded(it) => it
                .job_id
                .parse()
                .ok()
                .and_then(|job| self.statement_line(job)),
            // These events are logged only if a user caused them, not if the nodes acted by themselves.
            Kind::SessionMoved(_) | Kind::ServerGroupChanged(_) if event.user.is_empty() => None,
            kind => describe_change(kind).map(|(what, change)| {
                let Event {
                    user,
                    proxy,
                    client,
                    ..
                } = event;
                line(what, user, proxy, client, [("change", change)])
            }),
        };
        if let Some(mut line) = line {
            let position = event.position.unwrap_or_default();
            line.insert("at".to_owned(), json!(rfc3339(event.at_ms)));
            line.insert("logIndex".to_owned(), json!(position.index));
            line.insert("ordinal".to_owned(), json!(position.ordinal));
            self.write(line);
        }
    }
}

fn line<const N: usize>(
    what: &str,
    user: &str,
    proxy: &str,
    client: &str,
    more: [(&str, Value); N],
) -> Map<String, Value> {
    let first = [
        ("what", json!(what)),
        ("user", json!(user)),
        ("proxy", json!(proxy)),
        ("client", json!(client)),
    ];
    let all = first.into_iter().chain(more);
    let known = all.filter(|(_, value)| !value.is_null() && *value != "");
    known
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Returns the name and the details of a change for the audit log and the node's log. `None` for events that were not
/// caused by a request. Does not hide secrets.
pub fn describe_change(kind: &Kind) -> Option<(&'static str, Value)> {
    fn of(what: &'static str, change: &impl Serialize) -> Option<(&'static str, Value)> {
        Some((what, serde_json::to_value(change).ok()?))
    }
    match kind {
        Kind::SessionCreated(it) => of("session-created", it),
        Kind::SessionEnded(it) => of("session-ended", it),
        Kind::SessionMoved(it) => of("session-moved", it),
        Kind::BatchAccepted(it) => of("batch-accepted", it),
        Kind::BatchRestarting(it) => of("batch-restarting", it),
        Kind::BatchEnded(it) => of("batch-ended", it),
        Kind::PoolChanged(it) => of("pool-changed", it),
        Kind::PoolRemoved(it) => of("pool-removed", it),
        Kind::ServerChanged(it) => of("server-changed", it),
        Kind::ServerRemoved(it) => of("server-removed", it),
        // An exclusive server starts and ends with its session, which has lines of its own.
        Kind::ServerGroupChanged(it) if !matches!(it.action.as_str(), "started" | "ended") => {
            of("server-group-changed", it)
        }
        Kind::SettingsChanged(it) => of("settings-changed", it),
        Kind::TokenCreated(it) => of("token-created", it),
        Kind::TokenRevoked(it) => of("token-revoked", it),
        Kind::GroupChanged(it) => of("group-changed", it),
        Kind::UserChanged(it) if it.disabled => of("user-disabled", it),
        Kind::UserChanged(it) => of("user-enabled", it),
        Kind::GrantsChanged(it) => of("grants-changed", it),
        Kind::PolicyChanged(it) => of("policy-changed", it),
        Kind::OwnerChanged(it) => of("owner-changed", it),
        Kind::RangerChanged(it) => of("ranger-changed", it),
        Kind::NodeStateChanged(it) => of("node-state-changed", it),
        Kind::NodeRemoved(it) => of("node-removed", it),
        Kind::Restored(it) => of("restored", it),
        _ => None,
    }
}
