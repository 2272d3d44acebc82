//! `/sessions`, and the page of one session.

use axum::response::Response;
use libra_api::Session;
use libra_proto::admin::SessionState;
use libra_proto::registry::Mode;
use libra_proto::types::SessionId;
use libra_service::{SessionFilter, StatementFilter};
use maud::{Markup, html};

use super::page::{Visit, redirect_to};
use super::parts::{facts, head, state, statements, time};
use super::query::{of_form, with_parameters};
use crate::extract::SessionPath;
use crate::problem::Problem;
use crate::routes::sessions::view;

/// Maximum number of sessions, or of statements of a session, on one page.
const PAGE_SIZE: usize = 100;

pub(super) async fn list(visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["after"]);
    let after = query.parsed::<SessionId>("after", "a session id");
    query.finish()?;
    let all = SessionFilter::default();
    let service = visit.api.service();
    let page = service
        .sessions(&visit.caller, &all, after.as_ref(), PAGE_SIZE)
        .await?;
    let sessions = page.sessions.iter();
    let sessions: Vec<Session> = sessions.map(|it| view(&visit.caller, it)).collect();
    let content = html! {
        h1 { "Sessions " span.muted { (page.total) } }
        @if sessions.is_empty() { p.empty { "No sessions." } } @else {
            section { table {
                (head(&[
                    ("Session", ""), ("User", ""), ("State", ""), ("Server group", ""), ("Running", "number"),
                    ("Waiting", "number"), ("All", "number"), ("Node", "number"), ("Last used", ""),
                ]))
                tbody { @for session in &sessions { (row(session)) } }
            } }
        }
        @if let Some(next) = &page.next {
            nav.pages aria-label="More" { a rel="next" href=(with_parameters(visit.head.uri(), &[("after", next)])) { "Next page" } }
        }
    };
    Ok(visit.page("Sessions", "/sessions", &content))
}

fn row(session: &Session) -> Markup {
    html! {
        tr id={ "session-" (session.session_id) } {
            td { a href={ "/sessions/" (session.session_id) } { (session.session_id) } }
            td { (session.user) }
            td { (state(label(session.state))) }
            td { (session.server_group) @if session.parked { span.muted { " (parked)" } } }
            td.number { (session.statements.running) }
            td.number { (session.statements.queued) }
            td.number { (session.statements.total) }
            td.number { (session.owner.node_id) }
            td { (time(session.last_activity.millis())) }
        }
    }
}

fn label(state: SessionState) -> &'static str {
    match state {
        SessionState::Starting => "starting",
        SessionState::Idle => "idle",
        SessionState::Busy => "busy",
        SessionState::Closing => "closing",
        SessionState::Closed => "closed",
        SessionState::Failed => "failed",
        SessionState::Unspecified => "unknown",
    }
}

pub(super) async fn show(SessionPath(id): SessionPath, visit: Visit) -> Result<Response, Problem> {
    visit.head.read_query(&[]).finish()?;
    let service = visit.api.service();
    let session = view(
        &visit.caller,
        &service.session_or_new_default(&visit.caller, &id).await?,
    );
    let filter = StatementFilter {
        session: Some(id),
        ..StatementFilter::default()
    };
    let page = service
        .statements(&visit.caller, &filter, None, PAGE_SIZE)
        .await?;
    let is_live = !matches!(
        session.state,
        SessionState::Closing | SessionState::Closed | SessionState::Failed
    );
    let content = html! {
        div.title {
            h1 { (session.session_id) " " (state(label(session.state))) }
            @if is_live {
                a.button href={ "/sql?session=" (session.session_id) } { "Open in the editor" }
                @if session.mode == Mode::Isolated.label() {
                    form method="post" action={ "/sessions/" (session.session_id) "/close" } {
                        button.danger data-confirm="Close the session? Its running statements are cancelled." { "Close" }
                    }
                }
            }
        }
        @if let Some(error) = &session.error { pre.error { (error.error_class) ": " (error.message) } }
        (about(&session, visit.is_admin()))
        @if !session.resets.is_empty() {
            section {
                h2 { "Resets" }
                p.muted { "The session lost its Spark session, with its temporary views, and got a new one." }
                ul { @for reset in session.resets.iter().rev() { li { (time(reset.at.millis())) ": " (reset.reason) } } }
            }
        }
        @if !session.moves.is_empty() {
            section {
                h2 { "Moves" }
                p.muted { "The session continued in another Spark session, with the same settings, views and functions." }
                ul { @for moved in session.moves.iter().rev() { li { (time(moved.at.millis())) ": " (moved.reason) } } }
            }
        }
        @if !session.stays.is_empty() {
            section {
                h2 { "Lost if Spark ends" }
                ul { @for thing in &session.stays { li { (thing.what) ": " (thing.why) } } }
            }
        }
        @if !session.conf.is_empty() {
            section {
                h2 { "Configuration" }
                dl.facts { @for (key, value) in &session.conf { div { dt { code { (key) } } dd { (value) } } } }
            }
        }
        section { h2 { "Statements" } (statements(&page.statements)) }
        @if page.next.is_some() {
            nav.pages { a href={ "/statements?session=" (session.session_id) } { "All statements of this session" } }
        }
    };
    Ok(visit.page(&session.session_id, "/sessions", &content))
}

fn about(session: &Session, is_admin: bool) -> Markup {
    let text = |text: &str| html! { (text) };
    let mut known = vec![
        ("User", text(&session.user)),
        (
            "Node",
            html! { (session.owner.node_id) " (" (session.owner.http) ")" },
        ),
        ("Created", time(session.created_at.millis())),
        ("Last used", time(session.last_activity.millis())),
        ("Server group", text(&session.server_group)),
        (
            "Spark",
            if session.parked {
                text("parked: its next statement gets a server")
            } else {
                html! { (session.endpoint) " " (session.spark_version.as_deref().unwrap_or_default()) }
            },
        ),
    ];
    if let Some(application) = &session.application {
        let id = application.id.as_deref().unwrap_or("no id yet");
        let shown = html! { (id) " " (state(&application.state)) };
        known.push(("Application", shown));
        if let Some(waits_for) = &application.waits_for {
            known.push(("Waits for", text(waits_for)));
        }
        known.push(("Executors", html! { (application.executors) }));
    }
    if let Some(link) = spark_page(session).filter(|_| is_admin) {
        known.push(("Spark's page", link));
    }
    facts(&known)
}

/// The link to Spark's own web UI. For admins only, because the UI shows the work of all users.
pub(super) fn spark_page(session: &Session) -> Option<Markup> {
    let application = session.application.as_ref();
    let own = application.and_then(|application| application.ui_url.as_deref());
    let url = own.or(session.spark_ui_url.as_deref())?;
    let is_web = url.starts_with("http://") || url.starts_with("https://");
    is_web.then(|| html! { a href=(url) rel="noreferrer" target="_blank" { (url) } })
}

pub(super) async fn close(SessionPath(id): SessionPath, visit: Visit) -> Result<Response, Problem> {
    let service = visit.api.service();
    service.close_session(&visit.caller, &id).await?;
    Ok(redirect_to(&format!("/sessions/{id}")))
}
