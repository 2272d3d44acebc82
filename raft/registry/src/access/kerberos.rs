//! The replay cache for Kerberos logins (RFC 4120, section 3.2.3). All nodes have the same keys, so they must share the
//! cache.

use libra_proto::registry::used_kerberos_tokens::Token;
use libra_proto::registry::{Rejection, RejectionCode, UseKerberosToken};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};
use crate::state::Registry;

/// About 1 MB. With the default clock skew, that is 20 logins a second.
const MAX_TOKENS_OF_PRINCIPAL: usize = 20_000;

impl Registry {
    /// Checks a login against the cache. A node calls this before it proposes the command,
    /// so that a flood of replays causes no log entries.
    ///
    /// # Errors
    /// If the token was used before, or its principal has used too many tokens.
    pub fn check_kerberos_token(&self, command: &UseKerberosToken) -> Result<(), Rejection> {
        let principal = &command.principal;
        if principal.is_empty() || command.tag.is_empty() {
            return Err(malformed("Kerberos token"));
        }
        let used = self.records.used_kerberos_tokens.get(principal);
        let used = used.map_or(&[][..], |it| &it.tokens);
        if used.iter().any(|it| it.tag == command.tag) {
            return Err(reject(RejectionCode::KerberosReplay, principal));
        }
        // Forgetting a token early would allow a replay of the token.
        if used.iter().filter(|it| is_kept(it, command)).count() >= MAX_TOKENS_OF_PRINCIPAL {
            let code = RejectionCode::TooManyKerberosTokens;
            return Err(over_limit(code, principal, MAX_TOKENS_OF_PRINCIPAL as u64));
        }
        Ok(())
    }
}

impl Step<'_> {
    pub(crate) fn use_kerberos_token(&mut self, command: &UseKerberosToken) -> Outcome {
        self.registry.check_kerberos_token(command)?;
        let all = &mut self.registry.records.used_kerberos_tokens;
        all.retain(|_, used| used.tokens.iter().rev().any(|it| is_kept(it, command)));
        let used = all.entry(command.principal.clone()).or_default();
        used.principal.clone_from(&command.principal);
        used.tokens.retain(|it| is_kept(it, command));
        used.tokens.push(Token {
            tag: command.tag.clone(),
            keep_until_ms: command.accepted_at_ms.saturating_add(command.keep_ms),
        });
        Ok(done(true))
    }
}

fn is_kept(token: &Token, login: &UseKerberosToken) -> bool {
    login.accepted_at_ms <= token.keep_until_ms
}
