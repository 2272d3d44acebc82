//! The cookie that replaces a Kerberos ticket. It contains the principal, the expiry time and a signature.
//!
//! The signing key is derived from the key of the service that the ticket was for. So each node that would accept the
//! ticket accepts the cookie, and the registry holds no secret. Whoever has that key could forge the ticket anyway.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::hmac;

use super::keytab::Key;

/// Signs and checks the cookies of one cluster.
pub struct Signer<'a> {
    pub cluster: &'a str,
    pub keys: &'a [Key],
}

impl Signer<'_> {
    /// `None` if there is no key of `service`.
    pub fn sign(&self, service: &str, principal: &str, ends_at_ms: u64) -> Option<String> {
        let keys = self.keys.iter().filter(|it| it.principal == service);
        // Prefer AES (types 17 to 20) to RC4, although RC4 has a higher number.
        let key = keys.max_by_key(|it| (it.version, (17..=20).contains(&it.kind), it.kind))?;
        let content = [&ends_at_ms.to_be_bytes(), principal.as_bytes()].concat();
        let signature = hmac::sign(&self.derived(key), &content);
        Some(BASE64_URL_SAFE_NO_PAD.encode([signature.as_ref(), &content].concat()))
    }

    /// Returns a cookie's principal and expiry time. `None` if none of the keys has signed the cookie.
    pub fn verify(&self, cookie: &str) -> Option<(String, u64)> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(cookie).ok()?;
        let (signature, content) = bytes.split_first_chunk::<32>()?;
        let (end, principal) = content.split_first_chunk()?;
        let has_signed = |key| hmac::verify(&self.derived(key), content, signature).is_ok();
        self.keys.iter().any(has_signed).then_some(())?;
        let principal = String::from_utf8(principal.to_vec()).ok()?;
        Some((principal, u64::from_be_bytes(*end)))
    }

    fn derived(&self, key: &Key) -> hmac::Key {
        let purpose = format!("cookie of the Libra cluster {}", self.cluster);
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key.secret);
        hmac::Key::new(
            hmac::HMAC_SHA256,
            hmac::sign(&key, purpose.as_bytes()).as_ref(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_rejected_if_its_signature_cannot_be_verified() {
        let key = |version: u8| Key {
            principal: "HTTP/a@R".to_owned(),
            version: version.into(),
            kind: 18,
            secret: vec![version; 32],
        };
        let keys = [key(1), key(2), key(3)];
        let signer = |cluster, keys| Signer { cluster, keys };
        let cookie = signer("a", &keys[..2])
            .sign("HTTP/a@R", "alice@R", 7)
            .unwrap();
        assert_eq!(
            signer("a", &keys[1..]).verify(&cookie),
            Some(("alice@R".to_owned(), 7))
        );
        assert_eq!(signer("a", &keys[2..]).verify(&cookie), None);
        assert_eq!(signer("b", &keys).verify(&cookie), None);
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(cookie).unwrap();
        for position in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[position] ^= 1;
            assert_eq!(
                signer("a", &keys).verify(&BASE64_URL_SAFE_NO_PAD.encode(changed)),
                None
            );
        }
    }
}
