//! Creates tokens for administrators: the first token of a new cluster, and a new one if all others are lost. Whoever
//! can write to the data directory can request such a new token.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_config::Config;
use libra_proto::registry::{PutToken, TokenRecord, applied, command};
use tokio::time::sleep;

use crate::auth::tokens::{FIRST_ADMIN, bootstrap_record, new_token};
use crate::{BackgroundService, RaftRegistry, Role};

/// Name of the file with the first token, in the data directory.
const TOKEN_FILE: &str = "admin-token";
/// Name of the file with which an operator requests a new token: an empty file in the data directory. Libra writes the
/// token into it.
const REQUEST_FILE: &str = "new-admin-token";
const CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// On the leader, creates the first token: either a random token that is written to a file, or the token in
/// `libra.bootstrap-token`. Later, on every node, creates a new token if a file requests one. This task ends if the
/// cluster needs no tokens.
///
/// **Invariant:** a token is written to its file before the registry has it. After a crash between the two, the token
/// in the file is not valid, and the next leader creates another one.
pub async fn run(service: BackgroundService, registry: RaftRegistry) {
    let config = &service.options().config;
    let directory = &config.node.data_dir;
    let mut has_warned = false;
    loop {
        if service.auth.has_had_admin() {
            let file = directory.join(REQUEST_FILE);
            if let Err(error) = write_requested(&registry, &file).await {
                tracing::error!(%error, "cannot write {}", file.display());
            }
        } else if service.auth.requires_authentication() {
            if service.leader() == Some(registry.node_id()) {
                create_first(&registry, config, &directory.join(TOKEN_FILE)).await;
            }
        } else if config.listens_on_loopback() {
            return std::future::pending().await;
        } else if !has_warned {
            has_warned = true;
            tracing::warn!(
                "anyone who can reach this node has full access; to change that, set libra.security.authentication to \
                 token"
            );
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn create_first(registry: &RaftRegistry, config: &Config, file: &Path) {
    if let Some(token) = &config.security.bootstrap_token {
        commit(registry, bootstrap_record(token.reveal()), true).await;
        return;
    }
    match write_first(registry, file).await {
        Ok(true) => {
            let file = file.display();
            tracing::info!("the token of the first administrator is in {file}");
        }
        Ok(false) => {}
        Err(error) => tracing::error!(%error, "cannot write {}", file.display()),
    }
}

/// Writes a new token into the file, if the file exists and is empty.
async fn write_requested(registry: &RaftRegistry, file: &Path) -> io::Result<()> {
    let is_requested = fs::metadata(file).is_ok_and(|file| file.is_file() && file.len() == 0);
    if !is_requested {
        return Ok(());
    }
    let record = write_token(file)?;
    if commit(registry, record, false).await == Some(true) {
        tracing::warn!("wrote a new administrator token to {}", file.display());
    } else {
        // The registry has not accepted the token. The file is emptied, which requests a new token again.
        fs::write(file, "")?;
    }
    Ok(())
}

/// Creates the first token in a file. Returns false if the registry did not accept the token.
async fn write_first(registry: &RaftRegistry, file: &Path) -> io::Result<bool> {
    let record = write_token(file)?;
    let accepted = commit(registry, record, true).await;
    if accepted == Some(false) {
        fs::remove_file(file)?;
    }
    Ok(accepted == Some(true))
}

/// Adds the token to the registry. Returns whether the registry has accepted the token, or `None` if that is unknown.
/// With `is_first`, the registry accepts the token only if there has never been an administrator's token.
async fn commit(registry: &RaftRegistry, record: TokenRecord, is_first: bool) -> Option<bool> {
    let token = TokenRecord {
        role: Role::Admin.label().to_owned(),
        created_by: "libra".to_owned(),
        ..record
    };
    let put = PutToken {
        token: Some(token),
        first_admin: is_first,
    };
    match registry.propose(command::Kind::PutToken(put)).await {
        Proposed::Applied(result) => {
            Some(matches!(result.result, Some(applied::Result::Done(done)) if done.changed))
        }
        Proposed::Rejected(_) => Some(false),
        Proposed::Unknown(_) => None,
    }
}

/// Writes a new token to a new file that only the user of this process can read. Returns the token's record.
fn write_token(file: &Path) -> io::Result<TokenRecord> {
    let (token, record) = new_token(TokenRecord {
        user: FIRST_ADMIN.to_owned(),
        ..TokenRecord::default()
    });
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let mut options = OpenOptions::new();
    let options = options.write(true).create_new(true).mode(0o600);
    let mut written = options.open(file)?;
    writeln!(written, "{token}")?;
    written.sync_all()?;
    Ok(record)
}
