//! `--table-format`, `--warehouse` and `--comet`.
//!
//! With these options the data directory gets a `SPARK_HOME` of its own: links to pyspark's files, and what
//! `deploy/spark/lake.py` adds. Servers, batches and the metastore all start from there, so all have
//! the same jars and settings.
//!
//! **Invariant:** keys of the store that are in environment variables never get into a file, a setting or an argument.

use std::ffi::OsString;
use std::fs;
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use crate::install;
use crate::options::{Options, TableFormat};
use crate::programs::Pyspark;
use crate::settings::Settings;
use crate::store::{NO_ROOT, Store};
use crate::{Stop, say, watchdog};

const SCRIPT: &str = include_str!("../../../deploy/spark/lake.py");
const DEFAULTS_FILE: &str = "conf/spark-defaults.conf";
const WAREHOUSE_KEY: &str = "spark.sql.warehouse.dir";
pub(crate) const EXTENSIONS_KEY: &str = "spark.sql.extensions";
const PLUGINS_KEY: &str = "spark.plugins";
const KILL_TIMEOUT_KEY: &str = "spark.task.reaper.killTimeout";
/// Coordinators pass `HADOOP_*` on to their drivers, but not the variables of a store. So [`environment`] gives these a
/// prefix, and this `spark-env.sh` takes it away.
const SPARK_ENV: &str =
    "for name in \"${!HADOOP_STORE_@}\"; do export \"${name#HADOOP_STORE_}=${!name}\"; done\n";
/// File in the data directory with the options that its tables were made with. Plain `libra dev` writes none.
const MADE_WITH: &str = "table-options";

/// Downloads the jars that the options need, if the cache lacks them.
pub(crate) fn download(pyspark: &Pyspark, options: &Options, stop: &Stop) -> Result<()> {
    if !options.adds_jars() {
        return Ok(());
    }
    run_script(&pyspark.home, &["--download-only"], options, stop)
}

/// Checks data directory and warehouse, and returns the Spark that has what the options need. `examples` are the names
/// of the example tables.
pub(crate) fn prepare(
    pyspark: Pyspark,
    options: &Options,
    settings: &mut Settings,
    examples: &[&str],
    stop: &Stop,
) -> Result<Pyspark> {
    let data = settings.data_dir.clone();
    let has_own_metastore = !settings.has_catalog();
    let is_new = has_own_metastore && check_data_directory(&data, &describe(options))?;
    if !options.adds_jars() {
        return Ok(pyspark);
    }
    let mut defaults = match options.table_format {
        // This metastore has no tables for locks. Without locks, it refuses a commit if the table has changed. Older
        // metastores do not, so this would be unsafe for that of a user.
        Some(TableFormat::Iceberg) if has_own_metastore => {
            "spark.hadoop.iceberg.engine.hive.lock-enabled false\n"
        }
        Some(TableFormat::Delta | TableFormat::Iceberg) | None => "",
    }
    .to_owned();
    if let Some(warehouse) = &options.warehouse {
        for (key, value) in settings.catalog.iter().chain(&settings.conf) {
            ensure!(
                key != WAREHOUSE_KEY || value.trim_end_matches('/') == warehouse,
                "--warehouse {warehouse}: the configuration sets a different warehouse, {value}; the two must match"
            );
        }
        defaults.push_str(&format!("{WAREHOUSE_KEY} {warehouse}\n"));
        let setting = (WAREHOUSE_KEY.to_owned(), warehouse.clone());
        settings.conf.push(setting);
    }
    let home = data.join("spark-home");
    link_home(&pyspark.home, &home, &defaults)
        .and_then(|()| crate::catalog::export_credential(&home.join("conf/spark-env.sh"), options))
        .with_context(|| format!("cannot write to {}", home.display()))?;
    run_script(&home, &[], options, stop)?;
    let written = fs::read_to_string(home.join(DEFAULTS_FILE))?;
    for key in [EXTENSIONS_KEY, PLUGINS_KEY] {
        add_class(&mut settings.conf, key, &written);
    }
    if let Some((warehouse, store)) = options.warehouse.as_ref().zip(options.store()) {
        add_file_system_settings(&home.join("conf/core-site.xml"), &settings.conf)?;
        let listing = list(&home, warehouse, &store, stop)?;
        for table in examples {
            ensure!(
                !is_new || options.no_tables || !listing.contains(&format!("/{table}\n")),
                "--warehouse {warehouse}: it already contains the table {table}, created with another data directory. \
                 Select that directory with --data-dir, use another path in the bucket, or add --no-tables"
            );
        }
    }
    // Only now, so that a mistyped warehouse does not spoil the directory.
    if is_new {
        fs::write(data.join(MADE_WITH), describe(options))?;
    }
    Ok(Pyspark { home, ..pyspark })
}

/// The setting of the task reaper that Comet needs, if this Spark has Comet. For the servers that it launches, Libra's
/// own default would override the file.
pub(crate) fn kill_timeout(pyspark: &Pyspark) -> Option<(&'static str, String)> {
    let defaults = fs::read_to_string(pyspark.home.join(DEFAULTS_FILE)).ok()?;
    let timeout = value_of(KILL_TIMEOUT_KEY, &defaults)?;
    Some((KILL_TIMEOUT_KEY, timeout.to_owned()))
}

fn value_of<'a>(key: &str, defaults: &'a str) -> Option<&'a str> {
    defaults
        .lines()
        .find_map(|it| it.strip_prefix(key))
        .map(str::trim)
}

/// Appends the class in `defaults` to the user's list. Otherwise the user's setting would replace it.
fn add_class(conf: &mut [(String, String)], key: &str, defaults: &str) {
    if let Some(needed) = value_of(key, defaults)
        && let Some((_, list)) = conf.iter_mut().find(|it| it.0 == key)
        && !list.split(',').any(|it| it.trim() == needed)
    {
        if !list.is_empty() {
            list.push(',');
        }
        list.push_str(needed);
    }
}

/// Appends the user's `spark.hadoop.fs.*` to Hadoop's file, because the metastore does not read Spark's settings.
fn add_file_system_settings(site: &Path, conf: &[(String, String)]) -> io::Result<()> {
    const END: &str = "</configuration>";
    let escape = |text: &str| {
        text.replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;")
    };
    let rows = conf.iter().filter_map(|(key, value)| {
        let (name, value) = (escape(key.strip_prefix("spark.hadoop.fs.")?), escape(value));
        Some(format!(
            "  <property><name>fs.{name}</name><value>{value}</value></property>\n"
        ))
    });
    let text = fs::read_to_string(site)?.replace(END, &(rows.collect::<String>() + END));
    fs::set_permissions(site, fs::Permissions::from_mode(0o600))?;
    fs::write(site, text)
}

/// Changes the environment of a coordinator, so that its drivers find the settings and the store.
pub(crate) fn environment(coordinator: &mut Command, options: &Options) {
    if options.adds_jars() {
        coordinator.env_remove("SPARK_CONF_DIR");
    }
    let prefixes = options.store().map(|it| it.variables).unwrap_or_default();
    for (name, value) in std::env::vars_os() {
        if prefixes
            .iter()
            .any(|it| name.as_encoded_bytes().starts_with(it.as_bytes()))
        {
            coordinator.env(OsString::from_iter(["HADOOP_STORE_".into(), name]), value);
        }
    }
}

/// The options that decide on the tables, as a user types them.
fn describe(options: &Options) -> String {
    let format = options.table_format.map(TableFormat::name);
    let format = format.map(|name| format!("--table-format {name}"));
    let warehouse = options.warehouse.iter();
    let warehouse = warehouse.map(|url| format!("--warehouse {url}"));
    let all: Vec<_> = format.into_iter().chain(warehouse).collect();
    all.join(" ")
}

/// Refuses a data directory that was made with other options: Spark could not read its tables, and its metastore would
/// put new ones into the old warehouse. Returns true if the directory is new.
fn check_data_directory(data: &Path, wanted: &str) -> Result<bool> {
    let made_with = match fs::read_to_string(data.join(MADE_WITH)) {
        Ok(options) => options,
        Err(_) if data.join("catalog").exists() => String::new(),
        Err(_) => return Ok(true),
    };
    let text = |options: &str| match options {
        "" => "neither --table-format nor --warehouse".to_owned(),
        options => format!("`{options}`"),
    };
    ensure!(
        made_with == wanted,
        "the data directory {} was made with {}, but this start uses {}. Use the same options, or select another directory \
         with --data-dir",
        data.display(),
        text(&made_with),
        text(wanted)
    );
    Ok(false)
}

/// Refuses to move several nodes from their own metastore to a catalog that others write too. Unlike a single node, they keep
/// `tables.writers` of their first start, and would serve stale results.
pub(crate) fn check_other_catalog(data: &Path, options: &Options) -> Result<()> {
    ensure!(
        options.nodes.get() == 1 || !data.join("catalog").exists(),
        "the data directory {} was made with its own metastore, but this start uses another catalog with --nodes. Select \
         another directory with --data-dir",
        data.display()
    );
    Ok(())
}

/// Makes `home` a Spark like `original`, but with directories `jars` and `conf` of its own.
fn link_home(original: &Path, home: &Path, defaults: &str) -> io::Result<()> {
    install::remove(home)?;
    fs::create_dir_all(home.join("jars"))?;
    for directory in ["bin", "python"] {
        symlink(original.join(directory), home.join(directory))?;
    }
    for jar in fs::read_dir(original.join("jars"))? {
        let jar = jar?;
        symlink(jar.path(), home.join("jars").join(jar.file_name()))?;
    }
    fs::create_dir(home.join("conf"))?;
    fs::write(home.join("conf/spark-env.sh"), SPARK_ENV)?;
    fs::write(home.join(DEFAULTS_FILE), defaults)
}

/// The command that runs `lake.py` for the Spark in `home`.
fn script(home: &Path, cache: &Path, options: &Options) -> Command {
    let format = match options.catalog {
        Some(_) => Some("iceberg-rest"),
        None => options.table_format.map(TableFormat::name),
    };
    let mut command = Command::new("python3");
    command
        .args(["-I", "-c", SCRIPT])
        .arg(home)
        .args(format)
        .args(options.store().map(|store| store.part))
        .args(options.comet.then_some("comet"))
        .args(io::stderr().is_terminal().then_some("--terminal"))
        .arg("--cache")
        .arg(cache.join("jars"));
    if let Some(url) = &options.jar_repository {
        command.args(["--repository", url]);
    }
    command
}

fn run_script(home: &Path, arguments: &[&str], options: &Options, stop: &Stop) -> Result<()> {
    let cache = install::cache_directory()?;
    let _lock = install::lock(&cache.join("jars"))?;
    let mut command = script(home, &cache, options);
    ensure!(
        run(command.args(arguments), &mut io::stderr(), stop)?,
        "cannot get the jars. Try again, or name another Maven repository with --jar-repository"
    );
    Ok(())
}

/// Runs a program to its end, and copies what it prints to `output`. Returns whether it has succeeded.
fn run(command: &Command, output: &mut (impl io::Write + Send), stop: &Stop) -> Result<bool> {
    std::thread::scope(|scope| {
        let mut program = watchdog::start(command, Duration::ZERO, None, None)?;
        if let Some(mut printed) = program.take_output() {
            scope.spawn(move || io::copy(&mut printed, output));
        }
        Ok(program.wait(stop, || ())?.success())
    })
}

/// Lists the warehouse with the same jars and settings as Spark. Spark itself would retry for minutes, and hide the
/// cause in a log.
fn list(home: &Path, warehouse: &str, store: &Store, stop: &Stop) -> Result<String> {
    // Spark and the metastore run in other directories.
    if let Some(file) = std::env::var_os("GOOGLE_APPLICATION_CREDENTIALS") {
        ensure!(
            store.part != "gs" || file.is_empty() || Path::new(&file).is_absolute(),
            "GOOGLE_APPLICATION_CREDENTIALS: expected the absolute path of a file"
        );
    }
    say(&format!("checking {warehouse}"));
    let ls = |url: &str| -> Result<(bool, String)> {
        let mut command = Command::new(home.join("bin/spark-class"));
        command
            .args(["-XX:TieredStopAtLevel=1", "org.apache.hadoop.fs.FsShell"])
            .args(store.few_retries.split(' '))
            .args(["-ls", "-C", url])
            .env("SPARK_HOME", home)
            .env_remove("SPARK_CONF_DIR");
        let mut output = Vec::new();
        let is_listed = run(&command, &mut output, stop)?;
        Ok((is_listed, String::from_utf8_lossy(&output).into_owned()))
    };
    let (is_listed, mut output) = ls(warehouse)?;
    if is_listed {
        return Ok(output);
    }
    if output.contains(&format!("`{warehouse}': No such file")) {
        if let Some(root) = store.root_to_check(warehouse) {
            output = ls(&root)?.1;
        }
        // The metastore creates the directory. The credentials need no access to the root.
        if !output.contains(NO_ROOT) {
            return Ok(String::new());
        }
    }
    bail!("--warehouse {warehouse}: {}", store.explain(&output))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::options::tests::parsed;

    /// Runs the script, which must fail, on an imitated Spark. `directory` is its home, the cache and the repository.
    fn script_error(directory: &Path, spark: &str, arguments: &[&str]) -> String {
        let home = directory.join(spark);
        fs::create_dir_all(home.join("jars")).unwrap();
        fs::write(home.join(format!("jars/spark-core_2.13-{spark}.jar")), "").unwrap();
        let url = format!("file://{}", directory.display());
        let options = parsed(&[arguments, &["--jar-repository", &url]].concat()).unwrap();
        let output = script(&home, directory, &options).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    }

    #[test]
    fn each_option_selects_the_newest_compatible_spark() {
        let directory = TempDir::new().unwrap();
        let versions = include_str!("../../spark-plugin/spark-versions");
        for format in [
            &[][..],
            &["--table-format=delta"],
            &["--table-format=iceberg"],
            #[cfg(target_os = "linux")]
            &["--comet"],
            #[cfg(target_os = "linux")]
            &["--comet", "--table-format=delta"],
        ] {
            let arguments = [format, &["--warehouse=s3a://b/t"]].concat();
            let rows = versions.lines().rev();
            let newest = rows.filter_map(|row| row.split(' ').nth(2)).find(|spark| {
                script_error(directory.path(), spark, &arguments).starts_with("cannot download")
            });
            assert_eq!(newest, Some(parsed(&arguments).unwrap().spark_version()));
        }
    }

    #[test]
    fn a_downloaded_or_cached_jar_with_a_wrong_checksum_is_rejected() {
        let directory = TempDir::new().unwrap();
        let error = || script_error(directory.path(), "4.1.4", &["--table-format=iceberg"]);
        let missing = error();
        let jar = missing.strip_prefix("cannot download file://").unwrap();
        let jar = Path::new(jar.split_once(": ").unwrap().0);
        fs::create_dir_all(jar.parent().unwrap()).unwrap();
        fs::write(jar, "forged").unwrap();
        assert!(error().contains("has the SHA-256"), "{}", error());
        let cache = directory.path().join("jars");
        assert_eq!(fs::read_dir(&cache).unwrap().count(), 0);
        fs::rename(jar, cache.join(jar.file_name().unwrap())).unwrap();
        assert_eq!(error(), missing);
    }

    #[test]
    fn several_nodes_cannot_move_from_their_own_metastore_to_another_catalog() {
        let directory = TempDir::new().unwrap();
        let check = |nodes| check_other_catalog(directory.path(), &parsed(&[nodes]).unwrap());
        assert!(check("--nodes=3").is_ok());
        fs::create_dir(directory.path().join("catalog")).unwrap();
        assert!(check("--nodes=1").is_ok());
        assert!(check("--nodes=3").is_err());
    }

    #[test]
    fn azure_and_google_have_a_connector_for_each_spark() {
        let directory = TempDir::new().unwrap();
        for spark in ["4.1.4", "4.2.1", "4.3.0"] {
            for (url, jar) in [
                ("abfss://c@a.net/t", "/hadoop-azure-"),
                ("gs://b/t", "-shaded.jar"),
            ] {
                let error = script_error(directory.path(), spark, &["--warehouse", url]);
                assert!(error.contains(jar), "{error}");
            }
        }
    }

    #[test]
    fn delta_is_rejected_if_spark_is_configured_for_iceberg() {
        let directory = TempDir::new().unwrap();
        let conf = directory.path().join("4.1.4/conf");
        fs::create_dir_all(&conf).unwrap();
        let line = "spark.sql.catalog.spark_catalog org.apache.iceberg.spark.SparkSessionCatalog";
        fs::write(conf.join("spark-defaults.conf"), line).unwrap();
        let error = |format: &str| script_error(directory.path(), "4.1.4", &[format]);
        assert!(error("--table-format=delta").contains("has the settings of iceberg"));
        assert!(error("--table-format=iceberg").starts_with("cannot download"));
    }

    #[test]
    fn the_table_format_extension_is_appended_once_to_user_extensions() {
        for (given, wanted) in [("a.B", "a.B,c.D"), ("", "c.D"), ("a.B, c.D", "a.B, c.D")] {
            let mut conf = [(EXTENSIONS_KEY.to_owned(), given.to_owned())];
            add_class(
                &mut conf,
                EXTENSIONS_KEY,
                "spark.a 1\n\nspark.sql.extensions c.D\n",
            );
            assert_eq!(conf[0].1, wanted);
        }
    }

    #[test]
    fn a_data_directory_rejects_a_different_format_or_warehouse() {
        let directory = TempDir::new().unwrap();
        let check = |arguments: &[&str]| {
            check_data_directory(directory.path(), &describe(&parsed(arguments).unwrap()))
        };
        let refusal = |arguments: &[&str]| check(arguments).unwrap_err().to_string();
        let delta = "--table-format=delta";
        assert!(check(&[delta]).unwrap());
        fs::create_dir(directory.path().join("catalog")).unwrap();
        assert!(!check(&[]).unwrap());
        assert!(refusal(&[delta]).contains("made with neither"));
        let made_with = "--table-format delta --warehouse s3a://b/t";
        fs::write(directory.path().join(MADE_WITH), made_with).unwrap();
        assert!(!check(&["--warehouse=s3a://b/t/", delta]).unwrap());
        for other in [&[][..], &[delta], &[delta, "--warehouse=s3a://b/u"]] {
            assert!(refusal(other).contains(made_with));
        }
    }

    #[test]
    fn added_jars_are_removed_when_spark_home_is_relinked() {
        let directory = TempDir::new().unwrap();
        let (original, home) = (
            directory.path().join("pyspark"),
            directory.path().join("home"),
        );
        for part in ["bin", "jars"] {
            fs::create_dir_all(original.join(part)).unwrap();
            fs::write(original.join(part).join("own"), "").unwrap();
        }
        link_home(&original, &home, "").unwrap();
        fs::write(home.join("jars/added"), "").unwrap();
        link_home(&original, &home, "").unwrap();
        assert!(home.join("bin/own").exists() && home.join("jars/own").exists());
        assert!(!home.join("jars/added").exists());
    }
}
