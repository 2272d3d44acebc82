//! Finds the object that a user's spelling of a name means. Only Spark knows which catalogs ignore case.

use futures::future::join_all;
use libra_actors::spark::{CatalogObject, GrantMessage};
use libra_proto::registry::Grant;
use libra_proto::types::{DEFAULT_CATALOG_KEY, SESSION_CATALOG};

use crate::privileges::rules::guess_name;
use crate::{Caller, PrivilegeService};

/// The result of a look-up.
pub(crate) struct Resolved {
    /// The same grant, with the canonical name of its object.
    pub(crate) object: Grant,
    /// `None` if no Spark server has answered.
    pub(crate) in_catalog: Option<CatalogObject>,
    /// Set if the name is a guess.
    pub(crate) warning: Option<String>,
}

impl PrivilegeService {
    /// Asks the shared Spark servers about the object of a grant, as [`Grant::parse`] has read it.
    pub(crate) async fn resolve(&self, caller: &Caller, written: &Grant) -> Resolved {
        let mut resolved = Resolved {
            object: written.clone(),
            in_catalog: None,
            warning: None,
        };
        if !written.is_in_catalog() {
            return resolved;
        }
        let spark = &self.core.options.config.spark;
        // In each session, `spark.config` overrides the server's own default.
        let configured = spark.conf.get(DEFAULT_CATALOG_KEY);
        let written = written.with_default_catalog(configured.map_or("", String::as_str));
        let clients = self.for_caller(caller, &self.working_servers());
        let message = GrantMessage::from(&written);
        let answers = join_all(clients.iter().map(|it| it.catalog_object(&message))).await;
        let are_silent =
            !self.core.options.servers.names().is_empty() && answers.iter().all(Result::is_err);
        // Servers can have different catalogs.
        let answers = answers.into_iter().flatten().flatten();
        resolved.in_catalog = answers.max_by_key(|it| it.exists);
        if let Some(found) = &resolved.in_catalog {
            resolved.object.name.clone_from(&found.name);
            resolved.object = resolved.object.with_default_catalog(SESSION_CATALOG);
            return resolved;
        }
        let of_launched = spark.launch.conf.get(DEFAULT_CATALOG_KEY);
        let catalog = of_launched.map_or(SESSION_CATALOG, String::as_str);
        (resolved.object, resolved.warning) = guess_name(&written, catalog, are_silent);
        resolved
    }

    /// The canonical name for the filter of a list. Spark is not asked about a full name in lower case.
    pub(crate) async fn resolve_filter(
        &self,
        caller: &Caller,
        written: Option<Grant>,
    ) -> Option<Grant> {
        let written = written?;
        if written.lacks_catalog() || written != written.folded() {
            return Some(self.resolve(caller, &written).await.object);
        }
        Some(written)
    }
}
