//! The sections for authentication, roles and TLS. A `String` whose key is not set is empty.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use libra_config_derive::Section;
use libra_proto::registry::{AuthorizationMode, Members, RangerSource};
use libra_proto::types::UserName;

use crate::declaration::Stored;
use crate::parse::{
    Allowed, TEN_YEARS, flag, minutes, names, path, read, seconds, some, text, whole, word,
};
use crate::proxy_users::{ProxyUser, hosts};

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.security")]
pub struct Security {
    /// Authentication methods: token, jwt, ldap, kerberos, certificate, or none; default: token, on loopback none.
    ///
    /// Empty = no authentication. `None` = the default, which depends on the listen addresses.
    #[key(list = |items| methods(items).map(Some))]
    pub authentication: Option<Vec<Authentication>>,
    /// Users with the role `admin`.
    #[key(skip)]
    pub admins: Members,
    /// Users with the role `viewer`.
    #[key(skip)]
    pub viewers: Members,
    /// Access lists of pools, such as `{reports: {groups: [g]}}`; `libra admin pools set` takes precedence.
    ///
    /// A pool that is not listed is open to all users.
    #[key(default = "{}", lists = insert_pool_members)]
    pub pools: BTreeMap<String, Members>,
    /// Proxy users, with the users that each may impersonate: `{hue: {users: [u], groups: [g], hosts: [h]}}`.
    #[key(default = "{}", lists = insert_proxy_list)]
    pub proxy_users: BTreeMap<String, ProxyUser>,
    /// Privileges on tables: on enforces them, report only records missing ones; default: on if users log in, else off.
    ///
    /// `Unspecified` = the default. `Config::authorization` resolves it.
    #[key(path = "libra.authorization", one = authorization_mode)]
    pub authorization: AuthorizationMode,
    /// Allows /actuator/prometheus and /actuator/metrics without authentication.
    #[key(default = "false", one = flag)]
    pub open_metrics: bool,
    /// Grace period in which an expired credential can still read and cancel the statements that it submitted.
    #[key(name = "expired-grace-minutes", default = "720", one = |v| minutes(v, 0, TEN_YEARS))]
    pub expired_grace: Duration,
    #[key(section)]
    pub jwt: Jwt,
    #[key(section)]
    pub ldap: Ldap,
    #[key(section)]
    pub kerberos: Kerberos,
    #[key(section)]
    pub login: Login,
    /// Initial admin token, accepted until the first admin token is created in the cluster.
    #[key(path = "libra.bootstrap-token", one = |v| Ok(Some(Secret::new(v))))]
    pub bootstrap_token: Option<Secret>,
}

impl Security {
    /// Whether [`Self::authentication`] names this method.
    pub fn accepts(&self, method: Authentication) -> bool {
        self.authentication.iter().flatten().any(|it| *it == method)
    }

    /// Whether LDAP has the groups of users: of those with a password, or of those with a ticket.
    pub fn has_directory(&self) -> bool {
        self.accepts(Authentication::Ldap)
            || self.accepts(Authentication::Kerberos) && !self.ldap.url.is_empty()
    }
}

/// The values of `libra.authorization`.
pub(crate) const AUTHORIZATION_MODES: [(&str, AuthorizationMode); 3] = [
    ("off", AuthorizationMode::Off),
    ("report", AuthorizationMode::Report),
    ("on", AuthorizationMode::On),
];

/// An authentication method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// A token that Libra has issued.
    Token,
    /// A JSON Web Token of an identity provider.
    Jwt,
    /// A name and a password that an LDAP directory checks.
    Ldap,
    /// A Kerberos ticket.
    Kerberos,
    /// A client certificate that [`Tls::client_ca`] has signed.
    Certificate,
}

/// The identity provider that issues JSON Web Tokens, and the claims that they must have.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.security.jwt")]
pub struct Jwt {
    /// Issuer of JSON Web Tokens: their claim `iss`.
    #[key(one = text)]
    pub issuer: String,
    /// Audience of JSON Web Tokens: their claim `aud`.
    #[key(one = text)]
    pub audience: String,
    /// URL or file of the issuer's public keys (JWKS); default: the URL that the issuer names.
    #[key(one = text)]
    pub keys: String,
    /// The claim with the user's name.
    #[key(default = "sub", one = text)]
    pub user_claim: String,
    /// With `user-claim: email`, accepts addresses that lack `email_verified` and `xms_edov`; only if users cannot set theirs.
    #[key(default = "false", one = flag)]
    pub trust_email: bool,
    /// The claim with a list of the user's groups, or one group; dots select a nested claim: realm_access.roles.
    #[key(default = "groups", one = text)]
    pub groups_claim: String,
    /// The OAuth scopes that clients of /mcp request from the issuer; Entra ID needs one.
    #[key(default = "[]", list = scopes)]
    pub scopes: Vec<String>,
}

fn scopes(items: &[String]) -> Result<Vec<String>, Allowed> {
    // These are the characters of RFC 6749, section 3.3. They need no escape in a header.
    let is_allowed = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '\\');
    if items
        .iter()
        .all(|it| !it.is_empty() && it.chars().all(is_allowed))
    {
        Ok(items.to_vec())
    } else {
        Err("a list of scopes without spaces, quotes and backslashes".to_owned())
    }
}

/// The LDAP directory that checks passwords and knows groups.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.security.ldap")]
pub struct Ldap {
    /// URL of the LDAP server: ldaps://host or ldaps://host:port.
    #[key(one = text)]
    pub url: String,
    /// CAs of the directory's certificate (PEM file); default: those of the system.
    #[key(one = some(path))]
    pub ca: Option<PathBuf>,
    /// Allows ldap:// to another machine: passwords can then be read on the network.
    #[key(default = "false", one = flag)]
    pub allow_unencrypted: bool,
    /// DN of the account that searches for users and groups; unset = anonymous bind.
    #[key(one = text)]
    pub bind_dn: String,
    /// Password of `bind-dn`; prefer the variable LIBRA_SECURITY_LDAP_BIND_PASSWORD.
    #[key(one = |v| Ok((!v.is_empty()).then(|| Secret::new(v))))]
    pub bind_password: Option<Secret>,
    /// Base DN of users, such as ou=people,dc=example.
    #[key(one = text)]
    pub user_base: String,
    /// Search filter for a user's entry; {user} is the user name in lower case.
    #[key(default = "(uid={user})", one = ldap_filter)]
    pub user_filter: String,
    /// Base DN of groups; a group's name is the `cn` in its DN; unset = no groups.
    #[key(one = text)]
    pub group_base: String,
    /// Search filter for a user's groups; {dn} is the user's DN.
    #[key(default = "(|(member={dn})(uniqueMember={dn})(memberUid={user}))", one = ldap_filter)]
    pub group_filter: String,
    /// Search scope below `group-base`: one, or subtree, in which groups with equal names are one group.
    #[key(name = "group-scope", default = "one", one = |v| word(v, &[("one", false), ("subtree", true)]))]
    pub has_group_subtree: bool,
}

/// Logins with Kerberos tickets.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.security.kerberos")]
pub struct Kerberos {
    /// Keytab with the service principals, such as HTTP/HOST; a changed file needs no restart.
    #[key(one = some(path))]
    pub keytab: Option<PathBuf>,
    /// The realms whose users may log in: with `[EXAMPLE.COM]`, alice@EXAMPLE.COM is alice.
    #[key(default = "[]", list = names)]
    pub realms: Vec<String>,
    /// Maps other principals, which are otherwise refused, to users: {hue/h1@EXAMPLE.COM: hue}.
    #[key(default = "{}", map = insert_principal)]
    pub names: BTreeMap<String, UserName>,
    /// SASL quality of protection for binary Thrift: auth, auth-int, auth-conf; Python clients need `[auth]`.
    #[key(default = "[auth]", list = protections)]
    pub protection: Vec<Protection>,
}

/// What SASL protects after a login with Kerberos.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// Nothing.
    Auth,
    /// Messages are signed.
    Integrity,
    /// Messages are signed and encrypted.
    Confidentiality,
}

impl Protection {
    pub const ALL: [Self; 3] = [Self::Auth, Self::Integrity, Self::Confidentiality];

    /// Its name in the configuration, and in that of Hive.
    pub fn label(self) -> &'static str {
        match self {
            Self::Auth => "auth",
            Self::Integrity => "auth-int",
            Self::Confidentiality => "auth-conf",
        }
    }
}

fn protections(items: &[String]) -> Result<Vec<Protection>, Allowed> {
    if items.is_empty() {
        return Err("at least one of auth, auth-int and auth-conf".to_owned());
    }
    let words = Protection::ALL.map(|it| (it.label(), it));
    items.iter().map(|item| word(item, &words)).collect()
}

fn insert_principal(users: &mut BTreeMap<String, UserName>, principal: &str, user: &str) -> Stored {
    let parts = principal.rsplit_once('@');
    if parts.is_none_or(|(name, realm)| name.is_empty() || realm.is_empty())
        || principal.contains('*')
    {
        return Err(
            "a full principal name without `*`, such as hue/h1@EXAMPLE.COM, mapped to a user name"
                .to_owned(),
        );
    }
    users.insert(principal.to_owned(), read(user)?);
    Ok(())
}

/// Settings for the browser login, in which Libra is a client of the identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.security.login")]
pub struct Login {
    /// OpenID Connect client id at `jwt.issuer`, for single sign-on in a browser; unset = no single sign-on.
    #[key(one = text)]
    pub client_id: String,
    /// Client secret; prefer the variable LIBRA_SECURITY_LOGIN_CLIENT_SECRET; unset = a public client.
    #[key(one = |v| Ok(Some(Secret::new(v))))]
    pub client_secret: Option<Secret>,
    /// Scopes to request in addition to `openid`, so that the issuer sends the user and groups claims.
    #[key(default = "[profile, email]", list = names)]
    pub scopes: Vec<String>,
    /// Lifetime of a browser login; changes of the user's groups take effect at the next login.
    #[key(name = "lifetime-minutes", default = "720", one = |v| minutes(v, 1, TEN_YEARS))]
    pub lifetime: Duration,
}

/// Apache Ranger, whose policies for Hive then decide in place of Libra's grants on tables.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.ranger")]
pub struct Ranger {
    /// URL of Ranger Admin, such as `https://ranger:6182`, to authorize tables by its policies; unset = no Ranger.
    #[key(one = some(base_url))]
    pub url: Option<String>,
    /// Name of the Hive service in Ranger; needed with `url`.
    #[key(one = text)]
    pub service: String,
    /// The account that downloads the policies; unset = no login.
    #[key(one = text)]
    pub user: String,
    /// Password of `user`; prefer the variable LIBRA_RANGER_PASSWORD.
    #[key(one = |v| Ok((!v.is_empty()).then(|| Secret::new(v))))]
    pub password: Option<Secret>,
    /// Interval at which Libra polls Ranger for changed policies.
    #[key(name = "poll-seconds", default = "30", one = |v| whole(v, 1, 300).map(Duration::from_secs))]
    pub poll_interval: Duration,
}

impl Ranger {
    /// `None` if Ranger is off.
    pub fn source(&self) -> Option<RangerSource> {
        Some(RangerSource {
            url: self.url.clone()?,
            service: self.service.clone(),
        })
    }
}

/// Parses a URL to which paths are appended.
pub(super) fn base_url(url: &str) -> Result<String, Allowed> {
    http_url(url.trim_end_matches('/'))
}

pub(super) fn http_url(url: &str) -> Result<String, Allowed> {
    let is_http = url.parse::<http::Uri>().is_ok_and(|uri| {
        uri.host().is_some_and(|it| !it.is_empty())
            && matches!(uri.scheme_str(), Some("http" | "https"))
    });
    // Such URLs are in the registry, in events and in logs, so they must have no place for a secret.
    (is_http && !url.contains(['@', '?', '#', ',']))
        .then(|| url.to_owned())
        .ok_or_else(|| {
            "one `http://host:port` or `https://host:port`, without a user or a query".to_owned()
        })
}

/// TLS files, in PEM format. Without [`Tls::certificate`] no port uses TLS.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.tls")]
pub struct Tls {
    /// Certificate of this node (PEM file); unset = no TLS.
    ///
    /// Intermediate certificates follow in the same file.
    #[key(one = some(path))]
    pub certificate: Option<PathBuf>,
    /// Private key of `certificate` (PEM file).
    #[key(one = some(path))]
    pub key: Option<PathBuf>,
    /// CAs of users' certificates (PEM file), for `certificate` in libra.security.authentication.
    #[key(one = some(path))]
    pub client_ca: Option<PathBuf>,
    /// CAs that certify only the nodes of this cluster (PEM file); needed with `peers`.
    #[key(one = some(path))]
    pub node_ca: Option<PathBuf>,
    /// Certificate for `grpc` and traffic between nodes, signed by `node-ca` (PEM file); default: `certificate`.
    #[key(one = some(path))]
    pub node_certificate: Option<PathBuf>,
    /// Private key of `node-certificate` (PEM file).
    #[key(one = some(path))]
    pub node_key: Option<PathBuf>,
    /// Interval at which the TLS files are reloaded, so that rotation needs no restart.
    #[key(name = "reload-seconds", default = "10", one = |v| seconds(v, 1))]
    pub reload: Duration,
    /// Also accepts connections without TLS, to migrate a running cluster to TLS.
    #[key(default = "false", one = flag)]
    pub optional: bool,
}

/// A text that `Debug` never prints.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

fn methods(items: &[String]) -> Result<Vec<Authentication>, Allowed> {
    let words = [
        ("token", Some(Authentication::Token)),
        ("jwt", Some(Authentication::Jwt)),
        ("ldap", Some(Authentication::Ldap)),
        ("kerberos", Some(Authentication::Kerberos)),
        ("certificate", Some(Authentication::Certificate)),
        ("none", None),
    ];
    let methods = items.iter().map(|item| word(item, &words));
    let methods: Vec<_> = methods.collect::<Result<_, _>>()?;
    if methods.contains(&None) && methods.len() > 1 {
        return Err("`none` alone, or a list without it".to_owned());
    }
    Ok(methods.into_iter().flatten().collect())
}

fn insert_pool_members(
    pools: &mut BTreeMap<String, Members>,
    path: &str,
    items: &[String],
) -> Stored {
    let (pool, list) = path.rsplit_once('.').unwrap_or((path, ""));
    let members = pools.entry(pool.to_owned()).or_default();
    match list {
        "users" => members.users = names(items)?,
        "groups" => members.groups = names(items)?,
        _ => return Err("`users` and `groups`, each a list, below the pool's name".to_owned()),
    }
    Ok(())
}

fn insert_proxy_list(
    proxy_users: &mut BTreeMap<String, ProxyUser>,
    path: &str,
    items: &[String],
) -> Stored {
    let (account, list) = path.rsplit_once('.').unwrap_or((path, ""));
    let proxy = proxy_users.entry(account.to_owned()).or_default();
    match list {
        "users" => proxy.members.users = names(items)?,
        "groups" if items.iter().any(|it| it == "*") => {
            return Err("names of groups; `*` in `users` means all users".to_owned());
        }
        "groups" => proxy.members.groups = names(items)?,
        "hosts" => proxy.hosts = hosts(items)?,
        _ => {
            return Err(
                "`users`, `groups` and `hosts`, each a list, below the account's name".to_owned(),
            );
        }
    }
    Ok(())
}

/// Parses an authorization mode. Also accepts `true` and `false`, which YAML treats as synonyms of `on` and `off`.
fn authorization_mode(value: &str) -> Result<AuthorizationMode, Allowed> {
    let yaml = [
        ("true", AuthorizationMode::On),
        ("false", AuthorizationMode::Off),
    ];
    word(value, &yaml).or_else(|_| word(value, &AUTHORIZATION_MODES))
}

fn ldap_filter(value: &str) -> Result<String, Allowed> {
    let filter = text(value)?;
    let count = |part| filter.matches(part).count();
    let is_closed = filter.starts_with('(') && filter.ends_with(')') && count("(") == count(")");
    let fits = is_closed && count("{user}") + count("{dn}") > 0;
    fits.then_some(filter).ok_or_else(|| {
        "a filter in parentheses that names the user, such as (uid={user})".to_owned()
    })
}
