//! The common parts of all pages: the user, the navigation, and the HTTP headers.

use axum::Extension;
use axum::extract::FromRequestParts;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{HeaderMap, StatusCode, header};
use libra_service::{Caller, Diagnostics, Role};
use maud::{DOCTYPE, Markup, html};

use super::assets::{ICON, SCRIPT, STYLE};
use super::banner::banner;
use crate::Api;
use crate::browser::PAGE_USER;
use crate::extract::accept::EVENTS;
use crate::layers::problems::KeepBody;
use crate::problem::Problem;
use crate::routes::{AnyHead, Head};

/// A page of the navigation: path, name, and the role that a user needs. `None` = all users.
type Link = (&'static str, &'static str, Option<Role>);

const NAVIGATION: [(&str, &[Link]); 3] = [
    (
        "Work",
        &[
            ("/", "Overview", None),
            ("/statements", "Statements", None),
            ("/sessions", "Sessions", None),
            ("/batches", "Batches", None),
            ("/sql", "SQL editor", None),
        ],
    ),
    (
        "Cluster",
        &[
            ("/pools", "Pools", None),
            ("/usage", "Usage", None),
            ("/servers", "Servers", Some(Role::Viewer)),
            ("/settings", "Settings", Some(Role::Viewer)),
        ],
    ),
    (
        "Access",
        &[
            ("/privileges", "Privileges", None),
            ("/users", "Users", Some(Role::Viewer)),
            ("/groups", "Groups", Some(Role::Viewer)),
            ("/tokens", "Tokens", Some(Role::Admin)),
        ],
    ),
];

/// The default name of a cluster. Pages do not show this name.
const DEFAULT_CLUSTER_NAME: &str = "libra";

/// A browser's request for a page, from an authenticated caller.
pub(super) struct Visit {
    pub(super) api: Api,
    pub(super) head: Head,
    pub(super) caller: Caller,
    pub(super) diagnostics: Diagnostics,
}

impl FromRequestParts<Api> for Visit {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Problem> {
        if !accepts(&parts.headers, "text/html") && !accepts(&parts.headers, EVENTS) {
            return Err(Problem::of_status(StatusCode::NOT_FOUND));
        }
        let AnyHead(head) = AnyHead::from_request_parts(parts, api).await?;
        let caller = head.caller(api);
        Ok(Self {
            diagnostics: api.services().cluster.diagnostics(&caller).await,
            caller,
            api: api.clone(),
            head,
        })
    }
}

/// Whether `Accept` names this media type explicitly. `*/*` does not count, because programs send it.
pub(super) fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter();
    let mut accepted = accepted.filter_map(|value| value.to_str().ok());
    accepted.any(|text| text.to_ascii_lowercase().contains(media_type))
}

impl Visit {
    /// The caller's role. Without authentication, everybody is an admin.
    pub(super) fn role(&self) -> Role {
        let identity = self.caller.identity();
        identity.map_or(Role::Admin, |identity| identity.role)
    }

    pub(super) fn is_admin(&self) -> bool {
        self.role() == Role::Admin
    }

    /// Creates a page. `path` selects the current entry of the navigation.
    pub(super) fn page(&self, title: &str, path: &str, content: &Markup) -> Response {
        let cluster = self.api.services().cluster.cluster();
        let nodes = cluster.nodes.iter().map(|node| node.http.as_str());
        // The header `Content-Security-Policy` contains the nodes' addresses. Addresses with characters that have a
        // special meaning in this header are left out.
        let is_address = |c: char| c.is_ascii_alphanumeric() || ".-:[]".contains(c);
        let nodes = nodes.filter(|http| !http.is_empty() && http.chars().all(is_address));
        let nodes = nodes.collect::<Vec<_>>().join(" ");
        let role = self.role();
        let is_open = |needed: &Option<Role>| match needed {
            Some(Role::Admin) => role == Role::Admin,
            Some(_) => role != Role::User,
            None => true,
        };
        let frame = html! {
            a.brand href="/" {
                "Libra"
                @if cluster.cluster_name != DEFAULT_CLUSTER_NAME { span.muted { (cluster.cluster_name) } }
            }
            nav aria-label="Pages" {
                @for (heading, links) in NAVIGATION {
                    span { (heading) }
                    @for (to, name, _) in links.iter().filter(|(_, _, needed)| is_open(needed)) {
                        a href=(to) aria-current=[(*to == path).then_some("page")] { (name) }
                    }
                }
            }
            span.who {
                @if self.caller.identity().is_some() {
                    a href={ "/users/" (self.caller.user()) } { (self.caller.user()) }
                    span.muted { (role.label()) }
                } @else { (self.caller.user()) }
            }
            @if self.caller.identity().is_some() {
                form method="post" action={ "/logout?user=" (self.caller.user()) } { button.quiet { "Log out" } }
            }
        };
        respond(
            &nodes,
            document(
                title,
                &nodes,
                self.caller.user().as_str(),
                &frame,
                &self.diagnostics,
                content,
            ),
        )
    }
}

/// Replaces an error response by a page. The page has no navigation, because the user may not be logged in.
pub(super) fn error_page(
    error: Response,
    title: &str,
    diagnostics: &Diagnostics,
    content: &Markup,
) -> Response {
    let frame = html! { a.brand href="/" { "Libra" } nav {} };
    let mut page = respond("", document(title, "", "", &frame, diagnostics, content));
    let (error, _) = error.into_parts();
    for name in [header::RETRY_AFTER, PAGE_USER] {
        if let Some(value) = error.headers.get(&name) {
            page.headers_mut().insert(name, value.clone());
        }
    }
    // The outer layers read the extensions for metrics.
    (error.status, error.extensions, Extension(KeepBody), page).into_response()
}

/// Redirects the browser after a change.
pub(super) fn redirect_to(path: &str) -> Response {
    Redirect::to(path).into_response()
}

fn document(
    title: &str,
    nodes: &str,
    user: &str,
    frame: &Markup,
    diagnostics: &Diagnostics,
    content: &Markup,
) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" data-nodes=(nodes) data-user=(user) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " – Libra" }
                link rel="icon" href=(ICON.path());
                link rel="stylesheet" href=(STYLE.path());
                script src=(SCRIPT.path()) {}
            }
            body {
                a.skip href="#main" { "Skip to content" }
                header {
                    (frame)
                    button #theme type="button" aria-label="Theme" hidden { "◐" }
                }
                div #notice role="status" hidden {}
                aside #banner aria-label="Problems" aria-live="polite" { (banner(diagnostics)) }
                main #main tabindex="-1" { (content) }
            }
        }
    }
}

fn respond(nodes: &str, page: Markup) -> Response {
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self' {nodes}; \
         frame-ancestors 'none'; form-action 'self'; base-uri 'none'"
    );
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "private, no-cache"),
        (header::VARY, "accept"),
    ];
    (headers, page).into_response()
}
