//! An issuer of JSON Web Tokens.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use libra_config::{Authentication, Config};
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

pub(crate) const ISSUER: &str = "https://issuer.example";

pub(crate) struct Issuer {
    /// The public keys, as a JWKS. The first is of a kind that Libra does not know, which must lock nobody out.
    pub(crate) keys: Value,
    /// A file with `keys`.
    pub(crate) file: NamedTempFile,
    key_id: &'static str,
    private_key: EncodingKey,
}

impl Issuer {
    pub(crate) fn new(key_id: &'static str) -> Self {
        let secret = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        let pair = Ed25519KeyPair::from_pkcs8(secret.as_ref()).unwrap();
        let public = BASE64_URL_SAFE_NO_PAD.encode(pair.public_key());
        let own =
            json!({ "kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": key_id, "x": public });
        let keys = json!({ "keys": [{ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" }, own] });
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, keys.to_string()).unwrap();
        Self {
            keys,
            file,
            key_id,
            private_key: EncodingKey::from_ed_der(secret.as_ref()),
        }
    }

    /// The configuration of a node that accepts this issuer's tokens, and its own.
    pub(crate) fn config(&self) -> Config {
        let mut config = Config::default();
        config.security.authentication = Some(vec![Authentication::Token, Authentication::Jwt]);
        let jwt = &mut config.security.jwt;
        jwt.issuer = ISSUER.to_owned();
        jwt.audience = "libra".to_owned();
        jwt.keys = self.file.path().display().to_string();
        config
    }

    /// A token with these claims. Issuer, audience and expiry are valid by default.
    pub(crate) fn token(&self, claims: Value) -> String {
        let mut all = json!({ "iss": ISSUER, "aud": "libra", "exp": 4_000_000_000_u64 });
        all.as_object_mut()
            .unwrap()
            .extend(claims.as_object().unwrap().clone());
        let mut header = Header::new(Algorithm::EdDSA);
        header.kid = Some(self.key_id.to_owned());
        encode(&header, &all, &self.private_key).unwrap()
    }
}
