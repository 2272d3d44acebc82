//! Creates and revokes the access tokens that Libra issues.

use libra_proto::events::{TokenCreated, TokenRevoked, event};
use libra_proto::registry::{
    CredentialUse, PutToken, Rejection, RejectionCode, RevokeToken, TokenRecord,
};
use libra_proto::types::{BatchId, Change, FOURTH_LEVEL, JobId};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::reject;

/// How long an expired or revoked token is kept, in milliseconds: 90 days.
const TOKEN_RETENTION_MS: u64 = 90 * 24 * 3_600_000;
/// How long an expired or revoked login token is kept, in milliseconds. The time is only one day, because there are
/// many login tokens.
const LOGIN_TOKEN_RETENTION_MS: u64 = 24 * 3_600_000;

impl Step<'_> {
    pub(crate) fn put_token(&mut self, command: &PutToken) -> Outcome {
        let token = command.token.as_ref().ok_or_else(|| malformed("token"))?;
        if token.id.is_empty() || token.hash.is_empty() || token.user.is_empty() {
            return Err(malformed("token"));
        }
        let now = self.now;
        let tokens = &mut self.registry.records.tokens;
        let is_known = tokens.contains_key(&token.id);
        if is_known || (command.first_admin && tokens.values().any(TokenRecord::is_admin)) {
            return Ok(done(false));
        }
        // Administrators' tokens are kept for ever. As long as the registry has such a token, Libra does not issue the
        // first administrator's token again.
        tokens.retain(|_, token| {
            let kept = if token.is_login {
                LOGIN_TOKEN_RETENTION_MS
            } else {
                TOKEN_RETENTION_MS
            };
            token.is_admin() || !ended_before(token, now.saturating_sub(kept))
        });
        let mut token = TokenRecord {
            created_at_ms: now,
            revoked_at_ms: 0,
            ..token.clone()
        };
        self.record_user_of(&mut token);
        self.emit(event::Kind::TokenCreated(TokenCreated {
            name: token.name.clone(),
            id: token.id.clone(),
            user: token.user.clone(),
            role: token.role.clone(),
            created_by: token.created_by.clone(),
        }));
        self.registry.index.add_token(&token);
        self.registry.records.tokens.insert(token.id.clone(), token);
        self.update_admins();
        Ok(done(true))
    }

    pub(crate) fn revoke_token(&mut self, command: &RevokeToken) -> Outcome {
        let now = self.now;
        let has_condition = !command.while_valid.is_empty();
        let is_valid = |id: &String| {
            let token = self.registry.token(id).filter(|_| *id != command.id);
            token.is_some_and(|token| {
                !ended_before(token, now + 1) && !self.registry.is_disabled(&token.user)
            })
        };
        let may_go = !has_condition || command.while_valid.iter().any(is_valid);
        let token = self.registry.records.tokens.get_mut(&command.id);
        let token = token.ok_or_else(|| reject(RejectionCode::TokenNotFound, &*command.id))?;
        if token.revoked_at_ms != 0 {
            return Ok(done(false));
        }
        if !may_go {
            return Err(reject(RejectionCode::LastAdmin, &*command.id));
        }
        token.revoked_at_ms = now;
        let (id, user) = (token.id.clone(), token.user.clone());
        self.changes.push(Change::Tokens);
        self.update_admins();
        if command.cancels_statements {
            self.cancel_begun_with(&id, &user);
        }
        self.emit(event::Kind::TokenRevoked(TokenRevoked { id, user }));
        Ok(done(true))
    }

    /// Refuses new work whose token was revoked after the request had passed its port. Nothing would cancel that work.
    pub(crate) fn check_not_revoked(
        &self,
        number: u64,
        sender: Option<&CredentialUse>,
    ) -> Result<(), Rejection> {
        if number == 0 || self.registry.feature_level() < FOURTH_LEVEL {
            return Ok(());
        }
        // Most statements name their token, which saves the search. With a proxy, `sender` is another user.
        let token = match sender.filter(|_| self.command.proxy.is_empty()) {
            Some(sender) => self.registry.token(&sender.token_id),
            None => self
                .registry
                .tokens()
                .find(|it| credential(it) == Some(number)),
        };
        match token.filter(|it| it.revoked_at_ms != 0) {
            Some(token) => Err(reject(RejectionCode::TokenRevoked, &*token.id)),
            None => Ok(()),
        }
    }

    /// Cancels the statements and batches that were submitted with a revoked token. If the user has no valid token any
    /// more, also cancels the work that was submitted with the user's other tokens.
    fn cancel_begun_with(&mut self, id: &str, user: &str) {
        let tokens = self.registry.records.tokens.values();
        let of_user: Vec<_> = tokens.filter(|token| token.user == user).collect();
        let is_locked_out = of_user
            .iter()
            .all(|token| ended_before(token, self.now + 1));
        let revoked = of_user.iter().filter(|it| is_locked_out || it.id == id);
        let revoked: Vec<u64> = revoked.filter_map(|token| credential(token)).collect();
        let active = self.registry.active_statements();
        let begun = active.filter(|it| revoked.contains(&it.credential));
        let mut begun: Vec<JobId> = begun.map(|statement| JobId(statement.job)).collect();
        begun.sort_unstable();
        for job in begun {
            self.cancel_one(job, "its token was revoked");
        }
        let batches = self.registry.unfinished_batches();
        let batches = batches.filter(|it| revoked.contains(&it.credential));
        let batches: Vec<BatchId> = batches.map(|batch| BatchId(batch.batch)).collect();
        for batch in batches {
            self.stop_batch(batch);
        }
    }
}

/// The part of the token's hash that the records of statements contain.
fn credential(token: &TokenRecord) -> Option<u64> {
    let first = token.hash.first_chunk();
    first.map(|first| u64::from_be_bytes(*first))
}

fn ended_before(token: &TokenRecord, time_ms: u64) -> bool {
    let ends = [token.revoked_at_ms, token.expires_at_ms];
    ends.into_iter().any(|end| end != 0 && end < time_ms)
}
