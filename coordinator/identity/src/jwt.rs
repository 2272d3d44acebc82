//! Verifies the JSON Web Tokens of an identity provider (RFC 7519). The provider's keys come from a URL or a file (RFC
//! 7517).
//!
//! **Invariant:** only signatures by public keys are accepted, and a shared secret in the key set is ignored. However
//! many tokens arrive, only one request for keys runs at a time, and at most one per [`MIN_FETCH_INTERVAL`].

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Header, Validation, decode, decode_header};
use libra_config::Jwt;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::discovery::{Discovery, client, text_of};
use crate::jwk::PublicKeys;

/// Minimum time between two requests for the identity provider's keys.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// After this time, the identity provider's keys are fetched again. Keys that the provider has withdrawn are then no
/// longer accepted.
const MAX_KEY_AGE: Duration = Duration::from_secs(300);
/// Allowed difference between the clocks of provider and node, in seconds.
pub const LEEWAY_SECONDS: u64 = 60;

/// User, groups and expiry of a credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    pub user: String,
    pub groups: Vec<String>,
    /// Milliseconds since the Unix epoch; 0 = never.
    pub expires_at_ms: u64,
}

/// Verifies the tokens of the identity provider, and caches the provider's keys.
pub struct Provider {
    jwt: Jwt,
    pub discovery: Discovery,
    cache: RwLock<KeyCache>,
    fetching: Mutex<()>,
    /// True once a warning about tokens without groups was logged.
    has_missed_groups: AtomicBool,
}

#[derive(Clone, Default)]
struct KeyCache {
    keys: Arc<PublicKeys>,
    /// Time of the last request for keys, successful or not.
    requested_at: Option<Instant>,
}

impl Provider {
    pub fn new(jwt: Jwt) -> Self {
        Self {
            discovery: Discovery::new(&jwt.issuer),
            jwt,
            cache: RwLock::default(),
            fetching: Mutex::default(),
            has_missed_groups: AtomicBool::new(false),
        }
    }

    /// Returns the claims of a valid token. `None` if the token is not valid; the log has the reason. The expiry is not
    /// checked here. `resource` is accepted as an audience, besides the configured one.
    pub async fn accept(&self, token: &str, resource: Option<&str>) -> Option<Claims> {
        let audiences: Vec<&str> = resource
            .into_iter()
            .chain([self.jwt.audience.as_str()])
            .collect();
        self.read(&self.claims(token, &audiences).await?)
    }

    /// Whether a token has the issuer and the audience of a login. Verifies nothing, so use it only to refuse.
    pub fn is_addressed_to_libra(&self, token: &str) -> bool {
        let payload = token.split('.').nth(1).unwrap_or_default();
        let payload = BASE64_URL_SAFE_NO_PAD.decode(payload).unwrap_or_default();
        let claims: Value = serde_json::from_slice(&payload).unwrap_or_default();
        let has = |claim: &str, value: &str| match &claims[claim] {
            Value::Array(values) => values.iter().any(|it| it == value),
            one => one == value,
        };
        has("iss", &self.jwt.issuer) && has("aud", &self.jwt.audience)
    }

    /// Returns the claims of the ID token that the provider sends at the end of a login. `None` if the token is not
    /// valid, or belongs to another login; the log has the reason.
    pub async fn accept_login(&self, token: &str, client_id: &str, nonce: &str) -> Option<Claims> {
        let claims = self.claims(token, &[client_id]).await?;
        let is_meant = |name, value| claims.get(name).and_then(Value::as_str) == Some(value);
        let is_for_us = !claims.contains_key("azp") || is_meant("azp", client_id);
        if !is_for_us || !is_meant("nonce", nonce) {
            tracing::warn!(
                "ID token rejected: its claim `azp` or `nonce` does not match this login"
            );
            return None;
        }
        self.read(&claims)
    }

    /// Verifies a token, except for its expiry, and returns its claims. `None` if the token is not valid.
    async fn claims(&self, token: &str, audiences: &[&str]) -> Option<Map<String, Value>> {
        let header = decode_header(token).ok()?;
        let cache = self.cached();
        let mut verified = self.verify(&cache.keys, &header, token, audiences);
        // If no known key fits the signature, the provider may have a new key.
        if cache.is_older_than(MAX_KEY_AGE) || verified == Err(Refusal::UnknownKey) {
            self.refresh().await;
            verified = self.verify(&self.cached().keys, &header, token, audiences);
        }
        match verified {
            Ok(claims) => Some(claims),
            Err(refusal) => {
                tracing::debug!(?refusal, "a JSON Web Token is not accepted");
                None
            }
        }
    }

    fn verify(
        &self,
        keys: &PublicKeys,
        header: &Header,
        token: &str,
        audiences: &[&str],
    ) -> Result<Map<String, Value>, Refusal> {
        let mut validation = Validation::new(header.alg);
        validation.leeway = LEEWAY_SECONDS;
        validation.validate_nbf = true;
        // The expiry is checked later, because an expired token still gives access to the statements that were
        // submitted with it.
        validation.validate_exp = false;
        validation.set_issuer(&[&self.jwt.issuer]);
        validation.set_audience(audiences);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        let candidates = keys.keys.iter();
        for key in candidates.filter(|key| key.fits(header.kid.as_deref(), header.alg)) {
            match decode(token, &key.key, &validation) {
                Ok(token) => return Ok(token.claims),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {}
                Err(error) => return Err(Refusal::Invalid(error.to_string())),
            }
        }
        Err(Refusal::UnknownKey)
    }

    fn read(&self, claims: &Map<String, Value>) -> Option<Claims> {
        let is_verified = claims.get("email_verified");
        let is_verified = is_verified.is_none_or(|it| *it == true || *it == "true");
        if self.jwt.user_claim == "email" && !is_verified {
            // Without this check, users could log in with somebody else's e-mail address.
            tracing::warn!(
                "JSON Web Token rejected: the identity provider has not verified its email address"
            );
            return None;
        }
        let user = find(claims, &self.jwt.user_claim).and_then(Value::as_str);
        if user.is_none() {
            tracing::warn!(
                "a valid JSON Web Token has no claim `{}`",
                self.jwt.user_claim
            );
        }
        let groups = match find(claims, &self.jwt.groups_claim) {
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
            Some(Value::String(groups)) => groups.split_whitespace().collect(),
            _ => {
                self.warn_of_missing_groups(claims);
                Vec::new()
            }
        };
        Some(Claims {
            user: user?.to_owned(),
            groups: groups.into_iter().map(str::to_owned).collect(),
            expires_at_ms: claims.get("exp")?.as_f64()?.max(0.0) as u64 * 1_000,
        })
    }

    /// Logs a warning when the first token without groups arrives. The user of such a token is in no group.
    fn warn_of_missing_groups(&self, claims: &Map<String, Value>) {
        if !self.has_missed_groups.swap(true, Ordering::Relaxed) {
            let names: Vec<_> = claims.keys().map(String::as_str).collect();
            tracing::warn!(
                "a valid JSON Web Token has no group list in the claim `{}` (libra.security.jwt.groups-claim), so its \
                 user \
                 is in no group. The token's claims are: {}",
                self.jwt.groups_claim,
                names.join(", ")
            );
        }
    }

    fn cached(&self) -> KeyCache {
        self.cache.read().clone()
    }

    /// Fetches the provider's keys, unless they were requested less than `MIN_FETCH_INTERVAL` ago.
    async fn refresh(&self) {
        let _fetching = self.fetching.lock().await;
        if !self.cached().is_older_than(MIN_FETCH_INTERVAL) {
            return;
        }
        let fetched = self.fetch().await;
        let mut cache = self.cache.write();
        cache.requested_at = Some(Instant::now());
        match fetched {
            Ok(keys) => {
                if keys.left_out != cache.keys.left_out && !keys.left_out.is_empty() {
                    let left_out = keys.left_out.join("; ");
                    tracing::warn!(left_out, "ignoring unusable keys of {}", self.jwt.issuer);
                }
                cache.keys = Arc::new(keys);
            }
            // The earlier keys stay in use.
            Err(error) => tracing::warn!(error, "cannot read the keys of {}", self.jwt.issuer),
        }
    }

    async fn fetch(&self) -> Result<PublicKeys, String> {
        let keys = if self.jwt.keys.is_empty() {
            self.discovery.endpoints().await?.jwks_uri
        } else {
            self.jwt.keys.clone()
        };
        let text = if keys.starts_with("http://") || keys.starts_with("https://") {
            text_of(client(&keys)?.get(&keys)).await?
        } else {
            let text = tokio::fs::read_to_string(PathBuf::from(keys)).await;
            text.map_err(|error| error.to_string())?
        };
        PublicKeys::read(&text)
    }
}

impl KeyCache {
    fn is_older_than(&self, age: Duration) -> bool {
        self.requested_at.is_none_or(|at| at.elapsed() >= age)
    }
}

/// Finds a claim by its name. If no claim has this name, dots in the name are a path through nested objects, such as
/// `realm_access.roles`.
fn find<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let dots = name.rmatch_indices('.').map(|(at, _)| at);
        let mut inner = dots.filter_map(|at| {
            let claims = claims.get(&name[..at])?.as_object()?;
            find(claims, &name[at + 1..])
        });
        inner.next()
    })
}

/// Why a token is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Refusal {
    /// No known key fits the signature.
    UnknownKey,
    Invalid(String),
}

#[cfg(test)]
mod tests {
    use std::fs;

    use jsonwebtoken::{Algorithm, EncodingKey, encode};
    use ring::rand::SystemRandom;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use serde_json::json;

    use super::*;

    #[test]
    fn an_email_claim_is_accepted_unless_marked_unverified() {
        let provider = Provider::new(Jwt {
            user_claim: "email".to_owned(),
            ..Jwt::default()
        });
        for (verified, counts) in [
            (json!({}), true),
            (json!({ "email_verified": true }), true),
            (json!({ "email_verified": "true" }), true),
            (json!({ "email_verified": false }), false),
            (json!({ "email_verified": "false" }), false),
        ] {
            let mut claims: Map<String, Value> = serde_json::from_value(verified).unwrap();
            claims.insert("email".to_owned(), json!("alice@a.example"));
            claims.insert("exp".to_owned(), json!(1));
            assert_eq!(provider.read(&claims).is_some(), counts, "{claims:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_signed_with_a_withdrawn_key_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys.json");
        let secret = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        let pair = Ed25519KeyPair::from_pkcs8(secret.as_ref()).unwrap();
        let public = BASE64_URL_SAFE_NO_PAD.encode(pair.public_key());
        let own = json!({ "kty": "OKP", "crv": "Ed25519", "x": public });
        let unknown = json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" });
        let write = |keys: Value| fs::write(&file, json!({ "keys": keys }).to_string()).unwrap();
        let provider = Provider::new(Jwt {
            issuer: "i".to_owned(),
            audience: "a".to_owned(),
            keys: file.display().to_string(),
            user_claim: "sub".to_owned(),
            ..Jwt::default()
        });
        let claims = json!({ "iss": "i", "aud": "a", "sub": "ann", "exp": 4_000_000_000_u64 });
        let key = EncodingKey::from_ed_der(secret.as_ref());
        let token = encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap();
        write(json!([own, unknown]));
        assert!(provider.accept(&token, None).await.is_some());
        // The provider has withdrawn the key. It now offers only a key of an unknown type.
        write(json!([unknown]));
        tokio::time::advance(MAX_KEY_AGE).await;
        assert!(provider.accept(&token, None).await.is_none());
    }

    #[test]
    fn groups_are_found_in_nested_claims() {
        let claims = json!({
            "sub": "ann",
            "exp": 1,
            "groups": "a b",
            "realm_access": { "roles": ["c"] },
            "resource_access": { "libra.example": { "roles": ["d"] } },
            "https://x.example/groups": ["e"],
            "a.b": ["whole"],
            "a": { "b": ["nested"], "c.d": ["f"] },
        });
        let claims = claims.as_object().unwrap();
        for (claim, groups) in [
            ("groups", &["a", "b"][..]),
            ("realm_access.roles", &["c"]),
            ("resource_access.libra.example.roles", &["d"]),
            ("https://x.example/groups", &["e"]),
            ("a.b", &["whole"]),
            ("a.c.d", &["f"]),
            ("realm_access", &[]),
            ("realm_access.", &[]),
            ("", &[]),
            ("x.y", &[]),
        ] {
            let provider = Provider::new(Jwt {
                user_claim: "sub".to_owned(),
                groups_claim: claim.to_owned(),
                ..Jwt::default()
            });
            assert_eq!(provider.read(claims).unwrap().groups, groups, "{claim}");
            let has_missed = provider.has_missed_groups.load(Ordering::Relaxed);
            assert_eq!(has_missed, groups.is_empty(), "{claim}");
        }
    }
}
