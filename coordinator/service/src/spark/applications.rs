//! Chooses the Spark application of a new session, and handles the reports that the drivers of applications send.
//!
//! The crate `libra_applications` launches and ends the applications.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::spark::Endpoint;
use libra_api::{DriverPhase, DriverReport, DriverResponse};
use libra_config::Config;
use libra_proto::registry::{
    ApplicationRecord, ApplicationState, Driver, EndApplication, Launch, NewApplication,
    NextApplication, NodeRecord, PutApplication, RemoveApplication, command,
};
use libra_proto::types::{ErrorClass, NodeId, SessionId};
use libra_raft::registry::Registry;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::sessions::conf::is_fixed_conf;
use crate::{BackgroundService, Caller, Service, ServiceError};

/// If a session has its own Spark application, the session's endpoint is named `application/<session id>`. This name
/// stays the same when the application is replaced.
const ENDPOINT_PREFIX: &str = "application/";
/// Long polling: a running driver gets the response to its report after this time, or as soon as the driver must stop.
const MAX_RESPONSE_DELAY: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of applications that a session may lose within `DEATH_PERIOD_MS`. If the session loses one more, it
/// fails.
const MAX_DEATHS: usize = 10;
const DEATH_PERIOD_MS: u64 = 600_000;
/// Name of a Spark setting. Its value is a hash of the Spark settings in the configuration file. New sessions do not
/// use an application that was launched with a different hash.
const FILE_HASH_KEY: &str = "spark.libra.settings";

/// Returns the session that owns the application behind the endpoint with this name. `None` if the endpoint belongs to
/// no session.
pub(crate) fn session_of_endpoint(endpoint: &str) -> Option<SessionId> {
    endpoint.strip_prefix(ENDPOINT_PREFIX)?.parse().ok()
}

/// Returns the driver of the application with this id; `None` if the driver does not accept calls now.
pub(crate) fn driver_of(registry: &Registry, application: &str) -> Option<Driver> {
    let application = registry.application(application)?;
    let is_ready = application.state() == ApplicationState::Ready;
    application.driver.clone().filter(|_| is_ready)
}

/// Returns the endpoint for calls to a driver. The driver's port has no TLS, and requires the driver's token.
pub(crate) fn endpoint_of_driver(driver: &Driver) -> Result<Endpoint, String> {
    let host = if driver.host.contains(':') && !driver.host.starts_with('[') {
        format!("[{}]", driver.host)
    } else {
        driver.host.clone()
    };
    let text = format!(
        "sc://{host}:{}/;authorization=Bearer%20{}",
        driver.port, driver.token
    );
    let endpoint = Endpoint::parse(&text).map_err(|error| error.to_string())?;
    Ok(endpoint.with_name("application"))
}

/// Returns what an application waits for before its session can run statements; empty if the application waits for
/// nothing.
pub fn waits_for(application: &ApplicationRecord) -> &str {
    let driver = application.driver.as_ref();
    match application.state() {
        ApplicationState::Starting => {
            let launch = application.launch.as_ref();
            launch.map_or("", |launch| launch.waits_for.as_str())
        }
        ApplicationState::Ready if driver.is_some_and(|driver| driver.lacks_executors) => {
            "a worker with enough free cores and memory for an executor"
        }
        ApplicationState::Ready | ApplicationState::Ending | ApplicationState::Unspecified => "",
    }
}

/// Whether Spark reads this setting of a session only when the session's application is launched.
pub(crate) fn is_launch_key(key: &str) -> bool {
    key.starts_with("spark.") && (is_fixed_conf(key) || !key.starts_with("spark.sql."))
}

/// Returns the Spark settings that an application gets in addition to those of the configuration file. They are
/// `FILE_HASH_KEY` and the session's settings that Spark reads only at launch.
pub fn launch_conf(
    config: &Config,
    session: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let own = session.iter().filter(|(key, _)| is_launch_key(key));
    let mut conf: BTreeMap<_, _> = own
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    let spark = &config.spark;
    let text = format!(
        "{:?}{:?}{:?}{:?}",
        spark.launch.master, spark.conf, spark.launch.conf, spark.catalog
    );
    let hash = format!("{:x}", Sha256::digest(text));
    conf.insert(FILE_HASH_KEY.to_owned(), hash);
    conf
}

/// Returns the command that ends an application whose driver is lost. The session continues in a new application, or
/// fails if it has lost too many applications (`MAX_DEATHS`).
pub fn end_lost_application(
    registry: &Registry,
    application: &ApplicationRecord,
    reason: &str,
    now_ms: u64,
) -> command::Kind {
    let session = application.session_id.parse::<SessionId>().ok();
    let session = session.and_then(|id| registry.session(&id));
    let since = now_ms.saturating_sub(DEATH_PERIOD_MS);
    let resets = session.map(|session| &session.resets);
    let deaths = resets
        .into_iter()
        .flatten()
        .filter(|reset| reset.at_ms >= since);
    let is_too_often = deaths.count() >= MAX_DEATHS;
    let error = is_too_often.then(|| {
        let message =
            format!("its Spark application died {MAX_DEATHS} times in 10 minutes: {reason}");
        ErrorClass::SparkUnreachable.error(message)
    });
    command::Kind::EndApplication(EndApplication {
        id: application.id.clone(),
        revision: application.revision,
        reason: reason.to_owned(),
        lost: true,
        next: (!is_too_often).then(|| NextApplication {
            application_id: Uuid::new_v4().to_string(),
            spark_session_id: Uuid::new_v4().to_string(),
        }),
        error,
    })
}

/// Returns the command that ends an application and its session, because the application could not be launched.
pub fn end_failed_application(application: &ApplicationRecord, reason: &str) -> command::Kind {
    let message = format!("Spark did not start the session's application: {reason}");
    command::Kind::EndApplication(EndApplication {
        id: application.id.clone(),
        reason: message.clone(),
        error: Some(ErrorClass::SparkUnreachable.error(message)),
        ..EndApplication::default()
    })
}

/// Returns the command that replaces the application's record in the registry. The new record has the next revision.
pub fn put_application(application: ApplicationRecord) -> command::Kind {
    let revision = application.revision.saturating_add(1);
    command::Kind::PutApplication(PutApplication {
        application: Some(ApplicationRecord {
            revision,
            ..application
        }),
    })
}

impl Service {
    /// Whether each new session gets its own application.
    pub(crate) fn launches(&self) -> bool {
        self.config().launches()
    }

    /// Returns the name of the endpoint for a new session, and the application to launch for the session. The
    /// application is `None` if sessions share Spark servers.
    pub(crate) fn endpoint_for(
        &self,
        session_id: &str,
        conf: &BTreeMap<String, String>,
    ) -> Result<(String, Option<NewApplication>), ServiceError> {
        if !self.launches() {
            return Ok((self.next_endpoint()?, None));
        }
        let config = self.config();
        let application = NewApplication {
            id: Uuid::new_v4().to_string(),
            conf: launch_conf(&config, conf),
        };
        Ok((format!("{ENDPOINT_PREFIX}{session_id}"), Some(application)))
    }

    /// Handles a report of a driver, and tells the driver whether to continue. The response to a running driver can
    /// take up to 2 s.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn on_driver_report(
        &self,
        caller: &Caller,
        id: &str,
        report: DriverReport,
    ) -> Result<DriverResponse, ServiceError> {
        let until = Instant::now() + MAX_RESPONSE_DELAY;
        if self.view(|registry| registry.application(id).is_some()) {
            self.inner
                .driver_reports
                .lock()
                .insert(id.to_owned(), Instant::now());
        }
        let wanted = loop {
            self.read_index(caller).await?;
            let now_ms = self.now_ms();
            let (wanted, change) =
                self.view(|registry| handle_report(registry, id, &report, now_ms));
            if let Some(change) = change {
                // The registry refuses the change if the application has changed since `handle_report` has read it.
                // Then the loop tries again.
                let applied = self.try_propose(caller, change).await?;
                if applied.is_ok() && report.phase != DriverPhase::Ended {
                    break wanted;
                }
            } else if wanted && report.phase == DriverPhase::Running {
                break self.is_wanted_until(id, &report.driver, until).await;
            } else {
                break wanted;
            }
        };
        if !wanted {
            self.inner.driver_reports.lock().remove(id);
        }
        Ok(DriverResponse {
            wanted,
            coordinators: self.rest_urls_for(id),
        })
    }

    /// Waits until `until`, and returns true. Returns false as soon as the application is ending or has another
    /// driver.
    async fn is_wanted_until(&self, id: &str, driver: &str, until: Instant) -> bool {
        let is_wanted = |registry: &Registry| {
            let known = registry.application(id);
            let known = known.filter(|known| known.state() != ApplicationState::Ending);
            known.is_some_and(|known| is_driver(known, driver))
        };
        while self.view(is_wanted) {
            if Instant::now() >= until {
                return true;
            }
            sleep(CHECK_INTERVAL).await;
        }
        false
    }

    /// Returns the REST URLs of all nodes. The first one belongs to the application's controller: the owner of its
    /// session, or the leader if the application has no session.
    fn rest_urls_for(&self, application: &str) -> Vec<String> {
        let controller = self.view(|registry| {
            let session = &registry.application(application)?.session_id;
            let session = session.parse::<SessionId>().ok()?;
            registry.session(&session).map(|session| session.owner_node)
        });
        let leader = || self.inner.registry.handle.leader().map(|leader| leader.0);
        self.rest_urls(controller.or_else(leader).unwrap_or_default())
    }

    /// Returns the REST URLs of all nodes. The first one belongs to the node with the id `first`.
    pub(crate) fn rest_urls(&self, first: u64) -> Vec<String> {
        self.view(|registry| {
            let mut nodes: Vec<_> = registry.nodes().collect();
            nodes.sort_by_key(|node| node.node_id != first);
            nodes.into_iter().map(|node| self.url_of(node)).collect()
        })
    }

    /// Returns the REST URL of a node; `None` if the node is not registered.
    pub(crate) fn rest_url(&self, node: NodeId) -> Option<String> {
        self.view(|registry| registry.node(node).map(|node| self.url_of(node)))
    }

    fn url_of(&self, node: &NodeRecord) -> String {
        let has_tls = self.inner.options.config.tls.certificate.is_some();
        let scheme = if has_tls { "https" } else { "http" };
        format!("{scheme}://{}", node.http)
    }
}

impl BackgroundService {
    /// Returns when the application's driver last sent a report to this node; `None` if it has sent none.
    pub fn last_driver_report(&self, application: &str) -> Option<Instant> {
        self.inner.driver_reports.lock().get(application).copied()
    }

    /// The connection to an application's driver, if the driver accepts calls.
    pub fn driver_endpoint(&self, application: &str) -> Option<Endpoint> {
        let driver = self.view(|registry| driver_of(registry, application))?;
        endpoint_of_driver(&driver).ok()
    }
}

fn is_driver(application: &ApplicationRecord, driver: &str) -> bool {
    let admitted = application.driver.as_ref();
    admitted.is_some_and(|admitted| admitted.process_id == driver)
}

/// Returns whether the driver should continue, and the command to propose because of its report, if any.
fn handle_report(
    registry: &Registry,
    id: &str,
    report: &DriverReport,
    now_ms: u64,
) -> (bool, Option<command::Kind>) {
    let Some(known) = registry.application(id) else {
        return (false, None);
    };
    let is_admitted = is_driver(known, &report.driver);
    match (known.state(), report.phase) {
        (ApplicationState::Ending, DriverPhase::Ended) if is_admitted => {
            let id = known.id.clone();
            let remove = command::Kind::RemoveApplication(RemoveApplication { id });
            (false, Some(remove))
        }
        (ApplicationState::Ending | ApplicationState::Unspecified, _) => (false, None),
        (ApplicationState::Starting, DriverPhase::Starting) => {
            let is_first = known.driver.is_none() && knows_secret(known, report);
            let admitted = is_first.then(|| {
                put_application(ApplicationRecord {
                    driver: Some(Driver {
                        process_id: report.driver.clone(),
                        ..Driver::default()
                    }),
                    ..known.clone()
                })
            });
            (is_first || is_admitted, admitted)
        }
        (ApplicationState::Starting, DriverPhase::Ready)
            if is_admitted && knows_secret(known, report) =>
        {
            (true, Some(put_application(ready(known, report))))
        }
        (_, DriverPhase::Failed) if is_admitted => {
            (false, Some(end_failed_application(known, &report.reason)))
        }
        (_, DriverPhase::Ended) if is_admitted => {
            let reason = "its driver has ended by itself";
            (
                false,
                Some(end_lost_application(registry, known, reason, now_ms)),
            )
        }
        (_, DriverPhase::Running) if is_admitted => (true, new_executors(known, report)),
        _ => (is_admitted, None),
    }
}

fn knows_secret(known: &ApplicationRecord, report: &DriverReport) -> bool {
    let expected = known
        .launch
        .as_ref()
        .map(|launch| launch.secret_hash.as_slice());
    let shown = report.secret.as_deref().unwrap_or_default();
    !shown.is_empty() && expected == Some(Sha256::digest(shown).as_slice())
}

/// Returns the application's new record, with the address of its driver. The secret of the launch is removed from the
/// record, so that nobody can use the secret again.
fn ready(known: &ApplicationRecord, report: &DriverReport) -> ApplicationRecord {
    let mut next = known.clone();
    next.set_state(ApplicationState::Ready);
    next.launch = next.launch.map(|launch| Launch {
        secret_hash: Vec::new(),
        waits_for: String::new(),
        ..launch
    });
    next.driver = Some(Driver {
        process_id: report.driver.clone(),
        host: report.host.clone(),
        port: report.port.into(),
        token: report.token.clone(),
        spark_application_id: report.spark_application_id.clone(),
        ui_url: report.ui_url.clone(),
        executors: report.executors,
        lacks_executors: report.lacks_executors,
    });
    next
}

fn new_executors(known: &ApplicationRecord, report: &DriverReport) -> Option<command::Kind> {
    let before = known.driver.as_ref()?;
    let driver = Driver {
        executors: report.executors,
        lacks_executors: report.lacks_executors,
        ..before.clone()
    };
    let is_new = known.state() == ApplicationState::Ready && *before != driver;
    is_new.then(|| {
        put_application(ApplicationRecord {
            driver: Some(driver),
            ..known.clone()
        })
    })
}
