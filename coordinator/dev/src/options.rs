//! The command line.

use std::ffi::OsString;
use std::num::NonZeroU8;
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use lexopt::{Arg, Parser, ValueExt as _};

use crate::store::{Store, warehouse};

/// The text of `libra dev --help`.
pub const HELP: &str = "\
Runs real Spark and Libra on this machine. Ctrl-C ends everything.

Usage: libra dev [OPTIONS]
       cargo dev [OPTIONS]        in the source tree: builds `libra` first

Options:
      --nodes <1-9>          Number of coordinators [default: 1]
      --port <PORT>          REST port of the first coordinator; the others use the next ports [default: 8080]
      --mode <MODE>          Session mode: SHARED or ISOLATED [default: SHARED]
      --isolated             ISOLATED mode, with one Spark server per session in a small cluster
      --elastic              No fixed Spark server: Libra starts up to three as load grows, and stops idle ones
      --table-format <NAME>  Format of new tables: delta or iceberg. Selects a compatible Spark [default: Parquet files]
      --warehouse <URL>      Keeps the tables in an object store. Its credentials come from the environment:
                             s3a://bucket/path: AWS_ENDPOINT_URL, AWS_REGION, and AWS_ACCESS_KEY_ID with
                               AWS_SECRET_ACCESS_KEY, or AWS_PROFILE
                             abfss://container@account.dfs.core.windows.net/path: AZURE_STORAGE_KEY
                             gs://bucket/path: GOOGLE_APPLICATION_CREDENTIALS, or the login of gcloud
      --catalog <URL>        Uses this Iceberg REST catalog, named `lake`, instead of a metastore. The catalog vends the
                             storage keys. Selects Spark 4.1, and creates no example tables
      --catalog-credential <FILE>  File with CLIENT_ID:CLIENT_SECRET of a service account of that catalog
      --catalog-identity <WHO>     Whom that catalog sees: service, or each user [default: service]
      --comet                Runs queries in Apache DataFusion Comet, a native engine. Selects Spark 4.1; needs Linux
      --jar-repository <URL> Maven repository for the jars of the options above [default: Maven Central]
      --config <FILE>        Configuration file [default: ./application.yml, if it exists]
      --set <KEY=VALUE>      Sets one key of the configuration; can be repeated
      --data-dir <DIRECTORY>    Directory for the registry, results and Spark's files [default: ./data]
      --spark-port <PORT>    Port of Spark Connect [default: 15002]
      --spark-remote <URL>   Uses this Spark Connect server (sc://host:port) instead of starting one
      --no-tables            Does not create the example tables `mydata` and `large_table`
      --install-only         Installs pyspark and jars if necessary, prints SPARK_HOME, and exits
  -h, --help                 Prints this help
";

/// The name of the catalog of `--catalog` in SQL.
pub(crate) const CATALOG: &str = "lake";
/// Maximum number of coordinators. More would be of no use on one machine.
const MAX_NODES: u8 = 9;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) nodes: NonZeroU8,
    pub(crate) spark_port: Option<u16>,
    pub(crate) spark_remote: Option<String>,
    pub(crate) no_tables: bool,
    pub(crate) install_only: bool,
    /// Whether to start a Spark server for each session, instead of one server for all.
    pub(crate) isolated: bool,
    /// Whether the coordinators launch shared servers with the load, instead of using a fixed one.
    pub(crate) elastic: bool,
    pub(crate) table_format: Option<TableFormat>,
    /// A URL such as `s3a://bucket/path`, without a slash at its end.
    pub(crate) warehouse: Option<String>,
    /// The URL of an Iceberg REST catalog.
    pub(crate) catalog: Option<String>,
    /// An absolute path.
    pub(crate) catalog_credential: Option<PathBuf>,
    pub(crate) comet: bool,
    pub(crate) jar_repository: Option<String>,
    pub(crate) config: Option<PathBuf>,
    /// The values of `--set`, and then the settings from
    /// `--port`, `--mode`, `--data-dir` and `--isolated`.
    pub(crate) set: Vec<OsString>,
}

impl Options {
    /// Whether Spark needs more than pyspark has.
    pub(crate) fn adds_jars(&self) -> bool {
        self.table_format.is_some() || self.warehouse.is_some() || self.comet
    }

    /// The object store of the warehouse.
    pub(crate) fn store(&self) -> Option<Store> {
        Store::of(self.warehouse.as_ref()?)
    }

    /// The newest PySpark version that supports the selected table format and Comet.
    pub(crate) fn spark_version(&self) -> &'static str {
        match (self.table_format, self.comet) {
            (None, false) => "4.3.0",
            (Some(TableFormat::Delta), false) => "4.2.1",
            (Some(TableFormat::Iceberg), _) | (_, true) => "4.1.4",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableFormat {
    Delta,
    Iceberg,
}

impl TableFormat {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Delta => "delta",
            Self::Iceberg => "iceberg",
        }
    }
}

/// A valid command line.
#[derive(Debug)]
pub(crate) enum Parsed {
    Run(Box<Options>),
    Help,
}

/// Parses the command line.
pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Parsed> {
    let mut options = Options {
        nodes: NonZeroU8::MIN,
        spark_port: None,
        spark_remote: None,
        no_tables: false,
        install_only: false,
        isolated: false,
        elastic: false,
        table_format: None,
        warehouse: None,
        catalog: None,
        catalog_credential: None,
        comet: false,
        jar_repository: None,
        config: None,
        set: Vec::new(),
    };
    let (mut own_settings, mut identity) = (Vec::new(), None);
    let mut parser = Parser::from_iter(arguments);
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("nodes") => options.nodes = nodes(&parser.value()?)?,
            Arg::Long("port") => {
                let port: u16 = number("--port", &parser.value()?)?;
                own_settings.push(format!("libra.node.http=127.0.0.1:{port}").into());
            }
            Arg::Long("mode") => {
                let mode = parser.value()?.string()?.to_ascii_uppercase();
                ensure!(
                    ["SHARED", "ISOLATED"].contains(&&*mode),
                    "--mode {mode}: expected SHARED or ISOLATED"
                );
                own_settings.push(format!("libra.session.mode={mode}").into());
            }
            Arg::Long("data-dir") => {
                // The path is relative to the current directory, not to the configuration file.
                let directory = std::path::absolute(parser.value()?).context("--data-dir")?;
                let mut setting = OsString::from("libra.node.data-dir=");
                setting.push(directory);
                own_settings.push(setting);
            }
            Arg::Long("table-format") => {
                options.table_format = Some(table_format(&parser.value()?.string()?)?)
            }
            Arg::Long("warehouse") => {
                options.warehouse = Some(warehouse(&parser.value()?.string()?)?)
            }
            Arg::Long("catalog") => options.catalog = Some(parser.value()?.string()?),
            Arg::Long("catalog-credential") => {
                let file = std::path::absolute(parser.value()?).context("--catalog-credential")?;
                options.catalog_credential = Some(file);
            }
            Arg::Long("catalog-identity") => identity = Some(parser.value()?.string()?),
            Arg::Long("jar-repository") => {
                options.jar_repository = Some(repository(parser.value()?.string()?)?)
            }
            Arg::Long("config") => options.config = Some(parser.value()?.into()),
            Arg::Long("set") => options.set.push(parser.value()?),
            Arg::Long("spark-port") => {
                options.spark_port = Some(number("--spark-port", &parser.value()?)?)
            }
            Arg::Long("spark-remote") => options.spark_remote = Some(parser.value()?.string()?),
            Arg::Long("comet") => options.comet = true,
            Arg::Long("no-tables") => options.no_tables = true,
            Arg::Long("install-only") => options.install_only = true,
            Arg::Long("elastic") => options.elastic = true,
            Arg::Long("isolated") => {
                options.isolated = true;
                own_settings.push("libra.session.mode=ISOLATED".into());
            }
            Arg::Long("help") | Arg::Short('h') => return Ok(Parsed::Help),
            other => return Err(other.unexpected().into()),
        }
    }
    use_catalog(&mut options, identity.as_deref())?;
    ensure!(
        !options.isolated || options.spark_remote.is_none(),
        "--isolated starts a Spark server for each session: leave out --spark-remote"
    );
    ensure!(
        !options.comet || options.spark_remote.is_none(),
        "--comet cannot configure a remote Spark server: leave out --spark-remote"
    );
    ensure!(
        !options.adds_jars() || options.spark_remote.is_none(),
        "--table-format and --warehouse cannot be used with --spark-remote: they cannot configure a remote Spark server"
    );
    options.set.append(&mut own_settings);
    if options.elastic {
        check_elastic(&options)?;
    }
    Ok(Parsed::Run(Box::new(options)))
}

/// Checks the options of `--catalog`, and sets those that it implies.
fn use_catalog(options: &mut Options, identity: Option<&str>) -> Result<()> {
    let has_credential = options.catalog_credential.is_some();
    let Some(url) = &options.catalog else {
        ensure!(
            identity.is_none() && !has_credential,
            "--catalog-credential and --catalog-identity need --catalog"
        );
        return Ok(());
    };
    ensure!(
        !url.contains('@'),
        "--catalog: the URL must not contain credentials; use --catalog-credential"
    );
    ensure!(
        matches!(url.split_once("://"), Some(("https" | "http", rest)) if !rest.is_empty()),
        "--catalog {url}: expected the https:// or http:// URL of an Iceberg REST catalog"
    );
    ensure!(
        options.warehouse.is_none(),
        "--catalog decides where tables are: leave out --warehouse. To select one of its warehouses, \
         use --set spark.config.spark.sql.catalog.{CATALOG}.warehouse=NAME"
    );
    ensure!(
        options.table_format != Some(TableFormat::Delta),
        "--catalog has only Iceberg tables: leave out --table-format"
    );
    ensure!(
        options.spark_remote.is_none(),
        "--catalog cannot configure a remote Spark server: leave out --spark-remote"
    );
    if let Some(identity) = identity {
        ensure!(
            ["service", "user"].contains(&identity),
            "--catalog-identity {identity}: expected service or user"
        );
        ensure!(
            identity == "service" || !has_credential,
            "--catalog-identity user has no service account: leave out --catalog-credential"
        );
        let setting = format!("libra.catalogs.{CATALOG}.identity={identity}");
        options.set.push(setting.into());
    }
    options.table_format = Some(TableFormat::Iceberg);
    // Other people use that catalog too.
    options.no_tables = true;
    Ok(())
}

fn check_elastic(options: &Options) -> Result<()> {
    for (other, is_given) in [
        ("--isolated", options.isolated),
        ("--spark-remote", options.spark_remote.is_some()),
        ("--spark-port", options.spark_port.is_some()),
    ] {
        ensure!(
            !is_given,
            "--elastic launches shared Spark servers: leave out {other}"
        );
    }
    Ok(())
}

fn table_format(name: &str) -> Result<TableFormat> {
    let mut all = [TableFormat::Delta, TableFormat::Iceberg].into_iter();
    all.find(|format| format.name().eq_ignore_ascii_case(name))
        .with_context(|| format!("--table-format {name}: expected delta or iceberg"))
}

fn repository(url: String) -> Result<String> {
    ensure!(
        !url.contains('@') || url.starts_with("file:"),
        "--jar-repository: the URL must not contain credentials"
    );
    ensure!(
        matches!(url.split_once("://"), Some(("https" | "http" | "file", _))),
        "--jar-repository {url}: the URL must start with https://, http:// or file://"
    );
    Ok(url)
}

fn number(option: &str, value: &std::ffi::OsStr) -> Result<u16> {
    let text = value.to_string_lossy();
    text.parse()
        .with_context(|| format!("{option} {text}: expected a port from 0 to 65535"))
}

fn nodes(value: &std::ffi::OsStr) -> Result<NonZeroU8> {
    let text = value.to_string_lossy();
    match text.parse::<NonZeroU8>() {
        Ok(nodes) if nodes.get() <= MAX_NODES => Ok(nodes),
        _ => bail!("--nodes {text}: allowed: 1 to {MAX_NODES}"),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn parsed(arguments: &[&str]) -> Result<Box<Options>> {
        let all = ["libra dev"].iter().chain(arguments).map(OsString::from);
        match parse(all)? {
            Parsed::Run(options) => Ok(options),
            Parsed::Help => bail!("it printed help"),
        }
    }

    #[test]
    fn dedicated_flags_override_the_generic_set_flag() {
        let options = parsed(&[
            "--port",
            "0",
            "--mode",
            "isolated",
            "--data-dir",
            "/x",
            "--set",
            "a=b",
        ])
        .unwrap();
        let expected = [
            "a=b",
            "libra.node.http=127.0.0.1:0",
            "libra.session.mode=ISOLATED",
            "libra.node.data-dir=/x",
        ];
        assert_eq!(options.set, expected);
        assert_eq!(options.nodes.get(), 1);
    }

    #[test]
    fn options_that_contradict_a_catalog_are_rejected() {
        for (arguments, message) in [
            ("--catalog=thrift://c", "expected the https://"),
            ("--catalog=http://a:b@c", "must not contain credentials"),
            ("--warehouse=s3a://b/t", "leave out --warehouse"),
            ("--table-format=delta", "leave out --table-format"),
            ("--spark-remote=sc://x", "leave out --spark-remote"),
            ("--catalog-identity=ann", "expected service or user"),
            ("--catalog-identity=user", "leave out --catalog-credential"),
        ] {
            let all = ["--catalog=http://c", "--catalog-credential=f", arguments];
            let error = parsed(&all).unwrap_err().to_string();
            assert!(error.contains(message), "{error}");
        }
        assert!(parsed(&["--catalog-identity=user"]).is_err());
    }

    #[test]
    fn an_invalid_option_is_rejected_with_a_specific_message() {
        for (arguments, message) in [
            (&["--nodes", "0"][..], "--nodes 0: allowed: 1 to 9"),
            (&["--nodes", "10"], "--nodes 10: allowed: 1 to 9"),
            (
                &["--port", "x"],
                "--port x: expected a port from 0 to 65535",
            ),
            (
                &["--mode", "BOTH"],
                "--mode BOTH: expected SHARED or ISOLATED",
            ),
            (
                &["--table-format", "hudi"],
                "--table-format hudi: expected delta or iceberg",
            ),
            (
                &["--warehouse", "s3a:///t"],
                "--warehouse s3a:///t: expected s3a://bucket/path",
            ),
            (
                &["--warehouse", "s3a://b/"],
                "--warehouse s3a://b/: expected s3a://bucket/path",
            ),
            (
                &["--warehouse", "s3a://b/*"],
                "--warehouse s3a://b/*: the bucket and path may contain only a-z, A-Z, 0-9 and ._-=",
            ),
            (
                &["--warehouse", "s3a://id:secret@b/t"],
                "--warehouse: the URL must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
            ),
            (
                &["--jar-repository", "/m2"],
                "--jar-repository /m2: the URL must start with https://, http:// or file://",
            ),
            (
                &["--table-format", "delta", "--spark-remote", "sc://x"],
                "--table-format and --warehouse cannot be used with --spark-remote: they cannot configure a remote \
                 Spark server",
            ),
            (
                &["--elastic", "--isolated"],
                "--elastic launches shared Spark servers: leave out --isolated",
            ),
            (
                &["--spark-remote", "sc://x", "--elastic"],
                "--elastic launches shared Spark servers: leave out --spark-remote",
            ),
            (
                &["--comet", "--spark-remote", "sc://x"],
                "--comet cannot configure a remote Spark server: leave out --spark-remote",
            ),
            (&["--colour"], "invalid option '--colour'"),
            (
                &["--isolated", "--spark-remote", "sc://x"],
                "--isolated starts a Spark server for each session: leave out --spark-remote",
            ),
        ] {
            let error = parsed(arguments).unwrap_err().to_string();
            assert_eq!(error, message);
        }
    }
}
