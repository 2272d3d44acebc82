//! The settings of server groups. The configuration file, the REST API and the command line share these rules.

use std::collections::BTreeMap;

use libra_proto::fields::{Field, FieldTable};
use libra_proto::registry::{Mode, ServerGroupSettings};
use libra_proto::types::ServerGroupName;

use super::launch::{Manager, launch_key};
use super::settings::Config;

/// Maximum size of a group's Spark settings. The record of each server has a copy.
const MAX_CONF_BYTES: usize = 64 << 10;

/// A value with which a group cannot work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidSetting {
    /// A key of the group, or of the node's file.
    pub key: &'static str,
    pub value: String,
    pub allowed: String,
}

/// What `spark.launch` and the session mode make of the group `default`. `None` = the fixed servers of `spark.remote`.
pub fn from_session_mode(config: &Config) -> Option<ServerGroupSettings> {
    config.is_default_exclusive().then(|| ServerGroupSettings {
        exclusive: true,
        spare: config.spark.launch.standby,
        max: config
            .session
            .max_sessions
            .saturating_add(config.spark.launch.standby),
        ..ServerGroupSettings::defaults()
    })
}

/// Stores a value of the file. `path` begins with the name of the group.
pub(super) fn bind(
    groups: &mut BTreeMap<String, ServerGroupSettings>,
    path: &str,
    value: &str,
) -> Result<(), String> {
    let (name, key) = path.split_once('.').ok_or_else(allowed_keys)?;
    name.parse::<ServerGroupName>()
        .map_err(|it| format!("a group whose name matches {}", it.allowed))?;
    set(
        groups
            .entry(name.to_owned())
            .or_insert_with(ServerGroupSettings::defaults),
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
    let name = key.replace(['-', '_'], "");
    let field = ServerGroupSettings::text_fields().find(|it| it.name.eq_ignore_ascii_case(&name));
    field.ok_or_else(allowed_keys)?.set_text(settings, value)
}

fn allowed_keys() -> String {
    let keys: Vec<_> = ServerGroupSettings::text_fields().map(Field::key).collect();
    format!("{} or config below the name of a group", keys.join(", "))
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
