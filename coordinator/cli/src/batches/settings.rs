//! The options of `spark-submit` that stand for settings of Spark.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;

use crate::credential::Unreadable;

#[derive(Debug, Args)]
#[command(next_help_heading = "Settings of Spark, as for spark-submit")]
pub(super) struct SettingArguments {
    /// A setting of Spark; may be given several times.
    #[arg(long, short, value_name = "KEY=VALUE", value_parser = setting)]
    conf: Vec<(String, String)>,
    /// A file of this machine with a setting on each line, like spark-defaults.conf.
    #[arg(long, value_name = "FILE")]
    properties_file: Option<PathBuf>,
    /// The memory of the driver, such as 2g.
    #[arg(long, value_name = "SIZE")]
    driver_memory: Option<String>,
    /// The cores of the driver.
    #[arg(long, value_name = "NUMBER")]
    driver_cores: Option<String>,
    /// Options for the driver's JVM.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    driver_java_options: Option<String>,
    /// More entries for the driver's class path.
    #[arg(long, value_name = "PATH")]
    driver_class_path: Option<String>,
    /// More directories with native libraries for the driver.
    #[arg(long, value_name = "PATH")]
    driver_library_path: Option<String>,
    /// The memory of each executor, such as 4g.
    #[arg(long, value_name = "SIZE")]
    executor_memory: Option<String>,
    /// The cores of each executor.
    #[arg(long, value_name = "NUMBER")]
    executor_cores: Option<String>,
    /// The number of executors.
    #[arg(long, value_name = "NUMBER")]
    num_executors: Option<String>,
    /// The cores of all executors together.
    #[arg(long, value_name = "NUMBER")]
    total_executor_cores: Option<String>,
    /// Maven packages, such as org.example:library:1.0, separated by commas.
    #[arg(long, value_name = "PACKAGES")]
    packages: Option<String>,
    /// Dependencies of these packages that are left out, such as org.example:other.
    #[arg(long, value_name = "PACKAGES")]
    exclude_packages: Option<String>,
    /// More Maven repositories, separated by commas.
    #[arg(long, value_name = "URLS")]
    repositories: Option<String>,
    /// The Kerberos principal.
    #[arg(long)]
    principal: Option<String>,
    /// The keytab of the principal, on the driver's machine.
    #[arg(long, value_name = "FILE")]
    keytab: Option<String>,
    /// Ignored: Libra decides where programs run.
    #[arg(long)]
    master: Option<String>,
    /// Ignored, like --master.
    #[arg(long, value_name = "MODE")]
    deploy_mode: Option<String>,
    /// Ignored: use --pool.
    #[arg(long)]
    queue: Option<String>,
    /// Ignored: use --restart.
    #[arg(long)]
    supervise: bool,
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("allowed: KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

impl SettingArguments {
    /// All settings. An option of its own overrides `--conf`, and `--conf` overrides the file.
    pub(super) fn conf(self) -> Result<BTreeMap<String, String>, Unreadable> {
        let mut conf = BTreeMap::new();
        if let Some(path) = self.properties_file {
            let text = std::fs::read_to_string(&path);
            conf = properties(&text.map_err(|source| Unreadable { path, source })?);
        }
        conf.extend(self.conf);
        let options = [
            ("spark.driver.memory", self.driver_memory),
            ("spark.driver.cores", self.driver_cores),
            ("spark.driver.extraJavaOptions", self.driver_java_options),
            ("spark.driver.extraClassPath", self.driver_class_path),
            ("spark.driver.extraLibraryPath", self.driver_library_path),
            ("spark.executor.memory", self.executor_memory),
            ("spark.executor.cores", self.executor_cores),
            ("spark.executor.instances", self.num_executors),
            ("spark.cores.max", self.total_executor_cores),
            ("spark.jars.packages", self.packages),
            ("spark.jars.excludes", self.exclude_packages),
            ("spark.jars.repositories", self.repositories),
            ("spark.kerberos.principal", self.principal),
            ("spark.kerberos.keytab", self.keytab),
            ("spark.master", self.master),
            ("spark.submit.deployMode", self.deploy_mode),
            ("spark.yarn.queue", self.queue),
            (
                "spark.driver.supervise",
                self.supervise.then(|| "true".to_owned()),
            ),
        ];
        let given = options.into_iter();
        conf.extend(given.filter_map(|(key, value)| Some((key.to_owned(), value?))));
        Ok(conf)
    }
}

/// Reads a properties file of Java.
fn properties(text: &str) -> BTreeMap<String, String> {
    let mut conf = BTreeMap::new();
    let mut lines = text.lines().map(str::trim_start);
    while let Some(first) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let mut line = first.to_owned();
        // A backslash at the end joins two lines, unless it is escaped.
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            line.push_str(lines.next().unwrap_or_default());
        }
        let end = line.find(['=', ':', ' ', '\t']).unwrap_or(line.len());
        let (key, rest) = line.split_at(end);
        let rest = rest.trim();
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
        conf.insert(key.to_owned(), unescape(value.trim_start()));
    }
    conf
}

fn unescape(text: &str) -> String {
    let mut chars = text.chars();
    let mut plain = String::new();
    while let Some(next) = chars.next() {
        plain.extend(match next {
            '\\' => match chars.next() {
                Some('t') => Some('\t'),
                Some('n') => Some('\n'),
                Some('r') => Some('\r'),
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    u32::from_str_radix(&digits, 16)
                        .ok()
                        .and_then(char::from_u32)
                }
                other => other,
            },
            other => Some(other),
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_properties_file_is_read_as_spark_does() {
        let text = "# no\n\na  1\nb=-Dx=y \\\n   -Dz\nc : s3a\\://\\u00e4\nd\n";
        let read: Vec<_> = properties(text)
            .iter()
            .map(|(k, v)| format!("{k}|{v}"))
            .collect();
        assert_eq!(read, ["a|1", "b|-Dx=y -Dz", "c|s3a://ä", "d|"]);
    }
}
