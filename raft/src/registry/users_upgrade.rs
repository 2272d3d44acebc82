//! Moves groups from tokens to their users: at feature level 16, and in backups of lower levels.
//!
//! **Invariant:** no valid token gains or loses a group or a role by this. A user may have given a token with few groups
//! to a dashboard, and an upgrade must not open the user's other tables to it.

use std::collections::BTreeMap;

use libra_proto::registry::{ExternalGroups, GroupSource, TokenRecord, UserRecord};
use libra_proto::types::sorted_names;

use super::records::Records;

/// Makes each user a member of the groups of all their tokens that are valid at `now`.
pub(super) fn take_over_groups(records: &mut Records, now: u64) {
    let mut tokens = std::mem::take(&mut records.tokens);
    let mut by_user: BTreeMap<String, Vec<&mut TokenRecord>> = records
        .users
        .keys()
        .map(|name| (name.clone(), Vec::new()))
        .collect();
    for token in tokens.values_mut() {
        by_user.entry(token.user.clone()).or_default().push(token);
    }
    for (name, mut tokens) in by_user {
        let user = records.user_entry(&name);
        tokens.retain(|it| !it.is_login);
        keep_external_groups(user, &tokens);
        let valid = tokens.iter().filter(|it| !it.has_ended(now));
        user.own_groups = sorted_names(valid.flat_map(|it| &it.groups));
        for token in tokens {
            let before = std::mem::take(&mut token.groups);
            token.withheld_groups =
                sorted_names(user.own_groups.iter().filter(|it| !before.contains(it)));
        }
    }
    records.tokens = tokens;
    records.mark_admins(now);
}

/// The groups of the user's last statement were external ones, unless a token has exactly these.
fn keep_external_groups(user: &mut UserRecord, tokens: &[&mut TokenRecord]) {
    let last = std::mem::take(&mut user.groups);
    let last = ExternalGroups::new(GroupSource::Unspecified, &last);
    if !last.names.is_empty()
        && tokens
            .iter()
            .all(|it| sorted_names(&it.groups) != last.names)
    {
        user.external = Some(last);
    }
}
