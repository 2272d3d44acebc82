//! The table of all configuration keys: path, default, documentation and parser of each.
//! The loader, `deploy/application.yml` and the error messages all use this table.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use libra_proto::registry::{Mode, RightsMode};
use libra_proto::secrets;
use libra_proto::types::{Address, NodeId, PoolName, is_host_name, is_job_property};

use super::catalog::is_metastore;
use super::launch::{DeployMode, MASTERS, launch_key, manager_of, quantity};
use super::parse::{
    Allowed, bytes, collector, label, local_file, memory, millis, origin, path, ratio, read,
    scheduling_mode, whole, word,
};
use super::ports::{PORTS, Port};
use super::settings::{
    AuditedSql, Authentication, Config, DEFAULT_SESSIONS, LogFormat, McpMode, Node, RIGHTS_MODES,
    Secret,
};
use super::{proxies, server_groups};

/// The kind of value that a key takes, with the function that stores the value in [`Config`].
#[derive(Clone, Copy)]
pub(super) enum Bind {
    One(fn(&mut Config, &str) -> Result<(), Allowed>),
    /// An address of a port. The function returns the map in which the address is stored.
    Address(Port, fn(&mut Node) -> &mut BTreeMap<Port, Address>),
    /// A list. The function is called once, with all items.
    List(fn(&mut Config, &[String]) -> Result<(), Allowed>),
    /// A map. The function is called for each entry, with the entry's key and value.
    Map(fn(&mut Config, &str, &str) -> Result<(), Allowed>),
    /// A map of lists. The function is called for each entry, with the entry's key and items.
    Lists(fn(&mut Config, &str, &[String]) -> Result<(), Allowed>),
}

#[derive(Clone, Copy)]
pub struct Key {
    /// The path of the key, such as `libra.node.data-dir`.
    pub path: &'static str,
    /// The default, as it would be written in a file. `None` = no default.
    pub default: Option<&'static str>,
    /// Documentation for users. Names the unit of the value if the path does not.
    pub doc: &'static str,
    pub(super) bind: Bind,
}

/// A key with one value and a default.
const fn one(
    path: &'static str,
    default: &'static str,
    doc: &'static str,
    bind: fn(&mut Config, &str) -> Result<(), Allowed>,
) -> Key {
    Key {
        path,
        default: Some(default),
        doc,
        bind: Bind::One(bind),
    }
}

/// A key with one value and no default.
const fn unset(
    path: &'static str,
    doc: &'static str,
    bind: fn(&mut Config, &str) -> Result<(), Allowed>,
) -> Key {
    Key {
        path,
        default: None,
        doc,
        bind: Bind::One(bind),
    }
}

/// A key with a list, which is empty by default.
const fn list(
    path: &'static str,
    doc: &'static str,
    bind: fn(&mut Config, &[String]) -> Result<(), Allowed>,
) -> Key {
    Key {
        path,
        default: Some("[]"),
        doc,
        bind: Bind::List(bind),
    }
}

fn text(value: &str) -> Result<String, Allowed> {
    let fits = !value.trim().is_empty() && !value.contains(char::is_control);
    fits.then(|| value.trim().to_owned())
        .ok_or_else(|| "a text in one line".to_owned())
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

fn node_id(value: &str) -> Result<NodeId, Allowed> {
    whole(value, 1, u64::from(MAX_COUNT)).map(NodeId)
}

fn flag(value: &str) -> Result<bool, Allowed> {
    word(value, &[("true", true), ("false", false)])
}

/// Parses a share of a limit, such as `0.5`, and returns the share in thousandths.
fn share(value: &str) -> Result<u16, Allowed> {
    let share = ratio(value).ok().filter(|share| *share > 0);
    share.ok_or_else(|| "a number from 0.001 to 1, such as 0.5".to_owned())
}

/// Parses a rights mode. Also accepts `true` and `false`, which YAML treats as synonyms of `on` and `off`.
fn rights_mode(value: &str) -> Result<RightsMode, Allowed> {
    let yaml = [("true", RightsMode::On), ("false", RightsMode::Off)];
    word(value, &yaml).or_else(|_| word(value, &RIGHTS_MODES))
}

/// Parses a number of seconds from `min` to one day.
fn seconds(value: &str, min: u64) -> Result<Duration, Allowed> {
    whole(value, min, 86_400).map(Duration::from_secs)
}

/// Parses a number of minutes from `min` to ten years.
fn minutes(value: &str, min: u64) -> Result<Duration, Allowed> {
    super::parse::minutes(value, min, 5_256_000)
}

/// Checks a list of names, such as those of users or groups.
fn names(items: &[String]) -> Result<Vec<String>, Allowed> {
    let fits =
        |name: &String| !name.is_empty() && name.len() <= 256 && !name.contains(char::is_control);
    if items.iter().all(fits) {
        Ok(items.to_vec())
    } else {
        Err("a list of names, each of 1 to 256 characters".to_owned())
    }
}

fn put<T>(field: &mut T, parsed: Result<T, Allowed>) -> Result<(), Allowed> {
    *field = parsed?;
    Ok(())
}

/// Spark's setting that hides secrets: a regular expression for the names of settings whose values Spark does not
/// show.
pub const REDACTION_KEY: &str = "spark.redaction.regex";

/// Path of the key whose value is the map of Spark's own settings. The names of these settings are kept as written.
pub(super) const SPARK_CONFIG: &str = "spark.config";

const MAX_COUNT: u32 = 1_000_000_000;

/// All keys, in the order of `deploy/application.yml`.
pub static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let mut ports = Vec::new();
    for row in PORTS {
        let mut add = |path, default, doc, addresses| {
            ports.push(Key {
                path,
                default,
                doc,
                bind: Bind::Address(row.port, addresses),
            });
        };
        add(row.key, row.default, row.doc, |node| &mut node.listen);
        if let Some((path, doc)) = row.advertise {
            add(path, None, doc, |node| &mut node.advertise);
        }
    }
    [FIRST_KEYS, &ports, OTHER_KEYS].concat()
});

/// The keys before those of the ports, in order.
static FIRST_KEYS: &[Key] = &[
    one(
        "libra.node.id",
        "1",
        "This node's id: a number from 1, unique in the cluster",
        |c, v| put(&mut c.node.id, node_id(v)),
    ),
    one(
        "libra.node.data-dir",
        "./data",
        "Folder for the Raft log, the registry and the results",
        |c, v| put(&mut c.node.data_dir, path(v)),
    ),
    one(
        "libra.node.watchdog",
        "true",
        "A second process that reports a crash of this node to the others at once, and restarts it",
        |c, v| put(&mut c.node.watchdog, flag(v)),
    ),
];

/// The keys after those of the ports, in order.
static OTHER_KEYS: &[Key] = &[
    one(
        "libra.cluster.name",
        "libra",
        "Name of the cluster; a node refuses a data folder of another cluster",
        |c, v| put(&mut c.cluster.name, label(v)),
    ),
    Key {
        path: "libra.cluster.peers",
        default: Some("{}"),
        doc: "gRPC addresses of all nodes, this one included: {1: \"host:9090\", 2: …}; \
              empty = a cluster of one",
        bind: Bind::Map(|c, id, address| {
            let id = node_id(id).map_err(|allowed| format!("node ids: {allowed}"))?;
            c.cluster.peers.insert(id, read(address)?);
            Ok(())
        }),
    },
    one(
        "libra.cluster.heartbeat-ms",
        "100",
        "How often the leader sends heartbeats",
        |c, v| put(&mut c.cluster.heartbeat, millis(v, 10, 60_000)),
    ),
    Key {
        path: "libra.cluster.election-ms",
        default: Some("[300, 600]"),
        doc: "A node starts an election after a time without heartbeats between these two",
        bind: Bind::List(|c, items| {
            let allowed = || "two numbers, shortest and longest, such as [300, 600]".to_owned();
            let [min, max] = items else {
                return Err(allowed());
            };
            let ms = |text: &str| millis(text, 20, 600_000).map_err(|_| allowed());
            (c.cluster.election_min, c.cluster.election_max) = (ms(min)?, ms(max)?);
            Ok(())
        }),
    },
    one(
        "libra.cluster.lease-ms",
        "1200",
        "A node that cannot renew its lease for this time loses its sessions to other nodes",
        |c, v| put(&mut c.cluster.lease, millis(v, 100, 600_000)),
    ),
    one(
        "libra.session.mode",
        "SHARED",
        "SHARED: one Spark session for all; ISOLATED: one for each session id",
        |c, v| {
            put(
                &mut c.session.mode,
                word(v, &[("SHARED", Mode::Shared), ("ISOLATED", Mode::Isolated)]),
            )
        },
    ),
    unset(
        "libra.session.default",
        "Whose session `default` is in SHARED mode: shared or per-user; default: per-user if users log in",
        |c, v| put(&mut c.session.default, word(v, &DEFAULT_SESSIONS)),
    ),
    one(
        "libra.session.max-sessions",
        "10",
        "Maximum number of open sessions in the whole cluster; SHARED mode has limits.client-sessions instead",
        |c, v| put(&mut c.session.max_sessions, whole(v, 1, 1_000_000)),
    ),
    one(
        "libra.session.timeout-minutes",
        "30",
        "Idle time after which a session is closed; 0 = never; the shared session is never closed",
        |c, v| {
            let timeout = minutes(v, 0)?;
            c.session.idle_timeout = Some(timeout).filter(|t| !t.is_zero());
            Ok(())
        },
    ),
    one(
        "libra.scheduler.slots",
        "10",
        "Maximum number of statements that run at once on one Spark endpoint",
        |c, v| put(&mut c.scheduler.slots, whole(v, 1, 100_000)),
    ),
    one(
        "libra.scheduler.max-queued",
        "10000",
        "Maximum number of queued statements in one pool; more are refused with 429",
        |c, v| put(&mut c.scheduler.max_queued, whole(v, 1, 10_000_000)),
    ),
    Key {
        path: "libra.scheduler.default-pools",
        default: Some("{}"),
        doc: "Default pools of users: {alice: reports}; `libra admin pools set` counts first",
        bind: Bind::Map(|c, user, pool| {
            let pool = read::<PoolName>(pool)?.to_string();
            c.scheduler.default_pools.insert(user.to_owned(), pool);
            Ok(())
        }),
    },
    one(
        "libra.results.max-rows",
        "1000000",
        "Maximum number of rows in a result; a longer result is cut there and has \"truncated\": true",
        |c, v| put(&mut c.results.max_rows, whole(v, 1, 1_000_000_000_000)),
    ),
    one(
        "libra.results.max-bytes",
        "1GiB",
        "Maximum size of a result in bytes; a larger result is cut after the last complete batch",
        |c, v| put(&mut c.results.max_bytes, bytes(v, 1 << 10, 1 << 50)),
    ),
    one(
        "libra.results.inline-bytes",
        "1KiB",
        "Results up to this size are kept in the memory of all nodes (128MiB in all); 0B = all in \
         files",
        |c, v| put(&mut c.results.inline_bytes, bytes(v, 0, 4 << 10)),
    ),
    one(
        "libra.results.retention-minutes",
        "1440",
        "How long ended statements and their results are kept",
        |c, v| put(&mut c.results.retention, minutes(v, 1)),
    ),
    one(
        "libra.results.retention-statements",
        "100000",
        "Maximum number of ended statements to keep; fewer if their texts exceed 512MiB in total",
        |c, v| put(&mut c.results.retention_statements, whole(v, 1, 10_000_000)),
    ),
    one(
        "libra.results.idempotency-minutes",
        "1440",
        "How long the Idempotency-Key of a statement that writes is kept at least, once it has ended",
        |c, v| put(&mut c.results.key_retention, minutes(v, 1)),
    ),
    one(
        "libra.results.replicas",
        "2",
        "Number of nodes that store each result, at most all nodes",
        |c, v| put(&mut c.results.replicas, whole(v, 1, 100)),
    ),
    one(
        "libra.results.reuse",
        "true",
        "Whether equal queries share a result while nothing has changed",
        |c, v| put(&mut c.results.reuse, flag(v)),
    ),
    one(
        "libra.history.days",
        "30",
        "How many days ended statements can be found, without their results",
        |c, v| {
            let days = whole(v, 1, 3_650).map(|days: u64| Duration::from_hours(days * 24));
            put(&mut c.history.time, days)
        },
    ),
    one(
        "libra.history.statements",
        "1000000",
        "Maximum number of ended statements that can be found; each takes about 1KiB of disk",
        |c, v| put(&mut c.history.statements, whole(v, 1, 1_000_000_000)),
    ),
    unset(
        "libra.batches.master",
        "Runs batches on another Spark cluster than spark.launch.master, with the other settings of spark.launch",
        |c, v| {
            let master = text(v).ok().filter(|master| manager_of(master).is_some());
            put(
                &mut c.batches.master,
                master.map(Some).ok_or_else(|| MASTERS.to_owned()),
            )
        },
    ),
    one(
        "libra.batches.max-running",
        "4",
        "Maximum number of batches that run at once in the whole cluster; each has a driver of its own",
        |c, v| put(&mut c.batches.max_running, whole(v, 1, MAX_COUNT)),
    ),
    one(
        "libra.batches.log-bytes",
        "64MiB",
        "How much of the output of each batch is kept; the rest is dropped",
        |c, v| put(&mut c.batches.log_bytes, bytes(v, 1 << 10, 1 << 40)),
    ),
    one(
        "libra.batches.upload-bytes",
        "10GiB",
        "Total size of all files that users have uploaded for batches; more are refused with 429",
        |c, v| put(&mut c.batches.upload_bytes, bytes(v, 1 << 10, 1 << 50)),
    ),
    one(
        "libra.limits.body-bytes",
        "8MiB",
        "Largest request body, each JSON escape counted as one byte; a larger one is refused with \
         413",
        |c, v| put(&mut c.limits.body_bytes, memory(v, 1 << 10, 1 << 30)),
    ),
    one(
        "libra.limits.code-bytes",
        "4MiB",
        "Longest statement text, at most 8MiB; a longer one is refused with 413",
        |c, v| {
            let max = libra_proto::types::MAX_STATEMENT_BYTES;
            put(&mut c.limits.code_bytes, memory(v, 1, max))
        },
    ),
    one(
        "libra.limits.queued-bytes",
        "256MiB",
        "Total size of all queued statement texts; more are refused with 429",
        |c, v| put(&mut c.limits.queued_bytes, bytes(v, 1 << 10, 1 << 40)),
    ),
    one(
        "libra.limits.header-bytes",
        "32KiB",
        "Total size of a request's headers; more are refused with 431",
        |c, v| put(&mut c.limits.header_bytes, memory(v, 8 << 10, 1 << 20)),
    ),
    one(
        "libra.limits.concurrent-requests",
        "2000",
        "Maximum number of requests at once, long polls included; more are refused with 429",
        |c, v| put(&mut c.limits.concurrent_requests, whole(v, 1, 1_000_000)),
    ),
    one(
        "libra.limits.open-streams",
        "2000",
        "Maximum number of event streams, downloads and clients' operations at once; more are refused with 429",
        |c, v| put(&mut c.limits.open_streams, whole(v, 1, 1_000_000)),
    ),
    one(
        "libra.limits.connections",
        "8000",
        "Maximum number of clients' connections, at most half of the files that the process may open",
        |c, v| put(&mut c.limits.connections, whole(v, 1, 1_000_000)),
    ),
    one(
        "libra.limits.request-bytes",
        "512MiB",
        "Memory for requests and for the plans that wait for a slot; more are refused with 429",
        |c, v| put(&mut c.limits.request_bytes, bytes(v, 1 << 20, 1 << 40)),
    ),
    one(
        "libra.limits.user-share",
        "0.5",
        "How much of each limit one user can hold; has no effect on requests without a user; 1 = everything",
        |c, v| put(&mut c.limits.user_share, share(v)),
    ),
    one(
        "libra.limits.client-sessions",
        "1000",
        "Maximum number of Spark Connect clients on shared servers, in the whole cluster",
        |c, v| put(&mut c.limits.client_sessions, whole(v, 1, MAX_COUNT)),
    ),
    one(
        "libra.limits.streaming-queries",
        "20",
        "Maximum number of streaming queries that run at once on each Spark server; they take no slots",
        |c, v| put(&mut c.limits.streaming_queries, whole(v, 1, MAX_COUNT)),
    ),
    one(
        "libra.limits.statements-per-session",
        "20000",
        "Maximum number of queued and running statements of one session; more are refused with 429",
        |c, v| put(&mut c.limits.statements_per_session, whole(v, 1, MAX_COUNT)),
    ),
    one(
        "libra.limits.statements-per-user",
        "20000",
        "Maximum number of queued and running statements of one user; more are refused with 429",
        |c, v| put(&mut c.limits.statements_per_user, whole(v, 1, MAX_COUNT)),
    ),
    one(
        "libra.limits.request-seconds",
        "58",
        "Longest time until a request is answered, long polls included; after it 504",
        |c, v| put(&mut c.limits.request_timeout, seconds(v, 56)),
    ),
    one(
        "libra.limits.stalled-reader-seconds",
        "300",
        "A client that reads nothing of its answer for this time is disconnected",
        |c, v| put(&mut c.limits.stalled_reader, seconds(v, 1)),
    ),
    Key {
        path: "libra.http.cors-origins",
        default: Some("[]"),
        doc: "Origins that browsers may call from, such as [\"https://app.example\"]; empty = CORS is off",
        bind: Bind::List(|c, items| {
            let origins = items.iter().map(|item| origin(item)).collect();
            put(&mut c.http.cors_origins, origins)
        }),
    },
    list(
        "libra.http.hosts",
        "More names of this node, for OAuth at /mcp, and on loopback addresses without logins: [libra.example]",
        |c, items| {
            let allowed = "a list of host names, without port";
            let all_fit = items.iter().all(|item| is_host_name(item));
            c.http.hosts = Some(items.to_vec())
                .filter(|_| all_fit)
                .ok_or_else(|| allowed.to_owned())?;
            Ok(())
        },
    ),
    Key {
        path: "libra.security.authentication",
        default: None,
        doc: "[token, jwt, ldap, certificate] or some of them; none = all is open; default: [token], loopback: none",
        bind: Bind::List(|c, items| {
            let words = [
                ("token", Some(Authentication::Token)),
                ("jwt", Some(Authentication::Jwt)),
                ("ldap", Some(Authentication::Ldap)),
                ("certificate", Some(Authentication::Certificate)),
                ("none", None),
            ];
            let ways = items.iter().map(|item| word(item, &words));
            let ways: Vec<_> = ways.collect::<Result<_, _>>()?;
            if ways.contains(&None) && ways.len() > 1 {
                return Err("`none` alone, or a list without it".to_owned());
            }
            c.security.authentication = Some(ways.into_iter().flatten().collect());
            Ok(())
        }),
    },
    unset(
        "libra.security.jwt.issuer",
        "Issuer of JSON Web Tokens: their claim `iss`",
        |c, v| put(&mut c.security.jwt.issuer, text(v)),
    ),
    unset(
        "libra.security.jwt.audience",
        "Audience of JSON Web Tokens: their claim `aud`",
        |c, v| put(&mut c.security.jwt.audience, text(v)),
    ),
    unset(
        "libra.security.jwt.keys",
        "URL or file of the issuer's public keys (JWKS); default: the URL that the issuer names",
        |c, v| put(&mut c.security.jwt.keys, text(v)),
    ),
    one(
        "libra.security.jwt.user-claim",
        "sub",
        "The claim with the user's name",
        |c, v| put(&mut c.security.jwt.user_claim, text(v)),
    ),
    one(
        "libra.security.jwt.groups-claim",
        "groups",
        "The claim with the user's groups: a list, or words; dots lead into claims: realm_access.roles",
        |c, v| put(&mut c.security.jwt.groups_claim, text(v)),
    ),
    unset(
        "libra.security.ldap.url",
        "The directory that checks passwords: ldaps://host or ldaps://host:port",
        |c, v| put(&mut c.security.ldap.url, text(v)),
    ),
    unset(
        "libra.security.ldap.ca",
        "CAs of the directory's certificate (PEM file); default: those of the system",
        |c, v| put(&mut c.security.ldap.ca, path(v).map(Some)),
    ),
    one(
        "libra.security.ldap.allow-unencrypted",
        "false",
        "Allows ldap:// to another machine: passwords can then be read on the network",
        |c, v| put(&mut c.security.ldap.allow_unencrypted, flag(v)),
    ),
    unset(
        "libra.security.ldap.bind-dn",
        "The account that searches for users and groups; unset = anonymous",
        |c, v| put(&mut c.security.ldap.bind_dn, text(v)),
    ),
    unset(
        "libra.security.ldap.bind-password",
        "Password of that account, better as LIBRA_SECURITY_LDAP_BIND_PASSWORD",
        |c, v| {
            put(
                &mut c.security.ldap.bind_password,
                Ok((!v.is_empty()).then(|| Secret::new(v))),
            )
        },
    ),
    unset(
        "libra.security.ldap.user-base",
        "Users are below this entry: ou=people,dc=example",
        |c, v| put(&mut c.security.ldap.user_base, text(v)),
    ),
    one(
        "libra.security.ldap.user-filter",
        "(uid={user})",
        "Finds the entry of a user; {user} is the name in lower case",
        |c, v| put(&mut c.security.ldap.user_filter, ldap_filter(v)),
    ),
    unset(
        "libra.security.ldap.group-base",
        "Groups are below this entry, and the `cn` in their DN is their name; unset = no groups",
        |c, v| put(&mut c.security.ldap.group_base, text(v)),
    ),
    one(
        "libra.security.ldap.group-scope",
        "one",
        "one: groups are directly below group-base; subtree: at any depth, and equal names are one group",
        |c, v| {
            put(
                &mut c.security.ldap.has_group_subtree,
                word(v, &[("one", false), ("subtree", true)]),
            )
        },
    ),
    one(
        "libra.security.ldap.group-filter",
        "(|(member={dn})(uniqueMember={dn})(memberUid={user}))",
        "Finds the groups of a user; {dn} is the user's entry",
        |c, v| put(&mut c.security.ldap.group_filter, ldap_filter(v)),
    ),
    unset(
        "libra.security.login.client-id",
        "Client of `jwt.issuer` that people log in with in a browser; unset = only by token or certificate",
        |c, v| put(&mut c.security.login.client_id, text(v)),
    ),
    unset(
        "libra.security.login.client-secret",
        "Secret of that client, better as LIBRA_SECURITY_LOGIN_CLIENT_SECRET; unset = it has none",
        |c, v| {
            c.security.login.client_secret = Some(Secret::new(v));
            Ok(())
        },
    ),
    Key {
        path: "libra.security.login.scopes",
        default: Some("[profile, email]"),
        doc: "What the issuer is asked for beside `openid`, so that it sends the claims of `jwt`",
        bind: Bind::List(|c, items| put(&mut c.security.login.scopes, names(items))),
    },
    one(
        "libra.security.login.lifetime-minutes",
        "720",
        "How long a login lasts; changes of the user's groups count from the next one on",
        |c, v| put(&mut c.security.login.lifetime, minutes(v, 1)),
    ),
    list(
        "libra.security.roles.admin.users",
        "Users who may do everything",
        |c, items| put(&mut c.security.admins.users, names(items)),
    ),
    list(
        "libra.security.roles.admin.groups",
        "Groups whose members may do everything",
        |c, items| put(&mut c.security.admins.groups, names(items)),
    ),
    list(
        "libra.security.roles.viewer.users",
        "Users who see all statements but no results, and run nothing",
        |c, items| put(&mut c.security.viewers.users, names(items)),
    ),
    list(
        "libra.security.roles.viewer.groups",
        "Groups whose members see all statements but no results, and run nothing",
        |c, items| put(&mut c.security.viewers.groups, names(items)),
    ),
    Key {
        path: "libra.security.pools",
        default: Some("{}"),
        doc: "Who may use a pool: {reports: {groups: [g]}}; `libra admin pools set` counts first",
        bind: Bind::Lists(|c, path, items| {
            let (pool, who) = path.rsplit_once('.').unwrap_or((path, ""));
            let members = c.security.pools.entry(pool.to_owned()).or_default();
            match who {
                "users" => members.users = names(items)?,
                "groups" => members.groups = names(items)?,
                _ => {
                    return Err(
                        "`users` and `groups`, each a list, below the pool's name".to_owned()
                    );
                }
            }
            Ok(())
        }),
    },
    Key {
        path: "libra.security.proxies",
        default: Some("{}"),
        doc: "For whom an account may act, and from where: {hue: {users: [u], groups: [g], hosts: [h]}}",
        bind: Bind::Lists(|c, path, items| {
            let (account, list) = path.rsplit_once('.').unwrap_or((path, ""));
            let proxy = c.security.proxies.entry(account.to_owned()).or_default();
            match list {
                "users" => put(&mut proxy.members.users, names(items)),
                "groups" if items.iter().any(|it| it == "*") => {
                    Err("names of groups; `*` in `users` means all users".to_owned())
                }
                "groups" => put(&mut proxy.members.groups, names(items)),
                "hosts" => put(&mut proxy.hosts, proxies::hosts(items)),
                _ => Err(
                    "`users`, `groups` and `hosts`, each a list, below the account's name"
                        .to_owned(),
                ),
            }
        }),
    },
    one(
        "libra.security.open-metrics",
        "false",
        "true: /actuator/prometheus and /actuator/metrics need no credential",
        |c, v| put(&mut c.security.open_metrics, flag(v)),
    ),
    one(
        "libra.security.expired-grace-minutes",
        "720",
        "How long an expired credential can still read and cancel the statements that it began",
        |c, v| put(&mut c.security.expired_grace, minutes(v, 0)),
    ),
    unset(
        "libra.tls.certificate",
        "Certificate of this node (PEM file); unset = no TLS",
        |c, v| put(&mut c.tls.certificate, path(v).map(Some)),
    ),
    unset(
        "libra.tls.key",
        "Private key of `certificate` (PEM file)",
        |c, v| put(&mut c.tls.key, path(v).map(Some)),
    ),
    unset(
        "libra.tls.client-ca",
        "CAs of users' certificates (PEM file), for `certificate` in libra.security.authentication",
        |c, v| put(&mut c.tls.client_ca, path(v).map(Some)),
    ),
    unset(
        "libra.tls.node-ca",
        "CAs that certify only the nodes of this cluster (PEM file); needed with `peers`",
        |c, v| put(&mut c.tls.node_ca, path(v).map(Some)),
    ),
    unset(
        "libra.tls.node-certificate",
        "Certificate of `node-ca` for `grpc` and other nodes (PEM file); default: `certificate`",
        |c, v| put(&mut c.tls.node_certificate, path(v).map(Some)),
    ),
    unset(
        "libra.tls.node-key",
        "Private key of `node-certificate` (PEM file)",
        |c, v| put(&mut c.tls.node_key, path(v).map(Some)),
    ),
    one(
        "libra.tls.reload-seconds",
        "10",
        "How often these files are read; changes need no restart",
        |c, v| put(&mut c.tls.reload, seconds(v, 1)),
    ),
    one(
        "libra.tls.optional",
        "false",
        "true: connections without TLS work too, while a running cluster is changed to TLS",
        |c, v| put(&mut c.tls.optional, flag(v)),
    ),
    unset(
        "libra.bootstrap-token",
        "A token of an administrator, accepted until the cluster has made one itself",
        |c, v| {
            c.security.bootstrap_token = Some(Secret::new(v));
            Ok(())
        },
    ),
    one(
        "libra.rights",
        "off",
        "Whether Spark checks the rights of users on tables: off, report (only lists missing ones) or on",
        |c, v| put(&mut c.security.rights, rights_mode(v)),
    ),
    one(
        "libra.mcp",
        "read",
        "What agents may do through /mcp: read, write or off",
        |c, v| {
            let modes = [
                ("read", McpMode::Read),
                ("write", McpMode::Write),
                ("off", McpMode::Off),
            ];
            put(&mut c.mcp, word(v, &modes))
        },
    ),
    unset(
        "libra.audit.file",
        "File for one JSON line per statement, change and refusal; unset = no audit",
        |c, v| put(&mut c.audit.file, path(v).map(Some)),
    ),
    one(
        "libra.audit.sql",
        "redacted",
        "redacted: without values; full: without secrets only; none: no text of statements",
        |c, v| {
            let words = [
                ("redacted", AuditedSql::Redacted),
                ("full", AuditedSql::Full),
                ("none", AuditedSql::None),
            ];
            put(&mut c.audit.sql, word(v, &words))
        },
    ),
    one(
        "libra.log.format",
        "text",
        "text, or json with one object per line",
        |c, v| {
            put(
                &mut c.log.format,
                word(v, &[("text", LogFormat::Text), ("json", LogFormat::Json)]),
            )
        },
    ),
    one(
        "libra.log.level",
        "info,ractor=warn,openraft=error,sled=warn",
        "Filter directives: a level (error, warn, info, debug, trace), and module=level",
        |c, v| put(&mut c.log.level, super::validate::log_level(v)),
    ),
    unset(
        "libra.telemetry.otlp-endpoint",
        "Trace collector (OTLP over gRPC), such as http://127.0.0.1:4317; unset = no traces",
        |c, v| put(&mut c.telemetry.otlp_endpoint, collector(v).map(Some)),
    ),
    one(
        "libra.telemetry.sampling-ratio",
        "1",
        "Share of traces that are kept, 0 to 1; a request's traceparent header overrides it",
        |c, v| put(&mut c.telemetry.sampled_in_1000, ratio(v)),
    ),
    Key {
        path: "spark.remote",
        default: Some("[\"sc://127.0.0.1:15002\"]"),
        doc: "Spark Connect endpoints, for the first start; later changes: `libra admin endpoints`",
        bind: Bind::List(|c, items| {
            let remotes = items
                .iter()
                .map(|item| read(item))
                .collect::<Result<Vec<_>, _>>()?;
            if remotes.is_empty() {
                return Err("at least one `sc://host:port`".to_owned());
            }
            c.spark.remote = remotes;
            Ok(())
        }),
    },
    one(
        "spark.config.spark.scheduler.mode",
        "FAIR",
        "FAIR or FIFO between pools",
        |c, v| put(&mut c.spark.scheduler_mode, scheduling_mode(v)),
    ),
    unset(
        "spark.config.spark.scheduler.allocation.file",
        "File with pools in Spark's format, such as fairscheduler.xml; a missing file is an error",
        |c, v| put(&mut c.spark.allocation_file, local_file(v).map(Some)),
    ),
    Key {
        path: SPARK_CONFIG,
        default: Some("{}"),
        doc: "Any other key: default for all Spark sessions and for the server that `cargo dev` \
              starts",
        bind: Bind::Map(|c, key, value| {
            if key.is_empty() || key.contains(|ch: char| ch.is_whitespace() || ch.is_control()) {
                return Err("keys of Spark, such as spark.sql.shuffle.partitions".to_owned());
            }
            if is_job_property(key) {
                return Err(
                    "no value, because Spark sets this key for each job; set a statement's pool in \
                     the field `pool` of the request"
                        .to_owned(),
                );
            }
            if key == REDACTION_KEY {
                secrets::check_pattern(value)?;
            }
            c.spark.conf.insert(key.to_owned(), value.to_owned());
            Ok(())
        }),
    },
    Key {
        path: "spark.server-groups",
        default: Some("{}"),
        doc: "Spark servers that come and go with the load, such as {bi: {max: 4}}; see docs/server-groups.md",
        bind: Bind::Map(|c, path, value| {
            server_groups::bind(&mut c.spark.server_groups, path, value)
        }),
    },
    unset(
        "spark.catalog.metastore",
        "Hive metastore of all applications that Libra starts, such as thrift://host:9083",
        |c, v| {
            let uri = text(v).ok().filter(|uri| is_metastore(uri));
            let allowed = "`thrift://host:port`; several are separated by commas";
            put(
                &mut c.spark.catalog.metastore,
                uri.map(Some).ok_or_else(|| allowed.to_owned()),
            )
        },
    ),
    unset(
        "spark.catalog.warehouse",
        "Folder or URL of its tables, such as s3://bucket/tables; unset = the default of each Spark",
        |c, v| put(&mut c.spark.catalog.warehouse, text(v).map(Some)),
    ),
    unset(
        "spark.launch.master",
        "Runs batches, server groups and ISOLATED sessions: local[*], spark://…, yarn, k8s://…",
        |c, v| {
            let master = text(v).ok().filter(|master| manager_of(master).is_some());
            put(
                &mut c.spark.launch.master,
                master.map(Some).ok_or_else(|| MASTERS.to_owned()),
            )
        },
    ),
    one(
        "spark.launch.deploy-mode",
        "cluster",
        "Where drivers run: `cluster`, or `client` on this machine; a local master knows only `client`",
        |c, v| {
            let modes = [
                ("cluster", DeployMode::Cluster),
                ("client", DeployMode::Client),
            ];
            put(&mut c.spark.launch.deploy_mode, word(v, &modes))
        },
    ),
    one(
        "spark.launch.spark-home",
        "/opt/spark",
        "Installation of Spark 4 on this machine that has bin/spark-submit",
        |c, v| put(&mut c.spark.launch.spark_home, path(v)),
    ),
    unset(
        "spark.launch.jar",
        "Path or URL of libra-spark.jar for drivers; unset: that of the release, or Libra builds it",
        |c, v| put(&mut c.spark.launch.jar, text(v).map(Some)),
    ),
    one(
        "spark.launch.standby",
        "0",
        "Spare servers for ISOLATED sessions, unless spark.server-groups has `default`",
        |c, v| put(&mut c.spark.launch.standby, whole(v, 0, 1_000)),
    ),
    Key {
        path: "spark.launch.config",
        default: Some("{}"),
        doc: "Settings of all applications, such as {spark.executor.memory: 2g}",
        bind: Bind::Map(|c, key, value| {
            c.spark
                .launch
                .conf
                .insert(launch_key(key)?, value.to_owned());
            Ok(())
        }),
    },
    Key {
        path: "spark.launch.limits",
        default: Some("{}"),
        doc: "The most that one session may ask for, such as {spark.executor.instances: 8}",
        bind: Bind::Map(|c, key, value| {
            let key = launch_key(key)?;
            if quantity(&key, value).is_none() {
                return Err("a whole number, or a size such as 8g".to_owned());
            }
            c.spark.launch.limits.insert(key, value.to_owned());
            Ok(())
        }),
    },
    Key {
        path: "spark.launch.refuse",
        default: Some("[\"spark.*.extra*\", \"spark.yarn.*\", \"spark.kubernetes.*\"]"),
        doc: "Keys that no session sets. Other patterns than these three hold for batches too",
        bind: Bind::List(|c, items| put(&mut c.spark.launch.refuse, names(items))),
    },
    one(
        "spark.launch.outlives-minutes",
        "5",
        "How long an idle application goes on while no coordinator answers",
        |c, v| put(&mut c.spark.launch.outlives, minutes(v, 0)),
    ),
];
