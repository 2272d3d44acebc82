//! Names of tables and columns, for editors with completion. Keywords and functions, for drivers.
//!
//! **Invariant:** a query for names takes no slot and starts no Spark job, so it never delays statements, nor do
//! statements delay it. The plug-in refuses the query if it needs a job.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_actors::spark::{
    Client, ClientOptions, NameQuery, SparkError, SparkErrorKind, SparkSession,
};
use libra_proto::registry::StatementAccess;
use libra_proto::types::SessionId;
use libra_storage::texts;
use tokio::time::timeout;
use uuid::Uuid;

use crate::sessions::conf::catalog_settings;
use crate::{Caller, ErrorCode, ServiceError, SessionService};

/// Maximum number of concurrent queries for names on one node. Without this limit, queries would pile up when Spark's
/// catalog is slow.
pub(crate) const MAX_CONCURRENT_QUERIES: usize = 4;
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of names in an answer. A longer list does not help with completion.
const MAX_NAMES: usize = 5_000;

impl SessionService {
    /// Returns names that a session sees. If the session does not exist yet, returns the names that a new session would
    /// see. Each name has a detail: the type of a column, or in a schema `table`, `view` or `temporary view`.
    ///
    /// # Errors
    /// When the caller may not run statements in this session, or there is no leader. When Spark does not answer in time,
    /// or refuses the query.
    pub async fn names(
        &self,
        caller: &Caller,
        session: &SessionId,
        names: &NameQuery,
    ) -> Result<Vec<(String, String)>, ServiceError> {
        caller.may_run()?;
        let record = match self.session(caller, session).await {
            Ok(session) => Some(session.record),
            Err(error) if error.code == ErrorCode::SessionNotFound => None,
            Err(error) => return Err(error),
        };
        if let Some(id) = record.as_ref().and_then(|it| it.session_id.parse().ok()) {
            self.core.require_own_session(caller, &id)?;
        }
        let permit = timeout(QUERY_TIMEOUT, self.core.name_queries.acquire()).await;
        let Ok(Ok(_permit)) = permit else {
            return Err(no_answer());
        };
        let incarnation = record.as_ref().and_then(|it| it.incarnation.as_ref());
        let group = record.as_ref().map_or_else(
            || self.pools.group_for(caller, ""),
            |it| it.group().to_owned(),
        );
        let server = match (&record, incarnation) {
            (Some(record), Some(_)) => record.server.clone(),
            _ if self.servers.is_exclusive(&group) => String::new(),
            _ => self.servers.next_server(&group)?,
        };
        let address = self.core.options.servers.of_session(&server);
        // Completion starts no server.
        let Some(address) = address.map_err(|_| no_answer())? else {
            let message = "The session has no Spark server now: run a statement first";
            return Err(ServiceError::new(ErrorCode::SessionStarting, message));
        };
        let client = Client::new(&address, ClientOptions::default());
        let client = client.map_err(ServiceError::internal)?;
        let user = (
            caller.user.as_str(),
            &self.privileges.statement_access(caller),
        );
        let names = match incarnation {
            Some(incarnation) => query_names(&client.session(incarnation), user, names).await,
            None => {
                query_names_in_new_session(
                    &client,
                    &catalog_settings(&self.core.config()),
                    user,
                    names,
                )
                .await
            }
        };
        names.map_err(|error| match error.kind {
            SparkErrorKind::Statement => {
                ServiceError::new(ErrorCode::InvalidRequest, error.error.message)
            }
            _ => {
                tracing::debug!(%error, "Spark does not tell names for completion");
                no_answer()
            }
        })
    }
}

fn no_answer() -> ServiceError {
    ServiceError::new(ErrorCode::DeadlineExceeded, "Spark did not answer")
}

async fn query_names(
    session: &SparkSession,
    user: (&str, &StatementAccess),
    names: &NameQuery,
) -> Result<Vec<(String, String)>, SparkError> {
    let (name, access) = user;
    if let Some(sql) = names.to_listing() {
        match session.listing(name, access, &sql, QUERY_TIMEOUT).await {
            // Only the plug-in knows this statement.
            Err(error) if error.kind == SparkErrorKind::Statement => {}
            rows => {
                let rows = rows?;
                let found = texts(&rows, 0).into_iter().zip(texts(&rows, 1));
                return Ok(found.take(MAX_NAMES).collect());
            }
        }
    }
    let Some(sql) = names.to_sql() else {
        return Ok(Vec::new());
    };
    let mut found = show(session, user, sql).await?;
    if let Some(views) = names.views_sql() {
        let views: BTreeSet<_> = match show(session, user, views).await {
            // Catalogs without views refuse the query.
            Err(error) if error.kind == SparkErrorKind::Statement => BTreeSet::new(),
            views => views?.into_iter().collect(),
        };
        for entry in &mut found {
            let kind = match (views.contains(entry), entry.1.is_empty()) {
                (true, true) => "temporary view",
                (true, false) => "view",
                (false, _) => "table",
            };
            kind.clone_into(&mut entry.1);
        }
    }
    Ok(found)
}

/// Runs a statement of [`NameQuery::to_sql`].
async fn show(
    session: &SparkSession,
    (name, access): (&str, &StatementAccess),
    (sql, columns): (String, [usize; 2]),
) -> Result<Vec<(String, String)>, SparkError> {
    let rows = session.catalog(name, access, &sql, QUERY_TIMEOUT).await?;
    let [names, details] = columns.map(|column| texts(&rows, column).into_iter());
    // The answer to `DESCRIBE TABLE` may have a section about partitions after the columns.
    let names = names.take_while(|name| !name.is_empty() && !name.starts_with('#'));
    let details = details.chain(std::iter::repeat(String::new()));
    Ok(names.zip(details).take(MAX_NAMES).collect())
}

async fn query_names_in_new_session(
    client: &Client,
    settings: &BTreeMap<String, String>,
    user: (&str, &StatementAccess),
    names: &NameQuery,
) -> Result<Vec<(String, String)>, SparkError> {
    let id = Uuid::new_v4().to_string();
    let incarnation = client.open(&id, &BTreeMap::new()).await?;
    let session = client.session(&incarnation);
    let names = match session.config_set_defaults(settings).await {
        Ok(()) => query_names(&session, user, names).await,
        Err(error) => Err(error),
    };
    if let Err(error) = session.release_session().await {
        tracing::debug!(%error, "cannot release a Spark session; Spark ends it by itself");
    }
    names
}
