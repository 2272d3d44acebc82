//! The issuer's two key files. In each, the first key signs and all keys are valid. So nodes can learn of a key before
//! any of them uses it.

use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, decode, encode};
use libra_config::Issuer;
use parking_lot::RwLock;
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as P256, EcdsaKeyPair, KeyPair as _};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::TokenClaims;

const MIN_TICKET_KEY_CHARS: usize = 32;

/// A key that signs tokens with ES256.
pub struct SigningKey {
    /// Derived from the public key, so it is the same on all nodes.
    pub id: String,
    /// The public key, as a JSON Web Key.
    pub public: Value,
    private: EncodingKey,
}

struct TicketKey {
    id: String,
    signing: EncodingKey,
    verifying: DecodingKey,
}

/// A kind of key that has its own file.
trait Key: Sized {
    const SETTING: &str;
    const ALLOWED: &str;

    /// Parses all keys. `None` if any is invalid, because skipping a key could make the next one the signing key.
    fn parse_all(text: &str) -> Option<Vec<Self>>;
}

impl Key for SigningKey {
    const SETTING: &str = "libra.issuer.signing-keys";
    const ALLOWED: &str = "unencrypted P-256 keys in PKCS #8, as from \
        `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`";

    fn parse_all(text: &str) -> Option<Vec<Self>> {
        let keys = PrivateKeyDer::pem_slice_iter(text.as_bytes());
        let keys: Option<Vec<_>> = keys.map(|it| Self::new(it.ok()?.secret_der())).collect();
        keys.filter(|it| it.len() == text.matches("-----BEGIN").count())
    }
}

impl Key for TicketKey {
    const SETTING: &str = "libra.issuer.ticket-keys";
    const ALLOWED: &str =
        "lines of at least 32 random characters in hex or Base64, as from `openssl rand -hex 32`";

    fn parse_all(text: &str) -> Option<Vec<Self>> {
        // Allow only hex and Base64 characters, so that a comment is not taken for a key.
        let is_encoded = |c: char| c.is_ascii_alphanumeric() || "+/=-_".contains(c);
        let key = |line: &str| {
            if line.len() < MIN_TICKET_KEY_CHARS || !line.chars().all(is_encoded) {
                return None;
            }
            Some(Self {
                id: key_id(line.as_bytes()),
                signing: EncodingKey::from_secret(line.as_bytes()).ok()?,
                verifying: DecodingKey::from_secret(line.as_bytes()).ok()?,
            })
        };
        text.split_whitespace().map(key).collect()
    }
}

/// Derives a key's id. The prefix makes it differ from the key's plain hash, which HMAC uses in place of a long key.
fn key_id(key: &[u8]) -> String {
    let hash = digest(&SHA256, &[b"libra key id", key].concat());
    BASE64_URL_SAFE_NO_PAD.encode(&hash.as_ref()[..9])
}

impl SigningKey {
    fn new(pkcs8: &[u8]) -> Option<Self> {
        let pair = EcdsaKeyPair::from_pkcs8(&P256, pkcs8, &SystemRandom::new()).ok()?;
        // One byte for the format, then both coordinates.
        let point = pair.public_key().as_ref();
        let [x, y] =
            [point.get(1..33)?, point.get(33..)?].map(|it| BASE64_URL_SAFE_NO_PAD.encode(it));
        let id = key_id(point);
        Some(Self {
            public: json!({"kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig", "kid": id, "x": x, "y": y}),
            id,
            private: EncodingKey::from_ec_der(pkcs8),
        })
    }

    /// Returns a JSON Web Token.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn sign(&self, claims: &TokenClaims<'_>) -> jsonwebtoken::errors::Result<String> {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(self.id.clone());
        encode(&header, claims, &self.private)
    }
}

/// The last valid content of a file: at least one key.
struct KeyFile<K> {
    path: PathBuf,
    keys: RwLock<Arc<[K]>>,
}

impl<K: Key> KeyFile<K> {
    fn open(path: &Path) -> Result<Self, String> {
        Ok(Self {
            path: path.to_owned(),
            keys: RwLock::new(Self::read(path)?),
        })
    }

    fn read(path: &Path) -> Result<Arc<[K]>, String> {
        let refusal = |why: &str| {
            format!(
                "{}: `{}` {why}; allowed: a file with {}",
                K::SETTING,
                path.display(),
                K::ALLOWED
            )
        };
        let text = std::fs::read_to_string(path)
            .map_err(|it| refusal(&format!("cannot be read ({it})")))?;
        match K::parse_all(&text) {
            None => Err(refusal("has a key that is not valid")),
            Some(keys) if keys.is_empty() => Err(refusal("has no key")),
            Some(keys) => Ok(keys.into()),
        }
    }

    fn reload(&self) -> Result<(), String> {
        Self::read(&self.path).map(|keys| *self.keys.write() = keys)
    }

    fn keys(&self) -> Arc<[K]> {
        self.keys.read().clone()
    }
}

/// The keys for tokens and for tickets.
pub struct IssuerKeys {
    signing: KeyFile<SigningKey>,
    tickets: KeyFile<TicketKey>,
}

impl fmt::Debug for IssuerKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuerKeys").finish_non_exhaustive()
    }
}

impl IssuerKeys {
    /// Reads both files. `None` if this node is no issuer.
    ///
    /// # Errors
    /// When a file cannot be read, or is not valid.
    pub fn load(settings: &Issuer) -> Result<Option<Arc<Self>>, String> {
        let (Some(signing), Some(tickets)) = (&settings.signing_keys, &settings.ticket_keys) else {
            return Ok(None);
        };
        Ok(Some(Arc::new(Self {
            signing: KeyFile::open(signing)?,
            tickets: KeyFile::open(tickets)?,
        })))
    }

    /// Reads both files again. Blocks.
    ///
    /// # Errors
    /// As [`Self::load`]. The former keys of that file then stay in use.
    pub fn reload(&self) -> Result<(), String> {
        self.signing.reload().and(self.tickets.reload())
    }

    /// The keys for tokens: at least one. The first one signs.
    pub fn signing_keys(&self) -> Arc<[SigningKey]> {
        self.signing.keys()
    }

    /// The ids of the keys for tokens, in the order of their file.
    pub fn signing_key_ids(&self) -> Vec<String> {
        self.signing.keys().iter().map(|it| it.id.clone()).collect()
    }

    /// The ids of the keys for tickets, in the order of their file.
    pub fn ticket_key_ids(&self) -> Vec<String> {
        self.tickets.keys().iter().map(|it| it.id.clone()).collect()
    }

    /// Returns a ticket. It is empty, and so not valid, if the claims cannot be written as JSON.
    pub fn sign_ticket(&self, claims: &impl Serialize) -> String {
        encode(
            &Header::new(Algorithm::HS256),
            claims,
            &self.tickets.keys()[0].signing,
        )
        .unwrap_or_default()
    }

    /// Returns the claims of a ticket that one of the keys has signed. The caller checks whether the ticket is still
    /// valid.
    pub fn verify_ticket<T: DeserializeOwned>(&self, ticket: &str) -> Option<T> {
        let mut validation = Validation::new(Algorithm::HS256);
        validation.required_spec_claims.clear();
        validation.validate_exp = false;
        let keys = self.tickets.keys();
        let verified = keys
            .iter()
            .find_map(|key| decode(ticket, &key.verifying, &validation).ok());
        verified.map(|it| it.claims)
    }
}

/// Creates each of the two files with one new key, unless it exists. Only the owner can read them.
///
/// # Errors
/// When a file cannot be written.
pub fn create_missing_key_files(signing: &Path, ticket: &Path) -> io::Result<()> {
    const LABEL: &str = "PRIVATE KEY";
    let (random, failed) = (SystemRandom::new(), |_| {
        io::Error::other("the system has no random numbers")
    });
    let key = EcdsaKeyPair::generate_pkcs8(&P256, &random).map_err(failed)?;
    let lines: String = key
        .as_ref()
        .chunks(48)
        .map(|it| BASE64_STANDARD.encode(it) + "\n")
        .collect();
    let secret: [u8; 32] = ring::rand::generate(&random).map_err(failed)?.expose();
    for (path, text) in [
        (
            signing,
            format!("-----BEGIN {LABEL}-----\n{lines}-----END {LABEL}-----\n"),
        ),
        (ticket, BASE64_STANDARD.encode(secret) + "\n"),
    ] {
        match OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
        {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            file => file?.write_all(text.as_bytes())?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::{read_to_string, write};

    use tempfile::TempDir;

    use super::*;

    fn node(directory: &TempDir, name: &str) -> Arc<IssuerKeys> {
        let [signing, ticket] =
            ["pem", "txt"].map(|it| directory.path().join(name).with_extension(it));
        create_missing_key_files(&signing, &ticket).unwrap();
        let settings = Issuer {
            signing_keys: Some(signing),
            ticket_keys: Some(ticket),
            ..Issuer::default()
        };
        IssuerKeys::load(&settings).unwrap().unwrap()
    }

    #[test]
    fn nodes_that_are_one_rotation_step_apart_accept_each_others_tickets() {
        let directory = TempDir::new().unwrap();
        let (ahead, behind) = (node(&directory, "a"), node(&directory, "b"));
        let [old, new] = [&ahead, &behind].map(|it| read_to_string(&it.tickets.path).unwrap());
        let claims = json!({"user": "ann"});
        let first = ahead.sign_ticket(&claims);
        let steps = [
            old.clone(),
            format!("{old}{new}"),
            format!("{new}{old}"),
            new,
        ];
        for pair in steps.windows(2) {
            for (node, text) in [&behind, &ahead].into_iter().zip(pair) {
                write(&node.tickets.path, text).unwrap();
                node.reload().unwrap();
            }
            assert_eq!(
                ahead.verify_ticket(&behind.sign_ticket(&claims)),
                Some(claims.clone())
            );
            assert_eq!(
                behind.verify_ticket(&ahead.sign_ticket(&claims)),
                Some(claims.clone())
            );
        }
        assert_eq!(behind.verify_ticket(&first), Some(claims));
        assert_eq!(ahead.verify_ticket::<Value>(&first), None);
    }

    #[test]
    fn a_damaged_file_is_reported_without_its_content_and_the_keys_stay() {
        let directory = TempDir::new().unwrap();
        let keys = node(&directory, "a");
        let ids = (keys.signing_key_ids(), keys.ticket_key_ids());
        let (signing, tickets) = (&keys.signing.path, &keys.tickets.path);
        let [pem, line] = [signing, tickets].map(|it| read_to_string(it).unwrap());
        for (path, text) in [
            (signing, String::new()),
            (signing, format!("{pem}{}", &pem[..100])),
            (signing, pem.replace("PRIVATE", "ENCRYPTED PRIVATE") + &pem),
            (tickets, "\n".to_owned()),
            (tickets, format!("{line}short")),
            (tickets, "#".repeat(40)),
            (tickets, pem.clone()),
        ] {
            let before = read_to_string(path).unwrap();
            write(path, text).unwrap();
            let error = keys.reload().unwrap_err();
            assert!(
                error.contains(path.to_str().unwrap()) && error.contains("openssl"),
                "{error}"
            );
            assert!(!error.contains(line.trim()) && !error.contains(&pem[30..60]));
            assert_eq!((keys.signing_key_ids(), keys.ticket_key_ids()), ids);
            write(path, before).unwrap();
        }
        assert_eq!(node(&directory, "a").signing_key_ids(), ids.0);
    }
}
