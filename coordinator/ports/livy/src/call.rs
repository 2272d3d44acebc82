//! Authentication, limits and audit of each request.

use std::panic::AssertUnwindSafe;

use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequestParts, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use http::request::Parts;
use http::{Method, header};
use libra_middleware::tls::Peer;
use libra_middleware::{
    Access, CountedResponse, ForeignUsers, LEADER_WAIT, Middleware, authorization,
    check_header_size, check_query, login_name, named_pool, named_user, proxied_user,
    statement_tags, wants_cache, with_leader_wait,
};
use libra_proto::types::{BatchId, JobId};
use libra_service::{Caller, Created, Credentials, Limit, ServiceError, bearer_token};

use crate::Services;
use crate::numbers::prefix_of;
use crate::refusal::Refusal;
use crate::request::invalid_request;

/// An authenticated request.
#[derive(Clone, FromRequestParts)]
#[from_request(via(Extension))]
pub(crate) struct Call {
    pub(crate) services: Services,
    pub(crate) caller: Caller,
    /// The pool in the header `x-libra-pool`.
    pool: Option<String>,
    /// The tags in the header `x-libra-tags`.
    pub(crate) tags: Vec<String>,
    /// The header `x-libra-cache`.
    pub(crate) cache: Option<bool>,
    foreign_users: ForeignUsers,
}

impl Call {
    /// Returns this call for the body's `proxyUser`, or for the owner of a session.
    ///
    /// # Errors
    /// When the caller may not act for that user, or the request names another user too.
    pub(crate) async fn for_proxy_user(self, name: Option<&str>) -> Result<Self, ServiceError> {
        let user = name
            .map(|it| proxied_user(&self.caller, "proxyUser", it))
            .transpose()?;
        let caller = self
            .services
            .auth
            .act_for(self.caller, user.flatten())
            .await?;
        self.foreign_users.check(&caller)?;
        Ok(Self { caller, ..self })
    }

    /// The pool for a new session or batch: the pool in the header, or the pool that `queue` names. Other clusters have
    /// different queue names, so an unknown queue means the user's default pool.
    pub(crate) fn pool(&self, queue: Option<&str>) -> String {
        let is_pool = |name: &&str| self.services.pools.has_pool(name);
        self.pool
            .clone()
            .or_else(|| queue.filter(is_pool).map(str::to_owned))
            .unwrap_or_else(|| self.services.pools.default_pool(&self.caller))
    }
}

/// Authenticates a request, and lets it pass to its route. The last middleware before the routes.
pub(crate) async fn around(
    State(middleware): State<Middleware>,
    State(services): State<Services>,
    request: Request,
    next: Next,
) -> Response {
    let next = |request| check_and_run(&middleware, services, request, next);
    middleware.negotiate(request, LEADER_WAIT, next).await
}

async fn check_and_run(
    middleware: &Middleware,
    services: Services,
    request: Request,
    next: Next,
) -> Response {
    let operation = format!("{} {}", request.method(), request.uri().path());
    let (parts, body) = request.into_parts();
    let request = Request::from_parts(parts.clone(), body);
    let header_bytes = services.core.options().config.limits.header_bytes;
    let checked = check_header_size(&parts.headers, header_bytes)
        .and_then(|()| middleware.check_page(&request));
    let access = match checked {
        Ok(()) => authenticate(middleware, &operation, &parts).await,
        Err(error) => middleware.no_access(operation, Peer::of(&parts).address, error),
    };
    let response = handle(&services, &access, request, next).await;
    let response = response.unwrap_or_else(|error| Refusal::from(error).into_response());
    let has_reason = response.extensions().get::<Refusal>().is_some();
    let response = if response.status().is_client_error() && !has_reason {
        // axum has refused the path or the query, with an answer that is not JSON.
        let message = "a number in the path or the query is not valid";
        Refusal::from(invalid_request(message)).into_response()
    } else {
        response
    };
    if let Some(Refusal(error)) = response.extensions().get() {
        access.report_error(error);
    }
    response
}

async fn authenticate(middleware: &Middleware, operation: &str, request: &Parts) -> Access {
    let (peer, headers) = (Peer::of(request), &request.headers);
    // Browsers add a certificate or a password also to requests from pages of other web sites.
    let is_from_page = headers.contains_key(header::ORIGIN);
    let credentials = Credentials {
        authorization: authorization(headers)
            .filter(|it| !is_from_page || bearer_token(it).is_some()),
        certificate: peer.user().filter(|_| !is_from_page),
        resource: None,
    };
    let named = named_user(headers, &request.uri);
    middleware
        .access_with_retries(operation, &peer, credentials, named, true)
        .await
}

async fn handle(
    services: &Services,
    access: &Access,
    mut request: Request,
    next: Next,
) -> Result<Response, ServiceError> {
    let statement = number_in_path(&request, "{statement}").map(JobId);
    let caller = match statement {
        Some(_) => access.caller_for_statement()?,
        None => access.caller()?,
    };
    let caller = with_leader_wait(caller);
    let batch = number_in_path(&request, "{batch}").map(|it| Created::Batch(BatchId(it)));
    let session = number_in_path(&request, "{session}").and_then(prefix_of);
    let caller = match batch.or(session.map(Created::LivySession)) {
        Some(created) => services.auth.act_for_owner(caller, created).await?,
        None => caller,
    };
    let holder = services.core.holder(caller.identity());
    let _held = holder.hold(Limit::Requests, 1)?;
    let (headers, uri) = (request.headers(), request.uri());
    check_query(uri, &["from", "size", "order"])?;
    let login = authorization(headers).filter(|_| !access.has_named_user());
    let call = Call {
        services: services.clone(),
        caller: caller.with_unchecked_name(login.and_then(login_name)),
        pool: named_pool(headers)?,
        tags: statement_tags(headers),
        cache: wants_cache(headers)?,
        foreign_users: ForeignUsers::of(headers, uri),
    };
    // A POST is checked later, because its user comes from its body or its session.
    if request.method() != Method::POST || statement.is_some() {
        call.foreign_users.check(&call.caller)?;
    }
    request.extensions_mut().insert(call);
    let has_grace = access.has_expired() || statement.is_none_or(|job| access.has_submitted(job));
    let response = AssertUnwindSafe(next.run(request)).catch_unwind();
    match access.run_while_valid(has_grace, response).await? {
        Ok(response) => Ok(response.map(|body| Body::new(CountedResponse { body, holder }))),
        Err(_) => Err(ServiceError::internal("a route panicked")),
    }
}

/// The number that the path has in place of `parameter`, if it has one.
fn number_in_path(request: &Request, parameter: &str) -> Option<u64> {
    let route = request.extensions().get::<MatchedPath>()?.as_str();
    let position = route.split('/').position(|part| part == parameter)?;
    request.uri().path().split('/').nth(position)?.parse().ok()
}
