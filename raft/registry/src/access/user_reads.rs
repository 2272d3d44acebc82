//! Users, their groups and their work.

use libra_proto::registry::{
    BatchRecord, Mode, SessionRecord, StatementRecord, TokenRecord, UserRecord,
};
use libra_proto::types::sorted_names;

use crate::state::Registry;
use crate::state::records::Records;
use crate::state::session_kinds::is_shared_default;

impl Registry {
    /// The users who have got a token or a group, or have sent a request. Sorted by name.
    pub fn users(&self) -> impl Iterator<Item = &UserRecord> {
        self.records.users.values()
    }

    pub fn user(&self, name: &str) -> Option<&UserRecord> {
        self.records.users.get(name)
    }

    pub fn is_disabled(&self, user: &str) -> bool {
        self.user(user).is_some_and(UserRecord::is_disabled)
    }

    /// See [`UserRecord::all_groups`]. Empty for an unknown user.
    pub fn groups_of(&self, user: &str) -> Vec<String> {
        self.user(user)
            .map(UserRecord::all_groups)
            .unwrap_or_default()
    }

    /// The groups that Libra keeps for a user.
    pub fn own_groups(&self, user: &str) -> &[String] {
        self.user(user).map_or(&[], |it| &it.own_groups)
    }

    /// The groups of a request with this token, sorted.
    pub fn groups_of_token(&self, token: &TokenRecord) -> Vec<String> {
        let own = self.own_groups(&token.user).iter();
        sorted_names(own.chain(&token.groups))
    }

    /// The user's live sessions. A session that all users share belongs to no user, not even to the user who has opened
    /// it.
    pub fn sessions_of_user(&self, user: &str) -> impl Iterator<Item = &SessionRecord> {
        let is_shared =
            |it: &SessionRecord| is_shared_default(&it.session_id) && it.mode() != Mode::Isolated;
        self.live_sessions()
            .filter(move |it| it.user == user && !is_shared(it))
    }

    /// The user's queued and running statements, also those that the user has sent for others.
    pub fn statements_of_user(&self, user: &str) -> impl Iterator<Item = &StatementRecord> {
        self.active_statements()
            .map(AsRef::as_ref)
            .filter(move |it| it.user == user || it.proxy == user)
    }

    /// The user's batches that have not ended, also those that the user has sent for others.
    pub fn batches_of_user(&self, user: &str) -> impl Iterator<Item = &BatchRecord> {
        self.unfinished_batches()
            .map(AsRef::as_ref)
            .filter(move |it| it.user == user || it.proxy == user)
    }

    /// Sets `is_admin` for the users who have a valid token with that role. Returns whether any user has changed.
    pub(super) fn mark_admins(&mut self, now: u64) -> bool {
        let Records { tokens, users, .. } = &mut self.records;
        // The first tokens of a cluster are meant to be replaced. Views that were created with these tokens must keep
        // working.
        let counts = |it: &TokenRecord| !it.has_ended(now) || it.created_by == "libra";
        let mut has_changed = false;
        for (name, ids) in &self.index.admin_tokens {
            let is_admin = ids.iter().filter_map(|id| tokens.get(id)).any(counts);
            if let Some(user) = users.get_mut(name) {
                has_changed |= std::mem::replace(&mut user.is_admin, is_admin) != is_admin;
            }
        }
        has_changed
    }
}

impl Records {
    /// The record of a user. Creates the record if it does not exist.
    pub(super) fn user_entry(&mut self, name: &str) -> &mut UserRecord {
        let new = || UserRecord {
            user: name.to_owned(),
            ..UserRecord::default()
        };
        self.users.entry(name.to_owned()).or_insert_with(new)
    }
}
