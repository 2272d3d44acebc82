//! Where a node keeps the jar of Libra's plug-in for the drivers that it launches.

use std::path::{Path, PathBuf};

use libra_config::Config;

/// URL path under which the REST port offers the plug-in's jar.
pub const JAR_PATH: &str = "/spark/libra-spark.jar";
/// The same for a server group with launch settings of its own.
pub const GROUP_JAR_PATH: &str = "/spark/groups/{name}/libra-spark.jar";

/// Returns the directory for the output of drivers and for the plug-in's jar.
pub fn directory(config: &Config) -> PathBuf {
    config.node.data_dir.join("servers")
}

/// Like [`directory`], for a server group. `None` unless the group has launch settings of its own.
pub fn group_directory(config: &Config, group: &str) -> Option<PathBuf> {
    let has_own = config.spark.group_launches.contains_key(group);
    has_own.then(|| directory(config).join("groups").join(group))
}

/// Returns the link in [`directory`] to the jar that the REST port offers. The node sets it before it launches a driver.
pub fn offered_jar(directory: &Path) -> PathBuf {
    directory.join("libra-spark.jar")
}
