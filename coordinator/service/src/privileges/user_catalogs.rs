//! What the coordinators refuse while a catalog has `identity: user`.

use std::collections::BTreeMap;

use libra_proto::registry::{Grant, Mode};
use libra_proto::secrets::REDACTED;
use libra_proto::types::SessionId;
use libra_raft::registry::{group_of_default, is_shared_default};

use crate::caller::forbidden;
use crate::{Caller, Core, FieldError, ServiceError};

impl Core {
    pub(crate) fn has_user_catalogs(&self) -> bool {
        self.options.config.user_catalogs().next().is_some()
    }

    /// The configured spelling of this catalog, if it has `identity: user`.
    fn user_catalog(&self, name: &str) -> Option<&str> {
        self.options
            .config
            .user_catalogs()
            .find(|it| it.eq_ignore_ascii_case(name))
    }

    /// Why the grant would have no effect; `None` if Libra decides about its object.
    pub(crate) fn why_left_to_catalog(&self, grant: &Grant) -> Option<String> {
        let catalog = self.user_catalog(grant.name.first().filter(|_| grant.is_in_catalog())?)?;
        Some(format!(
            "the catalog `{catalog}` has `identity: user`, so only its own permissions count"
        ))
    }

    /// Finds the settings that would change such a catalog. With another `uri`, a stranger would get the users' tokens.
    /// `field` is the name of `conf` in the request.
    pub(crate) fn user_catalog_overrides(
        &self,
        field: &str,
        conf: &BTreeMap<String, String>,
    ) -> Vec<FieldError> {
        let errors = conf.keys().filter_map(|key| {
            let name = key.strip_prefix("spark.sql.catalog.")?.split('.').next()?;
            let catalog = self.user_catalog(name)?;
            let allowed = format!("none; the catalog `{catalog}` has `identity: user`, so only the operator's configuration defines it");
            Some(FieldError::new(format!("{field}.{key}"), REDACTED, allowed))
        });
        errors.collect()
    }

    /// While a catalog has `identity: user`, refuses a session that is shared or another user's, even to an
    /// administrator. The session's views can hold that user's storage keys, and its server can run that user's code,
    /// which would get the caller's ticket.
    pub(crate) fn require_own_session(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<(), ServiceError> {
        let Some(catalog) = self.options.config.user_catalogs().next() else {
            return Ok(());
        };
        let remedy = self.view(|registry| {
            if is_shared_default(id.as_str()) && registry.settings().is_some_and(|it| it.mode() == Mode::Shared) {
                let group = group_of_default(id.as_str());
                return Some(format!("An administrator must set `sharing` of the server group `{group}` to per-user or server-per-user"));
            }
            // Those who may not see the session must not learn that it exists. The registry refuses them.
            let owner = &registry.session(id).filter(|it| caller.sees_session(it))?.user;
            (owner != caller.user().as_str()).then(|| format!("Use a session of your own, or act as `{owner}`"))
        });
        remedy.map_or(Ok(()), |remedy| {
            Err(forbidden(format!("users cannot share the session `{id}`, because the catalog `{catalog}` has `identity: user`. {remedy}")))
        })
    }
}
