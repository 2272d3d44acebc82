//! Continues sessions on other Spark servers, with the same state. A session moves when its server has ended, was
//! restarted, or is drained.
//!
//! A server has ended if it refuses connections: nobody listens at its port. A server that only gives no answer may still
//! run statements, so its sessions wait until an operator drains it.
//!
//! **Invariant:** only sessions whose state is in the registry move. `apply` decides what happens to their statements.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use libra_actors::ports::{Proposed, RegistryPort, SessionView};
use libra_actors::spark::{Client, ClientOptions, SparkErrorKind, SparkSession};
use libra_proto::registry::{Incarnation, NoteSessionState, ResetSession, SessionState, command};
use libra_service::{Endpoints, RaftRegistry, losses};
use tokio::time::{MissedTickBehavior, interval};
use uuid::Uuid;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a server must refuse connections before its sessions continue elsewhere.
const MIN_REFUSAL: Duration = Duration::from_millis(1_500);
/// How long a drained server must be down before its sessions continue elsewhere without its help.
const MIN_SILENCE: Duration = Duration::from_secs(10);

/// Moves this node's sessions to other Spark servers where necessary. Never returns.
pub(crate) async fn run(registry: RaftRegistry, endpoints: Endpoints, options: ClientOptions) {
    let mut servers = Servers {
        registry,
        endpoints,
        options,
        refusing: BTreeMap::new(),
        silent: BTreeMap::new(),
        warm: BTreeSet::new(),
    };
    let mut clock = interval(CHECK_INTERVAL);
    clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        clock.tick().await;
        servers.check().await;
    }
}

struct Servers {
    registry: RaftRegistry,
    endpoints: Endpoints,
    options: ClientOptions,
    /// Endpoints that refuse connections, each with the time of the first refusal.
    refusing: BTreeMap<String, Instant>,
    /// Endpoints that give no answer or run nothing, each with the start time of its outage.
    silent: BTreeMap<String, Instant>,
    /// Endpoints that were warmed up since they last refused connections.
    warm: BTreeSet<String>,
}

impl Servers {
    async fn check(&mut self) {
        let now: BTreeSet<String> = self.endpoints.refusing().into_iter().collect();
        self.warm.retain(|name| !now.contains(name));
        let back = |name: &String| !now.contains(name) && self.endpoints.accepts_connections(name);
        let returned: Vec<String> = self
            .refusing
            .keys()
            .filter(|it| back(it))
            .cloned()
            .collect();
        self.refusing.retain(|name, _| !returned.contains(name));
        for endpoint in returned {
            self.continue_restarted(&endpoint).await;
        }
        for endpoint in now {
            let since = self
                .refusing
                .entry(endpoint.clone())
                .or_insert_with(Instant::now);
            if since.elapsed() >= MIN_REFUSAL
                && let Some(other) = self.endpoints.other_than(&endpoint)
            {
                let reason = format!("the Spark server at {endpoint} has ended");
                for view in self.sessions(&endpoint) {
                    self.continue_session(&view, &other, &reason, false).await;
                }
            }
        }
        let down: BTreeSet<String> = self.endpoints.down().collect();
        self.silent.retain(|name, _| down.contains(name));
        for endpoint in down {
            self.silent.entry(endpoint).or_insert_with(Instant::now);
        }
        self.warm_up_one().await;
        let drained = self
            .registry
            .endpoints()
            .into_iter()
            .filter(|endpoint| endpoint.draining);
        for endpoint in drained {
            self.empty(&endpoint.name).await;
        }
    }

    fn client(&self, endpoint: &str) -> Option<Client> {
        let endpoint = self.endpoints.find(endpoint).ok()?;
        Client::new(&endpoint, self.options).ok()
    }

    /// This node's sessions that are on the endpoint and whose state Libra keeps.
    fn all_sessions(&self, endpoint: &str) -> Vec<SessionView> {
        let owned = self.registry.owned_sessions();
        let views = owned.iter().filter_map(|id| self.registry.session(id));
        let is_kept = |SessionView { session, .. }: &SessionView| {
            session.endpoint == endpoint
                && session.keeps_state
                && matches!(session.state(), SessionState::Starting | SessionState::Open)
        };
        views.filter(is_kept).collect()
    }

    /// Like [`Self::all_sessions`], but without open sessions that have runners. A runner knows whether Spark has received
    /// its statement, and moves the session itself.
    fn sessions(&self, endpoint: &str) -> Vec<SessionView> {
        let mut views = self.all_sessions(endpoint);
        views.retain(|view| {
            let has_runners = view.running.iter().any(|it| it.forwarded.is_none());
            view.session.state() == SessionState::Starting || !has_runners
        });
        views
    }

    /// Continues the sessions of a server that is reachable again. Checks only one session per Spark application: if
    /// Spark has lost that session, it has lost all sessions of the application.
    async fn continue_restarted(&self, endpoint: &str) {
        let Some(client) = self.client(endpoint) else {
            return;
        };
        let mut applications = BTreeMap::new();
        for view in self.sessions(endpoint) {
            let Some(incarnation) = &view.session.incarnation else {
                continue;
            };
            let lost = match applications.get(&incarnation.app_id) {
                Some(lost) => *lost,
                None => {
                    let lost = is_lost(&client, incarnation).await;
                    applications.insert(incarnation.app_id.clone(), lost);
                    lost
                }
            };
            if lost {
                let reason = format!("the Spark server at {endpoint} was restarted");
                self.continue_session(&view, endpoint, &reason, false).await;
            }
        }
    }

    /// Moves each session away from a drained endpoint, between two statements. A session stays if it would lose state.
    /// If the server is down, all sessions move, and keep the state that Libra has recorded.
    async fn empty(&self, endpoint: &str) {
        let Some(other) = self.endpoints.other_than(endpoint) else {
            return;
        };
        if self
            .silent
            .get(endpoint)
            .is_some_and(|since| since.elapsed() >= MIN_SILENCE)
        {
            let reason = format!("{endpoint} gives no answer, and is drained");
            for view in self.all_sessions(endpoint) {
                self.continue_session(&view, &other, &reason, false).await;
            }
            return;
        }
        let Some(client) = self
            .client(endpoint)
            .filter(|_| self.endpoints.accepts_connections(endpoint))
        else {
            return;
        };
        for view in self.sessions(endpoint) {
            let Some(incarnation) = &view.session.incarnation else {
                continue;
            };
            if !losses(&view.session, view.state.as_deref()).is_empty() || !view.running.is_empty()
            {
                continue;
            }
            let spark = client.session(incarnation);
            if !self.take_last_state(&view, &spark).await {
                continue;
            }
            let reason = format!("{endpoint} is drained");
            let released = if self.continue_session(&view, &other, &reason, true).await {
                spark.release_session().await
            } else {
                // It has a new statement. Clients can go on.
                spark.state_changes(None, false).await.map(drop)
            };
            if let Err(error) = released {
                tracing::debug!(session_id = view.session.session_id, %error, "left in Spark");
            }
        }
    }

    /// Records the session's latest state changes, and tells its server to refuse further calls for the session.
    async fn take_last_state(&self, view: &SessionView, spark: &SparkSession) -> bool {
        let changes = spark.state_changes(view.state.as_deref(), true).await;
        let Ok(change) = changes else {
            return false;
        };
        let known = view.state.as_ref().map_or(0, |state| state.last);
        if change.last == known {
            return true;
        }
        let note = command::Kind::NoteSessionState(NoteSessionState {
            session_id: view.session.session_id.clone(),
            change: Some(change),
        });
        matches!(self.registry.propose(note).await, Proposed::Applied(_))
    }

    /// Returns whether the session continues on the endpoint `to`.
    async fn continue_session(
        &self,
        view: &SessionView,
        to: &str,
        reason: &str,
        only_if_idle: bool,
    ) -> bool {
        let session = &view.session;
        let reset = ResetSession {
            session_id: session.session_id.clone(),
            epoch: session.epoch,
            old_spark_session_id: session.spark_session_id.clone(),
            new_spark_session_id: Uuid::new_v4().to_string(),
            reason: reason.to_owned(),
            endpoint: to.to_owned(),
            only_if_idle,
            ..ResetSession::default()
        };
        let proposed = self
            .registry
            .propose(command::Kind::ResetSession(reset))
            .await;
        if !matches!(proposed, Proposed::Applied(_)) {
            // The next check tries again.
            tracing::debug!(
                session_id = session.session_id,
                ?proposed,
                "session not moved"
            );
        }
        matches!(proposed, Proposed::Applied(_))
    }

    /// Prepares one Spark server to take over sessions. Only the leader does this, and only if there are several servers.
    async fn warm_up_one(&mut self) {
        let leads = self.registry.leadership().borrow().is_some();
        let names = self.endpoints.names();
        let is_cold =
            |name: &&String| !self.warm.contains(*name) && self.endpoints.is_up(name) == Some(true);
        let Some(cold) = names
            .iter()
            .find(is_cold)
            .filter(|_| leads && names.len() > 1)
        else {
            return;
        };
        self.warm.insert(cold.clone());
        if let Some(client) = self.client(cold) {
            let endpoint = cold.clone();
            tokio::spawn(async move {
                let warm = client.warm_up().await;
                tracing::debug!(endpoint, ?warm, "first statements of a Spark server");
            });
        }
    }
}

/// Whether Spark no longer has the session.
async fn is_lost(client: &Client, incarnation: &Incarnation) -> bool {
    let answer = client.session(incarnation).keep_alive().await;
    answer.is_err_and(|error| {
        use SparkErrorKind::{SessionChanged, SessionClosed, SessionNotFound};
        matches!(error.kind, SessionChanged | SessionClosed | SessionNotFound)
    })
}
