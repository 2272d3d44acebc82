//! `--catalog`: an Iceberg REST catalog in the place of the metastore, and the keys for `identity: user`.
//!
//! **Invariant:** the credential is only in the user's file and in Spark's environment, never in a setting or an argument.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::options::{CATALOG as NAME, Options};
use crate::quoted;

pub(crate) const SHARED_DIRECTORY_KEY: &str = "spark.libra.sharedDirectory";
const CREDENTIAL_VARIABLE: &str = "CATALOG_CREDENTIAL";

/// Creates the files of the signing keys and of the ticket keys, unless they exist. The program `libra` passes this
/// function in, so that `cargo dev` need not compile a library for keys before it downloads Spark.
pub type CreateKeys = fn(&Path, &Path) -> io::Result<()>;

/// The arguments of a coordinator that define the catalog. The user's configuration overrides them.
pub(crate) fn defaults(options: &Options) -> Vec<String> {
    let Some(url) = &options.catalog else {
        return Vec::new();
    };
    let mut settings = vec![
        format!("defaultCatalog={NAME}"),
        format!("catalog.{NAME}=org.apache.iceberg.spark.SparkCatalog"),
        format!("catalog.{NAME}.type=rest"),
        format!("catalog.{NAME}.uri={url}"),
        format!("catalog.{NAME}.header.X-Iceberg-Access-Delegation=vended-credentials"),
        // Clients of Hive assume that a session begins there.
        format!("catalog.{NAME}.default-namespace=default"),
    ];
    if options.catalog_credential.is_some() {
        // Iceberg would renew its token by an exchange, which most providers refuse (apache/iceberg#12363).
        settings.push(format!("catalog.{NAME}.token-exchange-enabled=false"));
        settings.push(format!(
            "catalog.{NAME}.credential=${{env:{CREDENTIAL_VARIABLE}}}"
        ));
    }
    let argument = |it| format!("--default=spark.config.spark.sql.{it}");
    settings.into_iter().map(argument).collect()
}

/// The arguments that make a coordinator the issuer of tokens at this REST port, with its keys in `data`.
pub(crate) fn issuer_defaults(data: &Path, port: u16) -> [String; 3] {
    let [signing, ticket] = key_files(data);
    [
        format!("url=http://127.0.0.1:{port}"),
        format!("signing-keys={}", signing.display()),
        format!("ticket-keys={}", ticket.display()),
    ]
    .map(|it| format!("--default=libra.issuer.{it}"))
}

/// The files of the signing keys and of the ticket keys.
pub(crate) fn key_files(data: &Path) -> [PathBuf; 2] {
    ["signing-keys", "ticket-keys"].map(|name| data.join(name))
}

/// Appends the line that reads the credential to Spark's start script.
pub(crate) fn export_credential(script: &Path, options: &Options) -> io::Result<()> {
    let Some(file) = options.catalog_credential.as_deref().map(quoted) else {
        return Ok(());
    };
    let mut script = File::options().create(true).append(true).open(script)?;
    writeln!(script, "export {CREDENTIAL_VARIABLE}=\"$(cat {file})\"")
}

/// Fails unless Spark can read one credential from the file.
pub(crate) fn check_credential(file: &Path) -> Result<()> {
    // A pipe would be empty when Spark reads it.
    ensure!(file.metadata()?.is_file(), "expected a regular file");
    let text = std::fs::read_to_string(file)?;
    let line = text.trim_end_matches('\n');
    ensure!(
        !line.is_empty() && !line.contains(['\n', '\r']),
        "expected one line with CLIENT_ID:CLIENT_SECRET"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::tests::parsed;

    #[test]
    fn the_credential_reaches_the_environment_but_no_argument() {
        let directory = tempfile::TempDir::new().unwrap();
        let file = directory.path().join("ann's file");
        let option = format!("--catalog-credential={}", file.display());
        let options = parsed(&["--catalog=http://c", &option]).unwrap();
        for (text, is_valid) in [("", false), ("a\nb", false), ("id:$3cret \"\n", true)] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(check_credential(&file).is_ok(), is_valid, "{text}");
        }
        let script = directory.path().join("spark-env.sh");
        export_credential(&script, &options).unwrap();
        let script = format!(". {}; printenv {CREDENTIAL_VARIABLE}", quoted(&script));
        let mut shell = std::process::Command::new("bash");
        let output = shell.args(["-c", &script]).output().unwrap();
        assert_eq!(output.stdout, b"id:$3cret \"\n");
        let arguments = defaults(&options).concat();
        assert!(arguments.ends_with("lake.credential=${env:CATALOG_CREDENTIAL}"));
    }
}
