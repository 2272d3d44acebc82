//! Session configuration: which keys can be set, and the errors for others.

use libra_proto::spark::KeyValue;
use libra_proto::spark::config_request::operation::OpType;

use super::session::Session;
use super::settings::{Profile, Settings};
use super::{Caller, Engine, Millis, RpcError, SparkError};

/// Default settings of a session.
const DEFAULTS: &[(&str, &str)] = &[("spark.sql.session.timeZone", "Etc/UTC")];

const STATIC: &[&str] = &[
    "spark.sql.warehouse.dir",
    "spark.sql.extensions",
    "spark.sql.catalogImplementation",
];

impl Engine {
    /// `Config`. Returns the server-side session id and the requested pairs.
    ///
    /// # Errors
    /// Spark's errors: a session that changed or closed, a key that is unknown or cannot be set.
    pub fn config(
        &mut self,
        now: Millis,
        caller: &Caller,
        request: OpType,
    ) -> Result<(String, Vec<KeyValue>), RpcError> {
        self.advance(now);
        let key = self.session_or_new(now, caller)?;
        let session = self.sessions.get_mut(&key).ok_or(RpcError::Unavailable)?;
        match session.configure(&self.settings, request) {
            Ok(pairs) => Ok((self.server_id(&key), pairs)),
            Err(error) => Err(self.fail(&key, error)),
        }
    }
}

/// Settings that describe the driver, from which clients detect its features. Sail has no
/// application, but reports the defaults of the Spark whose Python package it finds.
fn driver_conf(settings: &Settings, key: &str) -> Option<String> {
    let profile = settings.profile;
    match key {
        "spark.app.id" if profile != Profile::Sail => Some("stub-application".into()),
        "spark.connect.session.inactiveOperations.cacheExpiration"
            if profile.remembers_operations() || profile == Profile::Sail =>
        {
            Some(format!("{}ms", settings.operation_memory_ms))
        }
        "spark.connect.session.manager.defaultSessionTimeout" => {
            Some(format!("{}ms", settings.session_timeout_ms))
        }
        _ => None,
    }
}

impl Session {
    fn configure(
        &mut self,
        settings: &Settings,
        request: OpType,
    ) -> Result<Vec<KeyValue>, SparkError> {
        let read = |key: String, default: Option<String>| KeyValue {
            value: driver_conf(settings, &key).or(self.conf(&key)).or(default),
            key,
        };
        match request {
            OpType::Get(get) => {
                let pairs: Vec<_> = get.keys.into_iter().map(|key| read(key, None)).collect();
                match pairs.iter().find(|pair| pair.value.is_none()) {
                    Some(unknown) => Err(SparkError::conf_not_found(&unknown.key)),
                    None => Ok(pairs),
                }
            }
            OpType::GetOption(get) => Ok(get.keys.into_iter().map(|key| read(key, None)).collect()),
            OpType::GetWithDefault(get) => Ok(get
                .pairs
                .into_iter()
                .map(|it| read(it.key, it.value))
                .collect()),
            OpType::Set(set) => {
                for pair in set.pairs {
                    self.set_conf(settings.profile, &pair.key, pair.value())?;
                }
                Ok(Vec::new())
            }
            other => Err(SparkError::unsupported(&format!("{other:?}"))),
        }
    }

    /// Sets one key.
    pub(super) fn set_conf(
        &mut self,
        profile: Profile,
        key: &str,
        value: &str,
    ) -> Result<(), SparkError> {
        if profile == Profile::Sail && key.starts_with("spark.") {
            return Err(SparkError::unsupported(key));
        }
        modifiable(key)?;
        self.conf.insert(key.into(), value.into());
        Ok(())
    }

    /// The value of a key, set or default.
    pub(super) fn conf(&self, key: &str) -> Option<String> {
        self.conf.get(key).cloned().or_else(|| {
            DEFAULTS
                .iter()
                .find(|(name, _)| *name == key)
                .map(|(_, value)| (*value).into())
        })
    }
}

fn modifiable(key: &str) -> Result<(), SparkError> {
    let is_static = STATIC.contains(&key);
    let is_core = key.starts_with("spark.executor.")
        || key.starts_with("spark.driver.")
        || key == "spark.scheduler.mode"
        || key == "spark.master";
    if is_static || is_core {
        return Err(SparkError::cannot_modify(key, is_static));
    }
    Ok(())
}
