//! Finds the object that a user's spelling of a name means. Only Spark knows which catalogs ignore case.

use futures::future::join_all;
use libra_actors::spark::{CatalogObject, GrantMessage};
use libra_proto::registry::Grant;
use libra_proto::types::{DEFAULT_CATALOG_KEY, SESSION_CATALOG};
use libra_rights::AskedGrant;

use crate::RightsService;
use crate::auth::rights::grants_in_force;

/// The result of a look-up.
pub(crate) struct Resolved {
    /// The same grant, with the canonical name of its object.
    pub(crate) object: Grant,
    /// `None` if no Spark server has answered.
    pub(crate) in_catalog: Option<CatalogObject>,
    /// Set if the name is a guess.
    pub(crate) warning: Option<String>,
}

impl RightsService {
    /// Asks the shared Spark servers about the object of a grant, as [`Grant::parse`] has read it.
    pub(crate) async fn resolve(&self, written: &Grant) -> Resolved {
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
        let (clients, message) = (self.working_servers(), GrantMessage::from(&written));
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
        let guess = written.with_guessed_name(of_launched.map_or(SESSION_CATALOG, String::as_str));
        let name = guess.object();
        if guess != guess.folded() {
            resolved.warning = Some(format!(
                "No Spark server could look the name up, so Libra took it as {name}. If that catalog ignores case, \
                 write the name in lower case."
            ));
        } else if written.lacks_catalog() && are_silent {
            resolved.warning = Some(format!(
                "No Spark server could tell its default catalog, so Libra took the name as {name}."
            ));
        }
        resolved.object = guess;
        resolved
    }

    /// The canonical name for the filter of a list. Spark is not asked about a full name in lower case.
    pub(crate) async fn resolve_filter(&self, written: Option<Grant>) -> Option<Grant> {
        let written = written?;
        if written.lacks_catalog() || written != written.folded() {
            return Some(self.resolve(&written).await.object);
        }
        Some(written)
    }

    /// What a revocation must name. A grant can be stored under a spelling that is not canonical: from an older release,
    /// or from a time when no Spark server answered. It must stay revocable.
    pub(crate) fn spellings_to_revoke(
        &self,
        written: &Grant,
        canonical: AskedGrant,
    ) -> Vec<AskedGrant> {
        let catalog = canonical.grant.name.first().map_or("", String::as_str);
        let written = AskedGrant {
            grant: written.with_default_catalog(catalog),
            ..canonical.clone()
        };
        let is_stored = |asked: &Grant| {
            self.core.view(|registry| {
                grants_in_force(registry).any(|it| {
                    (it.kind, &it.name) == (asked.kind, &asked.name)
                        && (written.is_part_of_all || it.right == asked.right)
                        && (it.to.eq_ignore_ascii_case(&asked.to)
                            || it.group() == Some(asked.to.as_str()))
                })
            })
        };
        if written == canonical || !is_stored(&written.grant) {
            vec![canonical]
        } else if is_stored(&canonical.grant) {
            vec![canonical, written]
        } else {
            vec![written]
        }
    }
}
