//! Login and logout in a browser.
//!
//! **Invariant:** a page never shows why a login has failed, so that attackers learn nothing.

use std::str::FromStr;
use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query as Parameters, Request, State};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Router};
use http::request::Parts;
use http::{Method, StatusCode, Uri, header};
use libra_middleware::kerberos::add_challenge;
use libra_proto::types::UserName;
use libra_service::{
    AuthorizationResponse, ErrorCode, LOGIN_NAME, ServiceError, password_as_token, random_secret,
};
use maud::{DOCTYPE, Markup, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tokio::time::Instant;

use super::assets::SCRIPT;
use crate::Api;
use crate::browser::{TOKEN, check_origin, cookie, set_cookie};
use crate::extract::Query;
use crate::extract::headers::text_of;
use crate::layers::authenticate::RequestCredentials;
use crate::layers::problems::KeepBody;
use crate::problem::Problem;

/// The cookie with the state of a login at the identity provider.
const LOGIN_COOKIE: &str = "libra-login";
const LOGIN_COOKIE_SECONDS: u64 = 600;
/// Maximum length of a [`NextPage`], which is part of [`LOGIN_COOKIE`]. Browsers limit cookies to 4 KiB.
const MAX_NEXT_BYTES: usize = 2 << 10;
const PROVIDER_CALLBACK: &str = "/login/back";
const STYLE: &str = "
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { display: grid; place-items: center; min-height: 90vh; margin: 0 }
main { width: min(22rem, 90vw) }
label, input, button { display: block; width: 100%; box-sizing: border-box; font: inherit }
input, button { margin: .25rem 0 1rem; padding: .5rem }
[role=alert] { border-left: .25rem solid #c33; padding-left: .75rem }
";
/// Content security policy: only the page's own content, and no frames.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; frame-ancestors 'none'";

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/login", get(page).post(log_in))
        .route("/login/kerberos", post(log_in_with_ticket))
        .route("/login/provider", post(begin_provider_login))
        .route(PROVIDER_CALLBACK, get(finish_provider_login))
        .route("/logout", post(log_out))
}

/// The page of this server to open after the login: path and query.
#[derive(Debug, Clone, PartialEq, Eq)]
struct NextPage(String);

impl FromStr for NextPage {
    type Err = ();

    /// Refuses addresses of other servers. Browsers also treat paths that begin with `//` or `/\` as such addresses.
    /// They ignore tabs and line breaks, so these characters can hide such a beginning.
    fn from_str(path: &str) -> Result<Self, ()> {
        let fits = |byte: u8| byte.is_ascii_graphic() && byte != b'\\';
        let is_path = path.starts_with('/') && !path.starts_with("//") && path.bytes().all(fits);
        let is_path = is_path && path.len() <= MAX_NEXT_BYTES;
        is_path.then(|| Self(path.to_owned())).ok_or(())
    }
}

impl Default for NextPage {
    fn default() -> Self {
        Self("/".to_owned())
    }
}

impl NextPage {
    fn of(uri: &Uri) -> Result<Self, Problem> {
        let mut query = Query::of(uri, &["next"]);
        let allowed = "a path of this server, such as /statements, of at most 2048 bytes";
        let next = query.parsed("next", allowed);
        query.finish()?;
        Ok(next.unwrap_or_default())
    }

    /// Returns the path of the route `login`, with `self` as a query parameter. After the login, the route redirects to
    /// the page `self`.
    fn after(&self, login: &str) -> String {
        let next = utf8_percent_encode(&self.0, NON_ALPHANUMERIC);
        format!("{login}?next={next}")
    }
}

/// Redirects users without a valid credential to the login page, which then leads back to the requested page.
pub(crate) async fn pages_to_login<F: Future<Output = Response>>(
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let accept = text_of(request.headers(), header::ACCEPT);
    let is_page = request.method() == Method::GET
        && accept.is_some_and(|accept| accept.contains("text/html"))
        && !request.uri().path().starts_with("/api/");
    let page = request.uri().path_and_query().map(ToString::to_string);
    let response = next(request).await;
    let problem = response.extensions().get::<Problem>();
    if is_page && problem.is_some_and(|it| it.code() == ErrorCode::Unauthenticated) {
        let page: NextPage = page.and_then(|it| it.parse().ok()).unwrap_or_default();
        Redirect::to(&page.after("/login")).into_response()
    } else {
        response
    }
}

/// Shows the login page, or redirects users who are already logged in.
async fn page(
    State(api): State<Api>,
    credentials: RequestCredentials,
    uri: Uri,
) -> Result<Response, Problem> {
    let next = NextPage::of(&uri)?;
    let services = api.services();
    if credentials.has_token() {
        // Waits for the newest data of the cluster, because another node may have created the token a moment ago.
        // Without a leader, the token is checked with this node's data.
        let _ = services
            .core
            .catch_up(&services.core.caller(Instant::now()))
            .await;
    }
    match credentials.access(&api).await.caller() {
        Ok(_) => Ok(Redirect::to(&next.0).into_response()),
        Err(_) => Ok(login_page(&api, &next, None)),
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum LoginForm {
    Token { token: String },
    Password { name: String, password: String },
}

async fn log_in(
    State(api): State<Api>,
    credentials: RequestCredentials,
    parts: Parts,
    Form(form): Form<LoginForm>,
) -> Result<Response, Problem> {
    let (next, origin) = (NextPage::of(&parts.uri)?, check_origin(&parts)?);
    let (token, by) = match form {
        LoginForm::Token { token } => (token.trim().to_owned(), "token"),
        LoginForm::Password { name, password } => (password_as_token(&name, &password), "password"),
    };
    let authorization = format!("Bearer {token}");
    // Without a leader, a login only stores the token in the browser. Each page checks it again.
    let checked = if by == "token" {
        credentials.for_diagnosis()
    } else {
        credentials.clone()
    };
    let access = checked.access_with(&api, Some(authorization.as_bytes()));
    let caller = access.await.caller();
    let identity = caller.as_ref().ok().and_then(|it| it.identity().cloned());
    Ok(match (caller, identity) {
        (Ok(caller), Some(identity)) => {
            match api
                .services()
                .auth
                .browser_token(&caller, &token, &identity)
                .await
            {
                Ok(token) => {
                    let user = identity.user.as_str();
                    logged_in(&api, &credentials, &next, &origin, &token, user, by)
                }
                Err(error) => failed(&api, &credentials, &next, &error),
            }
        }
        // Authentication is off.
        (Ok(_), None) => Redirect::to(&next.0).into_response(),
        (Err(error), _) => failed(&api, &credentials, &next, &error),
    })
}

/// Asks the browser for a Kerberos ticket, and logs in with it. A browser without a ticket shows the login page.
async fn log_in_with_ticket(
    State(api): State<Api>,
    mut credentials: RequestCredentials,
    parts: Parts,
) -> Result<Response, Problem> {
    let (next, origin) = (NextPage::of(&parts.uri)?, check_origin(&parts)?);
    let leader_wait = api.services().core.options().leader_wait;
    let Some(ticket) = api
        .middleware()
        .check_ticket(&parts.headers, leader_wait)
        .await
    else {
        let error = ServiceError::new(ErrorCode::Unauthenticated, "there is no ticket");
        let mut challenge = login_page(&api, &next, Some(&error));
        if api.middleware().accepts_tickets() {
            add_challenge(&mut challenge);
        }
        return Ok(challenge);
    };
    let login = async {
        let ticket = ticket?;
        credentials.peer.kerberos = Some(Arc::new(Ok(ticket.claims.clone())));
        let caller = credentials.access_with(&api, None).await.caller()?;
        let (token, _) = api.services().auth.login_token(&caller, LOGIN_NAME).await?;
        let user = caller.user().as_str();
        let mut response = logged_in(&api, &credentials, &next, &origin, &token, user, "kerberos");
        ticket.add_reply(&mut response);
        Ok(response)
    };
    let login = login.await;
    Ok(login.unwrap_or_else(|error| failed(&api, &credentials, &next, &error)))
}

/// Redirects to the identity provider.
async fn begin_provider_login(
    State(api): State<Api>,
    credentials: RequestCredentials,
    parts: Parts,
) -> Result<Response, Problem> {
    let (next, origin) = (NextPage::of(&parts.uri)?, check_origin(&parts)?);
    let attempt = format!("{} {origin} {}", random_secret(), next.0);
    let back = format!("{origin}{PROVIDER_CALLBACK}");
    match api.services().auth.begin_login(&attempt, &back).await {
        Ok(url) => {
            let attempt = set_cookie(LOGIN_COOKIE, &attempt, LOGIN_COOKIE_SECONDS, &origin);
            Ok(([(header::SET_COOKIE, attempt)], Redirect::to(&url)).into_response())
        }
        Err(error) => Ok(failed(&api, &credentials, &next, &error)),
    }
}

/// Handles the redirect back from the identity provider.
async fn finish_provider_login(
    State(api): State<Api>,
    credentials: RequestCredentials,
    answer: Result<Parameters<AuthorizationResponse>, QueryRejection>,
    parts: Parts,
) -> Response {
    let attempt =
        cookie(&parts.headers, LOGIN_COOKIE, credentials.peer.has_tls).unwrap_or_default();
    let mut words = attempt.splitn(3, ' ').skip(1);
    let origin = words.next().unwrap_or_default();
    let next = words.next().and_then(|next| next.parse().ok());
    let (Some(next), Ok(Parameters(answer))) = (next, answer) else {
        // The provider has refused, or the login took too long.
        let error = ServiceError::new(ErrorCode::Unauthenticated, "no login is under way");
        return failed(&api, &credentials, &NextPage::default(), &error);
    };
    let services = api.services();
    let caller = services.core.caller(Instant::now());
    let caller = caller.with_address(credentials.peer.address);
    let back = format!("{origin}{PROVIDER_CALLBACK}");
    let login = services
        .auth
        .finish_login(&caller, &attempt, &back, &answer);
    match login.await {
        Ok((token, user)) => {
            let over = [(header::SET_COOKIE, set_cookie(LOGIN_COOKIE, "", 0, origin))];
            let response = logged_in(&api, &credentials, &next, origin, &token, &user, "provider");
            (AppendHeaders(over), response).into_response()
        }
        Err(error) => failed(&api, &credentials, &next, &error),
    }
}

async fn log_out(
    State(api): State<Api>,
    credentials: RequestCredentials,
    parts: Parts,
) -> Result<Response, Problem> {
    let origin = check_origin(&parts)?;
    let mut query = Query::of(&parts.uri, &["user"]);
    let opened_by = query.parsed::<UserName>("user", "the name of the user who opened the page");
    query.finish()?;
    let services = api.services();
    match credentials.access(&api).await.caller() {
        Ok(caller) => {
            if opened_by.is_some_and(|user| user != *caller.user()) {
                // Another user has logged in since the page was opened, and stays logged in.
                return Ok(Redirect::to("/").into_response());
            }
            services.auth.log_out(&caller).await?;
            let user = caller.user().as_str();
            services
                .core
                .audit_login("logout", user, credentials.peer.address, "");
        }
        Err(error) if error.code == ErrorCode::Unauthenticated => {}
        Err(error) => return Err(error.into()),
    }
    let over = set_cookie(TOKEN, "", 0, &origin);
    Ok(([(header::SET_COOKIE, over)], Redirect::to("/login")).into_response())
}

/// Sets the cookie with the token, and redirects to the next page.
fn logged_in(
    api: &Api,
    credentials: &RequestCredentials,
    next: &NextPage,
    origin: &str,
    token: &str,
    user: &str,
    by: &str,
) -> Response {
    let services = api.services();
    services
        .core
        .audit_login("login", user, credentials.peer.address, by);
    let lifetime = services.core.options().config.security.login.lifetime;
    let cookie = set_cookie(TOKEN, token, lifetime.as_secs(), origin);
    ([(header::SET_COOKIE, cookie)], Redirect::to(&next.0)).into_response()
}

fn failed(
    api: &Api,
    credentials: &RequestCredentials,
    next: &NextPage,
    error: &ServiceError,
) -> Response {
    credentials.record_refusal(api, error);
    login_page(api, next, Some(error))
}

fn login_page(api: &Api, next: &NextPage, error: Option<&ServiceError>) -> Response {
    let alert = error.map(|error| match error.code {
        ErrorCode::Unauthenticated if error.disabled_user().is_none() => "The login has failed.",
        _ => &error.message,
    });
    let body = html! {
        h1 { "Libra" }
        @if let Some(alert) = alert { p role="alert" { (alert) } }
        @if api.services().auth.has_sign_on() {
            form method="post" action=(next.after("/login/provider")) {
                button { "Log in with single sign-on" }
            }
        }
        @if api.middleware().accepts_tickets() {
            form method="post" action=(next.after("/login/kerberos")) {
                button { "Log in with Kerberos" }
            }
        }
        @if api.services().auth.accepts_passwords() {
            form method="post" action=(next.after("/login")) {
                label for="name" { "Name" }
                input #name name="name" autocomplete="username" autocapitalize="none" required;
                label for="password" { "Password" }
                input #password name="password" type="password" autocomplete="current-password" required;
                button { "Log in with password" }
            }
        }
        @if api.services().auth.accepts_tokens() {
            form method="post" action=(next.after("/login")) {
                label for="token" { "Token" }
                input #token name="token" type="password" autocomplete="current-password" required;
                button { "Log in" }
            }
        } @else {
            p { "This server authenticates users by client certificate. Your browser did not send a valid \
                certificate." }
        }
    };
    let status = error.map_or(200, |error| error.code.kind().status);
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = [
        (header::CACHE_CONTROL, "no-store"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
    ];
    let mut response = (status, headers, frame("Log in", &body)).into_response();
    response.extensions_mut().insert(KeepBody);
    response
}

/// The HTML document around the content.
fn frame(title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                // Without this, browsers request `/favicon.ico`, which does not exist.
                link rel="icon" href="data:,";
                title { (title) " - Libra" }
                style { (STYLE) }
                // If the user comes from a page of another node, the URL can contain what the user had typed there.
                // This script stores the text in the browser until the user has logged in.
                script src=(SCRIPT.path()) {}
            }
            body { main { (body) } }
        }
    }
}
