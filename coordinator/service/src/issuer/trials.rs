//! The health component `issuer`: reads the key files again, and tries each catalog with a token of each signing key.
//!
//! Catalogs cache the public keys, and fetch them again when they see an unknown one. So a trial makes a catalog learn a
//! new key before any statement depends on it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use libra_doctor::{IssuerReport, TRIAL_USER, Trial};
use libra_identity::issuer::SigningKey;
use reqwest::header::WWW_AUTHENTICATE;
use reqwest::{Client, Url, redirect};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Issuer, UserCatalog};
use crate::clock::now_ms;
use crate::{AuthService, BackgroundService, ComponentHealth, ErrorCode};

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between trials, in reload intervals.
const TRIAL_PAUSE: u32 = 15;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Spark uses a token almost until it expires. So a trial's token has only this many seconds left.
const SHORT_VALIDITY: u64 = 10;
/// The largest difference of clocks that a trial recognizes, in seconds. It covers a wrong time zone.
const LONG_VALIDITY: u64 = 86_400;

/// The outcomes of the last checks.
#[derive(Clone, Default)]
pub(super) struct LastChecks {
    file_problem: Option<String>,
    url_problem: Option<String>,
    /// The ids of the signing keys that `trials` is about.
    tried_keys: Vec<String>,
    trials: BTreeMap<String, Trial>,
}

impl BackgroundService {
    /// Keeps the issuer's keys and health up to date. Never returns.
    pub async fn watch_issuer(self) {
        let Some(issuer) = &self.auth.issuer else {
            return std::future::pending().await;
        };
        let trials = async {
            loop {
                let tried = issuer.keys.signing_key_ids();
                self.try_catalogs().await;
                for _ in 0..TRIAL_PAUSE {
                    if issuer.keys.signing_key_ids() == tried {
                        sleep(RELOAD_INTERVAL).await;
                    }
                }
            }
        };
        tokio::join!(reload_keys(issuer), trials);
    }

    /// Tries the issuer's URL and all catalogs once.
    pub async fn try_catalogs(&self) {
        let Some(issuer) = &self.auth.issuer else {
            return;
        };
        let keys = &issuer.keys.signing_keys();
        let published = &published_keys(&issuer.url).await;
        let trials = issuer.catalogs.iter().map(|(name, catalog)| async move {
            let trial = match Target::new(&self.auth, name, catalog) {
                Some(target) => target.try_keys(keys, published.as_deref().ok()).await,
                None => Trial::UnknownAddress,
            };
            (name.clone(), trial)
        });
        let trials = join_all(trials).await;
        let mut checks = issuer.checks.lock();
        checks.trials = trials.into_iter().collect();
        checks.tried_keys = keys.iter().map(|it| it.id.clone()).collect();
        checks.url_problem = match published {
            Ok(text) if text.contains(&keys[0].id) => None,
            Ok(_) => Some("the answer lacks this key".to_owned()),
            Err(error) => Some(
                error
                    .status()
                    .map_or("no answer".to_owned(), |it| it.to_string()),
            ),
        };
    }
}

impl AuthService {
    /// `None` if this node is no issuer.
    pub(crate) fn issuer_health(&self, has_authorization: bool) -> Option<ComponentHealth> {
        let issuer = self.issuer.as_ref()?;
        let (mut checks, signing_keys) =
            (issuer.checks.lock().clone(), issuer.keys.signing_key_ids());
        if checks.tried_keys != signing_keys {
            checks.trials.clear();
        }
        let report = IssuerReport {
            url: issuer.url.clone(),
            signing_keys,
            ticket_keys: issuer.keys.ticket_key_ids(),
            file_problem: checks.file_problem,
            url_problem: checks.url_problem,
            were_keys_fetched: issuer.were_keys_fetched.load(Ordering::Relaxed),
            lacks_authorization: self.requires_authentication()
                && !has_authorization
                && !issuer.catalogs.is_empty(),
            audiences: issuer
                .catalogs
                .iter()
                .map(|(name, it)| (name.clone(), it.audience.clone()))
                .collect(),
            trials: checks.trials,
        };
        Some(ComponentHealth {
            up: report.file_problem.is_none()
                && !report.lacks_authorization
                && !report.trials.values().any(Trial::is_failure),
            details: report.details(),
        })
    }
}

async fn reload_keys(issuer: &Issuer) {
    let mut logged = None;
    loop {
        let keys = issuer.keys.clone();
        let problem = spawn_blocking(move || keys.reload().err())
            .await
            .unwrap_or_default();
        issuer.checks.lock().file_problem.clone_from(&problem);
        let state = (
            problem,
            issuer.keys.signing_key_ids(),
            issuer.keys.ticket_key_ids(),
        );
        match &state {
            _ if logged.as_ref() == Some(&state) => {}
            (Some(problem), ..) => tracing::warn!("the issuer keeps its former keys: {problem}"),
            (None, signing_ids, ticket_ids) => {
                tracing::info!(?signing_ids, ?ticket_ids, "the issuer has read its keys")
            }
        }
        logged = Some(state);
        sleep(RELOAD_INTERVAL).await;
    }
}

/// Each trial has a new client, so that a load balancer leads it to each replica of a catalog in time.
fn client(url: &str) -> reqwest::Result<Client> {
    let client = libra_api::http_client(url)
        .timeout(REQUEST_TIMEOUT)
        .user_agent(TRIAL_USER);
    client.redirect(redirect::Policy::none()).build()
}

async fn published_keys(url: &str) -> reqwest::Result<String> {
    let response = client(url)?.get(format!("{url}/oauth/jwks")).send().await?;
    response.error_for_status()?.text().await
}

/// A catalog to try.
struct Target<'a> {
    auth: &'a AuthService,
    catalog: &'a UserCatalog,
    /// The first request of each Iceberg client. It needs a login.
    url: Url,
}

impl<'a> Target<'a> {
    fn new(auth: &'a AuthService, name: &str, catalog: &'a UserCatalog) -> Option<Self> {
        let config = &auth.core.options.config;
        let uri = config
            .catalogs
            .get(name)?
            .uri
            .as_ref()
            .or(config.catalog_option(name, "uri"))?;
        let mut url = Url::parse(&format!("{}/v1/config", uri.trim_end_matches('/'))).ok()?;
        if let Some(warehouse) = config.catalog_option(name, "warehouse") {
            url.query_pairs_mut().append_pair("warehouse", warehouse);
        }
        Some(Self { auth, catalog, url })
    }

    /// `published` is the key set at the issuer's URL, if this node could fetch it.
    async fn try_keys(&self, keys: &[SigningKey], published: Option<&str>) -> Trial {
        let first = self.try_key(&keys[0]).await;
        if !has_passed_login(&first) {
            return first;
        }
        for key in &keys[1..] {
            // An unpublished key is not tried: a catalog that fails to find a key does not fetch the keys again for
            // minutes.
            if published.is_some_and(|it| !it.contains(&key.id)) || self.try_key(key).await != first
            {
                return Trial::LacksKey(key.id.clone());
            }
        }
        first
    }

    /// Tries a token signed with `key`. Catalogs seldom say why they refuse one, so a second token with a much wider
    /// validity period tests for clock skew.
    async fn try_key(&self, key: &SigningKey) -> Trial {
        let valid = |before, after| {
            let now = now_ms() / 1_000;
            now.saturating_sub(before)..now + after
        };
        let trial = self.send(key, valid(0, SHORT_VALIDITY)).await;
        if trial != Trial::Refused
            || !has_passed_login(&self.send(key, valid(LONG_VALIDITY, LONG_VALIDITY)).await)
        {
            return trial;
        }
        // The catalog may also have fetched the key meanwhile.
        match self.send(key, valid(0, SHORT_VALIDITY)).await {
            Trial::Refused => Trial::WrongClock,
            other => other,
        }
    }

    async fn send(&self, key: &SigningKey, validity: Range<u64>) -> Trial {
        let token = match self
            .auth
            .issue_token(key, self.catalog, TRIAL_USER, &[], validity)
            .await
        {
            Ok(issued) => issued.token,
            Err(error) if error.code == ErrorCode::Forbidden => {
                return Trial::ExchangeRefused(error.message);
            }
            Err(error) => return Trial::ExchangeFailed(error.message),
        };
        let response = async {
            client(self.url.as_str())?
                .get(self.url.clone())
                .bearer_auth(token.reveal())
                .send()
                .await
        };
        let Ok(response) = response.await else {
            return Trial::Unreachable;
        };
        // Iceberg's protocol has 419 for an expired token.
        match response.status().as_u16() {
            200 | 403 => Trial::Accepted,
            401 | 419 if self.catalog.exchanger.is_some() => Trial::ExchangedTokenRefused,
            401 | 419 => {
                let challenge = response.headers().get(WWW_AUTHENTICATE).cloned();
                let body = response.text().await.unwrap_or_default();
                let reason = format!("{challenge:?} {body}").to_lowercase();
                match (reason.contains("audience"), reason.contains("issuer")) {
                    (true, false) => Trial::WrongAudience,
                    (false, true) => Trial::WrongIssuer,
                    _ => Trial::Refused,
                }
            }
            status => Trial::Status(status),
        }
    }
}

/// Whether the catalog accepted the token. 400 and 404 then only mean that a warehouse is missing or hidden from the
/// trial's user.
fn has_passed_login(trial: &Trial) -> bool {
    matches!(trial, Trial::Accepted | Trial::Status(400 | 404))
}
