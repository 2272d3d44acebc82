//! Settings that apply to the whole cluster. The registry stores them, and they override a node's file.
//!
//! A new cluster takes these settings from the file of its first node. Later only commands change them. The registry
//! stores only values that somebody chose, so all other settings follow the defaults of the installed version.
//!
//! - `table`: the list of the settings. `decide`: the commands that store settings in the registry.
//! - [`EffectiveConfig`]: the configuration that a node uses.

mod decide;
mod effective_config;
mod table;

pub use decide::{InvalidSetting, RegistrySettings, next_change_command, next_startup_command};
pub use effective_config::{EffectiveConfig, SettingsSource};
pub use table::{SettingView, differing, is_fixed, settings_of, views};
