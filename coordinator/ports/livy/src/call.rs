//! Authentication, limits and audit of each request.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use axum::extract::{FromRequestParts, MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Uri, header};
use libra_front::tls::Peer;
use libra_front::{
    Access, ForeignUsers, Front, POOL, check_query, claimed_user, name_and_password, named_user,
    parse_header, proxied_user, statement_tags, wants_reuse,
};
use libra_proto::types::{BatchId, JobId};
use libra_service::{
    Caller, Created, Credentials, ErrorCode, Limit, PoolName, ServiceError, bearer_token,
};
use tokio::time::{Instant, sleep};

use crate::Services;
use crate::numbers::prefix_of;
use crate::refusal::Refusal;

/// How long a request waits for a leader of the cluster. An election takes less than a second, and Airflow fails its task
/// at the first 503.
const LEADER_WAIT: Duration = Duration::from_secs(30);
/// Pause before a credential is checked again because no leader was known.
const RETRY_EVERY: Duration = Duration::from_millis(50);

/// An authenticated request.
#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) caller: Caller,
    /// The pool in the header `x-libra-pool`.
    pub(crate) pool: Option<PoolName>,
    /// The tags in the header `x-libra-tags`.
    pub(crate) tags: Vec<String>,
    /// The header `x-libra-reuse`.
    pub(crate) reuse: Option<bool>,
    foreign_users: ForeignUsers,
}

impl<S: Sync> FromRequestParts<S> for Call {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let call = parts.extensions.get::<Self>().cloned();
        call.ok_or_else(|| ServiceError::internal("a request without a caller").into())
    }
}

impl Call {
    fn new(headers: &HeaderMap, uri: &Uri, caller: Caller) -> Result<Self, ServiceError> {
        check_query(uri, &["from", "size", "order"])?;
        let is_named = named_user(headers, uri)?.is_some();
        let login = headers.get(header::AUTHORIZATION).filter(|_| !is_named);
        let claimed = login.and_then(|it| name_and_password(it.as_bytes()));
        Ok(Self {
            caller: caller.with_unchecked_name(claimed.map(|(name, _)| claimed_user(&name))),
            pool: parse_header(headers, POOL)?,
            tags: statement_tags(headers),
            reuse: wants_reuse(headers)?,
            foreign_users: ForeignUsers::of(headers, uri),
        })
    }

    /// Returns this call for the body's `proxyUser`.
    ///
    /// # Errors
    /// When the caller may not act for that user, or the request names another user too.
    pub(crate) async fn for_proxy_user(
        self,
        services: &Services,
        name: Option<&str>,
    ) -> Result<Self, ServiceError> {
        let user = name
            .map(|it| proxied_user(&self.caller, "proxyUser", it))
            .transpose()?;
        let caller = services.auth.act_for(self.caller, user.flatten()).await?;
        self.foreign_users.check(&caller)?;
        Ok(Self { caller, ..self })
    }

    /// Returns this call for the owner of a session.
    ///
    /// # Errors
    /// When the caller may not act for the owner, or the request names another user too.
    pub(crate) async fn for_owner(
        self,
        services: &Services,
        owner: &str,
    ) -> Result<Self, ServiceError> {
        self.for_proxy_user(services, Some(owner)).await
    }

    /// The pool for a new session or batch: the pool in the header, or the pool that `queue` names. Other clusters have
    /// different queue names, so an unknown queue means the user's default pool.
    pub(crate) fn pool(&self, services: &Services, queue: Option<&str>) -> String {
        let is_pool = |name: &&str| services.pools.has_pool(name);
        let named = self.pool.as_ref().map(ToString::to_string);
        named
            .or_else(|| queue.filter(is_pool).map(str::to_owned))
            .unwrap_or_else(|| services.pools.default_pool(&self.caller))
    }
}

/// Authenticates a request, and lets it pass to its route. The last middleware before the routes.
pub(crate) async fn around(
    State(front): State<Front>,
    State(services): State<Services>,
    request: Request,
    next: Next,
) -> Response {
    let operation = format!("{} {}", request.method(), request.uri().path());
    let (parts, body) = request.into_parts();
    let request = Request::from_parts(parts.clone(), body);
    let access = match check_head(&front, &services, &request) {
        Ok(()) => authenticate(&front, operation, &parts).await,
        Err(error) => {
            let peer = parts.extensions.get::<Peer>();
            front.no_access(operation, peer.and_then(|peer| peer.address), error)
        }
    };
    let response = handle(&services, &access, request, next).await;
    let response = response.unwrap_or_else(|error| Refusal::from(error).into_response());
    let has_reason = response.extensions().get::<Refusal>().is_some();
    let response = if response.status().is_client_error() && !has_reason {
        // axum has refused the path or the query, with an answer that is not JSON.
        let message = "a number in the path or the query is not valid";
        Refusal::from(ServiceError::new(ErrorCode::InvalidRequest, message)).into_response()
    } else {
        response
    };
    if let Some(Refusal(error)) = response.extensions().get() {
        access.record_error(error);
        if let Some(cause) = &error.cause {
            tracing::error!(cause, "a request of a Livy client failed");
        }
    }
    response
}

/// Refuses long headers, and requests that the page of another web site may have sent.
fn check_head(front: &Front, services: &Services, request: &Request) -> Result<(), ServiceError> {
    let max = services.core.options().config.limits.header_bytes;
    let headers = request.headers().iter();
    let bytes: usize = headers.map(|(n, v)| n.as_str().len() + v.len() + 4).sum();
    if bytes > max {
        let message = format!(
            "the headers have {bytes} bytes, at most {max} are allowed (libra.limits.header-bytes)"
        );
        return Err(ServiceError::new(ErrorCode::HeadersTooLarge, message));
    }
    front.check_page(request)
}

/// Authenticates a request. Waits for a leader if none is known, because checking a token needs a leader. Also waits for the
/// LDAP directory, because a client takes a failed poll for a failed job.
async fn authenticate(front: &Front, operation: String, request: &Parts) -> Access {
    let peer = request.extensions.get::<Peer>();
    let peer = peer.cloned().unwrap_or_default();
    let authorization = request.headers.get(header::AUTHORIZATION);
    let authorization = authorization.map(HeaderValue::as_bytes);
    // Browsers add a certificate or a password also to requests from pages of other web sites.
    let is_from_page = request.headers.contains_key(header::ORIGIN);
    let until = Instant::now() + LEADER_WAIT;
    loop {
        let credentials = Credentials {
            authorization: authorization.filter(|it| !is_from_page || bearer_token(it).is_some()),
            certificate: peer.user().filter(|_| !is_from_page),
            resource: None,
        };
        let access = front.access(operation.as_str(), &peer, credentials).await;
        let access = access
            .acting_for(named_user(&request.headers, &request.uri))
            .await;
        let is_outage = access.caller_for_statement().is_err_and(|error| {
            matches!(
                error.code,
                ErrorCode::NoLeader | ErrorCode::NoIdentityProvider
            )
        });
        if !is_outage || Instant::now() >= until {
            return access;
        }
        sleep(RETRY_EVERY).await;
    }
}

async fn handle(
    services: &Services,
    access: &Access,
    request: Request,
    next: Next,
) -> Result<Response, ServiceError> {
    let statement = number_in_path(&request, "{statement}").map(JobId);
    let caller = match statement {
        Some(_) => access.caller_for_statement()?,
        None => access.caller()?,
    };
    let caller = caller.with_leader_deadline(Instant::now() + LEADER_WAIT);
    let batch = number_in_path(&request, "{batch}").map(|it| Created::Batch(BatchId(it)));
    let session = number_in_path(&request, "{session}").and_then(prefix_of);
    let caller = match batch.or(session.map(Created::LivySession)) {
        Some(created) => services.auth.act_for_owner(caller, created).await?,
        None => caller,
    };
    let _held = services
        .core
        .holder(caller.identity())
        .hold(Limit::Requests, 1)?;
    let mut request = request;
    let call = Call::new(request.headers(), request.uri(), caller)?;
    // The user of a POST is known only when its body or its session is.
    if request.method() != Method::POST || statement.is_some() {
        call.foreign_users.check(&call.caller)?;
    }
    request.extensions_mut().insert(call);
    let has_grace = access.has_expired() || statement.is_none_or(|job| access.has_submitted(job));
    let response = AssertUnwindSafe(next.run(request)).catch_unwind();
    match access.run_while_valid(has_grace, response).await? {
        Ok(response) => Ok(response),
        Err(_) => Err(ServiceError::internal("a route panicked")),
    }
}

/// The number that the path has in place of `parameter`, if it has one.
fn number_in_path(request: &Request, parameter: &str) -> Option<u64> {
    let route = request.extensions().get::<MatchedPath>()?.as_str();
    let position = route.split('/').position(|part| part == parameter)?;
    request.uri().path().split('/').nth(position)?.parse().ok()
}
