//! Chooses the server group and the server of a new session.

use std::collections::BTreeMap;

use libra_config::Config;
use libra_proto::registry::{CreateSession, NewServer, ServerGroupSettings, Sharing};
use libra_proto::text::hex;
use libra_proto::types::{
    AS_USER_PREFIX, FILE_HASH_KEY, MAX_FAILED_STARTS, exclusive_name, group_name,
};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::sessions::conf::is_launch_key;
use crate::{ErrorCode, ServerService, ServiceError};

/// Returns the Spark settings that an exclusive server gets in addition to those of the configuration file: those of
/// its group, those of its session that Spark reads only at launch, and `FILE_HASH_KEY`.
pub fn launch_conf(
    config: &Config,
    group: &ServerGroupSettings,
    session: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let own = session
        .iter()
        .filter(|(key, _)| is_launch_key(key) || group.conf.contains_key(*key));
    let mut conf = group.conf.clone();
    conf.extend(own.map(|(key, value)| (key.clone(), value.clone())));
    let spark = &config.spark;
    let text = format!(
        "{:?}{:?}{:?}{:?}",
        spark.launch.master, spark.conf, spark.launch.conf, spark.catalog
    );
    let prefix = if spark.launch.hadoop.runs_as_user() {
        AS_USER_PREFIX
    } else {
        ""
    };
    conf.insert(
        FILE_HASH_KEY.to_owned(),
        format!("{prefix}{}", hex(&Sha256::digest(text))),
    );
    conf
}

impl ServerService {
    pub(crate) fn sharing(&self, group: &str) -> Sharing {
        self.core.view(|registry| registry.sharing(group))
    }

    /// Whether each server of the group belongs to one session.
    pub(crate) fn is_exclusive(&self, group: &str) -> bool {
        self.sharing(group).is_exclusive()
    }

    /// Sets the server of a new session, and what to launch if it gets one of its own. Returns whether the
    /// server has changed.
    ///
    /// # Errors
    /// When no server of its group can take the session.
    pub(crate) fn place(&self, create: &mut CreateSession) -> Result<bool, ServiceError> {
        let (config, group) = (self.core.config(), group_name(&create.server_group));
        let exclusive = self.core.view(|registry| {
            registry
                .group_settings(group)
                .filter(|it| it.is_exclusive())
                .cloned()
        });
        let server = match exclusive.as_ref().map(ServerGroupSettings::sharing) {
            None => self.next_server(group)?,
            Some(level) if level.mode() == Some(config.session.mode) => {
                exclusive_name(&create.session_id)
            }
            Some(level) => {
                let message = format!(
                    "the server group {group} has the sharing level {}, which does not work with this cluster's \
                     session mode",
                    level.label()
                );
                return Err(ServiceError::new(ErrorCode::ModeShared, message));
            }
        };
        create.new_server = exclusive.map(|settings| NewServer {
            id: Uuid::new_v4().to_string(),
            conf: launch_conf(&config.for_group(group), &settings, &create.conf),
        });
        Ok(std::mem::replace(&mut create.server, server) != create.server)
    }

    /// Chooses the server for the next session of a group with shared servers. A fixed server that is down is chosen
    /// only if all are down. The session then starts as soon as its server is back.
    ///
    /// # Errors
    /// When no server takes new sessions.
    pub(crate) fn next_server(&self, group: &str) -> Result<String, ServiceError> {
        self.core
            .options
            .servers
            .least_loaded(group, &[], |_| true)
            .ok_or_else(|| {
                let message = format!("the server group {group} has no server, or all are drained");
                ServiceError::new(ErrorCode::NoServer, message)
            })
    }

    /// Fails with Spark's reason if the group has no server because their starts keep failing.
    pub(crate) fn refuse_if_starts_fail(&self, group: &str) -> Result<(), ServiceError> {
        let failed = self.core.view(|registry| {
            let has_none = registry
                .launched_in(group)
                .all(|it| it.is_ending() || it.draining);
            let failed = registry.server_group(group)?.failed_starts.clone();
            failed.filter(|it| has_none && it.count >= MAX_FAILED_STARTS)
        });
        let Some(failed) = failed else { return Ok(()) };
        let message = format!(
            "{} servers of the server group {group} have failed to start. The last one: {}",
            failed.count, failed.reason
        );
        Err(ServiceError::new(ErrorCode::SparkUnusable, message))
    }
}
