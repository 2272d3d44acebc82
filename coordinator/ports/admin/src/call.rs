//! The caller and the deadline of a call.
//!
//! **Invariant:** every call has a deadline, and is forwarded to another node at most once.

use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, TryStreamExt as _};
use libra_middleware::tls::Peer;
use libra_middleware::{Access, Failure, Middleware, status_code};
use libra_service::{Caller, Claims, Credentials, ErrorCode, Purpose, ServiceError};
use tokio::time::{Instant, timeout_at};
use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue, MetadataMap, MetadataValue};
use tonic::{Code, Status};

/// Timeout of calls without the header `grpc-timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest timeout that a call can have, and the default for calls that transfer the whole registry.
const MAX_TIMEOUT: Duration = Duration::from_secs(600);
/// Without a leader, a call fails after this time, so that the client can retry on another node.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// A call ends this much before its timeout, so that the response arrives before the client gives up.
const RESPONSE_MARGIN: Duration = Duration::from_millis(50);

const AUTHORIZATION: &str = "authorization";
const TIMEOUT: &str = "grpc-timeout";
/// Header of forwarded calls: the [`Claims`] of the caller's certificate, as JSON.
const CERTIFICATE_CLAIMS: &str = "libra-certified-bin";
/// Header of forwarded calls: how often the call was forwarded.
pub const HOPS: &str = "libra-hops";

/// What a call does.
#[derive(Debug, Clone, Copy)]
pub(super) enum CallKind {
    Reads,
    /// A call that is answered even without a leader.
    Diagnoses,
    Changes,
    BacksUp,
    Restores,
}

/// The role that a call needs. The service also checks the caller's privileges on each object.
#[derive(Debug, Clone, Copy)]
pub(super) enum RequiredRole {
    User,
    /// For calls about statements. Also accepts a recently expired credential, but only for statements that were
    /// submitted with that credential.
    UserOrExpired,
    /// Admins and viewers.
    Observer,
    Admin,
}

impl RequiredRole {
    fn caller(self, access: &Access) -> Result<Caller, ServiceError> {
        if matches!(self, Self::UserOrExpired) {
            return access.caller_for_statement();
        }
        let caller = access.caller()?;
        match self {
            Self::User | Self::UserOrExpired => {}
            Self::Observer => caller.may_observe()?,
            Self::Admin => caller.may_administer()?,
        }
        Ok(caller)
    }
}

/// A call with an authenticated caller.
#[derive(Clone)]
pub(super) struct Call {
    kind: CallKind,
    limits: CallLimits,
    access: Access,
    caller: Caller,
    /// The caller's credential. Sent along if this call is forwarded to another node.
    authorization: Option<AsciiMetadataValue>,
    /// The claims of the caller's certificate. Sent along if this call is forwarded to another node.
    certificate: Option<Claims>,
}

impl Call {
    /// Authenticates the caller, and checks its role.
    pub(super) async fn of<T>(
        middleware: &Middleware,
        operation: &'static str,
        kind: CallKind,
        role: RequiredRole,
        request: &tonic::Request<T>,
    ) -> Result<Self, Status> {
        let client = request.extensions().get::<Peer>().cloned();
        Self::authenticate(
            middleware,
            operation,
            kind,
            role,
            client.unwrap_or_default(),
            request.metadata(),
        )
        .await
    }

    /// Does the work of [`Self::of`]. This function is not generic, so it is compiled only once.
    async fn authenticate(
        middleware: &Middleware,
        operation: &'static str,
        kind: CallKind,
        role: RequiredRole,
        client: Peer,
        metadata: &MetadataMap,
    ) -> Result<Self, Status> {
        let (purpose, default_timeout) = match kind {
            CallKind::Reads | CallKind::Changes => (Purpose::Work, DEFAULT_TIMEOUT),
            CallKind::Diagnoses => (Purpose::Diagnosis, DEFAULT_TIMEOUT),
            CallKind::BacksUp | CallKind::Restores => (Purpose::Work, MAX_TIMEOUT),
        };
        let limits = CallLimits::of(metadata, default_timeout);
        // Only other nodes may forward the claims of a user's certificate.
        let certificate = if client.node().is_some() {
            let claims = metadata.get_bin(CERTIFICATE_CLAIMS);
            claims.and_then(|claims| serde_json::from_slice(&claims.to_bytes().ok()?).ok())
        } else {
            client.user()
        };
        let authorization = metadata.get(AUTHORIZATION).cloned();
        let credentials = Credentials {
            authorization: authorization
                .as_ref()
                .map(AsciiMetadataValue::as_encoded_bytes),
            certificate: certificate.clone(),
            resource: None,
        };
        let access = middleware
            .access_for(purpose, operation, &client, credentials)
            .await;
        // Acting as another user is refused, because a forwarded call would carry only the credential.
        let access = match [libra_middleware::USER, "doas"]
            .into_iter()
            .find_map(|it| Some((it, metadata.get(it)?)))
        {
            Some((header, name)) => {
                let (name, allowed) = (
                    name.to_str().unwrap_or_default(),
                    "a call without this header; admin calls cannot act as another user",
                );
                access
                    .acting_for(Err(ServiceError::invalid(header, name, allowed)))
                    .await
            }
            None => access,
        };
        let caller = role.caller(&access);
        let caller = caller.map_err(|error| access.operator_status(error.into()))?;
        Ok(Self {
            caller: caller
                .with_leader_deadline(limits.leader_deadline())
                .with_deadline(limits.deadline),
            kind,
            limits,
            access,
            authorization,
            certificate,
        })
    }

    /// Returns `messages` as the response stream, which ends when the caller's credential becomes invalid.
    pub(super) fn stream<T: Send + 'static>(
        &self,
        messages: impl Stream<Item = Result<T, ServiceError>> + Send + 'static,
    ) -> Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>> {
        let access = self.access.clone();
        let to_status = move |error: ServiceError| access.operator_status(error.into());
        self.access
            .stream_while_valid(false, messages.map_err(to_status))
    }

    pub(super) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// False for a call that another node has forwarded to this one.
    pub(super) fn may_forward(&self) -> bool {
        !self.limits.is_forwarded
    }

    /// Returns the request that forwards this call to another node, with the caller's credential and the time left.
    pub(super) fn forward<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = self.limits.forward(message);
        let metadata = request.metadata_mut();
        if let Some(authorization) = &self.authorization {
            metadata.insert(AUTHORIZATION, authorization.clone());
        }
        let certificate = self.certificate.as_ref();
        if let Some(claims) = certificate.and_then(|it| serde_json::to_vec(it).ok()) {
            metadata.insert_bin(CERTIFICATE_CLAIMS, BinaryMetadataValue::from_bytes(&claims));
        }
        request
    }

    pub(super) fn may_change(&self) -> bool {
        matches!(self.kind, CallKind::Changes | CallKind::Restores)
    }

    /// Runs `work` until the call's deadline. If a change times out, or the cluster becomes unavailable between two of
    /// its steps, the error says that its outcome is unknown.
    pub(super) async fn run<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Status> {
        let result = self.limits.run(self.may_change(), work).await;
        result.map_err(|failure| {
            self.access.operator_status(match failure {
                Failure::Refused(error)
                    if self.caller.may_have_changed()
                        && status_code(error.code) == Code::Unavailable =>
                {
                    ServiceError::outcome_unknown(&error.message).into()
                }
                failure => failure,
            })
        })
    }
}

/// The deadline of a call, and whether another node has forwarded the call.
#[derive(Debug, Clone, Copy)]
struct CallLimits {
    arrival: Instant,
    deadline: Instant,
    is_forwarded: bool,
}

impl CallLimits {
    fn of(metadata: &MetadataMap, default_timeout: Duration) -> Self {
        let arrival = Instant::now();
        let text = metadata.get(TIMEOUT).and_then(|value| value.to_str().ok());
        let timeout = text.and_then(parse_timeout).unwrap_or(default_timeout);
        let timeout = timeout.min(MAX_TIMEOUT);
        let margin = RESPONSE_MARGIN.min(timeout / 10);
        Self {
            arrival,
            deadline: arrival + timeout.saturating_sub(margin),
            is_forwarded: metadata.get(HOPS).is_some(),
        }
    }

    fn leader_deadline(&self) -> Instant {
        self.deadline.min(self.arrival + LEADER_WAIT)
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    fn forward<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.set_timeout(self.time_left());
        let metadata = request.metadata_mut();
        metadata.insert(HOPS, MetadataValue::from_static("1"));
        request
    }

    async fn run<T>(
        &self,
        may_change: bool,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        match timeout_at(self.deadline, work).await {
            Ok(result) => result,
            Err(_elapsed) => {
                let message = "the call timed out";
                Err(Failure::from(if may_change {
                    ServiceError::outcome_unknown(message)
                } else {
                    ServiceError::new(ErrorCode::DeadlineExceeded, message)
                }))
            }
        }
    }
}

/// Parses the header `grpc-timeout`: up to eight digits and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let amount: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(amount.saturating_mul(3_600))),
        "M" => Some(Duration::from_secs(amount.saturating_mul(60))),
        "S" => Some(Duration::from_secs(amount)),
        "m" => Some(Duration::from_millis(amount)),
        "u" => Some(Duration::from_micros(amount)),
        "n" => Some(Duration::from_nanos(amount)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_with(timeout: Option<&str>) -> CallLimits {
        let mut metadata = MetadataMap::new();
        if let Some(timeout) = timeout {
            metadata.insert(TIMEOUT, timeout.parse().unwrap());
        }
        CallLimits::of(&metadata, DEFAULT_TIMEOUT)
    }

    #[test]
    fn the_grpc_timeout_header_is_parsed_in_every_unit() {
        for (text, expected) in [
            ("1H", Some(Duration::from_secs(3_600))),
            ("2M", Some(Duration::from_secs(120))),
            ("5S", Some(Duration::from_secs(5))),
            ("100m", Some(Duration::from_millis(100))),
            ("99999999u", Some(Duration::from_micros(99_999_999))),
            ("7n", Some(Duration::from_nanos(7))),
            ("", None),
            ("S", None),
            ("5", None),
            ("5s", None),
            ("-5S", None),
            ("123456789m", None),
            ("5ä", None),
        ] {
            assert_eq!(parse_timeout(text), expected, "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_ends_shortly_before_the_deadline_of_its_client() {
        for (timeout, left) in [
            (Some("2S"), Duration::from_millis(1_950)),
            (Some("100m"), Duration::from_millis(90)),
            (None, DEFAULT_TIMEOUT - RESPONSE_MARGIN),
            (Some("99999999H"), MAX_TIMEOUT - RESPONSE_MARGIN),
        ] {
            assert_eq!(call_with(timeout).time_left(), left);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_reports_outcome_unknown_only_for_a_mutating_call() {
        for (may_change, reason) in [
            (true, ErrorCode::OutcomeUnknown),
            (false, ErrorCode::DeadlineExceeded),
        ] {
            let call = call_with(Some("2S"));
            let work = std::future::pending::<Result<(), Failure>>();
            let failure = call.run(may_change, work).await.unwrap_err();
            let Failure::Refused(error) = failure else {
                panic!("passed on");
            };
            assert_eq!(error.code, reason);
            assert_eq!(call.time_left(), Duration::ZERO);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_forwarded_call_keeps_its_deadline() {
        let call = call_with(None);
        assert!(!call.is_forwarded);
        let forwarded = CallLimits::of(call.forward(()).metadata(), DEFAULT_TIMEOUT);
        assert!(forwarded.is_forwarded);
        assert!(forwarded.time_left() <= call.time_left());
    }
}
