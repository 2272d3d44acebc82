//! Logins with Kerberos: `Negotiate` over HTTP (RFC 4559), and what it shares with SASL.
//!
//! **Invariant:** a browser adds tickets and cookies also to the requests of other web sites. So [`Middleware::negotiate`]
//! ignores both in a request that a page has sent. The console checks the origin itself, and then gets a token.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use libra_identity::kerberos::{Acceptor, Cause};
use libra_proto::registry::UseKerberosToken;
use libra_proto::types::UserName;
use libra_service::{Caller, Claims, ErrorCode, ServiceError};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

pub use libra_config::Protection;
pub use libra_identity::kerberos::{Accepted, Context};

use super::headers::authorization;
use super::pages::SEC_FETCH_SITE;
use super::tls::Peer;
use super::{LEADER_WAIT, Middleware};

/// Clients of HiveServer2 keep only the cookie of this name.
const COOKIE: &str = "hive.server2.auth";
/// A cookie is refused this long before it expires. Otherwise it could expire between the check of the HTTP request and
/// the check of the call in it. Clients log in again only if the first check fails.
const COOKIE_MARGIN_MS: u64 = 5_000;
/// The largest token of Active Directory has 48,000 bytes.
const MAX_TOKEN_CHARS: usize = 64 << 10;

/// The default in `krb5.conf`. Another node may allow this skew even if this node allows less.
const DEFAULT_CLOCK_SKEW: Duration = Duration::from_mins(5);

/// The token in a header `Authorization`. `None` if it has another scheme. Hive JDBC puts a colon before the token.
pub fn negotiate_token(authorization: &[u8]) -> Option<Result<Vec<u8>, Cause>> {
    let (scheme, rest) = authorization.split_at_checked("Negotiate".len())?;
    let is_whole_word = rest.first().is_none_or(|it| b" :".contains(it));
    (scheme.eq_ignore_ascii_case(b"Negotiate") && is_whole_word).then(|| {
        let rest = rest.trim_ascii();
        let text = rest.strip_prefix(b":").unwrap_or(rest).trim_ascii();
        let text = Some(text).filter(|it| (1..=MAX_TOKEN_CHARS).contains(&it.len()));
        text.and_then(|it| BASE64_STANDARD.decode(it).ok())
            .ok_or(Cause::NotKerberos)
    })
}

/// The value of the first cookie that stands for a ticket.
pub fn ticket_cookie(headers: &HeaderMap) -> Option<&str> {
    let all = headers.get_all(header::COOKIE).into_iter();
    let mut cookies = all
        .filter_map(|it| it.to_str().ok())
        .flat_map(|it| it.split([';', ',']));
    let value = cookies.find_map(|it| it.trim().strip_prefix(COOKIE)?.strip_prefix('='));
    value.map(|it| it.trim_matches('"'))
}

/// A ticket or a cookie that is valid, with the headers for the answer.
pub struct Negotiated {
    /// The user, and when the login expires.
    pub claims: Claims,
    cookie: Option<String>,
    reply: Option<HeaderValue>,
}

impl Negotiated {
    /// Adds the proof of this node, for a client that wants mutual authentication.
    pub fn add_reply(&self, response: &mut Response) {
        if let Some(reply) = &self.reply {
            response
                .headers_mut()
                .append(header::WWW_AUTHENTICATE, reply.clone());
        }
    }
}

/// Adds the `Negotiate` challenge to a 401 response. It comes last, because MCP clients read only the first challenge,
/// and Hadoop clients only the last.
pub fn add_challenge(response: &mut Response) {
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Negotiate");
        response
            .headers_mut()
            .append(header::WWW_AUTHENTICATE, challenge);
    }
}

impl Middleware {
    /// The same middleware, which accepts tickets if there is an acceptor.
    #[must_use]
    pub fn with_kerberos(self, kerberos: Option<Arc<Acceptor>>) -> Self {
        Self { kerberos, ..self }
    }

    pub fn accepts_tickets(&self) -> bool {
        self.kerberos.is_some()
    }

    fn acceptor(&self) -> Result<&Arc<Acceptor>, ServiceError> {
        let message = "Kerberos is off: libra.security.authentication does not have `kerberos`";
        self.kerberos.as_ref().ok_or_else(|| refused(message))
    }

    /// Checks a client's Kerberos token, and that no node has accepted it before. That needs a leader, for which it waits
    /// at most `leader_wait`.
    ///
    /// # Errors
    /// When Kerberos is off, the token is not valid, its principal is no user, or there is no leader. The message names
    /// the remedy.
    pub async fn accept_ticket(
        &self,
        token: Vec<u8>,
        leader_wait: Duration,
    ) -> Result<Accepted, ServiceError> {
        let accepted = self.acceptor()?.accept(token).await.map_err(refused)?;
        // Check the user first, so that principals without a user cannot fill the registry.
        let user = self.user_of_principal(&accepted.client)?;
        let caller =
            Caller::anonymous(Instant::now() + leader_wait).with_unchecked_name(Some(user));
        // Remember the token while any node could accept it: the client's clock may be ahead by the skew, another
        // node's clock behind by the skew, and that node allows the skew again. It may also wait for a leader.
        let keep = 3 * accepted.allowed_skew.max(DEFAULT_CLOCK_SKEW) + 2 * LEADER_WAIT;
        let token = UseKerberosToken {
            principal: accepted.client.clone(),
            tag: accepted.tag.clone(),
            accepted_at_ms: accepted.time.as_secs() * 1_000,
            keep_ms: keep.as_secs() * 1_000,
        };
        self.auth.use_kerberos_token(&caller, token).await?;
        Ok(accepted)
    }

    /// The user of a principal.
    ///
    /// # Errors
    /// When the configuration gives it none.
    pub fn user_of_principal(&self, principal: &str) -> Result<UserName, ServiceError> {
        self.acceptor()?.user_of(principal).map_err(refused)
    }

    fn claims(&self, principal: &str, expires_at_ms: u64) -> Result<Claims, ServiceError> {
        Ok(Claims {
            user: self.user_of_principal(principal)?.to_string(),
            groups: Vec::new(),
            expires_at_ms,
        })
    }

    /// Checks the ticket in the header `Authorization`. `None` if there is none. The caller must know that no other web
    /// site has caused the request.
    pub async fn check_ticket(
        &self,
        headers: &HeaderMap,
        leader_wait: Duration,
    ) -> Option<Result<Negotiated, ServiceError>> {
        let token = negotiate_token(authorization(headers)?)?;
        Some(self.log_in_with(token, leader_wait).await)
    }

    async fn log_in_with(
        &self,
        token: Result<Vec<u8>, Cause>,
        leader_wait: Duration,
    ) -> Result<Negotiated, ServiceError> {
        let Accepted {
            client,
            service,
            reply,
            context,
            ..
        } = self
            .accept_ticket(token.map_err(refused)?, leader_wait)
            .await?;
        let end = spawn_blocking(|| context.into_ticket_end_ms()).await;
        let ticket_end_ms = end
            .map_err(ServiceError::internal)?
            .map_err(ServiceError::internal)?;
        let now_ms = self.core.now_ms();
        // The library accepts a ticket for some minutes after its end.
        if ticket_end_ms <= now_ms {
            return Err(refused(Cause::Expired));
        }
        let lifetime = self.core.options().config.security.login.lifetime;
        let end_ms = ticket_end_ms.min(now_ms + lifetime.as_secs() * 1_000);
        let proof = format!("Negotiate {}", BASE64_STANDARD.encode(&reply));
        Ok(Negotiated {
            claims: self.claims(&client, end_ms)?,
            cookie: self
                .acceptor()?
                .with_signer(|it| it.sign(&service, &client, end_ms)),
            reply: proof.try_into().ok().filter(|_| !reply.is_empty()),
        })
    }

    /// `None` if the cookie is missing, invalid or about to expire. The client can then send a ticket.
    fn check_cookie(&self, headers: &HeaderMap) -> Option<Negotiated> {
        let cookie = ticket_cookie(headers)?;
        let (principal, end_ms) = self
            .kerberos
            .as_ref()?
            .with_signer(|it| it.verify(cookie))?;
        (self.core.now_ms() + COOKIE_MARGIN_MS < end_ms).then_some(())?;
        Some(Negotiated {
            claims: self.claims(&principal, end_ms).ok()?,
            cookie: Some(cookie.to_owned()),
            reply: None,
        })
    }

    /// A middleware that checks a request's cookie or ticket, and puts the outcome into its [`Peer`]. A request with
    /// another kind of credential in `Authorization` passes unchanged.
    pub async fn negotiate<F: Future<Output = Response>>(
        &self,
        mut request: Request,
        leader_wait: Duration,
        next: impl FnOnce(Request) -> F,
    ) -> Response {
        let headers = request.headers();
        let is_open = self.accepts_tickets()
            && !headers.contains_key(header::ORIGIN)
            && !headers.contains_key(SEC_FETCH_SITE);
        let mut login = None;
        if is_open && authorization(headers).is_none_or(|it| negotiate_token(it).is_some()) {
            // Check the cookie first: PyHive resends its first token with each call, which would be refused as a
            // replay.
            login = match self.check_cookie(headers) {
                Some(known) => Some(Ok(known)),
                None => Box::pin(self.check_ticket(headers, leader_wait)).await,
            };
            request.headers_mut().remove(header::AUTHORIZATION);
        }
        let peer = request.extensions_mut().get_mut::<Peer>();
        let has_tls = peer.as_ref().is_some_and(|it| it.has_tls);
        if let (Some(peer), Some(login)) = (peer, &login) {
            let claims = login.as_ref().map(|it| it.claims.clone());
            peer.kerberos = Some(Arc::new(claims.map_err(Clone::clone)));
        }
        let mut response = next(request).await;
        if is_open {
            add_challenge(&mut response);
        }
        if let Some(Ok(login)) = login.filter(|_| response.status() != StatusCode::UNAUTHORIZED) {
            login.add_reply(&mut response);
            // PyHive sends only the cookie of the last answer. So each answer has it.
            let seconds = login
                .claims
                .expires_at_ms
                .saturating_sub(self.core.now_ms())
                / 1_000;
            let secure = if has_tls { "; Secure" } else { "" };
            let cookie = login.cookie.map(|value| {
                format!(
                    "{COOKIE}={value}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Strict{secure}"
                )
            });
            if let Some(cookie) = cookie.and_then(|it| HeaderValue::try_from(it).ok()) {
                response.headers_mut().append(header::SET_COOKIE, cookie);
            }
        }
        response
    }
}

fn refused(why: impl ToString) -> ServiceError {
    ServiceError::new(ErrorCode::Unauthenticated, why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_negotiate_header_is_parsed_in_each_client_variant() {
        for (header, token) in [
            ("Negotiate YWI=", Some(Ok(b"ab".to_vec()))),
            ("negotiate : YWI=", Some(Ok(b"ab".to_vec()))),
            ("Negotiate", Some(Err(Cause::NotKerberos))),
            ("Negotiate ?", Some(Err(Cause::NotKerberos))),
            ("NegotiateYWI=", None),
            ("Bearer YWI=", None),
        ] {
            assert_eq!(negotiate_token(header.as_bytes()), token, "{header}");
        }
    }
}
