//! Lets batches run on this machine, each as a process of its own.

use std::path::Path;

use crate::install::Pyspark;
use crate::settings::{ALL_WRITERS_USE_PLUGIN, Settings};
use crate::standalone::catalog;

/// Environment variables that let the coordinators run batches. `plugin` is the jar of Libra's plug-in. The jar
/// contains the driver of batches, so no batch can run without the jar.
pub(crate) fn environment(
    pyspark: &Pyspark,
    plugin: Option<&Path>,
    settings: &Settings,
) -> Vec<(&'static str, String)> {
    let Some(plugin) = plugin else {
        return Vec::new();
    };
    let conf = serde_json::json!({
        "spark.pyspark.python": pyspark.python,
        "spark.ui.showConsoleProgress": "false",
        ALL_WRITERS_USE_PLUGIN: "true",
    });
    let mut variables = vec![
        ("LIBRA_BATCHES_MASTER", "local[*]".to_owned()),
        (
            "LIBRA_SPARK_LAUNCH_SPARK_HOME",
            pyspark.home.display().to_string(),
        ),
        ("LIBRA_SPARK_LAUNCH_JAR", plugin.display().to_string()),
        ("LIBRA_SPARK_LAUNCH_CONFIG", conf.to_string()),
        ("SPARK_LOCAL_IP", "127.0.0.1".to_owned()),
        // Drivers outlive their coordinator, so they are tied to the lifetime of this process instead.
        ("SPARK_LIBRA_PARENT", std::process::id().to_string()),
    ];
    variables.extend(catalog(settings));
    variables.extend(pyspark.java_variable());
    variables
}
