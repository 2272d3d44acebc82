//! Checks the server groups in which all users share the session `default`.

use libra_proto::admin::{DiagnoseResponse, ServerGroup, ServerGroupSettings};
use libra_proto::registry::Sharing;
use libra_proto::types::DEFAULT_GROUP;

use super::{Check, Facts, Findings, Severity};

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    // Nodes that lag may have an old value.
    let diagnoses = facts.diagnosed().map(|(_, diagnosis)| diagnosis);
    let newest = diagnoses.max_by_key(|diagnosis| diagnosis.settings_version);
    let has_authorization = newest.is_some_and(|it| in_force(it, "libra.authorization") == "on");
    let default = facts
        .server_groups
        .iter()
        .find(|it| it.name == DEFAULT_GROUP);
    let of_default = default.map_or(Sharing::Auto, own_level);
    for group in &facts.server_groups {
        let (name, level) = (&group.name, own_level(group));
        let remedy = format!("libra admin server-groups set {name} --sharing per-user");
        if level.or_inherited(of_default) == Sharing::Shared && can_use_several_servers(group) {
            findings.add(
                Check::Servers,
                Severity::Note,
                None,
                format!(
                    "all users share the session `default`, and a session runs on only one server, so their \
                     statements cannot use the other servers of the server group {name}"
                ),
                format!("no action needed if other clients use these servers; otherwise: {remedy}"),
            );
        }
        if level == Sharing::Shared && has_authorization {
            findings.add(
                Check::Settings,
                Severity::Problem,
                None,
                format!(
                    "authorization is on, but the sharing level is shared in the server group {name}: any user can change \
                     other users' query results in the session `default` with a temporary view, USE or SET"
                ),
                format!("give each user a session of their own: {remedy}"),
            );
        }
    }
}

fn own_level(group: &ServerGroup) -> Sharing {
    group
        .settings
        .as_ref()
        .map_or(Sharing::Auto, ServerGroupSettings::sharing)
}

fn can_use_several_servers(group: &ServerGroup) -> bool {
    let launched = group.settings.as_ref().filter(|it| !it.has_addresses);
    !group.pools.is_empty() && launched.map_or(group.servers.len(), |it| it.max as usize) > 1
}

/// The value of a setting in the cluster; empty if the node does not know it.
fn in_force<'a>(diagnosis: &'a DiagnoseResponse, key: &str) -> &'a str {
    let setting = diagnosis.settings.iter().find(|setting| setting.key == key);
    setting.map_or("", |setting| &setting.in_force)
}
