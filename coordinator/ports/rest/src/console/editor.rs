//! `/sql`: the SQL editor. The JavaScript modules in `editor/` fill this page, and run statements over the REST API.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use libra_proto::registry::{Mode, StatementRecord};
use libra_proto::secrets;
use libra_proto::sql::{self, KEYWORDS};
use libra_proto::types::{DEFAULT_GROUP, JobId, SessionId, UserName};
use libra_service::{
    NameQuery, Role, ServiceError, SessionFilter, StatementFilter, client_session_id,
};
use maud::{Markup, html};
use serde_json::{Value, json};
use uuid::Uuid;

use super::assets::{EDITOR_MODULES, EDITOR_STYLE};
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
    // The content of the tab that the URL asks for.
    let opened = match job {
        Some(job) => {
            let statement = services.statements.statement(caller, job, None).await?;
            let record = secrets::redact_statement(&statement.record);
            Some(json!({
                "name": job.to_string(), "code": record.code, "parameters": record.parameters, "pool": record.pool,
                "session": caller.name_of_session(&record.session_id),
            }))
        }
        None => session.map(|session| json!({ "session": String::from(session) })),
    };
    let content = if visit.role() == Role::Viewer {
        html! { h1 { "SQL editor" } p.empty { "Viewers run nothing." } }
    } else {
        html! {
            link rel="stylesheet" href=(EDITOR_STYLE.path());
            script type="module" src=(EDITOR_MODULES[0].path()) {}
            noscript { p.empty { "The editor needs JavaScript. Without it, use " code { "libra sql" } "." } }
            div.workbench {
                h1.unseen { "SQL editor" }
                div #work data-own="" data-opened=[opened.map(|it| it.to_string())] {
                    (tab_bar())
                    div #query role="tabpanel" {
                        (form(&visit).await?)
                        div #divider role="separator" tabindex="0" aria-orientation="horizontal"
                            aria-label="Height of the SQL text" aria-valuenow="40" {}
                        section #results aria-label="Results" {}
                    }
                }
                section #catalog data-own="" aria-labelledby="catalog-title" {
                    div.heading {
                        h2 #catalog-title { "Catalog" }
                        button #reload-catalog.flat type="button" { "Refresh" }
                    }
                    input #catalog-search type="search" aria-label="Search the catalog" placeholder="Search";
                    div #tree role="tree" aria-labelledby="catalog-title" hidden {}
                    p #catalog-status.muted role="status" {}
                }
                section.history { h2 { "Your last statements" } (history(&visit).await?) }
            }
        }
    };
    Ok(visit.page("SQL editor", "/sql", &content))
}

fn tab_bar() -> Markup {
    html! {
        div.tab-bar {
            div #tabs role="tablist" aria-label="Queries" {}
            button #new-tab.flat type="button" aria-label="New tab" title="New tab" { "+" }
            button #rename-tab.flat type="button" title="F2 on the tab" { "Rename" }
            button #close-tab.flat type="button" title="Delete on the tab" { "Close" }
            button #load-file.flat type="button" title="Makes a table of a CSV, JSON or Parquet file" { "Load a file" }
            button #share.flat type="button" { "Share" }
        }
    }
}

/// The controls, the SQL text, and the place for the parameters' fields.
async fn form(visit: &Visit) -> Result<Markup, ServiceError> {
    let (services, caller) = (visit.api.services(), &visit.caller);
    let own = own_session(caller.user()).to_string();
    let pools = services.pools.pools(caller).await?;
    let pools = pools.iter().map(|pool| pool.record.name.as_str());
    let pools: Vec<&str> = pools
        .filter(|pool| services.pools.may_use_pool(caller, pool))
        .collect();
    let default_pool = services.pools.default_pool(caller);
    Ok(html! {
        form #editor autocomplete="off" data-keywords=(KEYWORDS) data-client=(own)
            data-session=[client_session_id(caller.user(), &own).map(String::from)] {
            div.toolbar {
                button #run.primary title="Ctrl+Enter" { "Run" }
                button #stop.danger type="button" disabled { "Cancel" }
                (sessions(visit).await?)
                label { "Pool" select #pool { @for name in &pools { option selected[*name == default_pool] { (name) } } } }
                span #said role="status" {}
            }
            div.code {
                pre #line-numbers aria-hidden="true" {}
                div.field {
                    div.painted aria-hidden="true" { pre #colours {} }
                    // Disabled until `main.js` enables it, because text typed earlier would belong to no tab.
                    textarea #code disabled aria-label="SQL" wrap="off" spellcheck="false" autocapitalize="off"
                        aria-autocomplete="list" aria-controls="words"
                        placeholder="Ctrl+Enter runs the selection, or all statements. Ctrl+Space completes names." {}
                }
                ul #words role="listbox" aria-label="Completions" hidden {}
            }
            div #parameters role="group" aria-label="Parameters" hidden {}
        }
    })
}

/// Identifies the user's own session if `session.mode` is SHARED. All pages of the user share this session.
fn own_session(user: &UserName) -> Uuid {
    Uuid::new_v5(&Uuid::NAMESPACE_OID, format!("console/{user}").as_bytes())
}

/// The form field that selects the session. If `session.mode` is ISOLATED, the user can enter the name of a new
/// session.
async fn sessions(visit: &Visit) -> Result<Markup, ServiceError> {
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
                "Both sessions are private to you. Each keeps its own USE, SET and temporary views.",
            )
        } else {
            (
                "default, shared by all",
                "Your own session keeps your USE, SET and temporary views. All users share the default session.",
            )
        };
        return Ok(html! {
            label {
                "Session"
                select #session title=(meaning) {
                    option value="" { "my own" }
                    option value="default" { (default) }
                }
            }
        });
    }
    Ok(html! {
        label {
            "Session"
            input #session value=(first()) list="sessions" required
                maxlength="128" pattern="[A-Za-z0-9][A-Za-z0-9._@\\-]*"
                title="Letters, digits and . _ @ - only. An unused name creates a new session.";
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
    let mut shown = page.statements;
    // The dialog of a load has deleted their files, so they cannot run again.
    shown.retain(|it| {
        !it.record
            .code
            .starts_with("SELECT * FROM uploaded_file('staged~")
    });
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

/// Returns names, each with a `type`. One parameter selects them:
///
/// | parameter | names | `type` |
/// |---|---|---|
/// | none | the tables of the current schema | |
/// | `schemas` | the schemas of the current catalog | |
/// | `schema`, as in SQL | its tables | empty for a temporary view |
/// | `table`, as in SQL | its columns | the data type |
/// | `in`, a JSON list that starts with the catalog | what that object contains | also `table`, `view` or `temporary view` |
pub(super) async fn names(State(api): State<Api>, head: Head) -> Result<Json<Vec<Value>>, Problem> {
    let mut query = head.query(&["session", "schemas", "schema", "table", "in"]);
    let session = query.parsed::<SessionId>("session", "a session id");
    let names = if let Some(path) = query.text("in") {
        NameQuery::In(serde_json::from_str(&path).unwrap_or_default())
    } else if let Some(table) = query.text("table") {
        NameQuery::Columns(table)
    } else if let Some(schema) = query.text("schema") {
        NameQuery::TablesOf(schema)
    } else if query.text("schemas").is_some() {
        NameQuery::Schemas
    } else {
        NameQuery::Tables
    };
    query.finish()?;
    let Some(session) = session else {
        return Ok(Json(Vec::new()));
    };
    let caller = head.caller(&api);
    let sessions = &api.services().sessions;
    let found = sessions.names(&caller, &session, &names).await?;
    let described = |(name, kind)| json!({ "name": name, "type": kind });
    Ok(Json(found.into_iter().map(described).collect()))
}

/// Hides the secrets in a query before the browser stores it, or puts it into a link. The body has `code`, and the values
/// of the parameters as `named` and `positional`.
pub(super) async fn redact(_: Head, body: String) -> Json<Value> {
    let query: Value = serde_json::from_str(&body).unwrap_or_default();
    let code = query["code"].as_str().unwrap_or_default();
    let has_secret = |parameters: &Value| {
        let record = StatementRecord {
            code: code.to_owned(),
            parameters: parameters.to_string(),
            ..StatementRecord::default()
        };
        secrets::redact_statement(&record).parameters != record.parameters
    };
    let has_secret = has_secret(&query["named"]) || has_secret(&query["positional"]);
    Json(json!({ "code": secrets::redact(code), "hasSecretParameter": has_secret }))
}

/// Splits a script into statements, as `libra sql` does.
pub(super) async fn split(_: Head, text: String) -> Json<Vec<String>> {
    Json(sql::split(&text).all())
}
