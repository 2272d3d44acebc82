//! Looks for keys whose values contradict each other.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::Sharing;
use libra_proto::types::{Address, DEFAULT_GROUP, UserName};

use super::hadoop::SPARK_LOGIN_KEYS;
use super::ports::PORTS;
use super::server_groups::{self, InvalidSetting};
use super::settings::{Authentication, Config};

/// Keys whose values contradict each other.
pub(super) struct Contradiction {
    pub(super) keys: Vec<&'static str>,
    pub(super) problem: String,
}

/// Finds all contradictions between the values of a configuration.
pub(super) fn contradictions(config: &Config) -> Vec<Contradiction> {
    [
        peers(config),
        addresses(config),
        raft_times(config),
        lease(config),
        limits(config),
        remotes(config),
        origins(config),
        jwt(config),
        kerberos(config),
        ldap(config),
        ldap_url(config),
        proxy_users(config),
        login(config),
        ranger(config),
        issuer(config),
        token_exchanges(config),
        lineage(config),
        tls(config),
        missing_file(
            "spark.config.spark.scheduler.allocation.file",
            config.spark.allocation_file.as_deref(),
        ),
        missing_file("spark.fence-command", config.spark.fence_command.as_deref()),
        launch(config),
        hadoop(config),
        groups(config),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn contradiction(keys: &[&'static str], problem: impl Into<String>) -> Option<Contradiction> {
    let (keys, problem) = (keys.to_vec(), problem.into());
    Some(Contradiction { keys, problem })
}

fn peers(config: &Config) -> Option<Contradiction> {
    let (peers, id) = (&config.cluster.peers, config.node.id);
    let keys = &["libra.cluster.peers", "libra.node.id"];
    if peers.is_empty() {
        return None;
    }
    if !peers.contains_key(&id) {
        let ids: Vec<_> = peers.keys().map(ToString::to_string).collect();
        let ids = ids.join(", ");
        return contradiction(
            keys,
            format!(
                "`{ids}` does not contain this node, {id}; allowed: all nodes, this one included"
            ),
        );
    }
    let comparable =
        |address: &Address| libra_proto::types::comparable_address(&address.to_string());
    let distinct: BTreeSet<_> = peers.values().map(comparable).collect();
    if distinct.len() < peers.len() {
        return contradiction(
            &["libra.cluster.peers"],
            "two nodes have the same address; allowed: a different address for each node",
        );
    }
    let unreachable = peers
        .iter()
        .find(|(_, address)| address.port() == 0 || address.is_any_host());
    unreachable.and_then(|(id, address)| {
        contradiction(
            &["libra.cluster.peers"],
            format!(
                "node {id} cannot be reached at `{address}`; allowed: a specific host and a port other than 0"
            ),
        )
    })
}

fn addresses(config: &Config) -> Option<Contradiction> {
    let node = &config.node;
    let mut keys = BTreeMap::new();
    for (row, address) in node.ports() {
        if address.port() == 0 || row.is_optional_at(address) {
            continue;
        }
        if let Some(other) = keys.insert(address, row.key) {
            let problem = format!("both are `{address}`; allowed: two different addresses");
            return contradiction(&[other, row.key], problem);
        }
    }
    PORTS.iter().find_map(|row| {
        let (key, _) = row.advertise?;
        let address = node.advertise.get(&row.port)?;
        (address.port() == 0 || address.is_any_host()).then_some(())?;
        contradiction(
            &[key],
            format!("clients cannot connect to `{address}`; allowed: a specific host and a port other than 0"),
        )
    })
}

fn launch(config: &Config) -> Option<Contradiction> {
    let default = server_groups::default_group(config, Sharing::Auto);
    (default.is_exclusive() && !config.for_group(DEFAULT_GROUP).can_be_reached_by_drivers())
        .then_some(())?;
    contradiction(
        &["spark.launch.master", "libra.node.advertise-http"],
        "Spark drivers must reach this node; set advertise-http to an address that other machines can connect to",
    )
}

fn hadoop(config: &Config) -> Option<Contradiction> {
    const RUN_AS: &str = "spark.launch.hadoop.run-as";
    const PRINCIPAL: &str = "spark.launch.hadoop.principal";
    const KEYTAB: &str = "spark.launch.hadoop.keytab";
    let (spark, hadoop) = (&config.spark, &config.spark.launch.hadoop);
    if !hadoop.runs_as_user() {
        (hadoop.principal.is_some() || hadoop.keytab.is_some()).then_some(())?;
        return contradiction(
            &[RUN_AS, PRINCIPAL, KEYTAB],
            "this principal and keytab are only used with `run-as: user`; for a service account, set \
             spark.kerberos.principal and spark.kerberos.keytab in spark.launch.config",
        );
    }
    let is_set = |key: &&str| spark.conf.contains_key(*key) || spark.launch.conf.contains_key(*key);
    if hadoop.principal.is_none() || hadoop.keytab.is_none() {
        contradiction(
            &[RUN_AS, PRINCIPAL, KEYTAB],
            "Libra needs a Kerberos login to get users' delegation tokens; with `run-as: user`, set both the \
             principal and the keytab",
        )
    } else if spark.launch.master.is_none() {
        contradiction(
            &[RUN_AS, "spark.launch.master"],
            "`run-as: user` only works for servers that Libra launches; set spark.launch.master",
        )
    } else if !config.users_log_in() {
        contradiction(
            &[RUN_AS, "libra.security.authentication"],
            "without authentication, anybody could act as any Hadoop user; with `run-as: user`, set an \
             authentication method",
        )
    } else if let Some(key) = SPARK_LOGIN_KEYS.into_iter().find(is_set) {
        contradiction(
            &[RUN_AS],
            format!(
                "`{key}` would override each user's own Hadoop identity; with `run-as: user`, remove `{key}`"
            ),
        )
    } else {
        missing_file(KEYTAB, hadoop.keytab.as_deref())
    }
}

fn issuer(config: &Config) -> Option<Contradiction> {
    const URL: &str = "libra.issuer.url";
    let issuer = &config.issuer;
    if [&issuer.signing_keys, &issuer.ticket_keys]
        .iter()
        .any(|it| it.is_some() != issuer.url.is_some())
    {
        return contradiction(
            &[URL, "libra.issuer.signing-keys", "libra.issuer.ticket-keys"],
            "the issuer needs its URL and both key files; set all three, or none",
        );
    }
    if issuer.url.as_deref() == Some(config.security.jwt.issuer.trim_end_matches('/')) {
        return contradiction(
            &[URL, "libra.security.jwt.issuer"],
            "a catalog could log in to Libra with the tokens that it gets; allowed: two different issuers",
        );
    }
    let catalog = config.user_catalogs().next()?;
    if issuer.url.is_none() {
        return contradiction(
            &["libra.catalogs", URL],
            format!(
                "`{catalog}` has `identity: user`, which needs an issuer; set {URL}, signing-keys and ticket-keys"
            ),
        );
    }
    (!config.users_log_in() && !config.listens_on_loopback()).then_some(())?;
    contradiction(
        &["libra.catalogs", "libra.security.authentication"],
        format!(
            "without authentication, anybody could act as any user in `{catalog}`; set an authentication method"
        ),
    )
}

fn token_exchanges(config: &Config) -> Option<Contradiction> {
    config.catalogs.iter().find_map(|(name, login)| {
        let missing = match login.exchange.as_ref()? {
            it if it.url.is_empty() => "url",
            it if it.client_secret.is_some() && it.client_id.is_empty() => "client-id",
            _ => return None,
        };
        contradiction(
            &["libra.catalogs"],
            format!(
                "the token exchange is incomplete; set libra.catalogs.{name}.exchange.{missing}"
            ),
        )
    })
}

fn groups(config: &Config) -> Option<Contradiction> {
    let mut groups = server_groups::of_file(config, Sharing::Auto);
    groups.retain(|name, _| config.spark.server_groups.contains_key(name));
    groups.iter().find_map(|(name, settings)| {
        let names_addresses = config.spark.addresses.contains_key(name)
            || name == DEFAULT_GROUP && config.spark.fields_of_default_group.contains("addresses");
        let InvalidSetting {
            key,
            value,
            allowed,
        } = if !settings.has_addresses && names_addresses {
            InvalidSetting {
                key: "source",
                value: settings.source().to_owned(),
                allowed: "addresses, because the group lists server addresses".to_owned(),
            }
        } else {
            server_groups::check(config, name, settings).err()?
        };
        contradiction(
            &["spark.server-groups"],
            format!("{name}: {key} `{value}` is not allowed; allowed: {allowed}"),
        )
    })
}

/// A pool of the allocation file needs its server group at the first start of the cluster.
pub(super) fn groups_of_pools(config: &Config) -> Option<Contradiction> {
    let named = config.spark.server_groups.keys().map(String::as_str);
    let groups: BTreeSet<&str> = named.chain([DEFAULT_GROUP]).collect();
    let pool = config
        .pools
        .iter()
        .find(|it| !groups.contains(it.group()))?;
    contradiction(
        &[
            "spark.config.spark.scheduler.allocation.file",
            "spark.server-groups",
        ],
        format!(
            "pool `{}`: <serverGroup> `{}` is not allowed; allowed: {}",
            pool.name,
            pool.group(),
            Vec::from_iter(groups).join(", ")
        ),
    )
}

fn raft_times(config: &Config) -> Option<Contradiction> {
    let cluster = &config.cluster;
    let (min, max) = (
        cluster.election_min.as_millis(),
        cluster.election_max.as_millis(),
    );
    if min >= max {
        return contradiction(
            &["libra.cluster.election-ms"],
            format!("`[{min}, {max}]` is not allowed; allowed: [min, max] with min less than max"),
        );
    }
    let heartbeat = cluster.heartbeat.as_millis();
    if heartbeat >= min {
        return contradiction(
            &["libra.cluster.heartbeat-ms", "libra.cluster.election-ms"],
            format!(
                "a heartbeat every {heartbeat} ms is too slow for an election timeout of {min} ms; \
                 allowed: heartbeat-ms less than {min}"
            ),
        );
    }
    None
}

/// Minimum number of heartbeats during a lease, so that a node can miss one without losing its sessions.
const HEARTBEATS_IN_LEASE: u32 = 3;

fn lease(config: &Config) -> Option<Contradiction> {
    let least = config.cluster.heartbeat * HEARTBEATS_IN_LEASE;
    if config.cluster.lease >= least {
        return None;
    }
    contradiction(
        &["libra.cluster.lease-ms", "libra.cluster.heartbeat-ms"],
        format!(
            "a lease of {} ms is too short for heartbeats every {} ms; allowed: a lease of at least {} ms",
            config.cluster.lease.as_millis(),
            config.cluster.heartbeat.as_millis(),
            least.as_millis()
        ),
    )
}

pub(super) fn limits(config: &Config) -> Option<Contradiction> {
    let limits = &config.limits;
    if limits.code_bytes > limits.body_bytes {
        return contradiction(
            &["libra.limits.code-bytes", "libra.limits.body-bytes"],
            format!(
                "code-bytes ({}) is larger than body-bytes ({}); allowed: code-bytes up to body-bytes",
                limits.code_bytes, limits.body_bytes
            ),
        );
    }
    if limits.code_bytes as u64 > limits.queued_bytes {
        return contradiction(
            &["libra.limits.code-bytes", "libra.limits.queued-bytes"],
            format!(
                "code-bytes ({}) is larger than queued-bytes ({}); allowed: code-bytes up to queued-bytes",
                limits.code_bytes, limits.queued_bytes
            ),
        );
    }
    None
}

fn remotes(config: &Config) -> Option<Contradiction> {
    let names: BTreeSet<_> = config
        .spark
        .fixed_servers()
        .map(|(_, remote)| remote.reveal().split("/;").next())
        .collect();
    if names.len() == config.spark.fixed_servers().count() {
        return None;
    }
    let keys: &[_] = if config.spark.addresses.is_empty() {
        &["spark.remote"]
    } else {
        &["spark.remote", "spark.server-groups"]
    };
    contradiction(keys, "names a server twice; list each server only once")
}

fn origins(config: &Config) -> Option<Contradiction> {
    let origins = &config.http.cors_origins;
    if origins.len() < 2 || !origins.iter().any(|origin| origin == "*") {
        return None;
    }
    contradiction(
        &["libra.http.cors-origins"],
        "contains both `*` and other origins; allowed: `*` alone, or origins without it",
    )
}

fn jwt(config: &Config) -> Option<Contradiction> {
    let (methods, jwt) = (&config.security.authentication, &config.security.jwt);
    let needed = methods
        .as_ref()
        .is_some_and(|methods| methods.contains(&Authentication::Jwt));
    let is_missing = jwt.issuer.is_empty() || jwt.audience.is_empty();
    (needed && is_missing).then_some(())?;
    contradiction(
        &["libra.security.authentication", "libra.security.jwt"],
        "`jwt` is not fully configured; set `issuer` and `audience` under libra.security.jwt",
    )
}

fn kerberos(config: &Config) -> Option<Contradiction> {
    const KEYS: [&str; 2] = ["libra.security.authentication", "libra.security.kerberos"];
    let (security, kerberos) = (&config.security, &config.security.kerberos);
    let has_users = !kerberos.realms.is_empty() || !kerberos.names.is_empty();
    let problem = if !security.accepts(Authentication::Kerberos) {
        (kerberos.keytab.is_some() || has_users).then_some(())?;
        "Kerberos is configured, but not enabled; add `kerberos` to libra.security.authentication"
    } else if kerberos.keytab.is_none() || !has_users {
        "`kerberos` is not fully configured; under libra.security.kerberos, set `keytab` and either `realms` or `names`"
    } else if !security.accepts(Authentication::Token) {
        "`kerberos` also needs `token` (for the console and `libra login`); add it to libra.security.authentication"
    } else {
        return None;
    };
    contradiction(&KEYS, problem)
}

fn ldap(config: &Config) -> Option<Contradiction> {
    let ldap = &config.security.ldap;
    let methods = config.security.authentication.as_ref()?;
    config.security.has_directory().then_some(())?;
    if ldap.url.is_empty() || ldap.user_base.is_empty() {
        return contradiction(
            &["libra.security.authentication", "libra.security.ldap"],
            "`ldap` is not fully configured; set `url` and `user-base` under libra.security.ldap",
        );
    }
    if !methods.contains(&Authentication::Token) {
        return contradiction(
            &["libra.security.authentication"],
            "`ldap` also needs `token` (for logins in the console); add `token` to this list",
        );
    }
    if ldap.bind_dn.is_empty() != ldap.bind_password.is_none() {
        return contradiction(
            &[
                "libra.security.ldap.bind-dn",
                "libra.security.ldap.bind-password",
            ],
            "only one of these two keys is set; allowed: both or none",
        );
    }
    let count = |part| ldap.user_filter.matches(part).count();
    (count("{user}") != 1 || count("*{user}") + count("{user}*") > 0).then_some(())?;
    contradiction(
        &["libra.security.ldap.user-filter"],
        "the filter must match a user by one exact name; allowed: {user} exactly once, without `*` beside it",
    )
}

fn ldap_url(config: &Config) -> Option<Contradiction> {
    const URL: &str = "libra.security.ldap.url";
    const CA: &str = "libra.security.ldap.ca";
    let ldap = Some(&config.security.ldap).filter(|ldap| !ldap.url.is_empty())?;
    let (scheme, host) = ldap
        .url
        .trim_end_matches('/')
        .split_once("://")
        .unwrap_or_default();
    // The URL may omit the port. A dummy port lets the host be parsed.
    let address = host
        .parse::<Address>()
        .or_else(|_| format!("{host}:1").parse());
    match (scheme, address) {
        ("ldaps", Ok(_)) => {
            let file = ldap.ca.as_ref().filter(|file| !file.is_file())?.display();
            contradiction(
                &[CA],
                format!("`{file}` is not a file; allowed: a PEM file"),
            )
        }
        ("ldap", Ok(_)) if ldap.ca.is_some() => contradiction(
            &[CA, URL],
            "the CA file has no effect without TLS; use an ldaps:// URL",
        ),
        ("ldap", Ok(address)) if address.is_loopback() || ldap.allow_unencrypted => None,
        ("ldap", Ok(_)) => contradiction(
            &[URL],
            "passwords could be read on the network; allowed: ldaps://, or libra.security.ldap.allow-unencrypted: true",
        ),
        _ => contradiction(
            &[URL],
            "is not an LDAP URL; allowed: ldaps://host or ldaps://host:port",
        ),
    }
}

fn proxy_users(config: &Config) -> Option<Contradiction> {
    const KEY: &str = "libra.security.proxy-users";
    config
        .security
        .proxy_users
        .iter()
        .find_map(|(account, proxy)| {
            let problem = if let Err(error) = account.parse::<UserName>() {
                format!(
                    "`{account}` is not a valid user name; allowed: {}",
                    error.allowed
                )
            } else if proxy.members.users.is_empty() && proxy.members.groups.is_empty() {
                format!("`{account}` has no users to impersonate; set `users` or `groups`")
            } else {
                return None;
            };
            contradiction(&[KEY], problem)
        })
}

fn login(config: &Config) -> Option<Contradiction> {
    let security = &config.security;
    let methods = security.authentication.as_ref();
    let has_tokens = methods.is_none_or(|methods| methods.contains(&Authentication::Token));
    let is_complete = has_tokens && !security.jwt.issuer.is_empty();
    (!security.login.client_id.is_empty() && !is_complete).then_some(())?;
    contradiction(
        &[
            "libra.security.login.client-id",
            "libra.security.jwt.issuer",
        ],
        "single sign-on needs an issuer and token authentication; set `jwt.issuer`, and add `token` to \
         libra.security.authentication",
    )
}

fn lineage(config: &Config) -> Option<Contradiction> {
    (config.lineage.api_key.is_some() && config.lineage.url.is_none()).then_some(())?;
    contradiction(
        &["libra.lineage.api-key", "libra.lineage.url"],
        "no lineage is sent without a URL; set the URL, or remove the API key",
    )
}

fn ranger(config: &Config) -> Option<Contradiction> {
    let ranger = &config.ranger;
    if ranger.user.is_empty() != ranger.password.is_none() {
        return contradiction(
            &["libra.ranger.user", "libra.ranger.password"],
            "a login to Ranger needs both; allowed: both, or neither",
        );
    }
    let is_complete = match ranger.url {
        Some(_) => !ranger.service.is_empty(),
        None => ranger.service.is_empty() && ranger.user.is_empty(),
    };
    (!is_complete).then_some(())?;
    contradiction(
        &["libra.ranger.url", "libra.ranger.service"],
        "Ranger needs a URL and a service; set both, or remove all libra.ranger keys",
    )
}

fn tls(config: &Config) -> Option<Contradiction> {
    let tls = &config.tls;
    let methods = config.security.authentication.as_ref();
    let by_certificate =
        methods.is_some_and(|methods| methods.contains(&Authentication::Certificate));
    let has_tls = tls.certificate.is_some();
    if has_tls != tls.key.is_some() {
        return contradiction(
            &["libra.tls.certificate", "libra.tls.key"],
            "only one of these two keys is set; allowed: both or none",
        );
    }
    if tls.node_certificate.is_some() != tls.node_key.is_some() {
        return contradiction(
            &["libra.tls.node-certificate", "libra.tls.node-key"],
            "only one of these two keys is set; allowed: both or none",
        );
    }
    let others = [&tls.client_ca, &tls.node_ca, &tls.node_certificate];
    if !has_tls && others.iter().any(|file| file.is_some()) {
        return contradiction(
            &["libra.tls"],
            "has no effect without a certificate; set `certificate` and `key`",
        );
    }
    if by_certificate != tls.client_ca.is_some() {
        return contradiction(
            &["libra.security.authentication", "libra.tls.client-ca"],
            "client certificates need both settings: `certificate` in libra.security.authentication, and a CA \
             file in libra.tls.client-ca",
        );
    }
    if has_tls && tls.node_ca.is_none() && !config.cluster.peers.is_empty() {
        return contradiction(
            &["libra.tls.node-ca", "libra.cluster.peers"],
            "nodes cannot authenticate each other; set node-ca to a file with the CAs of all nodes' certificates",
        );
    }
    None
}

fn missing_file(key: &'static str, file: Option<&std::path::Path>) -> Option<Contradiction> {
    let file = file.filter(|it| !it.is_file())?;
    contradiction(
        &[key],
        format!(
            "`{}` is not a file; give the path of an existing file, or remove the key",
            file.display()
        ),
    )
}
