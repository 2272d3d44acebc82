//! Reads the public keys of an identity provider (RFC 7517). Keys of unknown types are skipped, and all others are
//! used (section 5 of the RFC).

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde::Deserialize;
use serde_json::Value;

/// The minimum size of an RSA key (RFC 7518, section 3.3). The library would accept shorter keys.
const MIN_RSA_BITS: usize = 2048;

/// A public key of the identity provider, with which the signatures of tokens are verified.
#[derive(Clone)]
pub(crate) struct PublicKey {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    pub(crate) key: DecodingKey,
}

impl PublicKey {
    /// Whether the key may have signed a token with this key id and algorithm. `None` = the token has no key id.
    pub(crate) fn fits(&self, id: Option<&str>, algorithm: Algorithm) -> bool {
        (id.is_none() || self.id.as_deref() == id) && self.algorithms.contains(&algorithm)
    }
}

/// The public keys of an identity provider.
#[derive(Clone, Default)]
pub(crate) struct PublicKeys {
    pub(crate) keys: Vec<PublicKey>,
    /// For the log: descriptions or errors of the keys that were skipped.
    pub(crate) left_out: Vec<String>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

/// A key in JSON form, with only the fields that matter for signatures.
#[derive(Deserialize)]
struct JsonKey {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    key_ops: Option<Vec<String>>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl PublicKeys {
    /// Reads the keys from the text of a JSON Web Key Set. A single invalid key is skipped.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let set: KeySet = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let mut read = Self::default();
        for value in &set.keys {
            match JsonKey::deserialize(value) {
                Ok(written) if !written.is_for_signatures() => {}
                Ok(written) => match written.public_key() {
                    Some(key) => read.keys.push(key),
                    None => read.left_out.push(written.description()),
                },
                Err(error) => read.left_out.push(format!("a key without a kind: {error}")),
            }
        }
        Ok(read)
    }
}

impl JsonKey {
    /// Whether the key is for signatures. Providers list keys for encryption too.
    fn is_for_signatures(&self) -> bool {
        let is_signature = self.purpose.as_deref().is_none_or(|it| it == "sig");
        let operations = self.key_ops.as_ref();
        is_signature && operations.is_none_or(|it| it.iter().any(|it| it == "verify"))
    }

    /// Converts this key into a public key; `None` if its type is unknown, or if it is too short. A shared secret
    /// (`oct`) is not a public key.
    fn public_key(&self) -> Option<PublicKey> {
        let text = |field: &Option<String>| field.clone().unwrap_or_default();
        let (n, e, x, y) = (text(&self.n), text(&self.e), text(&self.x), text(&self.y));
        let elliptic = || DecodingKey::from_ec_components(&x, &y);
        let (algorithms, key) = match (self.kty.as_str(), self.crv.as_deref()) {
            ("RSA", _) if bit_length(&n) >= Some(MIN_RSA_BITS) && !e.is_empty() => (
                vec![
                    Algorithm::RS256,
                    Algorithm::RS384,
                    Algorithm::RS512,
                    Algorithm::PS256,
                    Algorithm::PS384,
                    Algorithm::PS512,
                ],
                DecodingKey::from_rsa_components(&n, &e),
            ),
            ("EC", Some("P-256")) => (vec![Algorithm::ES256], elliptic()),
            ("EC", Some("P-384")) => (vec![Algorithm::ES384], elliptic()),
            ("OKP", Some("Ed25519")) => {
                (vec![Algorithm::EdDSA], DecodingKey::from_ed_components(&x))
            }
            _ => return None,
        };
        let algorithms = match self.alg.as_deref() {
            // RFC 9864 gave EdDSA with this curve the name `Ed25519`.
            None | Some("Ed25519") => algorithms,
            Some(name) => {
                let named: Algorithm = name.parse().ok()?;
                algorithms.into_iter().filter(|it| *it == named).collect()
            }
        };
        let key = key.ok().filter(|_| !algorithms.is_empty())?;
        Some(PublicKey {
            id: self.kid.clone(),
            algorithms,
            key,
        })
    }

    fn description(&self) -> String {
        let named = [("kid", &self.kid), ("alg", &self.alg), ("crv", &self.crv)];
        let named = named
            .into_iter()
            .filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let mut text = format!("kty {:?}", self.kty);
        for (name, value) in named {
            text.push_str(&format!(", {name} {value:?}"));
        }
        text
    }
}

/// The number of significant bits of a number in Base64url. `None` if the text is malformed, or the number is 0.
fn bit_length(number: &str) -> Option<usize> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(number).ok()?;
    let first = bytes.iter().position(|byte| *byte != 0)?;
    Some((bytes.len() - first - 1) * 8 + bytes[first].ilog2() as usize + 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The public keys of RFC 7517, appendix A.1, and of RFC 8037, appendix A.2.
    fn known() -> [Value; 2] {
        [
            json!({ "kty": "EC", "crv": "P-256", "kid": "1", "use": "enc",
                "x": "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4",
                "y": "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM" }),
            json!({ "kty": "OKP", "crv": "Ed25519", "kid": "2",
                "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" }),
        ]
    }

    #[test]
    fn an_unsupported_key_does_not_invalidate_the_key_set() {
        let [mut curve, ed] = known();
        curve["use"] = json!("sig");
        for unknown in [
            json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" }),
            json!({ "kty": "OKP", "crv": "Ed448", "x": "AA" }),
            json!({ "kty": "EC", "crv": "P-521", "alg": "ES512", "x": "AA", "y": "AA" }),
            json!({ "kty": "EC", "crv": "secp256k1", "alg": "ES256K", "x": "AA", "y": "AA" }),
            json!({ "kty": "oct", "k": "c2VjcmV0" }),
            json!({ "kty": "RSA", "n": "?", "e": "AQAB" }),
            json!({ "kty": "RSA" }),
            json!({ "kty": "OKP", "crv": "Ed25519", "alg": "RS256", "x": "AA" }),
            json!({ "kid": 7 }),
            json!("a key"),
        ] {
            let set = json!({ "keys": [unknown, curve, ed] }).to_string();
            let read = PublicKeys::read(&set).unwrap();
            assert_eq!((read.keys.len(), read.left_out.len()), (2, 1), "{unknown}");
            assert!(!read.left_out[0].contains("c2VjcmV0"));
        }
    }

    #[test]
    fn an_rsa_key_needs_2048_significant_bits() {
        for (first_bytes, is_used) in [
            (&[0x80][..], true),
            (&[0, 0x80], true),
            (&[0x7f], false),
            (&[0], false),
        ] {
            let modulus = BASE64_URL_SAFE_NO_PAD.encode([first_bytes, &[0xff; 255]].concat());
            let set = json!({ "keys": [{ "kty": "RSA", "n": modulus, "e": "AQAB" }] });
            let read = PublicKeys::read(&set.to_string()).unwrap();
            assert_eq!(read.keys.len(), usize::from(is_used), "{first_bytes:?}");
        }
    }

    #[test]
    fn encryption_keys_are_ignored() {
        let [encrypts, ed] = known();
        let set = json!({ "keys": [encrypts, ed] }).to_string();
        let read = PublicKeys::read(&set).unwrap();
        assert_eq!((read.keys.len(), read.left_out.len()), (1, 0));
        assert!(read.keys[0].fits(None, Algorithm::EdDSA));
        assert!(read.keys[0].fits(Some("2"), Algorithm::EdDSA));
        assert!(!read.keys[0].fits(Some("1"), Algorithm::EdDSA));
        assert!(!read.keys[0].fits(None, Algorithm::ES256));
    }

    #[test]
    fn a_malformed_key_set_is_rejected() {
        for text in ["", "[]", "{}", r#"{"keys": {}}"#] {
            assert!(PublicKeys::read(text).is_err(), "{text}");
        }
        assert!(PublicKeys::read(r#"{"keys": []}"#).unwrap().keys.is_empty());
    }
}
