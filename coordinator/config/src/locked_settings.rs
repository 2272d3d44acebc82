//! The Spark settings that only administrators may change while authorization is on.
//!
//! The plug-in enforces the same rules in Spark. The coordinator applies them too, because the settings of a new session can
//! become those of a server that Libra launches, and the plug-in trusts its server's settings.

use super::launch::matches;

/// The comment at the top of `rules.txt` explains the format.
const RULES: &str = include_str!(
    "../../spark-plugin/src/main/resources/org/libra/spark/session/settings/rules.txt"
);

/// Why a setting is locked; `None` if it is not. The reason completes the phrase "the setting, which …".
pub fn why_locked(key: &str) -> Option<&'static str> {
    // Hadoop trims its keys with Java's `String.trim`, so this does the same.
    let trim = |text: &str| text.trim_matches(|it| it <= ' ').to_ascii_lowercase();
    let key = trim(key);
    let of_hive = key
        .strip_prefix("spark.")
        .filter(|it| it.starts_with("hive."));
    let key = trim(
        key.strip_prefix("spark.hadoop.")
            .or(of_hive)
            .unwrap_or(&key),
    );
    let mut section = "";
    for line in RULES.lines() {
        if line.starts_with('[') {
            section = line;
        } else if !line.is_empty()
            && !line.starts_with('#')
            && matches(&line.to_ascii_lowercase(), &key)
        {
            return section.strip_prefix("[locked] ");
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locked_key_is_recognized_in_every_spelling_that_spark_accepts() {
        for key in [
            "spark.sql.catalog.other",
            "spark.sql.path.enabled",
            "spark.sql.extensions",
            "fs.defaultFS",
            " fs.defaultFS",
            "spark.hadoop.fs.defaultFS",
            "spark.hive.metastore.uris",
        ] {
            assert!(why_locked(key).is_some(), "{key}");
        }
    }

    #[test]
    fn common_settings_and_user_variables_are_not_locked() {
        for key in [
            "spark.sql.session.timeZone",
            "spark.sql.caseSensitive",
            "spark.executor.memory",
            "spark.hadoop.hive.exec.dynamic.partition.mode",
            "parquet.compression",
            "my.day",
            "",
        ] {
            assert_eq!(why_locked(key), None, "{key}");
        }
    }
}
