//! The token and the certificates that commands use.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use thiserror::Error;

use super::EXIT_USAGE;
use super::report::Failure;

#[derive(Debug, Clone, Default, Args)]
pub(crate) struct TlsArguments {
    /// The CA of the coordinators (PEM file) [default: the CAs of this machine].
    #[arg(long, value_name = "FILE", env = "LIBRA_CA", global = true)]
    ca: Option<PathBuf>,
    /// A client certificate to authenticate with instead of a token (PEM file).
    #[arg(
        long,
        value_name = "FILE",
        env = "LIBRA_CERTIFICATE",
        global = true,
        requires = "key"
    )]
    certificate: Option<PathBuf>,
    /// The private key of the certificate (PEM file).
    #[arg(
        long,
        value_name = "FILE",
        env = "LIBRA_KEY",
        global = true,
        requires = "certificate"
    )]
    key: Option<PathBuf>,
}

/// A file that cannot be read.
#[derive(Debug, Error)]
#[error("cannot read {}", path.display())]
pub(crate) struct Unreadable {
    pub(crate) path: PathBuf,
    pub(crate) source: io::Error,
}

impl From<Unreadable> for Failure {
    fn from(error: Unreadable) -> Self {
        Self::new(EXIT_USAGE, &error)
    }
}

/// How a command authenticates, and which coordinators it trusts.
#[derive(Clone, Default)]
pub(crate) struct Credential {
    pub(crate) token: Option<String>,
    pub(crate) certificates: Certificates,
}

/// Certificates and keys in PEM form.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    pub(crate) ca: Option<Vec<u8>>,
    /// Client certificate and its key.
    pub(crate) own: Option<(Vec<u8>, Vec<u8>)>,
}

impl TlsArguments {
    /// Reads the certificate and key files that the arguments name.
    pub(crate) fn read(&self) -> Result<Certificates, Unreadable> {
        let read = |path: &PathBuf| read(path, std::fs::read);
        let own = self.certificate.as_ref().zip(self.key.as_ref());
        let own = own.map(|(certificate, key)| Ok((read(certificate)?, read(key)?)));
        Ok(Certificates {
            ca: self.ca.as_ref().map(read).transpose()?,
            own: own.transpose()?,
        })
    }
}

/// Reads a file with `how`, a function of [`std::fs`]. An error contains the path.
pub(crate) fn read<T>(
    path: &Path,
    how: impl FnOnce(PathBuf) -> io::Result<T>,
) -> Result<T, Unreadable> {
    how(path.to_owned()).map_err(|source| Unreadable {
        path: path.to_owned(),
        source,
    })
}
