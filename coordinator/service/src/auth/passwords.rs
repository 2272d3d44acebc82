//! Logins with a password of the LDAP directory: remembers them for a short time, and slows guessing down.
//!
//! A *client* is a user name together with an IP address. So a guess never affects the user at another address.
//!
//! **Invariant:** passwords are kept only as hashes, with a key that never leaves this process. Wrong guesses can delay
//! the password with which a client has logged in, but they do not get it refused.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use libra_config::Ldap;
use libra_proto::types::UserName;
use ring::hmac;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};

use crate::auth::jwt::Claims;
use crate::auth::ldap;
use crate::auth::tokens::{is_built_in_user, random_secret};
use crate::{ErrorCode, ServiceError};

/// After this time, the directory is asked again for a password that was right.
const MAX_LOGIN_AGE: Duration = Duration::from_secs(60);
/// For this time, a refusal or an outage is also the answer for equal logins, such as those that have waited for it.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(1);
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(5);
/// After so many wrong passwords, a client can try one in each [`GUESS_INTERVAL`].
const FREE_GUESSES: u32 = 5;
const GUESS_INTERVAL: Duration = Duration::from_secs(30);
/// The wait after a password that is not the remembered one. Otherwise the remembered one could be guessed at full speed.
const MISS_PAUSE: Duration = Duration::from_millis(100);
const MAX_CLIENTS: usize = 20_000;
/// When there is no room for more clients, only those stay that have logged in within this time.
const KEEP_LOGINS: Duration = Duration::from_secs(3_600);
/// Maximum number of connections to the directory for clients that are not logged in.
const MAX_NEW_LOGINS: usize = 32;

type Clients = HashMap<(String, Option<IpAddr>), Arc<Mutex<Client>>>;

pub(crate) struct Passwords {
    config: Ldap,
    key: hmac::Key,
    clients: parking_lot::Mutex<Clients>,
    new_logins: Semaphore,
}

#[derive(Default)]
struct Client {
    /// The last password that was right, and the last one that was wrong.
    right: Option<Checked>,
    wrong: Option<Checked>,
    groups: Vec<String>,
    /// Wrong passwords since the last right one, and the time of the last.
    guesses: (u32, Option<Instant>),
    missed_at: Option<Instant>,
    outage_at: Option<Instant>,
}

/// A password that the directory has checked.
struct Checked {
    hash: hmac::Tag,
    at: Instant,
}

impl Passwords {
    pub(crate) fn new(config: Ldap) -> Self {
        Self {
            config,
            key: hmac::Key::new(hmac::HMAC_SHA256, random_secret().as_bytes()),
            clients: parking_lot::Mutex::default(),
            new_logins: Semaphore::new(MAX_NEW_LOGINS),
        }
    }

    /// Returns the user and the groups. `None` if the name or the password is wrong.
    ///
    /// # Errors
    /// When the directory does not answer, or the client has guessed too often.
    pub(crate) async fn accept(
        &self,
        name: &str,
        password: &str,
        address: Option<IpAddr>,
    ) -> Result<Option<Claims>, ServiceError> {
        // Directories treat many spellings as one name. So they are only asked for the very name that the user gets.
        let user = name.trim().to_ascii_lowercase();
        // For a directory, a login with an empty password is an anonymous one, and may succeed.
        let is_password = !password.is_empty() && !password.contains(char::is_control);
        if !is_password || user.parse::<UserName>().is_err() || is_built_in_user(&user) {
            return Ok(None);
        }
        let mut client = self.client(&user, address)?.lock_owned().await;
        let is_right = self.check(&mut client, &user, password).await?;
        Ok(is_right.then(|| Claims {
            user,
            groups: client.groups.clone(),
            expires_at_ms: 0,
        }))
    }

    async fn check(
        &self,
        client: &mut Client,
        user: &str,
        password: &str,
    ) -> Result<bool, ServiceError> {
        if let Some(at) = client.missed_at {
            sleep_until(at + MISS_PAUSE).await;
        }
        let hash = hmac::sign(&self.key, format!("{user}:{password}").as_bytes());
        let [right_at, wrong_at] = [&client.right, &client.wrong].map(|checked| {
            let same = checked
                .as_ref()
                .filter(|it| it.hash.as_ref() == hash.as_ref());
            same.map(|it| it.at)
        });
        // A program that repeats an old password is not guessing, and must not keep the new one out.
        let is_guess = right_at.is_none() && wrong_at.is_none();
        client.missed_at = (is_guess && client.right.is_some()).then(Instant::now);
        if is_within(right_at, MAX_LOGIN_AGE) {
            return Ok(true);
        }
        if is_within(wrong_at, MAX_FAILURE_AGE) {
            return Ok(false);
        }
        if is_within(client.outage_at, MAX_FAILURE_AGE) {
            return Err(outage());
        }
        let (guesses, guessed_at) = client.guesses;
        if is_guess {
            if guesses >= FREE_GUESSES && is_within(guessed_at, GUESS_INTERVAL) {
                return Err(too_many("wrong passwords"));
            }
            // Counted before the answer, because the client can hang up.
            client.guesses = (guesses.saturating_add(1), Some(Instant::now()));
        }
        let answer = Box::pin(self.ask(user, password, right_at.is_some())).await;
        let at = Instant::now();
        match answer {
            Ok(Some(groups)) => {
                let right = Some(Checked { hash, at });
                *client = Client {
                    right,
                    groups,
                    ..Client::default()
                };
                Ok(true)
            }
            Ok(None) => {
                client.right.take_if(|_| right_at.is_some());
                client.wrong = Some(Checked { hash, at });
                Ok(false)
            }
            Err(error) => {
                tracing::warn!(error, "cannot use the LDAP directory {}", self.config.url);
                client.guesses = (guesses, guessed_at);
                client.outage_at = Some(at);
                Err(outage())
            }
        }
    }

    async fn ask(
        &self,
        user: &str,
        password: &str,
        is_logged_in: bool,
    ) -> Result<Option<Vec<String>>, String> {
        let answer = timeout(DIRECTORY_TIMEOUT, async {
            let _permit = if is_logged_in {
                None
            } else {
                self.new_logins.acquire().await.ok()
            };
            ldap::log_in(&self.config, user, password).await
        });
        let late = |_| format!("no answer within {DIRECTORY_TIMEOUT:?}");
        answer
            .await
            .map_err(late)?
            .map_err(|error| error.to_string())
    }

    fn client(
        &self,
        user: &str,
        address: Option<IpAddr>,
    ) -> Result<Arc<Mutex<Client>>, ServiceError> {
        let key = (user.to_owned(), address.map(network));
        let mut clients = self.clients.lock();
        if clients.len() >= MAX_CLIENTS && !clients.contains_key(&key) {
            let is_logged_in =
                |it: &Client| is_within(it.right.as_ref().map(|it| it.at), KEEP_LOGINS);
            clients.retain(|_, client| client.try_lock().ok().is_none_or(|it| is_logged_in(&it)));
            if clients.len() >= MAX_CLIENTS {
                return Err(too_many("logins"));
            }
        }
        Ok(Arc::clone(clients.entry(key).or_default()))
    }
}

/// With IPv6, a machine can choose the second half of its address freely.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

fn is_within(at: Option<Instant>, age: Duration) -> bool {
    at.is_some_and(|at| at.elapsed() < age)
}

fn too_many(what: &str) -> ServiceError {
    let seconds = GUESS_INTERVAL.as_secs();
    let message = format!("too many {what}: try again in {seconds} seconds");
    let mut error = ServiceError::new(ErrorCode::TooManyRequests, message);
    error.retry_after_seconds = Some(seconds);
    error
}

fn outage() -> ServiceError {
    let message =
        "the LDAP directory is not available, so the password cannot be checked: try again later";
    ServiceError::new(ErrorCode::NoIdentityProvider, message)
}
