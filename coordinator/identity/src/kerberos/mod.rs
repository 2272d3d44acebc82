//! Logins with Kerberos tickets.
//!
//! - `names`: which user a principal is. `cookie`: what HTTP clients send after their ticket. `keytab`: the node's keys.
//!
//! **Invariant:** a login needs no KDC. Blocking calls of the library never run on a thread of the async runtime,
//! and only a few run at once for clients that are not logged in.

pub mod cookie;
pub mod keytab;
pub mod names;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use libra_config::{Authentication, Config, Security};
pub use libra_gssapi::{Accepted, Cause, Context, Error};
use libra_gssapi::{Credential, Service, ServiceKeys};
use libra_proto::types::UserName;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use cookie::Signer;
use keytab::Key;

/// A check of a ticket takes about a millisecond, so a few threads are enough.
const MAX_CONCURRENT_LOGINS: usize = 4;
/// Each cause of a refusal is logged at most once in this interval, because anybody can trigger refusals.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Checks tickets and cookies with the keytab of this node.
pub struct Acceptor {
    security: Security,
    cluster: String,
    keytab: PathBuf,
    data_dir: PathBuf,
    /// The keys of the last readable keytab. They keep cookies working while the file is being replaced.
    keys: Mutex<Arc<Vec<Key>>>,
    logins: Arc<Semaphore>,
    logged_at: Mutex<HashMap<Cause, Instant>>,
}

impl Acceptor {
    /// Loads the library, and reads the keytab. `None` if Kerberos is off. It blocks.
    ///
    /// # Errors
    /// If one of the two cannot be used.
    pub fn open(config: &Config) -> Result<Option<Arc<Self>>, Error> {
        let keytab = config.security.kerberos.keytab.clone();
        let Some(keytab) = keytab.filter(|_| config.security.accepts(Authentication::Kerberos))
        else {
            return Ok(None);
        };
        let acceptor = Self {
            security: config.security.clone(),
            cluster: config.cluster.name.clone(),
            keytab,
            data_dir: config.node.data_dir.clone(),
            keys: Mutex::default(),
            logins: Arc::new(Semaphore::new(MAX_CONCURRENT_LOGINS)),
            logged_at: Mutex::default(),
        };
        acceptor.reload()?;
        ServiceKeys::check(&acceptor.keytab)?;
        Ok(Some(Arc::new(acceptor)))
    }

    /// Reads the keytab again, and returns its keys. It blocks.
    ///
    /// # Errors
    /// If the file cannot be read, or is no keytab.
    pub fn reload(&self) -> Result<Arc<Vec<Key>>, Error> {
        let unreadable = |why: &dyn std::fmt::Display| {
            Error::new(
                Cause::UnreadableKeytab,
                format!("{}: {why}", self.keytab.display()),
            )
        };
        let file = std::fs::read(&self.keytab).map_err(|error| unreadable(&error))?;
        let keys = keytab::parse(&file)
            .ok_or_else(|| unreadable(&"it is not a keytab, or has no keys"))?;
        let keys = Arc::new(keys);
        *self.keys.lock() = keys.clone();
        Ok(keys)
    }

    fn service_keys(&self) -> Result<ServiceKeys, Error> {
        self.reload()?;
        ServiceKeys::open(&self.keytab, &self.data_dir)
    }

    /// Checks a client's token against the current keytab. The caller must refuse a replayed token.
    ///
    /// # Errors
    /// A cause that may be shown to the client. The log has the details.
    pub async fn accept(self: &Arc<Self>, token: Vec<u8>) -> Result<Accepted, Cause> {
        // The blocking task owns the permit, because it continues if the client disconnects.
        let (acceptor, permit) = (self.clone(), self.logins.clone().acquire_owned().await);
        let accepted = spawn_blocking(move || {
            let _permit = permit;
            acceptor.service_keys()?.accept(&token)
        });
        let accepted = accepted
            .await
            .unwrap_or_else(|error| Err(Error::new(Cause::Other, error)));
        accepted.map_err(|error| {
            let mut logged_at = self.logged_at.lock();
            if logged_at
                .get(&error.cause)
                .is_none_or(|it| it.elapsed() >= LOG_INTERVAL)
            {
                logged_at.insert(error.cause, Instant::now());
                // The detail is truncated, because the client controls a part of it.
                let detail: String = error.detail.chars().take(300).collect();
                tracing::warn!(?detail, "a Kerberos login is refused: {}", error.cause);
            }
            error.cause
        })
    }

    /// See [`names::user_of`].
    ///
    /// # Errors
    /// Why the principal is refused, and the remedy.
    pub fn user_of(&self, principal: &str) -> Result<UserName, String> {
        // The console's page does not say why a login has failed.
        let log = |why: &String| tracing::warn!(?why, "a Kerberos principal is refused");
        names::user_of(principal, &self.security).inspect_err(log)
    }

    /// Calls `work` with the cookie signer.
    pub fn with_signer<T>(&self, work: impl FnOnce(Signer<'_>) -> T) -> T {
        let keys = self.keys.lock().clone();
        work(Signer {
            cluster: &self.cluster,
            keys: &keys,
        })
    }

    /// Does what a client would do: gets a ticket for each service in the keytab, and logs in with it. So it finds an
    /// unknown principal, an old key, a wrong clock and a KDC that is down. It blocks, and can do so for minutes.
    ///
    /// # Errors
    /// The first problem.
    pub fn try_logins(&self) -> Result<(), Error> {
        let keys = self.reload()?;
        let principals: BTreeSet<_> = keys.iter().map(|it| it.principal.as_str()).collect();
        let of = |principal: &str, error: Error| {
            Error::new(error.cause, format!("{principal}: {}", error.detail))
        };
        // In Active Directory, only one name of an account can be a client.
        let mut client = Err(Error::new(Cause::UnreadableKeytab, "it has no keys"));
        for principal in &principals {
            client =
                Credential::from_keytab(&self.keytab, principal).map_err(|it| of(principal, it));
            if !client
                .as_ref()
                .is_err_and(|it| it.cause == Cause::UnknownPrincipal)
            {
                break;
            }
        }
        let client = client?;
        for principal in principals.iter().filter(|it| it.contains('/')) {
            let request = client.request(Service::Principal(principal));
            request
                .and_then(|it| self.service_keys()?.accept(&it.token))
                .map_err(|it| of(principal, it))?;
        }
        Ok(())
    }
}
