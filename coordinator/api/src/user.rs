//! API types of users and groups.

use libra_proto::admin;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Somebody who has got a token or a group, or has sent a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct User {
    /// The user's name.
    pub name: String,
    /// `admin`, `viewer` or `user`: the highest role that the configuration or a token gives.
    pub role: String,
    /// The groups that Libra keeps.
    pub groups: Vec<String>,
    /// The groups that `externalSource` has named when it was last seen.
    pub external_groups: Vec<String>,
    /// `identity provider`, `LDAP`, `certificate` or `earlier login`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_source: Option<String>,
    /// When `externalGroups` were last seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_seen_at: Option<Timestamp>,
    /// Up to a minute earlier than the user's last request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used_at: Option<Timestamp>,
    /// Whether the user is locked out.
    pub disabled: bool,
    /// When the user was disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled_at: Option<Timestamp>,
    /// Who has disabled the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled_by: Option<String>,
    /// Number of tokens that have neither expired nor been revoked.
    pub token_count: u64,
}

/// A list of users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserList {
    /// The users, sorted by name.
    pub users: Vec<User>,
}

/// The outcome of disabling or enabling a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserChange {
    /// False if there was nothing to change.
    pub changed: bool,
    /// The user after the change.
    pub user: User,
    /// What may be a mistake.
    pub warnings: Vec<String>,
}

/// Who gets all that a user owns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HandOverRequest {
    /// The new owner.
    pub to: String,
}

/// The outcome of a hand-over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HandedOver {
    /// What has the new owner now.
    pub objects: Vec<String>,
    /// What may be a mistake.
    pub warnings: Vec<String>,
    /// What still has the old owner, and why. Empty if the hand-over is complete.
    pub failures: Vec<String>,
}

/// A group that has members, or that a grant, a pool or a role names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// The group's name.
    pub name: String,
    /// The members that Libra keeps.
    pub members: Vec<String>,
    /// The users who were last seen with this group from elsewhere.
    pub external_members: Vec<ExternalMember>,
    /// `admin` or `viewer`, if the configuration gives the members a role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The pools that name the group.
    pub pools: Vec<String>,
    /// Number of grants to the group.
    pub grants: u64,
}

/// A membership that Libra does not keep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExternalMember {
    /// The user's name.
    pub user: String,
    /// `identity provider`, `LDAP`, `certificate` or `earlier login`.
    pub source: String,
    /// When it was last seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_at: Option<Timestamp>,
}

/// A list of groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupList {
    /// The groups, sorted by name.
    pub groups: Vec<Group>,
}

/// The outcome of adding or removing a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupChange {
    /// False if there was nothing to change.
    pub changed: bool,
    /// The group after the change.
    pub group: Group,
    /// What may be a mistake, such as a name that is new to Libra.
    pub warnings: Vec<String>,
}

fn if_set(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

impl From<admin::User> for User {
    fn from(user: admin::User) -> Self {
        Self {
            name: user.name,
            role: user.role,
            groups: user.groups,
            external_groups: user.external_groups,
            external_source: if_set(user.external_source),
            external_seen_at: Timestamp::if_set(user.external_seen_at_ms),
            last_used_at: Timestamp::if_set(user.last_used_at_ms),
            disabled: user.disabled,
            disabled_at: Timestamp::if_set(user.disabled_at_ms),
            disabled_by: if_set(user.disabled_by),
            token_count: user.token_count,
        }
    }
}

impl From<admin::ChangeUserResponse> for UserChange {
    fn from(outcome: admin::ChangeUserResponse) -> Self {
        Self {
            changed: outcome.changed,
            user: outcome.user.unwrap_or_default().into(),
            warnings: outcome.warnings,
        }
    }
}

impl From<admin::Group> for Group {
    fn from(group: admin::Group) -> Self {
        let external = group.external_members.into_iter().map(|it| ExternalMember {
            user: it.user,
            source: it.source,
            seen_at: Timestamp::if_set(it.seen_at_ms),
        });
        Self {
            name: group.name,
            members: group.members,
            external_members: external.collect(),
            role: if_set(group.role),
            pools: group.pools,
            grants: group.grants,
        }
    }
}

impl From<admin::ChangeGroupResponse> for GroupChange {
    fn from(outcome: admin::ChangeGroupResponse) -> Self {
        Self {
            changed: outcome.changed,
            group: outcome.group.unwrap_or_default().into(),
            warnings: outcome.warnings,
        }
    }
}
