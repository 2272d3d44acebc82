//! Checks the setting `session.default`.

use libra_proto::admin::DiagnoseResponse;

use super::{Check, Facts, Findings, Severity};

const KEY: &str = "libra.session.default";
const SET: &str = "libra admin settings set session.default";

/// Adds at most one finding, because the setting belongs to the cluster.
pub(super) fn judge(facts: &Facts, findings: &mut Findings) {
    // Nodes of the version before do not know the setting, and nodes that lag may have an old value.
    let diagnoses = facts.diagnosed().map(|(_, diagnosis)| diagnosis);
    let knowing = diagnoses.filter(|diagnosis| !in_force(diagnosis, KEY).is_empty());
    let Some(newest) = knowing.max_by_key(|diagnosis| diagnosis.settings_version) else {
        return;
    };
    if in_force(newest, "libra.session.mode") != "SHARED" || in_force(newest, KEY) != "shared" {
        return;
    }
    if in_force(newest, "libra.rights") == "on" {
        findings.add(
            Check::Settings,
            Severity::Problem,
            None,
            "rights are on, but session.default is shared: with a temporary view, USE or SET, any user can change \
             the answers that others get in the session `default`",
            format!("give each user a session of their own: {SET} per-user"),
        );
    } else if newest.unchosen_settings.iter().any(|key| key == KEY) {
        findings.add(
            Check::Settings,
            Severity::Note,
            None,
            "session.default is shared, as before the upgrade; a new cluster starts with per-user if users log in",
            format!("give each user a session of their own: {SET} per-user; or keep it as it is: {SET} shared"),
        );
    }
}

/// The value of a setting in the cluster; empty if the node does not know it.
fn in_force<'a>(diagnosis: &'a DiagnoseResponse, key: &str) -> &'a str {
    let setting = diagnosis.settings.iter().find(|setting| setting.key == key);
    setting.map_or("", |setting| &setting.in_force)
}
