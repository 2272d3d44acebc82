//! Counts what each user holds of this node: requests, streams, connections, and memory for requests and responses.
//!
//! One user can hold only a share of each limit (`libra.limits.user-share`), so that others always find room.
//! Administrators can exceed a limit by a reserve. The registry does the same for the limits of the cluster, such as
//! sessions: see `raft/registry/src/apply/limits.rs`.
//!
//! **Invariant:** what a request holds is free again when the request ends, for whatever reason.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use libra_config::Config;
use libra_proto::types::{UserName, admin_reserve, user_share};
use parking_lot::Mutex;

use crate::{Core, ErrorCode, Identity, Limit, Role, ServiceError};

/// What all callers hold of each limit. Cheap to clone: all clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Shares(Arc<Mutex<HashMap<Limit, Taken>>>);

#[derive(Debug, Default)]
struct Taken {
    total: u64,
    by_user: HashMap<UserName, u64>,
}

/// A caller who can hold parts of this node's limits. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Holder {
    shares: Shares,
    config: Arc<Config>,
    /// `None` if authentication is off. The share then has no effect.
    user: Option<UserName>,
    is_admin: bool,
}

/// A part of a limit that a caller holds. Dropping this value frees the part.
#[derive(Debug)]
pub struct Held {
    holder: Holder,
    limit: Limit,
    amount: AtomicU64,
}

impl Core {
    /// Returns the sender of a request as a holder of this node's limits.
    pub fn holder(&self, identity: Option<&Identity>) -> Holder {
        Holder {
            shares: self.shares.clone(),
            config: self.config(),
            user: identity.map(|identity| identity.user.clone()),
            is_admin: identity.is_some_and(|identity| identity.role == Role::Admin),
        }
    }
}

impl Shares {
    /// Returns a user as a holder, without an administrator's reserve.
    pub(crate) fn holder(&self, config: Arc<Config>, user: Option<UserName>) -> Holder {
        Holder {
            shares: self.clone(),
            config,
            user,
            is_admin: false,
        }
    }
}

impl Holder {
    /// Takes `amount` of a limit of this node, until the returned value is dropped.
    ///
    /// # Errors
    /// When the limit is reached, or the caller's share of it.
    pub fn hold(&self, limit: Limit, amount: u64) -> Result<Held, ServiceError> {
        let held = self.nothing_of(limit);
        held.grow(amount)?;
        Ok(held)
    }

    /// Counts the bytes of a response until the returned value is dropped. They exist already, so this cannot fail, but
    /// they keep further readers of results waiting.
    pub fn count_response(&self, bytes: usize) -> Held {
        let held = self.nothing_of(Limit::ResponseBytes);
        held.add(
            self.shares.0.lock().entry(held.limit).or_default(),
            bytes as u64,
        );
        held
    }

    pub(crate) fn nothing_of(&self, limit: Limit) -> Held {
        Held {
            holder: self.clone(),
            limit,
            amount: AtomicU64::new(0),
        }
    }

    /// The part of a limit's value that this caller may hold.
    fn share_of(&self, value: u64) -> u64 {
        match &self.user {
            Some(_) => user_share(value, self.config.limits.user_share.into()),
            None => value,
        }
    }

    /// Value of the setting that defines the limit.
    fn value(&self, limit: Limit) -> u64 {
        let limits = &self.config.limits;
        match limit {
            Limit::Requests => limits.concurrent_requests as u64,
            Limit::Streams => limits.open_streams as u64,
            Limit::Connections => limits.connections,
            Limit::RequestBytes => limits.request_bytes,
            Limit::ResponseBytes => limits.response_bytes,
            // The registry counts the stored files. Each node counts the files that are still arriving.
            Limit::UploadedBytes => self.config.batches.upload_bytes,
            // The registry enforces the other limits.
            _ => u64::MAX,
        }
    }

    fn check(&self, limit: Limit, taken: &Taken, amount: u64) -> Result<(), ServiceError> {
        let value = self.value(limit);
        let share = self.share_of(value);
        if limit == Limit::RequestBytes && amount > share {
            let message = format!(
                "the request has {amount} bytes, at most {share} are allowed ({})",
                limit.setting()
            );
            return Err(ServiceError::new(ErrorCode::BodyTooLarge, message));
        }
        let own = self.user.as_ref().and_then(|user| taken.by_user.get(user));
        if share < value && own.map_or(0, |own| *own).saturating_add(amount) > share {
            return Err(ServiceError::quota_exceeded(limit, value, share));
        }
        let reserve = if self.is_admin {
            admin_reserve(value)
        } else {
            0
        };
        if taken.total.saturating_add(amount) > value.saturating_add(reserve) {
            return Err(ServiceError::limit_reached(limit, value));
        }
        Ok(())
    }
}

impl Held {
    /// Takes `amount` more.
    ///
    /// # Errors
    /// When the limit is reached, or the caller's share of it. Then nothing more is taken.
    pub fn grow(&self, amount: u64) -> Result<(), ServiceError> {
        let holder = &self.holder;
        let mut shares = holder.shares.0.lock();
        let taken = shares.entry(self.limit).or_default();
        holder.check(self.limit, taken, amount)?;
        self.add(taken, amount);
        Ok(())
    }

    /// Grows to `amount`, or to the most that one request may hold: 3/8 of the limit, and at most the caller's share.
    /// Requests of more than 1/16 can fill only half of the limit. Their unsent bytes add up to a quarter, and the rest
    /// stays for smaller requests.
    ///
    /// # Errors
    /// When there is no room now. Then nothing more is taken.
    pub(crate) fn grow_fairly_to(&self, amount: u64) -> Result<(), ServiceError> {
        let holder = &self.holder;
        let value = holder.value(self.limit);
        let amount = amount.min(holder.share_of(value)).min(value / 8 * 3);
        let mut shares = holder.shares.0.lock();
        let more = amount.saturating_sub(self.amount.load(Ordering::Relaxed));
        if more == 0 {
            return Ok(());
        }
        let taken = shares.entry(self.limit).or_default();
        holder.check(self.limit, taken, more)?;
        if amount > value / 16 && taken.total + more > value / 2 {
            return Err(ServiceError::limit_reached(self.limit, value));
        }
        self.add(taken, more);
        Ok(())
    }

    fn add(&self, taken: &mut Taken, amount: u64) {
        taken.total = taken.total.saturating_add(amount);
        if let Some(user) = &self.holder.user {
            let own = taken.by_user.entry(user.clone()).or_default();
            *own = own.saturating_add(amount);
        }
        self.amount.fetch_add(amount, Ordering::Relaxed);
    }

    /// Returns the same bytes. This part of the limit stays held until the bytes and all their slices are dropped.
    pub fn until_dropped(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(HeldBytes { bytes, _held: self })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let amount = *self.amount.get_mut();
        let mut shares = self.holder.shares.0.lock();
        let taken = shares.entry(self.limit).or_default();
        taken.total = taken.total.saturating_sub(amount);
        if let Some(user) = &self.holder.user
            && let Some(own) = taken.by_user.get_mut(user)
        {
            *own = own.saturating_sub(amount);
            if *own == 0 {
                taken.by_user.remove(user);
            }
        }
    }
}

struct HeldBytes {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Callers of a node that allows ten requests and 1,000 bytes, half of both for one user.
    fn node() -> impl Fn(Option<&str>) -> Holder {
        let mut config = Config::default();
        config.limits.concurrent_requests = 10;
        config.limits.request_bytes = 1_000;
        config.limits.response_bytes = 1_000;
        let (shares, config) = (Shares::default(), Arc::new(config));
        move |user| Holder {
            shares: shares.clone(),
            config: Arc::clone(&config),
            user: user.map(|user| user.parse().unwrap()),
            is_admin: user == Some("root"),
        }
    }

    fn take(holder: &Holder, count: usize) -> Vec<Held> {
        let each = (0..count).map(|_| holder.hold(Limit::Requests, 1).unwrap());
        each.collect()
    }

    fn refusal(holder: &Holder) -> ErrorCode {
        holder.hold(Limit::Requests, 1).unwrap_err().code
    }

    #[test]
    fn a_request_is_rejected_if_its_user_exceeds_the_quota() {
        let caller = node();
        let of_ann = take(&caller(Some("ann")), 5);
        assert_eq!(refusal(&caller(Some("ann"))), ErrorCode::QuotaExceeded);
        let _of_bob = take(&caller(Some("bob")), 5);
        assert_eq!(refusal(&caller(Some("cleo"))), ErrorCode::TooManyRequests);
        let _of_root = take(&caller(Some("root")), 1);
        assert_eq!(refusal(&caller(Some("root"))), ErrorCode::TooManyRequests);
        drop(of_ann);
        take(&caller(Some("cleo")), 4);
        assert_eq!(caller(None).shares.0.lock()[&Limit::Requests].total, 6);
    }

    #[test]
    fn an_anonymous_caller_is_bound_only_by_the_total_limit() {
        let anonymous = node()(None);
        let all = take(&anonymous, 10);
        assert_eq!(refusal(&anonymous), ErrorCode::TooManyRequests);
        drop(all);
        take(&anonymous, 10);
    }

    #[test]
    fn large_responses_leave_room_for_smaller_ones() {
        let caller = node();
        let read = |user, bytes| {
            let held = caller(Some(user)).nothing_of(Limit::ResponseBytes);
            held.grow_fairly_to(bytes)
                .map(|()| held)
                .map_err(|it| it.code)
        };
        let huge = read("ann", 9_000).unwrap();
        let own = caller(Some("ann")).count_response(125);
        assert_eq!(read("ann", 1).unwrap_err(), ErrorCode::QuotaExceeded);
        assert_eq!(read("bob", 100).unwrap_err(), ErrorCode::TooManyRequests);
        read("bob", 60).unwrap();
        let unsent = caller(Some("cleo")).count_response(450);
        assert_eq!(read("bob", 60).unwrap_err(), ErrorCode::TooManyRequests);
        drop((huge, own, unsent));
        read("bob", 500).unwrap();
    }

    #[test]
    fn a_quota_error_states_which_limit_was_reached() {
        let ann = node()(Some("ann"));
        let _all = take(&ann, 5);
        let refusal = ann.hold(Limit::Requests, 1).unwrap_err();
        let seconds = refusal.retry_after_seconds.unwrap();
        assert!((10..=20).contains(&seconds), "{seconds}");
        assert_eq!(
            refusal.message,
            format!(
                "you have reached your share of libra.limits.concurrent-requests: 5 of 10; try again in {seconds} s"
            )
        );
    }

    #[test]
    fn a_request_body_counts_against_the_quota_until_it_is_freed() {
        let ann = node()(Some("ann"));
        let hold = |bytes| ann.hold(Limit::RequestBytes, bytes);
        let held = hold(300).unwrap();
        held.grow(100).unwrap();
        let refused = held.grow(200).unwrap_err();
        assert_eq!(refused.code, ErrorCode::QuotaExceeded);
        let bytes = held.until_dropped(Bytes::from_static(b"plan"));
        let slice = bytes.slice(1..2);
        drop(bytes);
        assert_eq!(hold(101).unwrap_err().code, ErrorCode::QuotaExceeded);
        drop(slice);
        assert!(hold(500).is_ok());
        assert_eq!(hold(501).unwrap_err().code, ErrorCode::BodyTooLarge);
    }
}
