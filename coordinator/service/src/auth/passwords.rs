//! Logins with a password of the LDAP directory: remembers them for a short time, and slows guessing down.
//!
//! A *client* is a user name together with an IP address. So a guess never affects the user at another address.
//!
//! **Invariant:** passwords are kept only as hashes, with a key that never leaves this process. Wrong guesses can delay
//! the password with which a client has logged in, but they do not get it refused. A client that repeats a refused password
//! does not make the directory lock the account.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use libra_config::Ldap;
use libra_identity::ldap::{self, Answer, MAX_ANSWER_AGE};
use libra_proto::types::{UserName, client_network};
use ring::hmac;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until};

use crate::auth::tokens::{is_built_in_user, random_secret};
use crate::{ErrorCode, ServiceError};

/// How long an outage or an unknown name is cached, so that identical logins, such as waiting ones, share the answer.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(1);
/// How long a refusal by the directory is cached: `WRONG_PAUSE` for a password that was never right, `FORMER_PAUSE` for
/// a former one. Each further refusal quadruples the time. It is finite, because the account may only have been locked.
const WRONG_PAUSE: Duration = Duration::from_secs(60);
const FORMER_PAUSE: Duration = Duration::from_mins(15);
/// The time from the check of a password to the commit of a statement that came with it, at most.
const MAX_SUBMIT_DELAY: Duration = Duration::from_secs(90);
/// The number of present and former passwords that are remembered for a client.
const MAX_PASSWORDS: usize = 3;
/// After so many wrong passwords, a client can try one in each [`GUESS_INTERVAL`].
const FREE_GUESSES: u32 = 5;
const GUESS_INTERVAL: Duration = Duration::from_secs(30);
/// The wait after a password that is not the remembered one. Otherwise the remembered one could be guessed at full speed.
const MISS_PAUSE: Duration = Duration::from_millis(100);
const MAX_CLIENTS: usize = 20_000;
/// When the table of clients is full, those that have not logged in within this time are evicted.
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

/// A user whose password is right, or was right.
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) groups: Vec<String>,
    /// Set if the directory now refuses the password: the time since a statement could last be submitted with it.
    pub(crate) ended_since: Option<Duration>,
}

#[derive(Default)]
struct Client {
    /// The passwords that the directory has accepted at some time, the most recently checked one last.
    accepted: Vec<Checked>,
    /// The last password that was never right.
    wrong: Option<Checked>,
    groups: Vec<String>,
    /// Wrong passwords since the last right one, and the time of the last.
    guesses: (u32, Option<Instant>),
    missed_at: Option<Instant>,
    failure: Option<(ServiceError, Instant)>,
}

/// A password that the directory has checked.
#[derive(Clone, Copy)]
struct Checked {
    hash: hmac::Tag,
    /// When it was right for the last time.
    accepted_at: Option<Instant>,
    /// The refusals since then, and the time of the first.
    refusals: u32,
    refused_at: Option<Instant>,
    /// When this cached answer expires, so that the directory is asked again.
    counts_until: Instant,
}

impl Checked {
    /// The state of a password after the directory's answer. `before` is its state until then.
    fn after(before: Option<Self>, hash: hmac::Tag, answer: &Answer) -> Self {
        let now = Instant::now();
        let new = |accepted_at, age| Self {
            hash,
            accepted_at,
            refusals: 0,
            refused_at: None,
            counts_until: now + age,
        };
        match answer {
            Answer::Groups(_) => new(Some(now), MAX_ANSWER_AGE),
            Answer::NoSuchUser => new(None, MAX_FAILURE_AGE),
            Answer::WrongPassword => {
                let before = before.unwrap_or_else(|| new(None, Duration::ZERO));
                let pause = before.accepted_at.map_or(WRONG_PAUSE, |_| FORMER_PAUSE);
                Self {
                    refusals: before.refusals + 1,
                    refused_at: before.refused_at.or(Some(now)),
                    counts_until: now + pause * 4_u32.pow(before.refusals.min(4)),
                    ..before
                }
            }
        }
    }
}

impl Client {
    fn find(&self, hash: hmac::Tag) -> Option<Checked> {
        let mut all = self.accepted.iter().chain(&self.wrong);
        all.find(|it| it.hash.as_ref() == hash.as_ref()).copied()
    }

    fn remember(&mut self, checked: Checked) {
        let is_same = |it: &Checked| it.hash.as_ref() == checked.hash.as_ref();
        self.accepted.retain(|it| !is_same(it));
        if checked.accepted_at.is_none() {
            self.wrong = Some(checked);
            return;
        }
        self.wrong.take_if(|it| is_same(it));
        if self.accepted.len() >= MAX_PASSWORDS {
            self.accepted.remove(0);
        }
        self.accepted.push(checked);
    }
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

    /// Checks a name and a password. Returns `None` if the login is wrong, unless this is a former password of the user.
    ///
    /// # Errors
    /// When Libra allows no such name, the directory does not answer, or the client has guessed too often.
    pub(crate) async fn accept(
        &self,
        name: &str,
        password: &str,
        address: Option<IpAddr>,
    ) -> Result<Option<Login>, ServiceError> {
        // Directories treat many spellings as one name, so the directory is asked only about the normalized name that
        // Libra uses.
        let user = name.trim().to_ascii_lowercase();
        if let Err(error) = user.parse::<UserName>() {
            // The message omits the name, which may be a password typed into the wrong field.
            let message = format!("the user name is not valid; allowed: {}", error.allowed);
            return Err(ServiceError::new(ErrorCode::Unauthenticated, message));
        }
        // For a directory, a login with an empty password is an anonymous one, and may succeed.
        let is_password = !password.is_empty() && !password.contains(char::is_control);
        if !is_password || is_built_in_user(&user) {
            return Ok(None);
        }
        let mut client = self.client(&user, address)?.lock_owned().await;
        let checked = self.check(&mut client, &user, password).await?;
        Ok(checked.accepted_at.map(|accepted_at| Login {
            user,
            groups: client.groups.clone(),
            ended_since: checked
                .refused_at
                .map(|at| at.min(accepted_at + MAX_SUBMIT_DELAY).elapsed()),
        }))
    }

    async fn check(
        &self,
        client: &mut Client,
        user: &str,
        password: &str,
    ) -> Result<Checked, ServiceError> {
        if let Some(at) = client.missed_at {
            sleep_until(at + MISS_PAUSE).await;
        }
        let hash = hmac::sign(&self.key, format!("{user}:{password}").as_bytes());
        let before = client.find(hash);
        // Repeating a known password is not a guess. Otherwise a program with an old password would block logins with
        // the new one.
        let is_guess = before.is_none();
        client.missed_at = (is_guess && !client.accepted.is_empty()).then(Instant::now);
        if let Some(checked) = before.filter(|it| Instant::now() < it.counts_until) {
            return Ok(checked);
        }
        if let Some((error, at)) = &client.failure
            && at.elapsed() < MAX_FAILURE_AGE
        {
            return Err(error.clone());
        }
        let (guesses, guessed_at) = client.guesses;
        if is_guess {
            if guesses >= FREE_GUESSES && is_within(guessed_at, GUESS_INTERVAL) {
                return Err(too_many("wrong passwords"));
            }
            // The guess is counted before the directory answers, because the client could disconnect to avoid the
            // count.
            client.guesses = (guesses.saturating_add(1), Some(Instant::now()));
        }
        let is_new = before.is_none_or(|it| it.accepted_at.is_none());
        let answer = ldap::ask(
            &self.config,
            user,
            Some(password),
            is_new.then_some(&self.new_logins),
        );
        let answer = answer
            .await
            .map_err(ServiceError::from)
            .inspect_err(|error| {
                client.guesses = (guesses, guessed_at);
                client.failure = Some((error.clone(), Instant::now()));
            })?;
        let checked = Checked::after(before, hash, &answer);
        client.remember(checked);
        if let Answer::Groups(groups) = answer {
            (client.groups, client.guesses, client.missed_at) = (groups, (0, None), None);
        }
        Ok(checked)
    }

    fn client(
        &self,
        user: &str,
        address: Option<IpAddr>,
    ) -> Result<Arc<Mutex<Client>>, ServiceError> {
        let key = (user.to_owned(), address.map(client_network));
        let mut clients = self.clients.lock();
        if clients.len() >= MAX_CLIENTS && !clients.contains_key(&key) {
            let is_logged_in = |it: &Client| {
                it.accepted
                    .iter()
                    .any(|it| is_within(it.accepted_at, KEEP_LOGINS))
            };
            clients.retain(|_, client| client.try_lock().ok().is_none_or(|it| is_logged_in(&it)));
            if clients.len() >= MAX_CLIENTS {
                return Err(too_many("logins"));
            }
        }
        Ok(Arc::clone(clients.entry(key).or_default()))
    }
}

fn is_within(at: Option<Instant>, age: Duration) -> bool {
    at.is_some_and(|at| at.elapsed() < age)
}

impl From<ldap::NoAnswer> for ServiceError {
    fn from(failure: ldap::NoAnswer) -> Self {
        let code = match failure {
            ldap::NoAnswer::TooManyGroups(_) => ErrorCode::Forbidden,
            ldap::NoAnswer::Unavailable => ErrorCode::NoIdentityProvider,
        };
        Self::new(code, failure.to_string())
    }
}

fn too_many(what: &str) -> ServiceError {
    let seconds = GUESS_INTERVAL.as_secs();
    let message = format!("too many {what}: try again in {seconds} seconds");
    let mut error = ServiceError::new(ErrorCode::TooManyRequests, message);
    error.retry_after_seconds = Some(seconds);
    error
}
