//! API types of server groups.

use std::collections::BTreeMap;

use libra_proto::admin::{self, ServerGroupKind, ServerState};
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::statement::non_empty;
use crate::whole::whole_opt;

/// Spark servers with equal settings. A pool names the server group in which its statements run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerGroup {
    /// The group's name.
    pub name: String,
    /// `fixed`: somebody else runs the servers. `elastic`: sessions share the servers, which Libra launches and ends with
    /// the load. `exclusive`: Libra launches a server for each session.
    #[schema(value_type = String, example = "elastic")]
    pub kind: ServerGroupKind,
    /// The settings, as `PUT` takes them; missing for fixed servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings: Option<ServerGroupSettings>,
    /// The pools whose statements run in the group.
    pub pools: Vec<String>,
    /// Number of servers that the load needs now.
    pub need: u32,
    /// The reason for `need`.
    pub why: String,
    /// The group's servers.
    pub servers: Vec<Server>,
    /// Number of live sessions without a server.
    pub parked_sessions: u64,
    /// Missing once a start has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_starts: Option<FailedStarts>,
    /// The last 100 changes, oldest first.
    pub changes: Vec<ServerGroupChange>,
    /// Need and servers of the last day, oldest first.
    pub samples: Vec<ServerGroupSample>,
}

/// All server groups.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServerGroupList {
    /// The group `default`, then the others by name.
    pub server_groups: Vec<ServerGroup>,
}

/// The settings of a server group. Responses have all fields.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ServerGroupSettings {
    /// Number of servers that run even without load; 0 by default.
    #[schema(maximum = 1000)]
    #[serde(deserialize_with = "whole_opt")]
    pub min: Option<u64>,
    /// Maximum number of servers; 4 by default. During a replacement there can be one more. A request can set up to 1000;
    /// a group that `libra.session.max-sessions` defines can show more.
    #[schema(minimum = 1)]
    #[serde(deserialize_with = "whole_opt")]
    pub max: Option<u64>,
    /// Number of warm servers beyond the need; 0 by default.
    #[schema(maximum = 1000)]
    #[serde(deserialize_with = "whole_opt")]
    pub spare: Option<u64>,
    /// How long the need must have been lower before a server is drained; 10 by default.
    #[schema(minimum = 0.001, maximum = 100000)]
    pub idle_minutes: Option<f64>,
    /// The age at which a server is replaced; 24 by default. 0 = never, else at least 0.001.
    #[schema(minimum = 0, maximum = 100000)]
    pub max_age_hours: Option<f64>,
    /// Number of statements that run at once on each server; by default 0, which means the setting `scheduler.slots`.
    #[schema(maximum = 100000)]
    #[serde(deserialize_with = "whole_opt")]
    pub slots: Option<u64>,
    /// Whether each session gets a server of its own; `false` by default. It cannot be changed later.
    pub exclusive: Option<bool>,
    /// Spark settings, on top of `spark.launch.config`. Secrets are hidden. A value that is sent back as it was shown
    /// keeps its secret.
    pub config: BTreeMap<String, String>,
}

/// A Spark server of a server group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Server {
    /// The server's id; the address of a fixed server.
    pub id: String,
    /// `starting`, `warming`, `ready`, `draining` or `ending`.
    #[schema(value_type = String, example = "ready")]
    pub state: ServerState,
    /// When it was launched, began to accept calls, was drained or began to end; missing for a fixed server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Why it was launched, drained or ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Number of its live sessions.
    pub sessions: u64,
    /// Number of slots in use.
    pub running: u32,
    /// Number of statements that wait for a slot.
    pub waiting: u32,
    /// Why it will be replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outdated: Option<String>,
    /// What Spark's cluster has no room for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// Whether the node that answers cannot use the server.
    pub unreachable: bool,
    /// The sessions that cannot leave the server.
    pub pinned_by: Vec<BlockedSession>,
}

/// A session that stays on its server, because it would lose something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockedSession {
    /// The session's id.
    pub session_id: String,
    /// What it would lose.
    pub loses: String,
    /// Why Libra cannot restore that.
    pub reason: String,
}

/// The starts of servers that have failed in a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedStarts {
    /// Their number.
    pub count: u32,
    /// When the last one failed.
    pub at: Timestamp,
    /// Why the last one failed.
    pub reason: String,
    /// Whether Spark's cluster had no room for the last one.
    pub lacked_room: bool,
}

/// A change of a server group, or of one of its servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ServerGroupChange {
    /// When it happened.
    pub at: Timestamp,
    /// `started`, `drained`, `undrained`, `outdated`, `ended`, `failed`, `abandoned`, `lost` or `configured`.
    pub action: String,
    /// The server's id; missing if the change is about the whole group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// Why it happened.
    pub reason: String,
    /// Number of servers that the load needed.
    pub need: u32,
    /// Number of servers that the group had afterwards.
    pub servers: u32,
}

/// The size of a server group, until the next sample.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ServerGroupSample {
    /// When the sample begins.
    pub at: Timestamp,
    /// Number of servers that the load needed.
    pub need: u32,
    /// Number of servers that the group had.
    pub servers: u32,
}

/// The answer to a request to replace the servers of a group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// `false` if the group has no server to replace, or if all are being replaced already.
    pub changed: bool,
    /// The group as it is now.
    pub server_group: ServerGroup,
}

impl From<admin::ServerGroup> for ServerGroup {
    fn from(group: admin::ServerGroup) -> Self {
        let kind = group.kind();
        let changes = group.changes.into_iter().map(|it| ServerGroupChange {
            at: Timestamp::at(it.at_ms),
            action: it.action,
            server: non_empty(&it.server),
            reason: it.reason,
            need: it.need,
            servers: it.servers,
        });
        let samples = group.samples.iter().map(|it| ServerGroupSample {
            at: Timestamp::at(it.at_ms),
            need: it.need,
            servers: it.servers,
        });
        Self {
            name: group.name,
            kind,
            settings: group.settings.map(|it| ServerGroupSettings {
                min: it.min,
                max: it.max,
                spare: it.spare,
                idle_minutes: it.idle_minutes,
                max_age_hours: it.max_age_hours,
                slots: it.slots,
                exclusive: it.exclusive,
                config: it.config,
            }),
            pools: group.pools,
            need: group.need,
            why: group.why,
            servers: group.servers.into_iter().map(Into::into).collect(),
            parked_sessions: group.parked_sessions,
            failed_starts: group.failed_starts.map(|it| FailedStarts {
                count: it.count,
                at: Timestamp::at(it.at_ms),
                reason: it.reason,
                lacked_room: it.lacked_room,
            }),
            changes: changes.collect(),
            samples: samples.collect(),
        }
    }
}

impl From<admin::Server> for Server {
    fn from(server: admin::Server) -> Self {
        let blocked = |it: admin::BlockedSession| BlockedSession {
            session_id: it.session_id,
            loses: it.loses,
            reason: it.reason,
        };
        Self {
            state: server.state(),
            id: server.id,
            since: Timestamp::if_set(server.since_ms),
            reason: non_empty(&server.reason),
            sessions: server.sessions,
            running: server.running,
            waiting: server.waiting,
            outdated: non_empty(&server.outdated),
            waits_for: non_empty(&server.waits_for),
            unreachable: server.unreachable,
            pinned_by: server.pinned_by.into_iter().map(blocked).collect(),
        }
    }
}

impl From<ServerGroupSettings> for admin::ServerGroupSettings {
    fn from(it: ServerGroupSettings) -> Self {
        Self {
            min: it.min,
            max: it.max,
            spare: it.spare,
            idle_minutes: it.idle_minutes,
            max_age_hours: it.max_age_hours,
            slots: it.slots,
            exclusive: it.exclusive,
            config: it.config,
        }
    }
}
