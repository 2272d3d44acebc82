//! Lets the coordinators launch drivers on this machine.

use std::path::Path;

use serde_json::{Value, json};

use crate::catalog::SHARED_DIRECTORY_KEY;
use crate::programs::Pyspark;
use crate::settings::Settings;

/// Environment variables for the coordinators.
pub(crate) type Variables = Vec<(&'static str, String)>;

/// The variables that each launcher needs. `conf` is an object with Spark settings for all drivers.
pub(crate) fn variables(pyspark: &Pyspark, settings: &Settings, mut conf: Value) -> Variables {
    let (key, homes) = settings.home_directory();
    conf[key] = homes.into();
    if let Some((key, shared)) = settings
        .catalog
        .iter()
        .find(|it| it.0 == SHARED_DIRECTORY_KEY)
    {
        conf[key] = shared.as_str().into();
    }
    let mut variables = vec![
        (
            "LIBRA_SPARK_LAUNCH_SPARK_HOME",
            pyspark.home.display().to_string(),
        ),
        ("LIBRA_SPARK_LAUNCH_CONFIG", conf.to_string()),
        ("SPARK_LOCAL_IP", "127.0.0.1".to_owned()),
    ];
    for (key, value) in &settings.catalog {
        let name = match key.as_str() {
            "spark.hadoop.hive.metastore.uris" => "LIBRA_SPARK_CATALOG_METASTORE",
            "spark.sql.warehouse.dir" => "LIBRA_SPARK_CATALOG_WAREHOUSE",
            _ => continue,
        };
        variables.push((name, value.clone()));
    }
    variables.extend(pyspark.java_variable());
    variables
}

/// The variables that let each batch run as a process of its own. `plugin` is the jar with the driver of batches.
pub(crate) fn local_batches(pyspark: &Pyspark, plugin: &Path, settings: &Settings) -> Variables {
    let conf = json!({
        "spark.pyspark.python": pyspark.python,
        "spark.ui.showConsoleProgress": "false",
    });
    let mut variables = variables(pyspark, settings, conf);
    variables.extend([
        ("LIBRA_BATCHES_MASTER", "local[*]".to_owned()),
        ("LIBRA_SPARK_LAUNCH_JAR", plugin.display().to_string()),
        // Drivers outlive their coordinator, so they are tied to the lifetime of this process instead.
        ("SPARK_LIBRA_PARENT", std::process::id().to_string()),
    ]);
    variables
}
