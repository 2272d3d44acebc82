//! The coordinators that clients send their requests to, in turn.
//!
//! **Invariant:** a coordinator that does not respond stays in the list, because the tests must
//! show how clients cope with it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use crate::harness::Api;

/// The coordinators of one client. All clients of a run share the list.
#[derive(Debug, Clone)]
pub(crate) struct Targets {
    apis: Arc<RwLock<Vec<Api>>>,
    turn: Arc<AtomicUsize>,
}

impl Targets {
    /// All of `apis`, which must not be empty.
    pub(crate) fn all(apis: &[Api]) -> Self {
        assert!(!apis.is_empty(), "nobody to ask");
        Self {
            apis: Arc::new(RwLock::new(apis.to_vec())),
            turn: Arc::default(),
        }
    }

    /// A copy for another client, which begins with the coordinator at index `first`.
    pub(crate) fn beginning_at(&self, first: usize) -> Self {
        Self {
            apis: Arc::clone(&self.apis),
            turn: Arc::new(AtomicUsize::new(first)),
        }
    }

    /// Replaces the list for all clients. Does nothing if `apis` is empty.
    pub(crate) fn replace(&self, apis: &[Api]) {
        if !apis.is_empty() {
            let mut known = self.apis.write().unwrap_or_else(PoisonError::into_inner);
            *known = apis.to_vec();
        }
    }

    /// The coordinator for the next request.
    pub(crate) fn next(&self) -> Api {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let apis = self.apis.read().unwrap_or_else(PoisonError::into_inner);
        apis[turn % apis.len()].clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api(n: u16) -> Api {
        Api::new(&format!("http://127.0.0.1:{n}")).unwrap()
    }

    #[test]
    fn targets_rotate_round_robin_from_the_given_offset() {
        let apis = [api(1), api(2), api(3)];
        let targets = Targets::all(&apis).beginning_at(2);
        let asked: Vec<_> = (0..4).map(|_| targets.next().base().to_owned()).collect();
        let last: Vec<_> = asked.iter().map(|base| base.chars().last()).collect();
        assert_eq!(last, ['3', '1', '2', '3'].map(Some));
    }

    #[test]
    fn replacing_the_targets_updates_existing_clients() {
        let targets = Targets::all(&[api(1)]);
        let client = targets.beginning_at(5);
        targets.replace(&[api(7)]);
        targets.replace(&[]);
        assert!((0..2).all(|_| client.next().base().ends_with('7')));
    }
}
