//! `/sessions`, and the page of one session.

use axum::response::Response;
use libra_api::Session;
use libra_proto::admin::SessionState;
use libra_proto::registry::Mode;
use libra_proto::secrets::redact;
use libra_proto::types::UserName;
use libra_service::{Role, SessionFilter, SessionSnapshot, StatementFilter};
use maud::{Markup, html};

use super::listing::{Listing, PAGE_ROWS};
use super::page::{Visit, redirect_to};
use super::parts::{facts, head, state, statements, time, word};
use super::query::of_form;
use crate::extract::SessionPath;
use crate::problem::Problem;
use crate::routes::sessions::view;

pub(super) async fn list(visit: Visit) -> Result<Response, Problem> {
    let uri = visit.head.uri();
    let mut query = of_form(uri, &["user", "page"]);
    let filter = SessionFilter {
        user: query
            .parsed::<UserName>("user", "the name of a user")
            .map(String::from),
        ..SessionFilter::default()
    };
    let listing = Listing::of(&mut query);
    query.finish()?;
    let services = visit.api.services();
    let (sessions, total) = services
        .sessions
        .sessions_by_last_use(&visit.caller, &filter, listing.offset(), PAGE_ROWS)
        .await?;
    let content = html! {
        h1 { "Sessions " span.muted { (total) } }
        @if visit.role() != Role::User {
            form #search.search method="get" action="/sessions" role="search" {
                label { "User" input name="user" value=[filter.user.as_deref()]; }
                button { "Search" }
            }
        }
        @if sessions.is_empty() { p.empty { "No sessions." } } @else {
            section { table.stacked {
                (head(&[
                    ("Session", ""), ("State", ""), ("User", ""), ("Client", ""), ("Last used", ""), ("Server group", ""),
                    ("Running", "number"), ("Waiting", "number"), ("Statements", "number"),
                ]))
                tbody { @for it in &sessions { (row(&view(&visit.caller, it), it.client)) } }
            } }
        }
        (listing.links(uri, "sessions", total))
    };
    Ok(visit.page("Sessions", "/sessions", &content))
}

fn row(session: &Session, client: &str) -> Markup {
    html! {
        tr id={ "session-" (session.session_id) } {
            th scope="row" { a href={ "/sessions/" (session.session_id) } { (session.session_id) } }
            td { (state(&word(session.state))) }
            td { (session.user) }
            td.short data-label="Client" { (client) }
            td data-label="Last used" { (time(session.last_activity.millis())) }
            td data-label="Server group" { (session.server_group) @if session.suspended { span.muted { " (suspended)" } } }
            td.number data-label="Running" { (session.statements.running) }
            td.number data-label="Waiting" { (session.statements.queued) }
            td.number data-label="Statements" { (session.statements.total) }
        }
    }
}

pub(super) async fn show(SessionPath(id): SessionPath, visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let services = visit.api.services();
    let snapshot = services
        .sessions
        .session_or_new_default(&visit.caller, &id)
        .await?;
    let session = view(&visit.caller, &snapshot);
    let filter = StatementFilter {
        session: Some(id),
        ..StatementFilter::default()
    };
    let page = services
        .statements
        .statements(&visit.caller, &filter, None, PAGE_ROWS)
        .await?;
    let is_live = !matches!(
        session.state,
        SessionState::Closing | SessionState::Closed | SessionState::Failed
    );
    let content = html! {
        div.title {
            h1 { (session.session_id) " " (state(&word(session.state))) }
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
        (about(&session, &snapshot, visit.is_admin()))
        @if !session.resets.is_empty() {
            section {
                h2 { "Resets" }
                p.muted { "At each reset, Libra replaced a lost Spark session. Its temporary views were lost too." }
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
        @if !session.move_blockers.is_empty() {
            section {
                h2 { "Lost if Spark ends" }
                ul { @for thing in &session.move_blockers { li { (thing.what) ": " (thing.why) } } }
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
            nav.pages aria-label="More" { a href={ "/statements?session=" (session.session_id) } { "All statements of this session" } }
        }
    };
    Ok(visit.page(&session.session_id, "/sessions", &content))
}

fn about(session: &Session, snapshot: &SessionSnapshot, is_admin: bool) -> Markup {
    let text = |text: &str| html! { (text) };
    let mut known = vec![
        ("User", text(&session.user)),
        ("Client", text(snapshot.client)),
        (
            "Node",
            html! { (session.owner.node_id) " (" (session.owner.http) ")" },
        ),
        ("Created", time(session.created_at.millis())),
        ("Last used", time(session.last_activity.millis())),
        ("Server group", text(&session.server_group)),
        (
            "Spark",
            if session.suspended {
                text("suspended: its next statement gets a server")
            } else {
                html! { (session.server) " " (session.spark_version.as_deref().unwrap_or_default()) }
            },
        ),
    ];
    if let Some(server) = &snapshot.server {
        if !server.waits_for().is_empty() {
            known.push(("Waits for", text(&redact(server.waits_for()))));
        }
        if let Some(driver) = &server.driver {
            known.push(("Id in Spark", text(&driver.spark_application_id)));
            known.push(("Executors", html! { (driver.executors) }));
        }
    }
    if let Some(link) = spark_page(snapshot).filter(|_| is_admin) {
        known.push(("Spark's page", link));
    }
    facts(&known)
}

/// The link to Spark's own web UI. For admins only, because the UI shows the work of all users.
pub(super) fn spark_page(session: &SessionSnapshot) -> Option<Markup> {
    let driver = session.server.as_ref().and_then(|it| it.driver.as_ref());
    let reported = driver.map(|it| &it.ui_url).filter(|it| !it.is_empty());
    let url = reported.or(session
        .record
        .incarnation
        .as_ref()
        .map(|it| &it.spark_ui_url))?;
    let is_web = url.starts_with("http://") || url.starts_with("https://");
    is_web.then(|| html! { a href=(url) rel="noreferrer" target="_blank" { (url) } })
}

pub(super) async fn close(SessionPath(id): SessionPath, visit: Visit) -> Result<Response, Problem> {
    let services = visit.api.services();
    services.sessions.close_session(&visit.caller, &id).await?;
    Ok(redirect_to(&format!("/sessions/{id}")))
}
