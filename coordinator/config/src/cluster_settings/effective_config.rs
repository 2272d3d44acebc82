//! The configuration that a node uses: its own, overridden by the cluster's settings.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::decide::RegistrySettings;
use crate::Config;

/// This node's copy of the settings in the registry.
pub trait SettingsSource: Send + Sync + 'static {
    /// The version of the settings, or 0 if there are none. Called for each request, so it must be cheap.
    fn version(&self) -> u64;
    fn read(&self) -> RegistrySettings;
}

/// The configuration that this node uses. Cheap to clone.
///
/// **Invariant:** each call checks the registry, so a change takes effect as soon as this node has applied it.
#[derive(Clone)]
pub struct EffectiveConfig(Arc<Inner>);

struct Inner {
    source: Box<dyn SettingsSource>,
    own: Arc<Config>,
    /// The configuration that was returned last, and the version of the cluster's settings in it.
    newest: Mutex<(u64, Arc<Config>)>,
}

impl fmt::Debug for EffectiveConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EffectiveConfig").finish_non_exhaustive()
    }
}

impl EffectiveConfig {
    /// `own` is the node's own configuration.
    pub fn new(source: impl SettingsSource, own: Arc<Config>) -> Self {
        let newest = Mutex::new((0, Arc::clone(&own)));
        let source = Box::new(source);
        Self(Arc::new(Inner {
            source,
            own,
            newest,
        }))
    }

    /// The node's own configuration, without the cluster's settings.
    pub fn own(&self) -> &Config {
        &self.0.own
    }

    /// Returns the current configuration, with the cluster's settings.
    pub fn config(&self) -> Arc<Config> {
        let present = self.0.source.version();
        let mut newest = self.0.newest.lock();
        if newest.0 != present {
            let registry = self.0.source.read();
            let version = registry.settings.map_or(0, |settings| settings.version);
            *newest = (version, Arc::new(registry.effective_config(&self.0.own)));
        }
        Arc::clone(&newest.1)
    }
}
