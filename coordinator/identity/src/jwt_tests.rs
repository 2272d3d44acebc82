//! Tokens in the shapes that identity providers document. All values are made up, and the tests sign them.

use std::fs;

use jsonwebtoken::{Algorithm, EncodingKey, encode};
use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;
use tempfile::NamedTempFile;

use super::*;

/// The issuer and audience that an operator configures, and the claims of a usual token.
struct Shape {
    issuer: &'static str,
    audience: &'static str,
    claims: &'static str,
}

const ENTRA_1: Shape = Shape {
    issuer: "https://sts.windows.net/7a1c/",
    audience: "api://libra",
    claims: r#"{"iss": "https://sts.windows.net/7a1c/", "aud": "api://libra", "ver": "1.0", "tid": "7a1c", "appid": "c1",
        "sub": "Hx3-k_9Q", "oid": "0b5e-11", "upn": "ann@corp.example", "unique_name": "ann@corp.example",
        "amr": ["pwd"], "scp": "sql.read sql.write", "groups": ["5f2a-01", "5f2a-02"]}"#,
};
const ENTRA_2: Shape = Shape {
    issuer: "https://login.microsoftonline.com/7a1c/v2.0",
    audience: "6e74-aa",
    claims: r#"{"iss": "https://login.microsoftonline.com/7a1c/v2.0", "aud": "6e74-aa", "ver": "2.0", "tid": "7a1c",
        "azp": "c1", "sub": "Hx3-k_9Q", "oid": "0b5e-11", "preferred_username": "ann@corp.example",
        "email": "ann@corp.example", "scp": "sql.read", "roles": ["Analyst"], "groups": ["5f2a-01"]}"#,
};
/// The issuer of an access token is not that of the ID tokens, and it has no `sub` unless a rule adds one.
const AD_FS: Shape = Shape {
    issuer: "http://fs.corp.example/adfs/services/trust",
    audience: "microsoft:identityserver:libra",
    claims: r#"{"iss": "http://fs.corp.example/adfs/services/trust", "aud": "microsoft:identityserver:libra",
        "ver": "1.0", "apptype": "Confidential", "appid": "c1", "auth_time": "2026-01-05T08:00:00.000Z", "scp": "openid",
        "upn": "ann@corp.example", "unique_name": "CORP\\ann", "email": "ann@corp.example", "group": "printer admins"}"#,
};
const OKTA: Shape = Shape {
    issuer: "https://corp.okta.example/oauth2/default",
    audience: "api://default",
    claims: r#"{"iss": "https://corp.okta.example/oauth2/default", "aud": "api://default", "ver": 1, "jti": "AT.x1",
        "cid": "0oa1", "uid": "00u1", "sub": "ann@corp.example", "scp": ["openid", "sql"],
        "groups": ["Everyone", "printer admins"]}"#,
};
const AUTH0: Shape = Shape {
    issuer: "https://corp.auth0.example/",
    audience: "https://libra.example",
    claims: r#"{"iss": "https://corp.auth0.example/", "aud": ["https://libra.example", "https://corp.auth0.example/userinfo"],
        "sub": "auth0|65a1", "azp": "c1", "scope": "openid read:sales", "permissions": ["read:sales"],
        "https://libra.example/user": "ann", "https://libra.example/groups": ["sales"]}"#,
};
const KEYCLOAK: Shape = Shape {
    issuer: "https://login.example/realms/corp",
    audience: "libra",
    claims: r#"{"iss": "https://login.example/realms/corp", "aud": ["libra", "account"], "typ": "Bearer", "azp": "cli",
        "sub": "18a3-bc", "preferred_username": "ann", "email": "ann@corp.example", "email_verified": false,
        "scope": "profile email", "groups": ["/sales/eu"], "realm_access": {"roles": ["offline_access", "analyst"]},
        "resource_access": {"libra.example": {"roles": ["etl"]}}}"#,
};
const GOOGLE: Shape = Shape {
    issuer: "https://accounts.google.com",
    audience: "12-ab.apps.googleusercontent.com",
    claims: r#"{"iss": "https://accounts.google.com", "aud": "12-ab.apps.googleusercontent.com",
        "azp": "12-ab.apps.googleusercontent.com", "sub": "107691503500", "hd": "corp.example",
        "email": "ann@corp.example", "email_verified": true}"#,
};

/// A shape; `user-claim`, `groups-claim` and perhaps `trust-email`; changes of the claims, in which null removes one; and
/// the user with the groups, or a part of the warning.
#[rustfmt::skip]
const CASES: &[(&Shape, &str, &str, Result<&str, &str>)] = &[
    (&ENTRA_1, "upn groups", "{}", Ok("ann@corp.example: 5f2a-01, 5f2a-02")),
    (&ENTRA_1, "oid scp", "{}", Ok("0b5e-11: sql.read, sql.write")),
    (&ENTRA_1, "upn groups", r#"{"groups": null, "hasgroups": "true"}"#, Err("left out the claim `groups`")),
    (&ENTRA_1, "upn groups", r#"{"upn": "ann_x.example#EXT#@corp.example"}"#, Err("#EXT#")),
    (&ENTRA_2, "sub groups", "{}", Ok("Hx3-k_9Q: 5f2a-01")),
    (&ENTRA_2, "sub groups", r#"{"groups": null}"#, Ok("Hx3-k_9Q: ")),
    (&ENTRA_2, "sub groups", r#"{"iss": "https://sts.windows.net/7a1c/", "ver": "1.0"}"#,
        Err(r#"`iss` is "https://sts.windows.net/7a1c/"; allowed: "https://login.microsoftonline.com/7a1c/v2.0""#)),
    (&ENTRA_2, "sub groups", r#"{"groups": null, "hasgroups": true}"#, Err("assigned to the application")),
    (&ENTRA_2, "sub groups",
        r#"{"groups": null, "_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "https://g.example"}}}"#,
        Err("assigned to the application")),
    (&ENTRA_2, "sub roles", r#"{"groups": null, "_claim_names": {"groups": "src1"}, "hasgroups": true}"#, Ok("Hx3-k_9Q: Analyst")),
    (&ENTRA_2, "sub roles", r#"{"_claim_names": {"roles": "src1"}}"#, Err("left out the claim `roles`")),
    (&ENTRA_2, "email roles", "{}", Err("trust-email")),
    (&ENTRA_2, "email roles", r#"{"xms_edov": true}"#, Ok("ann@corp.example: Analyst")),
    (&ENTRA_2, "email roles", r#"{"xms_edov": "1"}"#, Ok("ann@corp.example: Analyst")),
    (&ENTRA_2, "email roles", r#"{"xms_edov": false}"#, Err("`xms_edov` is false")),
    (&ENTRA_2, "email roles", r#"{"xms_edov": false, "email_verified": true}"#, Err("`xms_edov` is false")),
    (&ENTRA_2, "email roles trust-email", r#"{"xms_edov": false}"#, Err("`xms_edov` is false")),
    (&AD_FS, "upn group", "{}", Ok("ann@corp.example: printer admins")),
    (&AD_FS, "upn group", r#"{"group": ["Domain Users", "hr"]}"#, Ok("ann@corp.example: Domain Users, hr")),
    (&AD_FS, "upn group", r#"{"group": "hr,admins"}"#, Ok("ann@corp.example: hr,admins")),
    (&AD_FS, "sub group", "{}", Err("no text in the claim `sub`")),
    (&AD_FS, "sub group", r#"{"sub": "xB/9+Fw="}"#, Err(r#"`sub` is "xB/9+Fw=""#)),
    (&AD_FS, "unique_name group", "{}", Err("A-Z a-z 0-9 . _ @ -")),
    (&AD_FS, "email group", "{}", Err("trust-email")),
    (&AD_FS, "email group trust-email", "{}", Ok("ann@corp.example: printer admins")),
    (&OKTA, "sub groups", "{}", Ok("ann@corp.example: Everyone, printer admins")),
    (&OKTA, "uid scp", "{}", Ok("00u1: openid, sql")),
    (&OKTA, "sub groups", r#"{"groups": ["hr", 7]}"#, Err("a list of texts")),
    (&OKTA, "sub groups", r#"{"groups": [{"name": "hr"}]}"#, Err("a list of texts")),
    (&OKTA, "sub groups", r#"{"aud": null}"#, Err("no valid claim `aud`")),
    (&AUTH0, "sub permissions", "{}", Err(r#"`sub` is "auth0|65a1""#)),
    (&AUTH0, "sub scope", r#"{"sub": "c1@clients"}"#, Ok("c1@clients: openid, read:sales")),
    (&AUTH0, "https://libra.example/user https://libra.example/groups", "{}", Ok("ann: sales")),
    (&AUTH0, "sub scope", r#"{"iss": "https://corp.auth0.example"}"#, Err("libra.security.jwt.issuer")),
    (&KEYCLOAK, "preferred_username groups", "{}", Ok("ann: /sales/eu")),
    (&KEYCLOAK, "sub realm_access.roles", "{}", Ok("18a3-bc: offline_access, analyst")),
    (&KEYCLOAK, "sub resource_access.libra.example.roles", "{}", Ok("18a3-bc: etl")),
    (&KEYCLOAK, "sub realm_access.roles", r#"{"realm_access.roles": ["whole"]}"#, Ok("18a3-bc: whole")),
    (&KEYCLOAK, "sub a.c.d", r#"{"a": {"c.d": ["inner"]}}"#, Ok("18a3-bc: inner")),
    (&KEYCLOAK, "sub realm_access.other", "{}", Ok("18a3-bc: ")),
    (&KEYCLOAK, "sub realm_access", "{}", Err("a list of texts")),
    (&KEYCLOAK, "sub realm_access.roles", r#"{"_claim_names": {"realm_access": "a"}}"#, Err("left out")),
    (&KEYCLOAK, "email groups", "{}", Err("`email_verified` is false")),
    (&KEYCLOAK, "sub groups", r#"{"aud": "account"}"#, Err(r#"`aud` is "account"; allowed: ["libra"]"#)),
    (&GOOGLE, "sub groups", "{}", Ok("107691503500: ")),
    (&GOOGLE, "email hd", "{}", Ok("ann@corp.example: corp.example")),
    (&GOOGLE, "email hd", r#"{"email_verified": "true"}"#, Ok("ann@corp.example: corp.example")),
    (&GOOGLE, "email hd", r#"{"email_verified": "false"}"#, Err("has not verified")),
    (&GOOGLE, "sub groups", r#"{"iss": "accounts.google.com"}"#, Err(r#"`iss` is "accounts.google.com""#)),
    (&GOOGLE, "sub groups", r#"{"nbf": 3900000000}"#, Err("Compare the clocks")),
];

/// An identity provider's key, whose public part is in a file.
struct Signer {
    key: EncodingKey,
    file: NamedTempFile,
}

impl Signer {
    fn new() -> Self {
        let secret = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        let pair = Ed25519KeyPair::from_pkcs8(secret.as_ref()).unwrap();
        let public = BASE64_URL_SAFE_NO_PAD.encode(pair.public_key());
        let signer = Self {
            key: EncodingKey::from_ed_der(secret.as_ref()),
            file: NamedTempFile::new().unwrap(),
        };
        signer.publish(&[
            json!({ "kty": "OKP", "crv": "Ed25519", "x": public }),
            unknown_key(),
        ]);
        signer
    }

    fn publish(&self, keys: &[Value]) {
        fs::write(&self.file, json!({ "keys": keys }).to_string()).unwrap();
    }

    fn provider(&self, shape: &Shape, settings: &str) -> Provider {
        let settings: Vec<_> = settings.split(' ').collect();
        Provider::new(Jwt {
            issuer: shape.issuer.to_owned(),
            audience: shape.audience.to_owned(),
            keys: self.file.path().display().to_string(),
            user_claim: settings[0].to_owned(),
            groups_claim: settings[1].to_owned(),
            trust_email: settings.contains(&"trust-email"),
            scopes: Vec::new(),
        })
    }

    fn token(&self, shape: &Shape, changes: &str) -> String {
        let read = |text| serde_json::from_str::<Map<String, Value>>(text).unwrap();
        let mut claims = read(shape.claims);
        claims.insert("exp".to_owned(), json!(4_000_000_000_u64));
        claims.extend(read(changes));
        claims.retain(|_, value| !value.is_null());
        encode(&Header::new(Algorithm::EdDSA), &claims, &self.key).unwrap()
    }
}

fn unknown_key() -> Value {
    json!({ "kty": "AKP", "alg": "ML-DSA-65", "pub": "AA" })
}

#[tokio::test]
async fn the_tokens_of_identity_providers_give_the_right_user_and_groups_or_a_warning() {
    let signer = Signer::new();
    for (shape, settings, changes, expected) in CASES {
        let (provider, token) = (
            signer.provider(shape, settings),
            signer.token(shape, changes),
        );
        let case = format!("{}, {settings}, {changes}", shape.issuer);
        match (provider.try_accept(&token, None).await, expected) {
            (Ok(claims), Ok(expected)) => {
                assert_eq!(
                    format!("{}: {}", claims.user, claims.groups.join(", ")),
                    *expected,
                    "{case}"
                );
                let has_missed = provider.has_missed_groups.load(Ordering::Relaxed);
                assert_eq!(has_missed, claims.groups.is_empty(), "{case}");
            }
            (Err(Refusal::Claim(reason)), Err(part)) => {
                assert!(reason.contains(part), "{case}: {reason}")
            }
            (found, _) => panic!("{case}: {found:?}"),
        }
    }
}

#[tokio::test]
async fn only_a_token_with_a_good_signature_causes_a_warning() {
    let (signer, forger, changes) = (Signer::new(), Signer::new(), r#"{"iss": "other"}"#);
    let provider = signer.provider(&OKTA, "sub groups");
    for (author, warns) in [(&forger, false), (&signer, true)] {
        assert_eq!(
            provider.accept(&author.token(&OKTA, changes), None).await,
            None
        );
        assert_eq!(provider.warned_at.read().is_some(), warns);
    }
}

#[tokio::test]
async fn a_token_that_has_expired_in_1970_is_not_valid_for_ever() {
    let signer = Signer::new();
    let (provider, token) = (
        signer.provider(&OKTA, "sub groups"),
        signer.token(&OKTA, r#"{"exp": 0}"#),
    );
    assert_eq!(
        provider.accept(&token, None).await.unwrap().expires_at_ms,
        1
    );
}

#[tokio::test(start_paused = true)]
async fn a_token_signed_with_a_withdrawn_key_is_rejected() {
    let signer = Signer::new();
    let (provider, token) = (
        signer.provider(&OKTA, "sub groups"),
        signer.token(&OKTA, "{}"),
    );
    assert!(provider.accept(&token, None).await.is_some());
    signer.publish(&[unknown_key()]);
    tokio::time::advance(MAX_KEY_AGE).await;
    assert!(provider.accept(&token, None).await.is_none());
}
