//! `/sql`: the SQL editor. `console.js` runs its statements over the REST API.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use libra_proto::registry::Mode;
use libra_proto::secrets;
use libra_proto::sql::{self, KEYWORDS};
use libra_proto::types::{DEFAULT_GROUP, JobId, SessionId, UserName};
use libra_service::{
    NameQuery, Role, ServiceError, SessionFilter, StatementFilter, client_session_id,
};
use maud::{Markup, html};
use uuid::Uuid;

use super::page::Visit;
use super::parts::{excerpt, job_link, state, time};
use super::query::of_form;
use crate::Api;
use crate::problem::Problem;
use crate::routes::Head;

/// Number of the user's most recent statements that the page shows.
const HISTORY_LENGTH: usize = 20;
const MAX_SESSIONS: usize = 100;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["job", "session", "pool"]);
    let job = query.parsed::<JobId>("job", "a job id, `job-` and a number");
    let session = query.parsed::<SessionId>("session", "a session id");
    query.finish()?;
    let (services, caller) = (visit.api.services(), &visit.caller);
    let earlier = match job {
        Some(job) => Some(services.statements.statement(caller, job, None).await?),
        None => None,
    };
    let record = earlier
        .as_ref()
        .map(|earlier| secrets::redact_statement(&earlier.record));
    let record = record.as_deref();
    let session = session.map(String::from);
    let of_record = || record.map(|it| caller.name_of_session(&it.session_id).to_owned());
    let session = session.or_else(of_record);
    let own = own_session(caller.user()).to_string();
    let pools = services.pools.pools(caller).await?;
    let pools = pools.iter().map(|pool| pool.record.name.as_str());
    let pools: Vec<&str> = pools
        .filter(|pool| services.pools.may_use_pool(caller, pool))
        .collect();
    let pool = record.map(|record| record.pool.clone());
    let pool = pool.filter(|pool| pools.contains(&pool.as_str()));
    let pool = pool.unwrap_or_else(|| services.pools.default_pool(caller));
    let content = html! {
        h1 { "SQL editor" }
        @if visit.role() == Role::Viewer {
            p.empty { "Viewers run nothing." }
        } @else {
            noscript { p.empty { "The editor needs JavaScript. Without it: " code { "libra sql" } } }
            div.editor {
                form #editor autocomplete="off" data-own="" data-keywords=(KEYWORDS) data-client=(own)
                    data-session=[client_session_id(caller.user(), &own).map(String::from)] {
                    div.controls {
                        (sessions(&visit, session).await?)
                        label {
                            "Pool"
                            select name="pool" {
                                @for name in &pools {
                                    option selected[*name == pool] { (name) }
                                }
                            }
                        }
                        label {
                            "Parameters"
                            input name="parameters" value=(record.map_or("", |record| record.parameters.as_str()))
                                placeholder="[1] or {\"name\": 1}" title="JSON: a list for ?, an object for :name";
                        }
                        button #run.primary title="Ctrl+Enter" { "Run" }
                        button #stop.danger type="button" disabled { "Cancel" }
                        span #said role="status" {}
                    }
                    div.field {
                        div.code {
                            pre #colours aria-hidden="true" {}
                            textarea #code name="code" autofocus aria-label="SQL" spellcheck="false" autocapitalize="off"
                                aria-autocomplete="list" aria-controls="words" aria-describedby="keys" {
                                // Browsers ignore the first line break in a textarea.
                                "\n" (record.map_or("", |record| record.code.as_str()))
                            }
                        }
                        ul #words role="listbox" aria-label="Completions" hidden {}
                    }
                    p #keys.muted { "Runs the selection, or all. Ctrl+Enter runs, Ctrl+Space completes names." }
                }
                div #results data-own="" {}
                section.catalog #catalog data-own="" { h2 { "Tables" } }
                section.history { h2 { "Your last statements" } (history(&visit).await?) }
            }
        }
    };
    Ok(visit.page("SQL editor", "/sql", &content))
}

/// Identifies the user's own session if `session.mode` is SHARED. All pages of the user share this session.
fn own_session(user: &UserName) -> Uuid {
    Uuid::new_v5(&Uuid::NAMESPACE_OID, format!("console/{user}").as_bytes())
}

/// The form field that selects the session. If `session.mode` is ISOLATED, the user can enter the name of a new
/// session.
async fn sessions(visit: &Visit, chosen: Option<String>) -> Result<Markup, ServiceError> {
    let services = visit.api.services();
    let all = SessionFilter::default();
    let page = services
        .sessions
        .sessions(&visit.caller, &all, None, MAX_SESSIONS)
        .await?;
    let live = page
        .sessions
        .iter()
        .filter(|session| session.record.state().is_live());
    let own = live.filter(|session| visit.caller.owns(&session.record.user));
    let names: Vec<&str> = own
        .map(|session| visit.caller.name_of_session(&session.record.session_id))
        .collect();
    let is_shared = services.core.config().session.mode != Mode::Isolated;
    let first = || {
        names.first().map_or_else(
            || format!("console-{}", visit.caller.user()),
            ToString::to_string,
        )
    };
    if is_shared {
        let (default, meaning) = if services.sessions.has_default_per_user(DEFAULT_GROUP) {
            (
                "default, as in my REST calls",
                "Both are yours alone. Each keeps its own USE, SET and temporary views.",
            )
        } else {
            (
                "default, shared by all",
                "Your own keeps your USE, SET and temporary views. All users share the other one.",
            )
        };
        return Ok(html! {
            label {
                "Session"
                select name="session" title=(meaning) {
                    option value="" { "my own" }
                    option value="default" { (default) }
                }
            }
        });
    }
    let value = chosen.unwrap_or_else(first);
    Ok(html! {
        label {
            "Session"
            input name="session" value=(value) list="sessions" required
                maxlength="128" pattern="[A-Za-z0-9][A-Za-z0-9._@\\-]*"
                title="Letters, digits and . _ @ - only. A new name makes a new session.";
        }
        datalist #sessions { @for name in &names { option value=(name) {} } }
    })
}

async fn history(visit: &Visit) -> Result<Markup, ServiceError> {
    let own = StatementFilter {
        user: Some(visit.caller.user().to_string()),
        ..StatementFilter::default()
    };
    let services = visit.api.services();
    let page = services
        .statements
        .statements(&visit.caller, &own, None, HISTORY_LENGTH)
        .await?;
    let shown = page.statements;
    Ok(html! {
        @if shown.is_empty() { p.empty { "None yet." } }
        ol {
            @for statement in &shown {
                li id={ "last-" (statement.job()) } {
                    a href={ "/sql?job=" (statement.job()) } { code { (excerpt(&secrets::redact(&statement.record.code))) } }
                    span.muted {
                        (state(statement.record.state().label())) " " (time(statement.record.submitted_at_ms)) " "
                        (job_link(statement.job()))
                    }
                }
            }
        }
    })
}

/// Returns names for completion: the tables of a session, or the columns of a table. The parameter `in` names a
/// catalog, schema or table as a JSON list. If `in` is given, returns the names inside that object.
pub(super) async fn names(
    State(api): State<Api>,
    head: Head,
) -> Result<Json<Vec<String>>, Problem> {
    let mut query = head.query(&["session", "table", "in"]);
    let session = query.parsed::<SessionId>("session", "a session id");
    let table = query.text("table");
    let path = query.text("in");
    query.finish()?;
    let names = match (table, path) {
        (_, Some(path)) => NameQuery::In(serde_json::from_str(&path).unwrap_or_default()),
        (Some(table), None) => NameQuery::Columns(table),
        (None, None) => NameQuery::Tables,
    };
    let Some(session) = session else {
        return Ok(Json(Vec::new()));
    };
    let caller = head.caller(&api);
    let names = api.services().sessions.names(&caller, &session, &names);
    Ok(Json(names.await?))
}

/// Splits a script into statements, as `libra sql` does.
pub(super) async fn split(_: Head, text: String) -> Json<Vec<String>> {
    Json(sql::split(&text).all())
}
