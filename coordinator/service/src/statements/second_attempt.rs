//! Checks the second attempt of a write like a new statement. Spark checks the privileges on tables.

use libra_proto::registry::{StatementAccess, StatementRecord};

use crate::BackgroundService;

impl BackgroundService {
    /// What the statement's user may do now. It is never more than at the acceptance.
    ///
    /// # Errors
    /// The reason, if the user could no longer submit the statement.
    pub fn access_for_second_attempt(
        &self,
        statement: &StatementRecord,
    ) -> Result<StatementAccess, String> {
        let mut access = statement.access.as_deref().cloned().unwrap_or_default();
        // The Spark Connect port checks its client when it sends the request again.
        if !self.auth.requires_authentication() || statement.forwarded.is_some() {
            return Ok(access);
        }
        let (user, pool) = (&statement.user, &statement.pool);
        let now = self.privileges.access_of(user);
        access.groups.retain(|it| now.groups.contains(it));
        access.is_admin &= now.is_admin;
        if !access.is_admin {
            self.pools
                .check_member(pool, user, &access.groups)
                .map_err(|it| it.message)?;
        }
        Ok(access)
    }
}
