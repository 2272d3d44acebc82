//! The sections `serverGroups` and `pools`. Both follow their tables of fields.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::SetupObject;
use libra_proto::fields::{FieldTable, text_of};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    DeletePool, PoolRecord, PutPool, PutServerGroup, RemoveServerGroup, ServerGroupSettings,
};
use libra_proto::secrets::redact_setting;
use libra_proto::types::{DEFAULT_GROUP, PoolName, ServerGroupName, stored_group};
use libra_raft::registry::Registry;
use serde_json::Value;

use super::planner::{POOLS, Planner, SERVER_GROUPS};
use crate::spark::server_groups::changed_group;
use crate::{Allowed, FieldChanges, OtherSettings, PoolService, ServiceError};

const CONFIG: &str = "config";
const DEFAULT_POOL: &str = "default";

pub(super) fn export_server_groups(
    registry: &Registry,
    warnings: &mut Vec<String>,
) -> Vec<SetupObject> {
    registry
        .server_group_names()
        .filter_map(|name| {
            Some(export(
                "server group",
                name,
                registry.group_settings(name)?,
                warnings,
            ))
        })
        .collect()
}

pub(super) fn export_pools(
    pools: &PoolService,
    registry: &Registry,
    warnings: &mut Vec<String>,
) -> Vec<SetupObject> {
    registry
        .pools()
        .map(|it| export("pool", &it.name, &pools.with_members(it), warnings))
        .collect()
}

fn export<M: FieldTable>(
    what: &str,
    name: &str,
    object: &M,
    warnings: &mut Vec<String>,
) -> SetupObject {
    let (secrets, config): (BTreeMap<_, _>, _) = config_of(object)
        .into_iter()
        .partition(|(key, value)| has_secret(key, value));
    let warning =
        |key| format!("The setting {key} of the {what} `{name}` has a secret, so it is left out.");
    warnings.extend(secrets.keys().map(warning));
    let text = |value: Value| match value {
        Value::Array(_) => value.to_string(),
        _ => text_of(&value),
    };
    SetupObject {
        name: name.to_owned(),
        fields: M::text_fields()
            .map(|it| (it.name.to_owned(), text((it.get)(object))))
            .collect(),
        config,
    }
}

fn config_of<M: FieldTable>(object: &M) -> BTreeMap<String, String> {
    let config = M::field(CONFIG).and_then(|it| serde_json::from_value((it.get)(object)).ok());
    config.unwrap_or_default()
}

fn has_secret(key: &str, value: &str) -> bool {
    redact_setting(key, value) != value
}

/// Returns the fields that an item sets, with all its Spark settings. With `defaults`, omitted fields are reset to
/// them.
fn changes_of<M: FieldTable>(
    item: &SetupObject,
    present: &M,
    defaults: Option<&M>,
) -> Result<FieldChanges, ServiceError> {
    if item.fields.contains_key(CONFIG) {
        return Err(ServiceError::invalid(
            CONFIG,
            "a text",
            "Spark settings by their keys",
        ));
    }
    let mut changes = FieldChanges::from_texts::<M>(item.fields.clone());
    let mut config = config_of(present);
    if let Some(defaults) = defaults {
        config.retain(|key, value| has_secret(key, value));
        for (name, value) in defaults.values() {
            changes.0.entry(name.to_owned()).or_insert(value);
        }
    }
    config.extend(item.config.clone());
    Ok(changes.with(CONFIG, config))
}

impl Planner<'_> {
    pub(super) fn server_groups(&mut self, items: &[SetupObject]) {
        let listed = self.each(SERVER_GROUPS, items, Self::server_group);
        for name in self.registry.server_group_names() {
            if self.prunes(SERVER_GROUPS) && name != DEFAULT_GROUP && !listed.contains(name) {
                self.removed(SERVER_GROUPS, name);
                let remove = RemoveServerGroup {
                    name: name.to_owned(),
                };
                self.step(
                    SERVER_GROUPS,
                    &format!("without {name}"),
                    Kind::RemoveServerGroup(remove),
                );
            }
        }
    }

    fn server_group(&mut self, item: &SetupObject) -> Result<Option<Kind>, ServiceError> {
        let name = &item.name;
        name.parse::<ServerGroupName>()
            .map_err(|it| ServiceError::invalid("name", name, it.allowed))?;
        let stored = self.registry.group_settings(name);
        let present = stored
            .cloned()
            .unwrap_or_else(ServerGroupSettings::defaults);
        let defaults = ServerGroupSettings {
            slots: 0,
            ..present.without_launch_settings()
        };
        let changes = changes_of(
            item,
            &present,
            self.prunes(SERVER_GROUPS).then_some(&defaults),
        )?;
        let replaced = Vec::from_iter(present.conf.keys().cloned());
        let config = self.service.core.config();
        let wanted = changed_group(
            &config,
            name,
            stored,
            &changes,
            OtherSettings::KeepExcept(&replaced),
        )?;
        if stored.is_none() && wanted.has_addresses {
            self.warnings.insert(format!(
                "The server group `{name}` has no servers yet. `libra admin servers add` adds them."
            ));
        }
        let differs = self.compare(SERVER_GROUPS, name, stored.is_none(), &present, &wanted);
        Ok(differs.then(|| {
            Kind::PutServerGroup(PutServerGroup {
                name: name.clone(),
                settings: Some(wanted),
                from_file: false,
                revision: self.registry.server_group(name).map_or(0, |it| it.revision),
            })
        }))
    }

    pub(super) fn pools(&mut self, items: &[SetupObject], server_groups: &[SetupObject]) {
        let kept = self
            .registry
            .server_group_names()
            .filter(|it| *it == DEFAULT_GROUP || !self.prunes(SERVER_GROUPS));
        let groups: BTreeSet<_> = kept
            .chain(server_groups.iter().map(|it| it.name.as_str()))
            .collect();
        let groups = Vec::from_iter(groups);
        let listed = self.each(POOLS, items, |planner, item| planner.pool(item, &groups));
        for name in self.registry.pools().map(|it| it.name.as_str()) {
            if self.prunes(POOLS) && name != DEFAULT_POOL && !listed.contains(name) {
                self.removed(POOLS, name);
                let delete = DeletePool {
                    name: name.to_owned(),
                };
                self.step(POOLS, &format!("without {name}"), Kind::DeletePool(delete));
            }
        }
    }

    fn pool(
        &mut self,
        item: &SetupObject,
        server_groups: &[&str],
    ) -> Result<Option<Kind>, ServiceError> {
        let (name, pools) = (&item.name, &self.service.pools);
        name.parse::<PoolName>()
            .map_err(|it| ServiceError::invalid("name", name, it.allowed))?;
        let (new, found) = (PoolRecord::named(name), self.registry.pool(name));
        let stored = found.unwrap_or(&new);
        // The defaults include the members in application.yml, so that pruning does not open a pool that this file
        // restricts.
        let (present, defaults) = (pools.with_members(stored), pools.with_members(&new));
        let mut changes = changes_of(item, &present, self.prunes(POOLS).then_some(&defaults))?;
        for (field, value) in present.values() {
            if changes.0.get(field) == Some(&value) {
                changes.0.remove(field);
            }
        }
        // The server group may not exist yet.
        let group = changes.0.remove("serverGroup");
        let (mut wanted, _) = pools.changed_pool(stored.clone(), &changes)?;
        if let Some(group) = group {
            wanted.server_group = stored_group(&text_of(&group));
        }
        if !server_groups.contains(&wanted.group()) {
            return Err(ServiceError::invalid(
                "serverGroup",
                wanted.group(),
                Allowed::one_of(server_groups),
            ));
        }
        match self.answers.pools.get(name) {
            Some(check) => self.warnings.extend(check.clone()?),
            None if wanted.conf != stored.conf => self.plan.questions.pools.push(wanted.clone()),
            None => {}
        }
        let differs = self.compare(
            POOLS,
            name,
            found.is_none(),
            &present,
            &pools.with_members(&wanted),
        );
        Ok(differs.then(|| {
            Kind::PutPool(PutPool {
                pool: Some(wanted),
                ..PutPool::default()
            })
        }))
    }

    /// Plans the items of a section, and returns their names.
    fn each<'i>(
        &mut self,
        section: &str,
        items: &'i [SetupObject],
        plan: impl Fn(&mut Self, &SetupObject) -> Result<Option<Kind>, ServiceError>,
    ) -> BTreeSet<&'i str> {
        for (position, item) in items.iter().enumerate() {
            let path = format!("{section}[{position}]");
            match plan(self, item) {
                Ok(Some(command)) => self.step(&path, &item.name, command),
                Ok(None) => {}
                Err(error) if error.fields.is_empty() => {
                    self.mistake(path, &item.name, error.message)
                }
                Err(error) => self.mistakes_in(&path, error.fields),
            }
        }
        self.distinct(section, items.iter().map(|it| &it.name))
    }

    /// Records the differences, and returns whether there are any.
    fn compare<M: FieldTable>(
        &mut self,
        section: &str,
        name: &str,
        is_new: bool,
        before: &M,
        after: &M,
    ) -> bool {
        if is_new {
            self.added(section, name);
        }
        for field in M::text_fields().filter(|it| (it.get)(before) != (it.get)(after)) {
            let old = (!is_new).then(|| field.text(before));
            self.difference(
                section,
                name,
                field.name,
                old.as_deref(),
                Some(&field.text(after)),
            );
        }
        let (old, new) = (config_of(before), config_of(after));
        for key in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            if old.get(key) != new.get(key) {
                let [old, new] =
                    [&old, &new].map(|side| side.get(key).map(|it| redact_setting(key, it)));
                self.difference(
                    section,
                    name,
                    &format!("{CONFIG}.{key}"),
                    old.as_deref(),
                    new.as_deref(),
                );
            }
        }
        is_new || before.values().ne(after.values())
    }
}
