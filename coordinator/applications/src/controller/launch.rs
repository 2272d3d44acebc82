//! Starts spark-submit for an application.

use std::path::PathBuf;

use libra_actors::ports::RegistryPort as _;
use libra_config::Config;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{ApplicationRecord, Launch};
use libra_service::{end_failed_application, plugin, put_application};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::Controller;
use crate::attempt::Attempt;
use crate::command::{self, LaunchSpec};

impl Controller {
    /// Launches an application. `failures` is the number of its drivers that have died during startup. If the
    /// application cannot be launched, returns the change that ends it.
    pub(super) async fn launch(
        &mut self,
        config: &Config,
        application: &ApplicationRecord,
        failures: u32,
    ) -> Option<Change> {
        let spark_home = &config.spark.launch.spark_home;
        let jar = match &config.spark.launch.jar {
            Some(_) => PathBuf::new(),
            None => match crate::plugin_jar(&self.folder, spark_home).await {
                Ok(jar) => jar,
                Err(reason) => return Some(end_failed_application(application, &reason)),
            },
        };
        let secret = new_secret();
        let before = application.launch.as_ref();
        let launch = Launch {
            attempt: before.map_or(0, |it| it.attempt).saturating_add(1),
            failures,
            node_id: self.registry.node_id().0,
            boot_id: self.identity.boot_id(),
            at_ms: self.service.now_ms(),
            secret_hash: Sha256::digest(&secret).to_vec(),
            ..Launch::default()
        };
        let application = ApplicationRecord {
            launch: Some(launch),
            driver: None,
            ..application.clone()
        };
        // Before spark-submit starts, the registry must show that a driver may exist.
        if !self.propose(put_application(application.clone())).await {
            return None;
        }
        let coordinators = self.service.rest_urls(self.registry.node_id().0);
        let own = coordinators.first().cloned().unwrap_or_default();
        let certificates = certificates(config);
        let jar_url = format!("{own}{}", plugin::JAR_PATH);
        let spec = LaunchSpec {
            config,
            application: &application,
            secret: &secret,
            certificates: &certificates,
            coordinators: &coordinators,
            jar: &command::jar(&config.spark.launch, &jar, &jar_url),
        };
        match Attempt::start(&self.folder, &spec) {
            Ok(attempt) => {
                tracing::info!(
                    application = application.id,
                    session_id = application.session_id,
                    attempt = attempt.process.attempt,
                    "launching a Spark application"
                );
                self.has_files.insert(application.id.clone());
                self.attempts.insert(application.id, attempt);
                None
            }
            Err(error) => {
                let home = spark_home.display();
                let reason = format!("cannot run bin/spark-submit of {home}: {error}");
                Some(end_failed_application(&application, &reason))
            }
        }
    }
}

/// A random text that proves to coordinators that Libra has launched a driver.
pub fn new_secret() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

/// The CAs that a driver must trust to reach this cluster's REST port. Empty if Java's default CAs are enough.
pub fn certificates(config: &Config) -> String {
    let tls = &config.tls;
    // If there is a separate certificate for connections between nodes, the certificate of the REST port is from a
    // public CA, which Java trusts.
    let ca = tls
        .node_ca
        .as_ref()
        .filter(|_| tls.node_certificate.is_none());
    ca.and_then(|ca| std::fs::read_to_string(ca).ok())
        .unwrap_or_default()
}
