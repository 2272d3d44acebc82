//! Checks that `deploy/application.yml` matches the table of keys.

use std::fmt::Write;
use std::path::PathBuf;

use super::*;

const HEAD: &str = "\
# All settings of Libra with their defaults. Keys can be nested or dotted, and can use kebab, camel or
# snake case. Environment variables override this file (LIBRA_SESSION_MAX_SESSIONS, LIBRA_SPARK_REMOTE,
# …: lists and maps as JSON or separated by commas), and `--set key=value` overrides both. Relative
# paths start at the folder of this file. The name of a duration ends with its unit; sizes are in
# bytes, or in KiB, MiB, GiB, TiB. Libra does not start with unknown keys or wrong values.
#
# A value can name environment variables, as in Spring: ${NAME}, or ${NAME:default}.
#
# The settings that `libra admin settings list` shows apply to the whole cluster. A new cluster takes
# them from this file. Later, `libra admin settings set` changes them on all nodes without a restart.
# A cluster of one keeps using this file for every setting that no command has changed.
";

fn reference() -> String {
    let mut text = HEAD.to_owned();
    let mut open: Vec<&str> = Vec::new();
    for key in keys_by_section() {
        let (sections, name) = place(key.path);
        let kept = open
            .iter()
            .zip(&sections)
            .take_while(|(a, b)| a == b)
            .count();
        for (depth, section) in sections.iter().enumerate().skip(kept) {
            writeln!(text, "{}{section}:", "  ".repeat(depth)).unwrap();
        }
        let indent = "  ".repeat(sections.len());
        writeln!(text, "{indent}# {}.", key.doc).unwrap();
        match (name, key.default) {
            ("", _) => {}
            // YAML 1.1 reads the bare word as `false`.
            (name, Some("off")) => writeln!(text, "{indent}{name}: \"off\"").unwrap(),
            (name, Some(default)) => writeln!(text, "{indent}{name}: {default}").unwrap(),
            (name, None) => writeln!(text, "{indent}# {name}:").unwrap(),
        }
        open = sections;
    }
    text
}

/// All keys, with those of each section together. A section stands where its first key is declared.
fn keys_by_section() -> Vec<&'static Key> {
    let first_in = |section: &[&str]| {
        KEYS.iter()
            .position(|key| place(key.path).0.starts_with(section))
    };
    let mut keys: Vec<_> = KEYS.iter().enumerate().collect();
    keys.sort_by_cached_key(|(index, key)| {
        let (sections, _) = place(key.path);
        let starts = (1..=sections.len()).filter_map(|depth| first_in(&sections[..depth]));
        starts.chain([*index]).collect::<Vec<_>>()
    });
    keys.into_iter().map(|(_, key)| key).collect()
}

/// Splits a path into sections and name. Spark's keys stay dotted; the map of these keys has no name.
fn place(path: &str) -> (Vec<&str>, &str) {
    if let Some(name) = path.strip_prefix("spark.config") {
        return (vec!["spark", "config"], name.trim_start_matches('.'));
    }
    let mut sections: Vec<_> = path.split('.').collect();
    let name = sections.pop().unwrap();
    (sections, name)
}

fn file() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../deploy/application.yml")
}

#[test]
fn the_reference_file_has_every_key_default_and_meaning() {
    let expected = reference();
    let found = std::fs::read_to_string(file()).unwrap_or_default();
    if found != expected {
        let rendered = std::env::temp_dir().join("libra-application.yml");
        std::fs::write(&rendered, expected).unwrap();
        panic!(
            "deploy/application.yml is not what the table of keys renders: {}",
            rendered.display()
        );
    }
}

#[test]
fn the_reference_file_reads_as_the_defaults() {
    let mut config = load_file(file()).unwrap().config;
    config.node.data_dir = Config::default().node.data_dir;
    assert_eq!(config, Config::default());
}
