//! How commands name the settings of the cluster.

/// The only setting that no command can change.
pub const SESSION_MODE: &str = "session.mode";

/// Returns the name of a setting, given its key in the configuration file: `session.max-sessions` for
/// `libra.session.max-sessions`.
pub fn setting_name(key: &str) -> &str {
    let name = key.strip_prefix("libra.");
    name.or_else(|| key.strip_prefix("spark.config."))
        .unwrap_or(key)
}

/// The `libra admin settings set` command that applies the values of a node's file to the cluster. `settings` contains
/// names and values. `None` if no command can change these settings.
pub fn settings_set_command<'a>(
    settings: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<String> {
    let settings = settings.filter(|(name, _)| *name != SESSION_MODE);
    let pairs: Vec<String> = settings
        .map(|(name, file)| format!(" {name} {file}"))
        .collect();
    (!pairs.is_empty()).then(|| format!("libra admin settings set{}", pairs.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suggested_settings_command_omits_the_session_mode() {
        let differing = [("session.mode", "ISOLATED"), ("scheduler.slots", "20")];
        assert_eq!(
            settings_set_command(differing.into_iter()).as_deref(),
            Some("libra admin settings set scheduler.slots 20")
        );
        assert_eq!(settings_set_command(differing[..1].iter().copied()), None);
    }
}
