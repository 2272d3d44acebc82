//! The settings of server groups. The configuration file, the REST API and the command line share these rules.

use std::collections::BTreeMap;

use libra_proto::registry::{Mode, ServerGroupSettings};
use libra_proto::types::ServerGroupName;

use super::launch::{Manager, launch_key};
use super::parse::{whole, word};
use super::settings::Config;

/// Maximum of `min`, `max` and `spare`.
const MAX_SERVERS: u32 = 1_000;
const MAX_SLOTS: u32 = 100_000;
/// Maximum of `idle-minutes` and `max-age-hours`.
const MAX_TIME: f64 = 100_000.0;
/// Maximum size of a group's Spark settings. The record of each server has a copy.
const MAX_CONF_BYTES: usize = 64 << 10;
/// The unit of `idle-minutes`.
pub const MINUTE_MS: u64 = 60_000;
/// The unit of `max-age-hours`.
pub const HOUR_MS: u64 = 3_600_000;
const KEYS: &str = "min, max, spare, idle-minutes, max-age-hours, slots, exclusive or config below the name of a group";

/// A value with which a group cannot work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidSetting {
    /// A key of the group, or of the node's file.
    pub key: &'static str,
    pub value: String,
    pub allowed: String,
}

/// The settings of a group that names none.
pub fn defaults() -> ServerGroupSettings {
    ServerGroupSettings {
        max: 4,
        idle_ms: 10 * MINUTE_MS,
        max_age_ms: 24 * HOUR_MS,
        ..ServerGroupSettings::default()
    }
}

/// What `spark.launch` and the session mode make of the group `default`. `None` = the fixed servers of `spark.remote`.
pub fn from_old_keys(config: &Config) -> Option<ServerGroupSettings> {
    config.is_default_exclusive().then(|| ServerGroupSettings {
        exclusive: true,
        spare: config.spark.launch.standby,
        max: config
            .session
            .max_sessions
            .saturating_add(config.spark.launch.standby),
        ..defaults()
    })
}

/// Stores a value of the file. `path` begins with the name of the group.
pub(super) fn bind(
    groups: &mut BTreeMap<String, ServerGroupSettings>,
    path: &str,
    value: &str,
) -> Result<(), String> {
    let (name, key) = path.split_once('.').ok_or(KEYS)?;
    name.parse::<ServerGroupName>()
        .map_err(|it| format!("a group whose name matches {}", it.allowed))?;
    set(
        groups.entry(name.to_owned()).or_insert_with(defaults),
        key,
        value,
    )
}

/// Sets one value. `key` is spelled as in the file or as in JSON; `config.spark.x` is a setting of Spark.
///
/// # Errors
/// Says what is allowed.
pub fn set(settings: &mut ServerGroupSettings, key: &str, value: &str) -> Result<(), String> {
    if let Some(key) = key.strip_prefix("config.") {
        settings.conf.insert(launch_key(key)?, value.to_owned());
        return Ok(());
    }
    match key.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
        "min" => settings.min = whole(value, 0, MAX_SERVERS)?,
        "max" => settings.max = whole(value, 1, MAX_SERVERS)?,
        "spare" => settings.spare = whole(value, 0, MAX_SERVERS)?,
        "slots" => settings.slots = whole(value, 0, MAX_SLOTS)?,
        "exclusive" => settings.exclusive = word(value, &[("true", true), ("false", false)])?,
        "idleminutes" => settings.idle_ms = millis(value, MINUTE_MS)?,
        "maxagehours" if value.parse() == Ok(0.0) => settings.max_age_ms = 0,
        "maxagehours" => {
            settings.max_age_ms =
                millis(value, HOUR_MS).map_err(|it| format!("0 for no limit, or {it}"))?
        }
        _ => return Err(KEYS.to_owned()),
    }
    Ok(())
}

fn millis(value: &str, unit_ms: u64) -> Result<u64, String> {
    let number = value
        .parse::<f64>()
        .ok()
        .filter(|it| (0.001..=MAX_TIME).contains(it));
    let number = number.ok_or_else(|| format!("a number from 0.001 to {MAX_TIME}"))?;
    Ok((number * unit_ms as f64).round() as u64)
}

/// All Spark settings of a server whose own settings are `own`.
fn conf_of(config: &Config, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut conf = config.spark.catalog.conf();
    conf.extend(
        config
            .spark
            .launch
            .conf_of_application(&config.spark.conf, own),
    );
    conf
}

/// Whether a server with these own settings keeps the uploads and keys of sessions in a folder that outlives it.
pub fn has_shared_folder(config: &Config, own: &BTreeMap<String, String>) -> bool {
    let conf = conf_of(config, own);
    ["spark.libra.sharedFolder", "spark.sql.warehouse.dir"]
        .iter()
        .any(|it| conf.contains_key(*it))
}

/// Checks the settings against each other, and against the node's configuration.
///
/// # Errors
/// The first value with which the group cannot work.
pub fn check(config: &Config, settings: &ServerGroupSettings) -> Result<(), InvalidSetting> {
    let require = |holds: bool, key, value: &dyn ToString, allowed: &str| {
        holds.then_some(()).ok_or_else(|| InvalidSetting {
            key,
            value: value.to_string(),
            allowed: allowed.to_owned(),
        })
    };
    let ServerGroupSettings {
        min,
        max,
        spare,
        exclusive,
        ..
    } = *settings;
    let up_to_max = format!("at most max, which is {max}");
    require(min <= max, "min", &min, &up_to_max)?;
    require(spare <= max, "spare", &spare, &up_to_max)?;
    let bytes: usize = settings
        .conf
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    require(
        bytes <= MAX_CONF_BYTES,
        "config",
        &format!("{bytes} bytes"),
        &format!("up to {MAX_CONF_BYTES} bytes"),
    )?;
    let manager = config.spark.launch.manager();
    let master = "the cluster on which the servers start, in the file of each node";
    require(manager.is_some(), "spark.launch.master", &"", master)?;
    let address = "the address under which Spark's machines reach this node, in its file";
    require(
        config.can_be_reached_by_drivers(),
        "libra.node.advertise-http",
        &"",
        address,
    )?;
    if exclusive {
        return require(
            config.session.mode == Mode::Isolated,
            "exclusive",
            &true,
            "false, unless session.mode is ISOLATED",
        );
    }
    let conf = conf_of(config, &settings.conf);
    let names_catalog = |(key, value): (&String, &String)| {
        // A catalog in the place of Spark's own, such as Delta's, still needs a metastore.
        key.starts_with("spark.sql.catalog.") && key != "spark.sql.catalog.spark_catalog"
            || key.starts_with("spark.hadoop.hive.metastore.")
            || key == "spark.sql.catalogImplementation" && value == "hive"
    };
    let catalog = "a catalog that all servers of the group share: spark.catalog.metastore in the file, or a catalog in the group's config";
    require(
        conf.iter().any(names_catalog),
        "spark.catalog",
        &"",
        catalog,
    )?;
    let has_size = manager != Some(Manager::Standalone) || conf.contains_key("spark.cores.max");
    let size = "the cores of one server, because on Standalone the first server would take all";
    require(has_size, "config.spark.cores.max", &"", size)
}
