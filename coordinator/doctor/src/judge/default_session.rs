//! Checks the setting `session.default`.

use libra_proto::admin::{DiagnoseResponse, ServerGroup};

use super::{Check, Facts, Findings, Severity, listed};

const KEY: &str = "libra.session.default";
const SET: &str = "libra admin settings set session.default";

/// Looks at one node only, because the setting belongs to the cluster.
pub(super) fn judge(facts: &Facts, findings: &mut Findings) {
    // Nodes that lag may have an old value.
    let diagnoses = facts.diagnosed().map(|(_, diagnosis)| diagnosis);
    let Some(newest) = diagnoses.max_by_key(|diagnosis| diagnosis.settings_version) else {
        return;
    };
    if in_force(newest, "libra.session.mode") != "SHARED" || in_force(newest, KEY) != "shared" {
        return;
    }
    let groups = facts
        .server_groups
        .iter()
        .filter(|it| can_use_several_servers(it));
    let groups: Vec<_> = groups.map(|it| &it.name).collect();
    if !groups.is_empty() {
        findings.add(
            Check::Servers,
            Severity::Note,
            None,
            format!(
                "all users share the session `default`, and a session uses one server: its statements get nothing from \
                 further servers of the server group {}",
                listed(groups)
            ),
            format!("nothing, if other clients use these servers; otherwise: {SET} per-user"),
        );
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
    }
}

fn can_use_several_servers(group: &ServerGroup) -> bool {
    let max = group.settings.as_ref().map(|it| u64::from(it.max));
    !group.pools.is_empty() && max.unwrap_or(group.servers.len() as u64) > 1
}

/// The value of a setting in the cluster; empty if the node does not know it.
fn in_force<'a>(diagnosis: &'a DiagnoseResponse, key: &str) -> &'a str {
    let setting = diagnosis.settings.iter().find(|setting| setting.key == key);
    setting.map_or("", |setting| &setting.in_force)
}
