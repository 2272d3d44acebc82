//! Generates the wire types with protox, so that no protoc is needed on the machine.

use std::error::Error;
use std::path::PathBuf;

use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use tonic_prost_build::Builder;

const PROTOS: &[&str] = &[
    "spark/connect.proto",
    "libra/registry/v1/registry.proto",
    "libra/raft/v1/log.proto",
    "libra/raft/v1/transport.proto",
    "libra/peer/v1/peer.proto",
    "libra/peer/v1/lease.proto",
    "libra/peer/v1/diagnostics.proto",
    "libra/events/v1/events.proto",
    "libra/admin/v1/admin.proto",
];

/// The only file that server reflection describes: the operator's service.
const REFLECTED: &str = "libra/admin/v1/admin.proto";

/// The file whose messages get their JSON from the tables in `src/fields/`.
const WITH_TABLES: &str = "libra/registry/v1/fields.proto";

/// Messages that get no JSON form, because they contain a `oneof`. Requests get none either.
const WITHOUT_JSON: &[&str] = &[
    "BackupFrame",
    "BackupResponse",
    "Event",
    "WatchEventsResponse",
];

/// The messages that REST also answers with, and their names in the OpenAPI document. Their comments are shown there.
const IN_REST: &[(&str, &str)] = &[
    ("BlockedSession", "BlockedSession"),
    ("ChangeGroupResponse", "GroupChange"),
    ("ChangeUserResponse", "UserChange"),
    ("ExternalMember", "ExternalMember"),
    ("FailedStarts", "FailedStarts"),
    ("Grant", "Grant"),
    ("Group", "Group"),
    ("ReassignOwnedResponse", "Reassigned"),
    ("ListGrantsResponse", "GrantList"),
    ("ListGroupsResponse", "GroupList"),
    ("ListServerGroupsResponse", "ServerGroupList"),
    ("ListSettingsResponse", "SettingList"),
    ("ListUsersResponse", "UserList"),
    ("ReplaceServersResponse", "Replacement"),
    ("Server", "Server"),
    ("ServerGroup", "ServerGroup"),
    ("ServerGroupChange", "ServerGroupChange"),
    ("ServerGroupSample", "ServerGroupSample"),
    ("Setting", "Setting"),
    ("User", "User"),
    ("UserWork", "UserWork"),
];

/// The text and time fields of the messages in `IN_REST` that the OpenAPI document marks as optional.
const OPTIONAL_IN_REST: &[&str] = &[
    "ExternalMember.seen_at_ms",
    "Grant.by",
    "Grant.object",
    "Grant.warning",
    "Group.role",
    "Server.app_id",
    "Server.location",
    "Server.outdated",
    "Server.reason",
    "Server.since_ms",
    "Server.ui_url",
    "Server.waits_for",
    "ServerGroupChange.server",
    "Setting.file",
    "User.disabled_at_ms",
    "User.disabled_by",
    "User.external_seen_at_ms",
    "User.external_source",
    "User.last_used_at_ms",
];

/// Fields whose form or name in JSON does not follow from their type.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("Build.for_tests", r#"rename = "builtForTests""#),
    ("ClusterStatusResponse.members", "skip"),
    (
        "ClusterStatusResponse.state_hash",
        r#"serialize_with = "crate::json::hash""#,
    ),
    ("DiagnoseResponse.build", "flatten"),
    ("GetUserResponse.user", "flatten"),
    ("ListSessionsResponse.next", "skip"),
    (
        "ListStatementsResponse.batches",
        r#"skip_serializing_if = "Vec::is_empty""#,
    ),
    (
        "ListStatementsResponse.more_batches",
        r#"skip_serializing_if = "std::ops::Not::not""#,
    ),
    (
        "ListStatementsResponse.next",
        r#"rename = "more", serialize_with = "crate::json::has_next""#,
    ),
    ("Member.address", r#"rename = "grpc""#),
    ("Member.lag", r#"rename = "lagEntries""#),
    ("Node.lag", r#"rename = "lagEntries""#),
    ("Pool.record", "flatten"),
    ("PoolChanged.pool", "flatten"),
    ("RestoreResponse.info", r#"rename = "backup""#),
    (
        "Server.since_ms",
        r#"rename = "since", serialize_with = "crate::json::time""#,
    ),
    (
        "Setting.default_value",
        r#"rename = "default", serialize_with = "crate::json::setting""#,
    ),
    (
        "Setting.file",
        r#"serialize_with = "crate::json::setting_if_set""#,
    ),
    (
        "Setting.value",
        r#"serialize_with = "crate::json::setting""#,
    ),
    (
        "SettingsChanged.values",
        r#"skip_serializing_if = "std::collections::BTreeMap::is_empty""#,
    ),
    (
        "Statement.owner_node",
        r#"serialize_with = "crate::json::known""#,
    ),
    ("StatementResult.rows", r#"rename = "rowCount""#),
];

const FROM_PLUGIN: &str =
    r#"#[derive(serde::Serialize, serde::Deserialize)] #[serde(rename_all = "camelCase")]"#;

/// Numeric fields in which 0 means "no value".
const NONE_IF_ZERO: &[&str] = &[
    "idle_timeout_ms",
    "index",
    "leader",
    "settings_version",
    "timeout_ms",
];

/// Timestamp fields whose names do not end with `_at_ms`.
const TIMES: &[&str] = &[
    "at_ms",
    "last_activity_ms",
    "state_since_ms",
    "wall_clock_ms",
];

/// Sets the JSON format of the operator's messages. The serializer functions are in `src/json.rs`.
fn as_json(file: &FileDescriptorProto, mut builder: Builder) -> Builder {
    let package = format!(".{}", file.package());
    for words in &file.enum_type {
        let path = format!("{package}.{}", words.name());
        let case = if words.name() == "SchedulingMode" {
            "UPPERCASE"
        } else {
            "kebab-case"
        };
        let derived = format!(
            r#"#[derive(serde::Serialize, serde::Deserialize)] #[serde(rename_all = "{case}")]"#
        );
        builder = builder.enum_attribute(&path, derived);
        let unknown = format!("{path}.{}", words.value[0].name());
        builder = builder.field_attribute(
            unknown,
            r#"#[serde(rename = "unknown", skip_deserializing)]"#,
        );
    }
    for message in &file.message_type {
        let name = message.name();
        if file.name() != WITH_TABLES && !name.ends_with("Request") && !WITHOUT_JSON.contains(&name)
        {
            builder = message_as_json(&format!("{package}.{name}"), message, builder);
        }
    }
    builder
}

/// Derives the JSON of a message, and its OpenAPI schema if REST has the message.
fn message_as_json(path: &str, message: &DescriptorProto, mut builder: Builder) -> Builder {
    let derived = r#"#[derive(serde::Serialize)] #[serde(rename_all = "camelCase")]"#;
    builder = builder.message_attribute(path, derived);
    let in_rest = IN_REST.iter().find(|(name, _)| *name == message.name());
    if let Some((_, schema)) = in_rest {
        let derived = format!("#[derive(utoipa::ToSchema)] #[schema(as = {schema})]");
        builder = builder.message_attribute(path, derived);
    }
    for field in &message.field {
        let name = format!("{}.{}", message.name(), field.name());
        let path = format!("{path}.{}", field.name());
        let is_required = in_rest.is_some()
            && !field.proto3_optional()
            && !OPTIONAL_IN_REST.contains(&name.as_str());
        let exception = EXCEPTIONS.iter().find(|(excepted, _)| *excepted == name);
        let form = exception
            .map(|(_, form)| (*form).to_owned())
            .or_else(|| form(field, is_required));
        if let Some(form) = &form {
            builder = builder.field_attribute(&path, format!("#[serde({form})]"));
        }
        if in_rest.is_some() {
            let shown_as = match form {
                Some(form) if form.contains("json::time") => {
                    "value_type = String, format = DateTime,"
                }
                Some(form) if form.contains("json::setting") => {
                    "schema_with = crate::json::setting_schema,"
                }
                _ if field.r#type() == Type::Enum => "value_type = String,",
                _ => "",
            };
            let schema =
                format!("#[schema({shown_as} required = {is_required}, nullable = false)]");
            builder = builder.field_attribute(&path, schema);
        }
    }
    builder
}

/// The serde attribute that follows from a field's type and name. `None` if the default JSON format fits.
fn form(field: &FieldDescriptorProto, is_required: bool) -> Option<String> {
    if field.label() == Label::Repeated || field.proto3_optional() {
        return None;
    }
    let name = field.name();
    if name.ends_with("_at_ms") || TIMES.contains(&name) {
        let words = name.trim_end_matches("_ms").split('_').enumerate();
        let renamed: String = words
            .map(|(n, word)| match word.split_at(1) {
                (first, rest) if n > 0 => first.to_uppercase() + rest,
                _ => word.to_owned(),
            })
            .collect();
        return Some(format!(
            r#"rename = "{renamed}", serialize_with = "crate::json::time""#
        ));
    }
    match field.r#type() {
        Type::Enum => {
            let words = field.type_name().rsplit('.').next().unwrap_or_default();
            Some(format!(
                r#"serialize_with = "crate::json::word::<{words}, _>""#
            ))
        }
        Type::String if !is_required => Some(r#"serialize_with = "crate::json::known""#.to_owned()),
        _ if NONE_IF_ZERO.contains(&name) => {
            Some(r#"serialize_with = "crate::json::known""#.to_owned())
        }
        _ => None,
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(PROTOS, ["proto"])?;
    let mut builder = tonic_prost_build::configure();
    let shown = ["libra.admin.v1", "libra.events.v1"];
    let files = descriptors.file.iter();
    for file in files.filter(|file| shown.contains(&file.package()) || file.name() == WITH_TABLES) {
        builder = as_json(file, builder);
    }
    builder
        .build_transport(false)
        .bytes(".spark.connect.ExecutePlanResponse.ArrowBatch.data")
        .bytes(".spark.connect.ExecutePlanResponse.schema")
        .bytes(".spark.connect.DataType")
        .bytes(".spark.connect.LocalRelation.data")
        .bytes(".libra.registry.v1.ResultManifest.inline")
        .bytes(".libra.registry.v1.RangerDocument.compressed")
        .bytes(".libra.raft.v1.SnapshotPart.data")
        .bytes(".libra.peer.v1")
        .bytes(".libra.admin.v1")
        .btree_map(".libra.registry.v1")
        // These fields are boxed because few submits have them, and every command is as large as the largest variant.
        .boxed(".libra.registry.v1.Submit.create_if_missing")
        .boxed(".libra.registry.v1.Submit.forwarded")
        .boxed(".libra.registry.v1.PutServer.server")
        .boxed(".libra.registry.v1.Submit.failed")
        .boxed(".libra.registry.v1.SubmitBatch.restart_policy")
        .boxed(".libra.registry.v1.BatchRecord.restart_policy")
        .boxed(".libra.registry.v1.BatchRecord.restarts")
        .boxed(".libra.registry.v1.Submit.access")
        .boxed(".libra.registry.v1.Submit.sender")
        .boxed(".libra.registry.v1.StatementRecord.access")
        .boxed(".libra.registry.v1.StatementRecord.left_behind_in")
        .boxed(".libra.registry.v1.CreateSession.client")
        .boxed(".libra.registry.v1.SessionRecord.closed_by")
        .boxed(".libra.registry.v1.StatementRecord.cancelled_by")
        .boxed(".libra.registry.v1.StatementRecord.forwarded")
        .boxed(".libra.registry.v1.StatementRecord.cache")
        .boxed(".libra.registry.v1.StatementRecord.write")
        .boxed(".libra.registry.v1.StatementRecord.cache_entry")
        .boxed(".libra.registry.v1.Submit.cache")
        .boxed(".libra.registry.v1.Finish.cache")
        .boxed(".libra.registry.v1.Finish.usage")
        .boxed(".libra.registry.v1.NoteRangerPoll.copy")
        .message_attribute(".libra.registry.v1.ServerGroupSettings", "#[derive(Eq)]")
        .message_attribute(".libra.registry.v1.PoolRecord", "#[derive(Eq)]")
        // The plug-in sends these messages as JSON.
        .message_attribute(".libra.registry.v1.StreamProgress", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.LifecycleChange", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.CacheReport", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.ErrorCause", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.CacheEntryTerms", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.WriteRequest", FROM_PLUGIN)
        .field_attribute(
            ".libra.registry.v1.WriteRequest.returns_grant",
            "#[serde(default)]",
        )
        .field_attribute(
            ".libra.registry.v1.WriteRequest.reruns",
            "#[serde(default)]",
        )
        .message_attribute(".libra.registry.v1.Lock", FROM_PLUGIN)
        .message_attribute(".libra.registry.v1.FileCommit", FROM_PLUGIN)
        .field_attribute(".libra.registry.v1.Lock.job", "#[serde(skip)]")
        .field_attribute(".libra.registry.v1.Lock.requested_at_ms", "#[serde(skip)]")
        .skip_debug([".libra.registry.v1.ClusterSecrets"])
        .btree_map(".libra.raft.v1")
        .btree_map(".libra.events.v1.SettingsChanged")
        .btree_map(".libra.admin.v1")
        // Comments of a .proto are prose, not doctests.
        .disable_comments(["."])
        .compile_fds(descriptors)?;
    let reflected = protox::compile([REFLECTED], ["proto"])?;
    let path = PathBuf::from(std::env::var("OUT_DIR")?).join("libra_admin_descriptors.bin");
    std::fs::write(path, reflected.encode_to_vec())?;
    Ok(())
}
