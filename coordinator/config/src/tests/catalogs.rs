//! `libra.catalogs` and `libra.issuer`.

use super::*;

const FILE: &str = "
libra:
  node: {http: '127.0.0.1:8080', grpc: '127.0.0.1:9090'}
  issuer: {url: 'https://libra.example/', signing-keys: signing.pem, ticket-keys: tickets}
  catalogs:
    My_Lake: {identity: user}
    old: {identity: service}
";

#[test]
fn a_catalog_keeps_its_spelling_and_is_its_own_audience() {
    let set = [
        "libra.catalogs.old.exchange.url=https://provider.example/token/",
        "libra.catalogs.old.exchange.grant=jwt-bearer",
        "libra.catalogs.old.exchange.clientId=libra",
        "libra.catalogs.old.exchange.client-secret=sesame",
    ];
    let config = load(FILE, &[], &set).unwrap().config;
    assert_eq!(Vec::from_iter(config.user_catalogs()), ["My_Lake"]);
    assert_eq!(config.catalogs["My_Lake"].audience, "My_Lake");
    assert!(!format!("{config:?}").contains("sesame"));
    let exchange = config.catalogs["old"].exchange.as_ref().unwrap();
    assert_eq!(exchange.url, "https://provider.example/token/");
    assert_eq!(exchange.grant, ExchangeGrant::JwtBearer);
    assert_eq!(config.issuer.url.unwrap(), "https://libra.example");
    assert!(config.issuer.signing_keys.unwrap().is_absolute());
    assert!(config.issuer.ticket_keys.unwrap().is_absolute());
}

#[test]
fn incomplete_or_unsafe_settings_are_refused_with_the_remedy() {
    for (file, set, remedy) in [
        ("", "libra.catalogs.a.identity=user", "set libra.issuer.url"),
        ("", "libra.issuer.url=http://a", "set all three"),
        (FILE, "libra.catalogs.a.identity=users", "service or user"),
        (FILE, "libra.catalogs.a.identiti=user", "identity, audience"),
        (FILE, "libra.catalogs.a/b.identity=user", "letters, digits"),
        (FILE, "libra.catalogs.OLD.identity=user", "one spelling"),
        (
            FILE,
            "libra.catalogs.spark_catalog.identity=user",
            "another name",
        ),
        (
            FILE,
            "libra.catalogs.a.exchange.scope=all",
            "a.exchange.url",
        ),
        (
            FILE,
            "libra.catalogs.a.exchange.url=http://a libra.catalogs.a.exchange.client-secret=b",
            "a.exchange.client-id",
        ),
        (
            FILE,
            "libra.security.jwt.issuer=https://libra.example/",
            "log in to Libra",
        ),
        (
            FILE,
            "libra.security.authentication=none libra.node.http=0.0.0.0:8080",
            "as any user",
        ),
    ] {
        let error = load(file, &[], &Vec::from_iter(set.split(' ')))
            .err()
            .unwrap();
        assert!(error.contains(remedy), "{set}: {error}");
    }
}
