//! Changes users and their groups.

use std::collections::BTreeSet;

use libra_proto::events::{GroupChanged, UserChanged, event};
use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    ChangeGroup, CredentialUse, DisableUser, NoteUses, Rejection, RejectionCode, Submit,
    TokenRecord, UserRecord,
};
use libra_proto::types::{BatchId, Change, JobId};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;

impl Step<'_> {
    /// Refuses new work and new tokens of a disabled user. The request may have passed its port just before. This also
    /// keeps two administrators from disabling each other.
    pub(crate) fn check_enabled(&self, kind: &Kind) -> Result<(), Rejection> {
        let user = match kind {
            Kind::Submit(it) => &it.user,
            Kind::SubmitBatch(it) => &it.user,
            Kind::CreateSession(it) => &it.user,
            Kind::PutToken(it) => it.token.as_ref().map_or(&self.command.user, |it| &it.user),
            Kind::DisableUser(_) | Kind::ChangeGroup(_) | Kind::ChangeSetup(_) => {
                &self.command.user
            }
            _ => return Ok(()),
        };
        let mut users = [user, &self.command.user, &self.command.proxy].into_iter();
        match users.find(|it| self.registry.is_disabled(it)) {
            Some(user) => Err(reject(RejectionCode::UserDisabled, user.as_str())),
            None => Ok(()),
        }
    }

    pub(crate) fn change_members(&mut self, command: &ChangeGroup) -> Outcome {
        let group = &command.group;
        if group.is_empty() || command.users.iter().any(String::is_empty) {
            return Err(malformed("group"));
        }
        let users: BTreeSet<&String> = command.users.iter().collect();
        let mut changed = BTreeSet::new();
        for user in users {
            let has_changed = if command.remove {
                self.leave(user, group, command.forget_external.contains(user))
            } else {
                self.join(user, group)
            };
            if has_changed {
                changed.insert(user.clone());
            }
        }
        if changed.is_empty() {
            return Ok(done(false));
        }
        self.users_changed();
        self.emit_members(group, changed.into_iter().collect(), command.remove);
        Ok(done(true))
    }

    fn join(&mut self, user: &str, group: &String) -> bool {
        let groups = &mut self.registry.records.user_entry(user).own_groups;
        let Err(position) = groups.binary_search(group) else {
            return false;
        };
        groups.insert(position, group.clone());
        true
    }

    fn leave(&mut self, name: &str, group: &str, forgets_external: bool) -> bool {
        let records = &mut self.registry.records;
        let Some(user) = records.users.get_mut(name) else {
            return false;
        };
        let mut has_left = remove(&mut user.own_groups, group);
        if forgets_external && let Some(external) = &mut user.external {
            has_left |= remove(&mut external.names, group);
        }
        // A misspelled name must not stay in the list for ever.
        let is_blank = *user
            == UserRecord {
                user: name.to_owned(),
                ..UserRecord::default()
            };
        if has_left && is_blank && records.tokens.values().all(|it| it.user != name) {
            records.users.remove(name);
        }
        has_left
    }

    pub(crate) fn disable_user(&mut self, command: &DisableUser) -> Outcome {
        let (name, disabled) = (command.user.as_str(), command.disabled);
        if name.is_empty() {
            return Err(malformed("user"));
        }
        if self.registry.is_disabled(name) == disabled {
            return Ok(done(false));
        }
        let user = self.registry.records.user_entry(name);
        (user.disabled_at_ms, user.disabled_by) = if disabled {
            (self.now, self.command.user.clone())
        } else {
            (0, String::new())
        };
        self.users_changed();
        self.emit(event::Kind::UserChanged(UserChanged {
            user: name.to_owned(),
            disabled,
        }));
        if disabled {
            self.end_work_of(name);
        }
        Ok(done(true))
    }

    fn end_work_of(&mut self, user: &str) {
        let registry = &*self.registry;
        let jobs: BTreeSet<_> = registry
            .statements_of_user(user)
            .map(|it| JobId(it.job))
            .collect();
        let batches: BTreeSet<_> = registry
            .batches_of_user(user)
            .map(|it| BatchId(it.batch))
            .collect();
        let sessions: BTreeSet<_> = registry
            .sessions_of_user(user)
            .map(|it| it.session_id.clone())
            .collect();
        for job in jobs {
            self.cancel_one(job, "its user was disabled");
        }
        for batch in batches {
            self.stop_batch(batch);
        }
        for id in sessions {
            self.begin_closing(&id, "its user was disabled");
        }
    }

    pub(crate) fn record_credential_uses(&mut self, command: &NoteUses) -> Outcome {
        for used in &command.uses {
            self.record_credential_use(used);
        }
        self.update_admins();
        Ok(done(true))
    }

    fn record_credential_use(&mut self, used: &CredentialUse) {
        let records = &mut self.registry.records;
        if let Some(token) = records.tokens.get_mut(&used.token_id) {
            token.last_used_at_ms = self.now;
        }
        let mut concerns_spark = !records.users.contains_key(&used.user);
        let user = records.user_entry(&used.user);
        user.last_used_at_ms = self.now;
        // A login token has the groups from the time of the login. The registry may know newer groups.
        if let Some(seen) = &used.external
            && used.token_id.is_empty()
        {
            concerns_spark |= user.external != used.external;
            user.other_external
                .extend(user.external.replace(seen.clone()));
            user.other_external.retain(|it| it.source != seen.source);
            user.external_seen_at_ms = self.now;
        }
        if concerns_spark {
            self.settings_changed();
        }
    }

    /// Records the groups of the user who sends a statement. The groups are needed later for this user's SQL views.
    pub(crate) fn record_user(&mut self, command: &Submit) {
        if let Some(sender) = &command.sender {
            self.record_credential_use(sender);
        }
    }

    /// Updates which users are administrators, after tokens with the role `admin` were created, were revoked, or have
    /// expired.
    pub(crate) fn update_admins(&mut self) {
        if self.registry.mark_admins(self.now) {
            self.settings_changed();
        }
    }

    /// Makes the user of a new token known, and moves the token's groups to the user.
    pub(super) fn record_user_of(&mut self, token: &mut TokenRecord) {
        if token.is_login {
            let (user, external) = (token.user.clone(), token.external_groups());
            return self.record_credential_use(&CredentialUse {
                user,
                external,
                token_id: String::new(),
            });
        }
        self.registry.records.user_entry(&token.user);
        for group in std::mem::take(&mut token.groups) {
            if self.join(&token.user, &group) {
                self.emit_members(&group, vec![token.user.clone()], false);
            }
        }
        // `Change::Tokens` is left out, because that change would end the request of a bootstrap token before its
        // client has the new token.
        self.settings_changed();
    }

    fn emit_members(&mut self, group: &str, users: Vec<String>, removed: bool) {
        self.emit(event::Kind::GroupChanged(GroupChanged {
            group: group.to_owned(),
            users,
            removed,
        }));
    }

    /// Spark needs the groups for views, and open streams check their credentials again.
    fn users_changed(&mut self) {
        self.settings_changed();
        self.changes.push(Change::Tokens);
    }
}

/// Removes a name. Returns whether the list had the name.
fn remove(names: &mut Vec<String>, name: &str) -> bool {
    let before = names.len();
    names.retain(|it| it != name);
    names.len() != before
}
