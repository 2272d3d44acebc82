//! Launches standby applications before sessions need them.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions};
use libra_config::Config;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{ApplicationRecord, ApplicationState, EndApplication};
use libra_service::{BackgroundService, launch_conf, put_application};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::{Application, Controller};
use crate::decide;

/// Delay before Libra replaces a standby application that a session has taken. The delay gives priority to the
/// session's first statement.
const REPLACEMENT_DELAY: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// With 14 rounds, taking over a session costs less than a second. With 3 rounds, it costs twice as much.
const WARM_UP_ROUNDS: usize = 14;

impl Controller {
    /// Launches and ends standby applications until there are as many as configured.
    pub(super) async fn stand_by(&mut self, config: &Config, all: &[Application]) {
        let applications: Vec<_> = all.iter().map(|application| &application.record).collect();
        let wanted = if config.launches() {
            config.spark.launch.standby as usize
        } else {
            0
        };
        let conf = launch_conf(config, &BTreeMap::new());
        let (excess, missing) = decide::standby(&applications, &conf, wanted);
        for application in excess {
            self.propose(Change::EndApplication(EndApplication {
                id: application.id.clone(),
                revision: application.revision,
                reason: "no session needs it".to_owned(),
                ..EndApplication::default()
            }))
            .await;
        }
        if missing == 0 {
            self.missing_since = None;
            return;
        }
        let missing_since = self.missing_since.get_or_insert_with(Instant::now);
        if missing_since.elapsed() < REPLACEMENT_DELAY {
            return;
        }
        for _ in 0..missing {
            let mut application = ApplicationRecord {
                id: Uuid::new_v4().to_string(),
                conf: conf.clone(),
                ..ApplicationRecord::default()
            };
            application.set_state(ApplicationState::Starting);
            self.propose(put_application(application)).await;
        }
    }

    /// Warms up a standby application by running statements in it, because the first statement of an application takes
    /// seconds. Does nothing if the warm-up has already begun.
    pub(super) fn warm_up(&mut self, id: &str) {
        if self.warming.contains_key(id) {
            return;
        }
        let (service, registry, client) =
            (self.service.clone(), self.registry.clone(), self.client);
        let application = id.to_owned();
        let task = tokio::spawn(async move {
            if let Err(reason) = warm_up(&service, &application, client).await {
                tracing::debug!(application, reason, "an application that stands by is cold");
                // Once this task has ended, the next check starts the warm-up again. So the task waits before it ends.
                return sleep(RETRY_DELAY).await;
            }
            let record = registry.view(|registry| registry.application(&application).cloned());
            if let Some(record) = record.filter(|record| record.session_id.is_empty()) {
                let warm = put_application(ApplicationRecord {
                    warm: true,
                    ..record
                });
                let _ = registry.propose(warm).await;
            }
        });
        self.warming
            .insert(id.to_owned(), AbortOnDropHandle::new(task));
    }
}

/// Warms up the Spark server of an application.
async fn warm_up(
    service: &BackgroundService,
    application: &str,
    options: ClientOptions,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let endpoint = service
        .driver_endpoint(application)
        .ok_or("it has no address")?;
    let client = Client::new(&endpoint, options)?;
    Ok(client.warm_up(WARM_UP_ROUNDS).await?)
}
