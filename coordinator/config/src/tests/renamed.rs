//! An old name stops the start, and the message has the new one.

use libra_proto::renamed::{CONFIG_KEYS, SPARK_KEYS};

use super::load;
use crate::Key;

#[test]
fn an_old_key_in_the_file_or_on_the_command_line_stops_the_start() {
    let nested = (
        "libra.security.proxies.hue.users",
        "libra.security.proxy-users",
    );
    let relaxed = ("libra.results.soleWriter", "libra.tables.writers");
    for (old, new) in CONFIG_KEYS.into_iter().chain([nested, relaxed]) {
        assert!(Key::find(new).is_some(), "{new}");
        for loaded in [
            load(&format!("{old}: x"), &[], &[]),
            load("", &[], &[&format!("{old}=x")]),
        ] {
            let error = loaded.unwrap_err();
            assert!(error.contains(&format!("was replaced by {new}")), "{error}");
        }
    }
}

#[test]
fn an_old_variable_stops_the_start_and_names_the_new_variable() {
    for (old, new, value) in [
        ("LIBRA_RIGHTS", "LIBRA_AUTHORIZATION", "off"),
        (
            "LIBRA_RESULTS_SOLEWRITER",
            "LIBRA_TABLES_WRITERS",
            "cluster",
        ),
        (
            "LIBRA_SPARK_LAUNCH_REFUSE",
            "LIBRA_SPARK_LAUNCH_DENIED_KEYS",
            "spark.a",
        ),
    ] {
        let error = load("", &[(old, value)], &[]).unwrap_err();
        assert!(error.contains(&format!("was replaced by {new}")), "{error}");
        assert!(load("", &[(new, value)], &[]).unwrap().warnings.is_empty());
    }
}

#[test]
fn an_old_plug_in_key_among_spark_settings_stops_the_start() {
    for map in ["config", "launch.config", "server-groups.bi.config"] {
        for (old, new) in SPARK_KEYS {
            let error = load(&format!("spark.{map}.{old}: x"), &[], &[]).unwrap_err();
            assert!(error.contains(&format!("was replaced by {new}")), "{error}");
        }
    }
}
