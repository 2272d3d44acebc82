//! Looks after servers: collects what this node observes, asks [`decide`] for the next step, and carries it out.

mod attempt;
mod launch;
mod spares;
mod terminations;
mod warm_up;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use attempt::Attempt;
use futures::future::{BoxFuture, join_all};
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::ClientOptions;
use libra_config::Config;
use libra_launch::Launcher;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{Driver, RemoveServer, ServerRecord, ServerState};
use libra_raft::registry::Registry;
use libra_service::{
    BackgroundService, NodeIdentity, PortState, RaftRegistry, end_failed_server, end_lost_server,
    put_server,
};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::decide::{self, Act, Observed, REPORT_TIMEOUT};
use crate::launches::Launches;

/// Interval between two checks of all servers.
const INTERVAL: Duration = Duration::from_millis(250);
/// Replaces [`INTERVAL`] on a node that launches no servers.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks whether a port of a host accepts connections.
type PortProbe = fn(String, u16) -> BoxFuture<'static, PortState>;

/// Looks after the servers whose controller is this node. Never returns.
pub async fn run(
    service: BackgroundService,
    registry: RaftRegistry,
    identity: NodeIdentity,
    client: ClientOptions,
    launcher: Arc<dyn Launcher>,
    port_probe: PortProbe,
) {
    let has_master = service.config().spark.server_launches().next().is_some();
    let mut controller = Controller {
        port_probe,
        exits: Arc::default(),
        launch_hash: libra_launch::launch_hash(&service.config()),
        launches: Arc::new(Launches {
            service,
            registry,
            identity,
            launcher: Arc::clone(&launcher),
        }),
        client,
        attempts: BTreeMap::new(),
        contacts: BTreeMap::new(),
        killings: BTreeMap::new(),
        warming: BTreeMap::new(),
        termination_checks: BTreeMap::new(),
        missing_since: BTreeMap::new(),
        submissions: BTreeSet::new(),
    };
    let _maintenance = has_master
        .then(|| AbortOnDropHandle::new(tokio::spawn(async move { launcher.maintain().await })));
    let mut clock = libra_actors::every(if has_master { INTERVAL } else { IDLE_INTERVAL });
    loop {
        tokio::select! {
            _ = clock.tick() => {}
            () = controller.exits.notified() => {}
        }
        controller.look().await;
    }
}

/// What [`run`] knows about the servers. The key of each map is the server's id.
struct Controller {
    launches: Arc<Launches>,
    client: ClientOptions,
    port_probe: PortProbe,
    /// Starts a check as soon as a driver has ended. So its sessions do not wait for the next tick.
    exits: Arc<Notify>,
    /// The launches that this node watches.
    attempts: BTreeMap<String, Attempt>,
    contacts: BTreeMap<String, Contact>,
    killings: BTreeMap<String, AbortOnDropHandle<()>>,
    warming: BTreeMap<String, AbortOnDropHandle<()>>,
    /// The tasks that confirm termination, by the id of the process.
    termination_checks: BTreeMap<String, AbortOnDropHandle<()>>,
    /// The exclusive groups that lack spare servers, and since when.
    missing_since: BTreeMap<String, Instant>,
    /// See [`libra_launch::launch_hash`].
    launch_hash: String,
    /// The submission ids that the registry had at the last check.
    submissions: BTreeSet<String>,
}

/// What this node has observed of its contact with a driver that it looks after.
#[derive(Default)]
struct Contact {
    /// When this node began to measure [`Observed::silence`].
    since: Option<Instant>,
    refused_since: Option<Instant>,
    unreachable_since: Option<Instant>,
    down_since: Option<Instant>,
}

struct Server {
    record: ServerRecord,
    /// Whether this node is the server's controller.
    is_controller: bool,
}

impl Controller {
    async fn look(&mut self) {
        let config = self.launches.service.config();
        let is_leader = self.launches.registry.leadership().borrow().is_some();
        let node = self.launches.registry.node_id().0;
        let all: Vec<Server> = self.launches.registry.view(|registry| {
            let servers = registry.launched_servers().map(|record| Server {
                is_controller: registry
                    .controller_of(record)
                    .map_or(is_leader, |owner| owner == node),
                record: record.clone(),
            });
            servers.collect()
        });
        self.forget_others(&all);
        self.forget_drivers(&all);
        self.confirm_terminations();
        self.probe_ports(&all).await;
        for server in &all {
            let observed = self.observe(&config, server);
            let server = &server.record;
            self.drop_finished_attempt(server, &observed);
            if let Some(act) = decide::next_act(server, &observed)
                && let Some(change) = self.carry_out(&config, server, act).await
            {
                self.launches.propose(change).await;
            }
        }
        if is_leader {
            self.keep_spares(&config).await;
        }
        if config.spark.server_launches().next().is_some() {
            self.report_launch_hash().await;
        }
    }

    /// Drops data that this node no longer needs, because the server has left the registry or has another
    /// controller.
    fn forget_others(&mut self, all: &[Server]) {
        let known = all
            .iter()
            .map(|it| (it.record.id.as_str(), it.is_controller));
        let known: BTreeMap<&str, bool> = known.collect();
        let exists = |id: &str| known.contains_key(id);
        self.attempts.retain(|id, _| exists(id));
        self.killings.retain(|id, _| exists(id));
        let warms_up = |id: &str| {
            self.launches
                .registry
                .view(|registry| warm_up::is_wanted(registry, id))
        };
        self.warming
            .retain(|id, task| warms_up(id) && !task.is_finished());
        self.contacts
            .retain(|id, _| known.get(id.as_str()) == Some(&true));
    }

    /// Removes the cluster manager's records of drivers that the registry no longer names. Every node does this, so that
    /// the death of one node leaves nothing behind.
    fn forget_drivers(&mut self, all: &[Server]) {
        let launches = all.iter().filter_map(|it| it.record.launch.as_ref());
        let named = launches.map(|it| it.submission.clone()).collect();
        for submission in std::mem::replace(&mut self.submissions, named) {
            if !self.submissions.contains(&submission) {
                self.launches.forget(submission);
            }
        }
    }

    /// Tries to connect to each driver that this node looks after, and records when the connections began to fail.
    async fn probe_ports(&mut self, all: &[Server]) {
        let controlled = all.iter().filter(|server| server.is_controller);
        let probe = self.port_probe;
        let probes = controlled.filter_map(|server| {
            let record = &server.record;
            let driver = record.driver.as_ref().filter(|driver| driver.port != 0)?;
            Some(async move { (&record.id, port_state(probe, driver).await) })
        });
        let now = Instant::now();
        for (id, state) in join_all(probes).await {
            let contact = self.contacts.entry(id.clone()).or_default();
            contact.since.get_or_insert_with(Instant::now);
            let is_down = self.launches.service.options().servers.is_up(id) == Some(false);
            contact.down_since = is_down.then(|| contact.down_since.unwrap_or(now));
            let (refused, unreachable) = (contact.refused_since, contact.unreachable_since);
            contact.refused_since = (state == PortState::Refused).then(|| refused.unwrap_or(now));
            contact.unreachable_since =
                (state == PortState::Unreachable).then(|| unreachable.unwrap_or(now));
        }
    }

    fn observe(&mut self, config: &Config, server: &Server) -> Observed {
        let record = &server.record;
        let launch = record.launch.clone().unwrap_or_default();
        let is_launcher = launch.node_id == self.launches.registry.node_id().0;
        let attempt = self.attempts.get_mut(&record.id);
        let process = attempt.map(|it| it.observe(record.driver.is_some()));
        let contact = self.contacts.get(&record.id);
        let elapsed = |since: Option<Instant>| since.map(|since| since.elapsed());
        let reported = self.launches.service.last_server_report(&record.id);
        Observed {
            now_ms: self.launches.service.now_ms(),
            is_controller: server.is_controller,
            has_master: config.spark.launch_of(record.group()).master.is_some(),
            is_launcher,
            has_launched_since_start: is_launcher
                && launch.boot_id == self.launches.identity.boot_id(),
            is_launcher_up: self
                .launches
                .registry
                .is_up(launch.node_id, &launch.boot_id),
            process,
            down: elapsed(contact.and_then(|contact| contact.down_since)),
            defect: self.launches.service.options().servers.defect(&record.id),
            refused: elapsed(contact.and_then(|contact| contact.refused_since)),
            unreachable: elapsed(contact.and_then(|contact| contact.unreachable_since)),
            silence: elapsed(contact.and_then(|contact| reported.max(contact.since))),
        }
    }

    /// Stops watching a launch that is over.
    fn drop_finished_attempt(&mut self, server: &ServerRecord, observed: &Observed) {
        let id = &server.id;
        let state = server.state();
        if !decide::needs_process(server, observed) {
            let process = observed.process.as_ref();
            let exit = process.and_then(|process| process.exit.as_ref());
            if let Some(exit) = exit.filter(|_| state == ServerState::Starting) {
                tracing::warn!(
                    server = id,
                    session_id = server.session_id,
                    reason = exit.reason,
                    "a Spark server did not start"
                );
            }
            self.attempts.remove(id);
        }
    }

    /// Does what `act` says. Returns the change to propose to the registry afterwards, if any.
    async fn carry_out(
        &mut self,
        config: &Config,
        server: &ServerRecord,
        act: Act,
    ) -> Option<Change> {
        let id = &server.id;
        let is_gone = match act {
            Act::Launch(failures) => {
                self.launch(config, server, failures).await;
                return None;
            }
            Act::Record(progress) => {
                let mut server = server.clone();
                let launch = server.launch.get_or_insert_default();
                launch.submission = progress.submission;
                launch.waits_for = progress.waits_for;
                return Some(put_server(server));
            }
            Act::Fail(reason) => return Some(end_failed_server(server, &reason)),
            Act::FailUnreported => {
                let own = self
                    .launches
                    .service
                    .rest_urls(self.launches.registry.node_id().0);
                let reason = format!(
                    "its driver has not reached Libra at {} within {} s; can Spark's cluster reach that address? \
                     To change it, set libra.node.advertise-http",
                    own.join(", "),
                    REPORT_TIMEOUT.as_secs()
                );
                return Some(end_failed_server(server, &reason));
            }
            Act::Replace(reason) => {
                tracing::warn!(
                    server = id,
                    session_id = server.session_id,
                    reason,
                    "a Spark server is lost"
                );
                let now_ms = self.launches.service.now_ms();
                let end = |registry: &Registry| end_lost_server(registry, server, reason, now_ms);
                return Some(self.launches.registry.view(end));
            }
            Act::MeasureSilence => {
                let contact = self.contacts.entry(id.clone()).or_default();
                contact.since = Some(Instant::now());
                return None;
            }
            Act::WarmUp => return self.warm_up(server),
            Act::KillAndForget(submission) => {
                self.launches.launcher.kill(id, &submission).await;
                true
            }
            Act::Kill(submission) => {
                let kill = Arc::clone(&self.launches).kill_until_gone(id.clone(), submission);
                let start = || AbortOnDropHandle::new(tokio::spawn(kill));
                let killing = self.killings.entry(id.clone()).or_insert_with(start);
                killing.is_finished()
            }
            Act::Forget => true,
        };
        let id = id.clone();
        is_gone.then(|| Change::RemoveServer(RemoveServer { id, force: false }))
    }
}

async fn port_state(probe: PortProbe, driver: &Driver) -> PortState {
    let port = u16::try_from(driver.port).unwrap_or_default();
    let state = timeout(CONNECT_TIMEOUT, probe(driver.host.clone(), port)).await;
    state.unwrap_or(PortState::Unreachable)
}
