//! The list of all configuration keys. The loader, the generated reference and the error messages use it.
//!
//! Most keys are declared at their fields, in `settings`. Those that do not match one field are declared here.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use libra_proto::types::Address;

use super::declaration::{Bind, Declaration, Stored};
use super::parse::{millis, names, read};
use super::ports::{PORTS, Port};
use super::server_groups;
use super::settings::Config;

/// A configuration key, with its path, default and documentation.
pub type Key = Declaration<Config>;

/// Path of the key whose value is the map of Spark's own settings. The names of these settings are kept as written.
pub(super) const SPARK_CONFIG: &str = "spark.config";

/// All keys.
pub static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let mut keys = Config::keys();
    keys.extend(port_keys());
    keys.extend(role_keys());
    keys.push(Key::new(
        "libra.cluster.election-ms",
        Some("[300, 600]"),
        "Minimum and maximum election timeout: the time without heartbeats after which a node starts an election",
        Bind::List(Box::new(store_election_times)),
    ));
    keys.push(Key::new(
        "spark.server-groups",
        Some("{}"),
        "Server groups by name, such as {default: {sharing: per-user}, bi: {max: 4}}; see docs/server-groups.md",
        Bind::map(|c: &mut Config, path, value| server_groups::bind(&mut c.spark, path, value)),
    ));
    keys
});

fn port_keys() -> Vec<Key> {
    let mut keys = Vec::new();
    for row in PORTS {
        let listen = Declaration::new(row.key, row.default, row.doc, address_of(row.port));
        keys.push(listen.within::<Config>(|c| &mut c.node.listen));
        if let Some((path, doc)) = row.advertise {
            let advertise = Declaration::new(path, None, doc, address_of(row.port));
            keys.push(advertise.within::<Config>(|c| &mut c.node.advertise));
        }
    }
    keys
}

fn address_of(port: Port) -> Bind<BTreeMap<Port, Address>> {
    Bind::One(Box::new(move |addresses, text| {
        addresses.insert(port, read(text)?);
        Ok(())
    }))
}

fn role_keys() -> [Key; 4] {
    let key = |path, doc, field: fn(&mut Config) -> &mut Vec<String>| {
        Declaration::new(path, Some("[]"), doc, Bind::list(names)).within(field)
    };
    [
        key(
            "libra.security.roles.admin.users",
            "Users with the role admin, which has all privileges",
            |c| &mut c.security.admins.users,
        ),
        key(
            "libra.security.roles.admin.groups",
            "Groups whose members have the role admin",
            |c| &mut c.security.admins.groups,
        ),
        key(
            "libra.security.roles.viewer.users",
            "Users with the role viewer, which sees all statements but no results, and cannot run statements",
            |c| &mut c.security.viewers.users,
        ),
        key(
            "libra.security.roles.viewer.groups",
            "Groups whose members have the role viewer",
            |c| &mut c.security.viewers.groups,
        ),
    ]
}

fn store_election_times(config: &mut Config, items: &[String]) -> Stored {
    let allowed = "two numbers, shortest and longest, such as [300, 600]";
    let [min, max] = items else {
        return Err(allowed.to_owned());
    };
    let parse = |text: &str| millis(text, 20, 600_000).map_err(|_| allowed);
    (config.cluster.election_min, config.cluster.election_max) = (parse(min)?, parse(max)?);
    Ok(())
}
