//! Lets a proxy or an administrator act for another user.
//!
//! **Invariant:** such a caller has the named user's role, groups, pools and limits. Of the credential it keeps only what
//! restricts it: the expiry, the revocation, and the role `reader`. A proxy never acts for an administrator.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use libra_config::{ProxyHost, ProxyUser};
use libra_identity::ldap::{self, Answer};
use libra_proto::registry::{BatchRecord, ExternalGroups, GroupSource, UserRecord};
use libra_proto::types::{BatchId, SessionId, UserName, sorted_names};
use tokio::net::lookup_host;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::auth::authentication::groups_except;
use crate::auth::tokens::{is_active, is_built_in_user};
use crate::caller::forbidden;
use crate::{AuthService, Caller, ErrorCode, Identity, Role, ServiceError};

/// How long a failed lookup is cached, so that identical lookups, such as waiting ones, share the error.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(1);
const DNS_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_CACHED: usize = 20_000;
/// The user name for clients that need one beside a token.
const PLACEHOLDER_NAME: &str = "token";

/// What a proxy may have created for a user.
#[derive(Debug, Clone)]
pub enum Created {
    Batch(BatchId),
    /// The UUID with which the session's id begins.
    LivySession(SessionId),
}

/// The recent answers of LDAP and DNS.
#[derive(Default)]
pub(crate) struct Lookups {
    /// The groups of a user; `None` if the directory has no such user.
    groups: Cache<Option<Vec<String>>>,
    addresses: Cache<Vec<IpAddr>>,
}

/// A cached answer and its expiry.
type Cached<T> = Option<(Result<T, ServiceError>, Instant)>;

#[derive(Default)]
struct Cache<T>(parking_lot::Mutex<HashMap<String, Arc<Mutex<Cached<T>>>>>);

impl<T: Clone> Cache<T> {
    /// Runs `look_up` unless there is a recent answer. Callers with the same key share one lookup.
    async fn get(
        &self,
        key: &str,
        look_up: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let entry = {
            let mut entries = self.0.lock();
            if entries.len() >= MAX_CACHED {
                entries.clear();
            }
            Arc::clone(entries.entry(key.to_owned()).or_default())
        };
        let mut cached = entry.lock().await;
        if let Some((answer, _)) = cached.as_ref().filter(|it| Instant::now() < it.1) {
            return answer.clone();
        }
        let answer = look_up.await;
        let age = if answer.is_ok() {
            ldap::MAX_ANSWER_AGE
        } else {
            MAX_FAILURE_AGE
        };
        *cached = Some((answer.clone(), Instant::now() + age));
        answer
    }
}

impl AuthService {
    /// Returns the caller, acting for `user`. With `None`, or with the caller's own name, nothing changes. Without
    /// authentication every name is believed.
    ///
    /// # Errors
    /// When the caller may not act for this user or already acts for another one, the user is disabled or has left the
    /// LDAP directory, or the directory does not answer while the caller would wait for a leader.
    pub async fn act_for(
        &self,
        caller: Caller,
        user: Option<UserName>,
    ) -> Result<Caller, ServiceError> {
        let (Some(sender), Some(named)) = (caller.identity(), &user) else {
            return Ok(caller.with_unchecked_name(user));
        };
        let user = self.user_named(named.as_str());
        if user == sender.user.as_str() {
            return Ok(caller);
        }
        if sender.proxy.is_some() {
            return Err(forbidden(format!(
                "the request names two users, `{}` and `{user}`",
                sender.user
            )));
        }
        let identity = Box::pin(self.identity_for(sender, &caller, &user)).await?;
        Ok(caller.with_identity(Some(identity)))
    }

    /// Lets a proxy go on with what it has created for a user: Livy's clients name their user only at the creation. All
    /// other callers stay as they are.
    ///
    /// # Errors
    /// As [`Self::act_for`], and when there is no leader.
    pub async fn act_for_owner(
        &self,
        caller: Caller,
        created: Created,
    ) -> Result<Caller, ServiceError> {
        if caller
            .identity()
            .is_none_or(|it| self.proxy_of(it).is_none())
        {
            return Ok(caller);
        }
        self.core.catch_up(&caller).await?;
        let proxy = caller.user().as_str();
        let owner = self.core.view(|registry| match &created {
            Created::Batch(id) => registry
                .batch(*id)
                .filter(|it| it.proxy == proxy)?
                .user
                .parse()
                .ok(),
            Created::LivySession(prefix) => {
                let session = registry.sessions_after(Some(prefix)).next()?;
                let creator = &session.client.as_ref()?.livy.as_ref()?.creator;
                let is_own = session.session_id.starts_with(prefix.as_str()) && creator == proxy;
                session.user.parse().ok().filter(|_| is_own)
            }
        });
        self.act_for(caller, owner).await
    }

    /// Whether the caller is a proxy or an administrator who has named no user. If Libra ignored a name in such a request,
    /// an end user could get the privileges of a gateway's account.
    pub fn is_gateway_account(&self, caller: &Caller) -> bool {
        caller.identity().is_some_and(|it| self.may_name_user(it))
    }

    fn may_name_user(&self, sender: &Identity) -> bool {
        sender.proxy.is_none() && (sender.role == Role::Admin || self.proxy_of(sender).is_some())
    }

    /// Refuses another user's name beside the token or certificate of a proxy or an administrator.
    pub(super) fn check_login_name(
        &self,
        sender: &Identity,
        name: &str,
    ) -> Result<(), ServiceError> {
        if self.may_name_user(sender) && is_other_user(sender, name) {
            // The error omits the name, which may be a secret typed into the wrong field.
            return Err(name_refusal(sender, "the user name of the login"));
        }
        Ok(())
    }

    /// Checks a field that Libra ignores, and that clients fill with their operating system account by default. Call this
    /// after [`Self::act_for`].
    ///
    /// # Errors
    /// When a proxy has named no user, and `name` is not its own. Administrators also work with such clients themselves, so
    /// they are refused only if `name` is a user whom Libra knows.
    pub fn check_client_name(
        &self,
        caller: &Caller,
        field: &str,
        name: &str,
    ) -> Result<(), ServiceError> {
        let Some(sender) = caller.identity() else {
            return Ok(());
        };
        let name = name.trim();
        let is_known = || {
            self.core.view(|it| {
                it.user(name)
                    .or_else(|| it.user(&name.to_ascii_lowercase()))
                    .is_some()
            })
        };
        if self.may_name_user(sender)
            && is_other_user(sender, name)
            && (self.proxy_of(sender).is_some() || is_known())
        {
            return Err(name_refusal(sender, &format!("`{field}`")));
        }
        Ok(())
    }

    /// The sender's entry in `security.proxy-users`, which restricts even an administrator. `None` if there is no
    /// entry, and for viewers.
    fn proxy_of(&self, sender: &Identity) -> Option<&ProxyUser> {
        let proxy = self
            .core
            .options
            .config
            .security
            .proxy_users
            .get(sender.user.as_str());
        proxy.filter(|_| sender.role != Role::Viewer && sender.proxy.is_none())
    }

    async fn identity_for(
        &self,
        sender: &Identity,
        caller: &Caller,
        user: &str,
    ) -> Result<Identity, ServiceError> {
        let refusal =
            |why: &str| forbidden(format!("`{}` cannot act as `{user}`: {why}", sender.user));
        let (proxy, client) = (self.proxy_of(sender), &caller.client);
        match proxy {
            None if sender.role != Role::Admin => {
                return Err(refusal(
                    "only an admin or an account in libra.security.proxy-users can act as another user",
                ));
            }
            Some(proxy) if !self.is_host_of(proxy, client).await => {
                return Err(refusal(&format!(
                    "the proxy's `hosts` in libra.security.proxy-users do not include {client}"
                )));
            }
            _ => {}
        }
        let in_directory = self
            .groups_in_directory(user, caller.leader_deadline())
            .await?;
        let record = self
            .core
            .view(|registry| registry.user(user).cloned())
            .unwrap_or_default();
        // Libra cannot query an identity provider or a certificate, so it uses the groups that it last saw from them.
        let was_in_directory = record
            .external
            .as_ref()
            .is_some_and(|it| it.source() == GroupSource::Ldap);
        let last_seen = if was_in_directory {
            &[]
        } else {
            record.external_groups()
        };
        let external = in_directory.iter().flatten().chain(last_seen);
        let groups = sorted_names(external.chain(&record.own_groups));
        let role = if record.is_admin {
            Role::Admin
        } else {
            self.role("", user, &groups)
        };
        if let Some(proxy) = proxy {
            if !proxy.includes(user, &groups) {
                return Err(refusal(
                    "the proxy's `users` and `groups` in libra.security.proxy-users do not include this user",
                ));
            }
            if role == Role::Admin
                || self.is_admin_with_other_login(&record)
                || is_built_in_user(user)
            {
                return Err(refusal(
                    "a proxy never acts for an administrator, or for a built-in user of Libra",
                ));
            }
        }
        if record.is_disabled() {
            return Err(ServiceError::new(
                ErrorCode::UserDisabled,
                format!("the user `{user}` is disabled"),
            ));
        }
        if self.has_directory()
            && was_in_directory
            && in_directory.is_none()
            && !self.has_live_token(user)
        {
            return Err(refusal("this user is no longer in the LDAP directory"));
        }
        let identity = Identity {
            user: user.parse().map_err(ServiceError::internal)?,
            own_groups: groups_except(
                &groups,
                &[in_directory.as_deref().unwrap_or_default(), last_seen].concat(),
            ),
            groups,
            // The directory's groups must not replace those of an identity provider.
            external: in_directory
                .filter(|_| last_seen.is_empty())
                .map(|it| ExternalGroups::new(GroupSource::Ldap, &it)),
            role,
            token_id: String::new(),
            proxy: Some(Arc::new(sender.clone())),
            ..sender.clone()
        };
        if identity.external.is_some() {
            self.recent_uses.record(&identity);
        }
        Ok(identity)
    }

    /// The user of a batch with their present role and groups; `None` if authentication is off. The expiry of the
    /// credential that submitted the batch is ignored, as it is for a running program.
    pub(crate) async fn identity_for_restart(
        &self,
        batch: &BatchRecord,
    ) -> Result<Option<Identity>, ServiceError> {
        if !self.requires_authentication() {
            return Ok(None);
        }
        let (user, proxy) = (batch.user.as_str(), batch.proxy.as_str());
        let record_of = |name| {
            self.core
                .view(|it| it.user(name).cloned())
                .unwrap_or_default()
        };
        let (record, policy) = (
            record_of(user),
            batch.restart_policy.clone().unwrap_or_default(),
        );
        let external = match policy.external {
            Some(then) if then.source() == GroupSource::Ldap => {
                let groups = self.groups_in_directory(user, Instant::now()).await?;
                groups.ok_or_else(|| {
                    forbidden(format!("`{user}` is no longer in the LDAP directory"))
                })?
            }
            // Libra cannot query an identity provider or a certificate, so it uses the groups that it last saw from
            // them.
            Some(then) => {
                let mut seen = record.external.iter().chain(&record.other_external);
                let seen = seen.find(|it| {
                    it.source == then.source && record.external_seen_at_ms > batch.submitted_at_ms
                });
                seen.map_or(then.names, |it| it.names.clone())
            }
            None if proxy.is_empty() => Vec::new(),
            None => record.external_groups().to_vec(),
        };
        let groups = sorted_names(external.iter().chain(&record.own_groups));
        let role = if policy.was_admin && record.is_admin {
            Role::Admin
        } else {
            self.role("", user, &groups)
        };
        let security = &self.core.options.config.security;
        let may_act = match security.proxy_users.get(proxy) {
            Some(lists) => lists.includes(user, &groups) && role != Role::Admin,
            None => proxy.is_empty() || record_of(proxy).access(&security.admins).is_admin,
        };
        if !may_act {
            return Err(forbidden(format!(
                "`{proxy}` can no longer act as `{user}`"
            )));
        }
        let user = user.parse().map_err(ServiceError::internal)?;
        Ok(Some(Identity {
            own_groups: groups_except(&groups, &external),
            credential: batch.credential,
            ..Identity::of_absent_user(user, role, groups)
        }))
    }

    /// Whether the groups from an earlier login by another method make the user an administrator. LDAP groups are
    /// skipped, because Libra looks up the current ones.
    fn is_admin_with_other_login(&self, user: &UserRecord) -> bool {
        user.other_external
            .iter()
            .filter(|it| it.source() != GroupSource::Ldap && self.is_in_use(it.source()))
            .any(|it| self.role("", &user.user, &it.names) == Role::Admin)
    }

    /// Whether the user has a valid token that an administrator has created.
    fn has_live_token(&self, user: &str) -> bool {
        let now_ms = self.core.now_ms();
        self.core.view(|registry| {
            let mut tokens = registry
                .tokens()
                .filter(|it| it.user == user && !it.is_login);
            tokens.any(|it| is_active(registry, it) && !it.has_ended(now_ms))
        })
    }

    /// The user's groups in LDAP. `None` if there is no directory, or it has no such user.
    ///
    /// During an outage this tries again until `deadline`, because clients take a failed poll for a failed statement.
    pub(super) async fn groups_in_directory(
        &self,
        user: &str,
        deadline: Instant,
    ) -> Result<Option<Vec<String>>, ServiceError> {
        // LDAP users have lower-case names in Libra, so a name with capitals is not an LDAP user.
        if !self.has_directory() || is_built_in_user(user) || user.contains(char::is_uppercase) {
            return Ok(None);
        }
        let look_up = || async {
            let config = &self.core.options.config.security.ldap;
            Ok(match ldap::ask(config, user, None, None).await? {
                Answer::Groups(groups) => Some(groups),
                Answer::NoSuchUser | Answer::WrongPassword => None,
            })
        };
        loop {
            let groups = self.proxy_lookups.groups.get(user, look_up()).await;
            let is_outage = groups
                .as_ref()
                .is_err_and(|it| it.code == ErrorCode::NoIdentityProvider);
            if !is_outage || Instant::now() + MAX_FAILURE_AGE >= deadline {
                return groups;
            }
            sleep(MAX_FAILURE_AGE).await;
        }
    }

    /// Whether the proxy may connect from the address `client`.
    async fn is_host_of(&self, proxy: &ProxyUser, client: &str) -> bool {
        let Some(hosts) = &proxy.hosts else {
            return true;
        };
        let Ok(address) = client
            .parse::<SocketAddr>()
            .map(|it| it.ip().to_canonical())
        else {
            return false;
        };
        for host in hosts {
            let has_address = match host {
                ProxyHost::Network(network) => network.contains(&address),
                ProxyHost::Name(name) => {
                    let found = self.proxy_lookups.addresses.get(name, addresses_of(name));
                    found.await.is_ok_and(|it| it.contains(&address))
                }
            };
            if has_address {
                return true;
            }
        }
        false
    }
}

/// Whether `name` can mean an end user who is not the sender.
fn is_other_user(sender: &Identity, name: &str) -> bool {
    let name = name.trim();
    let own_names = ["", PLACEHOLDER_NAME, sender.user.as_str()];
    !is_built_in_user(name) && !own_names.iter().any(|it| it.eq_ignore_ascii_case(name))
}

fn name_refusal(sender: &Identity, field: &str) -> ServiceError {
    let account = &sender.user;
    forbidden(format!(
        "{field} names another user, but the request would run as `{account}`; \
         allowed: `{account}` or `{PLACEHOLDER_NAME}`. To act \
         for a user, use doAs, X-Libra-User, hive.server2.proxy.user or Livy's proxyUser"
    ))
}

async fn addresses_of(name: &str) -> Result<Vec<IpAddr>, ServiceError> {
    let found = timeout(DNS_TIMEOUT, lookup_host((name, 0))).await;
    match found.unwrap_or_else(|late| Err(late.into())) {
        Ok(addresses) => Ok(addresses.map(|it| it.ip().to_canonical()).collect()),
        Err(error) => {
            tracing::warn!(%error, "cannot resolve `{name}`, a host in libra.security.proxy-users");
            Err(ServiceError::internal(error))
        }
    }
}
