//! The sections for catalogs that see each user's own identity, and for the issuer of their tokens.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use libra_config_derive::Section;

use super::security::{base_url, http_url};
use super::{Config, Secret};
use crate::declaration::Stored;
use crate::parse::{normalized, path, some, text, whole, word};

/// Libra as the issuer of tokens for catalogs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.issuer")]
pub struct Issuer {
    /// URL at which catalogs reach the REST port, and the claim `iss` of their tokens; unset = no issuer.
    #[key(one = some(base_url))]
    pub url: Option<String>,
    /// PEM file with the private P-256 keys for tokens; the first one signs; a changed file needs no restart.
    #[key(one = some(path))]
    pub signing_keys: Option<PathBuf>,
    /// File with the random keys for Spark's tickets, one per line; the first one signs; a changed file needs no restart.
    #[key(one = some(path))]
    pub ticket_keys: Option<PathBuf>,
    /// Lifetime of a token for a catalog.
    #[key(name = "token-seconds", default = "300", one = |v| whole(v, 10, 3_600).map(Duration::from_secs))]
    pub token_lifetime: Duration,
}

/// How Spark logs in to one catalog.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CatalogLogin {
    /// True for `identity: user`.
    pub has_user_identity: bool,
    /// The claim `aud` of the tokens that Libra signs.
    pub audience: String,
    /// Where coordinators try the catalog, if not at the address in Spark's settings.
    pub uri: Option<String>,
    pub exchange: Option<TokenExchange>,
}

/// An identity provider that exchanges Libra's tokens for its own. A `String` whose key is not set is empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TokenExchange {
    /// The provider's token endpoint.
    pub url: String,
    pub grant: ExchangeGrant,
    pub client_id: String,
    pub client_secret: Option<Secret>,
    /// The audience to request.
    pub audience: String,
    /// The scopes to request, separated by spaces.
    pub scope: String,
}

/// The OAuth grant with which Libra presents its token to the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ExchangeGrant {
    /// RFC 8693.
    #[default]
    TokenExchange,
    /// RFC 7523.
    JwtBearer,
}

const GRANTS: [(&str, ExchangeGrant); 2] = [
    ("token-exchange", ExchangeGrant::TokenExchange),
    ("jwt-bearer", ExchangeGrant::JwtBearer),
];

impl Config {
    /// The names of the catalogs with `identity: user`, sorted.
    pub fn user_catalogs(&self) -> impl Iterator<Item = &str> {
        let catalogs = self.catalogs.iter().filter(|(_, it)| it.has_user_identity);
        catalogs.map(|(name, _)| name.as_str())
    }

    /// An option of a catalog, such as `uri`, if this node's settings for Spark have it.
    pub fn catalog_option(&self, catalog: &str, option: &str) -> Option<&String> {
        let key = format!("spark.sql.catalog.{catalog}.{option}");
        self.spark
            .conf
            .get(&key)
            .or(self.spark.launch.conf.get(&key))
    }
}

/// Stores one value below `libra.catalogs`. `path` starts with the catalog's name.
pub(super) fn insert(
    catalogs: &mut BTreeMap<String, CatalogLogin>,
    path: &str,
    value: &str,
) -> Stored {
    let (name, key) = path.split_once('.').unwrap_or((path, ""));
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    if name.is_empty() || !name.chars().all(is_plain) {
        return Err("a catalog's name of letters, digits, `_` and `-`".to_owned());
    }
    if let Some(other) = catalogs
        .keys()
        .find(|it| *it != name && it.eq_ignore_ascii_case(name))
    {
        return Err(format!("one spelling of the catalog `{other}`"));
    }
    let login = catalogs
        .entry(name.to_owned())
        .or_insert_with(|| CatalogLogin {
            audience: name.to_owned(),
            ..CatalogLogin::default()
        });
    let exchange = &mut login.exchange;
    match normalized(key).as_str() {
        "identity" => login.has_user_identity = word(value, &[("service", false), ("user", true)])?,
        "audience" => login.audience = text(value)?,
        "uri" => login.uri = Some(base_url(value)?),
        "exchange.url" => exchange.get_or_insert_default().url = http_url(value)?,
        "exchange.grant" => exchange.get_or_insert_default().grant = word(value, &GRANTS)?,
        "exchange.clientid" => exchange.get_or_insert_default().client_id = text(value)?,
        "exchange.clientsecret" => {
            exchange.get_or_insert_default().client_secret = Some(Secret::new(text(value)?))
        }
        "exchange.audience" => exchange.get_or_insert_default().audience = text(value)?,
        "exchange.scope" => exchange.get_or_insert_default().scope = text(value)?,
        _ => {
            return Err("identity, audience, uri, exchange.url, exchange.grant, exchange.client-id, \
                 exchange.client-secret, exchange.audience and exchange.scope, below the catalog's name".to_owned());
        }
    }
    if key.eq_ignore_ascii_case("identity")
        && login.has_user_identity
        && name.eq_ignore_ascii_case("spark_catalog")
    {
        return Err(
            "`service` for Spark's own catalog; give the REST catalog another name".to_owned(),
        );
    }
    Ok(())
}
