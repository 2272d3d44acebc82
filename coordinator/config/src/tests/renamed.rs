//! An old name stops the start, and the message has the new one.

use libra_proto::renamed::{CONFIG_KEYS, SPARK_KEYS};

use super::load;
use crate::Key;

#[test]
fn startup_fails_if_a_key_has_its_old_name() {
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
fn an_obsolete_environment_variable_is_rejected_with_its_new_name() {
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
fn startup_fails_if_a_plugin_setting_has_its_old_name() {
    for map in ["config", "launch.config", "server-groups.bi.config"] {
        for (old, new) in SPARK_KEYS {
            let error = load(&format!("spark.{map}.{old}: x"), &[], &[]).unwrap_err();
            assert!(error.contains(&format!("was replaced by {new}")), "{error}");
        }
    }
}
