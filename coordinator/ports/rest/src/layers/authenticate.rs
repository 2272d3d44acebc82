//! Authenticates REST requests. Requests to the API reach their handler only with a valid credential.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, MatchedPath, Request};
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Method, header};
use hyper::body::{Body as _, Frame, SizeHint};
use libra_middleware::tls::Peer;
use libra_middleware::{Access, ForeignUsers, named_user};
use libra_proto::types::{BatchId, JobId, UserName};
use libra_service::{Credentials, Purpose, ServiceError, bearer_token};

use crate::problem::Problem;
use crate::{Api, browser};

/// A response body longer than this limit is interrupted when the client's credential becomes invalid.
const MAX_SHORT_BODY_BYTES: u64 = 64 << 10;

/// The only route of the API that answers without a leader, whatever the credential.
const CLUSTER_PATH: &str = "/api/v1/cluster";

/// The credentials in a request.
#[derive(Debug, Clone)]
pub(crate) struct RequestCredentials {
    /// Method and path, for the audit log.
    operation: String,
    /// The header `Authorization`. If the request has none, the token in the cookie takes its place.
    authorization: Option<HeaderValue>,
    pub peer: Peer,
    purpose: Purpose,
    /// The user for whom the sender wants to act.
    named: Result<Option<UserName>, ServiceError>,
    foreign_users: ForeignUsers,
    /// See [`Credentials::resource`].
    pub resource: Option<String>,
    /// Set if a page of another web site may have sent the request. Cookie and certificate are then not accepted.
    foreign_page: Option<Problem>,
}

impl<S: Sync> FromRequestParts<S> for RequestCredentials {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(parts))
    }
}

impl RequestCredentials {
    pub(crate) fn of(parts: &Parts) -> Self {
        let peer = parts.extensions.get::<Peer>().cloned().unwrap_or_default();
        let sent = parts.headers.get(header::AUTHORIZATION);
        let cookie = browser::cookie(&parts.headers, browser::TOKEN, peer.has_tls);
        // A password from a browser is ignored: it may be meant for a proxy, and is also sent for pages of other web
        // sites.
        let takes_password = cookie.is_none() && !browser::has_sent(&parts.headers);
        let header = sent.filter(|value| {
            bearer_token(value.as_bytes()).is_some() || (takes_password && peer.user().is_none())
        });
        // User headers from a browser are not checked: it has one user, whom a reverse proxy may know by another name.
        let foreign_users = if takes_password {
            ForeignUsers::of(&parts.headers, &parts.uri)
                .with_unused_login(sent.filter(|_| header.is_none()))
        } else {
            ForeignUsers::default()
        };
        // Browsers add cookies and certificates also to requests from pages of other web sites.
        let has_certificate = parts.headers.contains_key(header::ORIGIN) && peer.user().is_some();
        let reads = [Method::GET, Method::HEAD, Method::OPTIONS].contains(&parts.method);
        let is_checked = !reads && header.is_none() && (cookie.is_some() || has_certificate);
        let cookie = cookie.and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok());
        Self {
            operation: format!("{} {}", parts.method, parts.uri.path()),
            authorization: header.cloned().or(cookie),
            peer,
            purpose: Purpose::Work,
            named: named_user(&parts.headers, &parts.uri),
            foreign_users,
            resource: None,
            foreign_page: is_checked
                .then(|| browser::check_origin(parts).err())
                .flatten(),
        }
    }

    /// The same credentials, which a node without a leader accepts too. See [`Purpose::Diagnosis`].
    pub(crate) fn for_diagnosis(&self) -> Self {
        Self {
            purpose: Purpose::Diagnosis,
            ..self.clone()
        }
    }

    /// Whether there is a token, and not only a certificate.
    pub(crate) fn has_token(&self) -> bool {
        self.authorization.is_some()
    }

    /// Authenticates the request, for the user whom it names.
    pub(crate) async fn access(&self, api: &Api) -> Access {
        let authorization = self.authorization.as_ref().map(HeaderValue::as_bytes);
        let access = self.access_with(api, authorization).await;
        let access = access.acting_for(self.named.clone()).await;
        access.refusing(&self.foreign_users)
    }

    /// Authenticates the request with another value of `Authorization`, for the owner of that credential.
    pub(crate) async fn access_with(&self, api: &Api, authorization: Option<&[u8]>) -> Access {
        let operation = self.operation.as_str();
        if let Some(problem) = &self.foreign_page {
            let error = problem.error().clone();
            return api
                .middleware()
                .no_access(operation, self.peer.address, error);
        }
        let certificate = authorization.is_none().then(|| self.peer.user());
        let credentials = Credentials {
            authorization,
            certificate: certificate.flatten(),
            resource: self.resource.as_deref(),
        };
        api.middleware()
            .access_for(self.purpose, operation, &self.peer, credentials)
            .await
    }

    /// Records a refused login in the audit log.
    pub(crate) fn record_refusal(&self, api: &Api, error: &ServiceError) {
        let (operation, address) = (&*self.operation, self.peer.address);
        let access = api
            .middleware()
            .no_access(operation, address, error.clone());
        access.record_error(error);
    }
}

/// Lets programs log in with Kerberos. Console pages need the console's own cookie instead, so that logout works.
pub(crate) async fn negotiate<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let path = request.uri().path();
    let is_for_programs = api.middleware().accepts_tickets()
        && ["/api/", "/actuator/", "/mcp"]
            .iter()
            .any(|it| path.starts_with(it))
        && browser::cookie(request.headers(), browser::TOKEN, false).is_none();
    if is_for_programs {
        let leader_wait = api.services().core.options().leader_wait;
        Box::pin(api.middleware().negotiate(request, leader_wait, next)).await
    } else {
        next(request).await
    }
}

/// Refuses requests without a valid credential, except OPTIONS requests, which browsers send without a credential.
pub(crate) async fn authenticate<F: Future<Output = Response>>(
    api: &Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    if request.method() == Method::OPTIONS {
        return next(request).await;
    }
    let (parts, body) = request.into_parts();
    let mut credentials = RequestCredentials::of(&parts);
    if parts.uri.path() == CLUSTER_PATH {
        credentials = credentials.for_diagnosis();
    }
    let mut request = Request::from_parts(parts, body);
    let access = credentials.access(api).await;
    let work = work_of(&request);
    let caller = match work {
        Some(_) => access.caller_for_statement(),
        None => access.caller(),
    };
    let caller = caller.map_err(Problem::from).and_then(|caller| {
        browser::check_page_user(request.headers(), caller.identity()).map(|()| caller)
    });
    let response = match caller {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            run_while_valid(&access, work.flatten(), next(request)).await
        }
        Err(error) => error.into_response(),
    };
    if let Some(problem) = response.extensions().get::<Problem>() {
        access.record_error(problem.error());
    }
    response
}

/// A statement or a batch.
#[derive(Debug, Clone, Copy)]
enum Work {
    Statement(JobId),
    Batch(BatchId),
}

impl Work {
    /// Whether this statement or batch was submitted with the request's credential.
    fn is_of(self, access: &Access) -> bool {
        match self {
            Self::Statement(job) => access.has_submitted(job),
            Self::Batch(id) => access.has_submitted_batch(id),
        }
    }
}

/// The statement or batch that the path names. `None` = the route has no such id. `Some(None)` = the id is invalid.
fn work_of(request: &Request) -> Option<Option<Work>> {
    let route = request.extensions().get::<MatchedPath>()?.as_str();
    let is_id = |part: &str| part == "{jobId}" || part == "{batchId}";
    let position = route.split('/').position(is_id)?;
    let name = request.uri().path().split('/').nth(position);
    let name = name.unwrap_or_default();
    let statement = name.parse().ok().map(Work::Statement);
    Some(statement.or_else(|| name.parse().ok().map(Work::Batch)))
}

/// Handles the request, and aborts it if its credential is revoked. A request is allowed to finish if its credential only
/// expires meanwhile, because the client needs the id of a statement that the request has submitted.
async fn run_while_valid(
    access: &Access,
    work: Option<Work>,
    response: impl Future<Output = Response>,
) -> Response {
    // Requests about work that was submitted with this credential may continue after the credential has expired. If the
    // credential had expired before the request arrived, the service finds only such work.
    let has_grace = access.has_expired() || work.is_none_or(|work| work.is_of(access));
    let response = match access.run_while_valid(has_grace, response).await {
        Ok(response) => response,
        Err(error) => return Problem::from(error).into_response(),
    };
    // A revocation cancels statements. The client must get this reason, not just a cancelled statement.
    if let Some(error) = work.and_then(|_| access.revocation()) {
        return Problem::from(error).into_response();
    }
    let length = response.body().size_hint().exact();
    if length.is_some_and(|bytes| bytes <= MAX_SHORT_BODY_BYTES) {
        return response;
    }
    let access = access.clone();
    let has_submitted = work.is_some_and(|work| work.is_of(&access));
    let invalid = async move { access.until_invalid(has_submitted).await }.boxed();
    response.map(|body| Body::new(WhileValid { body, invalid }))
}

/// A response body that fails when the client's credential becomes invalid.
struct WhileValid {
    body: Body,
    invalid: BoxFuture<'static, ServiceError>,
}

impl hyper::body::Body for WhileValid {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Poll::Ready(error) = self.invalid.poll_unpin(context) {
            return Poll::Ready(Some(Err(axum::Error::new(error))));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
