//! The Spark Connect endpoints: their names, their health, and the choice of an endpoint for a new session.
//!
//! The registry stores the names. A new cluster takes them from the configuration file of its first node. Secrets,
//! such as tokens, are never in the registry: each node reads them from its own configuration file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use libra_actors::spark::{CallObserver, Endpoint, EndpointError, StateSource, Unusable};
use libra_config::{Config, shorten};
use libra_proto::admin::{self, Reachable};
use libra_proto::registry::{
    ApplicationRecord, ApplicationState, CreateSession, EndpointField, EndpointRecord, PutEndpoint,
    RemoveEndpoint, SeedEndpoints, applied, command,
};
use libra_raft::Handle;
use libra_raft::registry::Registry;
use parking_lot::Mutex;

use crate::spark::applications::{driver_of, endpoint_of_driver, session_of_endpoint};
use crate::spark::plugin_state::PluginState;
use crate::{Caller, ErrorCode, Service, ServiceError};

/// Maximum length of an endpoint's connection string.
const MAX_CONNECTION_BYTES: usize = 4 << 10;
/// Parameters of a connection string that contain no secrets. All other parameters are HTTP headers, which may contain
/// secrets.
const PUBLIC_PARAMETERS: [&str; 4] = ["use_ssl", "user_id", "user_agent", "grpc_max_message_size"];

/// All Spark Connect endpoints of the cluster, and which of them this node can reach. Cheap to clone: all clones share
/// the same data.
#[derive(Clone)]
pub struct Endpoints(Arc<Inner>);

struct Inner {
    raft: Handle,
    /// The endpoints in this node's configuration file, in the order of the file.
    own: Vec<Arc<Endpoint>>,
    hooks: Hooks,
    /// The result of the last attempt to connect, by the name of the endpoint.
    ports: Mutex<BTreeMap<String, PortState>>,
    /// Names of endpoints that accept connections but run nothing, each with the reason.
    dead: Mutex<BTreeMap<String, Defect>>,
}

/// Why a Spark server runs nothing, although it accepts connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Defect {
    /// The error for requests that need the server.
    pub code: ErrorCode,
    pub problem: String,
    /// What an operator can do about it.
    pub cure: &'static str,
}

impl Defect {
    /// The defect of a server that has worked before.
    pub fn stopped(problem: &str) -> Self {
        Self {
            code: ErrorCode::SparkStopped,
            problem: problem.to_owned(),
            cure: "restart this Spark server. If it has never worked, check its port and use_ssl in spark.remote",
        }
    }

    /// Says what is wrong with the endpoint, and what helps.
    pub fn describe(&self, endpoint: &str) -> String {
        let Self { problem, cure, .. } = self;
        format!("Libra cannot use {endpoint}: {problem}. An operator can help: {cure}")
    }
}

impl From<Unusable> for Defect {
    fn from(Unusable { problem, cure }: Unusable) -> Self {
        Self {
            code: ErrorCode::SparkUnusable,
            problem,
            cure,
        }
    }
}

/// The result of an attempt to connect to a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortState {
    Open,
    /// No process listens there.
    Refused,
    /// There was no answer, or another error.
    Unreachable,
}

impl PortState {
    /// The state of a port, from the result of a connection attempt.
    pub fn of<T>(connected: &io::Result<T>) -> Self {
        match connected {
            Ok(_) => Self::Open,
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Self::Refused,
            Err(_) => Self::Unreachable,
        }
    }
}

/// What every endpoint gets from this node.
struct Hooks {
    observer: Option<Arc<dyn CallObserver>>,
    state: Arc<dyn StateSource>,
}

impl std::fmt::Debug for Endpoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Endpoints").field(&self.names()).finish()
    }
}

impl Endpoints {
    /// Combines the endpoints in the registry with `own`, those from this node's configuration file. `observer` is
    /// notified of every call to an endpoint.
    pub fn new(raft: Handle, own: Vec<Endpoint>, observer: Option<Arc<dyn CallObserver>>) -> Self {
        let hooks = Hooks {
            observer,
            state: Arc::new(PluginState::new(raft.clone())),
        };
        let own = own.into_iter();
        let own = own.map(|endpoint| Arc::new(hooks.add_to(endpoint)));
        Self(Arc::new(Inner {
            raft,
            own: own.collect(),
            hooks,
            ports: Mutex::default(),
            dead: Mutex::default(),
        }))
    }

    /// Returns the names of all endpoints in the registry. Those that are also in this node's configuration file come
    /// first, in the order of the file. If the registry has no endpoints yet, returns the names in the file.
    pub fn names(&self) -> Vec<String> {
        self.names_where(|_| true)
    }

    /// Returns the names of the endpoints with live sessions. If Libra launches the Spark applications, only these
    /// endpoints are probed.
    pub fn in_use(&self) -> Vec<String> {
        let live = |name: &String| {
            let live = |registry: &Registry| registry.live_sessions_at(name).next().is_some();
            self.0.raft.view(live)
        };
        self.names().into_iter().filter(live).collect()
    }

    /// Counts Spark applications. Returns three numbers: the applications that belong to sessions, how many of these
    /// are ready for statements, and the standby applications that are ready for new sessions.
    pub fn applications(&self) -> [usize; 3] {
        self.0.raft.view(|registry| {
            let is_ready = |it: &&ApplicationRecord| it.state() == ApplicationState::Ready;
            let owned = || {
                registry
                    .applications()
                    .filter(|it| !it.session_id.is_empty())
            };
            let free = registry
                .applications()
                .filter(|it| it.session_id.is_empty() && it.warm);
            let ready = owned().filter(is_ready).count();
            [owned().count(), ready, free.filter(is_ready).count()]
        })
    }

    /// The applications of sessions that accept calls: the name of the endpoint, and the id of the application.
    pub fn ready_applications(&self) -> Vec<(String, String)> {
        self.0.raft.view(|registry| {
            let ready = registry
                .applications()
                .filter(|it| it.state() == ApplicationState::Ready);
            let named = |application: &ApplicationRecord| {
                let session = registry.session(&application.session_id.parse().ok()?)?;
                Some((session.endpoint.clone(), application.id.clone()))
            };
            ready.filter_map(named).collect()
        })
    }

    fn names_where(&self, matches: impl Fn(&EndpointRecord) -> bool) -> Vec<String> {
        let own = self.0.own.iter().map(|endpoint| endpoint.name());
        let mut names: Vec<String> = self.0.raft.view(|registry| {
            if registry.endpoints().next().is_none() {
                return own.clone().map(str::to_owned).collect();
            }
            let fitting = registry.endpoints().filter(|endpoint| matches(endpoint));
            fitting.map(|endpoint| endpoint.name.clone()).collect()
        });
        names.sort_by_key(|name| {
            own.clone()
                .position(|own| own == name)
                .unwrap_or(usize::MAX)
        });
        names
    }

    /// Finds the endpoint of a session by the endpoint's name. `None` if the endpoint is the session's own
    /// application, and its driver does not accept calls now.
    ///
    /// # Errors
    /// A message that says why this node cannot connect.
    pub fn of_session(&self, name: &str) -> Result<Option<Arc<Endpoint>>, String> {
        let Some(session) = session_of_endpoint(name) else {
            return self.find(name).map(Some);
        };
        let driver = self.0.raft.view(|registry| {
            let application = registry.session(&session)?.application_id.clone();
            driver_of(registry, &application)
        });
        let Some(driver) = driver else {
            return Ok(None);
        };
        let endpoint = endpoint_of_driver(&driver)?;
        Ok(Some(Arc::new(self.0.hooks.add_to(endpoint))))
    }

    /// Finds an endpoint by its name. The endpoint must not be a session's own application.
    ///
    /// # Errors
    /// A message that says why this node cannot connect.
    pub fn find(&self, name: &str) -> Result<Arc<Endpoint>, String> {
        if let Some(own) = self.0.own.iter().find(|endpoint| endpoint.name() == name) {
            return Ok(Arc::clone(own));
        }
        let record = self.0.raft.view(|it| it.endpoint(name).cloned());
        let record = record.unwrap_or_default();
        if record.has_secrets {
            return Err(format!(
                "the token or the headers of {name} are missing in `spark.remote` of this node's file"
            ));
        }
        let endpoint = Endpoint::parse(&format!("{name}/;{}", record.parameters));
        let endpoint = endpoint.map_err(|error| error.to_string())?;
        Ok(Arc::new(self.0.hooks.add_to(endpoint)))
    }

    /// Records the result of the last attempt to connect to an endpoint. Returns true if the result differs from the
    /// previous result, or if this attempt was the first.
    pub fn set_port(&self, name: &str, port: PortState) -> bool {
        self.0.ports.lock().insert(name.to_owned(), port) != Some(port)
    }

    pub fn accepts_connections(&self, name: &str) -> bool {
        self.0.ports.lock().get(name) == Some(&PortState::Open)
    }

    /// Whether the endpoint refuses connections, as far as this node knows.
    pub fn refuses_connections(&self, name: &str) -> bool {
        self.0.ports.lock().get(name) == Some(&PortState::Refused)
    }

    /// The endpoints that refuse connections.
    pub fn refusing(&self) -> Vec<String> {
        let ports = self.0.ports.lock();
        let refusing = ports
            .iter()
            .filter(|(_, port)| **port == PortState::Refused);
        refusing.map(|(name, _)| name.clone()).collect()
    }

    /// The least loaded endpoint that could take over the sessions of the endpoint `name`. `None` if there is none.
    pub fn other_than(&self, name: &str) -> Option<String> {
        let names = self.names_where(|endpoint| !endpoint.draining && endpoint.name != name);
        let up = names
            .into_iter()
            .filter(|name| self.is_up(name) == Some(true));
        self.0
            .raft
            .view(|registry| up.min_by_key(|name| load_of(registry, name)))
    }

    /// Records why an endpoint runs nothing although it accepts connections; `None` if the endpoint works. Returns
    /// true if the reason has changed.
    pub fn set_dead(&self, name: &str, reason: Option<&Defect>) -> bool {
        let mut dead = self.0.dead.lock();
        let before = match reason {
            Some(reason) => dead.insert(name.to_owned(), reason.clone()),
            None => dead.remove(name),
        };
        before.as_ref() != reason
    }

    /// Why an endpoint runs nothing although it accepts connections; `None` if the endpoint works.
    pub fn defect(&self, name: &str) -> Option<Defect> {
        self.0.dead.lock().get(name).cloned()
    }

    /// Whether the endpoint accepts connections and runs statements; `None` before the first attempt to connect.
    pub fn is_up(&self, name: &str) -> Option<bool> {
        let port = self.0.ports.lock().get(name).copied()?;
        Some(port == PortState::Open && !self.0.dead.lock().contains_key(name))
    }

    /// Names of the endpoints that refuse connections or run nothing.
    pub fn down(&self) -> impl Iterator<Item = String> {
        let names = self.names().into_iter();
        names.filter(|name| self.is_up(name) == Some(false))
    }
}

impl Hooks {
    fn add_to(&self, endpoint: Endpoint) -> Endpoint {
        let endpoint = endpoint.with_state(Arc::clone(&self.state));
        match &self.observer {
            Some(observer) => endpoint.with_observer(Arc::clone(observer)),
            None => endpoint,
        }
    }
}

/// Returns the endpoints in a node's configuration file, as records for the registry.
pub fn endpoints_of_file(config: &Config) -> Vec<EndpointRecord> {
    let remotes = config.spark.remote.iter();
    let records = remotes.filter_map(|remote| endpoint_record(remote.reveal()).ok());
    let records = records.map(|record| EndpointRecord {
        from_file: true,
        ..record
    });
    records.collect()
}

/// Converts the connection string of an endpoint into a record for the registry. The record contains no secrets.
///
/// # Errors
/// When the connection string is not valid.
fn endpoint_record(connection: &str) -> Result<EndpointRecord, EndpointError> {
    let endpoint = Endpoint::parse(connection)?;
    let parameters = connection.split(';').skip(1).filter(|it| !it.is_empty());
    let is_public = |parameter: &&str| {
        let name = parameter.split('=').next().unwrap_or_default();
        PUBLIC_PARAMETERS.contains(&name)
    };
    let (public, secret): (Vec<&str>, Vec<&str>) = parameters.partition(is_public);
    Ok(EndpointRecord {
        name: endpoint.name().to_owned(),
        parameters: public.join(";"),
        has_secrets: !secret.is_empty(),
        ..EndpointRecord::default()
    })
}

/// The load of an endpoint. The endpoint with the smallest load gets the next session. `running` is compared first,
/// then `waiting`, then `sessions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    /// Slots in use.
    running: u32,
    /// Statements that wait for a slot.
    waiting: u32,
    /// Sessions that are neither closed nor failed.
    sessions: usize,
}

impl Service {
    /// Returns an error if the endpoint accepts connections but runs nothing. Callers then send no work to the
    /// endpoint.
    ///
    /// # Errors
    /// When the endpoint runs nothing.
    pub fn refuse_if_dead(&self, endpoint: &str) -> Result<(), ServiceError> {
        let Some(defect) = self.inner.options.endpoints.defect(endpoint) else {
            return Ok(());
        };
        let message = format!("nothing was run. {}", defect.describe(endpoint));
        Err(ServiceError::new(defect.code, message).with("endpoint", endpoint))
    }

    /// Says why the endpoint runs nothing although it accepts connections, and what helps. `None` if it has no such
    /// defect.
    pub(crate) fn describe_defect(&self, endpoint: &str) -> Option<String> {
        let defect = self.inner.options.endpoints.defect(endpoint)?;
        Some(defect.describe(endpoint))
    }

    /// Chooses the endpoint with the smallest load for the next session. In a tie, the first endpoint wins. An endpoint
    /// that is down is chosen only if all endpoints are down. The session then starts as soon as its endpoint is back.
    ///
    /// # Errors
    /// When no endpoint takes new sessions.
    pub(crate) fn next_endpoint(&self) -> Result<String, ServiceError> {
        let endpoints = &self.inner.options.endpoints;
        let names = endpoints.names_where(|endpoint| !endpoint.draining);
        let loads = self.view(|registry| {
            let load = |name: String| (load_of(registry, &name), name);
            names.into_iter().map(load).collect::<Vec<_>>()
        });
        choose(loads, |name| endpoints.is_up(name) == Some(false)).ok_or_else(|| {
            let message = "all Spark endpoints are drained: none takes new sessions";
            ServiceError::new(ErrorCode::NoEndpoint, message)
        })
    }

    /// Chooses the endpoint of a new session again, and changes `create` accordingly. Returns false if the endpoint is
    /// the same as before.
    ///
    /// # Errors
    /// When no endpoint takes new sessions.
    pub(crate) fn choose_other_endpoint(
        &self,
        create: &mut CreateSession,
    ) -> Result<bool, ServiceError> {
        let before = std::mem::replace(&mut create.endpoint, self.next_endpoint()?);
        Ok(create.endpoint != before)
    }

    /// Returns all endpoints with their load, and whether this node can reach them.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn endpoints(&self, caller: &Caller) -> Result<Vec<admin::Endpoint>, ServiceError> {
        caller.may_observe()?;
        self.catch_up(caller).await?;
        let names = self.inner.options.endpoints.names();
        Ok(names.iter().map(|name| self.shown_endpoint(name)).collect())
    }

    /// Adds an endpoint. An existing endpoint stays as it is. Returns the endpoint, and whether it was added.
    ///
    /// # Errors
    /// When the connection string is not valid, or there is no leader.
    pub async fn add_endpoint(
        &self,
        caller: &Caller,
        connection: &str,
        slots: u32,
    ) -> Result<(admin::Endpoint, bool), ServiceError> {
        caller.may_administer()?;
        if connection.len() > MAX_CONNECTION_BYTES {
            let allowed = format!("up to {MAX_CONNECTION_BYTES} bytes");
            return Err(ServiceError::invalid("connection", connection, allowed));
        }
        let record = endpoint_record(connection)
            .map_err(|error| ServiceError::invalid("connection", error.value, error.allowed))?;
        self.seed_endpoints(caller).await?;
        let name = record.name.clone();
        let is_new = self.recorded_endpoint(&name).is_err();
        if is_new {
            let put = command::Kind::PutEndpoint(PutEndpoint {
                endpoint: Some(EndpointRecord { slots, ..record }),
                ..PutEndpoint::default()
            });
            self.propose(caller, put).await?;
        }
        Ok((self.shown_endpoint(&name), is_new))
    }

    /// Changes the slots of an endpoint, and whether the endpoint is drained. A drained endpoint takes no new
    /// sessions. `None` keeps the present value. Returns the endpoint, and whether anything has changed.
    ///
    /// # Errors
    /// When there is no such endpoint, or no leader.
    pub async fn change_endpoint(
        &self,
        caller: &Caller,
        name: &str,
        slots: Option<u32>,
        draining: Option<bool>,
    ) -> Result<(admin::Endpoint, bool), ServiceError> {
        caller.may_administer()?;
        self.seed_endpoints(caller).await?;
        let record = self.recorded_endpoint(name)?;
        let fields = [
            slots.map(|_| EndpointField::Slots),
            draining.map(|_| EndpointField::Draining),
        ];
        let changed: Vec<i32> = fields.into_iter().flatten().map(i32::from).collect();
        if changed.is_empty() {
            return Ok((self.shown_endpoint(name), false));
        }
        let put = command::Kind::PutEndpoint(PutEndpoint {
            endpoint: Some(EndpointRecord {
                slots: slots.unwrap_or(record.slots),
                draining: draining.unwrap_or(record.draining),
                ..record
            }),
            changed,
        });
        let applied = self.propose(caller, put).await?;
        let changed = matches!(applied, applied::Result::Done(done) if done.changed);
        Ok((self.shown_endpoint(name), changed))
    }

    /// Removes an endpoint. If the endpoint has live sessions, `force` is necessary, and these sessions fail.
    ///
    /// # Errors
    /// When there is no such endpoint, it is the last one, it has live sessions and `force` is false, or there is no
    /// leader.
    pub async fn remove_endpoint(
        &self,
        caller: &Caller,
        name: &str,
        force: bool,
    ) -> Result<(), ServiceError> {
        caller.may_administer()?;
        self.seed_endpoints(caller).await?;
        let name = self.recorded_endpoint(name)?.name;
        let remove = command::Kind::RemoveEndpoint(RemoveEndpoint { name, force });
        self.propose(caller, remove).await.map(drop)
    }

    /// Copies the endpoints in this node's configuration file to the registry, if the registry has no endpoints. Must
    /// run before an endpoint is added or changed. Otherwise the registry would have only the added or changed
    /// endpoint, and would lack the file's other endpoints.
    async fn seed_endpoints(&self, caller: &Caller) -> Result<(), ServiceError> {
        self.catch_up(caller).await?;
        if self.view(|registry| registry.endpoints().next().is_none()) {
            let endpoints = endpoints_of_file(&self.inner.options.config);
            let seed = command::Kind::SeedEndpoints(SeedEndpoints { endpoints });
            self.propose(caller, seed).await?;
        }
        Ok(())
    }

    fn recorded_endpoint(&self, name: &str) -> Result<EndpointRecord, ServiceError> {
        let record = self.view(|registry| registry.endpoint(name).cloned());
        record.ok_or_else(|| {
            let name = shorten(name);
            let message = format!("there is no endpoint `{name}`");
            ServiceError::new(ErrorCode::EndpointNotFound, message).with("endpoint", name)
        })
    }

    pub(crate) fn shown_endpoint(&self, name: &str) -> admin::Endpoint {
        let reachable = match self.inner.options.endpoints.is_up(name) {
            Some(true) => Reachable::Yes,
            Some(false) => Reachable::No,
            None => Reachable::Unknown,
        };
        self.view(|registry| {
            let record = registry.endpoint(name).cloned().unwrap_or_default();
            let demand = registry.demand(name);
            let queued = demand.pools.iter().map(|pool| u64::from(pool.eligible));
            admin::Endpoint {
                name: name.to_owned(),
                slots: demand.slots,
                own_slots: record.slots != 0,
                draining: record.draining,
                sessions: registry.live_sessions_at(name).count() as u64,
                queued: queued.sum(),
                running: demand.taken.into(),
                reachable: reachable.into(),
            }
        })
    }
}

fn choose(loads: Vec<(Load, String)>, is_down: impl Fn(&str) -> bool) -> Option<String> {
    let least = loads
        .into_iter()
        .min_by_key(|(load, name)| (is_down(name), *load));
    least.map(|(_, name)| name)
}

fn load_of(registry: &Registry, endpoint: &str) -> Load {
    let demand = registry.demand(endpoint);
    Load {
        running: demand.taken,
        waiting: demand.pools.iter().map(|pool| pool.eligible).sum(),
        sessions: registry.live_sessions_at(endpoint).count(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_goes_where_least_is_running_but_not_to_one_that_is_down() {
        let load = |running, waiting, sessions| Load {
            running,
            waiting,
            sessions,
        };
        type Case<'a> = (&'a [Load], &'a [&'a str], Option<&'a str>);
        let cases: [Case; 7] = [
            (&[], &[], None),
            (&[load(1, 0, 0), load(0, 0, 9)], &[], Some("1")),
            (&[load(1, 2, 0), load(1, 1, 9)], &[], Some("1")),
            (&[load(1, 1, 2), load(1, 1, 1)], &[], Some("1")),
            (&[load(0, 0, 0), load(0, 0, 0)], &[], Some("0")),
            (&[load(0, 0, 0), load(5, 5, 5)], &["0"], Some("1")),
            (&[load(0, 0, 0), load(5, 5, 5)], &["0", "1"], Some("0")),
        ];
        for (loads, down, expected) in cases {
            let numbered = loads.iter().enumerate();
            let numbered = numbered.map(|(n, load)| (*load, n.to_string())).collect();
            let chosen = choose(numbered, |name| down.contains(&name));
            assert_eq!(chosen.as_deref(), expected, "{loads:?} {down:?}");
        }
    }

    #[test]
    fn the_registry_gets_no_secrets() {
        for (connection, parameters, has_secrets) in [
            ("sc://spark", "", false),
            (
                "sc://spark:15002/;use_ssl=true;user_id=x",
                "use_ssl=true;user_id=x",
                false,
            ),
            ("sc://spark:15002/;token=abc;user_id=x", "user_id=x", true),
            ("sc://spark:15002/;x-key=abc", "", true),
        ] {
            let record = endpoint_record(connection).unwrap();
            assert_eq!(record.name, "sc://spark:15002");
            let found = (record.parameters.as_str(), record.has_secrets);
            assert_eq!(found, (parameters, has_secrets), "{connection}");
        }
        assert!(endpoint_record("http://spark").is_err());
    }
}
