//! The token that commands send, and `libra login`, which stores a token.
//!
//! **Invariant:** a token is never an argument, because every user of the machine can read arguments. Only the owner
//! can read the file with the stored token.

use std::fs;
use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use console::Term;
use libra_api::Me;
use reqwest::StatusCode;
use tempfile::NamedTempFile;
use thiserror::Error;

use super::credential::{self, Credential, TlsArguments, Unreadable};
use super::report::Failure;
use super::rest::{Reader, ShowError};
use super::ticket::TicketError;
use super::url::RestUrls;
use super::{EXIT_FAILED, EXIT_USAGE, tell, ticket};

/// Environment variable with the token.
const TOKEN_VARIABLE: &str = "LIBRA_TOKEN";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Args)]
pub(crate) struct TokenArguments {
    /// A file with the token to send [default: LIBRA_TOKEN, or the token of `libra login`].
    #[arg(long, value_name = "FILE", global = true)]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArguments,
}

#[derive(Debug, Args)]
pub struct LoginArguments {
    #[command(flatten)]
    token: TokenArguments,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    url: RestUrls,
    /// Gets the token with your Kerberos ticket, for the principal HTTP/HOST of the address.
    #[arg(long, conflicts_with = "token_file")]
    kerberos: bool,
}

/// Why no token can be used or stored.
#[derive(Debug, Error)]
pub(crate) enum TokenError {
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("other users can read {}: run chmod 600 on it", path.display())]
    ReadableByOthers { path: PathBuf },
    #[error("invalid token: a token must be one line of visible ASCII characters")]
    Malformed,
    #[error("cannot store the token in {}", path.display())]
    NotStored { path: PathBuf, source: io::Error },
    #[error("neither XDG_CONFIG_HOME nor HOME is set")]
    NoHome,
    #[error("{url} does not accept the token")]
    Refused { url: String },
}

impl From<TokenError> for Failure {
    fn from(error: TokenError) -> Self {
        let code = match error {
            TokenError::Refused { .. } | TokenError::NotStored { .. } => EXIT_FAILED,
            _ => EXIT_USAGE,
        };
        Self::new(code, &error)
    }
}

impl TokenArguments {
    /// Reads the token and the certificates that the arguments select. Returns an error if other users can read the
    /// stored token.
    pub(crate) fn credential(&self) -> Result<Credential, TokenError> {
        Ok(Credential {
            token: self.token()?,
            certificates: self.tls.read()?,
        })
    }

    fn token(&self) -> Result<Option<String>, TokenError> {
        if let Some(path) = &self.token_file {
            return read(path).map(Some);
        }
        match std::env::var(TOKEN_VARIABLE) {
            Ok(token) if !token.is_empty() => return parse_token(&token).map(Some),
            Ok(_) | Err(_) => {}
        }
        let Some(path) = stored_token_file().filter(|path| path.exists()) else {
            return Ok(None);
        };
        let mode = fs::metadata(&path).map_or(0, |it| it.permissions().mode());
        if mode & 0o077 != 0 {
            return Err(TokenError::ReadableByOthers { path });
        }
        read(&path).map(Some)
    }
}

/// Stores a token for later commands, after a coordinator has accepted it.
pub(super) async fn login(arguments: LoginArguments) -> Result<(), Failure> {
    let certificates = arguments.token.tls.read()?;
    let coordinators = arguments.url.coordinators(&certificates);
    let token = match &arguments.token.token_file {
        Some(path) => read(path)?,
        None if arguments.kerberos => {
            let ask = |url| ticket::token(url, &certificates, REQUEST_TIMEOUT);
            let is_outage = |it: &TicketError| matches!(it, TicketError::NoResponse(_));
            parse_token(&coordinators.first_answer(is_outage, ask).await?)?
        }
        None => {
            let path = "standard input".into();
            let typed = read_token();
            let typed = typed.map_err(|source| TokenError::Unreadable(Unreadable { path, source }));
            parse_token(&typed?)?
        }
    };
    let credential = Credential {
        token: Some(token.clone()),
        certificates,
    };
    let reader = Reader::new(&coordinators, &credential, REQUEST_TIMEOUT)?;
    let me: Me = match reader.get("me").await {
        Err(ShowError::NoResponse { url, source })
            if source.status() == Some(StatusCode::UNAUTHORIZED) =>
        {
            return Err(TokenError::Refused { url }.into());
        }
        answer => answer?,
    };
    let path = stored_token_file().ok_or(TokenError::NoHome)?;
    let not_stored = |source| TokenError::NotStored {
        path: path.clone(),
        source,
    };
    write(&path, &token).map_err(not_stored)?;
    let roles = me.roles.join(", ");
    tell(&format!("logged in as {} ({roles})", me.user));
    if arguments.kerberos {
        tell(&format!(
            "the token is in {}, and expires no later than your Kerberos ticket",
            path.display()
        ));
    }
    Ok(())
}

/// Reads the token from the terminal without showing it, or else from standard input.
fn read_token() -> io::Result<String> {
    if io::stdin().is_terminal() {
        let term = Term::stderr();
        term.write_str("token: ")?;
        return term.read_secure_line();
    }
    let mut text = String::new();
    io::stdin().take(64 << 10).read_to_string(&mut text)?;
    Ok(text)
}

fn read(path: &Path) -> Result<String, TokenError> {
    parse_token(&credential::read(path, fs::read_to_string)?)
}

fn parse_token(text: &str) -> Result<String, TokenError> {
    let token = text.trim();
    if !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(token.to_owned())
    } else {
        Err(TokenError::Malformed)
    }
}

/// The file in which `libra login` stores the token.
fn stored_token_file() -> Option<PathBuf> {
    let directory = |name| {
        std::env::var_os(name)
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
    };
    let config = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")));
    Some(config?.join("libra").join("token"))
}

/// Replaces the stored token atomically.
fn write(path: &Path, token: &str) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    fs::create_dir_all(directory)?;
    // Only its owner can read this file.
    let mut file = NamedTempFile::new_in(directory)?;
    writeln!(file, "{token}")?;
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_must_be_a_single_ascii_word() {
        assert_eq!(parse_token(" abc\n").unwrap(), "abc");
        for bad in ["", "\n", "a b", "a\nb", "ä"] {
            assert!(parse_token(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_token_file_is_readable_only_by_its_owner() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("libra").join("token");
        for token in ["first", "second"] {
            write(&path, token).unwrap();
            assert_eq!(read(&path).unwrap(), token);
            let mode = fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600);
        }
    }
}
