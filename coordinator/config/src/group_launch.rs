//! A server group's own `master`, `spark-home` and `jar`.
//!
//! **Invariant:** they come only from the node's configuration, never from an API or the registry. The node runs the
//! programs in `spark-home` as its own user, and gives the secrets of a launch to `master`.

use std::path::PathBuf;

use super::launch::{Launch, master};
use super::parse::{Allowed, path, text};

/// What a server group overrides in `spark.launch`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupLaunch {
    pub master: Option<String>,
    pub spark_home: Option<PathBuf>,
    pub jar: Option<String>,
}

impl GroupLaunch {
    pub(super) const KEYS: [&str; 3] = ["master", "spark-home", "jar"];

    /// Finds a key of [`Self::KEYS`] in any spelling.
    pub(super) fn find_key(given: &str) -> Option<&'static str> {
        let letters = |key: &str| key.replace(['-', '_'], "").to_ascii_lowercase();
        Self::KEYS
            .into_iter()
            .find(|it| letters(it) == letters(given))
    }

    /// Sets one of [`Self::KEYS`].
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<(), Allowed> {
        match key {
            "master" => self.master = Some(master(value)?),
            "spark-home" => self.spark_home = Some(path(value)?),
            _ => self.jar = Some(text(value)?),
        }
        Ok(())
    }

    pub(super) fn applied_to(&self, common: &Launch) -> Launch {
        let (own, common) = (self.clone(), common.clone());
        Launch {
            master: own.master.or(common.master),
            // A jar fits only one Spark version, so a group with its own Spark does not inherit the jar.
            jar: own.jar.or(common.jar.filter(|_| own.spark_home.is_none())),
            spark_home: own.spark_home.unwrap_or(common.spark_home),
            ..common
        }
    }
}
