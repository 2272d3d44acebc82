//! Looks after applications: collects what this node observes, asks [`decide`] for the next step, and carries it out.

mod kill;
mod launch;
mod standby;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use kill::Killing;
pub use launch::{certificates, new_secret};
use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_actors::spark::ClientOptions;
use libra_config::Config;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{ApplicationRecord, ApplicationState, Driver, RemoveApplication};
use libra_proto::types::SessionId;
use libra_raft::registry::Registry;
use libra_service::{
    BackgroundService, NodeIdentity, RaftRegistry, end_failed_application, end_lost_application,
    plugin, put_application,
};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::attempt::{self, Attempt};
use super::decide::{self, Act, Observed, REPORT_TIMEOUT};

/// Interval between two checks of all applications.
const INTERVAL: Duration = Duration::from_millis(250);
/// Replaces [`INTERVAL`] on a node that launches no applications.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Looks after the applications whose controller is this node. Never returns.
pub async fn run(
    service: BackgroundService,
    registry: RaftRegistry,
    identity: NodeIdentity,
    client: ClientOptions,
) {
    let launches = service.config().spark.launch.master.is_some();
    let mut controller = Controller {
        folder: plugin::folder(&service.config()),
        service,
        registry,
        identity,
        client,
        attempts: BTreeMap::new(),
        contacts: BTreeMap::new(),
        killings: BTreeMap::new(),
        warming: BTreeMap::new(),
        missing_since: None,
        has_files: BTreeSet::new(),
    };
    if controller.service.config().launches() {
        controller.prepare().await;
    }
    let mut clock = libra_actors::every(if launches { INTERVAL } else { IDLE_INTERVAL });
    // SIGCHLD starts a check as soon as a driver on this machine dies. So its session does not wait for the next tick.
    let mut exits = launches.then(|| signal(SignalKind::child()).ok()).flatten();
    loop {
        tokio::select! {
            _ = clock.tick() => {}
            Some(()) = async { exits.as_mut()?.recv().await } => {}
        }
        controller.look().await;
    }
}

/// What [`run`] knows about the applications. The key of each map is the application's id.
struct Controller {
    service: BackgroundService,
    registry: RaftRegistry,
    identity: NodeIdentity,
    client: ClientOptions,
    folder: PathBuf,
    /// The spark-submit processes of this node.
    attempts: BTreeMap<String, Attempt>,
    contacts: BTreeMap<String, Contact>,
    killings: BTreeMap<String, Killing>,
    warming: BTreeMap<String, AbortOnDropHandle<()>>,
    /// When the number of standby applications fell below the wanted number; `None` = there are enough.
    missing_since: Option<Instant>,
    /// Applications that may have files in `folder`.
    has_files: BTreeSet<String>,
}

/// What this node has observed of its contact with a driver that it looks after.
#[derive(Default)]
struct Contact {
    /// When this node began to measure [`Observed::silence`].
    since: Option<Instant>,
    refused_since: Option<Instant>,
    unreachable_since: Option<Instant>,
}

struct Application {
    record: ApplicationRecord,
    /// Whether this node is the application's controller.
    is_controller: bool,
}

impl Controller {
    /// Builds the plug-in before the first session needs it, and finds the files of earlier launches.
    async fn prepare(&mut self) {
        if let Err(error) = std::fs::create_dir_all(&self.folder) {
            tracing::error!(%error, folder = %self.folder.display(), "cannot launch applications");
            return;
        }
        let files = std::fs::read_dir(&self.folder);
        let files = files.into_iter().flatten().flatten();
        let names = files.filter_map(|file| file.file_name().into_string().ok());
        let names = names.filter_map(|name| name.strip_suffix(".log").map(str::to_owned));
        self.has_files = names.collect();
        let launch = &self.service.config().spark.launch;
        if launch.jar.is_none()
            && let Err(reason) = crate::plugin_jar(&self.folder, &launch.spark_home).await
        {
            tracing::error!(reason, "cannot launch applications");
        }
    }

    async fn look(&mut self) {
        let config = self.service.config();
        let is_leader = self.registry.leadership().borrow().is_some();
        let node = self.registry.node_id().0;
        let all: Vec<Application> = self.registry.view(|registry| {
            let applications = registry.applications().map(|record| Application {
                is_controller: session_owner(registry, record)
                    .map_or(is_leader, |owner| owner == node),
                record: record.clone(),
            });
            applications.collect()
        });
        self.forget_others(&all);
        self.probe_ports(&all).await;
        for application in &all {
            let observed = self.observe(&config, application);
            let application = &application.record;
            self.tend_process(application, &observed);
            if let Some(act) = decide::next_act(application, &observed)
                && let Some(change) = self.carry_out(&config, application, act).await
            {
                self.propose(change).await;
            }
        }
        if is_leader {
            self.stand_by(&config, &all).await;
        }
    }

    /// Drops data that this node no longer needs, because the application has left the registry or has another
    /// controller.
    fn forget_others(&mut self, all: &[Application]) {
        let known = all
            .iter()
            .map(|it| (it.record.id.as_str(), it.is_controller));
        let known: BTreeMap<&str, bool> = known.collect();
        let exists = |id: &str| known.contains_key(id);
        self.attempts.retain(|id, _| exists(id));
        self.killings.retain(|id, _| exists(id));
        self.has_files.retain(|id| {
            if !exists(id) {
                attempt::clean_up(&self.folder, id);
            }
            exists(id)
        });
        // The warm-up ends when a session takes the application, because it would slow the session's statements.
        let stands_by = |id: &str| {
            let mut records = all.iter().map(|it| &it.record);
            records.any(|it| it.id == id && it.session_id.is_empty())
        };
        self.warming
            .retain(|id, task| stands_by(id) && !task.is_finished());
        self.contacts
            .retain(|id, _| known.get(id.as_str()) == Some(&true));
    }

    /// Tries to connect to each driver that this node looks after, and records when the connections began to fail.
    async fn probe_ports(&mut self, all: &[Application]) {
        let controlled = all.iter().filter(|application| application.is_controller);
        let probes = controlled.filter_map(|application| {
            let record = &application.record;
            let driver = record.driver.as_ref().filter(|driver| driver.port != 0)?;
            Some(async move { (&record.id, is_open(driver).await) })
        });
        let now = Instant::now();
        for (id, is_open) in join_all(probes).await {
            let contact = self.contacts.entry(id.clone()).or_default();
            contact.since.get_or_insert_with(Instant::now);
            let (refused, unreachable) = (contact.refused_since, contact.unreachable_since);
            contact.refused_since = (is_open == Some(false)).then(|| refused.unwrap_or(now));
            contact.unreachable_since = is_open.is_none().then(|| unreachable.unwrap_or(now));
        }
    }

    fn observe(&mut self, config: &Config, application: &Application) -> Observed {
        let record = &application.record;
        let launch = record.launch.clone().unwrap_or_default();
        let is_launcher = launch.node_id == self.registry.node_id().0;
        let attempt = self.attempts.get_mut(&record.id);
        let process = attempt.map(|it| it.observe(&config.spark.launch, record.driver.is_some()));
        let others = self.attempts.iter().filter(|(id, attempt)| {
            let process = &attempt.process;
            !process.is_driver && (**id != record.id || process.attempt != launch.attempt)
        });
        let contact = self.contacts.get(&record.id);
        let elapsed = |since: Option<Instant>| since.map(|since| since.elapsed());
        let reported = self.service.last_driver_report(&record.id);
        Observed {
            now_ms: self.service.now_ms(),
            is_controller: application.is_controller,
            has_master: config.spark.launch.master.is_some(),
            is_launcher,
            has_launched_since_start: is_launcher && launch.boot_id == self.identity.boot_id(),
            is_launcher_up: self.registry.is_up(launch.node_id, &launch.boot_id),
            process,
            other_submits: others.count(),
            refused: elapsed(contact.and_then(|contact| contact.refused_since)),
            unreachable: elapsed(contact.and_then(|contact| contact.unreachable_since)),
            silence: elapsed(contact.and_then(|contact| reported.max(contact.since))),
        }
    }

    /// Drops a spark-submit process that is no longer needed, and keeps the log of a driver short.
    fn tend_process(&mut self, application: &ApplicationRecord, observed: &Observed) {
        let id = &application.id;
        let state = application.state();
        if !decide::needs_process(application, observed) {
            let process = observed.process.as_ref();
            let exit = process.and_then(|process| process.exit.as_ref());
            if let Some(exit) = exit.filter(|_| state == ApplicationState::Starting) {
                tracing::warn!(application = id, session_id = application.session_id, status = %exit.status,
                    reason = exit.reason, "a Spark application did not start");
            }
            self.attempts.remove(id);
        } else if state == ApplicationState::Ready
            && let Some(attempt) = self.attempts.get(id)
        {
            attempt.keep_log_short();
        }
    }

    /// Does what `act` says. Returns the change to propose to the registry afterwards, if any.
    async fn carry_out(
        &mut self,
        config: &Config,
        application: &ApplicationRecord,
        act: Act,
    ) -> Option<Change> {
        let id = &application.id;
        let is_gone = match act {
            Act::Launch(failures) => return self.launch(config, application, failures).await,
            Act::Record(progress) => {
                let mut application = application.clone();
                let launch = application.launch.get_or_insert_default();
                launch.submission = progress.submission;
                launch.waits_for = progress.waits_for;
                return Some(put_application(application));
            }
            Act::Fail(reason) => return Some(end_failed_application(application, &reason)),
            Act::FailUnreported => {
                let own = self.service.rest_urls(self.registry.node_id().0);
                let reason = format!(
                    "its driver has not reached Libra at {} within {} s; is that an address for Spark's cluster? \
                     libra.node.advertise-http sets it",
                    own.join(", "),
                    REPORT_TIMEOUT.as_secs()
                );
                return Some(end_failed_application(application, &reason));
            }
            Act::Replace(reason) => {
                tracing::warn!(
                    application = id,
                    session_id = application.session_id,
                    reason,
                    "a Spark application is lost"
                );
                let now_ms = self.service.now_ms();
                let end = |registry: &Registry| {
                    end_lost_application(registry, application, reason, now_ms)
                };
                return Some(self.registry.view(end));
            }
            Act::MeasureSilence => {
                let contact = self.contacts.entry(id.clone()).or_default();
                contact.since = Some(Instant::now());
                return None;
            }
            Act::WarmUp => {
                self.warm_up(id);
                return None;
            }
            Act::KillProcess(process_id) => !attempt::kill_driver(process_id, id),
            Act::KillProcessAndForget(process_id) => {
                attempt::kill_driver(process_id, id);
                true
            }
            Act::Kill(submission) => {
                let killing = self.killings.entry(id.clone()).or_default();
                killing.has_killed(config, submission).await
            }
            Act::Forget => true,
        };
        let id = id.clone();
        is_gone.then(|| Change::RemoveApplication(RemoveApplication { id }))
    }

    /// Proposes a change of an application. Returns whether the registry has applied the change. A proposal fails if
    /// the application has changed meanwhile or if there is no leader. The next check then decides again.
    async fn propose(&self, change: Change) -> bool {
        match self.registry.propose(change).await {
            Proposed::Applied(_) => true,
            Proposed::Rejected(rejection) => {
                tracing::debug!(?rejection, "change of an application refused");
                false
            }
            Proposed::Unknown(reason) => {
                tracing::debug!(reason, "no answer to a change of an application");
                false
            }
        }
    }
}

/// The node that owns the session of an application; `None` if the application has no session.
fn session_owner(registry: &Registry, application: &ApplicationRecord) -> Option<u64> {
    let session = application.session_id.parse::<SessionId>().ok()?;
    registry.session(&session).map(|session| session.owner_node)
}

/// Whether the driver's port accepts connections; `None` if its machine does not answer.
async fn is_open(driver: &Driver) -> Option<bool> {
    let port = u16::try_from(driver.port).unwrap_or_default();
    let connection = TcpStream::connect((driver.host.as_str(), port));
    match timeout(CONNECT_TIMEOUT, connection).await.ok()? {
        Ok(_) => Some(true),
        Err(error) => (error.kind() == ErrorKind::ConnectionRefused).then_some(false),
    }
}
