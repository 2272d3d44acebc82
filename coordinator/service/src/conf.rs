//! Finds Spark settings that a session or a batch cannot have.
//!
//! `fixed_conf.txt` lists the keys that a Spark 4.3.0 Connect server refuses in a session (CANNOT_MODIFY_CONFIG,
//! CANNOT_MODIFY_STATIC_CONFIG), or accepts and ignores. Each key was tried on a server. Keys with a prefix in
//! `FIXED_PREFIXES` are not in this list. Another version of Spark may refuse further keys. Libra does not know these
//! keys, so the error comes only when the session opens.

use std::collections::BTreeMap;

use libra_config::{Launch, Spark};
use libra_proto::types::is_job_property;

use super::FieldError;

const FIXED: &str = include_str!("fixed_conf.txt");
const FIXED_PREFIXES: [&str; 16] = [
    "spark.deploy.",
    "spark.driver.",
    "spark.executor.",
    "spark.executorEnv.",
    "spark.files.",
    HADOOP_PREFIX,
    "spark.history.",
    "spark.kubernetes.",
    "spark.metrics.",
    "spark.network.",
    "spark.rpc.",
    "spark.shuffle.",
    "spark.ssl.",
    "spark.streaming.",
    "spark.worker.",
    "spark.yarn.",
];
/// Spark passes settings with this prefix to Hadoop, for example the access keys of object stores. Spark reads these
/// settings only when it starts.
const HADOOP_PREFIX: &str = "spark.hadoop.";
const MAX_ENTRIES: usize = 1_000;
const MAX_BYTES: usize = 256 << 10;

/// Whether Spark has this setting only for the whole server, not for each session.
pub fn is_fixed_conf(key: &str) -> bool {
    FIXED_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
        || FIXED.lines().any(|line| line == key)
}

/// Finds the invalid settings of a session. If the session gets its own Spark application, `launched` has the node's
/// configuration for such applications.
pub(super) fn check_conf(
    conf: &BTreeMap<String, String>,
    launched: Option<&Spark>,
) -> Vec<FieldError> {
    check(conf, launched, Launch::refusal)
}

/// Finds the invalid settings of a batch.
pub(super) fn check_batch_conf(conf: &BTreeMap<String, String>, spark: &Spark) -> Vec<FieldError> {
    check(conf, Some(spark), Launch::refusal_for_batch)
}

/// Checks a Spark setting. If the setting is refused, returns a description of what is allowed; else `None`.
type Refusal = fn(&Launch, &str) -> Option<String>;

fn check(
    conf: &BTreeMap<String, String>,
    launched: Option<&Spark>,
    refusal: Refusal,
) -> Vec<FieldError> {
    let bytes: usize = conf
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    if conf.len() > MAX_ENTRIES || bytes > MAX_BYTES {
        let size = format!("{} entries, {bytes} bytes", conf.len());
        let allowed = format!("at most {MAX_ENTRIES} entries and {MAX_BYTES} bytes");
        return vec![FieldError::new("conf", size, allowed)];
    }
    let beyond_limits = launched.map(|spark| {
        let all = spark.launch.conf_of_application(&spark.conf, conf);
        spark.launch.settings_above_limits(conf, &all)
    });
    let beyond_limits = beyond_limits.unwrap_or_default();
    let launch = launched.map(|spark| (&spark.launch, refusal));
    let errors = conf.iter().filter_map(|(key, value)| {
        check_setting(key, value, launch).or_else(|| {
            let allowed = beyond_limits.get(key)?.as_str();
            Some(FieldError::new(format!("conf.{key}"), value, allowed))
        })
    });
    errors.collect()
}

fn check_setting(key: &str, value: &str, launch: Option<(&Launch, Refusal)>) -> Option<FieldError> {
    let field = format!("conf.{key}");
    let plain = |b: u8| b.is_ascii_graphic();
    if key.is_empty() || key.len() > 256 || !key.bytes().all(plain) {
        let allowed = "a key of 1 to 256 visible ASCII characters";
        return Some(FieldError::new(field, value, allowed));
    }
    let allowed = if is_job_property(key) {
        "no value, because Spark sets this key for each job; set a statement's pool in the field \
         `pool` of the request"
            .to_owned()
    } else if let Some((launch, refusal)) = launch {
        refusal(launch, key)?
    } else if let Some(plain) = key.strip_prefix(HADOOP_PREFIX) {
        format!(
            "`{plain}`: Spark reads a key with `{HADOOP_PREFIX}` only when it starts, a session has it without"
        )
    } else if is_fixed_conf(key) {
        "no value, because Spark sets this key for the whole server, not for a session".to_owned()
    } else {
        return None;
    };
    Some(FieldError::new(field, value, allowed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn static_and_core_keys_are_named() {
        for (key, fixed) in [
            ("spark.executor.memory", true),
            ("spark.driver.memory", true),
            ("spark.sql.warehouse.dir", true),
            ("spark.sql.extensions", true),
            ("spark.scheduler.mode", true),
            ("spark.scheduler.pool", true),
            ("spark.job.tags", true),
            ("spark.pyspark.python", true),
            ("spark.default.parallelism", true),
            ("spark.hadoop.fs.s3a.endpoint", true),
            ("spark.yarn.queue", true),
            ("fs.s3a.endpoint", false),
            ("spark.sql.shuffle.partitions", false),
            ("spark.sql.ansi.enabled", false),
            ("my.own.key", false),
        ] {
            let conf = BTreeMap::from([(key.to_owned(), "1".to_owned())]);
            let errors = check_conf(&conf, None);
            assert_eq!(errors.len(), usize::from(fixed), "{key}");
            assert!(errors.iter().all(|e| e.field == format!("conf.{key}")));
        }
    }
}
