//! Checks the responses of Apache Ranger, and packs them for the registry. Ranger's own engine evaluates them, in Spark.
//!
//! PURE: texts in, records out.
//!
//! **Invariant:** a response that is not a complete document of the expected kind never replaces a copy. An empty one would
//! drop the policies that deny and mask.

use std::collections::BTreeSet;

use libra_proto::registry::{RangerCopy, RangerDocument};
use serde_json::{Value, json};

/// Maximum size of a copy's JSON, in bytes. Each Spark server gets all of it in one message.
pub(crate) const MAX_JSON_BYTES: usize = 32 << 20;
/// Maximum size of a copy in the registry, in bytes. It must fit into one command.
const MAX_STORED_BYTES: usize = 6 << 20;
/// With this version, Ranger sends all that it has.
pub(crate) const NO_VERSION: i64 = -1;

/// One of the downloads of Ranger's plug-ins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Policies,
    Roles,
    Tags,
}

impl Part {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Policies => "policies",
            Self::Roles => "roles",
            Self::Tags => "tags",
        }
    }

    /// The path of the download, before the name of the service.
    pub(crate) fn path(self, has_login: bool) -> &'static str {
        match (self, has_login) {
            (Self::Policies, true) => "service/plugins/secure/policies/download",
            (Self::Policies, false) => "service/plugins/policies/download",
            (Self::Roles, true) => "service/roles/secure/download",
            (Self::Roles, false) => "service/roles/download",
            (Self::Tags, true) => "service/tags/secure/download",
            (Self::Tags, false) => "service/tags/download",
        }
    }

    /// The query parameter with the version that Libra has.
    pub(crate) fn version_parameter(self) -> &'static str {
        match self {
            Self::Policies | Self::Tags => "lastKnownVersion",
            Self::Roles => "lastKnownRoleVersion",
        }
    }

    /// The empty document for roles or tags. If Ranger answers [`NO_VERSION`] with "not modified", it has never had
    /// any.
    ///
    /// # Errors
    /// For policies, which each service has.
    pub(crate) fn empty(self, service: &str) -> Result<String, String> {
        let document = match self {
            Self::Policies => {
                return Err(
                    "Ranger answered `not modified`, but Libra has no earlier copy of the policies"
                        .to_owned(),
                );
            }
            Self::Roles => {
                json!({"serviceName": service, "roleVersion": NO_VERSION, "rangerRoles": []})
            }
            Self::Tags => json!({
                "serviceName": service, "tagVersion": NO_VERSION, "tagDefinitions": {}, "tags": {},
                "serviceResources": [], "resourceToTagIds": {},
            }),
        };
        Ok(document.to_string())
    }
}

/// A response with the right shape.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) document: RangerDocument,
    /// Whether the tags must be downloaded too.
    pub(crate) has_tag_policies: bool,
}

/// Checks and compresses a response.
///
/// # Errors
/// What is wrong with it. The message quotes nothing of the response.
pub(crate) fn check(part: Part, service: &str, text: &str) -> Result<Checked, String> {
    let json: Value =
        serde_json::from_str(text).map_err(|error| format!("the response is no JSON: {error}"))?;
    let (version, list) = match part {
        Part::Policies => ("policyVersion", "policies"),
        Part::Roles => ("roleVersion", "rangerRoles"),
        Part::Tags => ("tagVersion", "serviceResources"),
    };
    let version = json[version]
        .as_i64()
        .ok_or_else(|| format!("the response has no `{version}`"))?;
    // Ranger leaves empty lists out.
    let is_list = |it: &Value| {
        it.is_null()
            || it
                .as_array()
                .is_some_and(|it| it.iter().all(Value::is_object))
    };
    if !is_list(&json[list]) {
        return Err(format!("`{list}` is not a list of objects"));
    }
    if json["isDelta"] == true || !json["policyDeltas"][0].is_null() {
        return Err(
            "the response has only policy deltas, but Libra requested a full download".to_owned(),
        );
    }
    if part == Part::Policies {
        if !json["serviceName"]
            .as_str()
            .is_some_and(|it| it.eq_ignore_ascii_case(service))
        {
            return Err(format!("`serviceName` is not `{service}`"));
        }
        if !json["serviceDef"].is_object() {
            return Err("the response has no `serviceDef`".to_owned());
        }
    }
    let mut groups = BTreeSet::new();
    collect_groups(&json, &mut groups);
    let compressed = zstd::bulk::compress(text.as_bytes(), zstd::DEFAULT_COMPRESSION_LEVEL);
    Ok(Checked {
        document: RangerDocument {
            version,
            compressed: compressed.map_err(|it| it.to_string())?.into(),
            length: text.len() as u64,
            groups: groups.into_iter().map(str::to_owned).collect(),
        },
        has_tag_policies: json["tagPolicies"].is_object(),
    })
}

/// Collects all group names. Policy items list their groups as strings, while roles list them as objects with a `name`.
fn collect_groups<'a>(json: &'a Value, groups: &mut BTreeSet<&'a str>) {
    let named = json["groups"].as_array().into_iter().flatten();
    groups.extend(named.filter_map(|it| it.as_str().or(it["name"].as_str())));
    let fields = json.as_object().into_iter().flat_map(|it| it.values());
    for inner in fields.chain(json.as_array().into_iter().flatten()) {
        collect_groups(inner, groups);
    }
}

/// The documents of a copy.
pub(crate) fn documents(copy: &RangerCopy) -> impl Iterator<Item = &RangerDocument> {
    [&copy.policies, &copy.roles, &copy.tags]
        .into_iter()
        .flatten()
}

/// Checks that a copy fits into the registry, and into a message to Spark.
///
/// # Errors
/// Its size, and the limit.
pub(crate) fn check_size(copy: &RangerCopy) -> Result<(), String> {
    let json: u64 = documents(copy).map(|it| it.length).sum();
    let stored: usize = documents(copy)
        .map(|it| it.compressed.len() + it.groups.iter().map(|name| name.len() + 4).sum::<usize>())
        .sum();
    if json > MAX_JSON_BYTES as u64 || stored > MAX_STORED_BYTES {
        return Err(format!(
            "the downloads are too large: {json} bytes of JSON (limit {MAX_JSON_BYTES}), {stored} bytes compressed \
             (limit {MAX_STORED_BYTES})"
        ));
    }
    Ok(())
}

/// Ranger's responses for policies, roles and tags. `None` if one of them is damaged, which counts as no copy.
pub(crate) fn texts(copy: &RangerCopy) -> Option<(String, String, Option<String>)> {
    let text = |document: &RangerDocument| {
        let length = usize::try_from(document.length).ok()?.min(MAX_JSON_BYTES);
        String::from_utf8(zstd::bulk::decompress(&document.compressed, length).ok()?).ok()
    };
    let tags = match &copy.tags {
        Some(tags) => Some(text(tags)?),
        None => None,
    };
    Some((
        text(copy.policies.as_ref()?)?,
        text(copy.roles.as_ref()?)?,
        tags,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policies() -> Value {
        json!({
            "serviceName": "hive", "policyVersion": 7, "serviceDef": {"name": "hive"},
            "policies": [{"denyPolicyItems": [{"groups": ["interns"], "users": ["bob"]}]}],
        })
    }

    #[test]
    fn ranger_documents_are_preserved_in_the_local_copy() {
        let roles =
            r#"{"roleVersion": 2, "rangerRoles": [{"name": "r", "groups": [{"name": "hr"}]}]}"#;
        let policies = policies().to_string();
        let mut copy = RangerCopy {
            policies: Some(check(Part::Policies, "hive", &policies).unwrap().document),
            roles: Some(check(Part::Roles, "hive", roles).unwrap().document),
            ..RangerCopy::default()
        };
        assert_eq!(texts(&copy), Some((policies, roles.to_owned(), None)));
        assert_eq!(
            Vec::from_iter(documents(&copy).flat_map(|it| &it.groups)),
            ["interns", "hr"]
        );
        assert_eq!(check_size(&copy), Ok(()));
        copy.tags = Some(RangerDocument {
            compressed: vec![0; MAX_STORED_BYTES].into(),
            ..RangerDocument::default()
        });
        assert_eq!(
            texts(&copy),
            None,
            "policies must not count without their tags"
        );
        assert!(check_size(&copy).is_err());
    }

    #[test]
    fn invalid_ranger_documents_are_rejected() {
        for part in [Part::Policies, Part::Roles, Part::Tags] {
            for text in ["", "{}", "[]", "<html>Login</html>"] {
                assert!(check(part, "hive", text).is_err(), "{part:?} {text}");
            }
            let empty = part.empty("hive").and_then(|it| check(part, "hive", &it));
            assert_eq!(empty.is_ok(), part != Part::Policies);
        }
        for (field, value) in [
            ("serviceName", json!("hdfs")),
            ("serviceDef", json!(null)),
            ("policies", json!([1])),
            ("policyDeltas", json!([{}])),
        ] {
            let mut wrong = policies();
            wrong[field] = value;
            assert!(
                check(Part::Policies, "hive", &wrong.to_string()).is_err(),
                "{field}"
            );
        }
    }
}
