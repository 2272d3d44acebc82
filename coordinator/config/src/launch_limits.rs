//! Checks that the settings of a session do not exceed `spark.launch.limits`, the maximum size of the session's Spark
//! application. Also refuses settings that would bypass a limit.

use std::collections::BTreeMap;

use super::launch::{Launch, Manager, quantity};

type Conf = BTreeMap<String, String>;

/// Spark's setting for the number of executors of an application.
pub const EXECUTOR_INSTANCES: &str = "spark.executor.instances";
const DYNAMIC_ALLOCATION: &str = "spark.dynamicAllocation.enabled";
const MAX_EXECUTORS: &str = "spark.dynamicAllocation.maxExecutors";
const EXECUTOR_CORES: &str = "spark.executor.cores";
/// Spark's setting for the number of cores of all executors together.
const TOTAL_CORES: &str = "spark.cores.max";
/// The memory settings that can have a limit, each with the settings that add more memory to the same process.
const MEMORY: [(&str, &[&str]); 2] = [
    (
        "spark.executor.memory",
        &[
            "spark.executor.memoryOverhead",
            "spark.executor.minMemoryOverhead",
            "spark.executor.pyspark.memory",
            "spark.memory.offHeap.size",
        ],
    ),
    (
        "spark.driver.memory",
        &[
            "spark.driver.memoryOverhead",
            "spark.driver.minMemoryOverhead",
        ],
    ),
];
/// Spark's default memory for executors and drivers.
const MEMORY_DEFAULT: &str = "1g";
const EXECUTORS_DEFAULT: u64 = 2;

/// Whether Spark starts executors on demand. The value of `spark.dynamicAllocation.enabled` can contain placeholders
/// (`${…}`), so only a literal `false` or a missing value counts as no.
pub fn has_dynamic_allocation(conf: &Conf) -> bool {
    let value = conf.get(DYNAMIC_ALLOCATION).map(|value| value.trim());
    value.is_some_and(|value| !value.eq_ignore_ascii_case("false"))
}

impl Launch {
    /// Finds the settings in `requested` that exceed the limits. Returns the key of each, with a description of what is
    /// allowed. `requested` has the session's own settings. `app_conf` has all settings of the session's application,
    /// including the requested ones.
    pub fn settings_above_limits(
        &self,
        requested: &Conf,
        app_conf: &Conf,
    ) -> BTreeMap<String, String> {
        let mut above = self.cores_above_limits(requested, app_conf);
        above.extend(self.memory_above_limits(requested, app_conf));
        for (key, value) in requested {
            let allowed = match self.limits.get(key) {
                Some(max) => (!is_within(key, value, max)).then(|| up_to(max)),
                None => self.bypass_refusal(key),
            };
            above.extend(allowed.map(|allowed| (key.clone(), allowed)));
        }
        above
    }

    /// Adds a limit for the number of executors to the settings of an application, unless they already have one.
    pub fn apply_limits(&self, conf: &mut Conf) {
        let max = self.max_executors(conf);
        if has_dynamic_allocation(conf) {
            if let Some(max) = max {
                conf.entry(MAX_EXECUTORS.to_owned())
                    .or_insert_with(|| max.to_string());
            }
        } else if let Some(max) = max {
            let manager = self.manager();
            let executors = if manager.is_some_and(Manager::starts_all_executors) {
                max
            } else {
                max.min(EXECUTORS_DEFAULT)
            };
            conf.entry(EXECUTOR_INSTANCES.to_owned())
                .or_insert_with(|| executors.to_string());
        }
    }

    /// Sets the maximum number of cores of an application. Spark's own cluster manager ignores the number of executors:
    /// without a limit, one application takes all cores.
    pub fn limit_cores(&self, conf: &mut Conf) {
        if conf.contains_key(TOTAL_CORES) {
            return;
        }
        let executors = conf
            .get(EXECUTOR_INSTANCES)
            .filter(|_| !has_dynamic_allocation(conf));
        let executors = executors.and_then(|value| value.parse::<u32>().ok());
        let cores = match executors {
            Some(executors) => {
                let cores = conf
                    .entry(EXECUTOR_CORES.to_owned())
                    .or_insert_with(|| "1".to_owned());
                let cores = cores.parse::<u32>().unwrap_or(1).max(1);
                Some(executors.saturating_mul(cores).to_string())
            }
            None => self.limits.get(TOTAL_CORES).cloned(),
        };
        conf.extend(cores.map(|cores| (TOTAL_CORES.to_owned(), cores)));
    }

    /// Maximum number of executors for an application with these settings. `None` = no limit.
    fn max_executors(&self, conf: &Conf) -> Option<u64> {
        let limit = |key: &str| quantity(key, self.limits.get(key)?);
        let by_cores = limit(TOTAL_CORES).map(|cores| cores / cores_per_executor(conf));
        [limit(EXECUTOR_INSTANCES), by_cores]
            .into_iter()
            .flatten()
            .min()
    }

    fn cores_above_limits(&self, requested: &Conf, app_conf: &Conf) -> Conf {
        let Some(max) = self.max_executors(app_conf) else {
            return Conf::new();
        };
        let is_above = |key: &str, value: &str| quantity(key, value).is_none_or(|it| it > max);
        let counts = requested.iter().filter(|(key, _)| counts_executors(key));
        let counts = counts.filter(|(key, value)| is_above(key, value));
        let mut above: Conf = counts
            .map(|(key, _)| (key.clone(), up_to(&max.to_string())))
            .collect();
        let executors = app_conf
            .get(EXECUTOR_INSTANCES)
            .filter(|_| !has_dynamic_allocation(app_conf));
        let executors =
            executors.map_or(Some(1), |executors| quantity(EXECUTOR_INSTANCES, executors));
        let cores =
            executors.and_then(|executors| executors.checked_mul(cores_per_executor(app_conf)));
        if let Some(limit) = self.limits.get(TOTAL_CORES)
            && requested.contains_key(EXECUTOR_CORES)
            && cores.is_none_or(|cores| Some(cores) > quantity(TOTAL_CORES, limit))
        {
            let allowed = format!("up to {limit} for all executors, by spark.launch.limits");
            above.insert(EXECUTOR_CORES.to_owned(), allowed);
        }
        above
    }

    /// Finds requested settings that add memory outside the heap of a driver or executor, and so exceed a limit. The
    /// heap's limit applies to the sum of the heap and this extra memory. Settings with their own limit do not count.
    fn memory_above_limits(&self, requested: &Conf, app_conf: &Conf) -> Conf {
        let mut above = Conf::new();
        for (heap, others) in MEMORY {
            let Some(limit) = self.limits.get(heap) else {
                continue;
            };
            let added =
                |key: &&&str| requested.contains_key(**key) && !self.limits.contains_key(**key);
            let added: Vec<&str> = others.iter().filter(added).copied().collect();
            let size = |key: &str| quantity(key, app_conf.get(key).map_or(MEMORY_DEFAULT, |it| it));
            let total = added.iter().chain([&heap]).map(|key| size(key));
            let total = total.sum::<Option<u64>>();
            if total.is_none() || total > quantity(heap, limit) {
                let allowed = format!("up to {limit} together with {heap}, by spark.launch.limits");
                let added = added
                    .into_iter()
                    .map(|key| (key.to_owned(), allowed.clone()));
                above.extend(added);
            }
        }
        above
    }

    /// If a setting would bypass the limit of another one, describes what is allowed instead. `None` = the setting
    /// bypasses no limit.
    fn bypass_refusal(&self, key: &str) -> Option<String> {
        let (limited, instead) = match key {
            TOTAL_CORES if self.limits.contains_key(EXECUTOR_INSTANCES) => {
                (EXECUTOR_INSTANCES, EXECUTOR_INSTANCES)
            }
            "spark.executor.memoryOverheadFactor" => {
                ("spark.executor.memory", "spark.executor.memoryOverhead")
            }
            "spark.driver.memoryOverheadFactor" => {
                ("spark.driver.memory", "spark.driver.memoryOverhead")
            }
            _ => return None,
        };
        let is_limited = self.limits.contains_key(limited);
        is_limited.then(|| {
            format!("none; this key would bypass the limit on {limited}. Set {instead} instead")
        })
    }
}

fn up_to(max: &str) -> String {
    format!("up to {max}, by spark.launch.limits")
}

fn is_within(key: &str, value: &str, max: &str) -> bool {
    quantity(key, value).is_some_and(|value| Some(value) <= quantity(key, max))
}

fn counts_executors(key: &str) -> bool {
    key == EXECUTOR_INSTANCES
        || key.starts_with("spark.dynamicAllocation.") && key.ends_with("Executors")
}

fn cores_per_executor(conf: &Conf) -> u64 {
    let cores = conf.get(EXECUTOR_CORES);
    let cores = cores.and_then(|cores| quantity(EXECUTOR_CORES, cores));
    cores.unwrap_or(1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(text: &str) -> Conf {
        let pairs = text.split_whitespace();
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap());
        pairs
            .map(|(key, value)| (format!("spark.{key}"), value.to_owned()))
            .collect()
    }

    fn launch(master: &str, limits: &str) -> Launch {
        Launch {
            master: Some(master.to_owned()),
            limits: conf(limits),
            ..Launch::default()
        }
    }

    #[test]
    fn settings_that_exceed_a_limit_directly_or_indirectly_are_reported() {
        let limits = "executor.instances=8 executor.memory=8g driver.memory=2g";
        let cores = "cores.max=16";
        for (limits, requested, refused) in [
            (limits, "executor.memory=8g executor.instances=8", ""),
            (limits, "executor.memory=8192 executor.cores=64", ""),
            (limits, "executor.memory=8193m", "executor.memory"),
            (limits, "executor.memory=much", "executor.memory"),
            (limits, "executor.instances=9", "executor.instances"),
            (limits, "dynamicAllocation.enabled=true", ""),
            (limits, "dynamicAllocation.maxExecutors=8", ""),
            (
                limits,
                "dynamicAllocation.initialExecutors=9 dynamicAllocation.maxExecutors=infinity \
                 dynamicAllocation.minExecutors=${spark.x}",
                "dynamicAllocation.initialExecutors dynamicAllocation.maxExecutors \
                 dynamicAllocation.minExecutors",
            ),
            (limits, "cores.max=100", "cores.max"),
            (limits, "executor.memory=4g executor.memoryOverhead=4g", ""),
            (
                limits,
                "executor.memoryOverhead=8g",
                "executor.memoryOverhead",
            ),
            (
                limits,
                "executor.memory=6g executor.pyspark.memory=1g memory.offHeap.size=2147483648",
                "executor.pyspark.memory memory.offHeap.size",
            ),
            (
                limits,
                "executor.memoryOverheadFactor=40",
                "executor.memoryOverheadFactor",
            ),
            (
                limits,
                "driver.memoryOverhead=1500m",
                "driver.memoryOverhead",
            ),
            (
                "executor.memory=8g executor.memoryOverhead=4g",
                "executor.memory=8g executor.memoryOverhead=4g",
                "",
            ),
            (cores, "executor.instances=4 executor.cores=4", ""),
            (
                cores,
                "executor.instances=4 executor.cores=5",
                "executor.cores executor.instances",
            ),
            (cores, "executor.cores=9", "executor.cores"),
            (cores, "cores.max=17", "cores.max"),
        ] {
            let launch = launch("yarn", limits);
            let requested = conf(requested);
            let mut app_conf = conf("executor.instances=2");
            app_conf.extend(requested.clone());
            let above = launch.settings_above_limits(&requested, &app_conf);
            let above: Vec<_> = above.keys().map(|key| &key["spark.".len()..]).collect();
            assert_eq!(above.join(" "), refused, "{limits}: {requested:?}");
        }
    }

    #[test]
    fn an_application_without_an_executor_count_gets_a_default_within_limits() {
        const DYNAMIC_ALLOCATION: &str = "dynamicAllocation.enabled=TRUE";
        let eight = "executor.instances=8";
        for (master, limits, app_conf, added) in [
            (
                "yarn",
                eight,
                DYNAMIC_ALLOCATION,
                "dynamicAllocation.maxExecutors=8",
            ),
            ("yarn", eight, "", "executor.instances=2"),
            ("yarn", "executor.instances=1", "", "executor.instances=1"),
            ("spark://m:1", eight, "", "executor.instances=8"),
            ("spark://m:1", eight, "executor.instances=3", ""),
            (
                "yarn",
                "cores.max=16",
                "dynamicAllocation.enabled=${spark.x} executor.cores=4",
                "dynamicAllocation.maxExecutors=4",
            ),
            ("yarn", "executor.memory=8g", DYNAMIC_ALLOCATION, ""),
        ] {
            let mut conf_after = conf(app_conf);
            launch(master, limits).apply_limits(&mut conf_after);
            let mut expected = conf(app_conf);
            expected.extend(conf(added));
            assert_eq!(conf_after, expected, "{master} {limits} {app_conf}");
        }
    }
}
