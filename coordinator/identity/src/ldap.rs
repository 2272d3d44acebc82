//! Asks an LDAP directory whether a password is right, and for the groups of its user.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ldap3::adapters::{Adapter, EntriesOnly, PagedResults};
use ldap3::{
    LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry, ldap_escape,
};
use libra_config::{Ldap, Secret};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// After this time, the directory is asked again about a user.
pub const MAX_ANSWER_AGE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(5);
/// Result codes of a bind that are about the user, not the directory. 49 is a wrong password. Some directories have the
/// others for accounts that are locked or have no password.
const REFUSALS: [u32; 5] = [19, 48, 49, 50, 53];
const SIZE_LIMIT_EXCEEDED: u32 = 4;
/// The number of entries in one answer to a search.
const PAGE_SIZE: i32 = 500;

type Failure = Box<dyn Error + Send + Sync>;

/// What the directory says about a user.
pub enum Answer {
    /// The user's groups, sorted. The user exists, and the password, if given, is right.
    Groups(Vec<String>),
    NoSuchUser,
    /// Directories also say this about a locked account.
    WrongPassword,
}

/// Why the directory has given no answer. The text is for the user.
#[derive(Debug, thiserror::Error)]
pub enum NoAnswer {
    #[error(
        "`{0}` has too many groups for one LDAP search: raise the directory's size limit for the account in \
         libra.security.ldap.bind-dn, or narrow group-filter"
    )]
    TooManyGroups(String),
    #[error(
        "the LDAP directory is not available, so passwords and groups cannot be checked: try again later"
    )]
    Unavailable,
}

/// Finds a user, checks the password if there is one, and reads the groups. `connections` limits the open connections.
///
/// # Errors
/// When the directory does not answer in time, or returns only a part of the groups.
pub async fn ask(
    config: &Ldap,
    user: &str,
    password: Option<&str>,
    connections: Option<&Semaphore>,
) -> Result<Answer, NoAnswer> {
    let answer = timeout(TIMEOUT, async {
        let _permit = match connections {
            Some(connections) => connections.acquire().await.ok(),
            None => None,
        };
        Box::pin(ask_without_limits(config, user, password)).await
    });
    let error = match answer.await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(error)) => error,
        Err(_) => format!("no answer within {TIMEOUT:?}").into(),
    };
    if matches!(error.downcast_ref(), Some(LdapError::LdapResult { result }) if result.rc == SIZE_LIMIT_EXCEEDED)
    {
        return Err(NoAnswer::TooManyGroups(user.to_owned()));
    }
    tracing::warn!(%error, "cannot use the LDAP directory {}", config.url);
    Err(NoAnswer::Unavailable)
}

async fn ask_without_limits(
    config: &Ldap,
    user: &str,
    password: Option<&str>,
) -> Result<Answer, Failure> {
    let mut settings = LdapConnSettings::new();
    if let Some(file) = &config.ca {
        settings = settings.set_config(trusting(file).await?);
    }
    let (connection, mut ldap) = LdapConnAsync::with_settings(settings, &config.url).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection.drive()));
    let filter = config.user_filter.replace("{user}", &ldap_escape(user));
    let entries = search(
        &mut ldap,
        config,
        (&config.user_base, Scope::Subtree),
        &filter,
    )
    .await?;
    let [entry] = &entries[..] else {
        if !entries.is_empty() {
            tracing::warn!(
                user,
                "user rejected: several LDAP entries have this user name"
            );
        }
        return Ok(Answer::NoSuchUser);
    };
    if let Some(password) = password {
        let bound = ldap.simple_bind(&entry.dn, password).await?;
        if REFUSALS.contains(&bound.rc) {
            return Ok(Answer::WrongPassword);
        }
        bound.success()?;
    }
    if config.group_base.is_empty() {
        return Ok(Answer::Groups(Vec::new()));
    }
    // `memberUid` is case-sensitive, so also search for the name as the user's entry spells it.
    let spellings = entry.attrs.values().flatten().map(String::as_str);
    let spellings = spellings.filter(|it| *it != user && it.eq_ignore_ascii_case(user));
    let filters = spellings.chain([user]).map(|name| {
        let filter = config.group_filter.replace("{user}", &ldap_escape(name));
        filter.replace("{dn}", &ldap_escape(&entry.dn))
    });
    let filter = format!("(|{})", filters.collect::<String>());
    let scope = if config.has_group_subtree {
        Scope::Subtree
    } else {
        Scope::OneLevel
    };
    let found = search(&mut ldap, config, (&config.group_base, scope), &filter).await?;
    let mut groups: Vec<_> = found.iter().filter_map(|it| group_name(&it.dn)).collect();
    groups.sort();
    groups.dedup();
    Ok(Answer::Groups(groups))
}

/// The `cn` with which a DN begins (RFC 4514). The group's other `cn` values are ignored, because its owner can often
/// add such values. `None` if the DN begins with another attribute, or with several.
fn group_name(dn: &str) -> Option<String> {
    let (_, rest) = dn
        .split_once('=')
        .filter(|it| it.0.eq_ignore_ascii_case("cn"))?;
    let (mut rest, mut name) = (rest.bytes(), Vec::new());
    let hex = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    loop {
        match rest.next() {
            None | Some(b',') => return String::from_utf8(name).ok(),
            Some(b'+') => return None,
            Some(b'\\') => {
                let first = rest.next()?;
                name.push(match hex(first) {
                    Some(high) => high * 16 + hex(rest.next()?)?,
                    None => first,
                });
            }
            Some(byte) => name.push(byte),
        }
    }
}

/// Finds entries, with their `uid`. Uses Libra's own account, because users often may not search.
async fn search(
    ldap: &mut ldap3::Ldap,
    config: &Ldap,
    (base, scope): (&str, Scope),
    filter: &str,
) -> Result<Vec<SearchEntry>, Failure> {
    let password = config.bind_password.as_ref().map_or("", Secret::reveal);
    let bound = ldap.simple_bind(&config.bind_dn, password).await;
    let bound = bound.and_then(LdapResult::success);
    bound.map_err(|error| format!("login as libra.security.ldap.bind-dn: {error}"))?;
    let found = async {
        let adapters: Vec<Box<dyn Adapter<_, _>>> = vec![
            Box::new(EntriesOnly::new()),
            Box::new(PagedResults::new(PAGE_SIZE)),
        ];
        let mut stream = ldap
            .streaming_search_with(adapters, base, scope, filter, vec!["uid"])
            .await?;
        let mut entries = Vec::new();
        while let Some(entry) = stream.next().await? {
            entries.push(SearchEntry::construct(entry));
        }
        stream.finish().await.success().map(|_| entries)
    };
    found.await.map_err(|error| match error {
        LdapError::LdapResult { ref result } if result.rc == SIZE_LIMIT_EXCEEDED => error.into(),
        _ => format!("search for {filter} below {base}: {error}").into(),
    })
}

/// The file is read for each connection, so that a new CA needs no restart.
async fn trusting(file: &Path) -> Result<Arc<ClientConfig>, Failure> {
    let pem = tokio::fs::read(file).await;
    let pem = pem.map_err(|error| format!("{}: {error}", file.display()))?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        roots.add(certificate?)?;
    }
    #[expect(deprecated, reason = "the process has a default provider")]
    let config = ClientConfig::builder().with_root_certificates(roots);
    Ok(Arc::new(config.with_no_client_auth()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_name_is_the_unescaped_cn_of_its_dn() {
        for (dn, name) in [
            ("CN=Sales,OU=groups", Some("Sales")),
            (r"cn=a\,b\2Cc\C3\BC,ou=groups", Some("a,b,cü")),
            ("cn=a+cn=b,ou=groups", None),
            ("ou=a,ou=groups", None),
        ] {
            assert_eq!(group_name(dn).as_deref(), name, "{dn}");
        }
    }
}
