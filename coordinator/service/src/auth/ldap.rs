//! Asks an LDAP directory whether a password is right, and for the groups of its user.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use ldap3::{LdapConnAsync, LdapConnSettings, LdapResult, Scope, SearchEntry, ldap_escape};
use libra_config::{Ldap, Secret};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio_util::task::AbortOnDropHandle;

/// Result codes of a bind that are about the user, not the directory. 49 is a wrong password. Some directories have the
/// others for accounts that are locked or have no password.
const REFUSALS: [u32; 5] = [19, 48, 49, 50, 53];

type Failure = Box<dyn Error + Send + Sync>;

/// Returns the user's groups, sorted. `None` if the name or the password is wrong. Has no time limit.
pub(super) async fn log_in(
    config: &Ldap,
    user: &str,
    password: &str,
) -> Result<Option<Vec<String>>, Failure> {
    let mut settings = LdapConnSettings::new();
    if let Some(file) = &config.ca {
        settings = settings.set_config(trusting(file).await?);
    }
    let (connection, mut ldap) = LdapConnAsync::with_settings(settings, &config.url).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection.drive()));
    let for_user = |filter: &str| filter.replace("{user}", &ldap_escape(user));
    let filter = for_user(&config.user_filter);
    let entries = search(&mut ldap, config, &config.user_base, &filter).await?;
    let [entry] = &entries[..] else {
        if !entries.is_empty() {
            tracing::warn!(
                user,
                "a login is refused: several entries in LDAP have this name"
            );
        }
        return Ok(None);
    };
    let bound = ldap.simple_bind(&entry.dn, password).await?;
    if REFUSALS.contains(&bound.rc) {
        return Ok(None);
    }
    bound.success()?;
    let mut groups = Vec::new();
    if !config.group_base.is_empty() {
        let filter = for_user(&config.group_filter).replace("{dn}", &ldap_escape(&entry.dn));
        for group in search(&mut ldap, config, &config.group_base, &filter).await? {
            groups.extend(group.attrs.into_values().flatten());
        }
    }
    groups.sort();
    groups.dedup();
    Ok(Some(groups))
}

/// Finds entries, with their `cn`. Uses Libra's own account, because users often may not search.
async fn search(
    ldap: &mut ldap3::Ldap,
    config: &Ldap,
    base: &str,
    filter: &str,
) -> Result<Vec<SearchEntry>, String> {
    let password = config.bind_password.as_ref().map_or("", Secret::reveal);
    let bound = ldap.simple_bind(&config.bind_dn, password).await;
    let bound = bound.and_then(LdapResult::success);
    bound.map_err(|error| format!("login as libra.security.ldap.bind-dn: {error}"))?;
    let found = ldap.search(base, Scope::Subtree, filter, ["cn"]).await;
    let (entries, _) = found
        .and_then(|found| found.success())
        .map_err(|error| format!("search for {filter} below {base}: {error}"))?;
    Ok(entries.into_iter().map(SearchEntry::construct).collect())
}

/// The file is read for each connection, so that a new CA needs no restart.
async fn trusting(file: &Path) -> Result<Arc<ClientConfig>, Failure> {
    let pem = tokio::fs::read(file).await;
    let pem = pem.map_err(|error| format!("{}: {error}", file.display()))?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        roots.add(certificate?)?;
    }
    let config = ClientConfig::builder().with_root_certificates(roots);
    Ok(Arc::new(config.with_no_client_auth()))
}
