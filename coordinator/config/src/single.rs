//! Finds a single key by its name, and sets its value.

use super::declaration::Bind;
use super::keys::{KEYS, Key};
use super::relaxed::{Target, nearest, target};
use super::settings::Config;
use super::validate;

/// Prefixes of keys that users may leave out.
const SECTIONS: [&str; 3] = ["", "libra.", "spark.config."];

impl Key {
    /// Finds a key by its path, with or without the prefix `libra.` or `spark.config.`. Kebab, camel and snake case are
    /// equal.
    pub fn find(name: &str) -> Option<&'static Self> {
        let paths = SECTIONS.iter().map(|section| format!("{section}{name}"));
        let mut keys = paths.filter_map(|path| match target(&path) {
            Target::Key(key) => Some(key),
            Target::Entry(..) | Target::Section(_) | Target::Below(_) | Target::Unknown => None,
        });
        keys.next()
    }

    /// Returns the key that a misspelled name most likely means. `None` if no key is similar.
    pub fn nearest(name: &str) -> Option<&'static Self> {
        let path = nearest(name)?;
        KEYS.iter().find(|key| key.path == path)
    }

    /// The key's path without `libra.` or `spark.config.`.
    pub fn name(&self) -> &'static str {
        let sections = SECTIONS.iter().rev();
        let mut names = sections.filter_map(|section| self.path.strip_prefix(section));
        names.next().unwrap_or(self.path)
    }

    /// Describes the values that this key allows.
    pub fn allowed(&self) -> String {
        // A parser refuses an empty text with this description.
        let refusal = match &self.bind {
            Bind::One(bind) => bind(&mut Config::blank(), ""),
            Bind::List(bind) => bind(&mut Config::blank(), &[String::new()]),
            Bind::Map(_) => Err("a map, such as {key: value}".to_owned()),
            Bind::Lists(_) => Err("a map of lists, such as {name: {groups: [a, b]}}".to_owned()),
        };
        refusal.err().unwrap_or_else(|| "one value".to_owned())
    }

    /// Parses a value and stores it in `config`.
    ///
    /// # Errors
    /// If the value is not allowed: a description of the allowed values. `config` is unchanged then.
    pub fn put(&self, config: &mut Config, value: &str) -> Result<(), String> {
        match &self.bind {
            Bind::One(bind) => bind(config, value),
            Bind::List(_) | Bind::Map(_) | Bind::Lists(_) => Err("one value".to_owned()),
        }
    }
}

impl Config {
    /// Finds limits that contradict each other. Returns the paths of their keys, and a description of the problem.
    pub(crate) fn contradicting_limits(&self) -> Option<(Vec<&'static str>, String)> {
        let contradiction = validate::limits(self)?;
        Some((contradiction.keys, contradiction.problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_found_by_its_name_and_by_its_path() {
        for key in KEYS.iter() {
            for name in [key.path, key.name()] {
                let found = Key::find(name).map(|found| found.path);
                assert_eq!(found, Some(key.path), "{name}");
            }
        }
        assert_eq!(
            Key::find("session.maxSessions").map(Key::name),
            Some("session.max-sessions")
        );
        assert!(Key::find("session").is_none() && Key::find("").is_none());
    }
}
