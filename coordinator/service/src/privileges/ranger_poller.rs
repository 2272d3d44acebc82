//! Downloads the policies, roles and tags of a service in Apache Ranger, with the calls of Ranger's own plug-ins.
//!
//! The leader polls. If it has another `libra.ranger` or none, as in a rolling restart, the nodes with the right one do.
//!
//! **Invariant:** a poll replaces the whole copy, or nothing of it.

use std::error::Error;
use std::time::Duration;

use libra_actors::ports::RegistryPort as _;
use libra_config::Ranger;
use libra_proto::registry::{NoteRangerPoll, RangerCopy, RangerDocument, RangerSource, command};
use reqwest::{StatusCode, Url, header, redirect};
use tokio::time::Instant;

use crate::privileges::rules::ranger::{self, Checked, MAX_JSON_BYTES, NO_VERSION, Part};
use crate::{BackgroundService, RaftRegistry};

/// Time between two checks whether a poll is due. So a new leader polls at once.
const INTERVAL: Duration = Duration::from_millis(250);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
const DOWNLOAD_LIMIT: Duration = Duration::from_secs(60);
/// Without a copy nothing is allowed, so the next poll comes sooner.
const FIRST_COPY_PAUSE: Duration = Duration::from_secs(2);
/// Polls without news are recorded this often, in milliseconds. So all nodes and later leaders know the copy's age.
const RECORD_EVERY_MS: u64 = 60_000;

/// Polls Ranger again and again. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService) {
    let config = &service.options().config;
    let Some(source) = config.ranger.source() else {
        return std::future::pending().await;
    };
    let mut clock = libra_actors::every(INTERVAL);
    let mut due_at = Instant::now();
    loop {
        let now = clock.tick().await;
        if !is_poller(&service, &source) {
            due_at = now;
            continue;
        }
        if now < due_at {
            continue;
        }
        let known = service.view(|it| it.ranger_copy().cloned());
        let interval = config.ranger.poll_interval;
        due_at = now
            + known
                .as_ref()
                .map_or(interval.min(FIRST_COPY_PAUSE), |_| interval);
        let known = known.unwrap_or_default();
        let poll = Poll {
            settings: &config.ranger,
            source: &source,
            cluster: &config.cluster.name,
            known: &known,
        };
        let (copy, error) = match poll.run().await {
            Ok(copy) => (Some(copy).filter(|it| *it != known), String::new()),
            Err(error) => (None, error),
        };
        let polls = service.view(|it| it.ranger_polls().clone());
        let is_old = service.now_ms().saturating_sub(polls.succeeded_at_ms) >= RECORD_EVERY_MS;
        if copy.is_none() && error == polls.error && !(error.is_empty() && is_old) {
            continue;
        }
        if !error.is_empty() {
            tracing::warn!(
                error,
                url = source.url,
                "cannot poll Ranger; using the last copy, if there is one"
            );
        }
        let proposal = NoteRangerPoll {
            source: Some(source.clone()),
            known_at_ms: known.stored_at_ms,
            copy: copy.map(Box::new),
            error,
        };
        // After a failure, the next poll finds the same difference.
        let proposed = registry
            .propose(command::Kind::NoteRangerPoll(proposal))
            .await;
        tracing::debug!(?proposed, "Ranger was polled");
    }
}

fn is_poller(service: &BackgroundService, source: &RangerSource) -> bool {
    let Some(leader) = service.leader() else {
        return false;
    };
    service.view(|registry| {
        let mut able = registry
            .nodes()
            .filter(|it| it.ranger.as_ref() == Some(source));
        registry.ranger() == Some(source)
            && (leader == service.options().node_id || !able.any(|it| it.node_id == leader.0))
    })
}

struct Poll<'a> {
    settings: &'a Ranger,
    source: &'a RangerSource,
    cluster: &'a str,
    /// Empty if Libra has no copy.
    known: &'a RangerCopy,
}

impl Poll<'_> {
    /// Returns the known copy with the parts that have changed, or why that is not possible.
    async fn run(&self) -> Result<RangerCopy, String> {
        // A redirect leads to Ranger's login page, or would take the password elsewhere.
        let client = libra_api::http_client(&self.source.url)
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_LIMIT)
            .timeout(DOWNLOAD_LIMIT);
        let client = client.build().map_err(describe)?;
        let mut copy = self.known.clone();
        let policies = self
            .update(&client, Part::Policies, &mut copy.policies)
            .await?;
        self.update(&client, Part::Roles, &mut copy.roles).await?;
        if policies.unwrap_or(copy.tags.is_some()) {
            self.update(&client, Part::Tags, &mut copy.tags).await?;
        } else {
            copy.tags = None;
        }
        ranger::check_size(&copy)?;
        Ok(copy)
    }

    /// Replaces the document if Ranger has another version. Then returns whether it has tag policies.
    async fn update(
        &self,
        client: &reqwest::Client,
        part: Part,
        document: &mut Option<RangerDocument>,
    ) -> Result<Option<bool>, String> {
        let service = self.source.service.clone();
        let failed = |error: String| format!("{}: {error}", part.label());
        let version = document.as_ref().map_or(NO_VERSION, |it| it.version);
        let text = match self.download(client, part, version).await.map_err(failed)? {
            Some(text) => text,
            None if document.is_some() => return Ok(None),
            None => part.empty(&service).map_err(failed)?,
        };
        let checked =
            tokio::task::spawn_blocking(move || ranger::check(part, &service, &text)).await;
        let Checked {
            document: new,
            has_tag_policies,
        } = checked.map_err(|it| it.to_string())?.map_err(failed)?;
        *document = Some(new);
        Ok(Some(has_tag_policies))
    }

    /// `None` if Ranger says that it still has this version.
    async fn download(
        &self,
        client: &reqwest::Client,
        part: Part,
        version: i64,
    ) -> Result<Option<String>, String> {
        let (RangerSource { url, service }, password) = (self.source, &self.settings.password);
        let url = format!("{url}/{}", part.path(password.is_some()));
        let mut url = Url::parse(&url).map_err(|it| it.to_string())?;
        url.path_segments_mut()
            .map_err(|()| "the URL has no path")?
            .push(service);
        url.query_pairs_mut()
            .append_pair(part.version_parameter(), &version.to_string())
            .append_pair("lastActivationTime", &self.known.stored_at_ms.to_string())
            .append_pair("pluginId", &format!("libra@{}-{service}", self.cluster))
            .append_pair("clusterName", self.cluster)
            .append_pair("supportsPolicyDeltas", "false")
            .append_pair("supportsTagDeltas", "false");
        let mut request = client.get(url).header(header::ACCEPT, "application/json");
        if let Some(password) = password {
            request = request.basic_auth(&self.settings.user, Some(password.reveal()));
        }
        let mut response = request.send().await.map_err(describe)?;
        let advice = match response.status() {
            StatusCode::OK => None,
            StatusCode::NOT_MODIFIED | StatusCode::NO_CONTENT => return Ok(None),
            StatusCode::NOT_FOUND => Some("; check libra.ranger.url and libra.ranger.service"),
            status if status.is_server_error() => Some(""),
            _ => Some(
                "; check libra.ranger.user and its password, and the service's policy.download.auth.users",
            ),
        };
        if let Some(advice) = advice {
            return Err(format!("Ranger answers with {}{advice}", response.status()));
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(describe)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_JSON_BYTES {
                return Err(format!("the response has more than {MAX_JSON_BYTES} bytes"));
            }
        }
        let text = String::from_utf8(body).map_err(|_| "the response is not UTF-8")?;
        Ok(Some(text))
    }
}

/// The innermost cause, such as a refused connection or an unknown certificate.
fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn Error), |it| (*it).source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}
